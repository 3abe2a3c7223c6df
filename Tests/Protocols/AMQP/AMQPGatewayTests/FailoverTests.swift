import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastQueueSessions
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// The schedules are those of the module's page.
struct FailoverTests {
    enum Fault: CaseIterable { case kill, transfer, breakLink }

    /// Three nodes, with a client at each follower. The queue "q" exists.
    private struct Rig {
        let cluster: AMQPCluster
        let node: Machine
        let client: AMQPClient
        let other: AMQPClient

        init() throws {
            let cluster = try AMQPCluster(count: 3)
            let followers = cluster.nodes.members.filter { $0 !== cluster.leader }
            (self.cluster, node) = (cluster, followers[0])
            client = try cluster.connect(to: node, declaring: "q")
            other = try cluster.connect(to: followers[1])
        }

        /// Lets the cluster make `steps` steps, causes the fault, and waits until all sessions go on.
        func strike(_ fault: Fault, after steps: Int) throws {
            let nodes = cluster.nodes
            for _ in 0..<steps { nodes.step() }
            switch fault {
            case .kill: nodes.crash(cluster.leader, losesPower: false)
            case .transfer: cluster.leader.node?.beginLeadershipTransfer()
            case .breakLink: for up in [false, true] { nodes.network.setLink(cluster.leader.id, node.id, up: up) }
            }
            cluster.settle()
            let hubs = nodes.members.compactMap(\.gateways)
            try #require(nodes.run(until: { hubs.allSatisfy { $0.proxy.queues.detachedCount == 0 } }))
            cluster.settle()
        }
    }

    private static let steps = [0, 1, 2, 3, 4, 5, 6, 8, 10, 13, 16]

