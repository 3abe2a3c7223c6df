/// Checks the rule S1 of `Testing/Simulator.md` for a connection that consumes its own messages: each arrives exactly
/// once, and in order.
struct MessageSequence {
    /// Messages that have not arrived, oldest first.
    private var open: [(number: Int, isRequired: Bool)] = []
    private var count = 0

    /// Whether all messages have arrived that must.
    var isComplete: Bool { !open.contains(where: \.isRequired) }

    /// Returns the number of a new message, from 1.
    mutating func add(isRolledBack: Bool = false) -> Int {
        count += 1
        if !isRolledBack { open.append((count, true)) }
        return count
    }

    /// Records that a node without a leader has nacked the message. It may still arrive, but only in its place.
    mutating func giveUp(_ number: Int) {
        if let position = open.firstIndex(where: { $0.number == number }) { open[position].isRequired = false }
    }

    /// Returns the violation, or nil.
    mutating func receive(_ number: Int) -> String? {
        guard let position = open.firstIndex(where: { $0.number == number }) else {
            return "S1: message \(number) has arrived twice, too late, or after its rollback"
        }
        defer { open.removeFirst(position + 1) }
        return open[..<position].first(where: \.isRequired).map { "S1: message \($0.number) is missing" }
    }
}
