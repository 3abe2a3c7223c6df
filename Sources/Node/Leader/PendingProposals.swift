import HoldfastBytes

/// Entries that this leader has proposed and not applied yet.
struct PendingProposals {
    /// Time when each entry was proposed, to measure how long a commit takes.
    private var times = Deque<(index: UInt64, time: Instant)>()
    private(set) var bytes = 0

    mutating func add(_ index: UInt64, bytes count: Int, at time: Instant) {
        times.append((index, time))
        bytes += count
    }

    mutating func onApplied(bytes count: Int) { bytes = max(0, bytes - count) }

    /// Removes the proposal times of all entries through `index`. Returns the time at which entry `index` was proposed;
    /// nil if another leader proposed it.
    mutating func takeTime(through index: UInt64) -> Instant? {
        var found: Instant?
        while let next = times.first, next.index <= index {
            found = next.index == index ? next.time : nil
            times.removeFirst()
        }
        return found
    }
}
