import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQWire

/// State of one session's sends. While a send waits for its topic or for a worker thread, the link holds that frame
/// and all later ones. So the sends of a connection keep their order.
struct SendState {
    /// IPv4 address of the client; 0 if it has none.
    let bornAddress: UInt32
    /// The last lookup of a topic. Its result is reused until `end`, so that the sends queued behind it do not each
    /// wait for a lookup of their own.
    fileprivate var lookup: (topic: RocketMQTopic, creates: Bool, error: RocketMQError?, end: Instant)?
    /// Grant of the last send. The next send often has the same topic and signer.
    fileprivate var grant: Grant?
    /// Error from `holdForSources`. The held send fails with it when the session receives its frame again.
    fileprivate var sourceError: OperationError?
    /// Result from the worker thread, with the frame that it belongs to.
    fileprivate var decoded: (frame: ByteSlice, result: Result<DecodedSend, RocketMQError>)?

    init(clientHost: ByteString) {
        bornAddress = MessageHost(ipv4: clientHost.description, port: 0).map { UInt32($0.address) } ?? 0
    }
}

/// The facts about a topic that a send needs.
private struct Target {
    let shape: TopicShape
    let isFIFO: Bool
    /// Whether the topic has `ConfigEntry.conflictMark`, or is about to get it.
    let hasConflict: Bool
    /// Limits for the times of producers; nil if the topic does not keep those times.
    let timestampLimits: TimestampLimits?
}

/// Handles sends (10, 310, 320). SEND_OK means that a majority has the records, as the topic's settings require.
final class Sends {
    /// Maximum size of a compressed body or a batch that the event loop decodes itself, in bytes.
    private static let maximumInlineBytes = 64 << 10
    /// Maximum size of such bodies in one turn of the event loop, in bytes.
    private static let inlineBytesPerTurn = 2 << 20
    /// Time for which a session trusts a lookup that has not found its partition.
    private static let lookupLifetime = Duration.milliseconds(200)

    private unowned let gateway: RocketMQGateway
    private let replica: Replica
    private let clock: any Clock
    private let proxy: LeaderProxy
    private let delays: DelayOperations
    private var inlineBytes = 0
    /// Counter that spreads the sends without a partition.
    private var nextPartition: UInt32 = 0
    /// The topic that the last send has named. The next send often names the same.
    private var lastNamed = RocketMQTopic.template
    /// The last topic that a send of this turn has found.
    private var recent: Target?
    /// Name of the topic in `recent`.
    private var recentName = ByteString()
    /// The leader's time at the first send of this turn, in milliseconds since 1970.
    private var turnMilliseconds: Int64?

    init(_ gateway: RocketMQGateway) {
        self.gateway = gateway
        replica = gateway.hub.replica
        clock = gateway.hub.node.clock
        proxy = gateway.hub.proxy
        delays = gateway.hub.delays
    }

    func endTurn() {
        inlineBytes = 0
        recent = nil
        turnMilliseconds = nil
    }

    func send(_ request: Request) throws(RocketMQError) { try send(request, try SendRequest(request.command)) }

