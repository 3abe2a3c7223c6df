import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords
import HoldfastRocketMQWire

/// Finds messages by their id or by a key, in this node's log.
final class MessageFinder {
    private unowned let gateway: RocketMQGateway

    private let queue: AdminQueue
    /// Searches by key have a queue of their own, because each may take seconds.
    private let searches: AdminQueue

    init(_ gateway: RocketMQGateway, _ queue: AdminQueue) {
        self.gateway = gateway
        self.queue = queue
        searches = AdminQueue(gateway, concurrency: 2, timeout: .seconds(8))
    }

    /// Handles the request for the message with a locator (33).
    func view(_ request: Request) throws(RocketMQError) {
        let locator = Locator(rawValue: try request.command.fields.required("offset"))
        try queue.run(request, reading: locator?.key.topic) { [unowned self] job throws(RocketMQError) in
            try read(locator, job) { job.respond(messages: $0, with: $1) }
        }
    }

    /// Reads and encodes one message with the job's rights. A failure ends the job. The default host is the master.
    func read(
        _ locator: Locator?, host: MessageHost? = nil, _ job: AdminJob,
        then use: @escaping (_ message: ByteSlice, Grant) -> Void
    ) throws(RocketMQError) {
        let missing = RocketMQError(.systemError, "no message has this id; find a delayed or half message by its key")
        guard let locator, job.rights.view.hasNamedTopic(locator.key.topic) else { throw missing }
        // Locators are easy to guess, so the refusal must not name the topic.
        guard let grant = job.rights.grant(.read, onTopic: locator.key.topic) else {
            throw RocketMQError(.noPermission, job.rights.lack(of: "read", on: "the message's topic"))
        }
        guard let partition = grant.partition(locator.key.partition), let topic = RocketMQTopic(storedName: grant.name)
        else { throw missing }
        let key = try topic.readableKey(Int32(locator.key.partition), in: grant.shape)
        let offset = locator.offset(near: partition.endOffset)
        let session = job.responder.session
        guard offset >= partition.logStartOffset else { throw missing }
        let host = host ?? gateway.admin.cluster.masterHost(for: session)
        let reader = gateway.consumers.reader
        reader.schedule(for: session.link, outlivesLink: true) { done in
            reader.read(key, from: offset, .init(), with: grant, connection: session.number) { result in
                done()
                guard case .success(let (records, _)) = result, let record = records.first, record.offset == offset
                else { return job.fail(result.error.map { RocketMQError($0) } ?? missing) }
                var writer = ByteWriter()
                MessageEncoder(topic, key, host).append(record, to: &writer)
                use(writer.finish(), grant)
            }
        }
    }

    /// Handles the request for the messages with a key, or with a `UNIQ_KEY` (12).
    ///
    /// Tools send it to each broker name, and join the results. Of two nodes only one searches, or each message would
    /// appear twice.
    func search(_ request: Request) throws(RocketMQError) {
        let topic = try RocketMQTopic(try TopicRequest(request.command.fields).topic)
        try request.require(.read, topic)
        let query = try KeyQuery(request.command.fields)
        if let other = gateway.routes.otherSearcher(of: topic, for: request.rights) {
            throw RocketMQError(.queryNotFound, "only one node searches by key; it is at \(other)")
        }
        let number = request.rights.view.topicNumber(named: topic.storedName)
        try searches.run(request, reading: number) { [unowned self] job throws(RocketMQError) in
            let grant = try job.responder.grant(.read, topic)
            let stored = try topic.readableState(in: job.rights.view)
            guard let (locator, host) = query.offsetID(inTopic: stored.number) else {
                return KeySearch(gateway, query, topic, grant, job).start(in: stored)
            }
            // Java keeps a result only if its id equals the key, and the host is a part of that id.
            try read(locator, host: host, job) { job.respond(found: $0, with: $1) }
        }
    }
}

extension AdminJob {
    /// Responds with messages, and charges them. The rules may have changed while they were read.
    fileprivate func respond(fields: HeaderFields = [:], messages: ByteSlice, with grant: Grant) {
        guard grant.isValid else { return fail(RocketMQError(.refused(.notAllowed(.topic)))) }
        grant.charge(bytes: messages.count)
        respond(fields: fields, body: messages)
    }

    /// Responds to a search by key.
    fileprivate func respond(found messages: ByteSlice, with grant: Grant) {
        let now = responder.session.link.hub.agreedMilliseconds
        let fields: HeaderFields = ["indexLastUpdateTimestamp": now, "indexLastUpdatePhyoffset": 0]
        respond(fields: fields, messages: messages, with: grant)
    }
}

