import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Fetch and ListOffsets for records in the bucket. Topic "t" keeps only its last batch in the log. A batch has about
/// 380 bytes, a row two batches, and a block about three rows.
struct RemoteFetchTests {
    private let cluster: TestCluster
    private let client: TestClient
    private let bucket: SimulatedBucket
    private let replica: Replica

    init() throws { try self.init(requests: 8) }

    private init(requests: Int, blockBytes: Int = 2 << 10) throws {
        cluster = try TestCluster(
            hasBucket: true,
            node: {
                $0.log.segmentBytes = 1 << 20
                ($0.tiering.minimumSegmentBytes, $0.tiering.maximumSegmentBytes, $0.tiering.rowBytes) = (
                    1, 8 << 10, 1 << 10
                )
                $0.tiering.checkInterval = .milliseconds(50)
                ($0.remoteReading.blockBytes, $0.remoteReading.cacheBytes) = (blockBytes, 16 << 10)
                $0.remoteReading.requests = requests
            })
        replica = cluster.gateways[try cluster.elect()].node.replica
        bucket = try #require(cluster.cluster.bucket)
        bucket.faults.timeout = 60_000
        cluster.run(milliseconds: 500)
        client = try cluster.connect()
        try create("t", partitions: 12)
    }

    private func create(_ name: ByteString, partitions: Int32) throws {
        try client.create(
            name, partitions: partitions,
            configs: [
                .init(name: "remote.storage.enable", value: "true"), .init(name: "retention.ms", value: "-1"),
                .init(name: "local.retention.bytes", value: "1"),
            ])
    }

    private func value(_ number: Int) -> String { "\(number) " + String(repeating: "x", count: 300) }

    private func state(_ partition: Int32 = 0) throws -> PartitionState {
        let topic = try #require(replica.broker.topicNumber(named: "t"))
        return try #require(replica.broker.partition(PartitionKey(topic: topic, partition: UInt32(partition))))
    }

    /// Record 7 has the largest timestamp. The others have 1,000 more than their offset.
    private func fill(_ count: Int = 60, partition: Int32 = 0) throws {
        for number in 0..<count {
            let time = Int64(number == 7 ? 9_000 : 1_000 + number)
            _ = try client.produce(.batch([value(number)], timestamp: time), to: "t", partition: partition)
        }
        try awaitRemoteSegments(partition)
    }

    private func awaitRemoteSegments(_ partition: Int32 = 0) throws {
        for _ in 0..<300 where try state(partition).localStartOffset < state(partition).endOffset - 1 {
            cluster.run(milliseconds: 10)
        }
        try #require(try state(partition).localStartOffset == state(partition).endOffset - 1)
    }

    private func call(_ request: FetchRequest) throws -> FetchResponse {
        try client.send(request)
        cluster.settle()
        _ = cluster.cluster.run(until: { !client.connection.isSilent })
        return try client.receive()
    }

    private func fetch(from offset: Int64, waitMs: Int32 = 500) throws -> FetchResponse.Partition {
        try call(.one("t", from: offset, maxWaitMs: waitMs)).partitions[0]
    }

    private func offset(at time: Int64, version: Int16? = nil) throws -> Int64 {
        try client.offset(of: time, in: "t", version: version).offset
    }

