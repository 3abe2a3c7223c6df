import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Permissions and rate quotas of the messages that the leader moves by itself.
struct DeadLetterPermissionTests {
    private let cluster: AMQPCluster
    private let bank: AMQPClient

    /// Only the user "bank" may use the queue "payments". Names without a rule are open to all.
    init() throws {
        cluster = try AMQPCluster(clients: { ($0.access.isEnforced, $0.access.allowsWithoutACL) = (true, true) })
        cluster.apply(.access(.add([Self.rule("bank", "payments")])))
        bank = try cluster.connect(declaring: "payments", user: "bank")
    }

    private static func rule(_ user: ByteString, _ name: ByteString, isPrefix: Bool = false) -> AclBinding {
        AclBinding(
            resource: AclResource(type: .topic, name: name, isPrefix: isPrefix),
            rule: AclRule(principal: .user(user), host: "*", operation: .all, isDenial: false))
    }

    private static func expiring(into exchange: ByteString, key: ByteString? = nil) -> FieldTable {
        var arguments: FieldTable = ["x-message-ttl": .int32(0), "x-dead-letter-exchange": .text(exchange)]
        arguments["x-dead-letter-routing-key"] = key.map { .text($0) }
        return arguments
    }

    private static let detour = ByteSlice.methods(
        .exchangeDeclare(name: "detour", type: "direct", arguments: ["alternate-exchange": .text("")]))

    @Test func aLaterDenialOfTheDeadLetterExchangeStopsDeadLetters() throws {
        let client = try cluster.connect(user: "mallory")
        try client.declare("delay", [], Self.expiring(into: "amq.fanout"))
        try bank.call(.methods(.queueBind(queue: "payments", exchange: "amq.fanout", key: "")))
        try client.call(.publish("first", to: "delay"))
        #expect(try bank.drain("payments") == ["first"])
        let denial = AclBinding(
            resource: AclResource(type: .topic, name: "amq.fanout", isPrefix: false),
            rule: AclRule(principal: .user("mallory"), host: "*", operation: .write, isDenial: true))
        cluster.apply(.access(.add([denial])))
        try client.call(.publish("second", to: "delay"))
        #expect(try bank.drain("payments") == [] && client.drain("dlq.delay") == ["second"])
    }

    @Test(arguments: ["mallory", "bank"], ["mallory", "bank"])
    func anAlternateDefaultExchangeNeedsThePermissionsOfOwnerAndPublisher(owner: ByteString, publisher: String) throws {
        try cluster.connect(user: owner).call(Self.detour)
        try cluster.connect(user: ByteString(publisher)).call(.publish("pay", to: "payments", by: "detour"))
        #expect(try bank.drain("payments") == (owner == "bank" && publisher == "bank" ? ["pay"] : []))
    }

    @Test(arguments: ["mallory", "bank"], ["mallory", "bank"])
    func aDeadLetterWithItsOwnKeyNeedsThePermissionsOfOwnerAndPublisher(owner: ByteString, publisher: String) throws {
        let client = try cluster.connect(user: owner)
        try client.declare("delay", [], Self.expiring(into: ""))
        try client.call(.methods(.queueBind(queue: "delay", exchange: "amq.fanout", key: "")))
        try cluster.connect(user: ByteString(publisher)).call(.publish("pay", to: "payments", by: "amq.fanout"))
        let isAllowed = owner == "bank" && publisher == "bank"
        #expect(try bank.drain("payments") == (isAllowed ? ["pay"] : []))
        #expect(try client.drain("dlq.delay") == (isAllowed ? [] : ["pay"]))
    }

    @Test func aDeadLetterKeyOpensNoWayThroughAnotherUsersExchange() throws {
        try bank.call(Self.detour)
        let mallory = try cluster.connect(user: "mallory")
        try mallory.declare("out", [], Self.expiring(into: "detour", key: "payments"))
        try mallory.call(.publish("pay", to: "out"))
        #expect(try bank.drain("payments").isEmpty && mallory.drain("dlq.out") == ["pay"])
    }

    @Test func aNewRuleStopsTheDeadLettersOfAnOldQueue() throws {
        let mallory = try cluster.connect(declaring: "orders", user: "mallory")
        try mallory.declare("out", [], Self.expiring(into: "", key: "orders"))
        cluster.apply(.access(.add([Self.rule("bank", "orders")])))
        try mallory.call(.publish("order", to: "out"))
        #expect(try bank.drain("orders").isEmpty)
    }

