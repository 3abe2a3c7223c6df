import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastQueues

/// Three nodes with the stream "q", which keeps only its newest messages in the log.
private struct TieredStream {
    let cluster: AMQPCluster
    let writer: AMQPClient
    let bucket: SimulatedBucket
    let declaration: ByteSlice
    let topic: UInt32
    private let padding: String

    init(_ more: FieldTable = [:], bodyBytes: Int = 300, segmentBytes: UInt64 = 1 << 20) throws {
        cluster = try AMQPCluster(
            count: 3, hasBucket: true,
            node: {
                $0.log.segmentBytes = segmentBytes
                $0.tasks.retentionCheckInterval = .milliseconds(500)
                ($0.tiering.minimumSegmentBytes, $0.tiering.maximumSegmentBytes, $0.tiering.rowBytes) = (
                    1, 8 << 10, 1 << 10
                )
                $0.tiering.checkInterval = .milliseconds(50)
                $0.remoteReading.blockBytes = 2 << 10
            })
        cluster.nodes.run(milliseconds: 500)
        bucket = try #require(cluster.nodes.bucket)
        bucket.faults.timeout = 60_000
        padding = String(repeating: "x", count: bodyBytes)
        var arguments = more
        arguments["x-queue-type"] = .text("stream")
        declaration = .methods(.queueDeclare(name: "q", options: .durable, arguments: arguments))
        writer = try cluster.connect()
        try writer.call(declaration)
        let number = cluster.gateway.hub.broker.topicNumber(named: "q")
        topic = try #require(number)
        cluster.apply(change("remote.storage.enable", "true"))
        cluster.apply(change("local.retention.bytes", "1"))
    }

    var broker: Broker { cluster.gateway.hub.broker }
    var partition: PartitionState? { broker.partition(PartitionKey(queue: topic)) }
    var retired: [RemoteSegmentID] { broker.backups.timeline?.retiredSegments.map(\.id) ?? [] }

    func change(_ name: ByteString, _ value: ByteString, of other: UInt32? = nil) -> Command {
        .topics(.configure(topic: other ?? topic, changes: [.init(name: name, value: value)], replacesAll: false))
    }

    func bodies(_ numbers: some Swift.Sequence<Int>) -> [String] { numbers.map { "\($0) \(padding)" } }

    /// The filter value of a message is its number modulo 2. Waits until all but `local` messages are in remote
    /// segments.
    func publish(_ numbers: Range<Int>, by exchange: ByteString = "", local: Int = 1) throws {
        for (number, body) in zip(numbers, bodies(numbers)) {
            let value = FieldValue.text("\(number % 2)")
            try writer.call(.publish(body, by: exchange) { $0.headers = ["x-stream-filter-value": value] })
        }
        let isRemote = cluster.nodes.run(until: { partition?.localStartOffset ?? 0 >= numbers.upperBound - local })
        try #require(isRemote)
    }

    func consume(from start: FieldValue, _ more: FieldTable = [:], at node: Machine? = nil, prefetch: UInt16 = 0) throws
        -> AMQPClient
    {
        var arguments = more
        arguments["x-stream-offset"] = start
        let reader = try cluster.connect(to: node)
        reader.send(
            .methods(
                .qos(size: 0, count: prefetch, isGlobal: false),
                .consume(queue: "q", consumer: "", arguments: arguments)))
        return reader
    }

    func received(by reader: AMQPClient, within milliseconds: Int = 200) throws -> [String] {
        cluster.nodes.run(milliseconds: milliseconds)
        return try reader.call().delivered
    }
}

struct TieredStreamTests {
    @Test(.slow, arguments: [false, true]) func eachStartAndFilterReadsRemoteSegmentsExactly(isAtFollower: Bool) throws
    {
        let rig = try TieredStream()
        let node = isAtFollower ? rig.cluster.follower : nil
        try rig.publish(0..<10)
        rig.cluster.nodes.run(milliseconds: 5_000)
        try rig.publish(10..<30)
        let starts: [(FieldValue, Int)] = [
            (.text("4s"), 10), (.text("first"), 0), (.int8(17), 17), (.text("last"), 29),
        ]
        for (start, first) in starts {
            #expect(try rig.received(by: rig.consume(from: start, at: node)) == rig.bodies(first..<30))
        }
        let odd = try rig.consume(from: .timestamp(1), ["x-stream-filter": .text("1")], at: node)
        #expect(try rig.received(by: odd) == rig.bodies(stride(from: 1, to: 30, by: 2)))
    }