    @Test(.slow, arguments: [Int32(1), 1 << 20])
    func aConsumerGetsEachRecordOnceAndEachByteIsDownloadedOnce(maximumBytes: Int32) throws {
        try fill(30)
        let start = cluster.cluster.clock.now
        var values: [String] = []
        for _ in 0..<30 where values.count < 30 {
            let request = FetchRequest.one(
                "t", from: Int64(values.count), maxWaitMs: 500, partitionMaxBytes: maximumBytes)
            values += try call(request).partitions[0].values()
        }
        #expect(values == (0..<30).map(value))
        // The downloads have woken the fetches.
        #expect(cluster.cluster.clock.now == start)
        let segments = try state().remoteSegments
        #expect(segments.count > 1)
        #expect(
            Int(replica.reader.remoteSegments.metrics.downloadedBytes) == segments.reduce(0) { $0 + $1.objectByteCount }
        )
    }

    /// The cache has room for only two blocks of the full size.
    @Test(.slow) func manySlowReadersDoNotEvictEachOther() throws {
        let test = try RemoteFetchTests(requests: 8, blockBytes: 8 << 10)
        for partition in Int32(0)..<6 { try test.fill(20, partition: partition) }
        for offset in stride(from: 0, to: 18, by: 2) {
            for partition in Int32(0)..<6 {
                let request = FetchRequest.one(
                    "t", partition: partition, from: Int64(offset), maxWaitMs: 5_000, partitionMaxBytes: 1 << 10)
                #expect(try test.call(request).partitions[0].values().contains(value(offset)))
            }
            test.cluster.run(milliseconds: 1_100)
        }
        let metrics = test.replica.reader.remoteSegments.metrics
        #expect(metrics.downloadedBytes <= 2 * metrics.servedBytes)
    }

    @Test func theNextBlocksAreDownloadedAhead() throws {
        try fill()
        let next = Int64(try fetch(from: 0).allRecords().count)
        bucket.faults.isSilent = true
        #expect(try fetch(from: next, waitMs: 0).values().first == value(Int(next)))
    }

    /// The first two GETs bring the index and the second block. The third block fails, and has the head of the fourth.
    @Test func aBlockWhoseHeadFailsIsDownloadedAgain() throws {
        try fill()
        let name = try state().remoteSegments[0].id.name
        var requests = 0
        bucket.aim = { request in
            guard request.name == name else { return nil }
            requests += 1
            return requests == 3 ? .failed : nil
        }
        var values = try fetch(from: 4).values()
        for _ in 0..<100 where values.count < 56 { values += try fetch(from: Int64(4 + values.count)).values() }
        #expect(values == (4..<60).map(value))
        #expect(replica.reader.remoteSegments.metrics.failures == 2)
    }

    /// Such reads get slices of their blocks, and each block evicts the one before.
    @Test func batchesThatAreLargerThanTheCacheAreRead() throws {
        let values = (0..<5).map { String(repeating: "\($0)", count: 300 << 10) }
        for value in values { _ = try client.produce(.batch([value]), to: "t") }
        try awaitRemoteSegments()
        let areEqual = try (0..<5).flatMap { try fetch(from: $0).values() } == values
        #expect(areEqual)
    }

    /// Byte 2,047 arrives with the first block, but belongs to the first row of the second.
    @Test func damageInTheHeadOfABlockIsNotSent() throws {
        try fill()
        let name = try state().remoteSegments[0].id.name
        bucket.write(name, try #require(bucket.contents(name)).changing(2_047) { $0 ^ 1 })
        #expect(try fetch(from: 0).values() == (0..<4).map(value))
        #expect(try fetch(from: 4).errorCode == .kafkaStorageError)
        #expect(try fetch(from: 6).values().first == value(6))
    }

    @Test(.slow) func searchesInManyPartitionsOverlapAndDownloadOneRowEach() throws {
        for partition in Int32(0)..<8 { try fill(8, partition: partition) }
        bucket.faults.latency = 100...100
        let request = ListOffsetsRequest.with {
            $0.topics = [
                .init(name: "t", partitions: (0..<8).map { .init(partitionIndex: $0, timestamp: 1_000 + Int64($0)) }),
                .init(name: "missing", partitions: [.init(partitionIndex: 0, timestamp: 0)]),
            ]
        }
        let start = cluster.cluster.clock.now
        try client.send(request)
        cluster.settle()
        _ = cluster.cluster.run(until: { !client.connection.isSilent })
        let response: ListOffsetsResponse = try client.receive()
        #expect(response.topics.map { $0.partitions.map(\.offset) } == [[0, 1, 2, 3, 4, 5, 6, 7], [-1]])
        // One after the other, the 14 GETs would take 2.8 s.
        #expect(cluster.cluster.clock.now - start < .milliseconds(700))
        #expect(replica.reader.remoteSegments.metrics.downloadedBytes < 7 << 10)
    }

    /// Each index has about 600 bytes, and their share of the cache is 2 KiB. So only the minimum of eight fit.
    @Test(.slow) func waitingDownloadsHoldOnlyFewIndexes() throws {
        for partition in Int32(0)..<12 { try fill(24, partition: partition) }
        let reader = replica.reader
        let topic = try #require(replica.broker.topicNumber(named: "t"))
        var waiting = (UInt32(0)..<12).map { PartitionKey(topic: topic, partition: $0) }
        for _ in 0..<200 where !waiting.isEmpty {
            waiting.removeAll { reader.load($0, at: 0) == .ready }
            cluster.run(milliseconds: 100)
            #expect(reader.remoteSegments.indexCount <= 8)
        }
        #expect(waiting.isEmpty)
    }

    @Test func aDownloadWakesAnIncrementalFetch() throws {
        try fill()
        var request = FetchRequest(maxWaitMs: 0, minBytes: 1, maxBytes: 1 << 20, sessionId: 0, sessionEpoch: 0)
        request.append(topic: ByteSlice(utf8: "t"), partitions: [.init(index: 0, fetchOffset: 0, maxBytes: 1 << 20)])
        bucket.faults.latency = 100...100
        let opened = try call(request)
        #expect(opened.partitions[0].bytes.isEmpty)
        let next = FetchRequest(
            maxWaitMs: 60_000, minBytes: 1, maxBytes: 1 << 20, sessionId: opened.sessionId, sessionEpoch: 1)
        #expect(try call(next).partitions.first?.values().first == value(0))
    }

    /// Schedule 18.
    @Test(.slow) func aSlowDownloadHoldsUpNoOtherPartitionAndOutlivesItsFetch() throws {
        try fill()
        _ = try client.produce(.batch(["local"]), to: "t", partition: 1)
        bucket.faults.latency = 700...700
        var request = FetchRequest(maxWaitMs: 500, minBytes: 1, maxBytes: 1 << 20)
        request.append(
            topic: ByteSlice(utf8: "t"), partitions: [0, 1].map { .init(index: $0, fetchOffset: 0, maxBytes: 1 << 20) })
        let response: FetchResponse = try client.call(request)
        #expect(response.partitions.allSatisfy { $0.errorCode == .none })
        #expect(try response.partitions.map { try $0.values() } == [[], ["local"]])
        cluster.run(milliseconds: 3_000)
        #expect(try fetch(from: 0, waitMs: 0).values().first == value(0))
    }

    /// Schedule 17.
    @Test(.slow, arguments: [ObjectStoreError.Kind.refused, .notFound, .unreachable])
    func aFailingBucketGivesARetriableErrorAndAnAlarmThatEndsByItself(kind: ObjectStoreError.Kind) throws {
        try fill()
        bucket.faults.outage = kind
        let failed = try fetch(from: 0)
        #expect(failed.errorCode == .kafkaStorageError && failed.bytes.isEmpty && failed.logStartOffset == 0)
        #expect(try client.offset(of: 1_003, in: "t").errorCode == .kafkaStorageError)
        #expect(try fetch(from: 59).values() == [value(59)])
        #expect(replica.reader.remoteSegments.failure?.kind == kind)
        #expect((replica.reader.remoteSegments.lastingFailure == nil) == (kind == .unreachable))
        bucket.faults.outage = nil
        cluster.run(milliseconds: 31_000)
        #expect(replica.reader.remoteSegments.failure == nil)
        #expect(try fetch(from: 0).values().first == value(0))
    }

    @Test(.slow) func aDamagedRowIsNotSentAndHidesNoOther() throws {
        try fill()
        let name = try state().remoteSegments[0].id.name
        let bytes = try #require(bucket.contents(name))
        bucket.write(name, bytes.changing(100) { $0 ^ 1 })
        #expect(try fetch(from: 0).errorCode == .kafkaStorageError)
        #expect(replica.reader.remoteSegments.lastingFailure?.description.hasPrefix(name) == true)
        #expect(try fetch(from: 2).values().first == value(2))
        bucket.write(name, bytes)
        cluster.run(milliseconds: 1_000)
        #expect(try fetch(from: 0).values().first == value(0))
    }

    /// Schedule 16: the aborted record is in a remote segment, and its marker in the log.
    @Test func aTransactionAcrossTheLocalStartIsListedAsAborted() throws {
        let producer = try TransactionClient(cluster)
        try producer.initialize()
        _ = try producer.add("t", [0])
        #expect(try producer.produce(["aborted"], to: "t") == .none)
        #expect(try producer.end(commits: false) == .none)
        try awaitRemoteSegments()
        try #require(try state().localStartOffset == 1)
        var request = FetchRequest.one("t", from: 0, maxWaitMs: 500)
        request.isolationLevel = 1
        let fetched = try call(request).partitions[0]
        #expect(try fetched.values() == ["aborted"])
        #expect(fetched.abortedTransactions?.map(\.producerId) == [producer.producer])
    }

    @Test func listOffsetsSearchesRemoteSegments() throws {
        #expect(try [-5, -6].map { try offset(at: $0, version: 11) } == [-1, 0])
        try fill()
        #expect(try offset(at: -6, version: 11) == 59)
        #expect(try [-2, -4, -5, -1].map { try offset(at: $0, version: 9) } == [0, 59, 58, 60])
        #expect(try offset(at: -3, version: 9) == 7)
        #expect(try [0, 1_003, 1_040, 9_001].map { try offset(at: $0) } == [0, 3, 7, -1])
    }

    @Test(.slow) func aTopicWithManyDownloadsLetsAnotherTakeTurns() throws {
        let rig = try Self(requests: 1)
        try rig.create("u", partitions: 1)
        for _ in 0..<2 { _ = try rig.client.produce(.batch(["u"]), to: "u", partition: 0) }
        for partition in Int32(0)..<12 { try rig.fill(2, partition: partition) }
        let reader = rig.replica.reader
        let busy = try #require(rig.replica.broker.topicNumber(named: "t"))
        let other = PartitionKey(topic: try #require(rig.replica.broker.topicNumber(named: "u")), partition: 0)
        rig.bucket.faults.latency = 50...50
        for partition in UInt32(0)..<12 { _ = reader.load(PartitionKey(topic: busy, partition: partition), at: 0) }
        #expect(reader.load(other, at: 0) == .loading)
        let isLoaded = rig.cluster.cluster.run(until: { reader.load(other, at: 0) == .ready })
        #expect(isLoaded && reader.remoteSegments.pendingCount >= 10)
    }

    /// Twelve partitions need more blocks than the cache has, and each fetch takes one batch of each.
    @Test(.slow) func moreReadersThanBlocksAllAdvanceWithoutThrashing() throws {
        for partition in Int32(0)..<12 { try fill(24, partition: partition) }
        var values = [[String]](repeating: [], count: 12)
        for _ in 0..<400 where values.contains(where: { $0.count < 24 }) {
            var request = FetchRequest(maxWaitMs: 100, minBytes: 1, maxBytes: 1 << 20)
            request.append(
                topic: ByteSlice(utf8: "t"),
                partitions: (0..<12).map {
                    .init(index: Int32($0), fetchOffset: Int64(values[$0].count), maxBytes: 400)
                })
            for (number, fetched) in try call(request).partitions.enumerated() {
                values[number] += try fetched.values()
            }
            #expect(replica.reader.remoteSegments.cachedBytes < 32 << 10)
        }
        #expect(values.allSatisfy { $0 == (0..<24).map(value) })
        #expect(Int64(replica.reader.remoteSegments.metrics.downloadedBytes) < 2 * replica.broker.remoteUsage.bytes)
    }
}
