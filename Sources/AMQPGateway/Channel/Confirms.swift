import HoldfastAMQPWire

/// Numbers the publishes of a channel in confirm mode, and makes the answers for them. Answers are sent in the order
/// in which they were made. So `multiple` never covers a publish that is still open.
struct Confirms {
    private var published: UInt64 = 0
    /// Number of the last publish whose answer was added to `answers`.
    private var answered: UInt64 = 0
    private var answers: [AMQPMethod] = []

    /// Counts a publish; `isTaken` is false if a full queue has refused it. True for the first one since `takeAnswers`.
    mutating func add(isTaken: Bool) -> Bool {
        let isFirst = published == answered && answers.isEmpty
        if !isTaken {
            acknowledgeRest()
            answered += 1
            answers.append(.nack(tag: answered, multiple: false, requeue: false))
        }
        published += 1
        return isFirst
    }

    /// Answers for all publishes since the last call.
    mutating func takeAnswers() -> [AMQPMethod] {
        acknowledgeRest()
        defer { answers = [] }
        return answers
    }

    private mutating func acknowledgeRest() {
        if published > answered { answers.append(.ack(tag: published, multiple: published - answered > 1)) }
        answered = published
    }
}
