import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQWire

/// Handles the calls of simple and push consumers with `SubscriptionOperations`.
final class GRPCConsumers {
    /// Range of the time for which a call waits for messages. A group's first call needs time to subscribe.
    private static let waits = Duration.milliseconds(200)...Duration.seconds(120)
    /// A connection gets no messages while it has more unread output than this, in bytes.
    private static let maximumUnsentBytes = 32 << 20
    /// A new receive call is refused while the connection's pending calls hold this many bytes.
    private static let maximumPendingBytes = 1 << 20

    let renewals: Renewals
    private unowned let gateway: RocketMQGateway
    private let node: Node
    private let subscriptions: SubscriptionOperations
    /// The newest pending receive call of each token, with the time at which its long poll ends. A token identifies a
    /// receive attempt, and a client's retry of that attempt has the same token.
    private var pending: [UInt64: (call: GRPCCall, end: Instant)] = [:]
    /// Calls that were pending when this node connected to a leader, latest end first. A new leader restarts their long
    /// polls, so `tick` cancels each at its original end.
    private var repeated: [(call: GRPCCall, end: Instant)] = []

    init(_ gateway: RocketMQGateway) {
        self.gateway = gateway
        node = gateway.hub.node
        subscriptions = gateway.hub.subscriptions
        renewals = Renewals(gateway)
    }

    var pendingCount: Int { pending.count }

    /// Checks the client's permissions, and returns the topic's number.
    private func open(
        _ topic: RocketMQTopic, for group: ByteString, _ call: GRPCCall
    ) throws(RocketMQError) -> (number: UInt32, grant: ConsumerGrant) {
        let grant = try call.responder.grantConsuming(topic, group: group)
        if grant.topic.shape == nil { throw .unknownHere(topic) }
        guard let shape = topic.matching(grant.topic.shape) else { throw .unknown(topic) }
        guard !shape.isQueue else {
            throw RocketMQError(.noPermission, "topic \(topic.name) is an AMQP queue; only AMQP consumers can read it")
        }
        return (shape.number, grant)
    }

    private static func milliseconds(ofInvisibleTime time: Duration, minimum: Int64) throws(GRPCStatus) -> Int64 {
        guard minimum...SubscriptionSettings.maximumInvisibleTime ~= time.millisecondsRoundedUp else {
            throw GRPCStatus(.illegalInvisibleTime, "the invisible time must be between \(minimum) ms and 12 hours")
        }
        return time.millisecondsRoundedUp
    }

    // MARK: Receiving

    func receive(_ call: GRPCCall, _ message: ProtobufMessage, clientID: ByteString) throws {
        let group = try message.group(1)
        let topic = try message.message(2).topic(1)
        let namespace = try Namespace(of: try message.message(2).message(1))
        let (number, grant) = try open(topic, for: group, call)
        let renews = message.integer(6) != 0
        let attempt = message.bytes(8)
        guard message.integer(4) > 0 else { throw GRPCStatus(.badRequest, "the batch size must be at least 1") }
        try requireRoom(call, renews: renews)
        guard call.session.base.heldBytes < Self.maximumPendingBytes else {
            throw GRPCStatus(.tooManyRequests, "too many calls are waiting on this connection")
        }
        let time = renews ? gateway.settings.grpc.renewalTime : try message.duration(5)
        let user = call.responder.permissions.client.principal
        let token = token(attempt, of: [user.text, clientID, group, topic.name])
        let mayRepeat = !attempt.isEmpty
        var take = TakeRequest(
            group: group, sources: [.init(topic: number)], token: token,
            invisibleTime: try Self.milliseconds(ofInvisibleTime: time, minimum: 10))
        take.maximumCount = min(Int(message.integer(4)), SubscriptionOperations.maximumMessages)
        take.wantsRetries = topic.group != group
        // A push consumer (`renews`) learns only at its start whether the group is ordered, and its calls do not show
        // what it has learned. So assume that it handles the messages of a response in parallel.
        take.isConcurrent = renews
        take.filter = try filter(try message.message(3), of: group)
        let wanted = min(
            message.has(7) ? try message.duration(7) : .hours(1), call.deadline - node.clock.now - .seconds(1))
        let wait = min(max(wanted, Self.waits.lowerBound), Self.waits.upperBound)
        take.waitMilliseconds = wait.wholeMilliseconds
        try call.hold(message, besides: take.filter?.memoryBytes ?? 0)
        let delay = call.session.link.delay
        pending[token] = (call, node.clock.now + wait)
        call.onCancel = { [unowned self, id = ObjectIdentifier(call)] in
            // A repeated call with the same token may have replaced this call.
            guard let newest = pending[token]?.call, ObjectIdentifier(newest) == id else { return }
            subscriptions.cancel(token: token, with: grant)
        }
        subscriptions.take(take, with: grant, deadline: call.leaderDeadline + wait) { [unowned self, take] result in
            if pending[token]?.call === call { pending[token] = nil }
            var receipts: [TakeReceipt] = []
            do {
                let taken = try result.mapError { RocketMQError($0) }.get()
                receipts = taken.flatMap { part in
                    part.deliveries.ranges.flatMap(\.offsets).map { TakeReceipt(part, offset: $0, token: token) }
                }
                if taken.isEmpty { return call.respond(GRPCStatus(.messageNotFound, "no new message")) { _ in } }
                guard call.isOpen else { throw GRPCStatus(.unavailable, "the client has disconnected") }
                try requireRoom(call, renews: renews)
                try deliver(taken, of: topic, in: namespace, answering: take, for: time, to: call)
                // After its deadline the client drops the response, and a proxy may not pass on its cancellation.
                if renews, node.clock.now + delay < call.deadline {
                    renewals.add(receipts, topic: number, with: grant, of: call)
                }
            } catch {
                let hasGone = !call.isOpen
                call.fail(error)
                // Release the messages early only if the client has gone and cannot repeat this attempt. A client that
                // is still connected would get them in its other calls, fail again, and use up their delivery attempts.
                // Messages that are not released return after their invisible time.
                guard hasGone, !mayRepeat, !receipts.isEmpty else { return }
                subscriptions.settle(
                    receipts, topic: number, .release, milliseconds: min(time.wholeMilliseconds, 1_000), with: grant,
                    deadline: call.leaderDeadline
                ) { _ in }
            }
        }
    }

