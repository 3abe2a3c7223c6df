import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

/// A consumer as its node and the leader know it.
package struct ConsumerDescription: Equatable {
    /// Number of the consumer in its connection, from 1.
    let id: UInt64
    /// Name of the consumer, for operators.
    let tag: ByteString
    var options: ConsumerOptions
    /// Maximum number of unacked deliveries; 0 if the client has set none.
    var prefetch: UInt16
}

/// Request of a `QueueChannel`. It sees the effects of all earlier operations of its connection. A request without a
/// response is retried at the next leader. `QueuePermissions` has the permissions that each request needs.
package enum QueueRequest: Equatable {
    case declareQueue(QueueDeclaration, isExclusive: Bool)
    case inspectQueue(QueueName)
    case purge(QueueName)
    case deleteQueue(QueueName, ifUnused: Bool, ifEmpty: Bool)
    /// Finishes a deletion that an earlier leader has begun. A newer queue with the same name stays.
    case resumeDeletion(QueueName, QueueRemoval, ifUnused: Bool, ifEmpty: Bool)
    case declareExchange(ExchangeDeclaration)
    case inspectExchange(QueueName)
    case deleteExchange(QueueName, ifUnused: Bool)
    case bind(BindingRequest)
    case unbind(BindingRequest)
    case consume(QueueName, ConsumerDescription)
    case cancel(consumer: UInt64)
    case get(QueueName, ConsumerOptions)
    /// Waits for the commit of all earlier operations, and for the automatic deletions that its channel has caused.
    case sync
    /// Ends the connection, and waits for the deletion of its exclusive queues.
    case close

    /// Whether the request needs its session in the replicated state, for claims or for its outcome.
    var needsStoredSession: Bool {
        switch self {
        case .declareQueue(_, let isExclusive): isExclusive
        case .purge, .deleteQueue, .resumeDeletion, .consume, .get: true
        case .inspectQueue, .declareExchange, .inspectExchange, .deleteExchange, .bind, .unbind, .cancel, .sync, .close:
            false
        }
    }

    /// Whether the request gives messages to its channel, which must therefore be open.
    var takesMessages: Bool {
        switch self {
        case .consume, .get: true
        default: false
        }
    }
}

/// Result of a `QueueRequest`. Fields that do not apply to the request keep their defaults.
package struct QueueResponse: Equatable {
    /// Number of ready or removed messages.
    package var messages: UInt32 = 0
    package var consumers: UInt32 = 0
    /// Queue of a new consumer.
    var queue: QueueID = 0
    /// Message that a `get` has taken.
    package var delivery: ChannelDelivery?
    /// Position of a new consumer of a stream.
    var streamStart: StreamStart?
}

extension ConsumerDescription: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(id, ShortName(tag), options, prefetch) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.read()
        tag = try reader.shortString()
        options = try reader.read()
        prefetch = try reader.read()
    }
}

extension QueueRequest: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable {
        case declareQueue = 1
        case inspectQueue, purge, deleteQueue, resumeDeletion, declareExchange
        case inspectExchange, deleteExchange, bind, unbind, consume, cancel, get, sync, close
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .declareQueue(let queue, let isExclusive): writer.write(Tag.declareQueue, queue, isExclusive)
        case .inspectQueue(let name): writer.write(Tag.inspectQueue, name)
        case .purge(let name): writer.write(Tag.purge, name)
        case .deleteQueue(let name, let ifUnused, let ifEmpty): writer.write(Tag.deleteQueue, name, ifUnused, ifEmpty)
        case .resumeDeletion(let name, let removal, let ifUnused, let ifEmpty):
            writer.write(Tag.resumeDeletion, name, removal, ifUnused, ifEmpty)
        case .declareExchange(let exchange): writer.write(Tag.declareExchange, exchange)
        case .inspectExchange(let name): writer.write(Tag.inspectExchange, name)
        case .deleteExchange(let name, let ifUnused): writer.write(Tag.deleteExchange, name, ifUnused)
        case .bind(let binding): writer.write(Tag.bind, binding)
        case .unbind(let binding): writer.write(Tag.unbind, binding)
        case .consume(let name, let consumer): writer.write(Tag.consume, name, consumer)
        case .cancel(let consumer): writer.write(Tag.cancel, consumer)
        case .get(let name, let options): writer.write(Tag.get, name, options)
        case .sync: writer.write(Tag.sync)
        case .close: writer.write(Tag.close)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try Tag(from: &reader) {
        case .declareQueue: self = .declareQueue(try reader.read(), isExclusive: try reader.read())
        case .inspectQueue: self = .inspectQueue(try reader.read())
        case .purge: self = .purge(try reader.read())
        case .deleteQueue:
            self = .deleteQueue(try reader.read(), ifUnused: try reader.read(), ifEmpty: try reader.read())
        case .resumeDeletion:
            self = .resumeDeletion(
                try reader.read(), try reader.read(), ifUnused: try reader.read(), ifEmpty: try reader.read())
        case .declareExchange: self = .declareExchange(try reader.read())
        case .inspectExchange: self = .inspectExchange(try reader.read())
        case .deleteExchange: self = .deleteExchange(try reader.read(), ifUnused: try reader.read())
        case .bind: self = .bind(try reader.read())
        case .unbind: self = .unbind(try reader.read())
        case .consume: self = .consume(try reader.read(), try reader.read())
        case .cancel: self = .cancel(consumer: try reader.read())
        case .get: self = .get(try reader.read(), try reader.read())
        case .sync: self = .sync
        case .close: self = .close
        }
    }
}

extension QueueResponse: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(messages, consumers, queue, delivery, streamStart)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        messages = try reader.read()
        consumers = try reader.read()
        queue = try reader.read()
        delivery = try reader.read()
        streamStart = try reader.read()
    }
}
