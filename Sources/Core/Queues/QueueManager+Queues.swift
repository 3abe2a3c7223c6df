import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Requests that declare, purge and delete queues.
extension QueueManager {
    /// Maximum number of exclusive queues of one connection.
    private static let maximumExclusiveQueues = 10_000

    /// Creates the queue, or checks that the existing queue has an equivalent declaration.
    package func declare(
        _ declaration: QueueDeclaration, isExclusive: Bool, by client: QueueClient,
        permit: RequestPermit? = nil, _ reply: @escaping QueueReply<QueueCounts>
    ) {
        declare(declaration, isExclusive: isExclusive, by: client, permit: permit, isLogged: false, reply)
    }

    /// `isLogged` is true once the log says that the queue was declared again.
    private func declare(
        _ declaration: QueueDeclaration, isExclusive: Bool, by client: QueueClient, permit: RequestPermit?,
        isLogged: Bool, _ reply: @escaping QueueReply<QueueCounts>
    ) {
        let name = declaration.name
        let needsCommit = { [self] in isLogged || hasUncommittedMessages(name) }
        log.perform(on: [name], for: client, needsCommit: needsCommit, permit: permit, reply) {
            [self] () throws(QueueError) in
            try requireVirtualHost(name.host)
            let given = declaration
            var declaration = declaration
            var arguments = try validated(declaration.arguments, of: .queue(name))
            // RabbitMQ checks the types of arguments only for a new queue, so a redeclaration may give bytes for a
            // text.
            if registry.queue(named: name) != nil { arguments = arguments.withTexts }
            addDefaultType(to: &arguments, of: declaration, isExclusive: isExclusive)
            declaration.arguments = arguments
            try requireValidSettings(of: declaration, isExclusive: isExclusive)
            if registry.queue(named: name) != nil {
                let queue = try registry.existing(queue: name, for: client)
                do throws(QueueError) {
                    try Self.require(declaration, isExclusive: isExclusive, isEquivalentTo: queue)
                } catch {
                    return try displace(queue, orThrow: error, failingTo: reply) { [self] in
                        declare(given, isExclusive: isExclusive, by: client, permit: permit, reply)
                    }
                }
                if !declaration.owner.isEmpty { queue.user = declaration.owner }
                guard !isLogged, lifecycle.onRedeclared(queue) else { return try count(queue, reply) }
                return declare(declaration, isExclusive: isExclusive, by: client, permit: permit, isLogged: true, reply)
            }
            if lifecycle.isTakenByTopic(name) { throw .nameTakenByTopic(name) }
            if !isExclusive, let error = context.environment.shardRefusal?(declaration) { throw error }
            if registry.policies.match(declaration) == .tooCostly { throw .costlyPolicies(.queue(name)) }
            let empty = QueueCounts(ready: 0, consumers: 0)
            if isExclusive, context.broker.exclusiveQueues.numbers(of: client).count >= Self.maximumExclusiveQueues {
                throw .tooManyExclusiveQueues(limit: Self.maximumExclusiveQueues)
            }
            if !isExclusive, let error = lifecycle.deletionRefusal(for: declaration) { throw .broker(error) }
            guard lifecycle.hasCapacity(for: declaration, isExclusive: isExclusive) else {
                throw .outOfMemory(.queues, user: declaration.owner)
            }
            lifecycle.create(declaration, for: isExclusive ? client : nil) { [self, declaration] result in
                // A topic with this name was created just before. Try again: the queue may replace an empty,
                // auto-created topic.
                guard case .failure(.broker(.topicExists(name: name.topicName))) = result else {
                    return reply(result.map { empty })
                }
                declare(declaration, isExclusive: isExclusive, by: client, permit: permit, reply)
            }
        }
    }

    /// Whether a declaration that is not equivalent to `queue` may take its name.
    func canDisplace(_ queue: LeaderQueue) -> Bool {
        context.broker.isUnclaimed(queue.key.topic) && queue.consumers.count + queue.unacked.count == 0
    }

