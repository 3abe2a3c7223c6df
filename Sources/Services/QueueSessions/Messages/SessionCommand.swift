import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

/// Message from a `QueueSession` to its `LeaderSession`.
package enum SessionCommand: Equatable {
    /// Begins the session at this leader. The node sends nothing else until it has the response.
    indirect case attach(Attachment)
    /// An operation of a channel. Each message of a batch has a number of its own, from `number` on.
    case operation(number: UInt64, channel: UInt64, ChannelOperation)
    /// Changes the number of bytes that the leader may still deliver.
    case credit(Int64)
    /// The node has the outcomes of the operations up to this number.
    case forget(through: UInt64)
    /// The connection is closed, and the node needs the session no more.
    case end
    /// The client has taken this many bytes of the messages that `get` requests have returned.
    case fetched(Int64)

    /// Limit in bytes for the messages that `get` requests have returned and the client has not read yet. At this
    /// limit, further `get` requests wait. Otherwise each channel could make its node buffer a message of the maximum
    /// size.
    static var maximumFetchedBytes: Int { 1 << 20 }

    /// Approximate size in bytes, for flow control.
    var size: Int {
        switch self {
        case .attach(let state): state.channels.reduce(256) { $0 + 64 * (1 + $1.consumers.count + $1.claims.count) }
        case .operation(_, _, let operation): operation.size
        case .credit, .forget, .end, .fetched: 16
        }
    }
}

/// One step of a client. The leader carries out the operations of a connection in order.
package enum ChannelOperation: Equatable {
    case publish(MessageBatch)
    /// Routes messages, and keeps them for the channel's transaction.
    case stage(MessageBatch)
    /// Stores the staged messages and settles deliveries, in one log entry. With `isFromSpool`, the last message
    /// is a spool's progress message.
    case commit([Settlement], isFromSpool: Bool)
    case rollBack
    case settle([Settlement])
    /// The node knows of the channel's refused publishes up to the number `refusal`. The settlements replace those
    /// that it has sent after such a publish, and that the leader has ignored.
    case resettle([Settlement], refusal: UInt64)
    /// Sets the prefetch limit that the channel's consumers share.
    case limitChannel(UInt16)
    /// Sets the prefetch limit of each consumer that the channel has now.
    case limitConsumers(UInt16)
    /// Cancels the consumers, and requeues the deliveries. Those after `lastTag` have not reached the client.
    /// `hasFailed` tells whether the node knows that an operation of the channel has failed.
    case close(lastTag: UInt64, hasFailed: Bool)
    indirect case request(QueueRequest)

    var batch: MessageBatch? {
        switch self {
        case .publish(let batch), .stage(let batch): batch
        default: nil
        }
    }

    /// Whether the operation has an outcome that the client must learn.
    var hasOutcome: Bool {
        switch self {
        case .publish, .stage, .commit: true
        default: false
        }
    }

    var needsStoredSession: Bool {
        if case .request(let request) = self { request.needsStoredSession } else { hasOutcome }
    }

    var size: Int {
        switch self {
        case .publish(let batch), .stage(let batch): 64 + batch.bytes.count
        case .commit(let settlements, _), .settle(let settlements), .resettle(let settlements, _):
            64 + 24 * settlements.count
        default: 64
        }
    }
}

/// A client's decision about deliveries with consecutive tags.
package struct Settlement: Equatable {
    var tags: ClosedRange<UInt64>
    let disposition: Disposition
}

extension Disposition {
    /// Whether the message leaves its queue.
    var removesMessage: Bool { self == .ack || self == .reject }
}

/// A delivery that a client holds, or whose acknowledgement may not be committed yet.
struct Claim: Equatable, TaggedDelivery {
    let tag: UInt64
    /// Id of the consumer; 0 for a `get`.
    let consumer: UInt64
    let receipt: Receipt
}

