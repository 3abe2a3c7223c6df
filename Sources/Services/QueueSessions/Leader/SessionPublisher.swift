import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastRecords

/// Routes the messages of one session with its user's rights, and charges their copies to the user's quota. Only the
/// leader knows how many copies there are.
final class SessionPublisher: Publisher {
    unowned let replica: Replica
    private let clock: any Clock
    private let authorizer: Authorizer
    private let metrics: GatewayMetrics
    private let manager: QueueManager
    let rights: Rights
    private let host: ByteString
    private let outbox: QueueName?
    private var quota: QuotaBucket?
    /// Log index of the last change of quotas when `quota` was looked up.
    private var quotasChangedAt: UInt64 = 0
    private var throttledUntil = Instant.zero
    /// The exchange or queue to which the user was last allowed to publish, since `forgetRights`.
    private var allowed: (name: ByteString, isExchange: Bool)?

    init(_ identity: Attachment, _ manager: QueueManager, node: Node, authorizer: Authorizer, metrics: GatewayMetrics) {
        self.manager = manager
        replica = node.replica
        clock = node.clock
        self.authorizer = authorizer
        self.metrics = metrics
        rights = authorizer.rights(of: identity.client)
        host = identity.host
        outbox = identity.outbox
    }

    func refreshQuota() {
        let changedAt = replica.quotasChangedAt
        guard changedAt != quotasChangedAt else { return }
        quota = authorizer.quotas.bucket(.producerByteRate, user: rights.client.user, client: "")
        quotasChangedAt = changedAt
        // The user's earlier connections may have exceeded the quota.
        throttledUntil = clock.now + .milliseconds(quota?.charge(0, now: clock.now) ?? 0)
    }

    /// Call this before each run of messages. The rules may have changed since the last one.
    func forgetRights() { allowed = nil }

    /// Throws unless the user may publish to the exchange. The default exchange reaches every queue, so it needs the
    /// right on the queue that `key` names.
    private func requireRight(exchange: ByteString, key: ByteString) throws(QueueError) {
        let name = exchange.isEmpty ? key : exchange
        let isExchange = !exchange.isEmpty
        if let allowed, allowed.isExchange == isExchange, allowed.name == name { return }
        let target = QueueName(host: host, name: name)
        try rights.require(isExchange ? .write : .publishByName, on: target, isExchange: isExchange)
        allowed = (name, isExchange)
    }

    private func requireRights(toRoute given: RoutableMessage, _ options: PublishOptions) throws(QueueError) {
        guard !rights.areUnlimited, !options.contains(.reply) else { return }
        try requireRight(exchange: given.message.exchange, key: given.message.routingKey)
        guard given.message.exchange.isEmpty, !given.extraKeys.isEmpty || !given.hiddenKeys.isEmpty else { return }
        let keys = given.extraKeys + given.hiddenKeys
        manager.charge(items: keys.count)
        for key in keys { try rights.require(.publishByName, on: QueueName(host: host, name: key)) }
    }

    /// Checks a transaction's message again, because the rules may have changed since it was routed. Only the keys
    /// that have found a queue count here. Their number is limited for the whole transaction.
    func requireRights(toCommit publication: Publication, _ options: PublishOptions) throws(QueueError) {
        guard !rights.areUnlimited, outbox == nil, !options.contains(.reply) else { return }
        try requireRight(exchange: publication.exchange, key: publication.routingKey)
        for id in publication.namedQueues {
            manager.charge(items: 1)
            guard let name = replica.broker.queue(ofTopic: UInt32(id))?.declaration.name else { continue }
            if publication.exchange.isEmpty {
                try rights.require(.publishByName, on: name)
            } else if !mayWrite(to: name) {
                throw .accessRefused(.queue(name), user: rights.client.user, needs: .write)
            }
        }
    }

    var isThrottled: Bool { quota != nil && clock.now < throttledUntil }

    /// Finds the queues for a message. The result has none if the message is unroutable.
    func route(_ given: RoutableMessage, _ options: PublishOptions) throws(QueueError) -> Publication {
        // A spool has no access rules. The cluster checks the spool's user when it gets the message.
        if let outbox { return try manager.address(given.message, key: given.recordKey ?? .empty, to: outbox) }
        let isLimited = !options.contains(.reply) && (!rights.areUnlimited || quota != nil)
        // One message can name many queues.
        rights.beginRequest()
        defer { rights.hasLoggedRefusal = nil }
        try requireRights(toRoute: given, options)
        let publication = try manager.route(
            given, host: host, by: isLimited ? self : nil, sender: rights.client.principal,
            isMandatory: options.contains(.mandatory))
        guard let quota else { return publication }
        let furtherCopies = max(publication.chargedBytes - publication.size, 0)
        let bytes = given.message.body.count + given.message.properties.count + furtherCopies
        let wait = quota.charge(Double(bytes), now: clock.now)
        if wait > 0 {
            throttledUntil = clock.now + .milliseconds(wait)
            metrics.throttledRequests += 1
            metrics.throttleMilliseconds += UInt64(wait)
        }
        return publication
    }

    /// Finds a queue of the message that a share of the disk blocks, and for which the session must wait. The other
    /// blocked queues refuse the message like full ones, so that no user can block another user's connection.
    ///
    /// A session waits for its user's own queues. A spool waits for all, because it has confirmed its messages. Without
    /// a confirm, a publisher also waits for the lasting queues of administrators, which may be made for it.
    func awaitedQueue(of message: Publication, isConfirmed: Bool, isFromSpool: Bool = false) -> UInt32? {
        manager.blockedQueues(of: message).first { topic in
            guard !isFromSpool, let owner = replica.broker.owner(ofRecordsIn: topic), owner != rights.client.principal
            else { return true }
            guard !isConfirmed, let queue = replica.broker.queue(ofTopic: topic) else { return false }
            return queue.session == nil && !queue.declaration.isAutoDelete && authorizer.isAdministrator(owner)
        }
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
