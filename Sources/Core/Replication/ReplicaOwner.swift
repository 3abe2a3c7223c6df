import HoldfastBytes
import HoldfastLogStore

/// The service on top of a `RaftReplica`: it accepts requests, acknowledges them, and has periodic work of its own.
/// Unlike a `StateMachine`, it may act differently on each node. A replica also runs without an owner.
///
/// Only `onApplied`, `onLeadershipEnded` and `commandAfterLoss` have no default, because clients rely on them.
package protocol ReplicaOwner: AnyObject {
    func onTick(_ phase: TickPhase)

    /// Called after each applied entry. `proposal` is nil unless the current `RaftLeader` has appended the entry.
    func onApplied(_ entry: LogEntry, _ proposal: PendingProposals.Proposal?)
    /// Called once after a series of entries was applied.
    func onApplyProgress()
    /// Called when the leader's snapshot has replaced the state.
    func onStateReplaced()
    /// Called when damaged entries can be read again.
    func onRepaired()

    func onLeadershipBegan(_ leader: RaftLeader)
    /// `notifiesWaiters` is false if a simulated process has exited.
    func onLeadershipEnded(notifiesWaiters: Bool)
    /// Appends the entry for which the owner has promised the next log index, if there is one.
    func flushOpenEntry()
    /// Appends all accepted changes, because leadership is about to be transferred.
    func flushAll()

    /// Whether writes wait because of backpressure.
    var isCongested: Bool { get }
    /// Bytes that the owner could free by rewriting sealed segments.
    var reclaimableBytes: Int { get }
    /// Command with which a term begins after an operator has accepted a loss of entries; nil for none.
    var commandAfterLoss: ByteSlice? { get }
}

/// Defaults for an owner that appends each request at once, and keeps nothing but its pending requests.
extension ReplicaOwner {
    package func onTick(_ phase: TickPhase) {}
    package func onApplyProgress() {}
    package func onStateReplaced() {}
    package func onRepaired() {}
    package func onLeadershipBegan(_ leader: RaftLeader) {}
    package func flushOpenEntry() {}
    package func flushAll() { flushOpenEntry() }
    package var isCongested: Bool { false }
    package var reclaimableBytes: Int { 0 }
}

/// Points in a tick at which the owner does its own work, in their order.
package enum TickPhase {
    case beforeRaft
    /// The log's background jobs have started, and old segments are not deleted yet.
    case maintenance
    /// Like `maintenance`, but only in the ticks that retry failed jobs.
    case retry
    /// `DiskSpaceMonitor` is up to date.
    case afterSpaceCheck
    case end
}