    /// `isFIFO` tells whether the producer expects every consumer to get the message in order.
    func send(_ request: Request, _ header: SendRequest, isFIFO: Bool = false) throws(RocketMQError) {
        if header.topic != lastNamed.name { lastNamed = try RocketMQTopic(header.topic) }
        let session = request.session
        if let error = session.sending.sourceError.take() { throw RocketMQError(error) }
        let permissions = request.permissions
        let isRetry = lastNamed.holdsRetries
        let topic =
            isRetry ? gateway.consumers.sendBacks.destination(of: header, to: lastNamed, for: permissions) : lastNamed
        var grant = try grant(toSendTo: topic, request, permissions)
        if topic == .template || topic == .parked {
            throw RocketMQError(.noPermission, "topic \(topic.name) does not accept messages from clients")
        }
        if request.responder.isOneway { session.link.note(.oneway, at: .topic(topic.storedName)) }
        // After a refusal, the client's retry at another node makes no duplicate. A oneway send has no retry.
        if gateway.isStopping, !request.responder.isOneway { throw .unavailable("the node is shutting down") }
        if !request.responder.isOneway { try request.refuseIfLate() }
        guard let key = partition(header.partition, of: topic, permissions), let target = recent else {
            return try lookUp(topic, header, request)
        }
        if target.hasConflict {
            throw .unavailable("topic \(topic.name) is in several shards, and has FIFO or deduplication in one of them")
        }
        if isFIFO, !target.isFIFO { return try lookUp(topic, header, request, refusal: .notFIFO(topic)) }
        // A oneway send may be stored late, because no client retries it. A FIFO topic refuses it to keep its order.
        let mayBeLate = request.responder.isOneway && !target.isFIFO
        if request.responder.isOneway, !mayBeLate { try request.refuseIfLate() }
        // A grant from before the topic's creation is valid, but slower to check.
        if grant.topic != key.topic { session.sending.grant = nil }
        guard var send = try decode(request, header, topic, target) else { return }
        if isRetry, topic.holdsDeadLetters { send.delay = nil }
        try gateway.spool?.check(send, to: topic)
        if topic.belongsToGroup, try holdForSources(of: send, in: key.topic, request) { return }
        if send.isHalf || send.delay != nil, target.shape.isQueue {
            throw .illegal("the topic is an AMQP queue, which does not accept delayed or half messages")
        }
        if send.isHalf || send.delay != nil, target.isFIFO,
            send.records[0].headers.contains(where: { $0.name == "__SHARDINGKEY" })
        {
            throw .illegal("a delayed or half message with a sharding key would break the order of this FIFO topic")
        }
        if grant.operation != .write { grant = gateway.topics.grantCopying(after: grant) }
        try store(send, header, to: key, with: grant, request.responder, mayBeLate: mayBeLate)
    }

    /// A consumer writes its own copy of a failed message if its send-back has failed. That needs permission to read.
    private func grant(toSendTo topic: RocketMQTopic, _ request: Request, _ permissions: Permissions)
        throws(RocketMQError)
        -> Grant
    {
        if let last = request.session.sending.grant, last.permissions === permissions, last.name == topic.storedName,
            last.isCurrent
        {
            return last
        }
        let grant = try request.responder.grant(topic.belongsToGroup ? .read : .write, topic)
        request.session.sending.grant = grant
        return grant
    }

    private func store(
        _ send: DecodedSend, _ header: SendRequest, to key: PartitionKey, with grant: Grant, _ responder: Responder,
        mayBeLate: Bool
    ) throws(RocketMQError) {
        let payer = responder.permissions
        let deadline = clock.now + timeLeft(for: responder, mayBeLate: mayBeLate)
        let receipt = Receipt(responder: responder, target: key, count: send.records.count, bytes: send.bytes)
        if send.isHalf {
            return try gateway.transactions.prepare(
                send.records[0], header, to: key, with: grant, of: responder.session, deadline: deadline,
                completion: receipt.send)
        }
        guard let delay = send.delay else {
            let sender = responder.isOneway ? nil : responder.session.link
            return proxy.append(send.records, to: key, with: grant, by: payer, from: sender, deadline: deadline) {
                result in
                // This node has chosen the timestamp, so the fault is in a node's clock, and a retry may succeed.
                if case .failure(.refused(.timestampOutOfRange)) = result {
                    return receipt.responder.fail(.unavailable("the clocks of the nodes differ"))
                }
                receipt.send(result.map { PendingPosition(key: key, offset: $0.baseOffset) }, transactionID: nil)
            }
        }
        let due: DelayOperations.Due =
            switch delay {
            case .level(let level): .after(gateway.settings.delay(ofLevel: level))
            case .duration(let duration): .after(duration)
            case .until(let time): .at(time)
            }
        delays.append(send.records[0], to: key, due: due, with: grant, by: payer, deadline: deadline) {
            receipt.send($0, transactionID: nil)
        }
    }

    /// Time within which the leader must accept a send. After that, the client may have retried it and sent more
    /// messages, and the original would be stored behind those.
    private func timeLeft(for responder: Responder, mayBeLate: Bool) -> Duration {
        let timeout = gateway.settings.sendTimeout
        return mayBeLate ? max(timeout, gateway.settings.onewayTimeout) : timeout - responder.session.link.delay
    }

    // MARK: Topics

