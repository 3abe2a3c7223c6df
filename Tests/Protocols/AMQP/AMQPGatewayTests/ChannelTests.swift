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

/// The channels of a connection do not wait for each other, and each keeps its own order.
struct ChannelTests {
    private static let numbers = Array(UInt16(2)...21)

    /// Connects a client whose channels `numbers` are open, too. The queue "q" exists.
    private func connect(_ cluster: AMQPCluster, atFollower: Bool = false) throws -> AMQPClient {
        let client = try cluster.connect(to: atFollower ? cluster.follower : nil, declaring: "q")
        try client.call(onEachChannel { .methods(.channelOpen, on: $0) })
        return client
    }

    private func onEachChannel(_ frames: (UInt16) -> ByteSlice) -> ByteSlice { .joined(Self.numbers.map(frames)) }

    /// Runs until `count` responses have arrived. Returns them, and the number of entries committed meanwhile.
    private func responses(_ count: Int, of client: AMQPClient) throws -> (replies: [AMQPReply], commits: UInt64) {
        let hub = try #require(client.socket.link).hub
        let before = hub.broker.appliedIndex
        var replies: [AMQPReply] = []
        for _ in 0..<100 where replies.count < count {
            client.cluster.settle()
            replies += try client.replies()
        }
        return (replies, hub.broker.appliedIndex - before)
    }

    @Test(arguments: [false, true]) func twentyTransactionsShareTheirCommits(atFollower: Bool) throws {
        let client = try connect(AMQPCluster(count: 3), atFollower: atFollower)
        try client.call(onEachChannel { .methods(.txSelect, on: $0) })
        client.send(onEachChannel { .joined([.publish("\($0)", on: $0), .methods(.txCommit, on: $0)]) })
        let (replies, commits) = try responses(20, of: client)
        #expect(replies.map(\.method) == Self.numbers.map { _ in .txCommitOk })
        #expect((1...3).contains(commits))
        #expect(try client.drain() == Self.numbers.map { "\($0)" })
    }

