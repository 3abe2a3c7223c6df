/// Records the messages of the hostile clients, and checks the rules Q10 and Q11 of `Testing/Simulator.md`. The ledger
/// checks only that each message was delivered from some queue, not the route that it took.
struct MessageLedger {
    private struct Message {
        let queue: String
        var isConfirmed = false
        var isAcked = false
    }

    /// Maximum number of steps (units of the node's work budget) for one operation, such as routing a message with
    /// 1,200 headers.
    private static let operationSteps = 25_000

    private var messages: [Message] = []
    /// Judges of the queues with a length limit. Their clock counts the messages.
    private var judges: [String: FateJudge] = [:]
    private let clock = FateJudge.Clock()

    var count: Int { messages.count }

    /// Registers a new message, and returns its id. `maximumLength` is the queue's limit, if that may drop messages.
    mutating func publish(to queue: String, maximumLength: Int? = nil) -> Int {
        if let maximumLength, judges[queue] == nil {
            judges[queue] = FateJudge(.init(maximumLength: maximumLength), clock: clock)
        }
        clock.time.microseconds += 1
        judges[queue]?.send(messages.count)
        messages.append(Message(queue: queue))
        return messages.count - 1
    }

    /// Records that the broker confirmed the message without a `basic.return`.
    mutating func confirmed(_ message: Int) {
        messages[message].isConfirmed = true
        judges[messages[message].queue]?.onArrived(message)
    }

    mutating func acked(_ message: Int) { messages[message].isAcked = true }

    /// Checks Q10: no confirmed message is lost. Call it when consumers have emptied all queues.
    func audit() -> String? {
        let lost = messages.indices.first { number in
            let message = messages[number]
            return message.isConfirmed && !message.isAcked && judges[message.queue]?.mayBeDropped(number) != true
        }
        return lost.map {
            "Q10: message \($0) to \(messages[$0].queue) was confirmed, and is gone without an ack or a limit"
        }
    }

    /// Checks Q11: one turn of the event loop does a bounded amount of work. Each of the node's three kinds of work may
    /// use `budget` steps and then finish its current operation. Reading a queue may use `budget` steps more.
    static func checkTurn(steps: Int, budget: Int) -> String? {
        guard steps > 4 * budget + operationSteps else { return nil }
        return "Q11: a turn of the event loop took \(steps) steps, with a budget of \(budget)"
    }
}
