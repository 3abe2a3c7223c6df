import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastOperations
import HoldfastRecords
import Testing

@testable import HoldfastKafkaGateway

/// Stored records stay within reach of their consumers.
struct HiddenRecordTests {
    private static let window: ByteString = "holdfast.dedup.window.ms"

    /// A batch with the largest timestamp -1 in its header, as Sarama sends it. Each record has a key and a timestamp.
    private func batch(_ records: [(String, Int64)], _ codec: CompressionCodec = .none) throws -> ByteSlice {
        var builder = RecordBatchBuilder()
        for (key, time) in records { builder.append(key: ByteSlice(utf8: key), value: nil, timestamp: time) }
        let plain = builder.finish()
        return try RecordBatch.changing(
            plain, body: plain.dropFirst(RecordBatchHeader.size), .none, recordCount: Int32(records.count),
            maxTimestamp: -1
        ).compressed(codec)
    }

    private func create(_ topic: ByteString, windowMilliseconds: ByteString, _ client: TestClient) throws {
        try client.create(
            topic,
            configs: [
                .init(name: Self.window, value: windowMilliseconds), .init(name: "holdfast.dedup.id", value: "KEYS"),
            ])
    }

    @Test(arguments: [CompressionCodec.none, .gzip], [false, true])
    func aSearchByTimeFindsABatchWithoutALargestTimestamp(codec: CompressionCodec, hasDuplicate: Bool) throws {
        let client = try TestCluster.ready().connect()
        try create("t", windowMilliseconds: hasDuplicate ? "60000" : "0", client)
        let records = try batch([("a", 10), ("b", 30), ("a", 20)], codec)
        #expect(try client.produce(records, to: "t").errorCode == .none)
        let found = try client.offset(of: 25, in: "t")
        #expect(found.offset == 1 && found.timestamp == 30)
        #expect(try client.offset(of: 31, in: "t").offset == -1)
        var stored = ByteSlice.empty
        if case .inline(let bytes) = try client.fetch("t", from: 0).records { stored = bytes }
        try RecordBatch.validateStored(stored)
        #expect(try RecordBatchHeader(stored).recordCount == (hasDuplicate ? 2 : 3))
    }

    /// kafka-go crashes on two empty batches in a row, and never gets the records behind them.
    @Test func emptyBatchesAreLeftOutAfterDeduplicationIsTurnedOff() throws {
        let cluster = try TestCluster.ready()
        let (client, hub) = (try cluster.connect(), cluster.gateways[0].hub)
        try create("t", windowMilliseconds: "60000", client)
        for key in ["a", "a", "a", "b"] { _ = try client.produce(try batch([(key, 1)]), to: "t") }
        let topic = try #require(hub.broker.topicNumber(named: "t"))
        let off = TopicCommand.configure(topic: topic, changes: [], replacesAll: true)
        hub.submit([.topics(off)], for: hub.authorizer.nodePermissions) { _ in }
        cluster.run(milliseconds: 100)
        let hasWindows = hub.broker.hasDedupWindows
        #expect(!hasWindows)
        var (rest, offsets) = (ByteSlice.empty, [Int64]())
        if case .inline(let stored) = try client.fetch("t", from: 0).records { rest = stored }
        while !rest.isEmpty {
            let header = try RecordBatch.framedHeader(rest)
            offsets.append(header.baseOffset)
            rest = rest.dropFirst(header.totalLength)
        }
        #expect(offsets == [0, 3])
    }

    @Test func offsetsAreNotCopiedIntoAQueue() throws {
        let cluster = try TestCluster.ready(kafka: { $0.publishesOffsets = true })
        let (client, hub) = (try cluster.connect(), cluster.gateways[0].hub)
        cluster.run(milliseconds: 1_500)
        let name = QueueName(host: "/", name: OffsetsPublisher.topic)
        let queue = QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: [:])
        let created = try #require(hub.broker.topicNumber(named: name.name))
        let commands: [Command] = [.topics(.delete(created)), .queues(.declare(queue, id: hub.topics.makeID()))]
        hub.submit(commands, for: hub.authorizer.nodePermissions) { _ in }
        cluster.settle()
        try client.create("t")
        let partition = OffsetCommitRequest.Partition(partitionIndex: 0, committedOffset: 1)
        let response: OffsetCommitResponse = try client.call(
            OffsetCommitRequest(groupId: "g", topics: [.init(name: "t", partitions: [partition])]))
        #expect(response.topics[0].partitions[0].errorCode == .none)
        cluster.run(milliseconds: 2_500)
        let number = try #require(hub.broker.topicNumber(named: name.name))
        let (isQueue, size) = (hub.broker.isQueue(topic: number), hub.broker.size(ofTopic: number))
        #expect(isQueue == true && size.records == 0)
    }
}
