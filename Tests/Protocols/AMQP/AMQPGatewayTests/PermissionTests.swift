import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRecords
import HoldfastTestGateways
import Testing

struct PermissionTests {
    private let cluster: AMQPCluster
    private let admin: AMQPClient

    /// The queue "q" has one message, and is bound to the exchange "e". The user "ann" may do everything.
    init() throws {
        cluster = try AMQPCluster(clients: { ($0.access.isEnforced, $0.access.superUsers) = (true, [.user("a")]) })
        admin = try cluster.connect(declaring: "q", user: "a")
        try admin.call(
            .methods(
                .exchangeDeclare(name: "e", type: "direct"), .queueBind(queue: "q", exchange: "e", key: "q"),
                .exchangeBind(destination: "e", source: "amq.topic", key: "q")), .publish("old"))
        cluster.apply(.access(.add([Self.rule(.all, "*")])))
    }

    private static func rule(_ operation: AclOperation, _ name: ByteString, isDenial: Bool = false) -> AclBinding {
        AclBinding(
            resource: AclResource(type: .topic, name: name),
            rule: AclRule(principal: .user("ann"), host: "*", operation: operation, isDenial: isDenial))
    }

    @Test func aUserWhoIsDeniedDeleteRemovesNoMessage() throws {
        cluster.apply(.access(.add([Self.rule(.delete, "*", isDenial: true)])))
        let attempts: [AMQPMethod] = [
            .queuePurge(name: "q"), .queueDelete(name: "q", ifUnused: false, ifEmpty: false),
            .exchangeDelete(name: "e", ifUnused: false), .queueUnbind(queue: "q", exchange: "e", key: "q"),
            .exchangeUnbind(destination: "e", source: "amq.topic", key: "q"), .get(queue: "q", noAck: true),
            .get(queue: "q", noAck: false), .consume(queue: "q", consumer: "c", options: .noAck),
        ]
        for method in attempts {
            #expect(try cluster.connect(user: "ann").ending(after: .methods(method)) == "channel 403", "\(method)")
        }
        try cluster.connect(user: "ann").call(.publish("new", by: "amq.topic"))
        #expect(try admin.drain() == ["old", "new"])
    }

    @Test func aMereReaderHasItsOwnExclusiveQueue() throws {
        cluster.apply(.access(.add([Self.rule(.delete, "*", isDenial: true)])))
        let reader = try cluster.connect(user: "ann")
        try reader.declare("copy", .exclusive)
        try reader.call(.methods(.queueBind(queue: "copy", exchange: "e", key: "q")), .consume("copy", .noAck))
        try admin.call(.publish("new", by: "e"))
        #expect(try reader.replies().delivered == ["new"])
        let end = ByteSlice.methods(
            .queueUnbind(queue: "copy", exchange: "e", key: "q"), .queuePurge(name: "copy"),
            .queueDelete(name: "copy", ifUnused: false, ifEmpty: false))
        #expect(try reader.ending(after: end) == "open")
    }

    @Test(arguments: [AclOperation.read, .delete]) func aNewDenialEndsARunningConsumer(operation: AclOperation) throws {
        try admin.declare("r")
        // These sessions take the check through several turns.
        let others = (0..<300).map { _ in cluster.dial() }
        let client = try cluster.connect(user: "ann")
        let second = ByteSlice.methods(.channelOpen, .consume(queue: "r", consumer: "r", options: .noAck), on: 2)
        #expect(try client.call(.consume(), second).delivered == ["old"])
        cluster.apply(.access(.add([Self.rule(operation, "q", isDenial: true)])))
        #expect(try client.ending(after: .empty) == "channel 403")
        try admin.call(.publish("new"), .publish("other", to: "r"))
        #expect(try client.replies().delivered == ["other"])
        #expect(try admin.drain() == ["old", "new"])
        #expect(others.allSatisfy { $0.socket.closeReason == nil })
    }

    @Test(arguments: ["", "e"]) func aNewDenialStopsAnOpenTransaction(exchange: String) throws {
        let client = try cluster.connect(user: "ann")
        try client.call(.methods(.txSelect), .publish("new", by: ByteString(exchange)))
        cluster.apply(.access(.add([Self.rule(.write, "*", isDenial: true)])))
        #expect(try client.ending(after: .methods(.txCommit)) == "channel 403")
        #expect(try admin.drain() == ["old"])
    }

