import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords

/// The properties of a message in AMQP 0-9-1, with the headers that RabbitMQ gives a meaning: `CC` and `BCC`
/// ("Sender-selected Distribution"), and `x-death` ("Dead Letter Exchanges"). It needs no listener and no session.
package struct AMQPProperties: ProtocolProperties {
    private static let deathsHeader: ByteString = "x-death"
    private static let delayHeader: ByteString = "x-delay"
    private static let unroutedHeader: ByteString = "x-dlq-reason"
    /// Maximum number of routing keys in the header `CC` or `BCC`.
    private static let maximumKeys = 1_000

    private var decoded: MessageProperties
    package private(set) var encoded: ByteSlice

    package init(_ bytes: ByteSlice) throws(DecodeError) {
        decoded = try MessageProperties(bytes)
        encoded = bytes
    }

    package var attributes: MessageAttributes { decoded.attributes }
    package var recordKey: ByteSlice? { decoded.recordKey }
    package var headers: FieldTable? { decoded.headers }
    package var isPersistent: Bool? { decoded.deliveryMode.map { $0 == 2 } }
    package var replyTo: ByteString? { decoded.replyTo }
    package var extraRoutingKeys: [ByteString]? { decoded.headers?["CC"].map { Self.keys(in: $0.array ?? []) } }

    package var routing: RoutingProperties {
        var result = RoutingProperties()
        result.hashable["correlation_id"] = decoded.correlationID.map { .text($0) }
        result.hashable["message_id"] = decoded.messageID.map { .text($0) }
        result.hashable["timestamp"] = decoded.timestamp.map { .timestamp($0) }
        result.delay = delay
        return result
    }

    /// The header `x-delay`, in milliseconds; 0 if it is no number. Clients also send fractions and texts.
    private var delay: Int64 {
        let number: Double? =
            switch decoded.headers?[Self.delayHeader] {
            case .float(let bits): Double(Float(bitPattern: bits))
            case .double(let bits): Double(bitPattern: bits)
            case .text(let text), .bytes(let text): Int64(text.description).map { Double($0) }
            case let other: other?.integer.map { Double($0) }
            }
        guard let number, number > 0 else { return 0 }
        return Int64(exactly: number.rounded(.up)) ?? .max
    }

    /// Negates `x-delay`, as RabbitMQ's plugin does. Removes it if the new value does not fit.
    package mutating func endDelay() {
        let negated = -delay
        var value = FieldValue.int64(negated)
        if case .int32 = decoded.headers?[Self.delayHeader] { value = .int32(Int32(clamping: negated)) }
        decoded.headers?[Self.delayHeader] = value
        if encodeIfFitting() { return }
        decoded.headers?[Self.delayHeader] = nil
        encodeIfFitting()
    }

    /// Routing keys in the value of a `CC` or `BCC` header. Skips texts over 255 bytes, the maximum for a routing key.
    private static func keys(in list: [FieldValue]) -> [ByteString] {
        list.prefix(maximumKeys).compactMap(\.text).filter { $0.count <= 255 }
    }

    // MARK: Publishing

    /// Checks a message that a client publishes, takes its routing keys from the headers, and removes the header `BCC`.
    /// `properties` are those of the message, decoded.
    package static func prepare(
        _ message: QueueMessage, _ properties: MessageProperties
    ) throws(AMQPError) -> RoutableMessage {
        let attributes = properties.attributes
        if let expiration = properties.expiration, attributes.lifetime == nil {
            throw AMQPError(
                .preconditionFailed, "invalid expiration '\(expiration)': expected a number of milliseconds")
        }
        var result = RoutableMessage(message)
        result.attributes = attributes
        guard let headers = properties.headers else { return result }
        result.recordKey = properties.recordKey
        result.hiddenKeys = try keys(in: "BCC", of: headers)
        result.extraKeys = try keys(in: "CC", of: headers)
        if headers["BCC"] != nil {
            var visible = properties
            visible.headers?["BCC"] = nil
            result.message.properties = visible.encode()
        }
        return result
    }

    private static func keys(in header: ByteString, of headers: FieldTable) throws(AMQPError) -> [ByteString] {
        guard let value = headers[header] else { return [] }
        guard let list = value.array, list.count <= maximumKeys else {
            throw .unsupported("invalid message: header \(header) must be an array of at most \(maximumKeys) texts")
        }
        return keys(in: list)
    }

    package var neededCopies: Int { Outbox.neededCopies(in: decoded) }

    package mutating func takeAcknowledgementTimes() -> [Int64] {
        guard let value = decoded.headers?[Outbox.timesHeader] else { return [] }
        decoded.headers?[Outbox.timesHeader] = nil
        encodeIfFitting()
        return Outbox.times(in: value)
    }

    package mutating func record(unrouted: [Bool], neededCopies: Int) {
        decoded.headers?[Outbox.copiesHeader] = .int64(Int64(neededCopies))
        let digits = unrouted.map { $0 ? UInt8(ascii: "1") : UInt8(ascii: "0") }
        decoded.headers?[Outbox.outcomeHeader] = .text(ByteString(digits))
        encodeIfFitting()
    }

    // MARK: Dead letters

    package mutating func record(_ event: DeadLetterEvent) -> Bool {
        let original = decoded
        addDeath(event)
        decoded.expiration = nil
        if encodeIfFitting() { return true }
        // The new headers do not fit, so keep the old headers. Still remove the expiration, so that the message does
        // not expire a second time in `dlq.<queue>`.
        decoded = original
        decoded.expiration = nil
        encoded = decoded.encode()
        return false
    }

    package mutating func record(_ reason: Obstacle?) {
        var headers = decoded.headers ?? [:]
        if reason == nil, headers[Self.unroutedHeader] == nil { return }
        decoded.headers = nil
        headers[Self.unroutedHeader] = reason.map { .text(ByteString($0.text)) }
        decoded.headers = headers.fields.isEmpty ? nil : headers
        encodeIfFitting()
    }

    /// Records the event in the `x-death` header. As in RabbitMQ 4, the first event replaces the headers that a
    /// client has published.
    private mutating func addDeath(_ event: DeadLetterEvent) {
        let queue = FieldValue.text(event.queue)
        let reason = FieldValue.text(Self.name(of: event.reason))
        var earlier = event.isFirst ? [] : decoded.headers?[Self.deathsHeader]?.array?.compactMap(\.table) ?? []
        var death: FieldTable = [
            "count": .int64(0), "reason": reason, "queue": queue,
            "time": .timestamp(UInt64(max(event.time, 0).converted(from: .milliseconds, to: .seconds))),
            "exchange": .text(event.exchange), "routing-keys": .array(event.routingKeys.map { .text($0) }),
        ]
        death["original-expiration"] = decoded.expiration.map { .text($0) }
        if let index = earlier.firstIndex(where: { $0["queue"] == queue && $0["reason"] == reason }) {
            death = earlier.remove(at: index)
        }
        death["count"] = .int64(min(death["count"]?.integer ?? 0, .max - 1) + 1)
        var headers = decoded.headers.take() ?? FieldTable()
        for prefix in (event.isFirst || headers["x-first-death-reason"] == nil ? ["x-first-death"] : []) + [
            "x-last-death"
        ] {
            headers[ByteString(prefix + "-reason")] = reason
            headers[ByteString(prefix + "-queue")] = queue
            headers[ByteString(prefix + "-exchange")] = .text(event.exchange)
        }
        headers[Self.deathsHeader] = .array(([death] + earlier).map { .table($0) })
        headers[Self.unroutedHeader] = nil
        decoded.headers = headers
    }

    private static func name(of reason: DeadLetterReason) -> ByteString {
        switch reason {
        case .rejected: "rejected"
        case .expired: "expired"
        case .maximumLength: "maxlen"
        case .deliveryLimit: "delivery_limit"
        case .undeliverable: "undeliverable"
        }
    }

    /// Updates `encoded` from `decoded`. Returns false, and changes nothing, if the properties exceed the size limits.
    @discardableResult private mutating func encodeIfFitting() -> Bool {
        let bytes = decoded.encode()
        guard bytes.count <= QueueMessage.maximumPropertyBytes,
            decoded.headers?.valueCount ?? 0 <= FieldTable.maximumValues
        else { return false }
        encoded = bytes
        return true
    }
}
