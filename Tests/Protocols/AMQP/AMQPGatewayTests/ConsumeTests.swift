import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastAMQPGateway
@testable import HoldfastQueues

struct ConsumeTests {
    private static func qos(_ count: UInt16, isGlobal: Bool = false) -> ByteSlice {
        .methods(.qos(size: 0, count: count, isGlobal: isGlobal))
    }

    @Test func aConsumerKeepsThePrefetchWithWhichItHasStarted() throws {
        let client = try AMQPCluster().connect(declaring: "q", "r")
        try client.call(Self.qos(1), .consume(), Self.qos(3), .consume("r"), Self.qos(2))
        let replies = try client.call(.publish("a", "b"), .publish("1", "2", "3", "4", to: "r"))
        #expect(replies.delivered.sorted() == ["1", "2", "3", "a"])
    }

    @Test(.slow, arguments: [1, 2, 10] as [UInt16]) func queuesTakeTurnsAtAGlobalPrefetch(limit: UInt16) throws {
        let client = try AMQPCluster(count: 3).connect(declaring: "q", "r", "s", "empty", "short")
        for name in ["q", "r", "s"] {
            try client.call(.joined((0..<100).map { _ in .publish(name, to: ByteString(name)) }))
        }
        try client.call(.publish("short", to: "short"), Self.qos(limit, isGlobal: true))
        try client.call(.consume(), .consume("empty"), .consume("short"), .consume("r"), .consume("s"))
        var bodies: [String] = []
        while bodies.count < 60 {
            let delivered = try client.call(.ack(0, multiple: true)).delivered
            try #require(delivered.count == Int(limit))
            bodies += delivered
        }
        // A queue misses a turn when its deliveries must wait for a commit.
        for name in ["q", "r", "s"] { #expect(bodies.count { $0 == name } >= 15) }
        // The room of a consumer that ends in its turn goes to the others.
        let cancels = ByteSlice.methods(.cancel(consumer: "q"), .cancel(consumer: "r"))
        #expect(try client.call(.ack(0, multiple: true), cancels).delivered.count == Int(limit))
    }

    @Test func aPrefetchForEachConsumerLiftsThatOfTheChannel() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        try client.call(.publish("a", "b", "c"), Self.qos(1, isGlobal: true), Self.qos(2))
        #expect(try client.call(.consume()).delivered == ["a", "b"])
    }

    @Test func queuesTakeTurnsAtAFullSocket() throws {
        let client = try AMQPCluster().connect(declaring: "q", "r")
        client.socket.queuedBytes = 1 << 20
        try client.call(.publish("a", "b", "c"), .publish("1", "2", "3", to: "r"), .consume(), .consume("r"))
        client.socket.queuedBytes -= 1
        client.socket.link?.drained()
        #expect(try client.call().delivered == ["a", "1", "b", "2", "c", "3"])
    }

    @Test func thePrefetchOfPyAMQPMayGrowWhileItsConsumerRuns() throws {
        let client = try AMQPCluster().dial()
        try client.call(.login(product: "py-amqp"), .opening())
        try client.declare("q")
        #expect(try client.call(.publish("a", "b", "c", "d", "e"), Self.qos(1), .consume()).delivered == ["a"])
        #expect(try client.call(.ack(1)).delivered == ["b"])
        #expect(try client.call(Self.qos(2)).delivered == ["c"])
        #expect(try client.call(.ack(0, multiple: true)).delivered == ["d", "e"])
    }

    @Test(arguments: [false, true]) func aGlobalPrefetchCountsOverTheChannel(isTransaction: Bool) throws {
        let client = try AMQPCluster().connect(declaring: "q", "r")
        try client.call(.publish("a"), .publish("b", "c", to: "r"), Self.qos(1, isGlobal: true))
        #expect(try client.call(.consume()).delivered == ["a"] && client.call(.consume("r")).delivered.isEmpty)
        if isTransaction { try client.expect([.txSelectOk], for: .methods(.txSelect), .ack(1)) }
        #expect(try client.call(isTransaction ? .methods(.txCommit) : .ack(1)).delivered == ["b"])
        #expect(try client.call(Self.qos(0, isGlobal: true)).delivered == ["c"])
    }