    private func limit(_ kind: RateQuotaKind) {
        let change = RateQuotaChange(kind: kind, bits: 1000.0.bitPattern)
        cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .named("ann"), client: nil), changes: [change])))
    }

    @Test(arguments: ["", "e"]) func aNewDenialStopsAThrottledPublish(exchange: String) throws {
        limit(.producerByteRate)
        let (client, large) = (try cluster.connect(user: "ann"), String(repeating: "x", count: 12_000))
        try client.call(.publish(large, "late", by: ByteString(exchange)))
        cluster.apply(.access(.add([Self.rule(.write, "*", isDenial: true)])))
        cluster.nodes.run(milliseconds: 4000)
        #expect(try client.ending(after: .empty) == "channel 403")
        #expect(try admin.drain() == ["old", large])
    }

    @Test func aNewConnectionDoesNotPassTheQuotaOfConsumers() throws {
        limit(.consumerByteRate)
        cluster.gateway.hub.rateQuotas.charge(.consumerByteRate, bytes: 13_000, to: "ann")
        let client = cluster.dial(user: "ann")
        #expect(try client.call(.login(), .opening(), .get).allSatisfy { $0.body.isEmpty })
        cluster.nodes.run(milliseconds: 6000)
        #expect(try client.replies().last?.body == "old")
    }

    /// Kafka, RocketMQ and the admin port find a topic by its name, its id or its number.
    @Test func exclusiveAndReplyQueuesHaveNoTopic() throws {
        try admin.declare("own", .exclusive)
        try admin.call(.consume(QueueName.replyPrefix, .noAck))
        let broker = cluster.gateway.hub.broker
        #expect(broker.exclusiveQueues.count == 2)
        for number in broker.exclusiveQueues.numbers {
            let topic = try #require(broker.storedTopic(number: number))
            #expect(broker.topicNumber(named: topic.name) == nil && broker.topicNumber(id: topic.id) == nil)
            #expect(broker.name(ofTopic: number) == nil && broker.topic(number: number) == nil)
        }
    }

    /// A case for each method, so a new method needs an entry. Requests get the names of `init`.
    private static func request(like method: AMQPMethod) -> ByteSlice? {
        switch method {
        case .exchangeDeclare: .methods(.exchangeDeclare(name: "new", type: "direct"))
        case .exchangeDelete: .methods(.exchangeDelete(name: "e", ifUnused: false))
        case .exchangeBind: .methods(.exchangeBind(destination: "e", source: "amq.direct", key: "k"))
        case .exchangeUnbind: .methods(.exchangeUnbind(destination: "e", source: "amq.topic", key: "q"))
        case .queueDeclare: .methods(.queueDeclare(name: "new"))
        case .queueBind: .methods(.queueBind(queue: "q", exchange: "e", key: "k"))
        case .queueUnbind: .methods(.queueUnbind(queue: "q", exchange: "e", key: "q"))
        case .queuePurge: .methods(.queuePurge(name: "q"))
        case .queueDelete: .methods(.queueDelete(name: "q", ifUnused: false, ifEmpty: false))
        case .consume: .consume()
        case .get: .get
        case .publish: .publish("new")
        // These concern only the client's own connection. A user without an account may open a virtual host.
        case .connectionStartOk, .connectionSecureOk, .connectionTuneOk, .connectionOpen, .connectionClose,
            .connectionCloseOk, .updateSecret, .channelOpen, .channelFlow, .channelFlowOk, .channelClose,
            .channelCloseOk, .accessRequest, .qos, .confirmSelect, .txSelect, .txRollback:
            nil
        // These end what an allowed request has begun. A commit needs the permissions of its publishes.
        case .cancel, .cancelOk, .ack, .nack, .reject, .recover, .recoverAsync, .txCommit: nil
        // Only the server sends these.
        case .connectionStart, .connectionSecure, .connectionTune, .connectionOpenOk, .connectionBlocked,
            .connectionUnblocked, .updateSecretOk, .channelOpenOk, .accessRequestOk, .exchangeDeclareOk,
            .exchangeDeleteOk, .exchangeBindOk, .exchangeUnbindOk, .queueDeclareOk, .queueBindOk, .queuePurgeOk,
            .queueDeleteOk, .queueUnbindOk, .qosOk, .consumeOk, .returned, .deliver, .getOk, .getEmpty, .recoverOk,
            .confirmSelectOk, .txSelectOk, .txCommitOk, .txRollbackOk:
            nil
        }
    }

    /// One of each method that the decoder knows. All its fields are zero or empty.
    static var allMethods: [AMQPMethod] {
        var methods: [AMQPMethod] = []
        for classID in stride(from: UInt8(5), through: 120, by: 5) {
            for number in UInt8(0)...130 {
                let decoded = (0...16).lazy.map { size in
                    Result { try AMQPMethod(ByteSlice([0, classID, 0, number] + [UInt8](repeating: 0, count: size))) }
                }
                for case .success(let method) in decoded where methods.last?.id != method.id { methods.append(method) }
            }
        }
        return methods
    }

    /// With `isDenied`, the client first has all permissions, and a deny rule arrives while its connection is open.
    @Test(arguments: [false, true]) func everyMethodIsRefusedWithoutAPermission(isDenied: Bool) throws {
        let requests = Self.allMethods.compactMap { method in Self.request(like: method).map { (method, $0) } }
        #expect(requests.count >= 12)
        let clients = try requests.map { _ in try cluster.connect(user: isDenied ? "ann" : "eve") }
        if isDenied {
            let inspection = ByteSlice.methods(.queueDeclare(name: "q", options: .passive))
            for client in clients { #expect(try client.ending(after: inspection) == "open") }
            cluster.apply(.access(.add([Self.rule(.all, "*", isDenial: true)])))
        }
        for ((method, request), client) in zip(requests, clients) {
            #expect(try client.ending(after: request) == "channel 403", "\(method)")
        }
        #expect(try admin.drain() == ["old"])
    }

    @Test func furtherChangesOfTheRulesDoNotEndTheConnectionOfADeniedConsumer() throws {
        let client = try cluster.connect(user: "ann")
        try client.call(.consume())
        cluster.propose(.access(.add([Self.rule(.read, "q", isDenial: true)])))
        while cluster.gateway.hub.authorizer.refusalCount == 0, cluster.nodes.step() {
            cluster.propose(.access(.add([Self.rule(.read, "other")])))
        }
        #expect(try client.ending(after: .empty) == "channel 403" && client.socket.closeReason == nil)
    }

    @Test func aRemovedRuleEndsARunningConsumer() throws {
        let client = try cluster.connect(user: "ann")
        try client.call(.consume())
        cluster.apply(.access(.remove([Self.rule(.all, "*")])))
        #expect(try client.ending(after: .empty) == "channel 403")
    }
}
