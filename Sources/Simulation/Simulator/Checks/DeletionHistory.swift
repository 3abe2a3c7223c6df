/// Checks the rule S6 of `Testing/Simulator.md` for a queue without consumers: each loss of its messages needs a
/// `queue.delete` of its own. Times are in microseconds.
struct DeletionHistory {
    /// Deletions that explain no loss yet. `end` is the time of the reply. Without one, the effect may come any time.
    private var unused: [(number: Int, end: UInt64)] = []
    private var deletions = 0
    /// Number of messages that the queue has at least, unless it was deleted after `since`.
    private var known: (count: Int, since: UInt64) = (0, 0)

    /// Records that a client sends a deletion, and returns its number.
    mutating func beginDeletion() -> Int {
        deletions += 1
        unused.append((deletions, .max))
        return deletions
    }

    mutating func endDeletion(_ number: Int, at time: UInt64) {
        if let position = unused.firstIndex(where: { $0.number == number }) { unused[position].end = time }
    }

    /// Records the queue's length, as a request that was sent at `time` has found it. Returns the violation, or nil.
    mutating func observe(count: Int, askedAt time: UInt64) -> String? {
        defer { known = (count, time) }
        unused.removeAll { [known] in $0.end < known.since }
        guard count < known.count else { return nil }
        guard let first = unused.indices.min(by: { unused[$0].end < unused[$1].end }) else {
            return "S6: a queue has shrunk from \(known.count) to \(count) messages, and no deletion explains that"
        }
        unused.remove(at: first)
        return nil
    }
}
