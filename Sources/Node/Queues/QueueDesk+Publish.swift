import Broker
import Bytes
import Records

extension QueueDesk {
    /// Largest body of a message, in bytes.
    package var maximumMessageBytes: Int {
        min(replica.settings.maximumQueueMessageBytes, replica.settings.maximumQueueEntryBytes / 2)
    }

    /// Finds the queues for a message that a client publishes. `properties` are those of the message, decoded.
    package func route(
        _ message: QueueMessage, _ properties: MessageProperties, host: ByteString
    ) throws(QueueRefusal) -> Publication {
        guard isOpen else { throw .notLeading }
        if let expiration = properties.expiration, properties.lifetime == nil {
            throw QueueRefusal(.conflict, "invalid expiration '\(expiration)': expected a number of milliseconds")
        }
        var (message, keys) = (message, [message.routingKey])
        if let headers = properties.headers {
            keys += try Self.keys(in: "CC", of: headers) + Self.keys(in: "BCC", of: headers)
            if headers["BCC"] != nil {
                var visible = properties
                visible.headers?["BCC"] = nil
                message.properties = visible.encode()
            }
        }
        let name = QueueName(host: host, name: message.exchange)
        let exchange = name.name.isEmpty ? nil : try existing(exchange: name)
        if exchange?.declaration.isInternal == true {
            throw QueueRefusal(.forbidden, "cannot publish to internal \(name.words("exchange"))")
        }
        guard let queues = targets(of: exchange, keys: keys, headers: properties.headers, host: host) else {
            throw QueueRefusal(.conflict, "the keys in CC and BCC meet more than \(Router.maximumSteps) bindings")
        }
        let publication = Publication(message, properties, to: queues)
        try requireFitting(publication.byteCount, "the copies of this message")
        return publication
    }

    /// Addresses a message to one queue, without routing it. Its properties have no effect there, and its record gets
    /// the key `key`.
    package func address(
        _ message: QueueMessage, key: ByteSlice, to name: QueueName
    ) throws(QueueRefusal) -> Publication {
        guard isOpen else { throw .notLeading }
        var publication = Publication(message, MessageProperties(), to: [try existing(queue: name, for: 0).id])
        publication.key = key
        return publication
    }

    /// Further routing keys in the header CC or BCC.
    static func keys(in header: ByteString, of headers: FieldTable) throws(QueueRefusal) -> [ByteString] {
        guard let value = headers[header] else { return [] }
        guard let list = value.array, list.count <= 1_000 else {
            throw QueueRefusal(.conflict, "invalid message: header \(header) must be an array of at most 1000 texts")
        }
        return list.compactMap(\.text).filter { $0.count <= 255 }
    }

    /// Queues that `exchange` leads to. Nil stands for the default exchange. The result is nil if it takes too long.
    func targets(of exchange: Exchange?, keys: [ByteString], headers: FieldTable?, host: ByteString) -> [QueueID]? {
        let found = exchange.map { router.route(from: $0, keys: keys, headers: headers, replica.broker.routing) }
        if found?.isGivenUp == true { return nil }
        var queues = found?.queues ?? []
        guard found?.usesDefault ?? true else { return queues }
        for key in keys {
            if let id = queue(named: QueueName(host: host, name: key))?.id { queues.append(id) }
        }
        queues.sortUniquely()
        return queues
    }

    private func requireFitting(_ bytes: Int, _ subject: String) throws(QueueRefusal) {
        let limit = replica.settings.maximumQueueEntryBytes
        if bytes > limit { throw QueueRefusal(.conflict, "\(subject) take \(bytes) bytes, more than \(limit)") }
    }

    /// Adds a message to its queues, in one log entry. Returns false if one of them is full; the others get their copy.
    package func publish(_ publication: Publication) -> Bool {
        guard isOpen else { return false }
        makeRoom(for: publication.byteCount)
        let message = publication.message
        var isTaken = true
        var headers: [RecordHeader] = []
        for id in publication.queues {
            guard let queue = queue(id) else { continue }
            if hasRoom(in: queue, for: 1, bytes: message.body.count, memory: message.memoryBytes) {
                store(publication, &headers, in: queue)
            } else {
                isTaken = false
                guard queue.settings.overflow == .rejectAndDeadLetter else { continue }
                deadLetter(refused: message, by: queue)
            }
        }
        return isTaken
    }