    @Test func aConsumerWithAFullSocketGetsMoreWhenItDrains() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        client.socket.queuedBytes = 1 << 20
        #expect(try client.call(.publish("a"), .consume("q", .noAck)).delivered.isEmpty)
        client.socket.queuedBytes = 0
        client.socket.link?.drained()
        client.cluster.nodes.settle()
        #expect(try client.replies().delivered == ["a"])
    }

    @Test func aConnectionThatIsBeingClosedGetsNoMoreMessages() throws {
        let cluster = try AMQPCluster()
        let (client, other) = (try cluster.connect(declaring: "q"), try cluster.connect())
        try client.call(.consume("q", .noAck))
        client.socket.link?.close(reason: "its user was deleted")
        #expect(try other.call(.publish("a")).isEmpty && other.drain() == ["a"])
    }

    @Test func onlyRejectsAndLostChannelsCountAsFailures() throws {
        let client = try AMQPCluster().connect()
        try client.declare("q", .durable, ["x-queue-type": .text("quorum")])
        try client.call(.publish("a") { $0.headers = ["k": .void] }, .get)
        let returns: [(ByteSlice, count: Int64?)] = [
            (.methods(.nack(tag: 1, multiple: false, requeue: true)), nil), (.methods(.recover(requeue: true)), nil),
            (.methods(.reject(tag: 3, requeue: true)), 1), (.methods(.channelClose(CloseReply()), .channelOpen), 2),
        ]
        for (position, (input, count)) in returns.enumerated() {
            let reply = try #require(try client.call(input, .get).last)
            guard case .getOk(_, true, "", "q", 0) = reply.method else { throw TestError("\(reply.method)") }
            #expect(reply.properties.headers?["x-delivery-count"]?.integer == count)
            #expect(reply.properties.headers?["x-acquired-count"] == .int64(Int64(position + 1)))
            #expect(reply.properties.headers?["k"] == .void)
        }
        #expect(try client.ending(after: .ack(1), .ack(1)) == "channel 406")
    }

    @Test func aClassicQueueAddsNoHeaderUnlessTheClientAsksForIt() throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try cluster.connect(to: cluster.follower, declaring: "q")
        try client.call(.publish("a") { $0.headers = ["k": .text("v")] }, .get)
        let again = try client.call(.methods(.reject(tag: 1, requeue: true)), .consume()).last
        #expect(again?.body == "a" && again?.properties.headers == ["k": .text("v")])
        client.disconnect()
        let other = cluster.dial()
        try other.call(.login(capability: "holdfast.delivery_count"), .opening())
        #expect(try other.call(.get).last?.properties.headers == ["k": .text("v"), "x-delivery-count": .int64(2)])
    }

    @Test func aDeclaredDeliveryLimitAddsTheCounts() throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try cluster.connect(to: cluster.follower)
        try client.declare("q", [], ["x-delivery-limit": .int8(5)])
        let again = try client.call(.publish("a"), .get, .methods(.reject(tag: 1, requeue: true)), .get).last
        #expect(again?.properties.headers == ["x-acquired-count": .int64(1), "x-delivery-count": .int64(1)])
    }

    @Test func aDirectReplyArrivesWithItsRoutingKeyAndWithoutBCC() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        let replies: ByteString = "amq.rabbitmq.reply-to"
        let request = try client.call(.consume(replies, .noAck), .publish("a") { $0.replyTo = replies }, .get).last
        let key = try #require(request?.properties.replyTo)
        let reply = try client.call(.publish("b", to: key) { $0.headers = ["BCC": .array([]), "k": .void] }).last
        #expect(reply?.method == .deliver(consumer: replies, tag: 2, isRedelivered: false, exchange: "", key: key))
        #expect(reply?.properties.headers == ["k": .void])
    }

    @Test func deliveriesOfACancelledConsumerCanStillBeAcked() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        try client.call(.publish("a"), .consume())
        try client.expect([.cancelOk(consumer: "q")], for: .methods(.cancel(consumer: "q")), .publish("b"), .ack(1))
        client.disconnect()
        #expect(try client.cluster.connect().drain() == ["b"])
    }

    @Test func aConsumerHearsThatItsQueueIsDeleted() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        try client.call(.publish("a"), .consume())
        try client.cluster.connect().call(.methods(.queueDelete(name: "q", ifUnused: false, ifEmpty: false)))
        try client.expect([.cancel(consumer: "q", noWait: true)], for: .ack(1))
        try client.declare("q")
        try client.expect([.consumeOk(consumer: "q")], for: .consume())
    }

    @Test func aConnectionThatEndsWhileItWaitsLeavesNothingBehind() throws {
        let cluster = try AMQPCluster(count: 3)
        let other = try cluster.connect(declaring: "q")
        try other.call(.publish("a"))
        for input in [.get, .consume(), .methods(.queueDeclare(name: "own", options: .exclusive))] as [ByteSlice] {
            let client = try cluster.connect()
            client.send(input)
            cluster.turn()
            client.disconnect()
            cluster.settle()
        }
        try other.expect(
            [.queueDeclareOk(name: "q", messages: 1, consumers: 0)], for: .methods(.queueDeclare(name: "q")))
        #expect(try other.ending(after: .methods(.queueDeclare(name: "own", options: .passive))) == "channel 404")
    }

    @Test func anEmptyNameIsTheQueueThatTheServerHasNamed() throws {
        let client = try AMQPCluster().connect()
        let declare = ByteSlice.methods(.queueDeclare(name: "", options: .exclusive))
        let names = try client.call(declare, declare).compactMap {
            if case .queueDeclareOk(let name, _, _) = $0.method { name } else { nil }
        }
        try #require(names.count == 2 && names[0] != names[1] && names[1].hasPrefix("amq.gen-"))
        #expect(try client.call(.publish("a", to: names[1])).isEmpty && client.drain("") == ["a"])
    }

    @Test func aDirectReplyReachesOnlyTheChannelThatAsked() throws {
        let cluster = try AMQPCluster()
        let (client, server, stranger) = (try cluster.connect(declaring: "q"), try cluster.connect(), cluster.dial())
        try stranger.open(host: "other")
        try client.call(.consume(Channel.replyQueue, .noAck), .publish("ask") { $0.replyTo = Channel.replyQueue })
        let key = try #require(try server.call(.get).last?.properties.replyTo)
        let answer = ByteSlice.publish("answer", to: key, isMandatory: true)
        let queue = QueueName.replyQueue(forKey: key)
        let returned = AMQPMethod.returned(code: 312, text: "NO_ROUTE", exchange: "", key: queue)
        try stranger.expect([returned], for: answer)
        try server.expect([], for: answer)
        #expect(try client.replies().delivered == ["answer"])
        client.disconnect()
        try server.expect([returned], for: answer)
    }

    /// Each change visits the channel's consumers.
    @Test func manyChangesOfAGlobalPrefetchTakeSeveralTurns() throws {
        let cluster = try AMQPCluster(node: { $0.stepsPerTurn = 10_000 })
        let client = try cluster.connect(declaring: "q")
        for number in 0..<100 { try client.call(.methods(.consume(queue: "q", consumer: "c\(number)", options: []))) }
        for number in 0..<UInt16(50) { client.send(Self.qos(1 + number, isGlobal: true)) }
        cluster.gateway.hub.endTurn()
        #expect(cluster.gateway.hub.node.renewBudget().isCutShort)
    }
}
