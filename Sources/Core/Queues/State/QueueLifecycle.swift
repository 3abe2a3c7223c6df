import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Creates and deletes queues, and deletes exchanges. This includes automatic deletions: by auto-delete, by
/// `x-expires`, and at the end of a connection.
final class QueueLifecycle {
    /// Time for which an exclusive queue may still move its dead letters after its connection has ended.
    private static let drainTimeout = Duration.seconds(60)
    /// Interval at which a queue checks whether its expiry is still suspended after a restore.
    private static let holdCheckInterval = Duration.seconds(2)
    /// Time for which a message from a node may still arrive after that node has died.
    private static let transitTime = Duration.milliseconds(250)

    private let context: QueueContext
    private let scheduler: QueueScheduler
    private let registry: QueueRegistry
    private let log: QueueLog

    /// Auto-delete exchanges that have lost a binding, and must be checked for deletion.
    private var unbound = Deque<QueueName>()
    /// For each exchange in `unbound`, the clients that wait for its check.
    private var cascadesOfUnbound: [QueueName: [Cascade]] = [:]
    /// For each exchange in `unbound` that an absent session has left, that session's last sign of life.
    private var absenceOfUnbound: [QueueName: Instant] = [:]
    /// Time at which each auto-delete exchange was last declared again, if it has got no new binding since.
    var redeclaredExchanges: [QueueName: Instant] = [:]

    init(context: QueueContext, scheduler: QueueScheduler, registry: QueueRegistry, log: QueueLog) {
        self.context = context
        self.scheduler = scheduler
        self.registry = registry
        self.log = log
    }

    var hasWork: Bool { hasUnboundExchange && scheduler.hasLogCapacity }

    /// Forgets the pending deletions. Returns their cascades, which the caller must end.
    func close() -> [Cascade] {
        defer {
            unbound = []
            cascadesOfUnbound = [:]
        }
        return unbound.flatMap { cascadesOfUnbound[$0] ?? [] }
    }

    // MARK: Creating queues

    /// Whether the queue's owner has enough memory left to declare this queue.
    func hasCapacity(for queue: QueueDeclaration, isExclusive: Bool = false) -> Bool {
        let owner = Principal(declaredBy: queue.owner)
        return context.quotas.refusal(queue.memoryBytes, of: .queues, for: owner) == nil
            && (isExclusive
                || context.quotas.refusal(queue.metadataBytes, of: .metadata, for: owner) == nil
                    && deletionRefusal(for: queue) == nil)
    }

    /// Error if the owner's quota of deleted topics is used up. Deleted names are remembered, and a deletion is never
    /// refused, so the quota is checked at the declaration. Exclusive queues leave no name behind, and are exempt.
    func deletionRefusal(for queue: QueueDeclaration) -> BrokerError? {
        context.quotas.refusal(1, of: .deletedTopics, for: Principal(declaredBy: queue.owner))
    }

    /// Whether a topic blocks this name for a new queue. An auto-created topic without settings that never had a record
    /// does not block it, because any consumer may have caused such a topic. While delayed or half messages wait, every
    /// topic blocks its name: the leader does not know their targets, and they would be dropped with the topic.
    func isTakenByTopic(_ name: QueueName) -> Bool {
        guard let number = context.broker.topicNumber(named: name.topicName),
            let topic = context.broker.topic(number: number)
        else { return false }
        guard topic.isAutomatic, topic.overrides.isEmpty, !hasPendingMessages else { return true }
        context.charge(topic.partitions.count)
        return topic.partitions.indices.contains {
            context.proposedEndOffset(of: PartitionKey(topic: number, partition: UInt32($0))) != 0
        }
    }

    /// Whether an internal queue has a message, or gets one by an entry that is not applied yet.
    private var hasPendingMessages: Bool {
        context.charge(context.broker.internalQueues.count)
        return context.broker.internalQueues.lazy.map(PartitionKey.init(queue:)).contains { [context] key in
            context.proposedEndOffset(of: key) != context.broker.partition(key)?.logStartOffset
        }
    }

    /// Creates a queue, which is exclusive if it has an `owner`. The caller has just checked `isTakenByTopic`.
    func create(_ declaration: QueueDeclaration, for owner: QueueClient? = nil, _ reply: @escaping QueueReply<Void>) {
        // An empty, auto-created topic has the name. Propose its deletion at once, before it can get a record.
        var debt = 0
        if let number = context.broker.topicNumber(named: declaration.name.topicName) {
            guard log.proposeAtOnce(.topics(.delete(number))) else { return reply(.failure(.notLeading)) }
            debt = addDebt(forDeleting: number)
        }
        let entropy = context.environment.entropy
        let id = TopicID(high: entropy.next() | 1, low: entropy.next())
        let command: QueueCommand = owner.map { .declareExclusive(declaration, $0) } ?? .declare(declaration, id: id)
        log.propose(.queues(command), changing: declaration.name) { [self, debt] result in
            context.budget.debt -= debt
            // Load the new queue, because only a loaded queue does background work.
            if case .success = result { _ = registry.queue(named: declaration.name) }
            reply(result)
        }
    }

