import HoldfastBytes
import HoldfastNode

/// Durability that a producer asks for.
package enum AcknowledgementLevel: Sendable {
    /// The producer does not wait. Kafka: `acks=0`.
    case none
    /// The leader has flushed the records. If the topic does not allow this level, `quorum` applies. Kafka: `acks=1`.
    case leader
    /// A majority has the records, and at least the topic's `min.insync.replicas` nodes. Kafka: `acks=all`.
    case quorum
}

/// Condition for acknowledging one write. `Write` builds the condition, and `WriteTracker` tells when it is met.
package struct AcknowledgementCondition {
    package enum State {
        case pending
        case met
        /// The write may be acknowledged, although only the leader is known to have flushed it.
        case metByLeader
    }

    /// Log index of the first entry with records of the write; `UInt64.max` if all records are duplicates.
    var firstIndex: UInt64 = .max
    /// Log index of the last entry that the write waits for; 0 if there is none.
    package internal(set) var lastIndex: UInt64 = 0
    /// Number of nodes that must have flushed the records; 0 if the commit is enough.
    var copies = 0
    /// Whether it is enough that the leader has flushed the records, even if they are not committed yet.
    var isLeaderEnough = false
    package internal(set) var deadline = Instant.zero

    /// Log indexes of the entries that the write waits for.
    package var entries: ClosedRange<UInt64> { min(firstIndex, lastIndex)...lastIndex }

    /// Whether a flush on some node can end the wait. Otherwise only applying an entry can.
    package var awaitsFlush: Bool { copies > 0 || isLeaderEnough }

    /// Decides whether the write may be acknowledged. The entries up to `releasedIndex` are committed and applied, and
    /// no `AcknowledgementHold` delays their acknowledgement.
    func state(releasedIndex: UInt64, _ replica: Replica) -> State {
        if lastIndex <= releasedIndex {
            return copies == 0 || replica.leader?.hasCopies(copies, of: lastIndex) == true ? .met : .pending
        }
        return isLeaderEnough && replica.leader?.hasOwnCopy(of: lastIndex) == true ? .metByLeader : .pending
    }
}
