import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Creates and deletes queues, and deletes exchanges. This includes automatic deletions: by auto-delete, by
/// `x-expires`, and at the end of a connection.
final class QueueLifecycle {
    /// Time for which a deleted exclusive queue may still move its dead letters.
    private static let drainTimeout = Duration.seconds(60)
    /// Interval at which a queue checks whether its expiry is still suspended after a restore.
    private static let holdCheckMilliseconds = 2_000

    private let context: QueueContext
    private let scheduler: QueueScheduler
    private let monitor: QueueMonitor
    private let registry: QueueRegistry
    private let log: QueueLog

    private var lastClient: QueueClient = 0
    /// Connections that have not ended.
    private var clients: Set<QueueClient> = []
    /// Exclusive queues whose connection has ended.
    private var orphaned = Deque<(queue: LeaderQueue, cascades: [Cascade])>()
    /// Auto-delete exchanges that have lost a binding, and must be checked for deletion.
    private var unbound = Deque<QueueName>()
    /// For each exchange in `unbound`, the clients that wait for its check.
    private var cascadesOfUnbound: [QueueName: [Cascade]] = [:]

    init(
        _ context: QueueContext, _ scheduler: QueueScheduler, _ monitor: QueueMonitor, _ registry: QueueRegistry,
        _ log: QueueLog
    ) {
        (self.context, self.scheduler, self.monitor) = (context, scheduler, monitor)
        (self.registry, self.log) = (registry, log)
    }

    var hasWork: Bool { !orphaned.isEmpty || hasUnboundExchange && scheduler.hasLogCapacity }

    /// Forgets the pending deletions. Returns their cascades, which the caller must end.
    func close() -> [Cascade] {
        defer { (orphaned, unbound, cascadesOfUnbound) = ([], [], [:]) }
        return orphaned.flatMap(\.cascades) + unbound.flatMap { cascadesOfUnbound[$0] ?? [] }
    }

    // MARK: Creating queues

    /// Whether the queue's owner has enough memory left to declare this queue.
    func hasCapacity(for queue: QueueDeclaration) -> Bool {
        let limit = context.settings.queueStateBytes
        return queue.memoryBytes <= context.broker.queueUsage.availableBytes(for: queue.owner, limit: limit)
    }

    /// Whether a topic blocks this name for a new queue. An auto-created topic without settings that never had a record
    /// does not block it, because any consumer may have caused such a topic. While delayed or half messages wait, every
    /// topic blocks its name: the leader does not know their targets, and they would be dropped with the topic.
    func isTakenByTopic(_ name: QueueName) -> Bool {
        guard let number = context.broker.topicNumber(named: name.topicName),
            let topic = context.broker.topic(number: number)
        else { return false }
        guard topic.id.isAutomatic, topic.overrides.isEmpty, !hasWaitingMessages else { return true }
        context.charge(topic.partitions.count)
        return topic.partitions.indices.contains {
            context.proposedEndOffset(of: PartitionKey(topic: number, partition: UInt32($0))) != 0
        }
    }

    /// Whether an internal queue has a message, or gets one by an entry that is not applied yet.
    private var hasWaitingMessages: Bool {
        context.charge(context.broker.internalQueues.count)
        return context.broker.internalQueues.lazy.map(PartitionKey.init(queue:)).contains { [context] key in
            context.proposedEndOffset(of: key) != context.broker.partition(key)?.logStartOffset
        }
    }

    /// Creates a queue in the log. The caller has just checked `isTakenByTopic`.
    func create(_ declaration: QueueDeclaration, _ reply: @escaping QueueReply<Void>) {
        // An empty, auto-created topic has the name. Propose its deletion at once, before it can get a record.
        if let number = context.broker.topicNumber(named: declaration.name.topicName) {
            guard log.proposeAtOnce(.topics(.delete(number))) else { return reply(.failure(.notLeading)) }
        }
        let entropy = context.environment.entropy
        let id = TopicID(high: entropy.next() | 1, low: entropy.next())
        log.propose(.queues(.declare(declaration, id: id)), changing: declaration.name) { [self] result in
            // Load the new queue, because only a loaded queue does background work.
            if case .success = result { _ = registry.queue(named: declaration.name) }
            reply(result)
        }
    }