    /// Schedules 1 to 4.
    @Test(arguments: Fault.allCases, steps) func publishesKeepTheirOutcomes(_ fault: Fault, steps: Int) throws {
        let rig = try Rig()
        try rig.client.declare("one", [], ["x-max-length": .int32(1), "x-overflow": .text("reject-publish")])
        try rig.client.call(.methods(.confirmSelect(noWait: false)))
        rig.client.send(.publish("a"), .publish("fits", "refused", to: "one"))
        rig.node.endTurn()
        rig.client.send(
            .publish("back", to: "none", isMandatory: true), .publish("b"), .publish("c", by: "none"), .publish("d"))
        try rig.strike(fault, after: steps)
        let replies = try rig.client.replies()
        #expect(
            replies.dropLast().map(\.method) == [
                .ack(tag: 2, multiple: true), .nack(tag: 3, multiple: false, requeue: false),
                .returned(code: 312, text: "NO_ROUTE", exchange: "", key: "none"), .ack(tag: 4, multiple: false),
                .ack(tag: 5, multiple: false),
            ])
        guard case .channelClose(let reply) = replies.last?.method else { throw TestError("got \(replies)") }
        #expect(try reply.code == 404 && rig.other.drain() == ["a", "b"] && rig.other.drain("one") == ["fits"])
        let sessions = try #require(rig.cluster.nodes.leader?.node).replica.broker.sessions
        #expect(sessions.clients.allSatisfy { sessions[$0]?.outcomes == [] })
    }

    /// Schedules 5 to 7.
    @Test(arguments: Fault.allCases, steps) func heldMessagesAndTransactionsSurvive(_ fault: Fault, steps: Int)
        throws
    {
        let rig = try Rig()
        try rig.client.call(.publish("acked", "held"), .get, .get, .methods(.txSelect), .publish("a"))
        try rig.other.call(.consume())
        rig.client.send(.ack(1), .publish("b"), .methods(.txCommit), .publish("open"))
        try rig.strike(fault, after: steps)
        #expect(try rig.client.replies().map(\.method) == [.txCommitOk] && rig.other.replies().delivered == ["a", "b"])
        rig.client.disconnect()
        #expect(try rig.other.call().delivered == ["held"])
    }

    /// The leader ignores an ack behind a failed publish. Until the node knows that, it claims the message.
    @Test(arguments: steps) func aClaimedMessageStaysWithItsFailedChannel(steps: Int) throws {
        let rig = try Rig()
        let nodes = rig.cluster.nodes
        try rig.client.call(.publish("m"), .get)
        try rig.other.call(.consume())
        rig.client.send(.publish("fails", by: "none"), .ack(1))
        rig.client.disconnect()
        rig.node.endTurn()
        for _ in 0..<steps { nodes.step() }
        nodes.network.setLink(rig.cluster.leader.id, rig.node.id, up: false)
        let early = try rig.other.call().delivered
        #expect(early.isEmpty || rig.node.gateways?.proxy.queues.pendingBytes == 0)
        try rig.strike(.breakLink, after: 0)
        #expect(try early + rig.other.call().delivered == ["m"])
    }

    /// The log says that the queue has had a consumer, but the node has no response and so reports none.
    @Test(arguments: steps) func anAutoDeleteQueueWaitsForARepeatedConsume(steps: Int) throws {
        let rig = try Rig()
        let nodes = rig.cluster.nodes
        try rig.client.declare("own", [.exclusive, .autoDelete])
        rig.client.send(.consume("own"))
        for _ in 0..<steps { nodes.step() }
        nodes.network.setLink(rig.cluster.leader.id, rig.node.id, up: false)
        rig.cluster.settle()
        try rig.strike(.kill, after: 0)
        try rig.other.call(.publish("m", to: "own"))
        #expect(try rig.client.replies().delivered == ["m"])
    }

    /// Schedules 8, 11 and 12.
    @Test(arguments: Fault.allCases, steps) func temporaryQueuesGetEachMessageOnce(_ fault: Fault, steps: Int)
        throws
    {
        let rig = try Rig()
        try rig.client.declare("own", [.exclusive, .autoDelete])
        try rig.client.call(
            .methods(.queueBind(queue: "own", exchange: "amq.fanout", key: "", arguments: [:])),
            .consume("own", .noAck), .consume("amq.rabbitmq.reply-to", .noAck),
            .publish("request") { $0.replyTo = "amq.rabbitmq.reply-to" })
        let address = try #require(try rig.other.call(.get).last?.properties.replyTo)
        rig.other.send(.publish("1", by: "amq.fanout"), .publish("2", to: address))
        try rig.strike(fault, after: steps)
        try rig.other.call(.publish("3", by: "amq.fanout"), .publish("4", to: address))
        #expect(try rig.client.replies().delivered.sorted() == ["1", "2", "3", "4"])
    }

    /// Schedules 9 and 10.
    @Test func aCutOffNodeLosesItsMessagesAndThenItsSessions() throws {
        let rig = try Rig()
        try rig.client.declare("own", .exclusive)
        try rig.client.call(.publish("held"), .get)
        rig.cluster.setLinks(of: rig.node, up: false)
        rig.other.send(.consume(), .methods(.queueDeclare(name: "own", options: .exclusive, arguments: [:])))
        rig.cluster.nodes.run(milliseconds: 2_900)
        #expect(try rig.other.replies().map(\.method) == [.consumeOk(consumer: "q")])
        rig.cluster.nodes.run(milliseconds: 200)
        try rig.other.expect([
            .deliver(consumer: "q", tag: 1, isRedelivered: true, exchange: "", key: "q"),
            .queueDeclareOk(name: "own", messages: 0, consumers: 0),
        ])
        rig.cluster.setLinks(of: rig.node, up: true)
        rig.cluster.nodes.run(milliseconds: 500)
        #expect(try rig.client.ending() == "connection 320")
    }

    @Test(arguments: [false, true]) func aNodeWithoutALeaderNacksBlocksAndCloses(isHealed: Bool) throws {
        let rig = try Rig()
        try rig.client.call(.methods(.confirmSelect(noWait: false)), .methods(.channelOpen, on: 2))
        rig.cluster.setLinks(of: rig.node, up: false)
        rig.client.send(.publish("nacked"), .publish("kept", on: 2))
        rig.cluster.nodes.run(milliseconds: 4_900)
        try rig.client.expect([])
        rig.cluster.nodes.run(milliseconds: 200)
        try rig.client.expect([.nack(tag: 1, multiple: false, requeue: false), .connectionBlocked(reason: "no leader")])
        rig.client.send(.publish("late"))
        rig.cluster.setLinks(of: rig.node, up: isHealed)
        rig.cluster.nodes.run(milliseconds: isHealed ? 500 : 10_000)
        if isHealed {
            try rig.client.expect([.connectionUnblocked, .ack(tag: 2, multiple: false)])
        } else {
            #expect(try rig.client.ending() == "connection 320" && rig.node.amqp?.metrics.abandoned == 2)
            rig.cluster.setLinks(of: rig.node, up: true)
            rig.cluster.nodes.run(milliseconds: 2_000)
        }
        #expect(try rig.other.drain() == (isHealed ? ["kept", "late"] : ["kept"]))
        #expect(rig.node.gateways?.proxy.queues.pendingBytes == 0)
    }

    /// Schedule 13.
    @Test(arguments: Fault.allCases, [false, true]) func theActiveConsumerStays(_ fault: Fault, isFirst: Bool)
        throws
    {
        let rig = try Rig()
        let (active, standby) = isFirst ? (rig.client, rig.other) : (rig.other, rig.client)
        try active.declare("single", [], ["x-single-active-consumer": .bool(true)])
        try active.call(.consume("single", .noAck), .publish("a", to: "single"))
        try standby.call(.consume("single", .noAck))
        try rig.strike(fault, after: 0)
        #expect(try active.call(.publish("b", to: "single")).delivered == ["b"])
    }

    /// Schedule 14.
    @Test(arguments: [false, true]) func aRemovalIsNotRetried(isPurge: Bool) throws {
        let rig = try Rig()
        try rig.client.call(.publish("old"))
        let delete = AMQPMethod.queueDelete(name: "q", ifUnused: false, ifEmpty: false, noWait: false)
        rig.client.send(.methods(isPurge ? .queuePurge(name: "q", noWait: false) : delete))
        let hub = rig.cluster.gateway.hub
        while hub.broker.size(ofTopic: 0).records > 0, rig.cluster.nodes.step() {}
        rig.cluster.setLinks(of: rig.node, up: false)
        try rig.other.declare("q")
        try rig.other.call(.publish("new"))
        try rig.client.expect([])
        rig.cluster.setLinks(of: rig.node, up: true)
        try rig.strike(.transfer, after: 0)
        try rig.client.expect([isPurge ? .queuePurgeOk(messages: 1) : .queueDeleteOk(messages: 1)])
        #expect(try rig.other.drain() == ["new"])
    }

    @Test func pendingMessagesAreBounded() throws {
        let rig = try Rig()
        rig.cluster.setLinks(of: rig.node, up: false)
        let message = ByteSlice.publish(String(repeating: "x", count: 1 << 20))
        for _ in 0..<12 { try rig.client.call(message) }
        #expect(!rig.client.socket.isReading && rig.node.gateways?.proxy.queues.pendingBytes ?? .max < 10 << 20)
    }

    @Test func noAckOvertakesAPublishThatWaitsForALeader() throws {
        let rig = try Rig()
        try rig.client.call(.publish("job"), .get)
        for member in rig.cluster.nodes.members { rig.cluster.setLinks(of: member, up: false) }
        rig.cluster.nodes.run(milliseconds: 6_000)
        try rig.client.call(.publish("result"), .ack(1))
        rig.client.disconnect()
        for member in rig.cluster.nodes.members { rig.cluster.setLinks(of: member, up: true) }
        rig.cluster.nodes.run(milliseconds: 3_000)
        try rig.other.call()
        #expect(try rig.other.drain() == ["job", "result"] && rig.node.amqp?.metrics.abandoned == 0)
    }

    @Test func aReplyWithoutTimeToLiveReachesItsWaitingConsumer() throws {
        let (rig, replies) = (try Rig(), "amq.rabbitmq.reply-to" as ByteString)
        try rig.client.call(.consume(replies, .noAck), .publish("request") { $0.replyTo = replies })
        let address = try #require(try rig.other.call(.get).last?.properties.replyTo)
        try rig.other.call(.publish("reply", to: address) { $0.expiration = "0" })
        #expect(try rig.client.replies().delivered == ["reply"])
    }
}
