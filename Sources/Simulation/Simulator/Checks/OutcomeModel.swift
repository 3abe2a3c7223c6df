/// Checks the rule S5 of `Testing/Simulator.md`. It predicts each answer to the only client of a short queue.
struct OutcomeModel {
    enum Target { case queue, nowhere, missingExchange }

    /// An answer of the node. Publishes are named by their number in the channel.
    enum Answer: Comparable {
        case returned(UInt64)
        case ack(UInt64)
        case nack(UInt64)
        case committed
        case closed(code: UInt16)
        /// The number of messages in the reply to a declaration, a purge or a deletion.
        case count(Int)
    }

    /// Number of messages at which the queue refuses publishes.
    static let capacity = 4

    private var length = 0
    private var expected: [Answer] = []
    private var hasFailed = false

    /// Predicts the answers to publishes with confirms. `first` is the number of the first one.
    mutating func publish(_ targets: [Target], from first: UInt64) {
        for (number, target) in zip(first..., targets) {
            switch target {
            case .missingExchange: return fail(code: 404)
            case .nowhere: expected += [.returned(number), .ack(number)]
            case .queue:
                expected.append(length < Self.capacity ? .ack(number) : .nack(number))
                length = min(length + 1, Self.capacity)
            }
        }
    }

    /// Like `publish`, for a transaction.
    mutating func commit(_ targets: [Target], from first: UInt64) {
        let added = targets.count { $0 == .queue }
        if targets.contains(.missingExchange) { return fail(code: 404) }
        if length + added > Self.capacity { return fail(code: 406) }
        length += added
        expected += zip(first..., targets).filter { $1 == .nowhere }.map { .returned($0.0) } + [.committed]
    }

    /// Predicts the reply to a request that counts the messages, and perhaps removes them.
    mutating func count(removes: Bool) {
        if hasFailed { return }
        expected.append(.count(length))
        if removes { length = 0 }
    }

    private mutating func fail(code: UInt16) {
        expected.append(.closed(code: code))
        hasFailed = true
    }

    /// Compares the predictions since the last call with `answers`. Returns the violation, or nil.
    mutating func compare(_ answers: [Answer]) -> String? {
        defer {
            expected = []
            hasFailed = false
        }
        guard answers.sorted() != expected.sorted() else { return nil }
        return "S5: the answers are \(answers.map { "\($0)" }) instead of \(expected.map { "\($0)" })"
    }
}
