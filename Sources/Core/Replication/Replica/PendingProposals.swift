import HoldfastBytes

/// Entries that this leader has proposed and not applied yet.
package struct PendingProposals {
    package struct Proposal {
        package let index: UInt64
        package let time: Instant
        /// Size of the entry and of those that were pending when it was proposed, in bytes.
        package let backlog: Int
    }

    private var proposals = Deque<Proposal>()
    package private(set) var bytes = 0

    mutating func add(_ index: UInt64, bytes count: Int, at time: Instant) {
        bytes += count
        proposals.append(Proposal(index: index, time: time, backlog: bytes))
    }

    mutating func onApplied(bytes count: Int) { bytes = max(0, bytes - count) }

    /// Removes all proposals through `index`. Returns that of entry `index`; nil if another leader proposed it.
    mutating func take(through index: UInt64) -> Proposal? {
        var found: Proposal?
        while let next = proposals.first, next.index <= index {
            found = next.index == index ? next : nil
            proposals.removeFirst()
        }
        return found
    }
}