    /// The same `attempt_id` of a client has the same token at every node, and so gets the same messages.
    private func token(_ attempt: ByteSlice, of names: [ByteString]) -> UInt64 {
        let name = (names + [ByteString(attempt)]).joined(separator: "\n")
        let bits = attempt.isEmpty ? node.entropy.next() : Digest.sha256.hash(ByteSlice(name)).uint64(at: 0)
        return max(bits >> 1, 1)
    }

    private func filter(_ message: ProtobufMessage, of group: ByteString) throws -> MessageFilter {
        let text = try message.text(2)
        do { return try MessageFilter(message.integer(1) == 2 ? .sql92 : .tags, text) } catch {
            throw GRPCStatus(.illegalFilter, "group \(group) cannot receive messages: \(error.description)")
        }
    }

    private func requireRoom(_ call: GRPCCall, renews: Bool) throws(GRPCStatus) {
        let limit = call.session.link.responseBudget > 0 ? Self.maximumUnsentBytes : 64 << 10
        guard call.session.base.unsentBytes <= limit else {
            throw GRPCStatus(.tooManyRequests, "the client has not read its earlier responses")
        }
        guard !renews || renewals.hasRoom(for: call) else {
            throw GRPCStatus(.tooManyRequests, "push consumers hold too many unacknowledged messages")
        }
    }

    private func deliver(
        _ taken: [TakenMessages], of topic: RocketMQTopic, in namespace: Namespace, answering take: TakeRequest,
        for time: Duration, to call: GRPCCall
    ) throws(RocketMQError) {
        var responses: [ByteSlice] = []
        for part in taken {
            let encoder = MessageEncoder(topic, part.key, call.session.base.storeHost, answering: take)
            for record in try Self.records(in: part.batches) {
                let message = encoder.message(record)
                let receipt = TakeReceipt(part, offset: record.offset, token: take.token)
                let count = Int(part.deliveries[record.offset]?.count ?? 1) + Int(encoder.earlierFailures(of: message))
                let delivery = (receipt.handle, min(count, Int(Int32.max)), time)
                responses.append(
                    ProtobufWriter.encode { response in
                        let digest = Digest.sha1.hash(message.body)
                        response.message(2) {
                            message.encode(into: &$0, digest: digest, namespace: namespace, delivery: delivery)
                        }
                    })
            }
        }
        let bytes = responses.reduce(0) { $0 + $1.count }
        gateway.traffic.countOut(Int64(responses.count), bytes: bytes, topic: taken[0].key.topic)
        gateway.meter.count(
            .delivered, topic: taken[0].key.topic, group: take.group, messages: responses.count, bytes: bytes)
        let timestamp = ProtobufWriter.encode {
            $0.duration(3, .milliseconds(node.replica.clusterClock.agreedMilliseconds))
        }
        call.respond(more: responses + [timestamp]) { _ in }
    }