    @Test(arguments: ["payments", String(repeating: "p", count: 255)])
    func theQueueForDeadLettersHasTheRulesOfItsSource(word: String) throws {
        let name = ByteString(word.dropLast() + "x")
        cluster.apply(.access(.add([Self.rule("bank", "\(name)"), Self.rule("mallory", "d", isPrefix: true)])))
        try bank.declare("\(name)", [], Self.expiring(into: "missing"))
        try bank.call(.publish("secret", to: name))
        let source = QueueDeclaration(
            name: QueueName(host: "/", name: name), isDurable: true, isAutoDelete: false, arguments: [:])
        let kept = DeadLetterQueue.declaration(for: source.name, owner: "", attempt: 1).name.name
        let get = ByteSlice.methods(.get(queue: kept, noAck: true))
        #expect(try cluster.connect(user: "mallory").ending(after: get) == "channel 403")
        #expect(try bank.drain(kept) == ["secret"])
    }

    @Test func nobodyElseCanDeclareTheQueueForDeadLettersFirst() throws {
        let declaration = ByteSlice.methods(.queueDeclare(name: "dlq.payments"))
        #expect(try cluster.connect(user: "mallory").ending(after: declaration) == "channel 403")
    }

    @Test(.slow, arguments: [("slow", "fast"), ("fast", "slow")])
    func deadLettersAreChargedToAQuota(owner: ByteString, publisher: String) throws {
        let change = RateQuotaChange(kind: .producerByteRate, bits: 1000.0.bitPattern)
        cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .named("slow"), client: nil), changes: [change])))
        let client = try cluster.connect(user: owner)
        for name in (0..<5).map({ "q\($0)" }) {
            try client.declare(name, [], Self.expiring(into: "amq.fanout"))
            try client.call(.methods(.queueBind(queue: ByteString(name), exchange: "amq.fanout", key: "")))
        }
        try cluster.connect(user: ByteString(publisher)).call(.publish(String(repeating: "x", count: 1000), to: "q0"))
        cluster.nodes.run(milliseconds: 1000)
        let manager = try #require(cluster.leader.node?.replica.leader?.queues)
        #expect(manager.totals.counters.published <= 11 && manager.totals.deadLettersPending > 0)
        cluster.nodes.run(milliseconds: 150_000)
        // The 24 copies that have visited all queues are kept as spare.
        #expect(manager.totals.counters.published == 65 + 24 && manager.totals.spare == 24)
    }

    @Test(.slow) func aDeadLetterWaitsForTheQuotaOfTheUserWhoRejects() throws {
        let change = RateQuotaChange(kind: .producerByteRate, bits: 1000.0.bitPattern)
        cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .named("slow"), client: nil), changes: [change])))
        try bank.declare("dead")
        try bank.declare("q", [], ["x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("dead")])
        let body = String(repeating: "x", count: 6000)
        try bank.call(.publish(body, body, body))
        let client = try cluster.connect(user: "slow")
        for tag in UInt64(1)...3 {
            try client.call(.get)
            try client.call(.methods(.reject(tag: tag, requeue: false)))
        }
        #expect(try bank.drain("dead").count == 2)
        cluster.nodes.run(milliseconds: 10_000)
        #expect(try bank.drain("dead").count == 1)
    }

    @Test func eachCopyOfAMessageIsChargedToTheQuota() throws {
        let change = RateQuotaChange(kind: .producerByteRate, bits: 1000.0.bitPattern)
        cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .named("slow"), client: nil), changes: [change])))
        let client = try cluster.connect(declaring: "a", "b", "c", user: "slow")
        for name in ["a", "b", "c"] as [ByteString] {
            try client.call(.methods(.queueBind(queue: name, exchange: "amq.fanout", key: "")))
        }
        let body = String(repeating: "x", count: 4000)
        try client.call(.publish(body, body, by: "amq.fanout"))
        #expect(try bank.drain("a").count == 1)
    }

    @Test(.slow) func clientsTakeTurnsWhenTheBudgetIsSpent() throws {
        let cluster = try AMQPCluster(node: { $0.stepsPerTurn = 300 })
        let (flood, other) = (try cluster.connect(declaring: "q"), try cluster.connect())
        flood.send(.joined(Array(repeating: .publish("flood"), count: 500)))
        other.send(.publish("other"))
        cluster.settle()
        let bodies = try other.drain()
        #expect(try bodies.count == 501 && #require(bodies.firstIndex(of: "other")) < 50)
    }
}
