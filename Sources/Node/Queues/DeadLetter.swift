import Broker
import Bytes
import Records

/// Reason why a message leaves its queue without an acknowledgement. The raw values are those of the header `x-death`.
enum DeathReason: String {
    case rejected
    case expired
    case maximumLength = "maxlen"
    case deliveryLimit = "delivery_limit"
}

/// A message with the history of its deaths in its headers, as RabbitMQ writes them ("Dead Letter Exchanges").
struct DeadLetter {
    private static let history: ByteString = "x-death"

    private(set) var message: QueueMessage
    private(set) var properties: MessageProperties
    /// Routing key and the keys of the header CC.
    private(set) var keys: [ByteString]

    init(_ message: QueueMessage) {
        self.message = message
        do throws(DecodeError) {
            properties = try MessageProperties(message.properties)
        } catch {
            // Only a Kafka record with more headers than a field table may have gets here. Its body is kept.
            properties = MessageProperties()
        }
        keys = [message.routingKey] + (properties.headers?["CC"]?.array?.compactMap(\.text) ?? []).prefix(1_000)
    }

    /// Entries of `x-death`, newest first.
    private var deaths: [FieldTable] { properties.headers?[Self.history]?.array?.compactMap(\.table) ?? [] }

    /// Adds a death in `queue`, and addresses the message to the queue's dead-letter exchange. `time` is in
    /// milliseconds.
    mutating func die(in queue: LiveQueue, _ reason: DeathReason, time: Int64) {
        let (name, cause) = (FieldValue.text(queue.name.name), FieldValue.text(ByteString(reason.rawValue)))
        var earlier = deaths
        var death: FieldTable = [
            "count": .int64(0), "reason": cause, "queue": name, "time": .timestamp(UInt64(max(time, 0) / 1000)),
            "exchange": .text(message.exchange), "routing-keys": .array(keys.map { .text($0) }),
        ]
        death["original-expiration"] = properties.expiration.map { .text($0) }
        if let place = earlier.firstIndex(where: { $0["queue"] == name && $0["reason"] == cause }) {
            death = earlier.remove(at: place)
        }
        death["count"] = .int64(min(death["count"]?.integer ?? 0, .max - 1) + 1)
        var headers = properties.headers ?? FieldTable()
        for prefix in (headers["x-first-death-reason"] == nil ? ["x-first-death"] : []) + ["x-last-death"] {
            headers[ByteString(prefix + "-reason")] = cause
            headers[ByteString(prefix + "-queue")] = name
            headers[ByteString(prefix + "-exchange")] = .text(message.exchange)
        }
        headers[Self.history] = .array(([death] + earlier).map { .table($0) })
        if let key = queue.settings.deadLetterKey {
            headers["CC"] = nil
            (message.routingKey, keys) = (key, [key])
        }
        properties.headers = headers
        properties.expiration = nil
        message.properties = properties.encode()
        message.exchange = queue.settings.deadLetterExchange ?? message.exchange
    }

    /// Queues in which the message has died since a client last rejected it. There it would circle for ever.
    var circle: Set<ByteString> {
        let rejected = ByteString(DeathReason.rejected.rawValue)
        return Set(deaths.prefix { $0["reason"]?.text != rejected }.compactMap { $0["queue"]?.text })
    }

    /// Gives the message the exchange and key that it had before its last death. Returns the queue of that death.
    mutating func revive() -> ByteString? {
        guard let death = deaths.first, let queue = death["queue"]?.text, queue.count <= 255 else { return nil }
        if let exchange = death["exchange"]?.text, exchange.count <= 255 { message.exchange = exchange }
        if let key = death["routing-keys"]?.array?.first?.text, key.count <= 255 { message.routingKey = key }
        return queue
    }
}