private struct KeyQuery: Sendable {
    /// Maximum number of messages in a response, as in RocketMQ.
    private static let maximumCount = 64

    let key: [UInt8]
    let isUniqueKey: Bool
    let count: Int
    /// Earliest time of a message, in milliseconds since 1970.
    let begin: Int64
    /// Latest time of a message, in milliseconds since 1970.
    let end: Int64

    init(_ fields: HeaderFields) throws(RocketMQError) {
        key = try fields.required("key", as: ByteSlice.self).array
        isUniqueKey = try fields.optional("_UNIQUE_KEY_QUERY") ?? false
        count = min(max(try fields.required("maxNum"), 1), Self.maximumCount)
        begin = max(try fields.required("beginTimestamp"), 0)
        end = try fields.required("endTimestamp")
    }

    /// The parts of the key if it is an offset id in this topic. The dashboard searches by that id for a message
    /// without `UNIQ_KEY`. A client's `UNIQ_KEY` has the same length, but its process id makes the port too large.
    func offsetID(inTopic topic: UInt32) -> (locator: Locator, host: MessageHost)? {
        guard isUniqueKey, let id = OffsetMessageID(field: ByteSlice(key)), id.host.port <= UInt16.max,
            let locator = Locator(rawValue: id.locator), locator.key.topic == topic
        else { return nil }
        return (locator, id.host)
    }

    /// A record's key has the message's keys, with spaces between them.
    func matches(_ record: Record) -> Bool {
        let value = isUniqueKey ? record.headers.last { $0.name == "UNIQ_KEY" }?.value : record.key
        guard let value, max(record.timestamp, 0) >= begin, record.timestamp <= end else { return false }
        return value.withUnsafeBytes { bytes in
            bytes.elementsEqual(key)
                || bytes.lazy.split(separator: UInt8(ascii: " ")).contains { $0.elementsEqual(key) }
        }
    }
}

/// One search by key. There is no index, so it reads the partitions backwards, a part of each in turn. It ends when it
/// has enough messages, has used its budget, or has reached its deadline.
private final class KeySearch {
    /// Maximum size of the messages in a response, in bytes. The first message may be larger.
    private static let maximumResponseBytes = 8 << 20

    private let replica: Replica
    private let clock: any Clock
    private let partitionOperations: PartitionOperations
    private let query: KeyQuery
    private let topic: RocketMQTopic
    private let grant: Grant
    private let job: AdminJob
    private let host: MessageHost
    /// The partitions with the offsets that were not searched yet.
    private var remainders = Deque<(key: PartitionKey, offsets: Range<Int64>)>()
    /// Bytes that may still be decoded.
    private var budget: Int
    private var output = ByteWriter()
    private var count = 0
    private var hasUnreadableParts = false
    /// Whether the bucket has failed. The search may then succeed later.
    private var lacksPacks = false

    init(_ gateway: RocketMQGateway, _ query: KeyQuery, _ topic: RocketMQTopic, _ grant: Grant, _ job: AdminJob) {
        replica = gateway.hub.replica
        clock = gateway.hub.node.clock
        partitionOperations = gateway.hub.partitions
        self.query = query
        self.topic = topic
        self.grant = grant
        self.job = job
        host = gateway.admin.cluster.masterHost(for: job.responder.session)
        budget = gateway.settings.maximumSearchBytes
    }

    /// Narrows each partition to the query's times. The end time helps only with `LogAppendTime`, whose times ascend.
    func start(in stored: Topic) {
        let hasUpperBound = query.end < .max && stored.settings.usesLogAppendTime
        forEachInTurn(Array(stored.partitions.enumerated())[...]) { [self] partition, next in
            let key = PartitionKey(topic: stored.number, partition: UInt32(partition.offset))
            var lower = partition.element.logStartOffset
            var upper = partition.element.lastStableOffset
            let add = { [self] in
                if lower < upper { remainders.append((key, lower..<upper)) }
                next()
            }
            if query.begin == 0 && !hasUpperBound || clock.now >= job.deadline { return add() }
            // After an error, the range stays wide. The first read of it reports a lost right.
            partitionOperations.searchIndex(of: key, reaching: query.begin, from: lower, with: grant) { [self] result in
                if case .success(nil) = result { return next() }
                if case .success(let range?) = result { lower = max(lower, range.baseOffset) }
                guard hasUpperBound else { return add() }
                partitionOperations.searchIndex(of: key, reaching: query.end + 1, from: lower, with: grant) { result in
                    if case .success(let range?) = result { upper = min(upper, range.nextOffset) }
                    add()
                }
            }
        } then: { [self] in
            proceed()
        }
    }