    private static func records(in batches: [ByteSlice]) throws(RocketMQError) -> [Record] {
        var all: [Record] = []
        do {
            for batch in batches {
                let header = try RecordBatchHeader(batch)
                var records = RecordIterator(header: header, body: batch.dropFirst(RecordBatchHeader.size))
                while let record = try RecordCursor.read(&records) { all.append(record) }
            }
        } catch {
            throw RocketMQError(.systemError, "the leader's records cannot be decoded: \(error)")
        }
        return all
    }

    // MARK: Settling

    func acknowledge(_ call: GRPCCall, _ message: ProtobufMessage) throws {
        let entries = try message.messages(3).map { (id: try $0.text(1), handle: try $0.text(2)) }
        guard (1...SubscriptionOperations.maximumMessages).contains(entries.count) else {
            throw GRPCStatus(.badRequest, "a call must have 1 to \(SubscriptionOperations.maximumMessages) receipts")
        }
        try settle(entries.map(\.handle), .accept, call, message) { results in
            let isUniform = results.allSatisfy { $0 == results[0] }
            call.respond(isUniform ? results[0] : GRPCStatus(.multipleResults, "some receipts are invalid")) { writer in
                for (entry, result) in zip(entries, results) {
                    writer.message(2) {
                        $0.text(1, entry.id)
                        $0.text(2, entry.handle)
                        $0.message(3, result.encode)
                    }
                }
            }
        }
    }

    func postpone(_ call: GRPCCall, _ message: ProtobufMessage) throws {
        let handle = try message.text(3)
        // Python stores whatever receipt comes, also with an error.
        call.addFields = { writer, _ in writer.text(2, handle) }
        let time = try Self.milliseconds(ofInvisibleTime: try message.duration(4), minimum: 0)
        try settle([handle], .release, milliseconds: time, call, message) { call.respond($0[0]) { $0.text(2, handle) } }
    }

    func reject(_ call: GRPCCall, _ message: ProtobufMessage) throws {
        try settle([try message.text(3)], .reject, call, message) { call.respond($0[0]) { _ in } }
    }

    /// `respond` gets one result for each handle, unless the whole call fails.
    private func settle(
        _ handles: [ByteString], _ type: AckType, milliseconds: Int64 = 0, _ call: GRPCCall,
        _ message: ProtobufMessage, _ respond: @escaping ([GRPCStatus]) -> Void
    ) throws {
        let group = try message.group(1)
        let receipts = handles.map(TakeReceipt.init(handle:))
        let (topic, grant) = try open(try message.topic(2), for: group, call)
        try call.hold(message)
        renewals.remove(receipts, of: call.session)
        subscriptions.settle(
            receipts, topic: topic, type, milliseconds: milliseconds, with: grant, deadline: call.leaderDeadline
        ) { result in
            let invalid = GRPCStatus(.invalidReceipt, "the receipt is not from the message's latest delivery")
            do { respond(try result.mapError { RocketMQError($0) }.get().map { $0 ? .ok : invalid }) } catch {
                call.fail(error)
            }
        }
    }

    // MARK: Events

    func onProxyConnected() {
        // The new leader needs a moment to find the messages that the old one has given to a token.
        let earliest = node.clock.now + .milliseconds(500)
        repeated = pending.sorted { ($0.value.end, $0.key) > ($1.value.end, $1.key) }
            .map { ($0.value.call, max($0.value.end, earliest)) }
    }

    func tick() {
        renewals.tick()
        for _ in 0..<min(repeated.count, 1024) where repeated[repeated.count - 1].end <= node.clock.now {
            repeated.removeLast().call.onCancel.take()?()
        }
    }

    func abandon() {
        pending = [:]
        repeated = []
        renewals.abandon()
    }
}

extension TakeReceipt {
    fileprivate init(_ part: TakenMessages, offset: Int64, token: UInt64) {
        self.init(subscription: part.subscription, partition: part.key.partition, offset: offset, token: token)
    }

    /// A malformed handle becomes a receipt that is never valid.
    fileprivate init(handle: ByteString) {
        let parts = handle.prefix(96).split(separator: "-").compactMap { UInt64($0) }
        guard parts.count == 4, let partition = UInt32(exactly: parts[1]), let offset = Int64(exactly: parts[2]) else {
            self.init(subscription: 0, partition: 0, offset: -1, token: 0)
            return
        }
        self.init(subscription: parts[0], partition: partition, offset: offset, token: parts[3])
    }

    fileprivate var handle: ByteString { "\(subscription)-\(partition)-\(offset)-\(token)" }
}
