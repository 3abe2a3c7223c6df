import HoldfastBytes
import HoldfastRecords

/// A message of a queue, with the properties of AMQP 0-9-1. Each text and each header's name has at most 255 bytes.
public struct Message: Sendable {
    /// Content of the message.
    public var body: Payload
    /// Headers are sent as texts. Received numbers, lists and tables become texts, too.
    public var headers: [Header]
    /// Id by which consumers, and queues with deduplication, recognise a copy.
    public var id: String?
    /// MIME type and encoding of the body, such as "application/json" and "gzip".
    public var contentType: String?, contentEncoding: String?
    /// Id that ties a reply to its request, and the queue for that reply.
    public var correlationID: String?, replyTo: String?
    /// The application's name for the kind of message, and the name of the application.
    public var type: String?, appID: String?
    /// Priority in a queue that has priorities. Higher values are delivered first.
    public var priority: UInt8?
    /// Time after which the message expires in its queue; at most ten years.
    public var timeToLive: Swift.Duration?
    /// Milliseconds since 1970. AMQP keeps only whole seconds.
    public var timestamp: Int64?

    /// Makes a message without further properties.
    public init(_ body: some PayloadConvertible, headers: [Header] = [], id: String? = nil) {
        self.body = body.payload
        self.headers = headers
        self.id = id
    }

    init(_ body: ByteSlice, _ properties: MessageProperties) {
        self.init(Payload(sharing: body), id: properties.messageID?.description)
        headers = properties.headers?.fields.map { Header($0.name.description, $0.value.payload) } ?? []
        contentType = properties.contentType?.description
        contentEncoding = properties.contentEncoding?.description
        correlationID = properties.correlationID?.description
        replyTo = properties.replyTo?.description
        type = properties.type?.description
        appID = properties.appID?.description
        priority = properties.priority
        timeToLive = properties.lifetime.map { .milliseconds($0) }
        timestamp = properties.timestamp.map { Int64(clamping: $0).converted(from: .seconds, to: .milliseconds) }
    }

    var hasProperties: Bool {
        [id, contentType, contentEncoding, correlationID, replyTo, type, appID].contains { $0 != nil }
            || priority != nil || timeToLive != nil || timestamp != nil
    }

    /// Encodes the message. Throws for all that would make a node close the connection.
    func encoded(exchange: String, routingKey: String) throws(HoldfastError) -> QueueMessage {
        func short(_ text: String?, _ name: String) throws(HoldfastError) -> ByteString? {
            if let text { try shortString(text, "the message's \(name)") } else { nil }
        }
        var properties = MessageProperties()
        if !headers.isEmpty { properties.headers = [:] }
        for header in headers {
            let value: FieldValue = header.value.map { .text(ByteString($0.bytes)) } ?? .void
            properties.headers?.fields.append(.init(name: try shortString(header.name, "a header name"), value: value))
        }
        properties.messageID = try short(id, "id")
        properties.replyTo = try short(replyTo, "replyTo")
        properties.type = try short(type, "type")
        properties.appID = try short(appID, "appID")
        properties.contentType = try short(contentType, "contentType")
        properties.contentEncoding = try short(contentEncoding, "contentEncoding")
        properties.correlationID = try short(correlationID, "correlationID")
        properties.deliveryMode = 2
        properties.priority = priority
        properties.timestamp = timestamp.map { UInt64(clamping: $0.converted(from: .milliseconds, to: .seconds)) }
        properties.expiration = timeToLive.map { ByteString("\(Duration($0).millisecondsRoundedUp)") }
        if timeToLive != nil, properties.lifetime == nil {
            throw .init(.invalidArgument, "timeToLive exceeds ten years")
        }
        let bytes = properties.encode()
        let limit = QueueMessage.maximumPropertyBytes
        guard bytes.count <= limit else {
            throw .init(.invalidArgument, "headers and properties are \(bytes.count) bytes; the limit is \(limit)")
        }
        return try QueueMessage(
            exchange: shortString(exchange, "the exchange's name"),
            routingKey: shortString(routingKey, "the routing key"), properties: bytes, body: body.bytes)
    }
}

extension FieldValue {
    fileprivate var payload: Payload? {
        switch self {
        case .float(let bits): "\(Float(bitPattern: bits))"
        case .double(let bits): "\(Double(bitPattern: bits))"
        case .array(let values): "[\(values.map { $0.payload?.text ?? "" }.joined(separator: ", "))]"
        case .table(let table):
            "{\(table.fields.map { "\($0.name): \($0.value.payload?.text ?? "")" }.joined(separator: ", "))}"
        default: plainText.map { Payload($0.bytes) }
        }
    }
}

/// Value of an argument of a queue, an exchange or a binding, as in `["x-max-length": 1000]`.
public struct Argument: Equatable, Sendable, ExpressibleByStringInterpolation, ExpressibleByIntegerLiteral,
    ExpressibleByBooleanLiteral
{
    fileprivate let value: FieldValue

    /// A text argument.
    public init(_ text: String) { value = .text(ByteString(text)) }
    /// A 64-bit integer argument.
    public init(_ number: Int) { value = .int64(Int64(number)) }
    /// A Boolean argument.
    public init(_ flag: Bool) { value = .bool(flag) }
    /// A text argument from a literal.
    public init(stringLiteral text: String) { self.init(text) }
    /// An integer argument from a literal.
    public init(integerLiteral number: Int) { self.init(number) }
    /// A Boolean argument from a literal.
    public init(booleanLiteral flag: Bool) { self.init(flag) }
}

extension FieldTable {
    /// Converts arguments. Throws if they do not fit into a frame beside the names of their method.
    init(arguments: [String: Argument]) throws(HoldfastError) {
        self.init()
        for (name, argument) in arguments.sorted(by: { $0.key < $1.key }) {
            fields.append(Field(name: try shortString(name, "an argument's name"), value: argument.value))
        }
        var writer = ByteWriter()
        encode(into: &writer)
        guard writer.count > 127 << 10 else { return }
        throw HoldfastError(.invalidArgument, "the arguments are \(writer.count) bytes; the limit is 127 KiB")
    }
}
