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

/// Handles remoting's POP requests with `SubscriptionOperations`. Java consumers use them if they do not rebalance.
final class Pops {
    /// Range of the wait for messages, in milliseconds. A group's first request needs time to subscribe.
    private static let waits: ClosedRange<Int64> = 200...60_000
    private static let maximumPendingOfSession = 1_024
    /// Maximum size of the messages in a response, in bytes. The first message may be larger.
    private static let maximumBytes = 256 << 10
    /// Size of records above which another thread encodes them, in bytes.
    private static let smallBytes = 16 << 10

    private unowned let gateway: RocketMQGateway
    private let node: Node
    private let proxy: LeaderProxy
    private let subscriptions: SubscriptionOperations
    /// Grants of the pending requests, by session and token.
    private var pending: [UInt64: [UInt64: ConsumerGrant]] = [:]

    init(_ gateway: RocketMQGateway) {
        self.gateway = gateway
        node = gateway.hub.node
        proxy = gateway.hub.proxy
        subscriptions = gateway.hub.subscriptions
    }

    private var deadline: Instant { node.clock.now + gateway.settings.sendTimeout }

    /// Checks the client's permissions, and finds the partition.
    private func open(
        _ topic: RocketMQTopic, _ partition: Int32 = 0, for group: ByteString, _ responder: Responder
    ) throws(RocketMQError) -> (key: PartitionKey, grant: ConsumerGrant) {
        let grant = try responder.grantConsuming(topic, group: try GroupName.parse(group))
        return (try topic.readableKey(partition, in: grant.topic.shape), grant)
    }

    static func invisibleTime(_ milliseconds: Int64?, minimum: Int64) throws(RocketMQError) -> Int64 {
        if let milliseconds, minimum...SubscriptionSettings.maximumInvisibleTime ~= milliseconds { return milliseconds }
        throw .malformed("the invisible time must be between \(minimum) ms and 12 hours")
    }

    // MARK: Assignments

    /// Handles the request for a consumer's partitions (400). Each consumer pops from all of them, in all shards.
    func assign(_ request: Request) throws(RocketMQError) {
        let body = try JSONValue(body: request.command.body)
        let topic = try RocketMQTopic(body.requiredText("topic"))
        let group = try body.requiredText("consumerGroup")
        let client = try body.requiredText("clientId")
        let grant = try open(topic, for: group, request.responder).grant
        let responder = try request.responder.holding(512 + client.count)
        let groups = gateway.routes.groups.with(topic, for: grant.permissions)
        let respond = { (mode: ByteString, partitions: (BrokerGroup) -> Range<Int>) in
            let queues = groups.flatMap { group in
                partitions(group).map { MessageQueue(topic, partition: $0, brokerName: group.name) }
            }
            let assignments = queues.map { JSONValue.object([("messageQueue", $0.json), ("mode", .name(mode))]) }
            responder.respond(body: JSONValue.object([("messageQueueAssignments", .array(assignments))]).body)
        }
        guard topic.holdsRetries else { return respond("POP") { _ in -1..<0 } }
        // The first member pulls the retries, like the members of a group that does not pop.
        proxy.call(ListMembersCall(group: group), for: grant.permissions, deadline: deadline) { result in
            switch result {
            case .success(let ids): respond("PULL") { 0..<(ids.first == client ? $0.partitionCount : 0) }
            case .failure(let error): responder.fail(RocketMQError(error))
            }
        }
    }

    /// Handles `mqadmin setConsumeMode` (401). The mode is always POP.
    func setMode(_ request: Request) throws(RocketMQError) {
        guard try JSONValue(body: request.command.body)["mode"]?.name == "POP" else {
            throw .malformed("consumers with clientRebalance=false always use POP; set it to true for PULL")
        }
        request.respond()
    }

    // MARK: Messages

    func pop(_ request: Request) throws(RocketMQError) {
        let header = try PopRequest(request.command.fields)
        let session = request.session
        let topic = try RocketMQTopic(header.topic)
        let group = header.group
        let (key, grant) = try open(topic, max(header.partition, 0), for: group, request.responder)
        let token = header.isOrdered ? grant.token(ofAttempt: header.attemptID, partition: header.partition) : nil
        var take = TakeRequest(
            group: group, sources: [.init(topic: key.topic, partitions: header.partition < 0 ? nil : [key.partition])],
            token: token ?? max(node.entropy.next() >> 1, 1),
            invisibleTime: try Self.invisibleTime(header.invisibleMilliseconds, minimum: 10))
        take.maximumCount = min(max(Int(header.maxMessages), 1), SubscriptionOperations.maximumMessages)
        take.isOrdered = header.isOrdered
        take.maximumBytes = Self.maximumBytes
        take.waitMilliseconds = min(max(header.waitMilliseconds, Self.waits.lowerBound), Self.waits.upperBound)
        take.wantsRetries = session.popsRetries(with: topic, of: group)
        take.acceptsForeignRetries = session.popsForeignRetries(of: group)
        take.filter = try MessageFilter(type: header.expressionType, header.expression)
        guard pending[session.number]?.count ?? 0 < Self.maximumPendingOfSession, session.responseRoom > 0 else {
            throw .unavailable("the connection has too many pending POP requests or unread responses")
        }
        let responder = try request.responder.holding(take.filter?.memoryBytes ?? 0)
        pending[session.number, default: [:]][take.token] = grant
        let finish = { [unowned self, take] (result: Result<[TakenMessages], OperationError>) in
            pending[session.number]?[take.token] = nil
            switch result {
            case .success(let taken): deliver(taken, of: topic, for: take, responder)
            case .failure(let error): responder.fail(RocketMQError(error))
            }
        }
        let begin = { [unowned self, take] in
            if session.link.isClosed { return responder.finish() }
            let end = deadline + .milliseconds(take.waitMilliseconds)
            subscriptions.take(take, with: grant, deadline: end, completion: finish)
        }
        guard header.startsAtOldest, !grant.isSubscribed else { return begin() }
        subscriptions.subscribeAtOldest(topic: key.topic, with: grant, deadline: deadline) {
            if let error = $0.error { finish(.failure(error)) } else { begin() }
        }
    }

