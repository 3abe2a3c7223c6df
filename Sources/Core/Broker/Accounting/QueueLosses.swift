import HoldfastBytes

/// Counts of the messages that a queue has refused, or that have left it without an acknowledgement.
package struct QueueLosses: Equatable, Sendable {
    /// Number of dropped messages for each reason. Reasons with a count of 0 are left out.
    package private(set) var dropped: [DropReason: Int64] = [:]
    /// Messages that have become dead letters.
    package var dead: Int64 = 0
    /// Publishes, AMQP transactions and Kafka batches that were refused for lack of room. Each attempt counts.
    package var refused: Int64 = 0
    /// Part of `dead` and `dropped` that never had an offset in the queue (`reject-publish-dlx`).
    package var passedOn: Int64 = 0
    /// Messages that went to consumers with auto-ack. The broker cannot know whether they were processed.
    package var autoAcked: Int64 = 0
    /// Part of `dropped` that the application has intended: requests whose callers have stopped waiting, and messages
    /// that a consumer has rejected after publishing a copy.
    package var intended: Int64 = 0

    package init() {}

    package var isEmpty: Bool {
        dead == 0 && refused == 0 && passedOn == 0 && autoAcked == 0 && intended == 0 && dropped.isEmpty
    }

    package var droppedCount: Int64 { dropped.count(for: DropReason.allCases) }

    package mutating func drop(_ count: Int64, _ reason: DropReason) {
        if count > 0 { dropped[reason] = count.saturatingAdding(dropped[reason] ?? 0) }
    }

    mutating func add(_ other: QueueLosses) {
        dead = dead.saturatingAdding(other.dead)
        refused = refused.saturatingAdding(other.refused)
        passedOn = passedOn.saturatingAdding(other.passedOn)
        autoAcked = autoAcked.saturatingAdding(other.autoAcked)
        intended = intended.saturatingAdding(other.intended)
        if other.dropped.isEmpty { return }
        for reason in DropReason.allCases { drop(other.dropped[reason] ?? 0, reason) }
    }
}

extension [DropReason: Int64] {
    func count(for reasons: [DropReason]) -> Int64 {
        isEmpty ? 0 : reasons.reduce(0) { $0.saturatingAdding(self[$1] ?? 0) }
    }
}

extension QueueLosses: BinaryCodable {
    /// Encodes the counts. Most steps and queues have none, which takes one byte.
    package func encode(into writer: inout ByteWriter) {
        writer.write(!isEmpty)
        if isEmpty { return }
        writer.write(dead, refused, passedOn, autoAcked)
        writer.write(intended, since: .first)
        for reason in DropReason.allCases { writer.write(dropped[reason] ?? 0, since: reason.firstLevel) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        guard try reader.read() as Bool else { return }
        dead = try reader.nonNegative()
        refused = try reader.nonNegative()
        passedOn = try reader.nonNegative()
        autoAcked = try reader.nonNegative()
        if reader.has(.first) { intended = try reader.nonNegative() }
        for reason in DropReason.allCases where reader.has(reason.firstLevel) { drop(try reader.nonNegative(), reason) }
        if isEmpty { throw .badValue("losses of a queue", 0) }
    }
}
