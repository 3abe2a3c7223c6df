import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// A message that is being moved from its queue to the targets of the dead-letter exchange.
///
/// The message's properties tell applications where it has been. A client can forge them, so the broker bases all
/// decisions on `history`.
struct DeadLetter {
    private(set) var message: QueueMessage
    private(set) var properties: any ProtocolProperties
    var history: MessageHistory
    /// The routing keys that consumers can see.
    private(set) var keys: [ByteString]
    /// Whether the properties include the last `DeadLetterEvent`. False if they would have become too large.
    private(set) var isAnnotated = true
    var delayed: DelayedCopies?
    /// Full targets that pass the letter on to their own dead-letter exchanges (`reject-publish-dlx`).
    var refusedBy: [LeaderQueue] = []
    /// Whether the letter becomes one of the `SpareMessages`.
    var isSpare = false

    /// Decodes a stored or published message. `message` and `history` were decoded once before, so they must be valid.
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
    /// Cost of decoding or encoding the properties once, in `Steps`.
    var codingSteps: Int { Steps.coding(properties.attributes, bytes: message.properties.count) }

    /// User whose rate quota pays: the one who has rejected or published the message, or else the queue's user.
    func payer(in queue: LeaderQueue) -> ByteString { history.payer.isEmpty ? queue.user : history.payer }

    /// Records that the message leaves `queue`, and addresses it to the queue's dead-letter exchange. `time` is in
    /// milliseconds since 1970.
    mutating func leave(_ queue: LeaderQueue, _ reason: DeadLetterReason, time: Int64) {
        let isFirst = history.origin == nil && !history.wasRedriven
        history.origin = MessageHistory.Origin(
            queue: queue.name.name, exchange: message.exchange, routingKey: message.routingKey,
            keysAreDenied: history.keysAreDenied)
        // A consumer has handled the message, so it is not in an automatic cycle. Reset the cycle detection.
        if reason == .rejected || reason == .deliveryLimit {
            history.visited = []
            history.copies = 1
        } else {
            history.visited.append(queue.name.name)
        }
        let event = DeadLetterEvent(
            queue: queue.name.name, reason: reason, time: time, exchange: message.exchange, routingKeys: keys,
            isFirst: isFirst)
        isAnnotated = properties.record(event)
        message.properties = properties.encoded
        if let key = queue.settings.deadLetterKey {
            history.ignoresExtraKeys = properties.extraRoutingKeys != nil
            message.routingKey = key
            keys = [key]
            history.hiddenKeys = []
        }
        message.exchange = queue.settings.deadLetterExchange ?? message.exchange
    }

    /// Records that the message has not reached the queue `name`, or any queue if that is empty.
    mutating func miss(_ name: ByteString, _ reason: Obstacle) {
        history.origin = MessageHistory.Origin(
            queue: name, exchange: message.exchange, routingKey: message.routingKey,
            keysAreDenied: history.keysAreDenied)
        divert(reason)
    }

    /// Records why the message goes to `dlq.<queue>`. Nil removes the reason.
    mutating func divert(_ reason: Obstacle?) {
        refusedBy = []
        guard isAnnotated else { return }
        properties.record(reason)
        message.properties = properties.encoded
    }

    /// Restores the exchange and routing key that the message had before it last became a dead letter. Returns the name
    /// of the queue that it left then; empty if it has reached none, and nil if the broker has recorded nothing.
    mutating func restoreOrigin() -> ByteString? {
        guard let origin = history.origin.take() else { return nil }
        history.wasRedriven = true
        message.exchange = origin.exchange
        message.routingKey = origin.routingKey
        history.keysAreDenied = origin.keysAreDenied
        history.visited = []
        history.copies = 1
        divert(nil)
        return origin.queue
    }

    /// Prepares the message for an operator's move to `queue`. Workers publish retries with the exchange and routing
    /// key of their deliveries, so these must not lead back to the queue that the message is leaving.
    mutating func redirect(to queue: ByteString) {
        let isReturn = history.origin?.queue == queue
        if isReturn || history.origin?.queue.isEmpty == true { _ = restoreOrigin() }
        if !isReturn, message.exchange.isEmpty { message.routingKey = queue }
        keys[0] = message.routingKey
        history.visited = []
        history.copies = 1
    }

    /// The message as its publisher has sent it.
    var routable: RoutableMessage {
        var routable = RoutableMessage(message)
        routable.attributes = properties.attributes
        routable.recordKey = properties.recordKey
        routable.extraKeys = Array(keys.dropFirst())
        routable.hiddenKeys = history.hiddenKeys
        return routable
    }

    func publication(to queues: [QueueID]) -> Publication {
        var publication = Publication(message, properties.attributes, key: properties.recordKey, to: queues)
        publication.history = history.encode()
        publication.delayed = delayed
        return publication
    }
}
