import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastRecords

/// Routes the messages of one session with its user's permissions, and charges their copies to the user's rate quota.
/// Only the leader knows how many copies there are.
final class SessionPublisher: Publisher {
    unowned let replica: Replica
    private let clock: any Clock
    private let authorizer: Authorizer
    private let metrics: GatewayMetrics
    private let manager: QueueManager
    let permissions: Permissions
    private let host: ByteString
    private let outbox: QueueName?
    private var rateQuota: RateQuotaBucket?
    /// Log index of the last change of rate quotas when `rateQuota` was looked up.
    private var rateQuotasChangedAt: UInt64 = 0
    private var throttledUntil = Instant.zero
    /// The exchange or queue to which the user was last allowed to publish, since `forgetPermissions`.
    private var allowed: (name: ByteString, isExchange: Bool)?

    init(_ identity: Attachment, _ manager: QueueManager, node: Node, authorizer: Authorizer, metrics: GatewayMetrics) {
        self.manager = manager
        replica = node.replica
        clock = node.clock
        self.authorizer = authorizer
        self.metrics = metrics
        permissions = authorizer.permissions(of: identity.client)
        host = identity.host
        outbox = identity.outbox
    }

    func refreshRateQuota() {
        let changedAt = replica.rateQuotasChangedAt
        guard changedAt != rateQuotasChangedAt else { return }
        rateQuota = authorizer.rateQuotas.bucket(.producerByteRate, user: permissions.client.user, client: "")
        rateQuotasChangedAt = changedAt
        // The user's earlier connections may have exceeded the rate quota.
        throttledUntil = clock.now + .milliseconds(rateQuota?.charge(0, now: clock.now) ?? 0)
    }

    /// Call this before each run of messages. The rules may have changed since the last one.
    func forgetPermissions() { allowed = nil }

    /// Throws unless the user may publish to the exchange. The default exchange reaches every queue, so it needs the
    /// permission on the queue that `key` names.
    private func requirePermission(exchange: ByteString, key: ByteString) throws(QueueError) {
        let name = exchange.isEmpty ? key : exchange
        let isExchange = !exchange.isEmpty
        if let allowed, allowed.isExchange == isExchange, allowed.name == name { return }
        let target = QueueName(host: host, name: name)
        try permissions.require(isExchange ? .write : .publishByName, on: target, isExchange: isExchange)
        allowed = (name, isExchange)
    }

    private func requirePermissions(toRoute given: RoutableMessage, _ options: PublishOptions) throws(QueueError) {
        guard !permissions.areUnlimited, !options.contains(.reply) else { return }
        try requirePermission(exchange: given.message.exchange, key: given.message.routingKey)
        guard given.message.exchange.isEmpty, !given.extraKeys.isEmpty || !given.hiddenKeys.isEmpty else { return }
        let keys = given.extraKeys + given.hiddenKeys
        manager.charge(items: keys.count)
        for key in keys { try permissions.require(.publishByName, on: QueueName(host: host, name: key)) }
    }

    /// Checks a transaction's message again, because the rules may have changed since it was routed. Only the keys
    /// that have found a queue count here. Their number is limited for the whole transaction.
    func requirePermissions(toCommit publication: Publication, _ options: PublishOptions) throws(QueueError) {
        guard !permissions.areUnlimited, outbox == nil, !options.contains(.reply) else { return }
        try requirePermission(exchange: publication.exchange, key: publication.routingKey)
        for id in publication.namedQueues {
            manager.charge(items: 1)
            guard let name = replica.broker.queue(ofTopic: UInt32(id))?.declaration.name else { continue }
            if publication.exchange.isEmpty {
                try permissions.require(.publishByName, on: name)
            } else if !mayWrite(to: name) {
                throw .accessRefused(.queue(name), user: permissions.client.user, needs: .write)
            }
        }
    }

    var isThrottled: Bool { rateQuota != nil && clock.now < throttledUntil }

    /// Finds the queues for a message. The result has none if the message is unroutable.
    func route(_ given: RoutableMessage, _ options: PublishOptions) throws(QueueError) -> Publication {
        // A spool has no access rules. The cluster checks the spool's user when it gets the message.
        if let outbox { return try manager.address(given.message, key: given.recordKey ?? .empty, to: outbox) }
        let isLimited = !options.contains(.reply) && (!permissions.areUnlimited || rateQuota != nil)
        // One message can name many queues.
        permissions.beginRequest()
        defer { permissions.hasLoggedRefusal = nil }
        try permissions.requireLogin()
        try requirePermissions(toRoute: given, options)
        let publication = try manager.route(
            given, host: host, by: isLimited ? self : nil, sender: permissions.client.principal,
            isMandatory: options.contains(.mandatory))
        guard let rateQuota else { return publication }
        let furtherCopies = max(publication.chargedBytes - publication.size, 0)
        let bytes = given.message.body.count + given.message.properties.count + furtherCopies
        let wait = rateQuota.charge(Double(bytes), now: clock.now)
        if wait > 0 {
            throttledUntil = clock.now + .milliseconds(wait)
            metrics.throttledRequests += 1
            metrics.throttleMilliseconds += UInt64(wait)
        }
        return publication
    }

    /// Finds a queue of the message that a disk quota blocks, and for which the session must wait. The other
    /// blocked queues refuse the message like full ones, so that no user can block another user's connection.
    ///
    /// A session waits for its user's own queues. A spool waits for all, because it has confirmed its messages. Without
    /// a confirm, a publisher also waits for the lasting queues of administrators, which may be made for it.
    func awaitedQueue(of message: Publication, isConfirmed: Bool, isFromSpool: Bool = false) -> UInt32? {
        manager.blockedQueues(of: message).first { topic in
            guard !isFromSpool, let owner = replica.broker.owner(ofRecordsIn: topic),
                owner != permissions.client.principal
            else { return true }
            guard !isConfirmed, let queue = replica.broker.queue(ofTopic: topic) else { return false }
            return queue.session == nil && !queue.declaration.isAutoDelete && authorizer.isAdministrator(owner)
        }
    }

    var payer: ByteString? { rateQuota == nil ? nil : ByteString(permissions.client.user) }

    /// Like `payer`, for a session that may not have published since the last change of rate quotas.
    func currentPayer() -> ByteString? {
        refreshRateQuota()
        return payer
    }

    func mayWrite(to queue: QueueName) -> Bool {
        if permissions.allowForwarding(to: queue) { return true }
        permissions.auditRefusal("write", queue.label())
        return false
    }
}