    /// Carries out a transaction in one log entry, or throws and changes nothing. Rejected messages become dead letters
    /// in a later entry, because they must be read first.
    package func commit(_ publications: [Publication], _ verdicts: [(Receipt, Verdict)]) throws(QueueRefusal) {
        guard isOpen else { throw .notLeading }
        let bytes = publications.reduce(verdicts.count * OpenDelivery.settleBytes) { $0 + $1.byteCount }
        try requireFitting(bytes, "the messages of this transaction")
        var added: [QueueID: (count: Int, bytes: Int)] = [:]
        var memory = 0
        for publication in publications {
            for case let queue? in publication.queues.map(queue) {
                let before = added[queue.id] ?? (0, 0)
                let sum = (count: before.count + 1, bytes: before.bytes + publication.message.body.count)
                added[queue.id] = sum
                if queue.owner != nil { memory += publication.message.memoryBytes }
                guard hasRoom(in: queue, for: sum.count, bytes: sum.bytes, memory: memory) else {
                    throw QueueRefusal(.conflict, "\(queue.name.words("queue")) is full; nothing was committed")
                }
            }
        }
        makeRoom(for: bytes)
        for publication in publications { store(publication) }
        for (receipt, verdict) in verdicts { carryOut(verdict, receipt) }
    }

    /// Whether a queue takes `count` more messages, with `bytes` in their bodies and `memory` bytes in all.
    func hasRoom(in queue: LiveQueue, for count: Int, bytes: Int, memory: Int) -> Bool {
        if queue.owner != nil, exclusiveBytes + memory > replica.settings.exclusiveQueueBytes { return false }
        guard queue.settings.overflow != .dropHead, queue.settings.hasLengthLimit else { return true }
        refresh(queue)
        survey(queue)
        let arriving = queue.arriving
        return !queue.exceedsLimit(adding: arriving.count + Int64(count), bytes: arriving.bytes + Int64(bytes))
    }

    /// Adds a message to all its queues, whatever their limits are.
    func store(_ publication: Publication) {
        var headers: [RecordHeader] = []
        for case let queue? in publication.queues.map(queue) { store(publication, &headers, in: queue) }
    }

    /// `headers` are those of the record. They are made for the first copy, and used again for the others.
    private func store(_ publication: Publication, _ headers: inout [RecordHeader], in queue: LiveQueue) {
        queue.traffic.onPublished(now: now)
        if publication.lifetime != nil { add(.hasExpiry, to: queue) }
        guard queue.owner == nil else { return storeInMemory(publication, in: queue) }
        if headers.isEmpty {
            headers = [RecordHeader(name: QueueMessage.envelopeHeader, value: publication.message.envelope)]
        }
        let timestamp = open.timestamp ?? arrivalTime
        open.timestamp = timestamp
        open.append(publication, headers: headers, timestamp: timestamp, to: queue)
        queue.arriving = (queue.arriving.count + 1, queue.arriving.bytes + Int64(publication.message.body.count))
    }

    private func storeInMemory(_ publication: Publication, in queue: LiveQueue) {
        var message = publication.message
        // Slices of a receive buffer would keep all of it in memory.
        (message.properties, message.body) = (message.properties.detached(), message.body.detached())
        let stored = StoredMessage(
            offset: queue.dispatch.end, timestamp: arrivalTime, lifetime: publication.lifetime,
            priority: publication.priority, message: message)
        queue.reader.own[stored.offset] = stored
        exclusiveBytes += message.memoryBytes
        queue.dispatch.extend(to: stored.offset + 1)
        markDue(queue)
    }

    /// Timestamp for new messages: the latest time that no majority of the clocks contradicts. So slow clocks on a
    /// minority cannot make messages expire early. Without new readings, the last result is carried forward.
    var arrivalTime: Int64 {
        if let time = replica.plausibleMilliseconds?.upperBound { knownTime = (time, now) }
        return knownTime.milliseconds + Int64((now - knownTime.at) / 1_000_000)
    }
}

extension QueueMessage {
    /// Approximate memory for a message of an exclusive queue, in bytes.
    var memoryBytes: Int { body.count + properties.count + exchange.count + routingKey.count + 384 }
}
