/// A partition, with the name that RocketMQ clients have for its topic.
struct RocketMQPartition: Hashable, CustomStringConvertible {
    var topic = RocketMQPlan.topic
    var index: Int32 = 0

    var description: String { "\(topic)/\(index)" }
}

/// Times at which machines were cut off: no other node had a connection to them. A request that such a machine has
/// passed on before is in some log by then, or is lost.
final class Isolations {
    private var times: [Int: [UInt64]] = [:]

    func record(_ machine: Int, at time: UInt64) { times[machine, default: []].append(time) }

    /// First time from `start` on at which the machine was cut off; `UInt64.max` if there is none.
    func first(of machine: Int, from start: UInt64) -> UInt64 { times[machine]?.first { $0 >= start } ?? .max }
}

/// Records what RocketMQ producers send and what any client reads, and checks the rules T1 and T2 of
/// `Check/Simulator.md`. A client's retry has new message ids, so each id belongs to one request. Times are in
/// microseconds. Methods that return a `String?` return the violation, or nil.
final class RocketMQHistory {
    private struct Message {
        let target: RocketMQPartition
        let connection: Int
        let machine: Int
        let sentAt: UInt64
        /// Ids of all messages of the request.
        let batch: Range<Int>
        /// Time when the producer got an error; nil if it got none.
        var failedAt: UInt64?
        /// Offset in `target`; nil until a client has learned it.
        var offset: Int64?
    }

    private struct Path: Hashable {
        let connection: Int
        let target: RocketMQPartition
    }

    let isolations = Isolations()
    private var messages: [Message] = []
    /// Message at each offset that a client has learned of.
    private var contents: [RocketMQPartition: [Int64: Int]] = [:]
    private(set) var acknowledgedCount = 0

    /// Number of messages that are stored although their producer got an error.
    var storedFailures: Int { messages.count { $0.failedAt != nil && $0.offset != nil } }

    static func tag(of message: Int) -> String { message % 2 == 0 ? "even" : "odd" }

    func message(at offset: Int64, in partition: RocketMQPartition) -> Int? { contents[partition]?[offset] }

    // MARK: Sending

    /// Registers the messages of one request, and returns their ids.
    func send(
        count: Int = 1, to target: RocketMQPartition, connection: Int = 0, machine: Int = 0, at time: UInt64 = 0
    ) -> Range<Int> {
        let batch = messages.count..<messages.count + count
        let message = Message(target: target, connection: connection, machine: machine, sentAt: time, batch: batch)
        messages += repeatElement(message, count: count)
        return batch
    }

    /// Records SEND_OK. `offset` is that of the first message.
    func acknowledged(_ batch: Range<Int>, at offset: Int64) -> String? {
        acknowledgedCount += batch.count
        return zip(batch, offset...).lazy.compactMap { self.read($0, at: $1, in: self.messages[$0].target) }.first
    }

    func failed(_ batch: Range<Int>, at time: UInt64) {
        for message in batch { messages[message].failedAt = time }
    }

    // MARK: Reading

    func read(_ message: Int, at offset: Int64, in partition: RocketMQPartition) -> String? {
        guard messages.indices.contains(message), messages[message].target == partition else {
            return "T1: message \(message) was never sent to \(partition)"
        }
        if let other = contents[partition, default: [:]].updateValue(message, forKey: offset), other != message {
            return "T1: offset \(offset) of \(partition) had message \(other), and now has message \(message)"
        }
        if let known = messages[message].offset, known != offset {
            return "T2: message \(message) is stored at \(known) and at \(offset) of \(partition)"
        }
        messages[message].offset = offset
        return nil
    }

    // MARK: Final audit

    /// Checks all messages. Call it when a client has read each partition from its start to its end in `ends`.
    func audit(ends: [RocketMQPartition: Int64]) -> String? {
        var latest: [Path: Int64] = [:]
        for (id, message) in messages.enumerated() {
            let first = messages[message.batch.lowerBound].offset
            guard message.offset == first.map({ $0 + Int64(id - message.batch.lowerBound) }) else {
                return "T2: the batch \(message.batch) is not stored as a whole"
            }
            guard let offset = message.offset else { continue }
            guard offset < ends[message.target] ?? 0 else {
                return "T1: message \(id) was at offset \(offset) of \(message.target), and is lost"
            }
            let path = Path(connection: message.connection, target: message.target)
            if let before = latest.updateValue(offset, forKey: path), before > offset {
                return "T2: message \(id) is stored before an earlier message of its connection"
            }
            if let wrong = checkFailure(of: id, at: offset) { return wrong }
        }
        return nil
    }

    /// A failed send may still be on its way to the leader. But its node must not send it again.
    private func checkFailure(of id: Int, at offset: Int64) -> String? {
        let message = messages[id]
        guard let failedAt = message.failedAt else { return nil }
        let end = isolations.first(of: message.machine, from: failedAt)
        let earlier = (0..<offset).lazy.compactMap { self.message(at: $0, in: message.target) }
        return earlier.first { messages[$0].sentAt > end }.map {
            "T2: message \(id) has failed for good, and is stored after the later message \($0)"
        }
    }
}
