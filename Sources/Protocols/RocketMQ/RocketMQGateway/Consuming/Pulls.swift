import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastRecords
import HoldfastRocketMQWire

/// The pulls of one session that have no response yet.
struct PullState {
    fileprivate let watches = WatchSet()
    /// Sums of their `Pull.weight`, by signer.
    fileprivate var weights = Tally<Principal>()
    /// Whether the connection has sent a pull.
    fileprivate(set) var hasPulled = false
    /// Whether it has sent one since its last heartbeat.
    var hasPulledRecently = false
}

/// Handles pulls (11, 361) from this node's own log.
final class Pulls {
    /// Maximum number of messages in a response. Clients ask for 32 by default.
    fileprivate static let maximumMessages = 1024
    /// Maximum size of the messages in a response, in bytes. The first message may be larger.
    fileprivate static let maximumBytes = 256 << 10
    private static let maximumWaitMilliseconds: Int64 = 60_000

    private unowned let gateway: RocketMQGateway
    fileprivate let reader: RecordReader
    private let offsets: OffsetCommitter
    fileprivate let rewinds: Rewinds

    init(_ gateway: RocketMQGateway, _ reader: RecordReader, _ offsets: OffsetCommitter, _ rewinds: Rewinds) {
        self.gateway = gateway
        self.reader = reader
        self.offsets = offsets
        self.rewinds = rewinds
    }

    func pull(_ request: Request) throws(RocketMQError) {
        let header = try PullRequest(request.command.fields)
        let session = request.session
        let topic = try RocketMQTopic(header.topic)
        let group = try GroupName.parse(header.group)
        let grant = try request.responder.grantConsuming(topic, group: group)
        let key = try topic.readableKey(header.partition, in: grant.topic.shape)
        let pull = Pull(self, request.responder, header, topic, key, grant, try Self.ownFilter(of: header))
        _ = try pull.filter()
        let quotas = gateway.hub.replica.quotas
        let user = request.permissions.client.principal
        let readers = Rewinds.key(key, group: group, of: request)
        if let readers { rewinds.onPull(header, readers, grant, by: session) }
        if header.flags.contains(.commitsOffset), header.commitOffset >= 0, !grant.group.mayHaveStaleOffsets(in: key),
            readers.map({ rewinds.allowsCommit(of: header.commitOffset, $0, grant, by: session) }) != false
        {
            offsets.commit(header.commitOffset, of: key, with: grant, isExplicit: false, delay: session.link.delay)
        }
        guard quotas.refusal(pull.weight, of: .pulls, for: user) == nil,
            session.pulling.weights.total + pull.weight <= quotas.limits[.pulls] / 10
        else { throw .unavailable("too many pulls are waiting on this node") }
        count(pull.weight, for: user, in: session)
        session.pulling.hasPulled = true
        session.pulling.hasPulledRecently = true
        let wait = header.flags.contains(.suspends) ? min(header.suspendMilliseconds, Self.maximumWaitMilliseconds) : 0
        let deadline = gateway.hub.now + .milliseconds(wait)
        guard let readers else { return pull.start(deadline: deadline) }
        if rewinds.lacksReturnAddress(readers, grant, session) {
            let reason = "C++ push consumers would lose failed messages, because this node advertises no IPv4 address"
            gateway.consumers.warn("group \(group) cannot receive messages: \(reason)")
            session.link.note(.refused, reason: reason)
            return rewinds.pause { pull.fail(.unavailable(reason)) }
        }
        pull.rewindable = (readers, header.offset)
        rewinds.check(header, of: topic, readers, grant, by: session) { result in
            switch result {
            case .success(nil): pull.start(deadline: deadline)
            case .success(let offset?): pull.redirect(to: offset)
            case .failure(let error): pull.fail(RocketMQError(error))
            }
        }
    }

    /// The filter that the pull itself brings; nil if the subscription of the heartbeat counts.
    private static func ownFilter(of header: PullRequest) throws(RocketMQError) -> MessageFilter? {
        guard ["TAG", "SQL92", ""].contains(header.expressionType), !header.flags.contains(.hasClassFilter) else {
            throw .unsupportedFilter
        }
        guard header.flags.contains(.hasSubscription) else { return nil }
        return try MessageFilter(type: header.expressionType, header.subscription ?? "*")
    }

    func onEnd(_ session: RocketMQSession) {
        gateway.hub.longPolls.cancel(session.pulling.watches)
        let weights = session.pulling.weights
        for user in weights.owners { count(-weights[user], for: user, in: session) }
    }

    /// Sum of `Pull.weight` over all sessions.
    var weight: Int { gateway.hub.replica.quotas.use(of: .pulls, by: .cluster).total }

