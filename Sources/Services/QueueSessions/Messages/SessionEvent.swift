import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords

/// A message on its way to a channel.
package struct ChannelDelivery: Equatable {
    let channel: UInt64
    /// Id of the consumer; 0 for a `get`.
    let consumer: UInt64
    /// Number of the delivery in its channel, from 1. Each leader goes on after the last delivery that has arrived.
    package let tag: UInt64
    package let content: Delivery

    /// Credit that the delivery uses, in bytes.
    var size: Int {
        content.message.body.count + content.message.properties.count + content.message.routingKey.count + 128
    }
}

/// Message from a `LeaderSession` to its `QueueSession`.
package enum SessionEvent: Equatable {
    /// The session is restored. Publishes and transactions up to `lastOperation` have taken effect, and later ones
    /// never will. A node that has applied `accessIndex` knows the current users, permissions and virtual hosts. A node
    /// that copies old entries thus need not wait for those that hold messages.
    case attached(lastOperation: UInt64, [OperationOutcome], accessIndex: UInt64)
    /// A leader has ended the session, because its node was unreachable. Its final state is unknown.
    case expired
    /// Like `expired`, with the final state. The values mean the same as in `attached`.
    case expiredAfter(lastOperation: UInt64, [OperationOutcome])
    /// The operations up to this number are committed, except for the requests among them.
    case committed(through: UInt64, [OperationOutcome])
    /// The settlement with this number is committed, although earlier publishes of other channels wait for disk space.
    case settled(number: UInt64)
    /// Publishes have begun or ceased to wait for disk space.
    case blocked(Bool)
    indirect case response(number: UInt64, QueueResponse)
    case refusal(number: UInt64, QueueRefusal)
    case deliveries([ChannelDelivery])
    /// The consumer's queue is deleted.
    case cancelled(channel: UInt64, consumer: UInt64)
    /// The delivery has exceeded a consumer timeout.
    case timedOut(channel: UInt64, tag: UInt64, milliseconds: Int64)
}

extension ChannelDelivery: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.uint64(channel)
        writer.uint64(consumer)
        writer.uint64(tag)
        content.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        var last = QueueMessage.empty
        try self.init(from: &reader, last: &last)
    }

    /// Decodes a list, faster than the generic code for arrays.
    fileprivate static func list(from reader: inout ByteReader) throws(DecodeError) -> [Self] {
        let count = Int(try reader.uint32())
        try reader.requireElements(count, minimumSize: 64)
        var list = [Self]()
        var last = QueueMessage.empty
        list.reserveCapacity(count)
        for _ in 0..<count { list.append(try Self(from: &reader, last: &last)) }
        return list
    }

    private init(from reader: inout ByteReader, last: inout QueueMessage) throws(DecodeError) {
        channel = try reader.uint64()
        consumer = try reader.uint64()
        tag = try reader.uint64()
        content = try Delivery(from: &reader, last: &last)
    }
}

extension SessionEvent: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable {
        case attached = 1
        case expired, committed, settled, blocked, response, refusal, deliveries, cancelled, timedOut, expiredAfter
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .attached(let lastOperation, let outcomes, let accessIndex):
            writer.write(Tag.attached, lastOperation, outcomes, accessIndex)
        case .expired: writer.write(Tag.expired)
        case .expiredAfter(let lastOperation, let outcomes): writer.write(Tag.expiredAfter, lastOperation, outcomes)
        case .committed(let through, let outcomes): writer.write(Tag.committed, through, outcomes)
        case .settled(let number): writer.write(Tag.settled, number)
        case .blocked(let isBlocked): writer.write(Tag.blocked, isBlocked)
        case .response(let number, let response): writer.write(Tag.response, number, response)
        case .refusal(let number, let refusal): writer.write(Tag.refusal, number, refusal)
        case .deliveries(let deliveries):
            writer.write(Tag.deliveries, UInt32(deliveries.count))
            for position in deliveries.indices { deliveries[position].encode(into: &writer) }
        case .cancelled(let channel, let consumer): writer.write(Tag.cancelled, channel, consumer)
        case .timedOut(let channel, let tag, let milliseconds): writer.write(Tag.timedOut, channel, tag, milliseconds)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try Tag(from: &reader) {
        case .attached:
            self = .attached(lastOperation: try reader.read(), try reader.read(), accessIndex: try reader.read())
        case .expired: self = .expired
        case .expiredAfter: self = .expiredAfter(lastOperation: try reader.read(), try reader.read())
        case .committed: self = .committed(through: try reader.read(), try reader.read())
        case .settled: self = .settled(number: try reader.read())
        case .blocked: self = .blocked(try reader.read())
        case .response: self = .response(number: try reader.read(), try reader.read())
        case .refusal: self = .refusal(number: try reader.read(), try reader.read())
        case .deliveries: self = .deliveries(try ChannelDelivery.list(from: &reader))
        case .cancelled: self = .cancelled(channel: try reader.read(), consumer: try reader.read())
        case .timedOut:
            self = .timedOut(channel: try reader.read(), tag: try reader.read(), milliseconds: try reader.read())
        }
    }
}
