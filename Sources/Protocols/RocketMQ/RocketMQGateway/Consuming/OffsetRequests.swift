import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords
import HoldfastRocketMQWire

/// Handles the requests for the offsets of groups (14, 15) and of partitions (30 to 32).
final class OffsetRequests {
    /// The offset that tells a C++ client to try again at its next rebalance.
    private static let unknownOffset: Int64 = -2

    private unowned let gateway: RocketMQGateway
    private let clock: any Clock
    private let proxy: LeaderProxy
    private let reader: RecordReader
    private let committer: OffsetCommitter

    init(_ gateway: RocketMQGateway, _ reader: RecordReader, _ committer: OffsetCommitter) {
        self.gateway = gateway
        clock = gateway.hub.node.clock
        proxy = gateway.hub.proxy
        self.reader = reader
        self.committer = committer
    }

    private var deadline: Instant { clock.now + gateway.settings.consumers.queryTimeout }

    /// Handles the request for a group's offset (14).
    ///
    /// Java 4 and C++ take any error for "no offset", and then skip to the end of the partition. C++ does so after a
    /// timeout, too. So if the leader cannot be reached, C++ gets a negative offset, and other clients get no response.
    /// If this node hangs, `Rewinds` brings the C++ consumer back.
    func query(_ request: Request) throws(RocketMQError) {
        let header = try QueryOffsetRequest(request.command.fields)
        let group = try GroupName.parse(header.group)
        try request.require(.describe, group: group)
        var kind = header.allowsLogStart ? FindOffsetCall.Kind.start : .committed
        if kind == .start, let consumer = request.session.registration?.groups[group]?.consumer,
            consumer.kind == .push, consumer.model == .clustering, ![.firstOffset, .timestamp].contains(consumer.start)
        {
            kind = .startOrEnd
        }
        var call = try makeCall(kind, header.topic, header.partition, request)
        call.group = group
        let responder = request.responder
        let language = request.command.language
        if let key = gateway.topics.find(try RocketMQTopic(header.topic), for: request.permissions)?.key(
            header.partition),
            let readers = Rewinds.key(key, group: group, of: request)
        {
            gateway.consumers.rewinds.onQuery(readers, by: request.session)
        }
        findAfterCommits(call, for: request.permissions) { result in
            switch result {
            case .success(let offset?): responder.respond(fields: OffsetResponse(offset: offset).fields)
            case .success(nil), .failure(.unknownTopic): responder.respond(.queryNotFound)
            case .failure(let error) where error.isForbidden: responder.fail(RocketMQError(error))
            case .failure where language == .cpp:
                responder.respond(fields: OffsetResponse(offset: Self.unknownOffset).fields)
            case .failure: responder.finish()
            }
        }
    }

    /// Sends this node's pending offsets of the group to the leader, and then the query. A Java consumer commits a
    /// reset without waiting for a response, and queries at once. If an earlier commit is in flight, the pending
    /// offsets cannot go first. The query is then repeated after they are sent.
    private func findAfterCommits(
        _ call: FindOffsetCall, for permissions: Permissions,
        _ completion: @escaping (Result<Int64?, OperationError>) -> Void
    ) {
        let deadline = deadline
        let isFlushed = committer.flush(group: call.group, of: permissions.client.principal)
        proxy.call(call, for: permissions, deadline: deadline) { [unowned self] result in
            guard !isFlushed, case .success = result else { return completion(result) }
            _ = committer.flush(group: call.group, of: permissions.client.principal)
            proxy.call(call, for: permissions, deadline: deadline, completion: completion)
        }
    }

