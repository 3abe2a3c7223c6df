import HoldfastBytes
import HoldfastCompression
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastSimulator
import Testing

/// A topic with two partitions, whose keys are the message ids.
struct DedupTests {
    private let cluster: TestCluster
    private let leader: Int
    private let client: TestClient

    init() throws {
        cluster = try TestCluster.ready(nodes: 3)
        leader = try cluster.elect()
        client = try cluster.connect(to: leader)
        try client.create("t", partitions: 2, configs: [
            .init(name: "holdfast.dedup.window.ms", value: "60000"), .init(name: "holdfast.dedup.id", value: "KEYS"),
            .init(name: "holdfast.acks.leader", value: "allow"),
        ])
    }

    /// A batch with one record for each letter.
    private func batch(_ letters: String, _ codec: CompressionCodec = .none) throws -> ByteSlice {
        var builder = RecordBatchBuilder()
        let bytes = ByteSlice(utf8: letters)
        for position in 0..<bytes.count { builder.append(key: bytes.slice(position, 1), value: nil, timestamp: 1) }
        let plain = builder.finish()
        let body = try Compression.compress(plain.dropFirst(RecordBatchHeader.size), codec)
        return RecordBatch.changing(plain, body: body, codec, recordCount: Int32(bytes.count), maxTimestamp: 1)
    }

    private func produce(_ batches: ByteSlice...) throws -> [KafkaErrorCode] {
        var request = ProduceRequest(acks: -1, timeoutMs: 5_000)
        let partitions = batches.enumerated().map { ProduceRequest.Partition(index: Int32($0), records: $1) }
        request.append(topic: ByteSlice(utf8: "t"), partitions: partitions)
        try client.send(request)
        cluster.settle()
        return (try client.receive() as ProduceResponse).partitions.map(\.errorCode)
    }

    @Test(arguments: [CompressionCodec.none, .gzip, .snappy, .lz4, .zstd])
    func repeatsBecomeGapsAndTheCodecStays(codec: CompressionCodec) throws {
        #expect(try produce(batch("aba", codec), batch("bcad", codec)) == [.none, .none])
        guard case .inline(let stored) = try client.fetch("t", partition: 1, from: 0).records else {
            Issue.record("the fetch has no records")
            return
        }
        try RecordBatch.validateStored(stored)
        let header = try RecordBatchHeader(stored)
        var records = RecordIterator(header: header, body: try Compression.records(of: stored, header))
        #expect(try (0..<3).map { _ in try records.next()?.offset } == [1, 3, nil] && header.codec == codec)
    }

    @Test func aRepeatWaitsForTheMajorityDespiteAcksOfOne() throws {
        for isRepeat in [false, true] {
            try client.send(.one(try batch("a"), to: "t", acks: 1))
            cluster.turn()
            while cluster.cluster.members[leader].queue.runNext() {}
            cluster.turn()
            #expect(client.connection.isSilent == isRepeat)
            if isRepeat { cluster.settle() }
            #expect((try client.receive() as ProduceResponse).partitions[0].errorCode == .none)
        }
    }

    @Test func theIDsOfOneRequestAreLimited() throws {
        let (half, large) = (String(repeating: "a", count: 70_000), String(repeating: "a", count: 140_000))
        #expect(try produce(batch(half, .zstd), batch(half, .zstd)) == [.none, .requestTimedOut])
        #expect(try produce(batch(large, .zstd)) == [.messageTooLarge])
    }
}
