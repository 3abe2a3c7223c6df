import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

struct DelayedExchangeTests {
    /// Declares the exchange "e", and binds `queues` to it with the key "q".
    private static func declare(_ queues: ByteString..., type: ByteString = "direct", with more: FieldTable = [:])
        -> ByteSlice
    {
        var arguments = more
        arguments["x-delayed-type"] = .text(type)
        let exchange = ByteSlice.methods(.exchangeDeclare(name: "e", type: "x-delayed-message", arguments: arguments))
        return .joined([exchange] + queues.map { .methods(.queueBind(queue: $0, exchange: "e", key: "q")) })
    }

    private static func publish(
        _ body: String, after delay: FieldValue = .int32(1000), to key: ByteString = "q",
        by exchange: ByteString = "e", isMandatory: Bool = true
    ) -> ByteSlice {
        .publish(body, to: key, by: exchange, isMandatory: isMandatory) {
            ($0.headers, $0.messageID) = (["x-delay": delay], ByteString(String(body.prefix(9))))
        }
    }

    @Test(.slow, arguments: [0, 2940, 2960, 2980, 3000]) func aMessageIsRoutedOnceWhenItIsDue(killAfter: Int) throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try cluster.connect(to: cluster.follower, declaring: "q")
        try client.call(Self.declare(), .consume(), .methods(.confirmSelect(noWait: true)))
        try client.expect([.ack(tag: 1, multiple: false)], for: Self.publish("a", after: .int32(3000)))
        try client.call(Self.declare("q"))
        cluster.nodes.run(milliseconds: killAfter)
        try cluster.killLeader()
        if killAfter == 0 { try client.expect([]) }
        cluster.nodes.run(milliseconds: 3000)
        let replies = try client.replies()
        #expect(replies.delivered == ["a"] && replies.first?.properties.headers == ["x-delay": .int32(-3000)])
    }

    @Test(.slow, arguments: [false, true]) func messagesWaitInTheirSendersQueuesInOrder(isTransaction: Bool) throws {
        let cluster = try AMQPCluster(count: 3)
        let (admin, hub) = (try cluster.connect(declaring: "q", user: "admin"), cluster.gateway.hub)
        try admin.call(Self.declare("q"))
        let eve = try cluster.connect(to: cluster.follower, user: "eve")
        if isTransaction { try eve.call(.methods(.txSelect)) }
        let messages = ["a", "b", "c"].map { Self.publish($0, after: .int32(61_000)) }
        try eve.call(.joined(messages), isTransaction ? .methods(.txCommit) : .empty)
        cluster.nodes.run(milliseconds: 63_000)
        #expect(try admin.drain() == ["a", "b", "c"])
        let names: [ByteString] = ["delay-60/eve", "delay-1/eve", "delay-60/admin", "delay-1/admin"]
        let counts = names.map { hub.broker.internalQueue(named: $0).flatMap { hub.broker.partition($0)?.endOffset } }
        #expect(counts == [3, 3, 0, 0])
    }

    /// A refused publish cannot wait for its delay queue, so the first one uses that of the exchange's owner.
    @Test(.slow, arguments: [false, true]) func deadLettersWaitInTheQueuesOfTheirQueuesUser(isRefused: Bool) throws {
        let cluster = try AMQPCluster()
        let (admin, hub) = (try cluster.connect(declaring: "q", user: "admin"), cluster.gateway.hub)
        try admin.call(Self.declare("q"))
        var arguments: FieldTable = [
            "x-max-length": .int32(0), "x-dead-letter-exchange": .text("e"), "x-dead-letter-routing-key": .text("q"),
        ]
        if isRefused { arguments["x-overflow"] = .text("reject-publish-dlx") }
        let eve = try cluster.connect(user: "eve")
        try eve.declare("dead", [], arguments)
        for body in ["a", "b", "c"] {
            try eve.call(Self.publish(body, to: "dead", by: ""))
            cluster.nodes.run(milliseconds: 200)
        }
        cluster.nodes.run(milliseconds: 2_000)
        #expect(try admin.drain() == ["a", "b", "c"])
        let names: [ByteString] = ["delay-1/eve", "delay-1/admin"]
        let counts = names.map { hub.broker.internalQueue(named: $0).flatMap { hub.broker.partition($0)?.endOffset } }
        #expect(counts == (isRefused ? [2, 1] : [3, 0]))
    }

    @Test(.slow) func everyWayToTheExchangeDelays() throws {
        let cluster = try AMQPCluster()
        let client = try cluster.connect(declaring: "q")
        try client.declare("dead", [], ["x-message-ttl": .int8(0), "x-dead-letter-exchange": .text("e")])
        try client.call(Self.declare("q", type: "headers"))
        try client.call(.methods(.exchangeBind(destination: "e", source: "amq.topic", key: "#")))
        let replies = try client.call(
            .methods(.txSelect), Self.publish("rolled back"), .methods(.txRollback),
            Self.publish("bound", after: .text("1000"), by: "amq.topic"), Self.publish("dead", to: "dead", by: ""),
            Self.publish("two queues", after: .double(bits: 61_000.0.bitPattern)), .publish("plain", by: "e"),
            Self.publish("negative", after: .int8(-5)), Self.publish("year", after: .int64(31_000_000_000)),
            .methods(.txCommit), .consume("q", .noAck))
        #expect(replies.delivered == ["plain", "negative"])
        for (wait, bodies) in [(900, []), (200, ["bound", "dead"]), (59_800, []), (1200, ["two queues"])] {
            cluster.nodes.run(milliseconds: wait)
            #expect(try client.replies().delivered == bodies)
        }
        #expect(try client.ending(after: Self.publish("never", after: .int64(.max))) == "channel 406")
        #expect(try cluster.connect().ending(after: Self.declare(type: "x-delayed-message")) == "channel 406")
    }

    @Test(.slow) func aFullQueueGetsItsCopyLaterAndAnUnroutableMessageIsKept() throws {
        let cluster = try AMQPCluster()
        let (client, replica) = (try cluster.connect(declaring: "q"), cluster.gateway.hub.replica)
        try client.declare("one", [], ["x-max-length": .int8(1), "x-overflow": .text("reject-publish")])
        try client.declare("once", [], ["x-dedup-window-ms": .int32(60_000)])
        try client.call(Self.declare("q", "one", "once"))
        try client.call(Self.publish("a"), Self.publish("a"), Self.publish("b", to: "", isMandatory: false))
        cluster.nodes.run(milliseconds: 2500)
        #expect(try client.drain() == ["a", "a"] && client.drain("once") == ["a"])
        #expect(replica.report(ofQueue: QueueName(host: "/", name: "one"))?.pending == 1)
        #expect(try client.drain("one") == ["a", "a"] && client.drain() == [])
        #expect(try client.drain("holdfast.unroutable.e") == ["b"] && cluster.gateway.hub.pendingCounts.delayed == 0)
    }

    @Test(.slow) func aMandatoryMessageWaitsForARouteUnderEachLeader() throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try cluster.connect(to: cluster.follower, declaring: "q")
        try client.call(Self.declare("q"), Self.publish("waits", to: "later"), Self.publish("passes"))
        cluster.nodes.run(milliseconds: 1500)
        #expect(try client.drain() == ["passes"])
        try cluster.killLeader()
        cluster.nodes.run(milliseconds: 4000)
        try client.call(.methods(.queueBind(queue: "q", exchange: "e", key: "later")))
        cluster.nodes.run(milliseconds: 10_000)
        #expect(try client.drain() == ["waits"])
    }

    /// The next regular try would be after 32 seconds.
    @Test(.slow, arguments: [false, true]) func aBindingWakesAMessageThatWaitsForARoute(changesLeader: Bool) throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try cluster.connect(to: cluster.follower, declaring: "q")
        try client.call(Self.declare(), Self.publish("waits"))
        cluster.nodes.run(milliseconds: 17_000)
        if changesLeader { try cluster.killLeader() }
        cluster.nodes.run(milliseconds: 4_000)
        try client.call(Self.declare("q"))
        cluster.nodes.run(milliseconds: 1_000)
        #expect(try client.drain() == ["waits"] && cluster.nodes.leader?.gateways?.pendingCounts.delayed == 0)
    }

    @Test(.slow) func lowDisksWithoutReserveKeepMessagesUntilTheirExchangeIsDeleted() throws {
        let cluster = try AMQPCluster(node: { $0.minimumFreeBytes = 64 << 10 })
        let (client, hub) = (try cluster.connect(declaring: "q"), cluster.gateway.hub)
        try client.call(Self.declare("q"), Self.publish("a", after: .int32(2000)))
        cluster.leader.disk.reportedFreeBytes = 30 << 10
        cluster.nodes.run(milliseconds: 3000)
        #expect(hub.pendingCounts.delayed == 1)
        try client.call(.methods(.exchangeDelete(name: "e", ifUnused: false)))
        #expect(hub.replica.broker.losses.queues.dropped == [.unroutable: 1] && hub.pendingCounts.delayed == 0)
    }

    @Test(.slow) func thePublishersPermissionsAndQuotaApply() throws {
        let cluster = try AMQPCluster(clients: { ($0.access.isEnforced, $0.access.allowsWithoutACL) = (true, true) })
        let rule = AclRule(principal: .user("bank"), host: "*", operation: .all, isDenial: false)
        cluster.apply(.access(.add([.init(resource: .init(type: .topic, name: "pay", isPrefix: false), rule: rule)])))
        let change = RateQuotaChange(kind: .producerByteRate, bits: 1000.0.bitPattern)
        cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .named("slow"), client: nil), changes: [change])))
        let bank = try cluster.connect(declaring: "pay", "a", "b", "c", "d", user: "bank")
        try bank.call(Self.declare("a", "b", "c", "d", with: ["alternate-exchange": .text("")]))
        try bank.call(Self.publish("ok", to: "pay"))
        let large = Self.publish(String(repeating: "x", count: 4000))
        try cluster.connect(user: "slow").call(Self.publish("forged", to: "pay", isMandatory: false), large, large)
        cluster.nodes.run(milliseconds: 6000)
        #expect(try bank.drain("pay") == ["ok"] && cluster.gateway.hub.pendingCounts.delayed > 0)
        // The rate quota allows the second message after about 21 seconds. Its next regular try would be after 32.
        cluster.nodes.run(milliseconds: 20_000)
        #expect(try bank.drain("a").count == 2)
    }
}
