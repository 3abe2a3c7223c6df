import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

extension QueueManager {
    /// Largest body of a message, in bytes.
    package var maximumMessageBytes: Int {
        min(replica.settings.maximumQueueMessageBytes, replica.settings.maximumQueueEntryBytes / 2)
    }

    /// Finds the queues for a message that a client publishes. `properties` are those of the message, decoded.
    /// `publisher` is nil if the client has all rights and no quota.
    package func route(
        _ message: QueueMessage, _ properties: MessageProperties, host: ByteString, by publisher: (any Publisher)? = nil
    ) throws(QueueError) -> Publication {
        guard isOpen else { throw .notLeading }
        if let expiration = properties.expiration, properties.lifetime == nil {
            throw QueueError(.conflict, "invalid expiration '\(expiration)': expected a number of milliseconds")
        }
        var (message, headers) = (message, properties.headers)
        var (keys, hiddenKeys) = ([message.routingKey], [ByteString]())
        work.charge(Steps.message + Steps.coding(properties, bytes: message.properties.count))
        if let given = headers {
            hiddenKeys = try Self.keys(in: "BCC", of: given)
            keys += try Self.keys(in: "CC", of: given) + hiddenKeys
            if given["BCC"] != nil {
                var visible = properties
                visible.headers?["BCC"] = nil
                (message.properties, headers) = (visible.encode(), visible.headers)
            }
        }
        let name = QueueName(host: host, name: message.exchange)
        let exchange = name.name.isEmpty ? nil : try existing(exchange: name)
        if exchange?.isInternal == true {
            throw QueueError(.forbidden, "cannot publish to internal \(name.words("exchange"))")
        }
        let found = targets(of: exchange, keys: keys, headers: headers, host: host) {
            publisher?.mayWrite(to: $0) ?? true
        }
        guard let found else {
            let limit = replica.settings.maximumQueuesPerMessage
            throw QueueError(
                .conflict, "the message is too costly to route: it meets too many bindings, or over \(limit) queues")
        }
        var publication = Publication(message, properties, to: found.queues)
        publication.history = history(of: publisher, keys, hidden: hiddenKeys, host: host, for: found.queues)
        try requireFitting(publication.byteCount, "the copies of this message")
        return publication
    }

    /// Records what the dead letters of a message need to know. Nil if there is nothing to record.
    private func history(
        of publisher: (any Publisher)?, _ keys: [ByteString], hidden: [ByteString], host: ByteString,
        for targets: [QueueID]
    ) -> ByteSlice? {
        guard publisher != nil || targets.count > 1 || !hidden.isEmpty else { return nil }
        let copies = targets.count { queue($0)?.settings.deadLetterExchange != nil }
        guard copies > 0 else { return nil }
        var history = MessageHistory()
        (history.copies, history.hiddenKeys) = (UInt32(copies), hidden)
        if let publisher {
            work.charge(Steps.request * keys.count)
            history.payer = publisher.payer ?? ""
            history.keysAreDenied = !keys.allSatisfy { publisher.mayWrite(to: QueueName(host: host, name: $0)) }
        }
        return history == MessageHistory() ? nil : history.encode()
    }

    /// Addresses a message to one queue, without routing it. Its properties have no effect there, and its record gets
    /// the key `key`.
    package func address(
        _ message: QueueMessage, key: ByteSlice, to name: QueueName
    ) throws(QueueError) -> Publication {
        guard isOpen else { throw .notLeading }
        var publication = Publication(message, MessageProperties(), to: [try existing(queue: name, for: 0).id])
        publication.key = key
        return publication
    }

    /// Further routing keys in the header CC or BCC.
    static func keys(in header: ByteString, of headers: FieldTable) throws(QueueError) -> [ByteString] {
        guard let value = headers[header] else { return [] }
        guard let list = value.array, list.count <= 1_000 else {
            throw QueueError(.conflict, "invalid message: header \(header) must be an array of at most 1000 texts")
        }
        return list.compactMap(\.text).filter { $0.count <= 255 }
    }

    /// Queues that `exchange` leads to. Nil stands for the default exchange. The result is nil if that is too costly.
    ///
    /// The default exchange leads to every queue. So it needs the right to write to the queue: for the sender, which
    /// `isAllowed` checks, and for the owner of each exchange that has it as its alternate exchange. `isDenied` tells
    /// whether a queue was left out for that reason.
    func targets(
        of exchange: ExchangeDeclaration?, keys: [ByteString], headers: FieldTable?, host: ByteString,
        isAllowed: (QueueName) -> Bool
    ) -> (queues: [QueueID], isDenied: Bool)? {
        let found = exchange.map { router.route(from: $0, keys: keys, headers: headers, replica.broker.routing) }
        var (queues, steps, isDenied) = (found?.queues ?? [], found?.steps ?? 0, false)
        defer { work.charge(steps) }
        if found?.isGivenUp == true { return nil }
        let owners = found.map { $0.ownersUsingDefault.isEmpty ? [] : Set($0.ownersUsingDefault).sorted() }
        if owners?.isEmpty != true {
            for key in keys {
                steps += Steps.message + Steps.request * (owners?.count ?? 0)
                if steps > replica.settings.maximumRoutingSteps { return nil }
                let name = QueueName(host: host, name: key)
                guard let id = queue(named: name)?.id, router.deleting.isEmpty || !router.deleting.contains(id)
                else { continue }
                let isOpen = isAllowed(name) && owners?.contains { mayWrite($0, to: name) } ?? true
                if isOpen { queues.append(id) } else { isDenied = true }
            }
            queues.sortUniquely()
        }
        return queues.count > replica.settings.maximumQueuesPerMessage ? nil : (queues, isDenied)
    }