    /// Key of the partition that a send names; nil if this node does not know it. Otherwise `recent` is its topic.
    private func partition(_ partition: Int32, of topic: RocketMQTopic, _ permissions: Permissions) -> PartitionKey? {
        if let recent, recentName == topic.name, let key = recent.shape.key(partition) { return key }
        guard let found = gateway.topics.find(topic, for: permissions),
            let settings = permissions.view.settings(ofTopic: found.number)
        else { return nil }
        let limits = settings.usesLogAppendTime ? nil : settings.timestampLimits
        let hasConflict = gateway.hub.shards.map {
            permissions.view.topic(number: found.number)?.spreadMark == .conflictMark
                || $0.spreadTopics.statusesShowConflict(of: topic.storedName, now: clock.now)
        }
        recent = Target(
            shape: found, isFIFO: settings.isFIFO, hasConflict: hasConflict == true, timestampLimits: limits)
        recentName = topic.name
        // A client that knows only the template's route takes a group's topic to have several partitions.
        if topic.belongsToGroup { return found.key(partition) ?? found.key(0) }
        if partition >= 0 { return found.key(partition) }
        nextPartition &+= 1
        return found.key(Int32(nextPartition % UInt32(found.partitionCount)))
    }

    /// Checks that the client may read the topic that its copies name in `RETRY_TOPIC`. The group's topic must list
    /// that origin in `Topic.sources`, so that its readers need permission to read the origin, too. Returns true if the
    /// send is held until the origin has been added there.
    private func holdForSources(
        of send: DecodedSend, in target: UInt32, _ request: Request
    ) throws(RocketMQError) -> Bool {
        var claimed = Set<ByteString>()
        var missing = Set<ByteString>()
        for header in send.records.lazy.flatMap(\.headers) where header.name == "RETRY_TOPIC" {
            let name = ByteString(header.value ?? .empty)
            guard claimed.insert(name).inserted else { continue }
            guard claimed.count == 1 else { throw .illegal("the messages of a send must have the same RETRY_TOPIC") }
            let origin = try RocketMQTopic(name)
            try request.require(.read, origin)
            guard gateway.topics.find(origin, for: request.permissions) != nil else { continue }
            missing.formUnion(request.permissions.view.missingSources(of: target, forCopyFrom: origin.storedName) ?? [])
        }
        if missing.isEmpty { return false }
        let session = request.session
        let responder = try request.responder.holding(request.frame.count)
        session.link.hold(request.frame)
        let permissions = request.permissions
        let deadline = clock.now + gateway.settings.sendTimeout
        proxy.addSources(missing.sorted(), to: target, for: permissions, deadline: deadline) { error in
            responder.finish()
            session.sending.sourceError = error
            session.link.release()
        }
        return true
    }

    /// Holds the send until the topic is created, or until this node knows what the leader knows. The client may have
    /// its route from a node that is ahead of this one. `refusal` is the error if that does not help.
    private func lookUp(
        _ topic: RocketMQTopic, _ header: SendRequest, _ request: Request, refusal: RocketMQError? = nil
    ) throws(RocketMQError) {
        let session = request.session
        let exists = gateway.topics.find(topic, for: request.permissions) != nil
        let creates = !exists && (topic.belongsToGroup || mayCreate(topic, header, request.permissions))
        if let lookup = session.sending.lookup, lookup.topic == topic, lookup.creates == creates,
            clock.now < lookup.end
        {
            let outside = RocketMQError(.systemError, "topic \(topic.name) has no queue \(header.partition)")
            throw lookup.error ?? refusal ?? (exists ? outside : gateway.routes.groups.absence(of: topic))
        }
        if let group = topic.group { try GroupName.parse(group) }
        let responder = try request.responder.holding(request.frame.count)
        session.link.hold(request.frame)
        let resume = { [unowned clock] (error: RocketMQError?) in
            responder.finish()
            session.sending.lookup = (topic, creates, error, clock.now + Self.lookupLifetime)
            session.link.release()
        }
        let deadline = clock.now + gateway.settings.sendTimeout
        guard creates else { return gateway.topics.catchUp(deadline: deadline, completion: resume) }
        let count = min(max(Int(header.defaultPartitionCount), 1), Routes.templatePartitions)
        request.permissions.auditCreation(of: topic)
        gateway.topics.create(topic, partitions: count, adding: .notSpread, by: request.permissions, deadline: deadline)
        {
            resume($0.error)
        }
    }

