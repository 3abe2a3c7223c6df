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
import HoldfastTestTiers
import Testing

struct StreamTests {
    private static func declare(_ name: ByteString = "q", _ options: QueueOptions = .durable, with: FieldTable = [:])
        -> ByteSlice
    {
        var arguments = with
        arguments["x-queue-type"] = .text("stream")
        return .methods(.queueDeclare(name: name, options: options, arguments: arguments))
    }

    private static func read(from start: FieldValue?, prefetch: UInt16 = 0, isGlobal: Bool = false) -> ByteSlice {
        let arguments: FieldTable = start.map { ["x-stream-offset": $0] } ?? [:]
        return .methods(
            .qos(size: 0, count: prefetch, isGlobal: isGlobal),
            .consume(queue: "q", consumer: "", arguments: arguments))
    }

    @Test(.slow) func eachConsumerReadsFromItsOwnPosition() throws {
        let cluster = try AMQPCluster(count: 3)
        let writer = try cluster.connect()
        try writer.call(Self.declare(), .publish("0", "1"))
        cluster.nodes.run(milliseconds: 3000)
        try writer.call(.publish("2", "3"))
        let starts: [(FieldValue?, Int64)] = [
            (.text("2s"), 2), (.text("first"), 0), (.text("last"), 3), (.text("next"), 4), (nil, 4), (.int8(1), 1),
            (.int64(.max), 4), (.int64(.min), 0), (.timestamp(1), 0), (.timestamp(.max), 4), (.text("99999Y"), 0),
        ]
        let readers = try starts.map { _ in try cluster.connect(to: cluster.follower) }
        for (reader, start) in zip(readers, starts) { reader.send(Self.read(from: start.0)) }
        cluster.settle()
        try writer.call(.publish("4"))
        for (reader, start) in zip(readers, starts) {
            let replies = try reader.call(.methods(.nack(tag: 0, multiple: true, requeue: true)))
            #expect(replies.delivered == (start.1...4).map { "\($0)" })
            #expect(replies.compactMap { $0.properties.headers?["x-stream-offset"]?.integer } == Array(start.1...4))
        }
        let manager = try #require(cluster.gateway.hub.replica.leader?.queues)
        #expect(manager.totals.ready == 5 && manager.totals.unacked == 0 && manager.checkInvariants() == nil)
        try writer.call(.methods(.queueDelete(name: "q", ifUnused: false, ifEmpty: false)))
        #expect(try readers[0].replies().count == 1 && manager.checkInvariants() == nil)
    }

    @Test(.slow) func skippedMessagesTakeNoCreditAndTheFilterOutlivesTheLeader() throws {
        let cluster = try AMQPCluster(count: 3)
        let node = try #require(cluster.follower)
        let (reader, writer) = (try cluster.connect(to: node), try cluster.connect(to: node))
        func publish(_ value: String) -> ByteSlice {
            .publish(value) { $0.headers = ["x-stream-filter-value": .text(ByteString(value))] }
        }
        try writer.call(Self.declare())
        for _ in 0..<1_100 { writer.send(publish("other")) }
        try writer.call(publish("a"), publish("other"), publish("b"))
        cluster.nodes.run(milliseconds: 500)
        let wanted = FieldValue.array([.text("a"), .text("b")])
        let arguments: FieldTable = ["x-stream-offset": .text("first"), "x-stream-filter": wanted]
        reader.send(
            .methods(.qos(size: 0, count: 1, isGlobal: false), .consume(queue: "q", consumer: "", arguments: arguments))
        )
        cluster.nodes.run(milliseconds: 500)
        #expect(try reader.call().delivered == ["a"])
        try cluster.killLeader()
        cluster.nodes.run(milliseconds: 500)
        #expect(try reader.call(.ack(1)).delivered == ["b"])
    }

    @Test(.slow, arguments: [false, true], [0, 2, 4, 7]) func consumersOutliveTheirLeader(kills: Bool, steps: Int)
        throws
    {
        let cluster = try AMQPCluster(count: 3)
        let node = try #require(cluster.follower)
        let (reader, late) = (try cluster.connect(to: node), try cluster.connect(to: node))
        let writer = try cluster.connect()
        try writer.call(Self.declare(), .publish("a", "b", "c", "d"))
        try late.call(Self.read(from: nil))
        #expect(try reader.call(Self.read(from: .int8(0), prefetch: 2, isGlobal: steps > 2)).delivered == ["a", "b"])
        reader.send(.ack(1))
        for _ in 0..<steps { cluster.nodes.step() }
        cluster.setLinks(of: node, up: false)
        try writer.call(.publish("e"))
        cluster.setLinks(of: node, up: true)
        if kills { try cluster.killLeader() }
        cluster.nodes.run(milliseconds: 500)
        #expect(try reader.call().delivered == ["c"] && late.call().delivered == ["e"])
        #expect(try reader.call(.ack(3, multiple: true)).delivered == ["d", "e"])
        #expect(try #require(cluster.nodes.leader?.node?.replica.leader?.queues).checkInvariants() == nil)
    }

    @Test(.slow) func retentionRemovesTheOldestMessages() throws {
        let cluster = try AMQPCluster(node: { $0.tasks.retentionCheckInterval = .milliseconds(500) })
        let (writer, slow) = (try cluster.connect(), try cluster.connect())
        try writer.call(Self.declare(with: ["x-max-length-bytes": .int32(40_000), "x-max-age": .text("5s")]))
        try slow.call(Self.read(from: nil, prefetch: 1))
        for _ in 0..<30 { try writer.call(.publish(String(repeating: "x", count: 4000))) }
        #expect((10...15).contains(try cluster.connect().call(Self.read(from: .int8(0))).delivered.count))
        cluster.nodes.run(milliseconds: 6000)
        #expect(cluster.gateway.hub.broker.size(ofTopic: 0).records == 0)
        #expect(try slow.call(.ack(1), .publish("new")).delivered.dropFirst() == ["new"])
    }

    @Test func aStreamRefusesWhatRemovesSingleMessages() throws {
        let cluster = try AMQPCluster()
        try cluster.connect(declaring: "r").call(Self.declare())
        for bad in [
            .get, .methods(.queuePurge(name: "q")), .methods(.queueDeclare(name: "q", options: .durable)),
            Self.declare("r"), Self.declare("s", []), Self.declare("s", [.durable, .exclusive]),
            Self.declare("s", with: ["x-message-ttl": .int8(1)]), Self.declare("s", with: ["x-max-age": .text("0s")]),
            Self.declare(with: ["x-max-age": .text("1D")]), Self.read(from: .text("x")),
        ] {
            #expect(try cluster.connect().ending(after: bad) == "channel 406")
        }
    }
}
