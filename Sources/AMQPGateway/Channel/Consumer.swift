import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

/// One subscription of a channel, to a queue or to direct replies.
final class Consumer: QueueConsumer {
    /// Memory that a consumer counts as, in bytes. It is rounded up, because a connection's consumers all end in one
    /// turn.
    static let cost = 2_048
    /// Limit for unacked deliveries if the client has set none.
    private static let maximumPrefetch = Int(UInt16.max)

    let channel: Channel
    let tag: ByteString
    let acknowledges: Bool
    /// The consumer's queue; nil until the queue manager has answered, after the end, and for direct replies.
    var queue: QueueID?
    /// Name of the queue, for later checks of the rights; nil for direct replies.
    var queueName: ByteString?
    var takesReplies = false
    /// Limit for `unacked`; 0 if the client has set none.
    var prefetch: Int
    var unacked = 0
    /// Credit that `SharedPrefetch` has reserved for this consumer, and the consumer's state in its waiting list.
    var reserved = 0
    var isWaiting = false
    var wantsTurn = false
    private var awaitsTurn = false
    /// Value of `AMQPMetrics.delivered` at the last delivery.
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

    /// Whether the consumer can take a message. If a shared limit prevents that, the channel or the session wakes it
    /// later. An ack wakes only its own queue.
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

    /// Called for each consumer that is taken from `AMQPSession.blockedConsumers`.
    func unblock() {
        isBlocked = false
        if queue != nil, hasCapacity { wake() }
    }

    func wake() { if let queue { channel.manager.wake(queue) } }

    /// Lets the queue use the reserved credit, and frees the rest after that.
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

    /// Delivers a direct reply. Replies are not stored, so one is lost if the client has too much to read already.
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
