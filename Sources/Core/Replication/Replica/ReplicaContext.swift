import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Identity, settings, clock and event reporting, which every part of a replica needs.
package final class ReplicaContext {
    package let group: GroupID
    package let node: NodeID
    let settings: ReplicationSettings
    package let clock: any Clock
    package let entropy: any Entropy
    package let callbacks = ReplicaCallbacks()
    package internal(set) var metrics = ReplicaMetrics()
    package private(set) var ticks = 0
    /// Called once when the replica stops, before `ReplicaCallbacks.onFault`.
    var onStop: () -> Void = {}

    init(group: GroupID, node: NodeID, environment: ReplicaEnvironment) {
        self.group = group
        self.node = node
        settings = environment.settings
        clock = environment.clock
        entropy = environment.entropy
    }

    /// Reason why the replica has stopped; nil while it runs. A stopped replica does not vote, acknowledge or apply.
    package var fault: NodeError? { callbacks.fault }

    func report(_ event: ReplicaEvent) { callbacks.onEvent?(event) }

    func stop(_ fault: NodeError) {
        guard callbacks.fault == nil else { return }
        callbacks.fault = fault
        onStop()
        callbacks.onFault?(fault)
    }

    func countTick() { ticks += 1 }

    /// Whether work that repeats every `interval` is due in this tick. With `atOnce`, the first run is in the first
    /// tick, not after the first interval.
    package func isDue(every interval: Duration, atOnce: Bool = false) -> Bool {
        let period = max(settings.ticks(in: interval), 1)
        return ticks % period == (atOnce ? 1 % period : 0)
    }

    func time(ofTicks count: Int) -> Duration { .milliseconds(count * settings.tickMilliseconds) }

    /// Value that `ticks` will have after `time`.
    package func tick(in time: Duration) -> Int { ticks + settings.ticks(in: time) }
}

/// Calls from a replica to the server or simulator that runs it.
package final class ReplicaCallbacks {
    /// Called when the role or the leader has changed.
    package var onRoleChange: RoleChangeHandler?
    /// Called once, with the fault that stopped this replica. If the replica has already stopped, setting the callback
    /// calls it at once.
    package var onFault: ((NodeError) -> Void)? {
        didSet { if let fault { onFault?(fault) } }
    }
    /// Called when the newest configuration in the log has changed, or the nodes that this one should dial.
    package var onConfiguration: (() -> Void)?
    /// Called when this node was removed from the cluster, with the log index of the configuration that removed it.
    package var onRemoved: ((UInt64) -> Void)?
    package var onEvent: ((ReplicaEvent) -> Void)?
    fileprivate var fault: NodeError?
}

package typealias RoleChangeHandler = (RoleChange) -> Void