    private func requireFitting(_ bytes: Int, _ subject: String) throws(QueueError) {
        let limit = replica.settings.maximumQueueEntryBytes
        if bytes > limit { throw QueueError(.conflict, "\(subject) take \(bytes) bytes, more than \(limit)") }
    }

    /// Adds a message to its queues, in one log entry. Returns false if one of them is full; the others get their copy.
    package func publish(_ publication: Publication) -> Bool {
        guard isOpen else { return false }
        makeRoom(for: publication.byteCount)
        var full: [LeaderQueue] = []
        var headers: [RecordHeader] = []
        for id in publication.queues {
            guard let queue = queue(id) else { continue }
            if hasRoom(in: queue, for: publication.message) {
                store(publication, &headers, in: queue)
            } else {
                full.append(queue)
            }
        }
        // The dead letters come last, because they get only the room that is left in the entry.
        for queue in full where queue.settings.overflow == .rejectAndDeadLetter {
            deadLetter(refused: publication, by: queue)
        }
        return full.isEmpty
    }

    /// Whether a queue takes a batch from a Kafka producer. The last batch that it takes may exceed its length limit.
    package func takesRecords(at key: PartitionKey) -> Bool {
        guard let queue = queue(QueueID(key.topic)), let applied = replica.broker.partition(key)?.endOffset
        else { return true }
        let proposed = (leader.admission.endOffset(of: key, replica.broker) ?? applied) - applied
        return hasRoom(in: queue, for: 1 + Int(max(proposed - queue.arriving.count, 0)), bytes: 1, memory: 0)
    }

    private func requireFitting(copies: Int) throws(QueueError) {
        let limit = 5 * replica.settings.maximumQueuesPerMessage
        if copies > limit { throw QueueError(.conflict, "a transaction may add at most \(limit) messages to queues") }
    }

    /// Brings the routes of a transaction up to date for its commit. A message that has no queue left becomes nil.
    package func withoutDeletedQueues(_ publications: [Publication?]) throws(QueueError) -> [Publication?] {
        try requireFitting(copies: publications.reduce(0) { $0 + ($1?.queues.count ?? 0) })
        return publications.map { given in
            var publication = given
            publication?.queues.removeAll { queue($0) == nil || router.deleting.contains($0) }
            return publication?.queues.isEmpty == true ? nil : publication
        }
    }

    /// Carries out a transaction in one log entry, or throws and changes nothing. Rejected messages become dead letters
    /// in a later entry, because they must be read first.
    package func commit(_ publications: [Publication], _ dispositions: [(Receipt, Disposition)]) throws(QueueError) {
        guard isOpen else { throw .notLeading }
        let bytes = publications.reduce(dispositions.count * PendingQueueUpdate.settleBytes) { $0 + $1.byteCount }
        try requireFitting(bytes, "the messages of this transaction")
        try requireFitting(copies: publications.reduce(0) { $0 + $1.queues.count })
        let limit = replica.settings.maximumQueuesPerMessage
        var added: [QueueID: (count: Int, bytes: Int)] = [:]
        var memory = 0
        for publication in publications {
            for id in publication.queues {
                let before = added[id] ?? (0, 0)
                added[id] = (before.count + 1, before.bytes + publication.message.body.count)
                if id >= LeaderQueue.firstExclusiveID { memory += publication.message.memoryBytes }
            }
        }
        guard added.count <= limit / 2 else {
            throw QueueError(.conflict, "a transaction may publish to at most \(limit / 2) queues")
        }
        for (id, sum) in added.sorted(by: { $0.key < $1.key }) {
            guard let queue = queue(id), !hasRoom(in: queue, for: sum.count, bytes: sum.bytes, memory: memory)
            else { continue }
            throw QueueError(.conflict, "\(queue.name.words("queue")) is full; nothing was committed")
        }
        makeRoom(for: bytes)
        for publication in publications { store(publication) }
        for (receipt, disposition) in dispositions { carryOut(disposition, receipt) }
    }

    func hasRoom(in queue: LeaderQueue, for message: QueueMessage) -> Bool {
        hasRoom(in: queue, for: 1, bytes: message.body.count, memory: message.memoryBytes)
    }