    /// The leader dies after `steps` events, while the channels are at different points of their two transactions.
    @Test(arguments: [0, 5, 10, 20, 40]) func concurrentTransactionsTakeEffectOnceInAFailover(steps: Int) throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try connect(cluster, atFollower: true)
        try client.call(onEachChannel { .methods(.txSelect, on: $0) })
        for (position, number) in Self.numbers.enumerated() {
            let commit = ByteSlice.methods(.txCommit, on: number)
            client.send(.publish("\(number) a", on: number), commit, .publish("\(number) b", on: number), commit)
            cluster.follower?.endTurn()
            for _ in 0..<(steps + position) / Self.numbers.count { _ = cluster.nodes.step() }
        }
        try cluster.killLeader()
        cluster.nodes.run(milliseconds: 100)
        #expect(try client.replies().count { $0.method == .txCommitOk } == 40)
        let stored = try client.drain()
        for number in Self.numbers {
            #expect(stored.filter { $0.hasPrefix("\(number) ") } == ["\(number) a", "\(number) b"])
        }
    }

    /// Channel 2 gets its response first, and before any commit.
    @Test(arguments: [
        AMQPMethod.txCommit, .queueDeclare(name: "r"), .queueBind(queue: "q", exchange: "amq.direct", key: "k"),
        .exchangeDeclare(name: "e", type: "direct"), .get(queue: "q", noAck: false), .cancel(consumer: "q"),
        .consume(queue: "q", consumer: "other"), .queueDelete(name: "q", ifUnused: false, ifEmpty: false),
        .channelClose(CloseReply()),
    ])
    func aMethodDelaysOnlyItsOwnChannel(method: AMQPMethod) throws {
        for earlier in [ByteSlice.empty, .publish("a")] {
            let client = try AMQPCluster(count: 3).connect(declaring: "q")
            try client.call(.methods(.channelOpen, on: 2), .consume(), .methods(.txSelect))
            client.send(earlier, .methods(method), .methods(.txSelect, on: 2))
            client.cluster.turn()
            let early = try client.replies()
            #expect(early.first?.channel == 2)
            #expect(try (early + client.call()).contains { $0.channel == 1 })
        }
    }

    /// The automatic deletion needs a commit after the cancel's, so the transaction must finish first.
    @Test func aCommitDoesNotWaitForTheDeletionsOfAnotherChannel() throws {
        let client = try connect(AMQPCluster(count: 3))
        try client.declare("temporary", .autoDelete)
        try client.call(
            .methods(.exchangeDeclare(name: "e", type: "fanout", options: .autoDelete)),
            .methods(.queueBind(queue: "temporary", exchange: "e", key: "")), .consume("temporary"),
            .methods(.txSelect, on: 2))
        try client.expect(
            [.txCommitOk, .cancelOk(consumer: "temporary")],
            for: .methods(.cancel(consumer: "temporary")), .publish("a", on: 2), .methods(.txCommit, on: 2))
    }

    @Test(arguments: [false, true]) func theCloseOfAConnectionWaitsForAllChannels(failsOver: Bool) throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try connect(cluster, atFollower: true)
        let reader = try cluster.connect(to: cluster.follower)
        let work = onEachChannel { number in
            let name = ByteString("q\(number)")
            let declare = ByteSlice.methods(.queueDeclare(name: name, options: .noWait), on: number)
            return .joined([declare, .publish("a", to: name, on: number), declare, .publish("b", to: name, on: number)])
        }
        client.send(work, .methods(.connectionClose(CloseReply()), on: 0))
        if failsOver { try cluster.killLeader() }
        #expect(try responses(1, of: client).replies.map(\.method) == [.connectionCloseOk])
        for name in ["q2", "q21"] as [ByteString] { #expect(try reader.drain(name) == ["a", "b"]) }
    }

    @Test func heldFramesAreBounded() throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try cluster.connect(declaring: "q")
        let link = try #require(client.socket.link)
        let before = link.summary.receivedBytes
        let message = ByteSlice.publish(String(repeating: "x", count: 50_000), to: "r")
        client.send(.methods(.queueDeclare(name: "r", options: .noWait)), .joined(Array(repeating: message, count: 20)))
        cluster.turn()
        #expect(!client.socket.isReading && link.summary.receivedBytes - before < 400_000)
        cluster.settle()
        #expect(try client.socket.isReading && client.drain("r").count == 20)
    }

    @Test func theEndOfTheInputWaitsForHeldFrames() throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try cluster.connect()
        let link = try #require(client.socket.link)
        client.send(.methods(.queueDeclare(name: "q", options: .noWait)), .publish("a"))
        #expect(link.postponeEnd() && !client.socket.isReading)
        cluster.settle()
        #expect(client.socket.isReading && !link.postponeEnd())
    }

    @Test func getsWaitForAClientThatDoesNotRead() throws {
        let client = try connect(AMQPCluster())
        for _ in 0..<6 { try client.call(.publish(String(repeating: "x", count: 400_000))) }
        client.socket.queuedBytes = 1 << 20
        let first = try client.call(onEachChannel { .methods(.get(queue: "q", noAck: false), on: $0) })
        #expect(first.count { !$0.body.isEmpty } == 3)
        client.socket.queuedBytes = 0
        let rest = try responses(20 - first.count, of: client).replies
        #expect(rest.count { !$0.body.isEmpty } == 3 && first.count + rest.count == 20)
    }

    /// A purge can take effect after a later publish. With its number, the next leader would repeat the publish.
    @Test func aSessionsProgressNeverGoesBack() throws {
        let cluster = try AMQPCluster()
        try cluster.connect(declaring: "q").call(.publish("a"))
        let hub = cluster.gateway.hub
        let manager = try #require(hub.replica.leader?.queues)
        let session = try #require(hub.broker.sessions.clients.first)
        manager.record(OperationID(session, 8), nil)
        manager.record(OperationID(session, 7), .removed(QueueRemoval(0, messages: 1)))
        cluster.settle()
        #expect(hub.broker.sessions[session]?.lastOperation == 8)
    }
}