    fileprivate func count(_ weight: Int, for user: Principal, in session: RocketMQSession) {
        gateway.hub.replica.quotas.add(weight, of: .pulls, for: user)
        session.pulling.weights.add(weight, to: user)
    }
}

/// One pull, until its response.
private final class Pull: LongPollRequest {
    /// Amount of `Resource.pulls`: 1, and more for a long filter.
    let weight: Int
    /// Key of the partition in `Rewinds`, and the offset at which this pull started; nil unless `Rewinds` tracks the
    /// consumer.
    var rewindable: (readers: Rewinds.Key, start: Int64)?

    private let pulls: Pulls
    private let responder: Responder
    /// Grant of the pull's signer. A later request on the connection may have another signer.
    private let grant: ConsumerGrant
    private let group: ByteString
    private let topic: RocketMQTopic
    private let key: PartitionKey
    private let ownFilter: MessageFilter?
    private let subscriptionVersion: Int64
    private let namesSQL: Bool
    private var limits: RecordCursor.Limits
    /// Next offset to read. It passes the records that the filter refuses.
    private var offset: Int64
    private var hasSkipped = false
    private var deadline = Instant.zero

    init(
        _ pulls: Pulls, _ responder: Responder, _ header: PullRequest, _ topic: RocketMQTopic, _ key: PartitionKey,
        _ grant: ConsumerGrant, _ filter: MessageFilter?
    ) {
        self.pulls = pulls
        self.responder = responder
        self.topic = topic
        self.key = key
        group = header.group
        offset = header.offset
        self.grant = grant
        ownFilter = filter
        subscriptionVersion = header.subscriptionVersion
        namesSQL = header.expressionType == "SQL92"
        weight = 1 + (header.subscription?.count ?? 0) / 128
        limits = RecordCursor.Limits(
            count: min(max(Int(header.maxMessages), 1), Pulls.maximumMessages),
            bytes: min(Int(header.maxBytes ?? .max), Pulls.maximumBytes))
    }

    private var session: RocketMQSession { responder.session }
    private var partition: PartitionState? { grant.topic.partition(key.partition) }

    /// The filter that counts now. If the connection's heartbeat is missing or older than the pull, all messages pass:
    /// clients filter by tag again, but cannot get back what the node has skipped.
    /// Clients do not run SQL filters, so such a pull fails until the heartbeat has come.
    func filter() throws(RocketMQError) -> MessageFilter {
        if let ownFilter, ownFilter.matchesAll { return ownFilter }
        let known = session.registration?.groups[group]?.filters[topic.name]
        var sql: MessageFilter?
        if case .success(let filter) = known?.parsed, filter.language == .sql92 { sql = filter }
        // Go names the language of its filter only in the heartbeat.
        if let sql, sql.expression == ownFilter?.expression { return sql }
        if let ownFilter { return ownFilter }
        if let known, known.version >= subscriptionVersion { return try known.parsed.get() }
        guard namesSQL || sql != nil else { return .all }
        throw RocketMQError(
            known == nil ? .subscriptionNotExist : .subscriptionNotLatest,
            "no heartbeat has provided the consumer's SQL92 filter yet")
    }

    func start(deadline: Instant) {
        self.deadline = deadline
        if offset < 0 { return findGroupOffset() }
        if grant.group.mayHaveStaleOffsets(in: key) { checkFirstPull() } else { begin() }
    }

    private func begin() { if offset > partition?.endOffset ?? .max { checkOffset() } else { advance() } }

    /// The group has read a deleted topic with this name, so it must begin at the log start. The response
    /// `pullOffsetMoved` (code 21) makes the consumer forget its old offset.
    private func checkFirstPull() {
        find(offset <= partition?.logStartOffset ?? 0 ? .firstPull : .committed) { [self] result in
            switch result {
            case .success(nil): respondWithLogStart()
            case .success: begin()
            case .failure(let error): fail(RocketMQError(error))
            }
        }
    }

    /// Makes the consumer pull at another offset. The offsets in between do not count as served.
    func redirect(to other: Int64) {
        offset = other
        rewindable = nil
        respond(.pullRetryImmediately)
    }

    /// A Java orderly consumer pulls at -1 after its query for the offset has failed. Redirect it to the group's
    /// offset, because `pullOffsetMoved` (code 21) would make it commit the log start.
    private func findGroupOffset() {
        find(.committed) { [self] result in
            switch result {
            case .success(let committed):
                offset = committed ?? partition?.logStartOffset ?? 0
                respond(.pullRetryImmediately)
            case .failure(let error): fail(RocketMQError(error))
            }
        }
    }

    /// This node may be behind the node at which the consumer has read before. Only the leader knows the end.
    private func checkOffset() {
        find(.end) { [self] result in
            if let error = result.error, error.isForbidden { return fail(RocketMQError(error)) }
            guard case .success(let end?) = result, offset > end else { return advance() }
            respondWithLogStart()
        }
    }

