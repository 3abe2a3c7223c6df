/// Checks the rule S12 of `Testing/Simulator.md`: a running node stores the unconfirmed publishes that it has read, at
/// most once and in their connection's order. Methods that return a `String?` return the violation, or nil.
struct UnconfirmedHistory {
    private struct Message {
        let connection: Int
        /// Position after the message's last byte, in all output of its connection.
        let end: Int
        var isRequired = false
        var hasArrived = false
    }

    private var messages: [Message] = []

    var count: Int { messages.count }

    /// Returns the number of a new message, from 0.
    mutating func add(on connection: Int, end: Int) -> Int {
        messages.append(Message(connection: connection, end: end))
        return messages.count - 1
    }

    /// Records that a node has read `bytes` of a connection, and has run until it had no pending publish.
    /// The node may have given up the last `discarded` of these messages.
    mutating func require(bytes: Int, of connection: Int, discarded: Int = 0) {
        let read = messages.indices.filter { messages[$0].connection == connection && messages[$0].end <= bytes }
        for number in read.dropLast(discarded) { messages[number].isRequired = true }
    }

    /// Records a delivery. A redelivery says nothing about the order or the number of stored copies.
    mutating func receive(_ number: Int, isRedelivered: Bool) -> String? {
        guard messages.indices.contains(number) else { return "S12: message \(number) was never published" }
        defer { messages[number].hasArrived = true }
        let connection = messages[number].connection
        guard !isRedelivered,
            let other = messages[number...].firstIndex(where: { $0.connection == connection && $0.hasArrived })
        else { return nil }
        return "S12: message \(number) is stored " + (other == number ? "twice" : "behind message \(other)")
    }

    func audit() -> String? {
        messages.firstIndex { $0.isRequired && !$0.hasArrived }.map {
            "S12: a running node has read message \($0) from connection \(messages[$0].connection), and has lost it"
        }
    }
}
