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
    private let client: UnroutableDrops.Publisher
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
        client = .init(name: identity.clientName, user: identity.client.user, host: identity.client.host)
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

    /// Finds a queue of the message that a disk quota blocks, and for which the session must wait. The other blocked
    /// queues refuse the message like full ones, so that one subscriber cannot stall a shared exchange.
    ///
    /// A session waits for its user's own queues, and a spool for all. A transaction also waits for the lasting queues
    /// of administrators, which may be made for it. A publisher without confirms would not learn of a refusal, so it
    /// waits if no queue can take the message, but never for a temporary queue.
    func awaitedQueue(of message: Publication, _ assurance: Assurance) -> UInt32? {
        let blocked = manager.blockedQueues(of: message)
        return blocked.first { topic in
            guard let owner = replica.broker.owner(ofRecordsIn: topic), let queue = replica.broker.queue(ofTopic: topic)
            else { return true }
            let isOwn = owner == permissions.client.principal
            return switch assurance {
            case .none: !queue.isTemporary && (isOwn || blocked.count == message.topics.count)
            case .confirm: isOwn
            case .transaction:
                isOwn || queue.session == nil && !queue.declaration.isAutoDelete && authorizer.isAdministrator(owner)
            case .spool: true
            }
        }
    }

    // MARK: Messages that miss their queues

    /// Chooses the places for a message that is unroutable, or has no confirm and may meet blocked queues. The result
    /// is nil while a queue is being created.
    func spareCopies(of message: Publication, _ options: PublishOptions) -> [SpareCopy]? {
        message.isUnroutable
            ? spareCopies(ofUnroutable: message, options) : manager.spareCopies(forBlockedQueuesOf: message)
    }

    /// Like `spareCopies(of:_:)`. A reply, or a message that goes back to its publisher, has no place.
    func spareCopies(ofUnroutable message: Publication, _ options: PublishOptions) -> [SpareCopy]? {
        if options.contains(.mandatory) || options.contains(.reply) { return [] }
        let sender = permissions.client.principal
        return manager.spareCopy(
            ofUnroutable: message, in: host, from: sender
        ).map { [$0] }
    }

    func keep(_ message: Publication, as copy: SpareCopy) { manager.keep(message, as: copy, in: host, from: client) }

    /// Keeps or counts a message that has reached no queue.
    func onUnrouted(_ message: Publication, _ options: PublishOptions, _ copy: SpareCopy?) {
        if let copy { return keep(message, as: copy) }
        switch (options.contains(.reply), options.contains(.mandatory)) {
        case (true, false): manager.countLostReply(in: host)
        case (false, true): manager.countReturn(message, in: host, to: client)
        default: break
        }
    }

    // MARK: Publisher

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
