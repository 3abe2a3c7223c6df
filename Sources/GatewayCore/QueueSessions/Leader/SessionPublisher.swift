import HoldfastAccess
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
    /// The exchange or queue to which the user was last allowed to publish, since `forgetRights`.
    private var allowed: (name: ByteString, isExchange: Bool)?

    init(_ identity: Attachment, _ manager: QueueManager, _ hub: GatewayHub) {
        (self.hub, self.manager, replica) = (hub, manager, hub.replica)
        (rights, host, outbox) = (hub.authorizer.rights(of: identity.client), identity.host, identity.outbox)
    }

    func refreshQuota() {
        let changedAt = hub.broker.quotas.changedAt
        guard changedAt != quotasChangedAt else { return }
        quota = hub.quotas.bucket(.producerByteRate, user: rights.client.user, client: "")
        // The user's earlier connections may have exceeded the quota.
        (quotasChangedAt, throttledUntil) = (changedAt, hub.now + .milliseconds(quota?.charge(0, now: hub.now) ?? 0))
    }

    /// Call this before each run of messages. The rules may have changed since the last one.
    func forgetRights() { allowed = nil }

    /// Repeats the check of the client's node. The message may have waited for a quota, a leader or a commit since.
    func requireRight(exchange: ByteString, key: ByteString, _ options: PublishOptions) throws(QueueError) {
        guard !rights.areUnlimited, outbox == nil, !options.contains(.reply) else { return }
        let (name, isExchange) = (!exchange.isEmpty ? exchange : key.isEmpty ? "amq.default" : key, !exchange.isEmpty)
        if let allowed, allowed.isExchange == isExchange, allowed.name == name { return }
        try require(isExchange ? .write : .publishByName, on: QueueName(host: host, name: name), isExchange: isExchange)
        allowed = (name, isExchange)
    }

    func require(_ action: QueueAction, on name: QueueName, isExchange: Bool = false) throws(QueueError) {
        guard rights.mustRefuse(action, on: name, isExchange: isExchange) else { return }
        throw .accessRefused(isExchange ? .exchange(name) : .queue(name), user: rights.client.user)
    }

    var isThrottled: Bool { quota != nil && hub.now < throttledUntil }

    /// Finds the queues for a message. The result has none if the message is unroutable.
    func route(_ given: RoutableMessage, _ options: PublishOptions) throws(QueueError) -> Publication {
        if let outbox { return try manager.address(given.message, key: given.recordKey ?? .empty, to: outbox) }
        let isLimited = !options.contains(.reply) && (!rights.areUnlimited || quota != nil)
        // One message can name many queues.
        rights.beginRequest()
        defer { rights.hasLoggedRefusal = nil }
        try requireRight(exchange: given.message.exchange, key: given.message.routingKey, options)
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

    /// Like `payer`, for a session that may not have published since the last change of quotas.
    func currentPayer() -> ByteString? {
        refreshQuota()
        return payer
    }

    func mayWrite(to queue: QueueName) -> Bool {
        if rights.allowForwarding(to: queue) { return true }
        rights.auditRefusal("write", queue.label())
        return false
    }
}