    /// Handles the request that stores a group's offset (15).
    func update(_ request: Request) throws(RocketMQError) {
        let header = try UpdateOffsetRequest(request.command.fields)
        let topic = try RocketMQTopic(header.topic)
        let group = try GroupName.parse(header.group)
        let grant = try request.responder.grantConsuming(topic, group: group)
        let key = try topic.readableKey(header.partition, in: grant.topic.shape)
        let responder = request.responder
        // Clients commit a negative offset for a partition whose offset they do not know.
        if header.offset < 0 { return request.respond() }
        // A late oneway request is not refused, because nobody retries it. But it may not lower the group's offset.
        if !responder.isOneway { try request.refuseIfLate() }
        // Treat the commit as a tool's reset if it expects a response, and its connection has neither joined the group
        // nor pulled. A consumer's commit may also come first on a new connection, but it is oneway.
        if !responder.isOneway, request.session.registration?.groups[group] == nil, !request.session.pulling.hasPulled,
            grant.isSubscribed || grant.group.mayHaveStaleOffsets(in: key)
        {
            return reset(to: header.offset, key, grant, try responder.holding(256))
        }
        if let readers = Rewinds.key(key, group: group, of: request),
            !gateway.consumers.rewinds.allowsCommit(of: header.offset, readers, grant, by: request.session)
        {
            if responder.isOneway { return responder.finish() }
            throw .unavailable("offset \(header.offset) may be beyond a message that the group must read again")
        }
        let delay = request.session.link.delay
        guard committer.commit(header.offset, of: key, with: grant, isExplicit: !request.isLate, delay: delay) else {
            throw RocketMQError(.refused(.entryFull))
        }
        if responder.isOneway { return responder.finish() }
        committer.whenStored(group: group, of: grant.permissions.client.principal, topic: key.topic) { error in
            if let error { responder.fail(RocketMQError(error)) } else { responder.respond() }
        }
    }

    /// Stores a tool's offset as a reset. An ordinary commit might have no effect: the group's subscription may be
    /// further ahead, or the leader may ignore the offset as one from a deleted topic with the same name.
    private func reset(to offset: Int64, _ key: PartitionKey, _ grant: ConsumerGrant, _ responder: Responder) {
        let offsets = [CommitOffsetsCall.Offset(key: key, offset: offset, mayDecrease: true)]
        let call = CommitOffsetsCall(group: grant.group.name, offsets: offsets, isReset: true)
        proxy.call(call, for: grant.permissions, deadline: deadline) { result in
            switch result {
            case .success([]): responder.respond()
            case .success: responder.fail(RocketMQError(.refused(.notAllowed(.topic))))
            case .failure(let error): responder.fail(RocketMQError(error))
            }
        }
    }

    /// Handles the requests for a partition's end (30) and its start (31).
    func bound(_ kind: FindOffsetCall.Kind, _ request: Request) throws(RocketMQError) {
        let header = try PartitionRequest(request.command.fields)
        let responder = request.responder
        let call = try makeCall(kind, header.topic, header.partition, request)
        proxy.call(call, for: request.permissions, deadline: deadline) { result in
            switch result {
            case .success(let offset): responder.respond(fields: OffsetResponse(offset: offset ?? 0).fields)
            // As in RocketMQ, a missing partition is empty. Applications ask about dead letters that never existed.
            case .failure(.unknownTopic): responder.respond(fields: OffsetResponse(offset: 0).fields)
            case .failure(let error): responder.fail(RocketMQError(error))
            }
        }
    }

    /// Handles the request for the time of a partition's first message (32).
    func earliestTime(_ request: Request) throws(RocketMQError) {
        let header = try PartitionRequest(request.command.fields)
        let topic = try RocketMQTopic(header.topic)
        let grant = try request.responder.grant(.describe, topic)
        let key = try topic.readableKey(header.partition, in: grant.shape)
        findFirstTime(key, from: 0, grant, try request.responder.holding(256))
    }

    private func findFirstTime(_ key: PartitionKey, from start: Int64, _ grant: Grant, _ responder: Responder) {
        reader.schedule(for: responder.session.link, outlivesLink: true) { [unowned self] done in
            let offset = max(start, grant.partition(key.partition)?.logStartOffset ?? 0)
            let read = gateway.topics.grantReadingTimes(after: grant)
            reader.read(key, from: offset, .init(), with: read, connection: responder.session.number) {
                [unowned self] result in
                switch grant.isValid ? result : .failure(.refused(.notAllowed(.topic))) {
                case .success(let (step, next)) where step.records.isEmpty && next > offset:
                    findFirstTime(key, from: next, grant, responder)
                case .success(let (step, _)):
                    responder.respond(fields: TimestampResponse(timestamp: step.records.first?.timestamp ?? -1).fields)
                case .failure(let error): responder.fail(RocketMQError(error))
                }
                done()
            }
        }
    }

    private func makeCall(
        _ kind: FindOffsetCall.Kind, _ name: ByteString, _ partition: Int32, _ request: Request
    ) throws(RocketMQError) -> FindOffsetCall {
        let topic = try RocketMQTopic(name)
        try request.require(.describe, topic)
        return FindOffsetCall(kind: kind, topic: topic.storedName, partition: UInt32(bitPattern: partition))
    }
}
