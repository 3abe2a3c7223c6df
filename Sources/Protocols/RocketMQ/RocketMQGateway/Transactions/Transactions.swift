import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQWire

/// Translates between RocketMQ's transactions and `HalfMessages`: half sends, ends (37) and checks (39).
final class Transactions {
    /// Time that an end waits for a leader. Clients never retry an end, and the next check may be far away.
    private static let endTimeout = Duration.seconds(10)
    /// Maximum number of this node's ends on their way to the leader.
    static let maximumRunningEnds = 256
    /// Memory that a pending end counts beside its frame's size, in bytes.
    private static let endBytes = 1 << 10

    let producers: ProducerRegistry
    private let clock: any Clock
    private let halfMessages: HalfMessages
    private let rateQuotas: RateQuotas
    /// Ends by client. The leader reads the whole message for each end, also for a wrong one, and in the order of
    /// arrival. So one client's ends would hold up all other calls of this node.
    private let ends = FairQueue(concurrency: Transactions.maximumRunningEnds)

    init(clock: any Clock, halfMessages: HalfMessages, rateQuotas: RateQuotas, _ settings: RocketMQSettings) {
        self.clock = clock
        self.halfMessages = halfMessages
        self.rateQuotas = rateQuotas
        producers = ProducerRegistry(
            clock: clock, halfMessages: halfMessages, lifetime: settings.consumers.memberLifetime)
        halfMessages.settings = settings.halfMessages
        halfMessages.observeChecks { [unowned self] in deliver($0) }
    }

    /// Stores a half message. `completion` gets its position, and its transaction id.
    func prepare(
        _ record: NewRecord, _ header: SendRequest, to key: PartitionKey, with grant: Grant,
        of session: RocketMQSession,
        deadline: Instant, completion: @escaping (Result<PendingPosition, OperationError>, ByteString) -> Void
    ) throws(RocketMQError) {
        guard let id = header.properties["UNIQ_KEY"].map({ ByteString($0) }), !id.isEmpty else {
            throw .illegal("a half message needs the property UNIQ_KEY")
        }
        var record = record
        // Clients find the producer for a check by this property.
        let named = header.properties["PGROUP"]
        if named == nil { record.headers.append(RecordHeader(name: "PGROUP", value: header.producerGroup)) }
        let group = ByteString(named ?? header.producerGroup)
        let firstCheck = header.properties["CHECK_IMMUNITY_TIME_IN_SECONDS"]?.decimal.flatMap {
            $0 < 0 ? nil : min(Duration.seconds($0), halfMessages.settings.maximumAge)
        }
        producers.add(session, to: group)
        halfMessages.append(
            record, to: key, producerGroup: group, transactionID: id, firstCheckAfter: firstCheck,
            with: grant, by: session.link.permissions, deadline: deadline
        ) { completion($0, id) }
    }

    /// Handles the request that commits or rolls back a half message (37).
    func end(_ request: Request) throws(RocketMQError) {
        let header = try EndTransactionRequest(request.command.fields)
        // The producer does not know the outcome yet. The next check follows by itself.
        guard header.outcome == .commit || header.outcome == .rollback else { return request.respond() }
        let responder = try request.responder.holding(Self.endBytes + request.frame.count)
        end(header, for: responder) { Self.respond($0, to: responder) }
    }

    /// Passes an end to the leader. For `topic`, see `HalfMessages.end`.
    func end(
        _ header: EndTransactionRequest, topic: ByteString? = nil, for responder: Responder,
        _ then: @escaping HalfMessages.EndCompletion
    ) {
        let deadline = clock.now + Self.endTimeout
        ends.add(responder.session.link, outlivesLink: true) { [unowned clock, unowned halfMessages] done in
            let finish: HalfMessages.EndCompletion = {
                then($0)
                done()
            }
            guard clock.now < deadline else { return finish(.failure(.timedOut)) }
            halfMessages.end(
                offset: header.offset, producerGroup: header.producerGroup, transactionID: header.messageID,
                header.outcome == .commit ? .commit : .rollback, topic: topic, for: responder.permissions,
                deadline: deadline, completion: finish)
        }
    }

    static func respond(_ result: Result<HalfMessageOutcome, OperationError>, to responder: Responder) {
        switch result {
        case .success(.ended): responder.respond()
        // The producer's own end and its response to a check often both arrive.
        case .success(.notFound) where responder.isOneway: responder.finish()
        case .success(.notFound):
            responder.fail(RocketMQError(.systemError, "the half message has already been resolved, or is parked"))
        case .success(.mismatch):
            responder.fail(RocketMQError(.systemError, "the half message has a different producer group or id"))
        case .success(.denied):
            responder.fail(RocketMQError(.noPermission, "the client may not write to the half message's topic"))
        case .success(.foreign):
            responder.permissions.auditRefusal("write", "a half message of another user")
            responder.fail(RocketMQError(.noPermission, "another user sent the half message"))
        case .success(.targetDeleted): responder.fail(RocketMQError(.unknownTopic))
        case .failure(let error): responder.fail(RocketMQError(error))
        }
    }

    /// Sends a check to one producer of the sender's user that may write to the message's topic. The sender gets the
    /// first check. Later checks go round the group, because the sender may hang.
    private func deliver(_ check: HalfMessageCheck) {
        let sessions = producers.sessions(of: check.producerGroup)
        let names = sessions.lazy.compactMap { [producers] in
            producers.permissions(of: $0, in: check.producerGroup)?.view.name(ofTopic: check.target.topic)
        }
        guard let topic = names.first.flatMap(RocketMQTopic.init(storedName:)) else {
            return halfMessages.reportUndelivered(check)
        }
        let sender = MessageEnvelope(of: check.record, in: topic).sender
        let first = (sessions.firstIndex { $0.number == sender } ?? 0) + max(Int(check.count) - 1, 0)
        for step in sessions.indices {
            let session = sessions[(first + step) % sessions.count]
            guard let permissions = producers.permissions(of: session, in: check.producerGroup) else { continue }
            let user = permissions.client.user
            if permissions.allow(.write, .topic, topic.storedName), !rateQuotas.isUsedUp(.consumerByteRate, of: user),
                let bytes = send(check, of: topic, to: session)
            {
                return session.link.charge(.consumerByteRate, bytes: bytes, to: user)
            }
        }
        halfMessages.reportUndelivered(check)
    }

    /// Returns the size of the message, in bytes; nil if the session cannot get it.
    private func send(_ check: HalfMessageCheck, of topic: RocketMQTopic, to session: RocketMQSession) -> Int? {
        var record = check.record
        record.headers.append(RecordHeader(name: "TRANSACTION_CHECK_TIMES", value: ByteSlice(utf8: "\(check.count)")))
        var message = MessageEncoder(topic, check.position.key, session.storeHost).message(record)
        message.partition = Int32(check.target.partition)
        let size = message.encodedSize
        if let grpc = session.grpc { return grpc.send(check, message) ? size : nil }
        var body = ByteWriter(capacity: size)
        message.encode(into: &body)
        let header = CheckTransactionRequest.with {
            $0.topic = topic.name
            $0.offset = check.position.offset
            $0.locator = message.locator
            $0.messageID = check.transactionID
            $0.transactionID = check.transactionID
            $0.offsetMessageID = "\(OffsetMessageID(host: session.storeHost, locator: message.locator))"
        }
        return session.send(oneway: .checkTransactionState, fields: header.fields, body: body.finish()) ? size : nil
    }
}
