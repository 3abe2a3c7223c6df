/// Records the messages of the hostile clients, and checks the rules Q10 and Q11 of `Check/Simulator.md`. The ledger
/// checks only that each message was delivered from some queue, not the route that it took.
struct MessageLedger {
    private struct Message {
        let queue: String
        /// Whether the workload has set a limit that may drop the message.
        let mayBeDropped: Bool
        var isConfirmed = false
        var isAcked = false
    }

    /// Maximum number of steps (units of the node's work budget) for one operation, such as routing a message with
    /// 1,200 headers.
    private static let operationSteps = 25_000

    private var messages: [Message] = []

    var count: Int { messages.count }

    /// Registers a new message, and returns its id.
    mutating func publish(to queue: String, mayBeDropped: Bool = false) -> Int {
        messages.append(Message(queue: queue, mayBeDropped: mayBeDropped))
        return messages.count - 1
    }

    /// Records that the broker confirmed the message without a `basic.return`.
    mutating func confirmed(_ message: Int) { messages[message].isConfirmed = true }

    mutating func acked(_ message: Int) { messages[message].isAcked = true }

    /// Checks Q10: no confirmed message is lost. Call it when consumers have emptied all queues.
    func audit() -> String? {
        messages.firstIndex { $0.isConfirmed && !$0.isAcked && !$0.mayBeDropped }.map {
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
