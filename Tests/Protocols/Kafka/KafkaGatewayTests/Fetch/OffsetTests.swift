import HoldfastBytes
import HoldfastCompression
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaGateway
@testable import HoldfastNode

/// ListOffsets on one node, above all for offsets by time.
struct OffsetTests {
    private func begin() throws -> (TestCluster, TestClient) {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t")
        return (cluster, client)
    }

    /// Compares each offset with that from a search through all records.
    @Test func theFirstRecordThatIsNotOlderIsFound() throws {
        let (_, client) = try begin()
        var timestamps: [Int64] = []
        for base in [Int64(100), 50, 200, 120, 300] {
            _ = try client.produce(.batch(["a", "b", "c"], timestamp: base), to: "t")
            timestamps += [base, base + 1, base + 2]
        }
        for wanted in [Int64(0), 50, 51, 100, 101, 103, 120, 199, 202, 203, 302] {
            let found = try client.offset(of: wanted, in: "t")
            let expected = timestamps.firstIndex { $0 >= wanted }
            #expect(found.offset == expected.map { Int64($0) } ?? -1, "\(wanted)")
            #expect(found.timestamp == expected.map { timestamps[$0] } ?? -1, "\(wanted)")
        }
        #expect(try client.offset(of: 303, in: "t").offset == -1)
        #expect(try client.offset(of: Int64.max, in: "t").offset == -1)
        let largest = try client.offset(of: -3, in: "t")
        #expect(largest.offset == 14)
        #expect(largest.timestamp == 302)
    }

    @Test func anEmptyPartitionHasNoOffsetForATime() throws {
        let (_, client) = try begin()
        for timestamp in [Int64(-3), 0, 5] {
            let found = try client.offset(of: timestamp, in: "t")
            #expect(found.errorCode == .none)
            #expect(found.offset == -1)
        }
        #expect(try client.offset(of: -1, in: "t").offset == 0)
        #expect(try client.offset(of: -2, in: "t").offset == 0)
        for (timestamp, version) in [(Int64(-5), Int16(8)), (-6, 10), (-7, 11), (.min, 11)] {
            #expect(try client.offset(of: timestamp, in: "t", version: version).errorCode == .unsupportedVersion)
        }
        for timestamp in [Int64(-5), -6] {
            #expect(try client.offset(of: timestamp, in: "t") == .init(partitionIndex: 0), "no remote storage")
        }
    }

    /// One batch for each element of `times`, with records of these timestamps. The codecs take turns.
    private func batches(_ times: [[Int64]]) throws -> [ByteSlice] {
        let codecs: [CompressionCodec] = [.none, .gzip, .snappy, .lz4, .zstd]
        return try times.enumerated().map { number, times in
            var builder = RecordBatchBuilder()
            for time in times { builder.append(key: nil, value: ByteSlice(utf8: "value"), timestamp: time) }
            return try builder.finish().compressed(codecs[number % codecs.count])
        }
    }

    /// Random timestamps and all codecs, in memory and in sealed segments. The log start moves into the middle of a
    /// batch. Compares each offset with that from a search through all records.
    @Test(.slow, arguments: [UInt64(1), 2, 3, 4]) func theExactRecordIsFound(seed: UInt64) throws {
        var dice = SplitMix64(seed: seed)
        let cluster = try TestCluster.ready(node: TestCluster.sealsEarly)
        let client = try cluster.connect()
        try client.create("t")
        let times = (0..<120).map { _ in (0...dice.below(6)).map { _ in Int64(dice.below(1_000)) } }
        for batch in try batches(times) {
            _ = try client.produce(batch, to: "t")
            // Large records fill the segments.
            if dice.below(4) == 0 { _ = try client.produce(.batch([String(repeating: "x", count: 900)]), to: "t") }
        }
        let all = try records(client)
        for start in [0, all.count / 3, all.count - 2] {
            _ = try client.call(
                DeleteRecordsRequest(
                    topics: [.init(name: "t", partitions: [.init(partitionIndex: 0, offset: Int64(start))])],
                    timeoutMs: 1_000),
                as: DeleteRecordsResponse.self)
            let left = all[start...]
            for _ in 0..<40 {
                let wanted = Int64(dice.below(1_100))
                let expected = left.first { $0.timestamp >= wanted }
                let found = try client.offset(of: wanted, in: "t")
                #expect(found.offset == expected?.offset ?? -1 && found.timestamp == expected?.timestamp ?? -1)
            }
            let largest = try #require(left.map(\.timestamp).max())
            let found = try client.offset(of: -3, in: "t")
            #expect(found.timestamp == largest && found.offset == left.first { $0.timestamp == largest }?.offset)
        }
    }

