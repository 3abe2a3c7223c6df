import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRecords

/// Declares, purges and deletes queues.
extension QueueManager {
    /// Maximum size of the arguments of a queue, an exchange or a binding, in bytes.
    private static let maximumArgumentBytes = 4_096
    /// Time for which a deleted exclusive queue may still move its dead letters.
    private static let endingTime = Duration.seconds(60)

    /// Makes the queue, or checks that the existing one is the same. An exclusive queue is only in this node's memory.
    package func declare(
        _ declaration: QueueDeclaration, isExclusive: Bool, by client: QueueClient,
        _ answer: @escaping QueueAnswer<QueueCounts>
    ) {
        let name = declaration.name
        perform(on: [name], answer) { desk throws(QueueError) in
            var declaration = declaration
            var arguments = try desk.checked(declaration.arguments, of: "queue", name)
            // RabbitMQ checks the types only when it makes a queue.
            if desk.queue(named: name) != nil { arguments = arguments.withTexts }
            if let fault = QueueSettings(arguments).fault { throw QueueError(fault, of: "queue", name) }
            declaration.arguments = arguments
            if desk.queue(named: name) != nil {
                let queue = try desk.existing(queue: name, for: client)
                try Self.require(declaration, isExclusive: isExclusive, isEquivalentTo: queue)
                if !declaration.owner.isEmpty { queue.user = declaration.owner }
                return try desk.count(queue, answer)
            }
            if desk.isTakenByTopic(name) {
                throw QueueError(.conflict, "a Kafka topic has the name of \(name.words("queue")); delete it first")
            }
            let empty = QueueCounts(ready: 0, consumers: 0)
            if isExclusive {
                try desk.createExclusive(declaration, for: client)
                return answer(.success(empty))
            }
            guard desk.hasRoom(for: declaration) else { throw QueueError(usedUp: "queues", by: declaration.owner) }
            desk.create(declaration) { [declaration] result in
                // The creation of a topic was in the log already. The queue may still take its place.
                guard case .failure(QueueError(.topicExists(name: name.topicName))) = result else {
                    return answer(result.map { empty })
                }
                desk.declare(declaration, isExclusive: false, by: client, answer)
            }
        }
    }

    /// Checks the size of a client's arguments, and returns them with each name once. `kind` is "queue" or "exchange".
    func checked(_ arguments: FieldTable, of kind: String, _ name: QueueName) throws(QueueError) -> FieldTable {
        let size = 4 + PackedTable(arguments).byteCount
        // The arguments are decoded and encoded several times on their way into the log and out of it.
        work.charge(4 * Steps.decoding(bytes: size))
        guard size <= Self.maximumArgumentBytes else {
            throw QueueError(.conflict, "the arguments take \(size) bytes, more than \(Self.maximumArgumentBytes)")
        }
        do {
            return try arguments.withoutRepetitions()
        } catch {
            throw QueueError(error, of: kind, name)
        }
    }

    /// Whether the owner's share of the memory for queues has room for one more.
    func hasRoom(for queue: QueueDeclaration) -> Bool {
        queue.memoryBytes <= replica.broker.queueUsage.room(for: queue.owner, limit: replica.settings.queueStateBytes)
    }

    private static func require(
        _ new: QueueDeclaration, isExclusive: Bool, isEquivalentTo queue: LeaderQueue
    ) throws(QueueError) {
        if isExclusive != (queue.owner != nil) { throw locked(queue) }
        let check = Equivalence(kind: "queue", name: queue.name)
        if !isExclusive { try check.require("durable", new.isDurable, queue.declaration.isDurable) }
        try check.require("auto_delete", new.isAutoDelete, queue.declaration.isAutoDelete)
        try check.require(QueueSettings.compared, new.arguments, queue.declaration.arguments)
    }

    private static func locked(_ queue: LeaderQueue) -> QueueError {
        QueueError(.locked, "cannot obtain exclusive access to locked \(queue.name.words("queue"))")
    }

    /// Whether a topic keeps a new queue from its name. A topic that a mere reader may have caused does not: it was
    /// created automatically, has no settings of its own, and has never had a record.
    func isTakenByTopic(_ name: QueueName) -> Bool {
        guard let number = replica.broker.topicNumber(named: name.topicName),
            let topic = replica.broker.topic(number: number)
        else { return false }
        guard topic.id.isAutomatic, topic.overrides.isEmpty else { return true }
        work.charge(topic.partitions.count)
        return topic.partitions.indices.contains {
            leader.admission.endOffset(of: PartitionKey(topic: number, partition: UInt32($0)), replica.broker) != 0
        }
    }