    private func mayCreate(_ topic: RocketMQTopic, _ header: SendRequest, _ permissions: Permissions) -> Bool {
        gateway.settings.autoCreateTopics && ByteString(header.defaultTopic) == RocketMQTopic.template.name
            && permissions.allowCreating(topic: topic.storedName) && gateway.routes.groups.allowsAutoCreation(of: topic)
    }

    // MARK: Decoding

    /// Decodes a send. Returns nil if a worker thread does that; then the session receives the frame again.
    private func decode(
        _ request: Request, _ header: SendRequest, _ topic: RocketMQTopic, _ target: Target
    ) throws(RocketMQError) -> DecodedSend? {
        let session = request.session
        if let decoded = session.sending.decoded.take(), decoded.frame.storage === request.frame.storage,
            decoded.frame.lower == request.frame.lower
        {
            return try accept(decoded.result)
        }
        let envelope = MessageEnvelope(
            flag: header.flag, bornTimestamp: header.bornTimestamp, bornAddress: session.sending.bornAddress,
            retryCount: topic.belongsToGroup ? header.reconsumeTimes : 0)
        let decoder = SendDecoder(
            codec: header.systemFlags.codec, isBatch: header.isBatch, properties: header.properties,
            body: request.command.body, envelope: envelope, timestamp: timestamp(header.bornTimestamp, target),
            sender: session.number, acceptsGzip: session.grpc != nil)
        guard decoder.readsBody else { return try accept(decoder.decode()) }
        if inlineBytes < Self.inlineBytesPerTurn {
            // A failed attempt costs time, too.
            inlineBytes += Self.maximumInlineBytes
            if let send = try decoder.decode(limit: Self.maximumInlineBytes) {
                inlineBytes += send.work - Self.maximumInlineBytes
                return send
            }
        }
        request.responder.finish()
        let frame = request.frame
        session.link.hold(frame, during: { decoder.decode() }) { session.sending.decoded = (frame, $0) }
        return nil
    }

    private func accept(_ result: Result<DecodedSend, RocketMQError>) throws(RocketMQError) -> DecodedSend {
        if case .failure(SendDecoder.tooLarge) = result {
            gateway.hub.replica.quotas.refusals.count(.rocketMQMessageBytes)
        }
        return try result.get()
    }

    /// Timestamp for a record: the birth time, if the topic keeps the times of producers and accepts this one.
    /// RocketMQ refuses no message because of its producer's clock.
    private func timestamp(_ born: Int64, _ target: Target) -> Int64 {
        let now = turnMilliseconds ?? replica.clusterClock.agreedMilliseconds
        turnMilliseconds = now
        guard born > 0, let limits = target.timestampLimits else { return now }
        return limits.refusal(of: born, at: now...now) == nil ? born : now
    }
}

/// Makes the response to a send when its outcome is known.
private struct Receipt {
    let responder: Responder
    let target: PartitionKey
    /// Number of messages.
    let count: Int
    /// Size of the messages, in bytes.
    let bytes: Int

    /// `result` has the position of the first message: in `target`, or in the internal queue where it waits.
    func send(_ result: Result<PendingPosition, OperationError>, transactionID: ByteString?) {
        let session = responder.session
        switch result {
        case .failure(let error): responder.fail(RocketMQError(error))
        case .success(let first):
            session.gateway.traffic.countIn(Int64(count), bytes: bytes, topic: target.topic)
            session.gateway.meter.count(.sent, topic: target.topic, messages: count, bytes: bytes)
            if responder.isOneway { return responder.finish() }
            if count == 1, case .none = transactionID, case .json = responder.format {
                session.write(
                    sent: Locator(first.key, offset: first.offset), partition: Int32(target.partition),
                    offset: first.offset, opaque: responder.opaque)
                return responder.finish()
            }
            let ids = (0..<Int64(count)).map {
                let locator = Locator(first.key, offset: first.offset &+ $0)
                return OffsetMessageID(host: session.storeHost, locator: locator.rawValue)
            }
            let response = SendResponse(
                messageIDs: ids, partition: Int32(target.partition), offset: first.offset, transactionID: transactionID)
            responder.respond(fields: response.fields)
        }
    }
}
