import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords

package struct PublishOptions: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The publisher gets the message back if it reaches no queue.
    package static var mandatory: Self { Self(rawValue: 1) }
    /// The message goes to a reply queue. It needs no permission, because the queue's name cannot be guessed.
    package static var reply: Self { Self(rawValue: 2) }
    /// The publisher waits for a confirm, so `min.insync.replicas` applies.
    package static var confirmed: Self { Self(rawValue: 4) }
}

/// Consecutive publishes of one channel, in one buffer of their own. So they keep no receive buffer in memory.
package struct MessageBatch: Equatable {
    struct Builder {
        private var writer = ByteWriter(capacity: 0)
        private(set) var count = 0

        var byteCount: Int { writer.count }

        /// Adds a message. The whole batch has the `level` of its first one.
        mutating func append(_ message: RoutableMessage, _ options: PublishOptions, at level: ClusterLevel) {
            if count == 0 { writer.level = max(level, .first) }
            let start = writer.count
            writer.reserve(message.message.body.count + message.message.properties.count + 256)
            writer.uint32(0)
            writer.uint8(options.rawValue)
            message.encode(into: &writer)
            writer.patch(UInt32(writer.count - start), at: start)
            count += 1
        }

        mutating func finish() -> MessageBatch {
            defer { count = 0 }
            return MessageBatch(bytes: writer.finish(), count: count, level: writer.level ?? .first)
        }
    }

    /// For each message: its whole size (u32), `PublishOptions` (u8), `RoutableMessage`.
    private(set) var bytes: ByteSlice
    private(set) var count: Int
    /// Level at which the messages are encoded. A batch may be sent again after the cluster level has risen.
    let level: ClusterLevel

    /// Size of the first message, in bytes.
    var firstSize: Int { bytes.count < 4 ? 0 : min(Int(bytes.uint32(at: 0)), bytes.count) }

    /// Options of the first message; none if the batch is too short.
    var firstOptions: PublishOptions { PublishOptions(rawValue: bytes.count > 4 ? bytes.uint8(at: 4) : 0) }
    /// Whether the publisher waits for a confirm of the first message.
    var isConfirmed: Bool { firstOptions.contains(.confirmed) }

    /// Removes and decodes the first message.
    mutating func next() throws(DecodeError) -> RoutableMessage {
        var reader = ByteReader(bytes, level: level)
        try reader.skip(5)
        let message = try RoutableMessage(from: &reader)
        bytes = bytes.dropFirst(bytes.count - reader.remaining)
        count = count - 1
        return message
    }

    /// Like `next`, for a batch that this node has built.
    mutating func removeFirst() -> (message: RoutableMessage, options: PublishOptions) {
        let options = firstOptions
        do { return (try next(), options) } catch { fatalError("MessageBatch: \(error) with \(count) messages left") }
    }

    /// Removes messages from a batch that this node has built.
    mutating func removeFirst(_ number: Int) {
        var position = number == count ? bytes.count : 0
        if number < count { for _ in 0..<number { position += Int(bytes.uint32(at: position)) } }
        bytes = bytes.dropFirst(position)
        count = count - number
    }
}

extension MessageBatch: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(level, since: .second)
        writer.uint32(UInt32(count))
        bytes.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        level = try reader.read(since: .second, else: .first)
        count = Int(try reader.uint32())
        var copy = ByteWriter(capacity: 0)
        copy.bytes(try reader.bytes(Int(try reader.uint32())))
        bytes = copy.finish()
    }
}
