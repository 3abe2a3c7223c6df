import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Confirms, transactions and `close-ok` wait for the commit, and keep their order.
struct PublishTests {
    private static let returned = AMQPMethod.returned(code: 312, text: "NO_ROUTE", exchange: "", key: "nowhere")
    private static let confirm = ByteSlice.methods(.confirmSelect(noWait: true))

    /// Sends `input`, checks that nothing is answered before a commit, and returns what is answered after it.
    private func answersAfterCommit(_ client: AMQPClient, _ input: ByteSlice...) throws -> [AMQPMethod] {
        client.send(.joined(input))
        for _ in 0..<3 { client.cluster.turn() }
        #expect(try client.replies().isEmpty)
        return try client.call().map(\.method)
    }

    @Test func thePublishesOfOneChunkShareAConfirm() throws {
        let client = try AMQPCluster(count: 3).connect(declaring: "q")
        #expect(try answersAfterCommit(client, Self.confirm, .publish("a", "", "c")) == [.ack(tag: 3, multiple: true)])
        #expect(try answersAfterCommit(client, .publish("d")) == [.ack(tag: 4, multiple: false)])
        #expect(try client.drain() == ["a", "", "c", "d"])
    }

    @Test func aReturnComesBeforeItsAckAndAFullQueueNacks() throws {
        let client = try AMQPCluster().connect()
        try client.declare("q", [], ["x-max-length": .int8(2), "x-overflow": .text("reject-publish")])
        try client.expect(
            [
                .ack(tag: 2, multiple: true), .nack(tag: 3, multiple: false, requeue: false), Self.returned,
                .ack(tag: 5, multiple: true),
            ],
            for: Self.confirm, .publish("a", "b", "c"), .publish("d", to: "nowhere", isMandatory: true),
            .publish("e", to: "amq.gen-gone"))
    }

    @Test func aChannelThatIsOpenedAgainGetsNoOldConfirm() throws {
        let client = try AMQPCluster(count: 3).connect(declaring: "q")
        let answers = try answersAfterCommit(
            client, Self.confirm, .publish("a", "b"), .methods(.channelClose(CloseReply()), .channelOpen), Self.confirm,
            .publish("c"))
        let (old, new) = (AMQPMethod.ack(tag: 2, multiple: true), AMQPMethod.ack(tag: 1, multiple: false))
        #expect(answers == [old, .channelCloseOk, .channelOpenOk, new])
    }