/// All that a leader must know of a connection, and that is not in the replicated state.
package struct Attachment: Equatable {
    struct Channel: Equatable {
        let id: UInt64
        /// Tag of the last delivery that has arrived.
        let lastTag: UInt64
        let sharedPrefetch: UInt16
        let consumers: [Consumer]
        /// Claims in the order of their tags.
        let claims: [Claim]
    }

    struct Consumer: Equatable {
        let description: ConsumerDescription
        let queue: QueueID
        /// Whether the consumer has got a message. This identifies a single active consumer.
        let wasActive: Bool
        /// Whether the consumer's end is pending. It gets no messages, but its end may delete an auto-delete queue.
        let isLeaving: Bool
    }

    /// Whether the node does not know that the session is in the replicated state.
    var isNew = true
    /// Whether the connection has ended, and waits only for the commit of its end.
    var isClosing = false
    let client: ClientIdentity
    /// Name that the client gives itself.
    let clientName: ByteString
    /// Virtual host.
    let host: ByteString
    /// Queue that gets all messages without routing; nil unless the node is a spool.
    let outbox: QueueName?
    var channels: [Channel] = []
}

extension SessionCommand: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable {
        case attach = 1
        case operation, credit, forget, end, fetched
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .attach(let state): writer.write(Tag.attach, state)
        case .operation(let number, let channel, let operation): writer.write(Tag.operation, number, channel, operation)
        case .credit(let bytes): writer.write(Tag.credit, bytes)
        case .forget(let through): writer.write(Tag.forget, through)
        case .end: writer.write(Tag.end)
        case .fetched(let bytes): writer.write(Tag.fetched, bytes)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try Tag(from: &reader) {
        case .attach: self = .attach(try reader.read())
        case .operation: self = .operation(number: try reader.read(), channel: try reader.read(), try reader.read())
        case .credit: self = .credit(try reader.read())
        case .forget: self = .forget(through: try reader.read())
        case .end: self = .end
        case .fetched: self = .fetched(try reader.read())
        }
    }
}

extension ChannelOperation: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable {
        case publish = 1
        case stage, commit, rollBack, settle, limitChannel, limitConsumers, close, request, resettle
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .publish(let batch): writer.write(Tag.publish, batch)
        case .stage(let batch): writer.write(Tag.stage, batch)
        case .commit(let settlements, let isFromSpool): writer.write(Tag.commit, settlements, isFromSpool)
        case .rollBack: writer.write(Tag.rollBack)
        case .settle(let settlements): writer.write(Tag.settle, settlements)
        case .resettle(let settlements, let refusal): writer.write(Tag.resettle, settlements, refusal)
        case .limitChannel(let count): writer.write(Tag.limitChannel, count)
        case .limitConsumers(let count): writer.write(Tag.limitConsumers, count)
        case .close(let lastTag, let hasFailed): writer.write(Tag.close, lastTag, hasFailed)
        case .request(let request): writer.write(Tag.request, request)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try Tag(from: &reader) {
        case .publish: self = .publish(try reader.read())
        case .stage: self = .stage(try reader.read())
        case .commit: self = .commit(try reader.read(), isFromSpool: try reader.read())
        case .rollBack: self = .rollBack
        case .settle: self = .settle(try reader.read())
        case .resettle: self = .resettle(try reader.read(), refusal: try reader.read())
        case .limitChannel: self = .limitChannel(try reader.read())
        case .limitConsumers: self = .limitConsumers(try reader.read())
        case .close: self = .close(lastTag: try reader.read(), hasFailed: try reader.read())
        case .request: self = .request(try reader.read())
        }
    }
}

extension Settlement: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(tags, disposition) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        tags = try reader.read()
        disposition = try reader.read()
    }
}

extension Claim: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        tag.encode(into: &writer)
        consumer.encode(into: &writer)
        receipt.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        tag = try reader.read()
        consumer = try reader.read()
        receipt = try reader.read()
    }
}

extension Attachment: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(isNew, isClosing, client, clientName, ShortName(host), outbox, channels)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        isNew = try reader.read()
        isClosing = try reader.read()
        client = try reader.read()
        clientName = try reader.read()
        host = try reader.shortString()
        outbox = try QueueName?(from: &reader)
        channels = try reader.read()
    }
}

extension Attachment.Channel: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(id, lastTag, sharedPrefetch, consumers, claims) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.read()
        lastTag = try reader.read()
        sharedPrefetch = try reader.read()
        consumers = try reader.read()
        claims = try reader.read()
    }
}

extension Attachment.Consumer: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(description, queue, wasActive, isLeaving) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        description = try reader.read()
        queue = try reader.read()
        wasActive = try reader.read()
        isLeaving = try reader.read()
    }
}
