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

    /// Handles the request for the message with a locator (33). A `Locator` packs topic, partition and offset into one
    /// number, which takes the place of RocketMQ's commit log offset.
    func view(_ request: Request) throws(RocketMQError) {
        let locator = Locator(rawValue: try request.command.fields.required("offset"))
        try queue.run(request, reading: locator?.key.topic) { [unowned self] job throws(RocketMQError) in
            try read(locator, job) { job.respond(messages: $0, with: $1) }
        }
    }

    /// Reads and encodes one message with the job's permissions. A failure ends the job. The default host is the
    /// master.
    func read(
        _ locator: Locator?, host: MessageHost? = nil, _ job: AdminJob,
        then use: @escaping (_ message: ByteSlice, Grant) -> Void
    ) throws(RocketMQError) {
        let missing = RocketMQError(.systemError, "no message has this id; find a delayed or half message by its key")
        guard let locator, job.permissions.view.hasNamedTopic(locator.key.topic) else { throw missing }
        // Locators are easy to guess, so the refusal must not name the topic.
        guard let grant = job.permissions.grant(.read, onTopic: locator.key.topic) else {
            throw RocketMQError(.noPermission, job.permissions.lack(of: "read", on: "the message's topic"))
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
                guard case .success(let (step, _)) = result, let record = step.records.first, record.offset == offset
                else { return job.fail(result.error.map { RocketMQError($0) } ?? missing) }
                var writer = ByteWriter()
                MessageEncoder(topic, key, host).append(record, to: &writer)
                use(writer.finish(), grant)
            }
        }
    }

    /// Handles the request for the messages with a key, or with a `UNIQ_KEY` (12).
    ///
    /// Tools send it to each broker name, and join the results. If a topic's route has two broker names, only one of
    /// the two nodes searches, or each message would appear twice.
    func search(_ request: Request) throws(RocketMQError) {
        let topic = try RocketMQTopic(try TopicRequest(request.command.fields).topic)
        try request.require(.read, topic)
        let host = gateway.admin.cluster.masterHost(for: request.session)
        let query = try KeyQuery(request.command.fields, topic, host)
        if let other = gateway.routes.otherSearcher(of: topic, for: request.permissions) {
            throw RocketMQError(.queryNotFound, "only one node searches by key; it is at \(other)")
        }
        let number = request.permissions.view.topicNumber(named: topic.storedName)
        try searches.run(request, reading: number) { [unowned self] job throws(RocketMQError) in
            let grant = try job.responder.grant(.read, topic)
            let stored = try topic.readableState(in: job.permissions.view)
            guard let (locator, host) = query.offsetID(inTopic: stored.number) else {
                return KeyResponse(gateway, query, in: stored, grant, job).fill()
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

private struct KeyQuery: SearchQuery {
    /// Maximum number of messages in a response, as in RocketMQ.
    private static let maximumCount = 64
    /// Maximum size of the headers that are decoded, in bytes. The largest list of properties fits.
    private static let maximumHeaderBytes = 128 << 10

    let key: [UInt8]
    let isUniqueKey: Bool
    let topic: RocketMQTopic
    let host: MessageHost
    var scope: SearchScope

    init(_ fields: HeaderFields, _ topic: RocketMQTopic, _ host: MessageHost) throws(RocketMQError) {
        self.topic = topic
        self.host = host
        key = try fields.required("key", as: ByteSlice.self).array
        isUniqueKey = try fields.optional("_UNIQUE_KEY_QUERY") ?? false
        scope = SearchScope(limit: min(max(try fields.required("maxNum"), 1), Self.maximumCount))
        let begin: Int64 = try fields.required("beginTimestamp")
        scope.begin = begin > 0 ? begin : nil
        scope.end = try fields.required("endTimestamp")
        scope.hidesAborted = true
    }

    /// The parts of the key if it is an offset id in this topic. The dashboard searches by that id for a message
    /// without `UNIQ_KEY`. A client's `UNIQ_KEY` has the same length, but its process id makes the port too large.
    func offsetID(inTopic topic: UInt32) -> (locator: Locator, host: MessageHost)? {
        guard isUniqueKey, let id = OffsetMessageID(field: ByteSlice(key)), id.host.port <= UInt16.max,
            let locator = Locator(rawValue: id.locator), locator.key.topic == topic
        else { return nil }
        return (locator, id.host)
    }

    private func record(_ candidate: SearchCandidate) -> Record {
        candidate.decoded(maximumHeaderBytes: Self.maximumHeaderBytes) ?? candidate.record
    }

    func message(_ match: SearchCandidate, in key: PartitionKey, _: PartitionTransactions) -> StoredMessage {
        MessageEncoder(topic, key, host).message(record(match))
    }

    /// A record's key has the message's keys, with spaces between them.
    func matches(_ candidate: SearchCandidate) -> Bool {
        let value = isUniqueKey ? record(candidate).headers.last { $0.name == "UNIQ_KEY" }?.value : candidate.record.key
        guard let value else { return false }
        return value.withUnsafeBytes { bytes in
            bytes.elementsEqual(key)
                || bytes.lazy.split(separator: UInt8(ascii: " ")).contains { $0.elementsEqual(key) }
        }
    }
}

/// The response to a search by key. RocketMQ's tools cannot ask for a next page. So this repeats the `MessageSearch`
/// until it has enough messages, has used its budget, or has reached its deadline.
private final class KeyResponse {
    /// Maximum size of the messages, in bytes. The first message may be larger.
    private static let maximumBytes = 8 << 20

    private let replica: Replica
    private let clock: any Clock
    private let grant: Grant
    private let job: AdminJob
    /// Query for the messages that are still wanted.
    private var query: KeyQuery
    private var unsearched: [SearchRange]
    /// Bytes that may still be decoded.
    private var budget: Int
    private var output = ByteWriter()
    private var hasUnreadableParts = false
    /// Whether the bucket has failed. The search may then succeed later.
    private var lacksRemoteSegments = false

    init(_ gateway: RocketMQGateway, _ query: KeyQuery, in topic: Topic, _ grant: Grant, _ job: AdminJob) {
        replica = gateway.hub.replica
        clock = gateway.hub.node.clock
        self.query = query
        self.grant = grant
        self.job = job
        budget = gateway.settings.maximumSearchBytes
        unsearched = topic.partitions.enumerated().compactMap { number, state -> SearchRange? in
            let key = PartitionKey(topic: topic.number, partition: UInt32(number))
            return state.logStartOffset < state.lastStableOffset
                ? (key, state.logStartOffset..<state.lastStableOffset) : nil
        }
    }

    private func isAwaited() -> Bool { clock.now < job.deadline && job.responder.session.link.isOpen }

    func fill() {
        guard query.scope.limit > 0, budget > 0, !unsearched.isEmpty, isAwaited() else { return send() }
        let ranges = Array(unsearched.prefix(SearchScope.maximumPartitions))
        unsearched.removeFirst(ranges.count)
        query.scope.budget = min(query.scope.budget, budget)
        MessageSearch(replica, query, ranges, with: grant, while: isAwaited) { [self] result in
            switch result {
            case .success(let page): add(page, of: ranges)
            case .failure(let error): job.fail(RocketMQError(.refused(error)))
            }
        }.run()
    }

    private func add(_ page: SearchResult<StoredMessage>, of ranges: [SearchRange]) {
        budget -= page.decodedBytes
        if page.skipped > 0 { hasUnreadableParts = true }
        for ((key, _), rest) in zip(ranges, page.remainders) where !rest.offsets.isEmpty {
            guard rest.hasFailed else {
                unsearched.append((key, rest.offsets))
                continue
            }
            hasUnreadableParts = true
            guard let partition = grant.partition(key.partition), !partition.remoteSegments.isEmpty else { continue }
            if rest.offsets.lowerBound < partition.localStartOffset { lacksRemoteSegments = true }
        }
        for message in page.messages where output.count == 0 || output.count + message.encodedSize <= Self.maximumBytes
        {
            message.encode(into: &output)
            query.scope.limit -= 1
        }
        // A search can end inside its call, so the next one begins in a later turn.
        replica.compute({}) { [self] in fill() }
    }

    private func send() {
        if output.count > 0 { return job.respond(found: output.finish(), with: grant) }
        if lacksRemoteSegments { return job.fail(RocketMQError(OperationError.unreadable)) }
        let part = !unsearched.isEmpty ? "newest messages" : hasUnreadableParts ? "readable messages" : "messages"
        job.fail(RocketMQError(.queryNotFound, "none of the \(part) in that time range has the key"))
    }
}