    func createExclusive(_ declaration: QueueDeclaration, for client: QueueClient) throws(QueueError) {
        guard clients.contains(client) else { throw .disconnected }
        guard registry.exclusive.count(of: client) < ExclusiveQueues.maximumPerClient else {
            throw .tooManyExclusiveQueues(limit: ExclusiveQueues.maximumPerClient)
        }
        let (user, limit) = (declaration.owner, context.settings.exclusiveQueueBytes)
        guard declaration.memoryBytes <= registry.exclusive.availableBytes(for: client, of: user, limit: limit) else {
            throw .outOfMemory(.exclusiveQueues, user: user)
        }
        registry.add(registry.exclusive.add(declaration, for: client, now: context.now))
    }

    // MARK: Deleting queues

    func delete(_ queue: LeaderQueue, for cascades: [Cascade], _ reply: @escaping QueueReply<Void>) {
        guard queue.owner == nil else {
            delete(exclusive: queue, for: cascades)
            return reply(.success(()))
        }
        cascades.begin()
        // Stop routing to the queue now. Otherwise a later publish would be confirmed, and then vanish with the queue.
        registry.router.deleting.insert(queue.id)
        let sources = context.broker.routing.bindings.autoDeleteSources(of: .queue(queue.id), near: queue.name)
        log.propose(.topics(.delete(UInt32(queue.id))), changing: queue.name) { [self] result in
            if context.isOpen { onUnbound(sources, for: cascades) }
            cascades.end()
            // Ignore a refusal: a Kafka client may have deleted the topic first.
            reply(context.isOpen ? .success(()) : result)
        }
    }

    private func delete(exclusive queue: LeaderQueue, for cascades: [Cascade]) {
        guard !queue.isDeleted else { return }
        context.charge(4 * Steps.queue)
        onUnbound(registry.router.transient.autoDeleteSources(of: .queue(queue.id), near: queue.name), for: cascades)
        registry.router.remove(exclusiveQueue: queue.id)
        registry.exclusive.delete(queue)
        registry.remove(queue)
        queue.usage.keptUntil = context.now + Self.drainTimeout
        scheduler.markDue(queue)
    }

    /// Frees a deleted exclusive queue if its dead letters have left, or have waited too long.
    func releaseIfDrained(_ queue: LeaderQueue) {
        guard queue.backlogs.isEmpty || context.now >= queue.usage.keptUntil else { return }
        monitor.countDrop(.deleted, in: queue, count: queue.pendingDeadLetters)
        context.charge(queue.memory.count)
        registry.exclusive.release(queue)
    }

    /// Deletes an auto-delete queue that has lost its consumers, or a queue that was unused for `x-expires`.
    func deleteIfUnused(_ queue: LeaderQueue) {
        // Clients keep waiting only if the deletion is merely delayed by the work budget or by a congested log.
        var cascades: [Cascade] = []
        swap(&cascades, &queue.waiters.cascades)
        defer { cascades.end() }
        guard queue.consumers.count == 0 else { return queue.usage.keptUntil = .zero }
        let isAbandoned = queue.declaration.isAutoDelete && queue.marks.contains(.wasConsumed)
        guard let lifetime = isAbandoned ? 0 : queue.settings.unusedLifetime, !queue.isDeleted else { return }
        let (deadline, now) = (max(queue.usage.lastAt + .milliseconds(lifetime), queue.usage.keptUntil), context.now)
        if deadline > now { return scheduler.schedule(queue, afterMilliseconds: (deadline - now).wholeMilliseconds) }
        guard queue.backlogs.isEmpty, !log.changing.contains(queue.name) else { return scheduler.scheduleRetry(queue) }
        if isExpiryHeld(queue) { return }
        guard scheduler.mayPropose(for: queue) else { return swap(&cascades, &queue.waiters.cascades) }
        scheduler.beginOwnCommand()
        delete(queue, for: cascades) { [scheduler] _ in scheduler.endOwnCommand() }
    }

