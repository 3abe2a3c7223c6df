/// Records the messages of the hostile clients, and checks the rules Q10 and Q11 of `Check/Simulator.md`. It does not
/// follow a message through the queues: it only checks that the message was delivered somewhere.
struct MessageLedger {
    private struct Message {
        let queue: String
        /// Whether the workload has set a limit that may drop the message.
        let mayBeDropped: Bool
        var isConfirmed = false
        var isAcked = false
    }

    /// Maximum number of steps that one operation of the simulated clients may take, such as routing one message with
    /// 1,200 headers.
    private static let operationSteps = 25_000

    private var messages: [Message] = []

    var count: Int { messages.count }

    /// Returns the number of a new message.
    mutating func publish(to queue: String, mayBeDropped: Bool = false) -> Int {
        messages.append(Message(queue: queue, mayBeDropped: mayBeDropped))
        return messages.count - 1
    }

    /// Records that the message was confirmed, and not returned.
    mutating func confirmed(_ message: Int) { messages[message].isConfirmed = true }

    mutating func acked(_ message: Int) { messages[message].isAcked = true }

    /// Checks Q10. Called when consumers have emptied all queues.
    func audit() -> String? {
        messages.firstIndex { $0.isConfirmed && !$0.isAcked && !$0.mayBeDropped }.map {
            "Q10: message \($0) to \(messages[$0].queue) was confirmed, and is gone without an ack or a limit"
        }
    }

    /// Checks Q11. Each of the three kinds of work may use `budget` steps, and finish its current operation. One read
    /// of a queue takes about one more budget.
    static func checkTurn(steps: Int, budget: Int) -> String? {
        guard steps > 4 * budget + operationSteps else { return nil }
        return "Q11: a turn of the event loop took \(steps) steps, with a budget of \(budget)"
    }
}
