import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

/// Routes the messages of one session with its user's rights, and charges their copies to the user's quota. Only the
/// leader knows how many copies there are.
final class SessionPublisher: Publisher {
    unowned let replica: Replica
    private unowned let hub: GatewayHub
    private let manager: QueueManager
    private let rights: Rights
    private let host: ByteString
    private let outbox: QueueName?
    private var quota: QuotaBucket?
    /// Log index of the last change of quotas when `quota` was looked up.
    private var quotasChangedAt: UInt64 = 0
    private var throttledUntil = Instant.zero

    init(_ identity: Attachment, _ manager: QueueManager, _ hub: GatewayHub) {
        (self.hub, self.manager, replica) = (hub, manager, hub.replica)
        (rights, host, outbox) = (Rights(hub, of: identity.client), identity.host, identity.outbox)
    }

    func refreshQuota() {
        let changedAt = hub.broker.quotas.changedAt
        guard changedAt != quotasChangedAt else { return }
        quota = hub.quotas.bucket(.producerByteRate, user: rights.client.user, client: "")
        // The user's earlier connections may have exceeded the quota.
        (quotasChangedAt, throttledUntil) = (changedAt, hub.now + .milliseconds(quota?.charge(0, now: hub.now) ?? 0))
    }

    var isThrottled: Bool { quota != nil && hub.now < throttledUntil }

    /// Finds the queues for a message. The result has none if the message is unroutable.
    func route(_ given: RoutableMessage, _ options: PublishOptions) throws(QueueError) -> Publication {
        if let outbox { return try manager.address(given.message, key: given.recordKey ?? .empty, to: outbox) }
        let isLimited = !options.contains(.reply) && (!rights.areUnlimited || quota != nil)
        // One message can name many queues.
        rights.beginRequest()
        defer { rights.hasLoggedRefusal = nil }
        let publication = try manager.route(
            given, host: host, by: isLimited ? self : nil, isMandatory: options.contains(.mandatory))
        guard let quota else { return publication }
        let furtherCopies = max(publication.chargedBytes - publication.size, 0)
        let bytes = given.message.body.count + given.message.properties.count + furtherCopies
        let wait = quota.charge(Double(bytes), now: hub.now)
        if wait > 0 {
            throttledUntil = hub.now + .milliseconds(wait)
            hub.metrics.throttledRequests += 1
            hub.metrics.throttleMilliseconds += UInt64(wait)
        }
        return publication
    }

    var payer: ByteString? { quota == nil ? nil : ByteString(rights.client.user) }

    func mayWrite(to queue: QueueName) -> Bool {
        if rights.allowForwarding(to: queue) { return true }
        rights.auditRefusal("write", queue.label())
        return false
    }
}
