import HoldfastBytes

/// A message in a queue. It is stored as one record, which Kafka clients can read:
///
/// | record | message |
/// |---|---|
/// | value | body |
/// | key | header `x-record-key` |
/// | header `hf.amqp` | exchange and routing key, each with its length (u8), then the properties |
/// | header `hf.history` | `MessageHistory`, if the broker has recorded one |
/// | further headers | `PlainHeaders`: copies of the AMQP headers |
package struct QueueMessage: Equatable, Sendable {
    package static let envelopeHeader: ByteString = "hf.amqp"
    package static let historyHeader: ByteString = "hf.history"
    /// Maximum size of the properties, in bytes. They must fit into one AMQP frame of 128 KiB.
    package static let maximumPropertyBytes = (128 << 10) - 20
    /// Maximum `RecordIterator.headerBytes` of a Kafka client's record. It leaves 64 bytes for the other AMQP
    /// properties.
    package static let maximumHeaderBytes = maximumPropertyBytes - 64
    package static let keyHeader: ByteString = "x-record-key"

    /// Exchange to which the message was published; at most 255 bytes.
    package var exchange: ByteString
    /// Routing key of the publish; at most 255 bytes.
    package var routingKey: ByteString
    /// Valid `MessageProperties`, as they are on the wire.
    package var properties: ByteSlice
    package var body: ByteSlice

    package init(exchange: ByteString, routingKey: ByteString, properties: ByteSlice, body: ByteSlice) {
        self.exchange = exchange
        self.routingKey = routingKey
        self.properties = properties
        self.body = body
    }

    package static var empty: Self {
        Self(exchange: .init([]), routingKey: .init([]), properties: .empty, body: .empty)
    }

    /// Value of the record's header `hf.amqp`.
    package var envelope: ByteSlice {
        var writer = ByteWriter(capacity: 2 + exchange.count + routingKey.count + properties.count)
        writeEnvelope(to: &writer)
        return writer.finish()
    }

    package func writeEnvelope(to writer: inout ByteWriter) {
        writer.uint8(UInt8(exchange.count))
        if !exchange.isEmpty { writer.text(exchange) }
        writer.uint8(UInt8(routingKey.count))
        writer.text(routingKey)
        writer.bytes(properties)
    }

    /// Converts a record of `queue` into a message. Also returns the decoded properties.
    ///
    /// A Kafka client may copy a record together with its header `hf.amqp` (`isFromClient`). The message then keeps its
    /// properties, but not the fields that the broker checks at a publish: exchange, routing keys and `user-id`. It
    /// gets the headers that the client has added or changed. An invalid `hf.amqp` is treated as an ordinary header.
    package static func read(
        _ record: Record, of queue: ByteString, isFromClient: Bool = false
    ) -> (QueueMessage, MessageProperties) {
        let body = record.value ?? .empty
        guard let envelope = record.headers.first(where: { $0.name == envelopeHeader })?.value else {
            return convert(record, of: queue)
        }
        do throws(DecodeError) {
            var reader = ByteReader(envelope)
            let exchange = ByteString(try reader.bytes(Int(try reader.uint8())))
            let key = ByteString(try reader.bytes(Int(try reader.uint8())))
            let bytes = try reader.bytes(reader.remaining)
            var properties = try MessageProperties(bytes)
            let stored = QueueMessage(exchange: exchange, routingKey: key, properties: bytes, body: body)
            guard isFromClient else { return (stored, properties) }
            properties.headers = PlainHeaders(of: stored, key: record.key)
                .applyingChanges(in: record.headers, to: properties.headers)
            properties.userID = nil
            for name in ["CC", "BCC"] as [ByteString] { properties.headers?[name] = nil }
            let message = QueueMessage(exchange: "", routingKey: queue, properties: properties.encode(), body: body)
            return (message, properties)
        } catch {
            return convert(record, of: queue)
        }
    }

    /// A faster `read` for consecutive records that the broker has written. It replaces this message by the one with
    /// this `envelope` and `body`. Throws if the envelope is invalid.
    package mutating func replace(envelope: ByteSlice, body: ByteSlice) throws(DecodeError) -> MessageAttributes {
        var reader = ByteReader(envelope)
        try reader.shortString(replacing: &exchange)
        try reader.shortString(replacing: &routingKey)
        properties = envelope.dropFirst(reader.position)
        self.body = body
        return try MessageAttributes(properties)
    }

    /// Makes a message of a Kafka client's record, as if it had been published through the default exchange.
    private static func convert(_ record: Record, of queue: ByteString) -> (QueueMessage, MessageProperties) {
        var headers = FieldTable()
        headers.fields = record.headers.map(FieldTable.Field.init)
        if let key = record.key { headers[keyHeader] = .text(ByteString(key)) }
        var properties = MessageProperties()
        if !headers.isEmpty { properties.headers = headers }
        properties.deliveryMode = 2
        properties.timestamp = UInt64(max(record.timestamp, 0).converted(from: .milliseconds, to: .seconds))
        let message = QueueMessage(
            exchange: "", routingKey: queue, properties: properties.encode(), body: record.value ?? .empty)
        return (message, properties)
    }
}

/// The facts in a message's properties that queues act on, whatever the protocol is.
package struct MessageAttributes: Equatable, Sendable {
    /// Time to live, in milliseconds; nil if the message has none of its own.
    package var lifetime: Int64?
    package var priority: UInt8?
    /// Number of values in the headers. The cost of decoding the properties depends on it.
    package var headerValues = 0

    package init() {}

    /// Reads the attributes from encoded `MessageProperties`. Without headers and expiration, it allocates no memory.
    package init(_ bytes: ByteSlice) throws(DecodeError) {
        let headers: UInt16 = 0x2000
        let deliveryMode: UInt16 = 0x1000
        let priority: UInt16 = 0x0800
        let expiration: UInt16 = 0x0100
        let timestamp: UInt16 = 0x0040
        var reader = ByteReader(bytes)
        var flags = try reader.uint16()
        guard flags & (headers | expiration | 3) == 0 else {
            self = try MessageProperties(bytes).attributes
            return
        }
        while flags != 0 {
            let flag = UInt16(0x8000) >> flags.leadingZeroBitCount
            flags ^= flag
            switch flag {
            case deliveryMode: try reader.skip(1)
            case priority: self.priority = try reader.uint8()
            case timestamp: try reader.skip(8)
            default: try reader.skip(Int(try reader.uint8()))
            }
        }
        try reader.requireEnd()
    }
}

extension MessageProperties {
    /// Maximum lifetime of a message or a queue, in milliseconds: ten years, as in RabbitMQ.
    package static let maximumLifetime: Int64 = 315_360_000_000

    /// `expiration` in milliseconds; nil if it is missing or not a number from 0 to `maximumLifetime`.
    package var lifetime: Int64? {
        expiration.flatMap { Int64($0.description) }.flatMap { (0...Self.maximumLifetime).contains($0) ? $0 : nil }
    }

    package var attributes: MessageAttributes {
        var attributes = MessageAttributes()
        attributes.lifetime = lifetime
        attributes.priority = priority
        attributes.headerValues = headers?.valueCount ?? 0
        return attributes
    }

    /// Key of the message's record.
    package var recordKey: ByteSlice? {
        switch headers?[QueueMessage.keyHeader] {
        case .text(let key), .bytes(let key): ByteSlice(key)
        default: nil
        }
    }
}
