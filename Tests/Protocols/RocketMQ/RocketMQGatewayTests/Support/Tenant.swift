import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport

/// A user with clients of all protocols. Each request has a connection of its own, which stays open.
final class Tenant {
    private final class Socket: ClientConnection {
        var clientHost: ByteString = "127.0.0.1"
        var queuedBytes = 0
        var received: [ByteSlice] = []

        func send(_ pieces: [StoredBytes]) { for case .memory(let slice) in pieces { received.append(slice) } }
        func setReading(_ enabled: Bool) {}
        func close(reason: String) {}
    }

    final class Upload: HTTP2Holder {
        private(set) var isRefused = false

        func refuseHeldCalls(reason: String) { isRefused = true }
    }

    private let cluster: RocketMQCluster
    private let http2Memory = HTTP2Memory()
    private let user: ByteString?
    private var connections: [any ClientConnection] = []
    private var count = 0

    /// Names of users have three letters, so that all users take equal amounts. Nil is the anonymous user.
    init(_ user: ByteString?, in cluster: RocketMQCluster) { (self.user, self.cluster) = (user, cluster) }

    func use(of resource: Resource) throws -> ResourceUse {
        try cluster.hub.replica.quotas.use(of: resource, by: user.map { .user($0) } ?? .anonymous)
    }

    /// Tries to take one more piece of a resource. The first partition of "t" has the message at `locator`.
    func take(_ resource: Resource, locator: Int64) throws {
        count += 1
        let name: ByteString = "\(user ?? "any")\(100 + count)"
        switch resource {
        case .topics, .partitions, .metadata: try create(name)
        case .groupTopics: try create(".RETRY.\(name)")
        case .deletedTopics:
            try create(name)
            if let topic = try cluster.hub.broker.topicNumber(named: name) {
                try cluster.apply(.topics(.delete(topic)))
            }
        case .queueGaps: throw TestError("no request for a gap is refused; see QueueBoundsTests")
        case .evictedTransactions: throw TestError("no request is refused; see ShortLivedProducerTests")
        case .groups: try post(.commit(1, group: name))
        case .groupSettings:
            let change = IncrementalAlterConfigsRequest(resources: [
                .init(
                    resourceType: 32, resourceName: name,
                    configs: [.init(name: "consumer.session.timeout.ms", operation: 0, value: "50000")])
            ])
            try call(change)
        case .producerIDs: _ = try makeProducer(nil)
        case .producerStates:
            try produce(.batch(["a"], producer: try makeProducer(nil), epoch: 0, sequence: 0), to: "t")
        case .transactions: _ = try makeProducer(name)
        case .subscriptions, .subscribedPartitions: try pop(group: name)
        case .queues: try call(amqp: { $0.method(.queueDeclare(name: name), channel: 1) })
        case .routing: try call(amqp: { $0.method(.exchangeDeclare(name: name, type: "fanout"), channel: 1) })
        case .deduplication:
            let window = CreateTopicsRequest.Config(name: "holdfast.dedup.window.ms", value: "60000")
            try create(name, configs: [window, .init(name: "holdfast.dedup.id", value: "KEYS")])
            try produce(.batch(keyed: [("id", "a")]), to: name)
        case .groupMembers: try join(group: name)
        case .halfMessages: try post(.send("m", ["TRAN_MSG": "true", "UNIQ_KEY": "\(name)"]))
        case .locks:
            let queue = MessageQueue(topic: "t", brokerName: "holdfast-0", partition: 0)
            try post(RemotingCommand(.lockBatch, body: LockRequest(group: name, clientID: "c", queues: [queue]).body))
        case .pendingTakes, .takeMemory: try pop(group: "g")
        case .transactionRoutes: try stagePublish(to: name)
        case .patternMatches:
            try call(
                ConsumerGroupHeartbeatRequest(
                    groupId: name, memberId: name, memberEpoch: 0, rebalanceTimeoutMs: 60_000,
                    subscribedTopicRegex: "t|\(name)", topicPartitions: []))
        case .renewals:
            let client = try cluster.connectGRPC(user: user)
            connections.append(client)
            for method in [GRPCMethod.sendMessage, .receiveMessage] { _ = try client.code(method) }
        case .shareSessions:
            var request = ShareFetchRequest(groupId: "s", memberId: name, shareSessionEpoch: 0)
            request.topics = [.init(topicId: KafkaUUID(high: 1, low: 1), partitions: [.with { $0.index = 0 }])]
            try call(request)
        case .heartbeats, .producerGroups:
            try post(RemotingCommand(.heartbeat, body: Heartbeat(clientID: name, producerGroups: [name]).body))
        case .pulls: try post(.pull(from: 0, waits: true) { $0.partition = 1 })
        case .largeRequests, .amqpMemory, .unreadResponses, .unsettled: try hold(resource)
        case .grpcRequests: _ = try upload(200_000, into: http2Memory)
        // These end when the cluster runs.
        case .proxyMemory: return try post(.send("m"))
        case .pendingRequests: return try post(RemotingCommand(.getAllTopicList))
        case .pendingOffsets, .offsetWaiters: return try post(.commit(1, group: name))
        case .sendBacks: return try post(.sendBack(locator))
        }
        cluster.settle()
    }

    private func join(group: ByteString) throws {
        try call(
            JoinGroupRequest.with {
                $0.groupId = group
                $0.sessionTimeoutMs = 60_000
                $0.rebalanceTimeoutMs = 60_000
                $0.protocolType = "consumer"
                $0.protocols = [.init(name: "range", metadata: .empty)]
            })
    }