    /// Whether expiry is suspended for the queue and its messages after a restore. Call this when something is about to
    /// expire. If the result is true, the queue is scheduled for another check.
    func isExpiryHeld(_ queue: LeaderQueue) -> Bool {
        guard let key = queue.key, context.broker.holdsExpiry(of: key) else { return false }
        scheduler.schedule(queue, afterMilliseconds: Self.holdCheckMilliseconds)
        return true
    }

    // MARK: Connections

    func newClient() -> QueueClient {
        lastClient += 1
        clients.insert(lastClient)
        return lastClient
    }

    /// Deletes the exclusive queues of a connection that has ended. If there are many, later turns delete the rest.
    func disconnect(_ client: QueueClient, _ cascade: Cascade) {
        clients.remove(client)
        for (number, queue) in registry.exclusive.queues(of: client).enumerated() {
            if number < 8 || !context.isBudgetSpent {
                delete(exclusive: queue, for: [cascade])
            } else {
                [cascade].begin()
                orphaned.append((queue, [cascade]))
            }
        }
    }

    /// Deletes a batch of the exclusive queues that `disconnect` has left.
    func deleteOrphanedQueues() {
        for _ in 0..<min(orphaned.count, QueueScheduler.batchSize) where !context.isBudgetSpent {
            let (queue, cascades) = orphaned.removeFirst()
            delete(exclusive: queue, for: cascades)
            cascades.end()
        }
    }

    // MARK: Exchanges

    private var hasUnsweptBindings: Bool {
        context.broker.routing.bindings.needsSweep || registry.router.transient.needsSweep
    }

    /// Whether an auto-delete exchange can be checked now. The check waits until removed bindings are swept, because it
    /// would have to scan them all.
    private var hasUnboundExchange: Bool { !unbound.isEmpty && !hasUnsweptBindings }

    func hasBindings(_ exchange: QueueName) -> Bool {
        if hasUnsweptBindings {
            context.charge(context.broker.routing.bindings.count + registry.router.transient.count)
        }
        return context.broker.routing.bindings.hasBindings(from: exchange)
            || registry.router.transient.hasBindings(from: exchange)
    }

    func delete(
        exchange name: QueueName, ifUnused: Bool, for cascades: [Cascade], _ reply: @escaping QueueReply<Void>
    ) {
        cascades.begin()
        let sources = context.broker.routing.bindings.autoDeleteSources(of: .exchange(name.name), near: name)
        log.propose(.routing(.delete(name, ifUnused: ifUnused)), changing: name) { [self] result in
            if case .success = result {
                registry.router.remove(exchange: name)
                onUnbound(sources, for: cascades)
            }
            cascades.end()
            reply(result)
        }
    }

    /// Records that auto-delete exchanges have lost a binding. `cascades` wait until these exchanges are checked.
    func onUnbound(_ exchanges: [QueueName], for cascades: [Cascade]) {
        for name in exchanges {
            if cascadesOfUnbound[name] == nil { unbound.append(name) }
            let new = cascades.filter { $0 !== cascadesOfUnbound[name]?.last }
            new.begin()
            cascadesOfUnbound[name, default: []] += new
        }
    }

    /// Deletes auto-delete exchanges that have lost their last binding. Stops after about `steps` of work.
    func deleteUnboundExchanges(steps: Int) {
        var steps = steps
        while steps > 0, hasUnboundExchange, scheduler.hasLogCapacity {
            let name = unbound.removeFirst()
            let cascades = cascadesOfUnbound.removeValue(forKey: name) ?? []
            if !log.changing.contains(name), context.broker.routing[name]?.isAutoDelete == true, !hasBindings(name) {
                scheduler.beginOwnCommand()
                delete(exchange: name, ifUnused: true, for: cascades) { [scheduler] _ in scheduler.endOwnCommand() }
            }
            cascades.end()
            context.charge(Steps.request)
            steps -= Steps.command
        }
    }
}
