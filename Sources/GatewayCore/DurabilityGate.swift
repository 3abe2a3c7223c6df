import HoldfastBytes
import HoldfastNode

/// Condition for acknowledging a produce request: enough nodes have its records on disk. Usually that is a majority. A
/// topic may ask for more nodes, or only for the leader's own disk.
package struct DurabilityGate {
    /// Log index of the last entry with records of the request; 0 if there is none.
    package var index: UInt64 = 0
    /// Log index of the first entry with records of the request; `UInt64.max` if there is none.
    package var first: UInt64 = .max
    /// Number of nodes that must have the records on disk; 0 if a majority is enough.
    package var copies = 0
    /// Whether it is enough that the leader has the records on its own disk, even if they are not committed yet.
    package var isLeaderEnough = false
    /// Time when the wait ends.
    package var deadline = Instant.zero

    package init() {}

    package var entries: ClosedRange<UInt64> { min(first, index)...index }

    /// Whether the wait can end when a node reports that it has the records on disk, not only when they are applied.
    package var dependsOnDisks: Bool { copies > 0 || isLeaderEnough }

    package enum State {
        case closed
        case open
        /// The request may be acknowledged, although only the leader's disk is known to have the records.
        case openByLeader
    }

    /// `appliedIndex` is the last applied entry that the waiting session knows of.
    package func state(appliedIndex: UInt64, _ replica: Replica) -> State {
        if index <= appliedIndex {
            return copies == 0 || replica.leader?.hasCopies(copies, of: index) == true ? .open : .closed
        }
        return isLeaderEnough && replica.leader?.hasOwnCopy(of: index) == true ? .openByLeader : .closed
    }
}