    private func records(_ client: TestClient) throws -> [TimestampedOffset] {
        var found: [TimestampedOffset] = []
        while true {
            let answer = try client.fetch("t", from: Int64(found.count))
            if answer.bytes.isEmpty { return found }
            var rest = answer.bytes
            while !rest.isEmpty {
                let header = try RecordBatch.framedHeader(rest)
                var records = RecordIterator(header: header, body: try Compression.records(of: rest, header))
                while let record = try records.next() {
                    let isNew = record.offset >= found.count
                    if isNew { found.append(TimestampedOffset(offset: record.offset, timestamp: record.timestamp)) }
                }
                rest = rest.dropFirst(header.totalLength)
            }
        }
    }

    /// All records of a batch have the time at which the leader appended it.
    @Test func withLogAppendTimeTheFirstRecordOfABatchIsFound() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t", configs: [.init(name: "message.timestamp.type", value: "LogAppendTime")])
        for batch in try batches([[9, 5, 7], [1, 2, 3]]) {
            _ = try client.produce(batch, to: "t")
            cluster.run(milliseconds: 50)
        }
        let second = try client.offset(of: -3, in: "t")
        #expect(second.offset == 3)
        #expect(try client.offset(of: second.timestamp, in: "t").offset == 3)
        #expect(try client.offset(of: second.timestamp - 1, in: "t").offset == 3)
        #expect(try client.offset(of: 8, in: "t").offset == 0)
    }

    /// 1.3 kB that decompress to 40 MiB, more than a lookup may decompress.
    @Test(.slow) func aBatchThatIsTooLargeToDecompressIsFoundByItsHeader() throws {
        let (_, client) = try begin()
        var builder = RecordBatchBuilder()
        builder.append(key: nil, value: ByteSlice(utf8: "a"), timestamp: 10)
        let zeros = ByteSlice([UInt8](repeating: 0, count: 40 << 20))
        builder.append(key: nil, value: zeros, timestamp: 20)
        #expect(try client.produce(builder.finish().compressed(.zstd), to: "t").errorCode == .none)
        let found = try client.offset(of: 15, in: "t")
        #expect(found.offset == 0 && found.timestamp == 20)
    }

    /// The records cannot be read. A consumer that starts at the first offset of the batch misses none of them.
    @Test func aDamagedCompressedBatchIsFoundByItsHeader() throws {
        let (_, client) = try begin()
        _ = try client.produce(.batch(["a"], timestamp: 10), to: "t")
        let compressed = ByteSlice.batch(["b", "c"], timestamp: 20).changing(22) { $0 | 1 }.resealed()
        #expect(try client.produce(compressed, to: "t").baseOffset == 1)
        let found = try client.offset(of: 21, in: "t")
        #expect(found.offset == 1)
        #expect(found.timestamp == 21)
    }

    /// The client has sent a largest timestamp that none of the records has.
    @Test func aBatchWithAWrongLargestTimestampIsFoundByItsHeader() throws {
        let (_, client) = try begin()
        var writer = ByteWriter()
        writer.bytes(ByteSlice.batch(["a", "b"], timestamp: 10))
        writer.patch(Int64(500), at: 35)
        _ = try client.produce(writer.finish().resealed(), to: "t")
        let found = try client.offset(of: 400, in: "t")
        #expect(found.errorCode == .none)
        #expect(found.offset == 0)
        #expect(found.timestamp == 500)
    }

    @Test func aPartitionNamedTwiceIsAnsweredOnce() throws {
        let (_, client) = try begin()
        _ = try client.produce(.batch(["a"]), to: "t")
        let request = ListOffsetsRequest(
            replicaId: -1,
            topics: [
                .init(
                    name: "t",
                    partitions: [
                        .init(partitionIndex: 0, timestamp: 0), .init(partitionIndex: 0, timestamp: 0),
                        .init(partitionIndex: 1, timestamp: 0), .init(partitionIndex: -1, timestamp: 0),
                    ]),
                .init(name: "empty", partitions: []),
                .init(name: "t", partitions: [.init(partitionIndex: 0, timestamp: -1)]),
            ])
        let response: ListOffsetsResponse = try client.call(request)
        #expect(response.topics.map(\.name) == ["t", "empty", "t"])
        #expect(
            response.topics[0].partitions.map(\.errorCode) == [
                .none, .invalidRequest, .unknownTopicOrPartition, .unknownTopicOrPartition,
            ])
        #expect(response.topics[2].partitions.map(\.errorCode) == [.invalidRequest])
    }

    /// Nested calls for so many partitions would overflow the stack.
    @Test(.slow) func aRequestCanHaveManyPartitions() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t", partitions: 3000)
        for partition in stride(from: Int32(0), to: 3000, by: 100) {
            _ = try client.produce(.batch(["a"], timestamp: 7), to: "t", partition: partition)
        }
        let response: ListOffsetsResponse = try client.call(
            ListOffsetsRequest(
                replicaId: -1,
                topics: [
                    .init(name: "t", partitions: (0..<3000).map { .init(partitionIndex: $0, timestamp: 7) })
                ]))
        let partitions = response.topics[0].partitions
        #expect(partitions.map(\.partitionIndex) == Array(0..<3000))
        #expect(partitions.filter { $0.offset == 0 && $0.timestamp == 7 }.count == 30)
        #expect(partitions.filter { $0.offset == -1 }.count == 2970)
    }

    @Test func leaderEpochsAreChecked() throws {
        let (cluster, client) = try begin()
        let epoch = Int32(cluster.gateways[0].node.replica.term)
        let request = ListOffsetsRequest(
            replicaId: -1,
            topics: [
                .init(name: "t", partitions: [.init(partitionIndex: 0, currentLeaderEpoch: epoch + 1, timestamp: -1)])
            ])
        let ahead: ListOffsetsResponse = try client.call(request)
        #expect(ahead.topics[0].partitions[0].errorCode == .unknownLeaderEpoch)
        var old = request
        old.topics[0].partitions[0].currentLeaderEpoch = epoch - 1
        let behind: ListOffsetsResponse = try client.call(old)
        #expect(behind.topics[0].partitions[0].errorCode == .fencedLeaderEpoch)
    }

    @Test func aReadThatFailsIsARetriableError() throws {
        let cluster = try TestCluster.ready(node: { $0.cacheBytes = 0 })
        let client = try cluster.connect()
        try client.create("t")
        for value in ["a", "b", "c"] { _ = try client.produce(.batch([value], timestamp: 5), to: "t") }
        // The batch cannot be read, and neither can its whole entry.
        cluster.cluster.members[0].disk.faults = [.init(operation: "read"), .init(operation: "read")]
        let found = try client.offset(of: 5, in: "t")
        #expect(found.errorCode == .kafkaStorageError)
        #expect(found.errorCode.isRetriable)
        #expect(try client.offset(of: 5, in: "t").offset == 0)
    }
}