    /// Takes one step to free the name of a `dlq.<queue>` with only spare messages, which an application wants to
    /// declare in its own way. The messages move to `dlq2.<queue>`, and then the queue is deleted. `retry` runs after
    /// each step.
    private func displace(
        _ queue: LeaderQueue, orThrow refusal: QueueError, failingTo reply: @escaping QueueReply<QueueCounts>,
        retry: @escaping () -> Void
    ) throws(QueueError) {
        guard canDisplace(queue), let source = DeadLetterQueue.source(of: queue.declaration) else { throw refusal }
        spares.fallbacks.giveUp(queue.name)
        guard hasMessages(queue) else { return lifecycle.delete(queue, for: []) { _ in retry() } }
        switch spares.fallbacks.queue(for: source, owner: queue.declaration.owner, .spare) {
        case .creating: retry()
        case .unavailable: throw refusal
        case .found(let other):
            var request = Transfer(to: .queue(other.name), limit: .max)
            request.isDisplacement = true
            transfer(from: queue.name, request) { result in
                // Messages that a Kafka transaction holds back cannot move.
                if case .success(let counts) = result, counts.obstacle != nil || queue.unstable > 0 {
                    return reply(.failure(refusal))
                }
                if case .failure(.lowDisk) = result { reply(.failure(refusal)) } else { retry() }
            }
        }
    }

    func requireValidSettings(of declaration: QueueDeclaration, isExclusive: Bool) throws(QueueError) {
        let name = declaration.name
        let settings = QueueSettings(declaration.arguments)
        if let error = settings.invalidArgument ?? declaration.arguments.ineffectiveArgument {
            throw .invalidArgument(.queue(name), error)
        }
        if let error = context.broker.dedupRefusal(of: settings.topicSettings, forTopic: name.topicName) {
            throw .broker(error)
        }
        if settings.isStream { try streams.validate(declaration, isExclusive: isExclusive) }
    }

    func validated(_ arguments: FieldTable, of resource: QueueResource) throws(QueueError) -> FieldTable {
        // The arguments are decoded and encoded several times on their way into the log and out of it.
        context.charge(4 * Steps.decoding(bytes: 4 + PackedTable(arguments).byteCount))
        return try arguments.validated(for: resource)
    }

    static func require(
        _ new: QueueDeclaration, isExclusive: Bool, isEquivalentTo queue: LeaderQueue
    ) throws(QueueError) {
        if isExclusive != (queue.owner != nil) { throw .locked(queue.name) }
        let check = EquivalenceCheck(resource: .queue(queue.name))
        if !isExclusive { try check.require("durable", received: new.isDurable, current: queue.declaration.isDurable) }
        try check.require("auto_delete", received: new.isAutoDelete, current: queue.declaration.isAutoDelete)
        if QueueSettings(new.arguments).isStream != queue.settings.isStream {
            try check.require(["x-queue-type"], received: new.arguments, current: queue.declaration.arguments)
        }
        try check.require(QueueSettings.compared, received: new.arguments, current: queue.declaration.arguments)
    }

    /// Replies with the counts of an existing queue (a passive declaration).
    package func inspect(
        queue name: QueueName, by client: QueueClient, permit: RequestPermit? = nil,
        _ reply: @escaping QueueReply<QueueCounts>
    ) {
        let needsCommit = { [self] in hasUncommittedMessages(name) }
        log.perform(on: [name], for: client, needsCommit: needsCommit, permit: permit, reply) {
            [self] () throws(QueueError) in
            try count(try registry.existing(queue: name, for: client), reply)
        }
    }

    /// A queue's count includes all messages that have reached the leader, as in RabbitMQ, so it waits for those.
    private func hasUncommittedMessages(_ name: QueueName) -> Bool {
        registry.queue(named: name)?.uncommitted.count ?? 0 > 0
    }

    private func count(_ queue: LeaderQueue, _ reply: @escaping QueueReply<QueueCounts>) throws(QueueError) {
        queue.usage.lastAt = context.now
        // After a failover, reply without waiting for the old sessions, because publishers declare queues, too, and
        // would stall. The count may include messages that those sessions hold unacked.
        if registry.sessions.withholds(queue) { return reply(.success(queue.counts)) }
        try dispatcher.afterServing(queue, failingTo: reply) { reply(.success(queue.counts)) }
    }

    /// Removes the ready messages, and the dead letters that have waited long enough for an alarm. Replies with the
    /// number of removed messages. Unacked messages stay, and so does the pending list.
    package func purge(
        queue name: QueueName, by client: QueueClient, as operation: OperationID? = nil, permit: RequestPermit? = nil,
        check: RemovalCheck? = nil, _ reply: @escaping QueueReply<Int>
    ) {
        log.perform(on: [name], permit: permit, reply) { [self] () throws(QueueError) in
            let queue = try registry.existing(queue: name, for: client)
            try queue.refuseInStream("queue.purge")
            try dispatcher.afterServing(queue, failingTo: reply) { [self] () throws(QueueError) in
                try permit?()
                try check?(queue.id)
                purge(queue, as: operation, reply)
            }
        }
    }

