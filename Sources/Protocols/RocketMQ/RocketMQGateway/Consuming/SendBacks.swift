import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastRecords
import HoldfastRocketMQWire

/// Handles send-backs (36): it copies a message that a consumer has failed on to the group's retry topic, with a
/// delay, or to its dead letters.
///
/// The node never gives up a send-back, even if the connection ends, and holds back its user's later offsets. C++
/// clients commit past a message whose send-back has failed or timed out; see `Rewinds`.
final class SendBacks {
    private final class SendBack {
        let header: SendBackRequest
        let locator: Locator
        let responder: Responder
        let permissions: Permissions
        /// Ends this send-back's hold on the group's offset commits (`OffsetCommitter.hold`).
        let releaseOffsets: () -> Void
        /// Whether this node has applied all that was committed when the request came.
        var hasCaughtUp = false
        /// Whether the retry topic has refused the copy.
        var mustDeadLetter = false
        /// Key of the partition in `Rewinds`; nil unless the client is C++, which commits past the message even after
        /// an error.
        var readers: Rewinds.Key?
        var reservation: Reservation?

        init(_ header: SendBackRequest, _ locator: Locator, _ responder: Responder, release: @escaping () -> Void) {
            self.header = header
            self.locator = locator
            self.responder = responder
            permissions = responder.session.link.permissions
            releaseOffsets = release
        }
    }

    /// Number of retries of a message, if the consumer names none.
    private static let defaultRetries: Int32 = 16
    /// Memory that a send-back counts as, without its copy, in bytes.
    private static let requestBytes = 1 << 10
    /// No further original is read while the copies in flight to the leader total this many bytes.
    private static let maximumCopyBytes = 16 << 20
    private static let resumedPerTick = 1000

    private unowned let gateway: RocketMQGateway
    private let replica: Replica
    private let proxy: LeaderProxy
    private let delays: DelayOperations
    private let rateQuotas: RateQuotas
    private let reader: RecordReader
    private let committer: OffsetCommitter
    /// Number of send-backs that have not ended.
    private(set) var count = 0
    private var copyBytes = 0
    /// Send-backs that begin again at a later tick.
    private var paused = Deque<SendBack>()

    init(_ gateway: RocketMQGateway, _ reader: RecordReader, _ committer: OffsetCommitter) {
        self.gateway = gateway
        replica = gateway.hub.replica
        proxy = gateway.hub.proxy
        delays = gateway.hub.delays
        rateQuotas = gateway.hub.rateQuotas
        self.reader = reader
        self.committer = committer
    }

    func sendBack(_ request: Request) throws(RocketMQError) {
        var header = try SendBackRequest(request.command.fields)
        header.originMessageID = nil
        header.originTopic = nil
        let group = try GroupName.parse(header.group)
        guard let locator = Locator(rawValue: header.locator) else { throw .missingOriginal }
        let readers = Rewinds.key(locator.key, group: group, of: request)
        let user = request.permissions.client.principal
        let responder: Responder
        do throws(RocketMQError) {
            try request.require(.read, group: group)
            if let error = replica.quotas.refusal(1, of: .sendBacks, for: user) {
                throw RocketMQError(.refused(error))
            }
            responder = try request.responder.holding(Self.requestBytes)
        } catch {
            onFailed(locator, group: group, readers, error)
            throw error
        }
        count += 1
        let sendBack = SendBack(header, locator, responder, release: committer.hold(group: group, of: user))
        sendBack.readers = readers
        sendBack.reservation = replica.quotas.charge(1, of: .sendBacks, for: user)
        begin(sendBack)
    }

    /// Topic in which to store a send. A consumer may send its own copy of a failed message to the retry topic, with
    /// the failure already counted in `reconsumeTimes`. That copy goes to the dead letters if it exceeds the retry
    /// limit. It also does if the group has locks, because an orderly consumer sends a copy only after its last
    /// attempt.
    func destination(of header: SendRequest, to topic: RocketMQTopic, for permissions: Permissions) -> RocketMQTopic {
        guard topic.holdsRetries, let group = topic.group, header.reconsumeTimes > 0,
            header.reconsumeTimes > Self.retries(header.maxReconsumeTimes)
                || permissions.view.locks(ofGroup: group) != nil
        else { return topic }
        return RocketMQTopic(deadLettersOf: group)
    }

