import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Follows the records for whose commit no producer waits, to count those that a failover removes from the log.
package struct UnacknowledgedWrites {
    /// Number of such records in each entry that is not applied yet, oldest first.
    private var entries = Deque<(index: UInt64, term: UInt64, records: UInt64)>()

    package init() {}

    /// Adds records that this leader has just appended.
    package mutating func add(_ records: UInt64, on replica: Replica) {
        guard let index = replica.leader?.tailIndex else { return }
        if let last = entries.last, last.index == index, last.term == replica.term {
            entries[entries.count - 1].records += records
        } else {
            entries.append((index, replica.term, records))
        }
    }

    /// Forgets the entries whose outcome is known. Returns the number of records in the lost ones.
    package mutating func takeLost(on replica: Replica) -> UInt64 {
        var lost: UInt64 = 0
        while let first = entries.first {
            let term = replica.broker.term(at: min(first.index, replica.appliedIndex)) ?? first.term
            guard first.index <= replica.appliedIndex || term > first.term else { break }
            if term != first.term { lost += first.records }
            entries.removeFirst()
        }
        return lost
    }
}
