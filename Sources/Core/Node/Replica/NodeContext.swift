import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastReplication

/// Identity, settings, clock and event reporting for the parts above the `RaftReplica`.
package final class NodeContext {
    package let node: NodeID
    package let settings: NodeSettings
    package let clock: any Clock
    package let entropy: any Entropy
    let callbacks: BrokerCallbacks
    var metrics = BrokerMetrics()
    let replication: ReplicaContext

    init(_ replication: ReplicaContext, settings: NodeSettings, callbacks: BrokerCallbacks) {
        self.replication = replication
        self.settings = settings
        self.callbacks = callbacks
        node = replication.node
        clock = replication.clock
        entropy = replication.entropy
    }

    package var ticks: Int { replication.ticks }

    /// Value that `ticks` will have after `time`.
    package func tick(in time: Duration) -> Int { replication.tick(in: time) }

    package func report(_ event: BrokerEvent) { callbacks.onEvent?(event) }
}

/// Calls from the broker to the server or simulator that runs it, besides the `ReplicaCallbacks`.
package final class BrokerCallbacks {
    package var onApplying: ApplyObserver?
    /// Called after each applied entry, while the replicated state is the result of that entry.
    package var onEntryApplied: ((LogEntry) -> Void)?
    /// Called after entries were applied, with everything that they have changed since the last call.
    package var onApplied: ((BrokerChanges) -> Void)?
    /// Called when a download from a remote segment of the partition has ended. Waiting readers should look again.
    package var onRemoteSegmentLoaded: ((PartitionKey) -> Void)?
    /// Called when an entry that this leader proposed was applied, with the time since the proposal.
    package var onOwnCommit: ((Duration) -> Void)?
    package var onEvent: ((BrokerEvent) -> Void)?
}
