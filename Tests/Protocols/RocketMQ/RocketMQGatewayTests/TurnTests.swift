import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastRocketMQGateway

/// The group "g" reads the three partitions of "jobs". A take without an invisible time is that of a share consumer;
/// the others are those of POP and gRPC.
final class TurnTests {
    private let cluster: RocketMQCluster
    private var lastToken: UInt64 = 0

    init() throws {
        cluster = try RocketMQCluster(count: 1)
        try cluster.createTopic("jobs", partitions: 3)
        let change = ConfigChange(name: "share.auto.offset.reset", value: "earliest")
        try cluster.apply(.configuration(.set(.group("g"), changes: [change], replacesAll: false)))
    }

    private func append(_ count: Int, to partition: UInt32, _ codec: CompressionCodec = .none) throws {
        let batch = ByteSlice.batch(Array(repeating: String(repeating: "x", count: 20), count: count))
        let body = try Compression.compress(batch.dropFirst(RecordBatchHeader.size), codec)
        let stored = RecordBatch.changing(
            batch, body: body, codec, recordCount: Int32(count),
            maxTimestamp: try RecordBatchHeader(batch).maxTimestamp)
        try cluster.append(kafka: stored, to: "jobs", partition)
    }

    private func take(
        _ count: Int, time: Int64? = nil, from partitions: Set<UInt32>? = nil, bytes: Int = 1 << 20
    ) throws -> [TakenMessages] {
        lastToken += 1
        let source = TakeRequest.Source(topic: try cluster.key("jobs").topic, partitions: partitions)
        var request = TakeRequest(group: "g", sources: [source], token: lastToken, invisibleTime: time)
        (request.maximumCount, request.maximumBytes, request.waitMilliseconds) = (count, bytes, 300)
        var answer: Result<[TakenMessages], SubscriptionError>?
        try cluster.hub.subscriptionManager().take(request, demand: { .ready }, { answer = $0 })
        _ = cluster.nodes.run(until: { answer != nil })
        return try #require(answer).get()
    }

    /// Describes each batch of an answer by its number of records and its codec.
    private func batches(_ answer: [TakenMessages]) throws -> [String] {
        try answer.flatMap(\.batches).map { batch in
            try RecordBatch.validateStored(batch)
            let header = try RecordBatchHeader(batch)
            return "\(header.recordCount) \(header.codec == .some(.none) ? "plain" : "compressed")"
        }
    }

    @Test(arguments: [nil, 60_000] as [Int64?])
    func aTurnEndsAfterItsFirstBatch(time: Int64?) throws {
        for _ in 0..<4 { try append(7, to: 0) }
        #expect(try take(5, time: time).map(\.key.partition) == [0])
        try append(1, to: 1)
        #expect(try [take(5, time: time), take(5, time: time)].map { $0.map(\.key.partition) } == [[0], [1, 0]])
    }

    @Test func aTurnEndsWithinALargeBatch() throws {
        try append(1_600, to: 0)
        #expect(try take(500).map(\.key.partition) == [0])
        try append(1, to: 1)
        #expect(try [take(500), take(500), take(500)].map { $0.first?.key.partition } == [0, 0, 1])
    }

    @Test func aTakeForOnePartitionCostsNoOtherItsTurn() throws {
        for partition in [0, 0, 1, 1, 2, 2] as [UInt32] { try append(1, to: partition) }
        #expect(try take(1, time: 60_000, from: [1]).map(\.key.partition) == [1])
        #expect(try take(1, time: 60_000).map(\.key.partition) == [0])
    }

    @Test func aPartitionWhoseMessageDoesNotFitKeepsItsTurn() throws {
        for partition in [0, 1, 2] as [UInt32] { try append(1, to: partition) }
        let answers = try (0..<3).map { _ in try take(9, bytes: 120).map(\.key.partition) }
        #expect(answers == [[0], [1], [2]])
    }

    @Test(.slow) func aShareConsumerGetsWholeBatchesAsStored() throws {
        for _ in 0..<4 { try append(40, to: 0, .zstd) }
        #expect(try batches(take(50)) == ["40 compressed"])
        // The limit counts the stored bytes.
        #expect(try batches(take(40, bytes: 600)) == ["40 compressed"])
        #expect(try batches(take(30)) == ["30 plain"])
        #expect(try batches(take(50)) == ["10 plain", "40 compressed"])
    }

    @Test func rocketMQGetsNoCompressedBatch() throws {
        try append(40, to: 0, .zstd)
        #expect(try batches(take(50, time: 60_000)) == ["40 plain"])
    }

    @Test(arguments: [("2S", 0), ("20S", 1)] as [(ByteString, Int)])
    func aCallThatHasOutlivedItsDeadlineInAStallIsNotRenewed(timeout: ByteString, renewed: Int) throws {
        let client = try cluster.connectGRPC()
        #expect(try client.code(.sendMessage) == .ok)
        var headers = CallHeaders()
        headers[.timeout] = timeout
        cluster.nodes.clock.advance(milliseconds: 3_000)
        #expect(try client.code(.receiveMessage, headers: headers) == .ok)
        #expect(client.gateway.grpc.consumers.renewals.count == renewed)
    }

    @Test(.slow) func anAnswerThatIsNeverSettledReturnsAfterItsLastRenewal() throws {
        let cluster = try RocketMQCluster(count: 1, rocketMQ: { $0.grpc.maximumRenewalAge = .seconds(15) })
        let client = try cluster.connectGRPC()
        #expect(try [client.code(.sendMessage), client.code(.receiveMessage)] == [.ok, .ok])
        for _ in 0..<3 {
            cluster.run(milliseconds: 15_000)
            _ = try client.code(.heartbeat)
        }
        #expect(try client.code(.receiveMessage) == .ok)
    }

    @Test(.slow, arguments: [(Int32(1), GRPCCode.ok), (3, .messageNotFound)])
    func theAnswerOfACancelledCallIsNotRenewed(cancelled: Int32, code: GRPCCode) throws {
        let client = try cluster.connectGRPC()
        #expect(try [client.code(.sendMessage), client.code(.receiveMessage)] == [.ok, .ok])
        client.deliver(CallInput(.cancel, stream: cancelled).frame)
        for _ in 0..<2 {
            cluster.run(milliseconds: 16_000)
            _ = try client.code(.heartbeat)
        }
        #expect(try client.code(.receiveMessage) == code)
    }
}
