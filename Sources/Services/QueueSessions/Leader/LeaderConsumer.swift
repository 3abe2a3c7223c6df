import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

/// A consumer on the leader.
final class LeaderConsumer: QueueConsumer {
    /// Limit for unacked deliveries if the client has set none.
    private static var maximumPrefetch: Int { Int(UInt16.max) }

    let channel: LeaderChannel
    var description: ConsumerDescription
    /// The consumer's queue. Nil before the subscription is confirmed, and after it has ended.
    var queue: QueueID?
    /// See `Attachment.Consumer.isLeaving`.
    var isLeaving = false
    var unacked = 0
    /// Prefetch credit that `SharedPrefetch` has reserved for this consumer.
    var reserved = 0
    /// Whether the consumer is in `SharedPrefetch.waiting`.
    var isWaiting = false
    var wantsTurn = false
    private var awaitsTurn = false
    /// Value of `NodeSessions.deliveries` at this consumer's last delivery. It orders consumers by their wait.
    fileprivate var servedAt: UInt64 = 0
    /// Whether the consumer is in a list of `BlockedConsumers`.
    fileprivate var isBlocked = false

    init(_ description: ConsumerDescription, of channel: LeaderChannel) {
        self.description = description
        self.channel = channel
    }

    private var ownCredit: Int {
        if isLeaving { return 0 }
        guard description.options.acknowledges else { return Self.maximumPrefetch }
        return (description.prefetch == 0 ? Self.maximumPrefetch : Int(description.prefetch)) - unacked
    }

    /// Whether the consumer can take a message now. If a limit of the channel, connection or node prevents this, the
    /// consumer is registered for a later wake-up. That is needed because an ack wakes only the queue of its message.
    var hasCapacity: Bool {
        ownCredit > 0 && channel.session.admit(self)
            && (!description.options.acknowledges || channel.sharedPrefetch.admit(self))
    }

    var credit: Int {
        guard channel.session.isAttached, !channel.session.isLockedOut else { return 0 }
        guard description.options.acknowledges else { return ownCredit }
        return max(min(ownCredit, channel.sharedPrefetch.credit(for: self)), 0)
    }

    var lastHeard: Instant { isLeaving ? channel.session.heardBefore : channel.session.lastHeard }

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

    func deliver(_ delivery: Delivery) { servedAt = channel.session.deliver(channel.record(delivery, for: self)) }

    func onQueueDeleted() {
        queue = nil
        cancel()
        channel.session.send(.cancelled(channel: channel.id, consumer: description.id))
    }

    /// Ends the subscription. Its unacked deliveries stay with the channel.
    func cancel() {
        let absentSince = isLeaving ? lastHeard : channel.session.absentSince
        if let queue = queue.take() {
            channel.session.cascades.track(for: channel.id) {
                channel.manager.cancel(self, of: queue, $0, absentSince: absentSince)
            }
        }
        channel.consumers[description.id] = nil
        channel.sharedPrefetch.endTurn(of: self)
        channel.sharedPrefetch.prune(activeCount: channel.consumers.count)
    }
}

/// Consumers that wait until their connection or their node can take more bytes.
struct BlockedConsumers {
    private var consumers: [LeaderConsumer] = []

    var isEmpty: Bool { consumers.isEmpty }

    mutating func add(_ consumer: LeaderConsumer) {
        guard !consumer.isBlocked else { return }
        consumer.isBlocked = true
        if consumers.count == consumers.capacity { consumers.removeAll { $0.queue == nil } }
        consumers.append(consumer)
    }

    /// Wakes all queues. The first may use up the capacity again, so the consumer that has waited longest goes first.
    mutating func wake() {
        for consumer in consumers.sorted(by: { $0.servedAt < $1.servedAt }) {
            consumer.isBlocked = false
            consumer.wake()
        }
        consumers = []
    }
}

/// A consumer of a queue, for operators.
package struct SubscriberReport {
    package let tag: ByteString
    package let options: ConsumerOptions
    /// False if the consumer waits until a single active consumer leaves.
    package let isActive: Bool
    package let client: ClientIdentity
    /// Name that the client gives itself.
    package let clientName: ByteString
    package let prefetch: UInt16

    package var acknowledges: Bool { options.acknowledges }
}

extension QueueManager {
    /// Consumers of a queue on all nodes, at most `limit`.
    package func subscribers(of name: QueueName, limit: Int) -> [SubscriberReport] {
        consumers(of: name).prefix(limit).compactMap { $0 as? LeaderConsumer }.map {
            let identity = $0.channel.session.identity
            return SubscriberReport(
                tag: $0.description.tag, options: $0.description.options, isActive: isActive($0, of: name),
                client: identity.client,
                clientName: identity.clientName, prefetch: $0.description.prefetch)
        }
    }
}