    private static func retries(_ requested: Int32?) -> Int32 {
        requested.flatMap { $0 < 0 ? nil : $0 } ?? defaultRetries
    }

    // MARK: Reading the original

    /// Whether the rate quota of the consumer's user is used up. The consumer may have gone.
    private func mustWait(_ sendBack: SendBack) -> Bool {
        rateQuotas.isUsedUp(.producerByteRate, of: sendBack.permissions.client.user)
    }

    private func begin(_ sendBack: SendBack) {
        if mustWait(sendBack) { return paused.append(sendBack) }
        reader.schedule(for: sendBack.responder.session.link, outlivesLink: true) { [unowned self] done in
            guard copyBytes < Self.maximumCopyBytes else {
                paused.append(sendBack)
                return done()
            }
            guard let (topic, offset, grant) = locate(sendBack) else { return done() }
            // Its own cursor keeps a send-back from replacing that of the connection's pulls.
            let connection = ~sendBack.responder.session.number
            reader.read(sendBack.locator.key, from: offset, .init(), with: grant, connection: connection) {
                [unowned self] result in
                switch result {
                case .success(let (step, _)) where step.records.first?.offset == offset:
                    store(step.records[0], of: topic, sendBack)
                case .failure(.unreadable): paused.append(sendBack)
                // The client must keep its message, so a lost permission must not pass for a missing original.
                case .failure(let error) where error.isForbidden: end(sendBack, RocketMQError(error))
                default: end(sendBack, .missingOriginal)
                }
                done()
            }
        }
    }

    /// Finds the original. If it returns nil, the send-back has ended or begins again later.
    private func locate(_ sendBack: SendBack) -> (topic: RocketMQTopic, offset: Int64, grant: Grant)? {
        let key = sendBack.locator.key
        let group = sendBack.header.group
        // A forged locator may name a queue, also an internal one.
        if sendBack.permissions.view.hasNamedTopic(key.topic) {
            guard let grant = sendBack.permissions.grant(.read, onTopic: key.topic),
                !sendBack.permissions.mustRefuse(.read, .group, group)
            else {
                end(sendBack, RocketMQError(.noPermission, "the client may not read the message's topic or the group"))
                return nil
            }
            let offset = gateway.topics.offset(at: sendBack.locator, group: group)
            if let topic = RocketMQTopic(storedName: grant.name), grant.shape?.isQueue == false,
                let partition = grant.partition(key.partition),
                (partition.logStartOffset..<partition.lastStableOffset).contains(offset)
            {
                return (topic, offset, grant)
            }
        }
        if sendBack.hasCaughtUp {
            end(sendBack, .missingOriginal)
        } else {
            // The consumer may have pulled the message from a node that is ahead of this one.
            gateway.topics.catchUp(deadline: .distantFuture) { [unowned self] error in
                sendBack.hasCaughtUp = error == nil
                paused.append(sendBack)
            }
        }
        return nil
    }

    // MARK: Storing the copy