    private func deliver(_ taken: [TakenMessages], of topic: RocketMQTopic, for take: TakeRequest, _ old: Responder) {
        let session = old.session
        let number = take.sources[0].topic
        let response = PopResponse(
            time: node.replica.clusterClock.agreedMilliseconds, invisibleTime: take.invisibleTime ?? 0,
            isOrdered: take.isOrdered, brokerName: gateway.routes.brokerName)
        if taken.isEmpty { return old.respond(.pollingTimeout, fields: response.fields) }
        let bytes = taken.flatMap(\.batches).reduce(0) { $0 + $1.count }
        let responder: Responder
        do throws(RocketMQError) {
            guard session.responseRoom > 0 else { throw .unavailable("the client has not read its earlier responses") }
            responder = try old.holding(bytes)
        } catch {
            // The messages return after their invisible time. Released at once, they could use up their deliveries
            // in the other requests of this connection.
            return old.fail(error)
        }
        let encode: @Sendable () -> Result<ByteSlice, any Error> = { [host = session.storeHost] in
            Result { try response.body(taken, of: topic, for: take, host) }
        }
        let respond = { (result: Result<ByteSlice, any Error>) in
            switch result {
            case .success(let body):
                let count = taken.reduce(0) { $0 + $1.deliveries.messageCount }
                session.gateway.traffic.countOut(Int64(count), bytes: body.count, topic: number)
                session.gateway.meter.count(
                    .delivered, topic: number, group: take.group, messages: count, bytes: body.count)
                responder.respond(fields: response.fields, body: body)
            case .failure(let error): responder.fail(.malformed("the leader's records cannot be decoded: \(error)"))
            }
        }
        if bytes <= Self.smallBytes { respond(encode()) } else { node.replica.compute(in: .messages, encode, respond) }
    }

    func onEnd(_ session: RocketMQSession) {
        guard let grants = pending.removeValue(forKey: session.number) else { return }
        for (token, grant) in grants.sorted(by: { $0.key < $1.key }) {
            subscriptions.cancel(token: token, with: grant)
        }
    }
}

/// The response to a POP request.
private struct PopResponse: Sendable {
    /// Highest retry count that a consumer sees. From 16 on, Java acknowledges an old message on which it has failed.
    private static let maximumRetryCount: UInt32 = 15

    let time: Int64
    let invisibleTime: Int64
    let isOrdered: Bool
    /// Broker name in the receipts. Java sends each acknowledgement there.
    let brokerName: ByteString

    /// Java replaces the receipts by its own unless `startOffsetInfo` has an entry. It reads `orderCountInfo` only for
    /// messages without a receipt, so each message has its count itself.
    var fields: HeaderFields {
        ["popTime": time, "invisibleTime": invisibleTime, "reviveQid": 0, "restNum": 0, "startOffsetInfo": "0 0 0"]
    }

    func body(
        _ taken: [TakenMessages], of topic: RocketMQTopic, for take: TakeRequest, _ host: MessageHost
    ) throws -> ByteSlice {
        var writer = ByteWriter()
        for part in taken {
            let encoder = MessageEncoder(topic, part.key, host, answering: take)
            let receipt = PopReceipt(subscription: part.subscription, token: take.token, isOrdered: isOrdered)
            for batch in part.batches {
                let header = try RecordBatchHeader(batch)
                var records = RecordIterator(header: header, body: batch.dropFirst(RecordBatchHeader.size))
                while let record = try RecordCursor.read(&records) {
                    let text = receipt.text(
                        time: time, invisibleTime: invisibleTime, brokerName: brokerName,
                        partition: part.key.partition, offset: record.offset)
                    var message = encoder.message(record, receipt: text)
                    let count =
                        max(part.deliveries[record.offset]?.count ?? 1, 1) + encoder.earlierFailures(of: message)
                    message.reconsumeTimes = Int32(min(count - 1, Self.maximumRetryCount))
                    try encoder.restoreCompression(of: &message, from: record)
                    message.encode(into: &writer)
                }
            }
        }
        return writer.finish()
    }
}