    private func purge(_ queue: LeaderQueue, as operation: OperationID?, _ reply: @escaping QueueReply<Int>) {
        var count = queue.messages.ready.count
        var purged = queue.messages.takeAll()
        // Dead letters without an alarm are kept: they left the queue before the purge, and will soon be moved.
        for backlog in queue.backlogs where backlog.hold?.alarm(now: context.now) != nil {
            for range in backlog.offsets { purged.insert(range) }
            count += backlog.count
            queue.backlogs.removeAll { $0 === backlog }
        }
        queue.assigned.offsets = OffsetRanges()
        queue.expiringAtOnce = MessageVolume()
        for range in purged.ranges {
            context.charge(1)
            log.ensureCapacity(for: PendingQueueUpdate.settleBytes)
            log.settle(range, in: queue)
            log.countDrop(.purged, in: queue, count: Int64(range.count))
        }
        log.record(operation, .removed(QueueRemoval(queue.id, messages: Int(count))))
        scheduler.markDue(queue)
        log.whenStored { [count] in reply($0 ? .success(Int(count)) : .failure(.notLeading)) }
    }

    /// Deletes a queue with its bindings. Replies with the number of its ready messages; 0 if the queue does not exist.
    package func delete(
        queue name: QueueName, ifUnused: Bool, ifEmpty: Bool, by client: QueueClient, as operation: OperationID? = nil,
        permit: RequestPermit? = nil, check: RemovalCheck? = nil, _ last: @escaping QueueReply<Int>
    ) {
        let (cascades, reply) = cascade(before: last)
        let deleted: QueueReply<Int> = { result in
            reply(result.flatMapError { $0.kind == .notFound ? .success(0) : .failure($0) })
        }
        log.perform(on: [name], permit: permit, deleted) { [self] () throws(QueueError) in
            let queue = try registry.existing(queue: name, for: client)
            try dispatcher.afterServing(queue, failingTo: deleted) { [self] () throws(QueueError) in
                try permit?()
                try check?(queue.id)
                let counts = queue.counts
                if ifUnused, counts.consumers > 0 { throw .inUse(.queue(name)) }
                if ifEmpty, hasMessages(queue) { throw .notEmpty(name) }
                log.record(operation, .removed(QueueRemoval(queue.id, messages: counts.ready)))
                lifecycle.delete(queue, for: cascades) { reply($0.map { counts.ready }) }
            }
        }
    }

    /// Whether the queue has unsettled or pending messages, or will have some before a deletion is applied.
    private func hasMessages(_ queue: LeaderQueue) -> Bool {
        let end = context.proposedEndOffset(of: queue.key)
        return !queue.messages.ready.isEmpty || queue.unacked.count > 0 || queue.backlogs.contains { $0.kind != .spare }
            || queue.uncommitted.count > 0 || end ?? 0 > queue.messages.end || pendingCount(for: queue) > 0
    }

    /// Number of confirmed messages that wait outside the queue: in its pending list, or postponed in a delay queue.
    func pendingCount(for queue: LeaderQueue) -> Int64 {
        registry.pendingCount(for: queue) + pending.postponed[queue.id]
    }

    /// Number of the retries for a group's retry topic that wait for their delay.
    package func delayedRetries(for topic: UInt32) -> Int64 { pending.retries[topic] }
}

extension FieldTable {
    /// Checks the size of the arguments of a queue, an exchange or a binding, and returns them without duplicates.
    package func validated(for resource: QueueResource) throws(QueueError) -> FieldTable {
        let size = 4 + PackedTable(self).byteCount
        let limit = 4_096
        if size > limit { throw .argumentsTooLarge(bytes: size, limit: limit) }
        do { return try withoutDuplicates() } catch { throw .invalidArgument(resource, error) }
    }
}

extension QueueManager {
    /// Makes a cascade, and wraps `reply` so that a success is reported only when the cascade is done.
    func cascade<Value>(before reply: @escaping QueueReply<Value>) -> ([Cascade], QueueReply<Value>) {
        let cascade = Cascade()
        let later: QueueReply<Value> = { [self] result in
            guard case .success = result, !cascade.isDone else { return reply(result) }
            cascade.whenDone { [self] in reply(isOpen ? result : .failure(.notLeading)) }
        }
        return ([cascade], later)
    }
}