    private func proceed() {
        while count < query.count, budget > 0, clock.now < job.deadline, job.responder.session.link.isOpen,
            let (key, wanted) = remainders.popFirst()
        {
            let offsets = wanted.clamped(to: (grant.partition(key.partition)?.logStartOffset ?? .max)..<Int64.max)
            if offsets.isEmpty { continue }
            return partitionOperations.browseBackwards(key, offsets, with: grant) { [self] result in
                if let error = result.error, error.isForbidden { return job.fail(RocketMQError(error)) }
                let batches: BrowsedBatches? = if case .success(let batches) = result { batches } else { nil }
                let transactions = grant.partition(key.partition)?.transactions
                if batches == nil, let partition = grant.partition(key.partition), !partition.packs.isEmpty {
                    lacksPacks = lacksPacks || offsets.lowerBound < partition.localStartOffset
                }
                let scan = KeyScan(
                    query: query, encoder: MessageEncoder(topic, key, host), rest: offsets,
                    wanted: query.count - count, budget: budget)
                // A failed read also goes to the worker thread, so that repeated failures do not deepen the stack.
                replica.compute({ scan.advanced(over: batches, transactions) }, merge)
            }
        }
        if count > 0 { return job.respond(found: output.finish(), with: grant) }
        if lacksPacks { return job.fail(RocketMQError(OperationError.unreadable)) }
        let part = !remainders.isEmpty ? "newest messages" : hasUnreadableParts ? "readable messages" : "messages"
        job.fail(RocketMQError(.queryNotFound, "none of the \(part) in that time has the key"))
    }

    private func merge(_ scan: KeyScan) {
        budget = scan.budget
        hasUnreadableParts = hasUnreadableParts || scan.hasUnreadableParts
        if !scan.rest.isEmpty { remainders.append((scan.encoder.key, scan.rest)) }
        for message in scan.found where count == 0 || output.count + message.encodedSize <= Self.maximumResponseBytes {
            message.encode(into: &output)
            count += 1
        }
        proceed()
    }
}

/// One step of a `KeySearch`, for a worker thread.
private struct KeyScan: Sendable {
    /// Decoded bytes after which a step ends, so that other work gets the thread.
    private static let stepBytes = 8 << 20
    /// Minimum cost of a step, in bytes, so that the budget also bounds the number of reads.
    private static let readCost = 4 << 10
    /// Maximum size of the headers that are decoded, in bytes. The largest list of properties fits.
    private static let maximumHeaderBytes = 128 << 10

    let query: KeyQuery
    let encoder: MessageEncoder
    /// Offsets that were not searched yet.
    var rest: Range<Int64>
    let wanted: Int
    var budget: Int
    /// The matching messages, newest first.
    var found: [StoredMessage] = []
    var hasUnreadableParts = false

    func advanced(over batches: BrowsedBatches?, _ transactions: PartitionTransactions?) -> KeyScan {
        var scan = self
        scan.budget -= Self.readCost
        guard let batches, let transactions, let read = batches.split(hidingAbortedOf: transactions) else {
            scan.hasUnreadableParts = true
            scan.pass(from: batches?.offsets.lowerBound ?? rest.lowerBound)
            return scan
        }
        for batch in read.all.reversed() where batch.header.baseOffset < rest.upperBound {
            if scan.found.count == wanted || scan.budget <= max(budget - Self.stepBytes, 0) { return scan }
            scan.budget -= batch.bytes.count
            do { if read.isVisible(batch) { try scan.take(batch) } } catch {
                scan.budget -= StoredBatch.failureCost
                scan.hasUnreadableParts = true
            }
            scan.pass(from: batch.header.baseOffset)
        }
        scan.pass(from: batches.offsets.lowerBound)
        return scan
    }

    /// Marks the offsets from `offset` on as searched.
    private mutating func pass(from offset: Int64) {
        rest = rest.lowerBound..<max(min(rest.upperBound, offset), rest.lowerBound)
    }

    private mutating func take(_ batch: StoredBatch) throws {
        var records = try batch.records()
        if batch.isCompressed { budget -= records.body.count }
        records.maximumHeaderBytes = Self.maximumHeaderBytes
        var matches = Deque<Record>()
        while let record = try records.next() {
            guard rest.contains(record.offset), query.matches(record) else { continue }
            matches.append(record)
            if matches.count > wanted - found.count { matches.removeFirst() }
        }
        found += matches.reversed().map(encoder.message)
    }
}
