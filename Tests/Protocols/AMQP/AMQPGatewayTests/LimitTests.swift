import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Permissions, rate quotas, and the bounds on memory, log and disk.
struct LimitTests {
    private static func text(_ count: Int) -> String { String(repeating: "x", count: count) }

    @Test func eachMethodNeedsItsPermissions() throws {
        let cluster = try AMQPCluster(clients: { ($0.access.isEnforced, $0.access.superUsers) = (true, [.user("a")]) })
        let admin = try cluster.connect(declaring: "q", "r", user: "a")
        try admin.call(.methods(.exchangeDeclare(name: "e", type: "direct")))
        let dead: FieldTable = ["x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("q")]
        let cases: [(ByteSlice, [(AclOperation, String)])] = [
            (.publish("a"), [(.write, "q")]), (.publish("a", by: "e"), [(.write, "e")]), (.get, [(.read, "q")]),
            (.publish("a") { $0.headers = ["BCC": .array([.text("r")])] }, [(.write, "q"), (.write, "r")]),
            (.consume(), [(.read, "q")]), (.methods(.queuePurge(name: "q")), [(.delete, "q")]),
            (.methods(.queueDeclare(name: "q", options: .passive)), [(.describe, "q")]),
            (.methods(.queueBind(queue: "q", exchange: "e", key: "")), [(.write, "q"), (.read, "e")]),
            (
                .methods(.exchangeBind(destination: "e", source: "amq.topic", key: "")),
                [(.write, "e"), (.read, "amq.topic")]
            ),
            (.methods(.queueDeclare(name: "d", arguments: dead)), [(.create, "d"), (.read, "d"), (.write, "q")]),
            (
                .methods(.exchangeDeclare(name: "f", type: "topic", arguments: ["alternate-exchange": .text("e")])),
                [(.create, "f"), (.read, "f"), (.write, "e")]
            ),
            (.methods(.queueDelete(name: "d", ifUnused: false, ifEmpty: false)), [(.delete, "d")]),
            (.methods(.exchangeDelete(name: "f", ifUnused: false)), [(.delete, "f")]),
        ]
        for (number, (input, permissions)) in cases.enumerated() {
            // Each permission is left out once. The last user has them all.
            for missing in 0...permissions.count {
                let user = "user-\(number)-\(missing)"
                let bindings = permissions.enumerated().filter { $0.offset != missing }.map { _, permission in
                    AclBinding(
                        resource: AclResource(type: .topic, name: ByteString(permission.1)),
                        rule: AclRule(
                            principal: .user(ByteString(user)), host: "*", operation: permission.0, isDenial: false))
                }
                if !bindings.isEmpty { cluster.apply(.access(.add(bindings))) }
                let ending = try cluster.connect(user: ByteString(user)).ending(after: input)
                #expect(ending == (missing == permissions.count ? "open" : "channel 403"), "\(user)")
            }
        }
    }

    @Test func byteQuotasPauseAPublisherAndAConsumer() throws {
        let cluster = try AMQPCluster()
        let changes = [RateQuotaKind.producerByteRate, .consumerByteRate].map {
            RateQuotaChange(kind: $0, bits: 1000.0.bitPattern)
        }
        cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .standard, client: nil), changes: changes)))
        let (publisher, consumer) = (try cluster.connect(declaring: "q", user: "a"), try cluster.connect(user: "b"))
        #expect(try consumer.call(.consume("q", .noAck)).count == 1)
        try publisher.call(.publish(Self.text(11_000), "throttled"))
        #expect(try consumer.replies().delivered.count == 1)
        try cluster.connect(user: "c").call(.publish("next"))
        #expect(try consumer.replies().isEmpty)
        cluster.nodes.run(milliseconds: 2000)
        #expect(try consumer.replies().delivered == ["next", "throttled"])
    }

    @Test func unfinishedMessagesOfOneConnectionAreBounded() throws {
        let client = try AMQPCluster().connect()
        let begin = { ByteSlice.joined([.methods(.channelOpen, on: $0), .beginning(size: 15 << 20, on: $0)]) }
        #expect(try client.ending(after: begin(2), begin(3), begin(4), begin(5)) == "open")
        #expect(try client.ending(after: begin(6)) == "connection 506" && client.cluster.gateway.metrics.heldBytes == 0)
    }

    @Test(.slow) func largeMessagesWaitUntilTheClientThatHoldsMostIsClosed() throws {
        let cluster = try AMQPCluster(node: { $0.limits[.amqpMemory] = 1 << 20 })
        let (hoarder, large, small) = try (cluster.connect(declaring: "q"), cluster.connect(), cluster.connect())
        try hoarder.call(.beginning(size: 2 << 20))
        try large.call(.publish(Self.text(300_000)))
        #expect(try small.call(.publish("a")).isEmpty && small.drain() == ["a"] && !large.socket.isReading)
        cluster.nodes.run(milliseconds: 5500)
        #expect(try hoarder.ending() == "connection 506" && large.drain().map(\.utf8.count) == [300_000])
    }

    @Test func publishersWaitForACongestedLogAndOthersAreStillRead() throws {
        let cluster = try AMQPCluster(count: 3, node: { $0.maximumUncommittedBytes = 10_000 })
        let (publisher, other) = (try cluster.connect(declaring: "q"), try cluster.connect())
        publisher.send(.methods(.confirmSelect(noWait: true)), .joined((0..<50).map { _ in .publish(Self.text(6000)) }))
        cluster.turn()
        #expect(cluster.gateway.hub.replica.leader?.queues?.totals.counters.published == 2)
        other.send(.methods(.channelFlow(isActive: true)))
        cluster.turn()
        #expect(try other.replies().count == 1 && other.socket.isReading)
        #expect(try publisher.call().last?.method == .ack(tag: 50, multiple: true))
    }

    @Test func aConnectionWhoseFramesTakeLongGoesOnInALaterTurn() throws {
        let cluster = try AMQPCluster()
        let client = try cluster.connect(declaring: "q")
        var time = Instant.zero
        cluster.gateway.hub.turns.stopwatch = {
            time += .milliseconds(7)
            return time
        }
        client.send(.joined(Array(repeating: .publish("a"), count: 200)))
        #expect(cluster.gateway.metrics.published < 50)
        cluster.settle()
        #expect(cluster.gateway.metrics.published == 200)
    }

    @Test func aClientThatDoesNotReadGetsNoFurtherAnswers() throws {
        let client = try AMQPCluster(clients: { $0.maximumQueuedBytes = 1000 }).connect(declaring: "q")
        client.socket.queuedBytes = 1000
        try client.call(.publish("a", "b"))
        client.send(.get, .get)
        client.socket.queuedBytes = 1001
        #expect(try client.call().map(\.body) == ["a"])
        client.socket.queuedBytes = 0
        #expect(try client.call().map(\.body) == ["b"])
    }

    @Test(.slow) func lowDisksBlockPublishesButNotTheAcksOfOtherChannels() throws {
        let cluster = try AMQPCluster(node: { $0.minimumFreeBytes = 64 << 10 })
        let (client, flood) = (try cluster.connect(declaring: "q", "r"), try cluster.connect(heartbeat: 1))
        func leave(free: UInt64) {
            cluster.leader.disk.capacity = cluster.leader.disk.usedBytes + free
            cluster.nodes.run(milliseconds: 1000)
        }
        try client.call(.publish("a", "b"), .methods(.qos(size: 0, count: 1, isGlobal: false)), .consume())
        try client.call(.methods(.channelOpen, on: 2))
        leave(free: 60 << 10)
        let large = ByteSlice.publish(Self.text(5_000), to: "r", on: 2)
        try client.expect([.connectionBlocked(reason: "low on disk")], for: large, .methods(.txSelect, on: 2))
        #expect(try client.call(.ack(1)).delivered == ["b"])
        try flood.call(.publish("first", to: "nowhere"))
        try flood.call(.publish(Self.text(1_400_000), to: "nowhere"))
        cluster.nodes.run(milliseconds: 3000)
        #expect(!flood.socket.isReading && flood.socket.closeReason == nil, "a paused client is not taken for dead")
        leave(free: 1 << 30)
        try client.expect([.connectionUnblocked, .txSelectOk])
        #expect(try client.drain("r").count == 1 && flood.socket.isReading)
    }

    @Test func acksPassWhenBlockedPublishesHaveTakenAllMemory() throws {
        let cluster = try AMQPCluster(
            node: { $0.minimumFreeBytes = 64 << 10 }, clients: { $0.maximumPublishBytes = 9_000 })
        let (worker, flood) = (try cluster.connect(declaring: "q", "r"), try cluster.connect())
        try worker.call(.publish("a", "b"), .methods(.qos(size: 0, count: 1, isGlobal: false)), .consume())
        cluster.leader.disk.capacity = cluster.leader.disk.usedBytes + 60 << 10
        cluster.nodes.run(milliseconds: 1000)
        try worker.call(.methods(.channelOpen, on: 2))
        try flood.call(.publish(Self.text(20_000), to: "r"))
        worker.send(.publish("result", to: "r", on: 2), .ack(1))
        cluster.nodes.run(milliseconds: 200)
        let replies = try worker.replies()
        #expect(replies.first?.method == .connectionBlocked(reason: "low on disk") && replies.delivered == ["b"])
        cluster.leader.disk.capacity = 1 << 30
        cluster.nodes.run(milliseconds: 1000)
        try worker.expect([.connectionUnblocked])
        #expect(try worker.drain("r").count == 2)
    }

    @Test(.slow) func aNewConnectionWaitsForItsUsersQuota() throws {
        let cluster = try AMQPCluster()
        let change = RateQuotaChange(kind: .producerByteRate, bits: 1000.0.bitPattern)
        cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .standard, client: nil), changes: [change])))
        let (first, second) = (try cluster.connect(declaring: "q", user: "a"), try cluster.connect(user: "a"))
        try first.call(.publish(Self.text(100_000)))
        try second.call(.publish("throttled"))
        second.disconnect()
        cluster.nodes.run(milliseconds: 31_000)
        #expect(try first.drain().count == 1 && cluster.gateway.metrics.abandoned == 1)
    }

    @Test func theNameOfAReplyQueueIsNoKey() throws {
        let cluster = try AMQPCluster(clients: { ($0.access.isEnforced, $0.access.superUsers) = (true, [.user("a")]) })
        let rule = AclRule(principal: .user("eve"), host: "*", operation: .write, isDenial: false)
        cluster.apply(.access(.add([AclBinding(resource: AclResource(type: .topic, name: "*"), rule: rule)])))
        let (caller, replies) = (try cluster.connect(declaring: "q", user: "a"), QueueName.replyPrefix)
        try caller.call(.consume(replies, .noAck), .publish("request") { $0.replyTo = replies })
        let key = try #require(try caller.call(.get).last?.properties.replyTo)
        let name = QueueName.replyQueue(forKey: key)
        let copy = ByteSlice.publish("copied") { $0.headers = ["CC": .array([.text(name)])] }
        #expect(try cluster.connect(user: "eve").ending(after: copy) == "channel 403")
        try cluster.connect(user: "eve").call(.publish("forged", to: name), .publish("real", to: key))
        #expect(try caller.replies().delivered == ["real"])
    }

    @Test func aUserWithoutPermissionsDoesNotLearnItsReplyKey() throws {
        let client = try AMQPCluster(clients: { $0.access.isEnforced = true }).connect(user: "a")
        let replies: ByteString = "amq.rabbitmq.reply-to"
        try client.call(.consume(replies, .noAck))
        try client.expect([], for: .publish("", to: replies, isMandatory: true) { $0.replyTo = replies })
    }
}