    /// Makes a queue in the log. The caller has just checked `isTakenByTopic`.
    func create(_ declaration: QueueDeclaration, _ answer: @escaping QueueAnswer<Void>) {
        // The deletion of the empty topic goes into the log at once, so that no record can come before it.
        if let number = replica.broker.topicNumber(named: declaration.name.topicName) {
            guard case .appended = leader.propose(.topics(.delete(number)), waiter: self, ticket: Self.unwatchedTicket)
            else { return answer(.failure(.notLeading)) }
        }
        let id = TopicID(high: environment.entropy.next() | 1, low: environment.entropy.next())
        propose(.queues(.declare(declaration, id: id)), changing: declaration.name) { [self] result in
            // The desk watches only the queues that it has looked up.
            if case .success = result { _ = queue(named: declaration.name) }
            answer(result)
        }
    }

    private func createExclusive(_ declaration: QueueDeclaration, for client: QueueClient) throws(QueueError) {
        guard clients.contains(client) else { throw QueueError(.locked, "the connection has ended") }
        guard exclusive.count(of: client) < ExclusiveQueues.maximumPerClient else {
            throw QueueError(.conflict, "a connection may have \(ExclusiveQueues.maximumPerClient) exclusive queues")
        }
        let room = exclusive.room(for: client, of: declaration.owner, limit: replica.settings.exclusiveQueueBytes)
        guard declaration.memoryBytes <= room else {
            throw QueueError(usedUp: "exclusive queues", by: declaration.owner)
        }
        add(exclusive.add(declaration, for: client, now: now))
    }

    /// The queue, with all that is applied. Throws if it is missing, or exclusive to another client.
    func existing(queue name: QueueName, for client: QueueClient) throws(QueueError) -> LeaderQueue {
        guard let queue = queue(named: name) else { throw QueueError(missing: "queue", name) }
        if let owner = queue.owner, owner != client, client != 0 { throw Self.locked(queue) }
        refresh(queue)
        return queue
    }

    /// Answers a passive declaration.
    package func inspect(queue name: QueueName, by client: QueueClient, _ answer: @escaping QueueAnswer<QueueCounts>) {
        perform(on: [name], answer) { desk throws(QueueError) in
            try desk.count(try desk.existing(queue: name, for: client), answer)
        }
    }

    private func count(_ queue: LeaderQueue, _ answer: @escaping QueueAnswer<QueueCounts>) throws(QueueError) {
        queue.usedAt = now
        try afterServing(queue, answer) { _ in answer(.success(queue.counts)) }
    }

    /// Removes the ready messages and the dead letters that have raised an alarm, and answers with their number.
    /// Clients keep the messages that they hold.
    package func purge(queue name: QueueName, by client: QueueClient, _ answer: @escaping QueueAnswer<Int>) {
        perform(on: [name], answer) { desk throws(QueueError) in
            let queue = try desk.existing(queue: name, for: client)
            try desk.afterServing(queue, answer) { $0.purge(queue, answer) }
        }
    }

    private func purge(_ queue: LeaderQueue, _ answer: @escaping QueueAnswer<Int>) {
        var count = queue.dispatch.ready.count
        var purged = queue.dispatch.takeAll(isPadded: queue.owner == nil)
        // A dead letter that merely waits for its turn was rejected before the purge, and goes on.
        for backlog in queue.backlogs where backlog.lastingProblem(now: now) != nil {
            for range in backlog.offsets { purged.insert(range) }
            count += backlog.count
            queue.backlogs.removeAll { $0 === backlog }
        }
        (queue.promised, queue.fleeting) = (OffsetRanges(), (0, 0))
        for range in purged.ranges {
            work.charge(1)
            makeRoom(for: PendingQueueUpdate.settleBytes)
            remove(range, from: queue)
        }
        countDrop(.purged, in: queue, count: count)
        markDue(queue)
        whenStored { [count] in answer($0 ? .success(Int(count)) : .failure(.notLeading)) }
    }

