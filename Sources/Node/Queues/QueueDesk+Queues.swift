import Broker
import Bytes
import Records

/// Declares, purges and deletes queues.
extension QueueDesk {
    /// Largest arguments of a queue, an exchange or a binding, in bytes. They stay in memory on every node.
    private static let maximumArgumentBytes = 4_096
    private static let maximumExclusiveQueues = 100_000

    /// Makes the queue, or checks that the existing one is the same. An exclusive queue is only in this node's memory.
    package func declare(
        _ declaration: QueueDeclaration, isExclusive: Bool, by client: QueueClient,
        _ answer: @escaping QueueAnswer<QueueCounts>
    ) {
        let name = declaration.name
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            try Self.requireSmall(declaration.arguments)
            if let fault = QueueSettings(declaration.arguments).fault { throw QueueRefusal(fault, of: "queue", name) }
            if desk.queue(named: name) != nil {
                let queue = try desk.existing(queue: name, for: client)
                try Self.require(declaration, isExclusive: isExclusive, isEquivalentTo: queue)
                return desk.request(.count(answer), of: queue)
            }
            if desk.replica.broker.topicNumber(named: name.topicName) != nil {
                throw QueueRefusal(.conflict, "a Kafka topic has the name of \(name.words("queue")); delete it first")
            }
            let empty = QueueCounts(ready: 0, consumers: 0)
            guard isExclusive else { return desk.create(declaration) { answer($0.map { empty }) } }
            try desk.createExclusive(declaration, for: client)
            answer(.success(empty))
        }
    }

    static func requireSmall(_ arguments: FieldTable) throws(QueueRefusal) {
        var writer = ByteWriter()
        arguments.encode(into: &writer)
        guard writer.count > maximumArgumentBytes else { return }
        throw QueueRefusal(.conflict, "the arguments take \(writer.count) bytes, more than \(maximumArgumentBytes)")
    }

    private static func require(
        _ new: QueueDeclaration, isExclusive: Bool, isEquivalentTo queue: LiveQueue
    ) throws(QueueRefusal) {
        if isExclusive != (queue.owner != nil) { throw locked(queue) }
        let check = Equivalence(kind: "queue", name: queue.name)
        try check.require("durable", new.isDurable, queue.declaration.isDurable)
        try check.require("auto_delete", new.isAutoDelete, queue.declaration.isAutoDelete)
        try check.require(QueueSettings.compared, new.arguments, queue.declaration.arguments)
    }

    private static func locked(_ queue: LiveQueue) -> QueueRefusal {
        QueueRefusal(.locked, "cannot obtain exclusive access to locked \(queue.name.words("queue"))")
    }

    func create(_ declaration: QueueDeclaration, _ answer: @escaping QueueAnswer<Void>) {
        let id = TopicID(high: entropy.next() | 1, low: entropy.next())
        propose(.queues(.declare(declaration, id: id)), changing: declaration.name) { [self] result in
            // The desk watches only the queues that it has looked up.
            if case .success = result { _ = queue(named: declaration.name) }
            answer(result)
        }
    }

    private func createExclusive(_ declaration: QueueDeclaration, for client: QueueClient) throws(QueueRefusal) {
        guard clients.contains(client) else { throw QueueRefusal(.locked, "the connection has ended") }
        guard exclusiveCount < Self.maximumExclusiveQueues else {
            throw QueueRefusal(.conflict, "the limit of \(Self.maximumExclusiveQueues) exclusive queues is reached")
        }
        let queue = LiveQueue(id: nextExclusiveID, declaration, owner: client, Dispatch(), now: now)
        nextExclusiveID += 1
        exclusiveCount += 1
        exclusiveQueues[client, default: [:]][queue.id] = queue
        add(queue)
    }

    /// The queue, with all that is applied. Throws if it is missing, or exclusive to another client.
    func existing(queue name: QueueName, for client: QueueClient) throws(QueueRefusal) -> LiveQueue {
        guard let queue = queue(named: name) else { throw QueueRefusal(missing: "queue", name) }
        if let owner = queue.owner, owner != client, client != 0 { throw Self.locked(queue) }
        refresh(queue)
        return queue
    }

    /// Answers a passive declaration.
    package func inspect(queue name: QueueName, by client: QueueClient, _ answer: @escaping QueueAnswer<QueueCounts>) {
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            desk.request(.count(answer), of: try desk.existing(queue: name, for: client))
        }
    }

    /// Removes the ready messages, and answers with their number. Clients keep the messages that they hold.
    package func purge(queue name: QueueName, by client: QueueClient, _ answer: @escaping QueueAnswer<Int>) {
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            let queue = try desk.existing(queue: name, for: client)
            let purged = queue.dispatch.takeAll()
            for range in purged.ranges {
                desk.makeRoom(for: OpenDelivery.settleBytes)
                desk.remove(range, from: queue)
            }
            desk.whenStored { answer($0 ? .success(Int(purged.count)) : .failure(.notLeading)) }
        }
    }

    /// Deletes a queue with its bindings, and answers with the number of its ready messages; 0 if it is missing.
    package func delete(
        queue name: QueueName, ifUnused: Bool, ifEmpty: Bool, by client: QueueClient,
        _ answer: @escaping QueueAnswer<Int>
    ) {
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            guard desk.queue(named: name) != nil else { return answer(.success(0)) }
            let queue = try desk.existing(queue: name, for: client)
            let counts = queue.counts
            if ifUnused, counts.consumers > 0 { throw QueueRefusal(.conflict, "\(name.words("queue")) in use") }
            if ifEmpty, desk.hasMessages(queue) { throw QueueRefusal(.conflict, "\(name.words("queue")) not empty") }
            desk.delete(queue) { answer($0.map { counts.ready }) }
        }
    }

    /// Whether the queue has ready messages, or others that will be ready before a deletion is applied.
    private func hasMessages(_ queue: LiveQueue) -> Bool {
        let tail = queue.key.flatMap { replica.admission?.endOffset(of: $0, replica.broker) }
        return !queue.dispatch.ready.isEmpty || queue.arriving.count > 0 || tail ?? 0 > queue.dispatch.end
    }

    private func delete(_ queue: LiveQueue, _ answer: @escaping QueueAnswer<Void>) {
        guard let owner = queue.owner else {
            let sources = replica.broker.routing.autoDeleteSources(of: .queue(queue.id), near: queue.name)
            return propose(.topics(.delete(UInt32(queue.id))), changing: queue.name) { [self] result in
                // A Kafka client may have deleted the topic first.
                guard isOpen else { return answer(result) }
                deleteUnbound(sources)
                answer(.success(()))
            }
        }
        exclusiveQueues[owner]?[queue.id] = nil
        delete(exclusive: [queue])
        answer(.success(()))
    }

    /// Looks at the bindings of each exchange once, however many of the queues are bound to it.
    private func delete(exclusive ended: [LiveQueue]) {
        for queue in ended {
            // A client may reject a message and close its connection at once.
            moveDying(of: queue)
            exclusiveCount -= 1
            exclusiveBytes -= queue.reader.own.values.reduce(0) { $0 + $1.message.memoryBytes }
            queue.reader.own = [:]
            remove(queue)
        }
        let (ids, sources) = (Set(ended.map(\.id)), Set(ended.flatMap(\.sources)).sorted())
        for source in sources { router.unbindAll(source, to: ids) }
        deleteUnbound(sources)
    }

    /// Deletes the exclusive queues of a connection that has ended.
    package func leave(_ client: QueueClient) {
        clients.remove(client)
        if let ended = exclusiveQueues.removeValue(forKey: client) {
            delete(exclusive: ended.values.sorted { $0.id < $1.id })
        }
    }

    /// Deletes an auto-delete queue that has lost its consumers, or a queue that was unused for `x-expires`.
    func deleteIfUnused(_ queue: LiveQueue) {
        guard queue.consumers.count == 0 else { return queue.keptUntil = 0 }
        let isAbandoned = queue.declaration.isAutoDelete && queue.marks.contains(.wasConsumed)
        guard let lifetime = isAbandoned ? 0 : queue.settings.unusedLifetime, !queue.isGone else { return }
        let deadline = max(queue.usedAt + UInt64(lifetime) * 1_000_000, queue.keptUntil)
        guard deadline <= now else { return schedule(queue, afterMilliseconds: (deadline - now) / 1_000_000) }
        guard queue.dying.isEmpty, !changing.contains(queue.name) else {
            return schedule(queue, afterMilliseconds: Self.retryMilliseconds)
        }
        if !isExpiryHeld(queue) { delete(queue) { _ in } }
    }
}
