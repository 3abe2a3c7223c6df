import HoldfastAMQPGateway
import HoldfastAMQPMessages
import HoldfastAMQPWire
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

/// The delayed exchange "e" and "amq.fanout" lead to the queues "q" and "full". The latter holds two messages.
struct PendingListTests {
    private let cluster: AMQPCluster
    private let client: AMQPClient

    init() throws {
        let cluster = try AMQPCluster(count: 3)
        (self.cluster, client) = (cluster, try cluster.connect(to: cluster.follower, declaring: "q"))
        let limit: FieldTable = [
            "x-max-length": .int32(2), "x-overflow": .text("reject-publish"), "x-dedup-window-ms": .int32(1_000),
        ]
        try client.declare("full", [], limit)
        let arguments: FieldTable = ["x-delayed-type": .text("fanout")]
        try client.call(.methods(.exchangeDeclare(name: "e", type: "x-delayed-message", arguments: arguments)))
        for exchange in ["e", "amq.fanout"] as [ByteString] {
            for queue in ["q", "full"] as [ByteString] {
                try client.call(.methods(.queueBind(queue: queue, exchange: exchange, key: "")))
            }
        }
    }

    private func delayed(_ body: String, by delay: Int32 = 50, id: ByteString? = nil) -> ByteSlice {
        .publish(body, by: "e") { ($0.headers, $0.messageID) = (["x-delay": .int32(delay)], id) }
    }

    private var counts: [Int?] {
        let report = cluster.nodes.leader?.node?.replica.report(ofQueue: QueueName(host: "/", name: "full"))
        return [report?.ready, report?.pending]
    }

    @Test(.slow, arguments: [false, true]) func dueMessagesFollowInOrderAsSoonAsThereIsRoom(changesLeader: Bool) throws
    {
        let bodies = (0..<20).map { "\($0)" }
        try client.call(.joined(bodies.map { delayed($0) }))
        cluster.nodes.run(milliseconds: 500)
        #expect(counts == [2, 18])
        if changesLeader {
            try cluster.killLeader()
            cluster.nodes.run(milliseconds: 4_000)
        }
        #expect(try client.drain() == bodies && client.drain("full") == bodies)
        #expect(counts == [0, 0])
    }

    @Test(.slow, arguments: [(1_000, 50), (100, 20), (2_000, 1_100)] as [(Int32, Int32)])
    func aShortDelayDoesNotWaitBehindALongerOne(long: Int32, short: Int32) throws {
        try client.call(delayed("long", by: long), delayed("short", by: short))
        cluster.nodes.run(milliseconds: 2_500)
        #expect(try client.drain() == ["short", "long"])
    }

    @Test(.slow) func aSpoolsMessagesReachTheOtherQueueAndWaitForTheFullOne() throws {
        try client.declare("holdfast.spool.test", [], [:])
        try client.call(.methods(.txSelect))
        let progress = ByteSlice.publish("", to: "holdfast.spool.test") { $0.headers = [Outbox.outcomeHeader: .void] }
        for bodies in [["a", "b", "c"], ["d"]] {
            try client.call(.joined(bodies.map { .publish($0, by: "amq.fanout") }), progress, .methods(.txCommit))
            cluster.nodes.run(milliseconds: 300)
        }
        #expect(counts == [2, 2])
        let reader = try cluster.connect()
        #expect(try reader.drain() == ["a", "b", "c", "d"] && reader.drain("full") == ["a", "b", "c", "d"])
    }

    /// The window is over between the second and the third message with the id, but they would enter together.
    @Test(.slow) func duplicatesAreJudgedWhenTheyEnterTheList() throws {
        try client.call(delayed("a"), delayed("b"), delayed("first", id: "x"), delayed("repeat", id: "x"))
        cluster.nodes.run(milliseconds: 5_000)
        try client.call(delayed("later", id: "x"))
        cluster.nodes.run(milliseconds: 500)
        #expect(try client.drain("full") == ["a", "b", "first", "later"])
    }
}
