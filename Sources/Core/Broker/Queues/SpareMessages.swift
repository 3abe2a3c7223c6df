import HoldfastBytes

/// The *spare* messages of a `DeadLetterQueue`: those that RabbitMQ would have dropped, such as unroutable ones. They
/// count against no quota, and the leader drops them when they are old or space is short. The queue's other messages
/// have no such bound.
package struct SpareMessages: Equatable, Sendable {
    package private(set) var offsets = OffsetRanges()
    /// Approximate size in the log, in bytes. Each removed message counts with the average size.
    package private(set) var bytes: Int64 = 0

    package init() {}

    package mutating func insert(_ offset: Int64, bytes size: Int) {
        offsets.insert(offset..<offset + 1)
        bytes += Int64(size)
    }

    /// Adds the spare messages of a `QueueUpdate`, whose `offsets` are positions among its `appended` messages.
    mutating func insert(_ new: SpareMessages, at appended: Range<Int64>) {
        for range in new.offsets.ranges {
            let positions = range.clamped(to: 0..<Int64(appended.count))
            offsets.insert(appended.lowerBound + positions.lowerBound..<appended.lowerBound + positions.upperBound)
        }
        bytes = offsets.isEmpty ? 0 : bytes.saturatingAdding(new.bytes)
    }

    mutating func remove(_ range: Range<Int64>) {
        guard case let before = offsets.count, before > 0 else { return }
        offsets.remove(range)
        bytes = Int64(Int128(bytes) * Int128(offsets.count) / Int128(before))
    }
}

extension SpareMessages: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(!offsets.isEmpty)
        if offsets.isEmpty { return }
        offsets.encodeSpans(into: &writer)
        writer.write(bytes)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        guard try reader.read() as Bool else { return }
        offsets = try OffsetRanges(spansFrom: &reader)
        bytes = try reader.nonNegative()
        if offsets.isEmpty { throw .badValue("spare messages", 0) }
    }
}

extension Topic {
    /// Whether this is a queue that has had spare messages, and has no others now.
    var isOnlySpare: Bool {
        guard let queue, queue.marks.contains(.hadSpare) else { return false }
        return partitions[0].endOffset - partitions[0].logStartOffset - queue.settled.count == queue.spare.offsets.count
    }

    /// Part of the stored bytes that spare messages take. It may differ between nodes.
    var spareBytes: Int64 {
        guard let queue, queue.marks.contains(.hadSpare) else { return 0 }
        return isOnlySpare ? partitions[0].byteCount : min(queue.spare.bytes, partitions[0].byteCount)
    }
}

/// A queue that has had spare messages, as a scan of all topics finds it.
package struct SpareQueue: Sendable {
    package let number: UInt32
    package let owner: Principal
    package let count: Int64
    package let bytes: Int64
    /// Offset before which its messages are too old.
    package let expiredEnd: Int64
}

extension Broker {
    /// Whether the topic is a queue that the leader has made, and that has only spare messages.
    package func isOnlySpare(_ number: UInt32) -> Bool {
        directory.slot(number).map { directory.topics[$0].isOnlySpare } ?? false
    }

    /// Whether RabbitMQ would not have this queue: it has only spare messages, and nobody has declared or bound it.
    package func isUnclaimed(_ number: UInt32) -> Bool {
        isOnlySpare(number) && queue(ofTopic: number)?.marks.contains(.isClaimed) == false
            && routing.bindings.bindings(to: QueueID(number), rows: 0..<1).total == 0
    }

    /// Describes a topic's spare messages at `now`, in milliseconds since 1970; nil if it has never had any. They may
    /// stay as long as the built-in retention keeps records.
    package func spareQueue(_ number: UInt32, at now: Int64) -> SpareQueue? {
        guard storesQueue(number), let topic = directory.slot(number).map({ directory.topics[$0] }),
            let queue = topic.queue, queue.marks.contains(.hadSpare)
        else { return nil }
        let cutoff = cutoff(runningFor: TopicSettings.defaultRetentionMilliseconds, at: now)
        return SpareQueue(
            number: number, owner: topic.owner, count: queue.spare.offsets.count,
            bytes: queue.spare.offsets.isEmpty ? 0 : topic.spareBytes,
            expiredEnd: end(ofRecordsBefore: cutoff, in: topic.partitions[0]))
    }
}