    // MARK: Deleting queues

    /// Adds the cost of a deletion to the budget's debt, and returns it. Many Kafka groups may have offsets in a queue.
    private func addDebt(forDeleting topic: UInt32) -> Int {
        let debt = Steps.removal * context.broker.reach(of: .topics(.delete(topic)))
        context.budget.debt += debt
        return debt
    }

    /// `absentSince` is the last sign of life of an absent session whose end causes the deletion.
    func delete(
        _ queue: LeaderQueue, for cascades: [Cascade], absentSince: Instant? = nil, hasExpired: Bool = false,
        _ reply: @escaping QueueReply<Void>
    ) {
        cascades.begin()
        log.onDeleting(queue, hasExpired: hasExpired)
        // Stop routing to the queue now. Otherwise a later publish would be confirmed, and then vanish with the queue.
        registry.router.deleting.insert(queue.id)
        let sources = context.broker.routing.bindings.autoDeleteSources(of: .queue(queue.id), near: queue.name)
        let debt = addDebt(forDeleting: UInt32(queue.id))
        log.propose(.topics(.delete(UInt32(queue.id))), changing: queue.name) { [self] result in
            context.budget.debt -= debt
            if context.isOpen { onUnbound(sources, for: cascades, absentSince: absentSince) }
            cascades.end()
            // Ignore a refusal: a Kafka client may have deleted the topic first.
            reply(context.isOpen ? .success(()) : result)
        }
    }

    /// Deletes an auto-delete queue that has lost its consumers, a queue that was unused for `x-expires`, or an
    /// exclusive queue whose connection has ended.
    func deleteIfUnused(_ queue: LeaderQueue) {
        // Clients keep waiting only if the deletion is merely delayed: by the budget, the log or an awaited session.
        var cascades: [Cascade] = []
        swap(&cascades, &queue.waiters.cascades)
        defer { cascades.end() }
        guard queue.consumers.count == 0 else { return awaitSignOfLife(in: queue) }
        let isOrphaned = registry.sessions.isOrphaned(queue)
        let isAbandoned = isOrphaned || isAutoDeleted(queue) && !queue.marks.contains(.isRedeclared)
        guard let lifetime = isAbandoned ? 0 : queue.settings.unusedLifetime, !queue.isDeleted else { return }
        let deadline = max(queue.usage.lastAt + .milliseconds(lifetime), queue.usage.keptUntil)
        let now = context.now
        if deadline > now { return scheduler.schedule(queue, within: deadline - now) }
        // A client may reject a message and close its connection at once. That dead letter must not be lost.
        let isDrained = queue.backlogs.isEmpty || isOrphaned && now - queue.usage.lastAt >= Self.drainTimeout
        guard isDrained, !log.changing.contains(queue.name) else { return scheduler.scheduleRetry(queue) }
        if isExpiryHeld(queue) { return }
        // An import that outlasts `x-expires` would lose its own queue before it has bound it.
        if !isAbandoned, context.broker.isImportRunning { return scheduler.scheduleRetry(queue) }
        if registry.sessions.awaitsConsumers(of: queue) {
            registry.sessions.wait(queue)
            return swap(&cascades, &queue.waiters.cascades)
        }
        guard scheduler.mayPropose(for: queue) else { return swap(&cascades, &queue.waiters.cascades) }
        scheduler.beginOwnCommand()
        let absentSince = isAbandoned ? queue.absentSince : nil
        delete(queue, for: cascades, absentSince: absentSince, hasExpired: !isAbandoned) { [scheduler] _ in
            scheduler.endOwnCommand()
        }
    }

    /// Whether the queue ends with its last consumer.
    private func isAutoDeleted(_ queue: LeaderQueue) -> Bool {
        queue.declaration.isAutoDelete && queue.marks.contains(.wasConsumed)
    }

    // MARK: Declaring again

    /// Keeps the end of an absent consumer from deleting a queue that a client has just declared. Also marks a
    /// `DeadLetterQueue` as claimed. Returns true if the reply must wait for the commit.
    ///
    /// 1. A client consumes from an auto-delete queue at node 2, and node 2 dies.
    /// 2. The client declares the queue at node 3, and publishes to it. The leader may not know of the death yet.
    /// 3. The leader ends the old session. RabbitMQ would have deleted the queue in step 1, and made it anew in step 2.
    func onRedeclared(_ queue: LeaderQueue) -> Bool {
        if DeadLetterQueue.source(of: queue.declaration) != nil, context.broker.rules.keepsSpareMessages,
            !queue.marks.contains(.isClaimed)
        {
            log.add(.isClaimed, to: queue)
            return true
        }
        guard queue.owner == nil, isAutoDeleted(queue) else { return false }
        queue.declared = (context.now, context.now + Self.transitTime)
        log.setRedeclared(true, of: queue)
        scheduler.markDue(queue)
        return true
    }