    private func store(_ original: Record, of topic: RocketMQTopic, _ sendBack: SendBack) {
        let header = sendBack.header
        let retries = MessageEnvelope(of: original, in: topic).retryCount
        let isDead =
            sendBack.mustDeadLetter || header.delayLevel < 0
            || retries >= Self.retries(header.maxReconsumeTimes)
        let target = isDead ? RocketMQTopic(deadLettersOf: header.group) : RocketMQTopic(retriesOf: header.group)
        // The consumer could never read its copy.
        guard let read = sendBack.permissions.grant(.read, .topic, target.storedName) else {
            return end(sendBack, RocketMQError(.noPermission, "the client may not read all sources of \(target.name)"))
        }
        guard let key = target.matching(read.shape)?.key(0) else {
            // Create the target topic. The original is read again afterwards, so that a waiting send-back does not keep
            // it in memory.
            return gateway.topics.create(target, by: sendBack.permissions, deadline: .distantFuture) {
                [unowned self] result in
                guard case .failure(let error) = result else { return paused.append(sendBack) }
                onRefused(sendBack, isDead: isDead, error)
            }
        }
        guard let sources = sendBack.permissions.view.missingSources(of: key.topic, forCopyFrom: topic.storedName)
        else {
            return end(sendBack, RocketMQError(.refused(.notAllowed(.topic))))
        }
        guard sources.isEmpty else { return add(sources, to: key.topic, sendBack, isDead: isDead) }
        if mustWait(sendBack) { return paused.append(sendBack) }
        var copy = NewRecord(
            copying: original, of: topic, retryCount: min(retries, .max - 1) + 1,
            at: replica.clusterClock.agreedMilliseconds)
        let id = OffsetMessageID(host: sendBack.responder.session.storeHost, locator: sendBack.locator.rawValue)
        // A producer may have forged these properties, so only those in a retry topic stay.
        let origin: [(ByteString, ByteString)] = [("RETRY_TOPIC", topic.name), ("ORIGIN_MESSAGE_ID", "\(id)")]
        for (name, value) in origin
        where !topic.holdsRetries || !copy.headers.contains(where: { $0.name == name }) {
            copy.headers.removeAll { $0.name == name }
            copy.headers.append(RecordHeader(name: name, value: ByteSlice(value)))
        }
        let level = min(
            header.delayLevel > 0 ? Int(header.delayLevel) : 3 + Int(retries), gateway.settings.delayLevels.count)
        copy.headers.removeAll { $0.name == "DELAY" }
        if !isDead { copy.headers.append(RecordHeader(name: "DELAY", value: ByteSlice(utf8: "\(level)"))) }
        let bytes = copy.headers.reduce(256 + (copy.key?.count ?? 0) + (copy.value?.count ?? 0)) {
            $0 + 64 + $1.name.count + ($1.value?.count ?? 0)
        }
        copyBytes += bytes
        let finish = { [unowned self] (error: OperationError?) in
            copyBytes -= bytes
            onStored(sendBack, isDead: isDead, error)
        }
        // The copy counts as the client's own write. With the node's grant, no later change of the rules drops it.
        let grant = gateway.topics.grantCopying(after: read)
        let payer = sendBack.permissions
        if isDead || !copy.fitsDelayQueue {
            return proxy.append([copy], to: key, with: grant, by: payer, deadline: .distantFuture) {
                finish($0.error)
            }
        }
        let due = DelayOperations.Due.after(gateway.settings.delay(ofLevel: level))
        delays.append(copy, to: key, due: due, with: grant, by: payer, deadline: .distantFuture) {
            finish($0.error)
        }
    }

    /// Records that the target topic has copies from the topics `sources`, so that its readers need permission to read
    /// those, too (`Topic.sources`). The send-back then begins again.
    private func add(_ sources: [ByteString], to topic: UInt32, _ sendBack: SendBack, isDead: Bool) {
        proxy.addSources(sources, to: topic, for: sendBack.permissions, deadline: .distantFuture) {
            [unowned self] error in
            guard let error, error != .refused(.unknownTopic) else { return paused.append(sendBack) }
            // A lost permission is no reason for a dead letter.
            if error.isForbidden { return end(sendBack, RocketMQError(error)) }
            onRefused(sendBack, isDead: isDead, RocketMQError(error))
        }
    }

    private func onStored(_ sendBack: SendBack, isDead: Bool, _ error: OperationError?) {
        switch error {
        // With `notEnoughReplicasAfterAppend`, the copy is committed, although on fewer nodes than its topic requires.
        case nil, .notEnoughReplicasAfterAppend:
            if isDead { gateway.metrics.deadLetters += 1 } else { gateway.metrics.retries += 1 }
            gateway.meter.count(
                .sentBack, topic: sendBack.locator.key.topic, group: sendBack.header.group, messages: 1, bytes: 0)
            end(sendBack, nil)
        // The target was deleted. The next attempt creates it again.
        case .unknownTopic, .refused(.unknownPartition): paused.append(sendBack)
        case let error?: onRefused(sendBack, isDead: isDead, RocketMQError(error))
        }
    }