    /// Schedule 17. The next leader has nothing in its cache.
    @Test(.slow, arguments: [ObjectStoreError.Kind.refused, .notFound, .unreachable])
    func aConsumerWaitsForAFailingBucket(kind: ObjectStoreError.Kind) throws {
        let rig = try TieredStream()
        try rig.publish(0..<30)
        let reader = try rig.consume(from: .text("first"), at: rig.cluster.follower, prefetch: 15)
        #expect(try rig.received(by: reader) == rig.bodies(0..<15))
        rig.bucket.faults.outage = kind
        try rig.cluster.killLeader()
        reader.send(.ack(15, multiple: true))
        #expect(try rig.received(by: reader, within: 3_000).isEmpty)
        rig.bucket.faults.outage = nil
        #expect(try rig.received(by: reader, within: 2_000) == rig.bodies(15..<30))
    }

    /// Schedule 18.
    @Test(.slow) func consumersThatWaitForTheBucketHoldNoReadPermit() throws {
        let rig = try TieredStream()
        try rig.publish(0..<4)
        rig.bucket.faults.latency = 1_000...1_000
        let readers = try (0...MessageReader.permits).map { _ in try rig.consume(from: .text("first")) }
        #expect(try rig.received(by: rig.consume(from: .int8(3))) == rig.bodies([3]))
        let manager = try #require(rig.cluster.gateway.hub.replica.leader?.queues)
        #expect(manager.reader.records.usedPermits == 0)
        readers[0].disconnect()
        rig.bucket.faults.latency = 0...0
        rig.cluster.nodes.run(milliseconds: 5_000)
        for reader in readers.dropFirst() { #expect(try reader.call().delivered == rig.bodies(0..<4)) }
        #expect(manager.checkInvariants() == nil)
    }

    /// The other queue shares the batches, at other offsets, and keeps them in old segments.
    @Test(.slow) func batchesOfAFanOutKeepTheStreamsOffsets() throws {
        let rig = try TieredStream(bodyBytes: 3_000, segmentBytes: 16 << 10)
        try rig.writer.declare("r")
        for queue in ["q", "r"] as [ByteString] {
            try rig.writer.call(.methods(.queueBind(queue: queue, exchange: "amq.fanout", key: "", arguments: [:])))
        }
        try rig.publish(0..<1)
        try rig.publish(1..<30, by: "amq.fanout", local: 10)
        #expect(try rig.received(by: rig.consume(from: .int8(2))) == rig.bodies(2..<30))
        #expect(try rig.writer.drain("r") == rig.bodies(1..<30))
    }

    @Test(.slow) func theStreamsRetentionRetiresItsRemoteSegments() throws {
        let rig = try TieredStream(["x-max-age": .text("5s")])
        try rig.publish(0..<10)
        let segments = try #require(rig.partition).remoteSegments
        let oldest = try #require(rig.broker.firstTimestamp(of: PartitionKey(queue: rig.topic)))
        #expect(oldest.time == segments[0].maxTimestamp && rig.retired.isEmpty)
        rig.cluster.nodes.run(milliseconds: 7_000)
        #expect(rig.partition?.logStartOffset == 10 && rig.retired == segments.map(\.id))
    }

    @Test(.slow) func onlyConsentEndsTheSetting() throws {
        let rig = try TieredStream()
        try rig.publish(0..<10)
        let segments = try #require(rig.partition).remoteSegments
        let off = ConfigChange(name: "remote.storage.enable", value: "false")
        try rig.writer.call(rig.declaration)
        rig.cluster.apply(rig.change(off.name, "false"))
        rig.cluster.apply(.topics(.configure(topic: rig.topic, changes: [], replacesAll: true)))
        let restored = try Broker(snapshot: .joined(rig.broker.encodeSnapshot()))
        #expect(restored.settings(ofTopic: rig.topic) == rig.broker.settings(ofTopic: rig.topic))
        #expect(restored.settings(ofTopic: rig.topic).makesRemoteSegments && restored.storesQueue(rig.topic))
        #expect(restored.partition(PartitionKey(queue: rig.topic))?.remoteSegments == segments)
        // A user who is denied `delete` may make only the second change.
        #expect(rig.broker.removesMore(fromTopic: rig.topic, after: [off], replacesAll: false))
        let lower = ConfigChange(name: "local.retention.ms", value: "0")
        #expect(!rig.broker.removesMore(fromTopic: rig.topic, after: [lower], replacesAll: false))
        rig.cluster.apply(rig.change("remote.log.delete.on.disable", "true"))
        rig.cluster.apply(rig.change(off.name, "false"))
        #expect(rig.retired == segments.map(\.id))
        #expect(try rig.received(by: rig.consume(from: .text("first"))) == rig.bodies([9]))
    }

    @Test func aQueueRefusesRemoteSegmentsAndAStreamOtherSettings() throws {
        let rig = try TieredStream()
        try rig.writer.declare("r")
        let queue = try #require(rig.broker.topicNumber(named: "r"))
        for command in [rig.change("remote.storage.enable", "true", of: queue), rig.change("retention.ms", "1")] {
            #expect(rig.broker.preview(command) == .refused(.topicIsQueue))
        }
    }
}