    /// Deletes a queue with its bindings, and answers with the number of its ready messages; 0 if it is missing.
    package func delete(
        queue name: QueueName, ifUnused: Bool, ifEmpty: Bool, by client: QueueClient,
        _ last: @escaping QueueAnswer<Int>
    ) {
        let (cascades, answer) = cascade(before: last)
        let deleted: QueueAnswer<Int> = { result in
            answer(result.flatMapError { $0.kind == .notFound ? .success(0) : .failure($0) })
        }
        perform(on: [name], deleted) { desk throws(QueueError) in
            let queue = try desk.existing(queue: name, for: client)
            try desk.afterServing(queue, deleted) { desk throws(QueueError) in
                let (counts, subject) = (queue.counts, name.words("queue"))
                if ifUnused, counts.consumers > 0 { throw QueueError(.conflict, "\(subject) in use") }
                if ifEmpty, desk.hasMessages(queue) { throw QueueError(.conflict, "\(subject) not empty") }
                desk.delete(queue, for: cascades) { answer($0.map { counts.ready }) }
            }
        }
    }

    /// Whether the queue has unsettled messages, or will have some before a deletion is applied.
    private func hasMessages(_ queue: LeaderQueue) -> Bool {
        let tail = queue.key.flatMap { leader.admission.endOffset(of: $0, replica.broker) }
        return !queue.dispatch.ready.isEmpty || queue.held > 0 || !queue.backlogs.isEmpty || queue.arriving.count > 0
            || tail ?? 0 > queue.dispatch.end
    }

    private func delete(_ queue: LeaderQueue, for cascades: [Cascade], _ answer: @escaping QueueAnswer<Void>) {
        guard queue.owner == nil else {
            end(exclusive: queue, for: cascades)
            return answer(.success(()))
        }
        cascades.begin()
        // A later publish would be confirmed, and then vanish with the queue.
        router.deleting.insert(queue.id)
        let sources = replica.broker.routing.bindings.autoDeleteSources(of: .queue(queue.id), near: queue.name)
        propose(.topics(.delete(UInt32(queue.id))), changing: queue.name) { [self] result in
            if isOpen { agenda.add(unbound: sources, for: cascades) }
            cascades.end()
            // A Kafka client may have deleted the topic first.
            answer(isOpen ? .success(()) : result)
        }
    }

    func end(exclusive queue: LeaderQueue, for cascades: [Cascade]) {
        guard !queue.isGone else { return }
        work.charge(4 * Steps.queue)
        agenda.add(unbound: router.transient.autoDeleteSources(of: .queue(queue.id), near: queue.name), for: cascades)
        router.remove(exclusiveQueue: queue.id)
        exclusive.end(queue)
        remove(queue)
        queue.keptUntil = now + Self.endingTime
        markDue(queue)
    }

    /// Frees a deleted exclusive queue. Its dead letters go first: a client may reject a message and close its
    /// connection at once.
    func finishEnding(_ queue: LeaderQueue) {
        guard exclusive.ending[queue.id] != nil else { return }
        moveDeadLetters(of: queue)
        guard queue.backlogs.isEmpty || now >= queue.keptUntil else { return }
        countDrop(.deleted, in: queue, count: queue.deadLetterCount)
        work.charge(queue.reader.own.count)
        exclusive.release(queue)
    }

    /// Deletes the exclusive queues of a connection that has ended. If they are many, later turns go on with that.
    package func leave(_ client: QueueClient, _ cascade: Cascade = Cascade()) {
        clients.remove(client)
        for (number, queue) in exclusive.queues(of: client).enumerated() {
            if number < 8 || !work.isSpent {
                end(exclusive: queue, for: [cascade])
            } else {
                [cascade].begin()
                agenda.abandoned.append((queue, [cascade]))
            }
        }
    }

    /// Deletes an auto-delete queue that has lost its consumers, or a queue that was unused for `x-expires`.
    func deleteIfUnused(_ queue: LeaderQueue) {
        // Clients wait for the deletion only if it lacks nothing but budget or room in the log.
        var cascades: [Cascade] = []
        swap(&cascades, &queue.cascades)
        defer { cascades.end() }
        guard queue.consumers.count == 0 else { return queue.keptUntil = .zero }
        let isAbandoned = queue.declaration.isAutoDelete && queue.marks.contains(.wasConsumed)
        guard let lifetime = isAbandoned ? 0 : queue.settings.unusedLifetime, !queue.isGone else { return }
        let deadline = max(queue.usedAt + .milliseconds(lifetime), queue.keptUntil)
        guard deadline <= now else { return schedule(queue, afterMilliseconds: (deadline - now).wholeMilliseconds) }
        guard queue.backlogs.isEmpty, !changing.contains(queue.name) else {
            return schedule(queue, afterMilliseconds: Self.retryMilliseconds)
        }
        if isExpiryHeld(queue) { return }
        guard mayWrite(for: queue) else { return swap(&cascades, &queue.cascades) }
        ownCommands += 1
        delete(queue, for: cascades) { [self] _ in ownCommands -= 1 }
    }
}
