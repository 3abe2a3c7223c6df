import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

/// One subscription of a channel, to a queue or to direct replies.
final class Consumer: QueueConsumer {
    /// Memory charged to the connection for each consumer, in bytes. The value is deliberately high, to limit the
    /// number of consumers: closing a connection cancels them all in one event loop turn.
    static let cost = 2_048
    /// Limit for unacked deliveries if the client has set none.
    private static let maximumPrefetch = Int(UInt16.max)

    let channel: Channel
    let tag: ByteString
    let acknowledges: Bool
    /// The consumer's queue. Nil before the subscription is confirmed, after it has ended, and for direct replies.
    var queue: QueueID?
    /// Name of the queue, for later checks of the rights; nil for direct replies.
    var queueName: ByteString?
    var takesReplies = false
    /// Limit for `unacked`; 0 if the client has set none.
    var prefetch: Int
    var unacked = 0
    /// Prefetch credit that `SharedPrefetch` has reserved for this consumer.
    var reserved = 0
    /// Whether the consumer is in the waiting list of `SharedPrefetch`.
    var isWaiting = false
    var wantsTurn = false
    private var awaitsTurn = false
    /// Value of `AMQPMetrics.delivered` at this consumer's last delivery. It orders consumers by how long they waited.
    private(set) var servedAt: UInt64 = 0
    /// Whether the consumer is in `AMQPSession.blockedConsumers`.
    private var isBlocked = false

    init(_ channel: Channel, tag: ByteString, acknowledges: Bool) {
        self.channel = channel
        self.tag = tag
        self.acknowledges = acknowledges
        prefetch = channel.consumerPrefetch
    }

    private var ownCredit: Int { (prefetch == 0 ? Self.maximumPrefetch : prefetch) - unacked }

    /// Whether the consumer can take a message now. If a limit of the channel or connection prevents this, the consumer
    /// is registered for a later wake-up. That is needed because an ack wakes only the queue of the acked message.
    var hasCapacity: Bool {
        if acknowledges, ownCredit <= 0 { return false }
        let session = channel.session
        if session.acceptsDeliveries { return !acknowledges || channel.sharedPrefetch.admit(self) }
        if !isBlocked {
            isBlocked = true
            session.blockedConsumers.append(self)
            session.link.awaitsDrain = true
        }
        return false
    }

    var credit: Int {
        if channel.session.link.isMuted { return 0 }
        return acknowledges ? max(min(ownCredit, channel.sharedPrefetch.credit(for: self)), 0) : Self.maximumPrefetch
    }

    /// Clears `isBlocked`, and wakes the consumer's queue if the consumer can take a message now.
    func unblock() {
        isBlocked = false
        if queue != nil, hasCapacity { wake() }
    }

    func wake() { if let queue { channel.manager.wake(queue) } }

    /// Requests deliveries from the queue for the reserved credit. `onServed` then frees any unused credit.
    func awaitTurn() {
        guard !awaitsTurn, let queue else { return }
        awaitsTurn = true
        channel.manager.wake(queue, for: self)
    }

    func onServed() {
        awaitsTurn = false
        channel.sharedPrefetch.endTurn(of: self)
    }

    func deliver(_ delivery: Delivery) {
        let number = channel.record(delivery.receipt, for: self)
        servedAt = channel.gateway.metrics.delivered + 1
        sendDeliver(delivery.message, number, isRedelivered: delivery.isRedelivered)
        channel.sendContent(delivery.message, failures: delivery.failures)
    }

    /// Delivers a direct reply. Replies are not stored, so the reply is dropped if the client has too much unread
    /// output.
    func reply(_ message: QueueMessage) {
        let session = channel.session
        guard session.unsentBytes < session.link.hub.settings.maximumQueuedBytes,
            message.properties.count <= session.maximumPropertyBytes
        else { return channel.manager.countDrop(.replyLost, at: channel.named(Channel.replyQueue)) }
        sendDeliver(message, channel.record(nil, for: self), isRedelivered: false)
        channel.sendContent(message, failures: 0)
    }

    private func sendDeliver(_ message: QueueMessage, _ number: UInt64, isRedelivered: Bool) {
        channel.send(
            .deliver(
                consumer: tag, tag: number, isRedelivered: isRedelivered, exchange: message.exchange,
                key: message.routingKey))
    }

    func onQueueDeleted() {
        queue = nil
        cancel()
        if channel.session.parameters.supportsCancel { channel.notifyCancel(tag) }
    }

    /// Ends the subscription. Its unacked deliveries stay with the channel.
    func cancel() {
        if let queue = queue.take() { channel.manager.cancel(self, of: queue, channel.session.cascade) }
        if takesReplies, let key = channel.replyKey.take() { channel.gateway.replyConsumers[key] = nil }
        if channel.consumers.removeValue(forKey: tag) != nil { channel.session.heldBytes -= Self.cost }
        channel.sharedPrefetch.endTurn(of: self)
        channel.sharedPrefetch.prune(activeCount: channel.consumers.count)
    }
}