    /// Takes a piece of a resource that refuses no request.
    private func hold(_ resource: Resource) throws {
        switch resource {
        case .largeRequests:
            // The server's sockets do this for each large frame.
            let link = try open(Socket())
            if link.mayReceive(large: 200_000) { link.arrivingBytes = 200_000 }
        case .amqpMemory:
            try call()
            cluster.run(milliseconds: 5_500)
        case .unreadResponses: try leaveUnread(100_000)
        default:
            try pop(group: user ?? "any", partition: 0)
            cluster.settle()
            try cluster.append(kafka: .batch(["a"]))
        }
    }

    /// Opens a connection with unread responses, and waits until the node has judged it.
    @discardableResult func leaveUnread(_ bytes: Int, milliseconds: Int = 1_500) throws -> ClientLink {
        let socket = Socket()
        socket.queuedBytes = bytes
        let link = try open(socket)
        link.receive(frame(of: ApiVersionsRequest(), version: 0))
        cluster.run(milliseconds: milliseconds)
        return link
    }

    /// Opens a connection with an incomplete request, as the server's HTTP/2 sockets report it.
    func upload(_ bytes: Int, into memory: HTTP2Memory, withoutLoginFrom host: ByteString? = nil) throws -> Upload {
        guard let gateway = cluster.leader.kafka else { throw TestError("the node is down") }
        let (socket, upload) = (Socket(), Upload())
        if let host { socket.clientHost = host }
        let listener = host == nil ? KafkaListener.plain.listener : KafkaListener.sasl.listener
        let link = gateway.hub.open(socket, by: listener, of: gateway, user: user)
        memory.update(upload, of: link, bytes: bytes, since: gateway.hub.now)
        return upload
    }

    // MARK: RocketMQ

    private func post(_ request: RemotingCommand) throws {
        let client = try cluster.connect(user: user)
        connections.append(client)
        client.post(request)
    }

    /// Waits for one message of "t", by default in its empty partition.
    private func pop(group: ByteString, partition: Int32 = 1) throws {
        var header = PopRequest()
        (header.group, header.topic, header.partition, header.maxMessages) = (group, "t", partition, 1)
        (header.invisibleMilliseconds, header.waitMilliseconds) = (60_000, 60_000)
        try post(RemotingCommand(.popMessage, fields: header.fields))
    }

    // MARK: Kafka

    /// Returns the bytes that have come in response.
    @discardableResult private func call(_ request: some KafkaRequestBody, version: Int16? = nil) throws -> ByteSlice {
        let socket = Socket()
        try open(socket).receive(frame(of: request, version: version ?? request.newestVersion))
        cluster.settle()
        return .joined(socket.received)
    }

    private func open(_ socket: Socket) throws -> ClientLink {
        guard let gateway = cluster.leader.kafka else { throw TestError("the node is down") }
        connections.append(socket)
        return gateway.hub.open(socket, by: KafkaListener.plain.listener, of: gateway, user: user)
    }

    private func frame(of request: some KafkaRequestBody, version: Int16) -> ByteSlice {
        var writer = ByteWriter()
        request.encodeFrame(into: &writer, version: version, correlationId: 1)
        return writer.finish().dropFirst(4).detached()
    }

    private func create(_ name: ByteString, configs: [CreateTopicsRequest.Config] = []) throws {
        try call(
            CreateTopicsRequest(topics: [
                .init(name: name, numPartitions: 1, replicationFactor: -1, assignments: [], configs: configs)
            ]))
    }

    private func makeProducer(_ name: ByteString?) throws -> Int64 {
        let frame = try call(InitProducerIdRequest(transactionalId: name, transactionTimeoutMs: 60_000), version: 4)
        return try InitProducerIdResponse.decode(frame: frame.dropFirst(4), version: 4).body.producerId
    }

    private func produce(_ batch: ByteSlice, to topic: ByteString) throws {
        var request = ProduceRequest(acks: -1, timeoutMs: 5_000)
        request.append(topic: ByteSlice(topic), partitions: [.init(index: 0, records: batch)])
        try call(request, version: 9)
    }

    // MARK: AMQP

    /// Opens a connection and its channel 1, and sends what each of `steps` writes.
    private func call(amqp steps: ((inout FrameWriter) -> Void)...) throws {
        guard let gateway = cluster.leader.amqp else { throw TestError("the node has no AMQP gateway") }
        let socket = Socket()
        connections.append(socket)
        let link = gateway.hub.open(
            socket, by: AMQPListener.plain.listener(needsAuthentication: false), of: gateway, user: user)
        let opening: [(AMQPMethod, UInt16)] = [
            (.connectionStartOk(properties: [:], mechanism: "PLAIN", response: "\0guest\0guest", locale: ""), 0),
            (.connectionTuneOk(channelMax: 16, frameMax: 8_192, heartbeat: 0), 0), (.connectionOpen(host: "/"), 0),
            (.channelOpen, 1),
        ]
        link.receive(AMQPFrame.protocolHeader)
        for write in [{ for (method, channel) in opening { $0.method(method, channel: channel) } }] + steps {
            var writer = FrameWriter(maximumFrame: 8_192)
            write(&writer)
            link.receive(writer.finishJoined())
            cluster.settle()
        }
    }

    /// Publishes to a new queue, in a transaction that stays open.
    private func stagePublish(to queue: ByteString) throws {
        try call(
            amqp: { $0.method(.queueDeclare(name: queue), channel: 1) }, { $0.method(.txSelect, channel: 1) },
            {
                $0.method(.publish(exchange: "", key: queue), channel: 1)
                $0.content(properties: MessageProperties().encode(), body: ByteSlice(utf8: "m"), channel: 1)
            })
    }
}