    @Test func publishesBeforeAnErrorAreConfirmedAndLaterOnesDropped() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        let answers = try answersAfterCommit(
            client, Self.confirm, .publish("a"), .publish("b", by: "missing"), .publish("c"))
        #expect(answers.map(\.id) == [AMQPMethod.ack(tag: 1, multiple: false), .channelClose(CloseReply())].map(\.id))
        #expect(try client.cluster.connect().drain() == ["a"])
    }

    @Test func aPublishBehindDeclarationsWithoutAnswersFindsItsQueue() throws {
        let client = try AMQPCluster(count: 3).connect()
        let declarations = ByteSlice.methods(
            .exchangeDeclare(name: "e", type: "direct", options: .noWait), .queueDeclare(name: "q", options: .noWait),
            .queueBind(queue: "", exchange: "e", key: "", noWait: true))
        try client.expect([], for: declarations, .publish("a", by: "e", isMandatory: true))
        #expect(try client.drain() == ["a"])
    }

    @Test func aTimestampHeaderMatchesItsMilliseconds() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        try client.call(
            .methods(.queueBind(queue: "q", exchange: "amq.match", key: "", arguments: ["t": .int32(5000)])))
        for seconds in [5, 5000, .max] as [UInt64] {
            try client.call(.publish("\(seconds)", by: "amq.match") { $0.headers = ["t": .timestamp(seconds)] })
        }
        #expect(try client.drain() == ["5"])
    }

    @Test func messagesOfTwoChannelsMayBeInterleavedAndCutAnywhere() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        let large = String(repeating: "0123456789", count: 5000)
        let input = ByteSlice.joined([
            .methods(.channelOpen, on: 2), .beginning(size: 2, on: 2), .frame(.body, [97], on: 2),
            .publish(large) { $0.messageID = "m" }, .frame(.body, [98], on: 2),
        ])
        for start in stride(from: 0, to: input.count, by: 7) {
            client.send(input.slice(start, min(7, input.count - start)))
        }
        let first = try #require(try client.call(.get).last)
        #expect(try first.body == large && first.properties.messageID == "m" && client.drain() == ["ab"])
    }

    @Test(arguments: [0, 1] as [UInt16]) func closeIsAnsweredWhenTheAcksAreCommitted(channel: UInt16) throws {
        let client = try AMQPCluster(count: 3).connect(declaring: "q")
        try client.call(.publish("a", "b"), .get, .get)
        let close: AMQPMethod = channel == 0 ? .connectionClose(CloseReply()) : .channelClose(CloseReply())
        let answers = try answersAfterCommit(client, .ack(1), .methods(close, on: channel))
        #expect(answers == [channel == 0 ? .connectionCloseOk : .channelCloseOk])
        #expect(try client.cluster.connect().drain() == ["b"])
    }

    @Test(.slow) func aLeaderWithoutAMajorityPromisesNothingAndCloses() throws {
        let cluster = try AMQPCluster(count: 3)
        let clients = try (0..<6).map { _ in try cluster.connect(declaring: "q") }
        try clients[1].call(.methods(.txSelect))
        try clients[4].call(.get)
        cluster.isolateLeader()
        let inputs: [[ByteSlice]] = [
            [Self.confirm, .publish("a")], [.publish("b"), .methods(.txCommit)], [.get],
            [.methods(.channelClose(CloseReply()))], [.methods(.connectionClose(CloseReply()), on: 0)], [],
        ]
        for (client, input) in zip(clients, inputs) { client.send(.joined(input)) }
        cluster.nodes.run(milliseconds: 19_000)
        for client in clients {
            let codes = try client.replies().compactMap { reply -> UInt16? in
                switch reply.method {
                case .nack, .connectionBlocked: nil
                case .connectionClose(let close): close.code
                default: 0
                }
            }
            #expect(codes == [320] && client.socket.closeReason != nil)
        }
        let late = cluster.dial()
        late.send(.login(), .opening())
        cluster.nodes.run(milliseconds: 5_000)
        #expect(try late.ending() == "open" && late.socket.closeReason != nil)
        #expect(cluster.gateway.metrics.heldBytes == 0)
    }

    @Test func aTransactionShowsOnlyAfterItsCommit() throws {
        let cluster = try AMQPCluster(count: 3)
        let (client, other) = (try cluster.connect(declaring: "q", "r"), try cluster.connect())
        try client.call(.publish("a"), .get, .methods(.txSelect), .ack(1), .publish("b", "c", to: "r"))
        try client.expect([], for: .publish("d", to: "nowhere", isMandatory: true))
        #expect(try other.drain("r").isEmpty)
        #expect(try answersAfterCommit(client, .methods(.txCommit)) == [Self.returned, .txCommitOk])
        client.disconnect()
        #expect(try other.drain().isEmpty && other.drain("r") == ["b", "c"])
    }

    @Test func aRollbackDropsPublishesAndTakesAcksBack() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        try client.call(.publish("a", "b", "c"), .get, .get, .get, .methods(.txSelect))
        try client.expect([.txRollbackOk], for: .ack(2), .ack(1), .publish("d"), .methods(.txRollback))
        try client.expect([.txCommitOk], for: .ack(2, multiple: true), .methods(.txCommit))
        try client.expect([.channelCloseOk], for: .ack(3), .publish("e"), .methods(.channelClose(CloseReply())))
        #expect(try client.cluster.connect().drain() == ["c"])
    }

    @Test func aTransactionThatFailsLeavesNothing() throws {
        let cluster = try AMQPCluster(amqp: {
            ($0.maximumTransactionOperations, $0.maximumTransactionBytes) = (3, 100)
        })
        let other = try cluster.connect(declaring: "q")
        try other.call(.publish("kept"))
        let cases: [(ByteSlice, String)] = [
            (.publish("b", by: "missing"), "channel 404"), (.publish("b", "c"), "channel 406"),
            (.publish(String(repeating: "b", count: 99)), "channel 406"),
        ]
        for (last, ending) in cases {
            let start = ByteSlice.joined([.get, .methods(.txSelect), .ack(1), .publish("a")])
            #expect(try cluster.connect().ending(after: start, last, .methods(.txCommit)) == ending)
        }
        #expect(try other.drain() == ["kept"])
    }

    /// Each of the busy publishers has work for more than a turn of the event loop.
    @Test func aQuietPublisherPassesBusyOnes() throws {
        let cluster = try AMQPCluster(node: { ($0.stepsPerTurn, $0.keepsSpareMessages) = (1_000, false) })
        let quiet = try cluster.connect(declaring: "q")
        let busy = try (0..<8).map { _ in try cluster.connect() }
        let bulk = ByteSlice.joined(Array(repeating: .publish("bulk", to: "nowhere"), count: 150))
        for client in busy { client.send(bulk, .publish("last of bulk")) }
        let node = cluster.gateway.hub.node
        let serveTurn = {
            cluster.gateway.hub.endTurn()
            return node.renewBudget().isCutShort
        }
        for _ in 0..<3 { #expect(serveTurn()) }
        quiet.send(.publish("quiet"))
        cluster.settle()
        #expect(try quiet.drain() == ["quiet"] + busy.map { _ in "last of bulk" })
    }
}