    /// Whether a queue takes `count` more messages, with `bytes` in their bodies and `memory` bytes in all.
    private func hasRoom(in queue: LeaderQueue, for count: Int, bytes: Int, memory: Int) -> Bool {
        if let client = queue.owner {
            let limit = replica.settings.exclusiveQueueBytes
            if memory > exclusive.room(for: client, of: queue.declaration.owner, limit: limit) { return false }
        }
        guard queue.settings.overflow != .dropHead, queue.settings.hasLengthLimit else { return true }
        work.charge(Steps.queue)
        refresh(queue)
        survey(queue)
        var more = (count: queue.arriving.count + Int64(count), bytes: queue.arriving.bytes + Int64(bytes))
        more = (more.count + queue.unstable - queue.fleeting.count, more.bytes - queue.fleeting.bytes)
        // Dead letters that cannot leave count, too. Otherwise the limit would not bound the queue.
        var stuck: (count: Int64, bytes: Int64) = (0, 0)
        if queue.settings.isAtLeastOnce, let backlog = queue.backlogs.first(where: \.isForLimits) {
            stuck = (backlog.count, backlog.bytes)
        }
        if !queue.exceedsLimit(adding: more.count + stuck.count, bytes: more.bytes + stuck.bytes) { return true }
        // Messages that consumers are waiting for do not count. Their sizes are taken to be the average.
        let (ready, all) = (queue.dispatch.ready.count, queue.dispatch.ready.count + more.count)
        let awaited = max(credit(of: queue, upTo: all), min(queue.promised.count, all))
        if awaited == all { return true }
        more.bytes -= (queue.dispatch.noted.bytes + more.bytes) / all * awaited
        more.count = all - awaited - ready
        return !queue.exceedsLimit(adding: more.count + stuck.count, bytes: more.bytes + stuck.bytes)
    }

    /// Adds a message to all its queues, whatever their limits are.
    func store(_ publication: Publication) {
        var headers: [RecordHeader] = []
        for case let queue? in publication.queues.map(queue) { store(publication, &headers, in: queue) }
    }

    /// `headers` are those of the record. They are made for the first copy, and used again for the others.
    private func store(_ publication: Publication, _ headers: inout [RecordHeader], in queue: LeaderQueue) {
        queue.traffic.onPublished(now: now)
        work.charge(Steps.message + Steps.copying(publication.size) + (queue.openPart == nil ? 2 * Steps.queue : 0))
        if publication.lifetime != nil { add(.hasExpiry, to: queue) }
        if publication.lifetime == 0 || queue.settings.messageLifetime == 0,
            queue.dispatch.ready.count + queue.arriving.count == queue.fleeting.count
        {
            queue.fleeting = (queue.fleeting.count + 1, queue.fleeting.bytes + Int64(publication.message.body.count))
        }
        guard queue.owner == nil else { return storeInMemory(publication, in: queue) }
        if headers.isEmpty {
            headers = [RecordHeader(name: QueueMessage.envelopeHeader, value: publication.message.envelope)]
            if let history = publication.history {
                headers.append(RecordHeader(name: QueueMessage.historyHeader, value: history))
            }
        }
        let timestamp = open.timestamp ?? arrivalTime
        open.timestamp = timestamp
        open.append(publication, headers: headers, timestamp: timestamp, to: queue)
        queue.arriving = (queue.arriving.count + 1, queue.arriving.bytes + Int64(publication.message.body.count))
    }

    private func storeInMemory(_ publication: Publication, in queue: LeaderQueue) {
        var message = publication.message
        // Slices of a receive buffer would keep all of it in memory.
        (message.properties, message.body) = (message.properties.detached(), message.body.detached())
        let stored = StoredMessage(
            offset: queue.dispatch.end, timestamp: arrivalTime, lifetime: publication.lifetime,
            priority: publication.priority, message: message, history: publication.history)
        queue.reader.own[stored.offset] = stored
        exclusive.charge(stored.memoryBytes, to: queue)
        queue.dispatch.extend(to: stored.offset + 1)
        promise(from: stored.offset, in: queue)
        markDue(queue)
    }

    /// Timestamp for new messages: the latest time that no majority of the clocks contradicts. So slow clocks on a
    /// minority cannot make messages expire early. Without new readings, the last result is carried forward.
    package var arrivalTime: Int64 {
        if let time = replica.clusterClock.plausibleMilliseconds?.upperBound { knownTime = (time, now) }
        return knownTime.milliseconds + (now - knownTime.at).wholeMilliseconds
    }
}

extension QueueMessage {
    /// Approximate memory for a message of an exclusive queue, in bytes.
    var memoryBytes: Int { body.count + properties.count + exchange.count + routingKey.count + 512 }
}

extension StoredMessage {
    var memoryBytes: Int { message.memoryBytes + (history?.count ?? 0) }
}
