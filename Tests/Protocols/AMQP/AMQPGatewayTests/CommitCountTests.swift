import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastLogStore
import HoldfastNode
import HoldfastQueueSessions
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// A request waits only for the writes that it depends on, and a connection logs only what it must.
struct CommitCountTests {
    private let cluster: AMQPCluster
    private let client: AMQPClient
    private let neighbour: AMQPClient

    init() throws {
        cluster = try AMQPCluster()
        client = try cluster.connect(declaring: "q")
        neighbour = try cluster.connect(declaring: "busy")
    }

    private var lastIndex: UInt64 { cluster.gateway.hub.replica.log.lastIndex }

    /// Returns the replies to `pieces` that come while the disk stands still.
    private func withoutCommit(_ pieces: ByteSlice..., by other: AMQPClient? = nil) throws -> [AMQPReply] {
        (other ?? client).send(.joined(pieces))
        for _ in 0..<20 { cluster.turn() }
        return try (other ?? client).replies()
    }

    private func declaration(_ name: ByteString, _ options: QueueOptions = []) -> ByteSlice {
        .methods(.queueDeclare(name: name, options: options, arguments: [:]))
    }

    @Test func declarationsPassTheWritesOfOthers() throws {
        let bind = ByteSlice.methods(
            .queueBind(queue: "q", exchange: "amq.direct", key: "k", noWait: false, arguments: [:]))
        try client.call(bind)
        #expect(try withoutCommit(.publish("a", to: "busy"), by: neighbour).isEmpty)
        #expect(try withoutCommit(declaration("q"), declaration("q", .passive), bind).count == 3)
        #expect(try withoutCommit(declaration("busy", .passive)).isEmpty, "the count includes the new message")
        #expect(try client.call().map(\.method) == [.queueDeclareOk(name: "busy", messages: 1, consumers: 0)])
    }

    @Test func aRequestWaitsForItsOwnConnectionsPublishes() throws {
        try client.call(.methods(.channelOpen, on: 2))
        #expect(try withoutCommit(.publish("a", on: 2), .get).isEmpty)
        #expect(try client.call().map(\.body) == ["a"])
    }

    @Test func getsWaitNeitherForAcksNorForLaterMessages() throws {
        try neighbour.call(.publish("a", "b", "c"))
        try client.call(.get)
        #expect(try withoutCommit(.publish("d"), by: neighbour).isEmpty)
        #expect(try withoutCommit(.ack(1), .get, .ack(2), .get).map(\.body) == ["b", "c"])
        #expect(try withoutCommit(.get).isEmpty, "the queue is not empty")
        #expect(try client.call().map(\.body) == ["d"])
    }

    @Test func aGetSeesTheDeadLetterOfItsOwnRejection() throws {
        try client.declare("jobs", [], ["x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("q")])
        try client.call(.publish("old"), .publish("new", to: "jobs"), .methods(.get(queue: "jobs", noAck: false)))
        #expect(try withoutCommit(.methods(.reject(tag: 1, requeue: false)), .get).isEmpty)
        guard case .getOk(_, _, _, _, let remaining) = try client.call().first?.method else {
            throw TestError("the get has no message")
        }
        #expect(remaining == 1)
    }

    @Test func aChannelsCloseWaitsOnlyForItsOwnConnectionsWrites() throws {
        let close = { (channel: UInt16) in ByteSlice.methods(.channelClose(CloseReply()), on: channel) }
        try client.call(.publish("a"), .get, .methods(.channelOpen, on: 2))
        #expect(try withoutCommit(.publish("b", to: "busy"), by: neighbour).isEmpty)
        #expect(try withoutCommit(close(2)).map(\.method) == [.channelCloseOk])
        #expect(try withoutCommit(.ack(1), close(1)).isEmpty)
        #expect(try client.call().map(\.method) == [.channelCloseOk])
    }

    @Test func anAckSharesTheEntryOfTheNextPublish() throws {
        try client.call(.publish("a"), .get)
        let before = lastIndex
        _ = try withoutCommit(.ack(1))
        try client.call(.publish("b", to: "busy"))
        #expect(try lastIndex == before + 1 && client.drain().isEmpty)
    }

    @Test func aConnectionThatStoresNothingLogsNothing() throws {
        let before = lastIndex
        let visitor = try cluster.connect(declaring: "q")
        let reply = CloseReply(code: 200, text: "", method: 0)
        try visitor.expect([.channelCloseOk], for: .methods(.channelClose(reply)))
        try visitor.expect([.connectionCloseOk], for: .methods(.connectionClose(reply), on: 0))
        visitor.disconnect()
        cluster.settle()
        #expect(lastIndex == before && cluster.gateway.hub.proxy.queues.count == 2)
    }

    @Test(arguments: 0..<12) func aFailoverStoresTheFirstPublishOfAConnectionOnce(steps: Int) throws {
        let cluster = try AMQPCluster(count: 3)
        let (reader, publisher) = (
            try cluster.connect(to: cluster.follower, declaring: "q"), try cluster.connect(to: cluster.follower)
        )
        publisher.send(.publish("first"))
        for _ in 0..<steps { cluster.nodes.step() }
        try cluster.killLeader()
        #expect(try publisher.call(.publish("second")).isEmpty && reader.drain() == ["first", "second"])
    }
}