    private func find(_ kind: FindOffsetCall.Kind, _ completion: @escaping (Result<Int64?, OperationError>) -> Void) {
        let call = FindOffsetCall(kind: kind, topic: topic.storedName, partition: key.partition, group: group)
        let timeout = session.gateway.settings.consumers.queryTimeout
        session.link.hub.proxy.call(
            call, for: grant.permissions, deadline: session.link.hub.now + timeout, completion: completion)
    }

    /// Whether the partition exists, and has nothing to read at `offset`.
    private var isAtEnd: Bool { partition.map { offset >= $0.lastStableOffset } ?? false }

    /// A stopping node leaves the pull without a response. More messages would bring offsets that it cannot pass on.
    private func advance() {
        if session.link.isClosed || session.gateway.isStopping { return }
        guard isAtEnd else { return pulls.reader.schedule(for: session.link) { [self] in read(done: $0) } }
        guard session.link.hub.now < deadline else {
            return respond(hasSkipped ? .pullRetryImmediately : .pullNotFound)
        }
        let query = PollQuery([.init(key, offset: offset)], isReadCommitted: true)
        let longPolls = session.link.hub.longPolls
        longPolls.add(self, to: longPolls.watch(query, for: session.pulling.watches), deadline: deadline)
    }

    func onChange(endWait: () -> Void) {
        if isAtEnd { return }
        endWait()
        advance()
    }

    /// A failover ends the wait, too. The pull then begins another.
    func onExpired(_ watch: PartitionWatch) { advance() }

    private func read(done: @escaping () -> Void) {
        // A cached cursor may still have deleted records.
        guard offset >= partition?.logStartOffset ?? 0 else {
            respondWithLogStart()
            return done()
        }
        do throws(RocketMQError) {
            guard grant.permissions.view.hasTopic(key.topic) else { throw .unknown(topic) }
            // The rules may have changed while the pull has waited.
            if let error = grant.refusal(onTopic: key.topic) { throw RocketMQError(.refused(error)) }
            limits.filter = try filter()
            limits.firstBytes = session.responseRoom
            limits.bytes = min(limits.bytes, limits.firstBytes)
        } catch {
            fail(error)
            return done()
        }
        pulls.reader.read(key, from: offset, limits, with: grant.topic, connection: session.number) {
            [self] result in
            switch result {
            case .success where !grant.group.isValid: fail(RocketMQError(.refused(.notAllowed(.group))))
            case .success(let (step, next)): onRead(step, nextOffset: next)
            case .failure(.refused(.offsetOutOfRange)): respondWithLogStart()
            case .failure(let error): fail(RocketMQError(error))
            }
            done()
        }
    }

    private func onRead(_ step: RecordCursor.Step, nextOffset: Int64) {
        let records = step.records
        hasSkipped = hasSkipped || nextOffset > offset
        offset = nextOffset
        // If the read has returned no messages before the partition's end, respond with `pullRetryImmediately`. That
        // bounds the work of one pull, and lets the consumer commit past the filtered messages. A client with too much
        // unread output does not spin, because it sees this response only after it has read the earlier ones.
        if records.isEmpty { return isAtEnd ? advance() : respond(.pullRetryImmediately) }
        let encoder = MessageEncoder(topic, key, session.storeHost)
        var writer = ByteWriter(capacity: records.reduce(0) { $0 + 320 + ($1.value?.count ?? 0) })
        for record in records { encoder.append(record, zlibBody: step.zlibBodies[record.offset], to: &writer) }
        session.gateway.traffic.countOut(Int64(records.count), bytes: writer.count, topic: key.topic)
        session.gateway.meter.count(
            .delivered, topic: key.topic, group: group, messages: records.count, bytes: writer.count)
        grant.topic.charge(bytes: writer.count)
        respond(.success, body: writer.finish())
    }

    private func respondWithLogStart() {
        offset = partition?.logStartOffset ?? 0
        respond(.pullOffsetMoved)
    }

    private func respond(_ code: ResponseCode, body: ByteSlice = .empty) {
        let partition = partition
        let header = PullResponse(
            nextOffset: offset, minOffset: partition?.logStartOffset ?? 0,
            maxOffset: max(partition?.lastStableOffset ?? 0, offset))
        if let (readers, start) = rewindable { pulls.rewinds.onServed(readers, to: session, from: start, next: offset) }
        if end() { responder.respond(code, fields: header.fields, body: body) }
    }

    func fail(_ error: RocketMQError) { if end() { responder.fail(error) } }

    /// Returns false if the connection has ended, which has ended its pulls.
    private func end() -> Bool {
        if session.link.isClosed { return false }
        pulls.count(-weight, for: grant.permissions.client.principal, in: session)
        return true
    }
}
