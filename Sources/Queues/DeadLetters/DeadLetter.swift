import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Reason why a message leaves its queue without an acknowledgement.
package enum DeadLetterReason: Sendable {
    case rejected, expired, maximumLength, deliveryLimit
    /// The message is a Kafka record that cannot be converted, or its properties are too large for a consumer.
    case undeliverable

    /// Whether a limit that the user has set is the reason. Only such a message may be dropped on its way.
    var isLimit: Bool { self == .expired || self == .maximumLength }
}

/// A message on its way from one queue to others.
///
/// Its properties tell applications where it has been. A client may have written them, so all decisions rest on
/// `history`.
struct DeadLetter {
    private(set) var message: QueueMessage
    private(set) var properties: any ProtocolProperties
    var history: MessageHistory
    /// The routing keys that consumers can see.
    private(set) var keys: [ByteString]
    /// Whether the properties tell of the last `DeadLetterEvent`. False if they would have become too large.
    private(set) var isAnnotated = true

    /// `message` and `history` are from a `StoredMessage` or a `Publication`, so they have been decoded before.
    init(_ message: QueueMessage, history stored: ByteSlice?, format: any ProtocolProperties.Type) {
        self.message = message
        do throws(DecodeError) {
            properties = try format.init(message.properties)
            history = try stored.map { bytes throws(DecodeError) in try MessageHistory(bytes) } ?? MessageHistory()
        } catch {
            fatalError("DeadLetter: \(message) does not decode a second time: \(error)")
        }
        keys = [message.routingKey] + (history.ignoresExtraKeys ? [] : properties.extraRoutingKeys ?? [])
    }

    /// Approximate size of one copy, in bytes.
    var size: Int { publication(to: []).size }
    /// Cost of decoding or encoding the properties once.
    var codingSteps: Int { Steps.coding(properties.attributes, bytes: message.properties.count) }

    /// Records that the message leaves `queue`, and addresses it to the queue's dead-letter exchange. `time` is in
    /// milliseconds since 1970.
    mutating func leave(_ queue: LeaderQueue, _ reason: DeadLetterReason, time: Int64) {
        history.origin = MessageHistory.Origin(
            queue: queue.name.name, exchange: message.exchange, routingKey: message.routingKey,
            keysAreDenied: history.keysAreDenied)
        // A consumer has had the message, so it does not circle by itself.
        if reason == .rejected || reason == .deliveryLimit {
            (history.visited, history.copies) = ([], 1)
        } else {
            history.visited.append(queue.name.name)
        }
        let event = DeadLetterEvent(
            queue: queue.name.name, reason: reason, time: time, exchange: message.exchange, routingKeys: keys)
        isAnnotated = properties.record(event)
        message.properties = properties.encoded
        if let key = queue.settings.deadLetterKey {
            history.ignoresExtraKeys = properties.extraRoutingKeys != nil
            (message.routingKey, keys, history.hiddenKeys) = (key, [key], [])
        }
        message.exchange = queue.settings.deadLetterExchange ?? message.exchange
    }

    /// Records why the message goes to `dlq.<queue>`.
    mutating func divert(_ reason: UnroutedReason) {
        guard isAnnotated else { return }
        properties.record(reason)
        message.properties = properties.encoded
    }

    /// Gives the message the address that it had before it last became a dead letter. Returns the queue that it was
    /// in then; nil if the broker has recorded none.
    mutating func restoreOrigin() -> ByteString? {
        guard let origin = history.origin.take() else { return nil }
        (message.exchange, message.routingKey) = (origin.exchange, origin.routingKey)
        (history.keysAreDenied, history.visited, history.copies) = (origin.keysAreDenied, [], 1)
        return origin.queue
    }

    func publication(to queues: [QueueID]) -> Publication {
        var publication = Publication(message, properties.attributes, key: properties.recordKey, to: queues)
        publication.history = history.encode()
        return publication
    }
}