    /// A copy that the retry topic can never take becomes a dead letter.
    private func onRefused(_ sendBack: SendBack, isDead: Bool, _ error: RocketMQError) {
        if error.code != .serviceNotAvailable {
            if isDead { return end(sendBack, error) }
            sendBack.mustDeadLetter = true
        }
        paused.append(sendBack)
    }

    private func end(_ sendBack: SendBack, _ error: RocketMQError?) {
        count -= 1
        sendBack.reservation?.release()
        if let error {
            let locator = sendBack.locator
            let group = sendBack.header.group
            if let ceiling = onFailed(locator, group: group, sendBack.readers, error) {
                committer.lower(locator.key, group: group, of: sendBack.permissions.client.principal, to: ceiling)
            }
        }
        sendBack.releaseOffsets()
        if let error { sendBack.responder.fail(error) } else { sendBack.responder.respond() }
    }

    /// Reports a failure. Returns the message's offset if the group must read it again there.
    @discardableResult private func onFailed(
        _ locator: Locator, group: ByteString, _ readers: Rewinds.Key?, _ error: RocketMQError
    ) -> Int64? {
        gateway.metrics.failedSendBacks += 1
        gateway.consumers.warn("a failed message of group \(group) cannot be stored for a retry: \(error.remark)")
        guard let readers, error != .missingOriginal else { return nil }
        let offset = gateway.topics.offset(at: locator, group: group)
        gateway.consumers.rewinds.onFailedSendBack(readers, at: offset)
        return offset
    }

    func tick() {
        guard copyBytes < Self.maximumCopyBytes else { return }
        for _ in 0..<min(paused.count, Self.resumedPerTick) { begin(paused.removeFirst()) }
    }

    func abandon() { paused = [] }
}

extension RocketMQGateway: RetryProtocol {
    package func retry(of letter: Record, from origin: ByteString?, group: ByteString) -> Record? {
        let topic = origin.flatMap(RocketMQTopic.init(storedName:))
        guard GroupName.isValid(group), origin == nil || topic != nil else { return nil }
        var copy = letter
        copy.headers = NewRecord(copying: letter, of: .init(deadLettersOf: group), retryCount: 0, at: 0).headers
        if let topic, !topic.holdsRetries {
            copy.headers.removeAll { $0.name == "RETRY_TOPIC" }
            copy.headers.append(RecordHeader(name: "RETRY_TOPIC", value: ByteSlice(topic.name)))
        }
        return copy
    }
}

extension RocketMQError {
    static let missingOriginal = RocketMQError(.systemError, "the message does not exist, or has been deleted")
}

extension NewRecord {
    /// Whether a queue accepts the key and the headers, with room for the header that a delay adds.
    fileprivate var fitsDelayQueue: Bool {
        let bytes = headers.reduce(256 + (key?.count ?? 0)) { $0 + 8 + $1.name.count + ($1.value?.count ?? 0) }
        return bytes <= QueueMessage.maximumHeaderBytes
    }

    /// Copies a record for a topic of a group. The copy has its own memory, and does not grow when it is copied again.
    init(copying record: Record, of topic: RocketMQTopic, retryCount: Int32, at timestamp: Int64) {
        let old = MessageEnvelope(of: record, in: topic)
        var envelope = MessageEnvelope(
            flag: old.flag, bornTimestamp: old.bornTimestamp, bornAddress: old.bornAddress, retryCount: retryCount)
        envelope.wasCompressed = old.wasCompressed
        var headers = record.headers.filter { !$0.name.starts(with: MessageEnvelope.reservedPrefix) }
        if record.lacksHeaders {
            headers = [RecordHeader(name: MessageEncoder.omissionProperty, value: ByteSlice(utf8: "properties"))]
        }
        self.init(
            key: record.key?.detached(), value: record.value?.detached(),
            headers: headers.map { RecordHeader(name: $0.name, value: $0.value?.detached()) } + [envelope.header],
            timestamp: timestamp)
    }
}
