import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Reason why a message leaves its queue without an acknowledgement. The raw values are those of the header `x-death`.
enum DeadLetterReason: String {
    case rejected
    case expired
    case maximumLength = "maxlen"
    case deliveryLimit = "delivery_limit"
    /// The message is a Kafka record that cannot be converted, or its properties do not fit into a consumer's frames.
    case undeliverable

    /// Whether a limit that the user has set is the reason. Only such a message may be dropped on its way.
    var isLimit: Bool { self == .expired || self == .maximumLength }
}

/// A message on its way from one queue to others.
///
/// Its headers tell applications of its deaths, as in RabbitMQ ("Dead Letter Exchanges"). A client may have written
/// these headers, so all decisions rest on `history`.
struct DeadLetter {
    private static let deathsHeader: ByteString = "x-death"
    private static let problemHeader: ByteString = "x-dlq-reason"

    private(set) var message: QueueMessage
    private(set) var properties: MessageProperties
    var history: MessageHistory
    /// Routing key and the keys of the header CC.
    private(set) var keys: [ByteString]
    /// Whether `message` has the headers for its last death. False if they would not fit into a frame.
    private(set) var hasAllHeaders = true

    /// `message` and `history` are from a `StoredMessage` or a `Publication`, so they have been decoded before.
    init(_ message: QueueMessage, history stored: ByteSlice?) {
        self.message = message
        do throws(DecodeError) {
            properties = try MessageProperties(message.properties)
            history = try stored.map { bytes throws(DecodeError) in try MessageHistory(bytes) } ?? MessageHistory()
        } catch {
            fatalError("DeadLetter: \(message) does not decode a second time: \(error)")
        }
        let further = properties.headers?["CC"]?.array?.prefix(1_000).compactMap(\.text) ?? []
        keys = [message.routingKey] + (history.hasOneKey ? [] : further.filter { $0.count <= 255 })
    }

    /// Records a death in `queue`, and addresses the message to the queue's dead-letter exchange. `time` is in
    /// milliseconds.
    mutating func die(in queue: LeaderQueue, _ reason: DeadLetterReason, time: Int64) {
        history.origin = MessageHistory.Origin(
            queue: queue.name.name, exchange: message.exchange, routingKey: message.routingKey,
            keysAreDenied: history.keysAreDenied)
        // A consumer has had the message, so it does not circle by itself.
        if reason == .rejected || reason == .deliveryLimit {
            (history.visited, history.copies) = ([], 1)
        } else {
            history.visited.append(queue.name.name)
        }
        let original = properties
        addDeath(in: queue.name.name, reason, time: time)
        properties.expiration = nil
        if let key = queue.settings.deadLetterKey {
            history.hasOneKey = properties.headers?["CC"] != nil
            (message.routingKey, keys, history.hiddenKeys) = (key, [key], [])
        }
        message.exchange = queue.settings.deadLetterExchange ?? message.exchange
        hasAllHeaders = encodeProperties()
        guard !hasAllHeaders else { return }
        // The message keeps its old headers. But it must not expire a second time, in `dlq.<queue>`.
        properties = original
        properties.expiration = nil
        message.properties = properties.encode()
    }

    /// Counts on in `x-death`, also if a client has published the message again with that header.
    private mutating func addDeath(in queue: ByteString, _ reason: DeadLetterReason, time: Int64) {
        let (name, cause) = (FieldValue.text(queue), FieldValue.text(ByteString(reason.rawValue)))
        var earlier = properties.headers?[Self.deathsHeader]?.array?.compactMap(\.table) ?? []
        var death: FieldTable = [
            "count": .int64(0), "reason": cause, "queue": name,
            "time": .timestamp(UInt64(max(time, 0).converted(from: .milliseconds, to: .seconds))),
            "exchange": .text(message.exchange), "routing-keys": .array(keys.map { .text($0) }),
        ]
        death["original-expiration"] = properties.expiration.map { .text($0) }
        if let place = earlier.firstIndex(where: { $0["queue"] == name && $0["reason"] == cause }) {
            death = earlier.remove(at: place)
        }
        death["count"] = .int64(min(death["count"]?.integer ?? 0, .max - 1) + 1)
        var headers = properties.headers.take() ?? FieldTable()
        for prefix in (headers["x-first-death-reason"] == nil ? ["x-first-death"] : []) + ["x-last-death"] {
            headers[ByteString(prefix + "-reason")] = cause
            headers[ByteString(prefix + "-queue")] = name
            headers[ByteString(prefix + "-exchange")] = .text(message.exchange)
        }
        headers[Self.deathsHeader] = .array(([death] + earlier).map { .table($0) })
        headers[Self.problemHeader] = nil
        properties.headers = headers
    }

    /// Adds the reason why the message goes to `dlq.<queue>`, if there is room for it.
    mutating func explain(_ problem: UnroutedReason) {
        guard hasAllHeaders else { return }
        properties.headers?[Self.problemHeader] = .text(ByteString(problem.rawValue))
        encodeProperties()
    }

    /// Returns false, and leaves the message as it is, if the properties have become too large.
    @discardableResult private mutating func encodeProperties() -> Bool {
        let encoded = properties.encode()
        guard encoded.count <= QueueMessage.maximumPropertyBytes,
            properties.headers?.valueCount ?? 0 <= FieldTable.maximumValues
        else { return false }
        message.properties = encoded
        return true
    }

    /// Gives the message the address that it had before its last death. Returns the queue of that death; nil if the
    /// broker has recorded none.
    mutating func revive() -> ByteString? {
        guard let origin = history.origin.take() else { return nil }
        (message.exchange, message.routingKey) = (origin.exchange, origin.routingKey)
        (history.keysAreDenied, history.visited, history.copies) = (origin.keysAreDenied, [], 1)
        return origin.queue
    }

    func publication(to queues: [QueueID]) -> Publication {
        var publication = Publication(message, properties, to: queues)
        publication.history = history.encode()
        return publication
    }
}