    /// Clears the flag that `onRedeclared` has set, once a consumer has been heard from after the declaration. That
    /// consumer was alive then, so the queue is again auto-deleted with its last consumer.
    private func awaitSignOfLife(in queue: LeaderQueue) {
        guard queue.marks.contains(.isRedeclared) else { return }
        if context.now >= queue.declared.checkAt {
            context.charge(queue.consumers.count)
            if queue.consumers.all.contains(where: { outlivesDeclaration(of: queue, until: $0.lastHeard) }) {
                return log.setRedeclared(false, of: queue)
            }
            queue.declared.checkAt = context.now + Self.transitTime
        }
        scheduler.schedule(queue, within: Self.transitTime)
    }

    private func outlivesDeclaration(of queue: LeaderQueue, until lastHeard: Instant) -> Bool {
        lastHeard > queue.declared.at + Self.transitTime
    }

    /// Records the end of a consumer. `absentSince` is its last sign of life; nil if it was present until now.
    func onConsumerEnded(of queue: LeaderQueue, absentSince: Instant?) {
        queue.absentSince = absentSince
        if let absentSince, !outlivesDeclaration(of: queue, until: absentSince) { return }
        log.setRedeclared(false, of: queue)
    }

    // MARK: Expiry and exclusive queues

    /// Whether expiry is suspended for the queue and its messages after a restore. Call this when something is about to
    /// expire. If the result is true, the queue is scheduled for another check.
    func isExpiryHeld(_ queue: LeaderQueue) -> Bool {
        guard context.broker.holdsExpiry(of: queue.key) else { return false }
        scheduler.schedule(queue, within: Self.holdCheckInterval)
        return true
    }

    /// Begins to delete the exclusive queues of a connection that has ended.
    func disconnect(_ client: QueueClient, _ cascade: Cascade, absentSince: Instant?) {
        registry.sessions.disconnected.insert(client)
        for number in context.broker.exclusiveQueues.numbers(of: client) {
            guard let queue = registry.queue(QueueID(number)) else { continue }
            context.charge(Steps.message)
            queue.usage = (context.now, .zero)
            queue.absentSince = absentSince
            [cascade].begin()
            queue.waiters.cascades.append(cascade)
            scheduler.markDue(queue)
        }
    }

    // MARK: Exchanges

    private var hasUnsweptBindings: Bool { context.broker.routing.bindings.needsSweep }

    /// Whether an auto-delete exchange can be checked now. The check waits until removed bindings are swept, because it
    /// would have to scan them all.
    private var hasUnboundExchange: Bool { !unbound.isEmpty && !hasUnsweptBindings }

    func hasBindings(_ exchange: QueueName) -> Bool {
        if hasUnsweptBindings { context.charge(context.broker.routing.bindings.count) }
        return context.broker.routing.bindings.hasBindings(from: exchange)
    }

    func delete(
        exchange name: QueueName, ifUnused: Bool, for cascades: [Cascade], absentSince: Instant? = nil,
        _ reply: @escaping QueueReply<Void>
    ) {
        cascades.begin()
        let sources = context.broker.routing.bindings.autoDeleteSources(of: .exchange(name.name), near: name)
        log.propose(.routing(.delete(name, ifUnused: ifUnused)), changing: name) { [self] result in
            if case .success = result {
                redeclaredExchanges[name] = nil
                onUnbound(sources, for: cascades, absentSince: absentSince)
            }
            cascades.end()
            reply(result)
        }
    }

    /// Records that auto-delete exchanges have lost a binding. `cascades` wait until these exchanges are checked.
    func onUnbound(_ exchanges: [QueueName], for cascades: [Cascade], absentSince: Instant? = nil) {
        for name in exchanges {
            absenceOfUnbound[name] = absentSince
            if cascadesOfUnbound[name] == nil { unbound.append(name) }
            let new = cascades.filter { $0 !== cascadesOfUnbound[name]?.last }
            new.begin()
            cascadesOfUnbound[name, default: []] += new
        }
    }

    /// Whether a client has declared the exchange after an absent session's last sign of life.
    private func isRedeclared(_ exchange: QueueName, since absentSince: Instant?) -> Bool {
        let inherited: Instant? = context.broker.routing.redeclared.contains(exchange) ? .zero : nil
        guard let absentSince, let declaredAt = redeclaredExchanges[exchange] ?? inherited else { return false }
        return absentSince <= declaredAt + Self.transitTime
    }

    /// Deletes auto-delete exchanges that have lost their last binding. Stops after about `steps` of work.
    func deleteUnboundExchanges(steps: Int) {
        var steps = steps
        while steps > 0, hasUnboundExchange, scheduler.hasLogCapacity {
            let name = unbound.removeFirst()
            let cascades = cascadesOfUnbound.removeValue(forKey: name) ?? []
            let absentSince = absenceOfUnbound.removeValue(forKey: name)
            if !log.changing.contains(name), context.broker.routing[name]?.isAutoDelete == true,
                !isRedeclared(name, since: absentSince), !hasBindings(name)
            {
                scheduler.beginOwnCommand()
                delete(exchange: name, ifUnused: true, for: cascades, absentSince: absentSince) { [scheduler] _ in
                    scheduler.endOwnCommand()
                }
            }
            cascades.end()
            context.charge(Steps.request)
            steps -= Steps.command
        }
    }
}
