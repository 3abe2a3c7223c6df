import HoldfastBytes
import HoldfastKafkaWire
import HoldfastLockstep
import HoldfastRecords
import HoldfastTestTiers
import Testing

@testable import HoldfastClient

/// Tests of `read`.
@Suite(.lockstep, .timeLimit(.minutes(60))) struct ConsumerTests {
    /// Reads topic "t", and checks the offsets, the values, and the words of the error if one is wanted.
    private func read(
        _ harness: ConsumerHarness, from: ReadStart = .earliest, until: ReadEnd = .end, gives: some Sequence<Int64>,
        error words: String? = nil, at location: SourceLocation = #_sourceLocation,
        settings: (inout ConsumerSettings) -> Void = { _ in }, afterFirst: (@Sendable (FakeCluster) -> Void)? = nil
    ) async {
        var (found, failure) = ([String](), String?.none)
        do {
            for try await record in harness.client.read("t", from: from, until: until, settings: .init(settings)) {
                found.append("\(record.offset) \(record.timestamp) \(record.value?.text.prefix { $0 != " " } ?? "")")
                if found.count == 1, let afterFirst { try await harness.cluster(afterFirst) }
            }
        } catch { failure = "\(error)".contains(words ?? "?") ? words : "\(error)" }
        expect(found, gives.map { "\($0) \($0) v\($0)" }, at: location)
        expect(failure, words, at: location)
    }

    /// Makes the client fetch one batch, and only when the loop needs it.
    private func unbuffered(_ settings: inout ConsumerSettings) {
        (settings.bufferBytes, settings.partitionBytes) = (1, 1)
    }

    @Test(arguments: [1, 80, 150, 300, 1 << 20])
    func everythingIsReadInOrderEvenIfAnswersEndInsideABatch(_ maximum: Int) async throws {
        await read(try .init(50), gives: 0..<50, settings: { $0.partitionBytes = maximum })
    }

    @Test func readingBeginsAndEndsAtTheGivenPlaces() async throws {
        let harness = try ConsumerHarness(10)
        let starts: [ReadStart: Int64] = [
            .offset(4): 4, .time(6): 6, .offsets([0: 9]): 9, .latest: 10, .time(1000): 10, .offset(10): 10, .last(2): 8,
            .last(.max): 0,
        ]
        for (start, first) in starts { await read(harness, from: start, gives: first..<10) }
        let ends: [ReadEnd: Int64] = [.offset(4): 4, .time(6): 6, .time(1000): 10, .offsets([0: 0]): 0]
        for (end, last) in ends { await read(harness, until: end, gives: 0..<last) }
        await read(harness, until: .never, gives: 0..<5, settings: { $0.maximumRecords = 5 })
    }

    @Test func partitionsWithSeveralLeadersAreReadInOrder() async throws {
        let harness = try ConsumerHarness(30, partitions: 4) {
            for number in 0..<3 { $0.topics["t"]?[number].leader = Int32(number + 1) }
        }
        for chosen in [nil, [2, 1]] as [[Int32]?] {
            var found: [Int32: [[Int64]]] = [:]
            let settings = ConsumerSettings { $0.batchRecords = 20 }
            for try await batch in harness.client.read("t", partitions: chosen, until: .end, settings: settings).batches
            { found[batch.partition, default: []].append(batch.map(\.offset)) }
            expect(Set(found.keys), Set(chosen ?? [0, 1, 2, 3]))
            expect(Set(found.values), [[Array(0..<20), Array(20..<30)]])
        }
        expect(await errorCode { for try await _ in harness.client.read("t", partitions: [4]) {} }, .invalidArgument)
        expect(await errorCode { for try await _ in harness.client.read("other") {} }, .notFound)
    }

    @Test func aSlowLoopGetsTheRecordsOfManyResponsesInOneBatch() async throws {
        let harness = try ConsumerHarness(30, partitions: 2) { $0.group.target = [0, 1] }
        let settings = ConsumerSettings { $0.partitionBytes = 1 }
        try await harness.client.consume(["t"], group: "g", until: .end, settings: settings) { records in
            try await harness.cluster(after: 2) { _ in }
            var found: [[Int64]] = []
            for try await batch in records.batches { found.append(batch.map(\.offset)) }
            expect(found, [Array(0..<30), Array(0..<30)])
        }
    }

    @Test func aMovedLeaderIsFollowedAndRetriableErrorsAreRetried() async throws {
        await read(try .init(10), gives: 0..<10, settings: unbuffered) {
            ($0.down, $0.fetchFaults) = ([1], [.leaderNotAvailable, .unknownLeaderEpoch, .notLeaderOrFollower])
            $0.moveLeader(to: 3)
        }
    }

    @Test func aLoopFailsIfTheClusterTheTopicOrThePermissionIsGone() async throws {
        await read(try .init(9), gives: 0..<3, error: "timed out", settings: unbuffered) { $0.down = [1, 2, 3] }
        await read(try .init(9), until: .never, gives: 0..<3, error: "was deleted", settings: unbuffered) {
            $0.group.topicGeneration += 1
        }
        await read(try .init(9), until: .never, gives: 0..<3, error: "AUTHORIZATION", settings: unbuffered) {
            $0.fetchFaults = [.topicAuthorizationFailed]
        }
    }

    @Test func uselessRecordsAndImpossibleOffsetsEndInATimeout() async throws {
        let harness = try ConsumerHarness(6) { cluster in
            for batch in cluster.topics["t"]?[0].batches ?? [] {
                RecordBatch.assign(baseOffset: 0, leaderEpoch: 0, in: batch.bytes)
            }
        }
        expect(await errorCode { for try await _ in harness.client.read("t", until: .end) {} }, .timedOut)
        for end in [Int64.min, .max] {
            try await harness.cluster { $0.topics["t"]?[0].end = end }
            expect(await errorCode { _ = try await harness.client.admin.offsets(of: "t") }, .timedOut)
        }
    }

    @Test func anOffsetThatIsGoneFailsOrIsReset() async throws {
        let harness = try ConsumerHarness(12)
        await read(harness, gives: 0..<3, error: "no offset 3", settings: unbuffered) { $0.topics["t"]?[0].start = 6 }
        for start in [ReadStart.offset(2), .offset(50)] {
            await read(harness, from: start, gives: [], error: "OFFSET_OUT_OF_RANGE")
            await read(harness, from: start, gives: 6..<12, settings: { $0.outOfRange = .earliest })
        }
        expect(harness.events.withLock { $0.count { $0 == .offsetReset } }, 2)
    }

    @Test(arguments: RecordCompression.allCases) func compressedRecordsAreRead(_ codec: RecordCompression) async throws
    {
        let harness = try ConsumerHarness(20, codec: codec, padding: 500) {
            expect($0.topics["t"]?[0].batches[0].bytes.count ?? 0 > 1500, codec == .none)
        }
        await read(harness, from: .offset(4), gives: 4..<20)
    }

    @Test(.slow) func aBatchThatIsTooLargeAfterDecompressionIsRefused() async throws {
        await read(
            try .init(3, codec: .zstd, padding: 1_000_000), gives: [], error: "t-0 decompresses to more than 900000",
            settings: { $0.maximumBatchBytes = 900_000 })
    }

    @Test(.slow, arguments: [RecordCompression.none, .gzip])
    func aStalledLoopHasABoundedBufferAndACurrentLag(_ codec: RecordCompression) async throws {
        let harness = try ConsumerHarness(300, codec: codec, padding: 10_000)
        let settings = ConsumerSettings { ($0.bufferBytes, $0.partitionBytes) = (200_000, 50_000) }
        for try await record in harness.client.read("t", settings: settings) where record.offset == 2 {
            try await harness.cluster(after: 1) { $0.topics["t"]?[0].end = 400 }
            try await harness.cluster(after: 6) { _ in }
            let statistics = await harness.client.statistics()
            #expect((100_000..<300_000).contains(statistics.bufferedBytes))
            expect(statistics.lag, [TopicPartition(topic: "t", partition: 0): 398])
            break
        }
        expect(await harness.client.statistics().bufferedBytes, 0)
    }

    @Test(arguments: [(22, "6 of t-0 has bad snappy data"), (70, "checksum"), (61, "6 of t-0 is damaged")])
    func aDamagedBatchFailsTheLoopAfterTheRecordsBeforeIt(position: Int, words: String) async throws {
        let harness = try ConsumerHarness(12) { cluster in
            let batch = try #require(cluster.topics["t"]?[0].batches[2])
            var bytes = batch.bytes.array
            bytes[position] ^= 2
            let sum = words == "checksum" ? batch.header.crc : CRC32C.checksum(ByteSlice(bytes[21...]))
            withUnsafeBytes(of: sum.bigEndian) { bytes.replaceSubrange(17..<21, with: $0) }
            cluster.topics["t"]?[0].batches[2] = .init(bytes: ByteSlice(bytes), header: batch.header, baseOffset: 6)
        }
        await read(harness, gives: 0..<6, error: words)
        await read(harness, from: .offset(9), gives: 9..<12)
    }

    @Test func abortedRecordsAreReadOnlyOnRequest() async throws {
        let harness = try ConsumerHarness(0) { cluster in
            for offset in [0, 2, 4] as [Int64] {
                var builder = RecordBatchBuilder(producerId: 7, capacity: 99, attributes: RecordBatch.transactionalBit)
                builder.append(key: nil, value: ByteSlice(utf8: "v\(offset)"), timestamp: offset)
                try cluster.append(builder.finish())
                try cluster.append(
                    RecordBatch.marker(
                        commits: offset != 2, producerId: 7, producerEpoch: 0, baseOffset: 0, leaderEpoch: 1,
                        timestamp: 0))
            }
            cluster.topics["t"]?[0].aborted = [.init(producerId: 7, firstOffset: 2)]
        }
        await read(harness, gives: [0, 4])
        await read(harness, gives: [0, 2, 4], settings: { $0.readsUncommitted = true })
    }
}
