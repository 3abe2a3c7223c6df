import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// Drops and risks that an operator must learn of, and those that a safe application causes all day.
struct LossReportTests {
    private let cluster: AMQPCluster
    private let client: AMQPClient

    init() throws {
        cluster = try AMQPCluster()
        client = try cluster.connect(declaring: "q")
    }

    private var broker: Broker { cluster.gateway.hub.broker }
    private var manager: QueueManager { get throws { try #require(cluster.gateway.hub.replica.leader?.queues) } }
    private var losses: [RecentLosses.Kind] { broker.losses.recent.entries.map(\.kind) }
    private var lostKeys: [ByteString] {
        get throws { try manager.unroutableDrops().drops.flatMap(\.examples).map(\.key) }
    }

    private func risks(of client: AMQPClient) -> [ClientRisk.Target?] {
        (client.socket.link?.riskyClients ?? []).filter { !cluster.gateway.hub.isHarmless($0.risk) }.map(\.risk.target)
    }

    private func name(_ name: ByteString) -> QueueName { QueueName(host: "/", name: name) }

    // MARK: Unroutable messages

    /// The exchange is durable. A delivery mode of 0 stands for none.
    @Test(
        arguments: [
            ("fanout", Audience.none, 2, false), ("topic", .none, 1, false), ("topic", .none, 0, true),
            ("topic", .none, 2, true), ("direct", .none, 1, true), ("direct", .temporary, 0, false),
            ("direct", .temporary, 2, true), ("topic", .lasting, 1, true),
        ] as [(ByteString, Audience, UInt8, Bool)])
    func onlyABroadcastMayReachNobody(type: ByteString, audience: Audience, mode: UInt8, isLoss: Bool) throws {
        try client.declare("own", .exclusive)
        try client.call(.methods(.exchangeDeclare(name: "e", type: type, options: .durable)))
        if audience != .none {
            try client.call(
                .methods(.queueBind(queue: audience == .lasting ? "q" : "own", exchange: "e", key: "right")))
        }
        try client.call(.publish("m", to: "wrong", by: "e") { $0.deliveryMode = mode == 0 ? nil : mode })
        #expect(try lostKeys == (isLoss ? ["wrong"] : []))
    }

    @Test func aReturnIsNotedWithoutALoss() throws {
        try client.call(.publish("m", to: "typo", isMandatory: true), .publish("m", to: "amq.gen-1", isMandatory: true))
        #expect(try lostKeys == ["typo"] && manager.unroutableDrops().drops.map(\.isReturned) == [true])
        #expect(broker.losses.queues.dropped[.unroutable] == nil)
    }

    @Test func aReplyToACallerThatHasGoneIsNoLoss() throws {
        let caller = try cluster.connect()
        try caller.declare("replies", .exclusive)
        try caller.call(.methods(.queueBind(queue: "replies", exchange: "amq.direct", key: "caller")))
        try client.call(.methods(.queueBind(queue: "q", exchange: "amq.direct", key: "q")))
        try caller.call(.methods(.queueBind(queue: "replies", exchange: "amq.topic", key: "ui.user7.*")))
        try client.call(.methods(.queueBind(queue: "q", exchange: "amq.topic", key: "q")))
        caller.disconnect()
        cluster.settle()
        try client.call(.publish("m", to: "replies"), .publish("m", to: "amq.gen-unknown"))
        try client.call(.publish("m", to: "caller", by: "amq.direct"), .publish("m", to: "ui.user7.a", by: "amq.topic"))
        #expect(try lostKeys == [] && broker.losses.queues.dropped[.unroutable] == 4)
        // The same name, once it has belonged to a lasting queue.
        try client.declare("replies", .durable)
        try client.call(.methods(.queueDelete(name: "replies", ifUnused: false, ifEmpty: false)))
        try client.call(.publish("m", to: "replies"), .publish("m", to: "typo"))
        try client.call(.publish("m", to: "caller", by: "amq.direct") { $0.deliveryMode = 2 })
        #expect(try lostKeys == ["replies", "typo", "caller"])
    }

    @Test func aDelayedMessageWhoseExchangeIsDeletedIsALoss() throws {
        let arguments: FieldTable = ["x-delayed-type": .text("fanout")]
        try client.call(.methods(.exchangeDeclare(name: "e", type: "x-delayed-message", arguments: arguments)))
        try client.call(.methods(.queueBind(queue: "q", exchange: "e", key: "")))
        try client.call(.publish("m", by: "e") { $0.headers = ["x-delay": .int32(1_000)] })
        try client.call(.methods(.exchangeDelete(name: "e", ifUnused: false)))
        cluster.nodes.run(milliseconds: 3_000)
        #expect(try manager.unroutableDrops().drops.map(\.exchange.name) == ["e"])
    }

    // MARK: Drops from queues

    @Test(
        arguments: [
            ("retry 1: ", "q", true, false), ("failed: ", "other", false, false), ("", "q", false, true),
            (nil, "other", true, true),
        ] as [(String?, ByteString, Bool, Bool)])
    func aRejectedJobIsKeptAndReportedUnlessItWasCopied(stamp: String?, key: ByteString, isOwn: Bool, isShown: Bool)
        throws
    {
        let body = String(repeating: "job ", count: 20)
        let publisher = isOwn ? client : try cluster.connect()
        try client.declare("other")
        try client.call(.publish(body))
        try client.call(.methods(.get(queue: "q", noAck: false)))
        try publisher.call(.publish(stamp.map { $0 + body } ?? "a line for the log", to: key))
        try client.call(.methods(.reject(tag: 1, requeue: false)))
        cluster.nodes.run(milliseconds: 200)
        #expect(try manager.totals.spare == 1 && broker.losses.queues.dropped.isEmpty)
        #expect(try manager.notices(limit: 9).count == (isShown ? 1 : 0))
        #expect(try manager.hasOnlyRetriedMessages(in: name("dlq.q")) != isShown)
    }

    @Test(arguments: [("replies", false), ("never-declared", true), (nil, true)] as [(ByteString?, Bool)])
    func anExpiredMessageIsALossUnlessACallerHasWaitedForIt(replyTo: ByteString?, isLoss: Bool) throws {
        try client.declare("replies", .exclusive)
        try client.call(.publish("m") { ($0.expiration, $0.replyTo) = ("10", replyTo) })
        cluster.nodes.run(milliseconds: 1_000)
        #expect(broker.losses.queues.dropped[.expired] == 1 && losses == (isLoss ? [.dropped] : []))
    }

    @Test func theLossesOfAQueueOutlastIt() throws {
        try client.declare("idle", .durable, ["x-message-ttl": .int32(10), "x-expires": .int32(500)])
        try client.call(.publish("a", "b", to: "idle"))
        cluster.nodes.run(milliseconds: 2_000)
        #expect(losses == [.queueExpired] && broker.losses.recent.entries.map(\.lost) == [2])
    }

    @Test(
        arguments: [
            ("rpc.reply-shop-0b9e6f0c-7a52-4f0e-9d55-3c1e8a7b2d46", 300_000, true),
            ("reply_0b9e6f0c7a524f0e9d553c1e8a7b2d46", 1_800_000, true),
            ("orders.0b9e6f0c-7a52-4f0e-9d55-3c1e8a7b2d46", 86_400_000, false), ("orders", 300_000, false),
        ] as [(String, Int32, Bool)])
    func aDurableQueueOfOneProcessIsTemporary(queue: String, expires: Int32, isTemporary: Bool) throws {
        try client.declare(queue, .durable, ["x-expires": .int32(expires)])
        #expect(try manager.droppingLimits(of: name(ByteString(queue))) == (isTemporary ? [] : ["expires"]))
    }

    @Test(arguments: [true, false]) func aDurableAutoDeleteQueueLosesItsBacklog(isDurable: Bool) throws {
        try client.declare("orders", isDurable ? [.durable, .autoDelete] : .autoDelete)
        try client.call(.publish("a", "b", to: "orders"))
        let worker = try cluster.connect()
        try worker.call(.consume("orders"))
        worker.disconnect()
        cluster.nodes.run(milliseconds: 1_000)
        #expect(broker.number(ofQueue: name("orders")) == nil && losses == (isDurable ? [.deleted] : []))
    }

    @Test func messagesThatExpireIntoAMissingExchangeAreNoRisk() throws {
        try client.declare("w", .durable, ["x-message-ttl": .int32(10), "x-dead-letter-exchange": .text("missing")])
        try client.call(.publish("a", to: "w"))
        cluster.nodes.run(milliseconds: 1_000)
        #expect(try manager.droppingLimits(of: name("w")) == [] && broker.number(ofQueue: name("dlq.w")) != nil)
    }

    @Test func harmlessClientsPushOutNoRealOne() throws {
        try client.call(.publish("m"))
        client.disconnect()
        for number in 0..<260 {
            let other = try cluster.connect()
            try other.call(
                .methods(.exchangeDeclare(name: "e\(number)", type: "fanout")), .publish("m", by: "e\(number)"))
            other.disconnect()
        }
        let hub = cluster.gateway.hub
        #expect(hub.recentRisks.clients(now: hub.now).first?.risk.target == .queue(name("q")))
        #expect(hub.recentRisks.isCut(now: hub.now) == false)
    }

    @Test(arguments: [true, false]) func aQueueThatExpiresWithMessagesIsALossIfItIsDurable(isDurable: Bool) throws {
        try client.declare("idle", isDurable ? .durable : [], ["x-expires": .int32(500)])
        #expect(try manager.droppingLimits(of: name("idle")) == (isDurable ? ["expires"] : []))
        try client.call(.publish("m", to: "idle"))
        cluster.nodes.run(milliseconds: 2_000)
        #expect(broker.losses.queues.dropped[.deleted] == 1 && losses == (isDurable ? [.queueExpired] : []))
    }

    @Test func aPurgeAndADeletionAreRecorded() throws {
        try client.call(.publish("a"), .methods(.queuePurge(name: "q")))
        #expect(losses == [.purged])
        try client.call(.publish("b"), .methods(.queueDelete(name: "q", ifUnused: false, ifEmpty: false)))
        #expect(broker.losses.recent.entries.map(\.subject) == [.deletedQueue(name("q"))] && losses == [.deleted])
    }

    @Test func aDelayQueueAndALongLifetimeAreNoRisk() throws {
        let delay: FieldTable = [
            "x-message-ttl": .int32(1_000), "x-expires": .int32(11_000), "x-dead-letter-exchange": .text(""),
            "x-dead-letter-routing-key": .text("q"),
        ]
        try client.declare("delay", .durable, delay)
        try client.declare("week", .durable, ["x-message-ttl": .int32(604_800_000)])
        try client.declare("day", .durable, ["x-message-ttl": .int32(86_400_000)])
        let manager = try manager
        #expect(["delay", "week", "day"].map { manager.droppingLimits(of: name($0)) } == [[], [], ["message-ttl"]])
    }

    // MARK: Risks of clients

    @Test func temporaryQueuesHideNoRealRisk() throws {
        for number in 0..<40 {
            try client.declare("own-\(number)", .exclusive)
            try client.call(.methods(.get(queue: "own-\(number)", noAck: true)), .publish("m", to: "own-\(number)"))
            if number == 20 { try client.call(.methods(.get(queue: "q", noAck: true))) }
        }
        try client.call(.publish("m", by: "amq.fanout"))
        #expect(risks(of: client) == [.queue(name("q"))])
        try client.call(.methods(.queueBind(queue: "q", exchange: "amq.fanout", key: "")))
        #expect(risks(of: client) == [.queue(name("q")), .exchange(name("amq.fanout"))])
    }

    @Test func destinationsBeyondTheLimitAreOneRiskWithoutAName() throws {
        for number in 0..<20 {
            try client.declare("q-\(number)", .durable)
            try client.call(.publish("m", to: "q-\(number)"))
        }
        #expect(risks(of: client).count == 17 && risks(of: client).last == .some(nil))
    }

    @Test func aRequestNeedsNoConfirmIfItsCallerWaitsForTheReply() throws {
        try client.declare("replies", .exclusive)
        try client.call(.publish("m") { $0.replyTo = "replies" })
        #expect(risks(of: client) == [])
        try client.call(.publish("m") { $0.replyTo = "nobody" })
        #expect(risks(of: client) == [.queue(name("q"))])
    }
}
