import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Fetch on one node: long polls, errors, topic ids and size limits.
struct FetchTests {
    private func begin() throws -> (TestCluster, TestClient) {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t", partitions: 2)
        return (cluster, client)
    }

    @Test func aFetchAtTheEndIsWokenByAProduce() throws {
        let (cluster, client) = try begin()
        let producer = try cluster.connect()
        try client.send(.one("t", from: 0, maxWaitMs: 5000))
        cluster.run(milliseconds: 100)
        #expect(client.connection.frameCount == 0)
        // A record in another partition does not end the wait.
        _ = try producer.produce(.batch(["x"]), to: "t", partition: 1)
        #expect(client.connection.frameCount == 0)
        _ = try producer.produce(.batch(["a"]), to: "t")
        #expect(try client.receive(FetchResponse.self).partitions[0].values() == ["a"])
    }

    @Test func aFetchWithoutNewRecordsIsAnsweredAtItsDeadline() throws {
        let (cluster, client) = try begin()
        try client.send(.one("t", from: 0, maxWaitMs: 300))
        cluster.run(milliseconds: 290)
        #expect(client.connection.frameCount == 0)
        cluster.run(milliseconds: 20)
        let answer = try client.receive(FetchResponse.self).partitions[0]
        #expect(answer.errorCode == .none)
        #expect(answer.bytes.isEmpty)
        #expect(answer.highWatermark == 0)
    }

    @Test func aFetchWaitsForItsMinimumOfBytes() throws {
        let (cluster, client) = try begin()
        let producer = try cluster.connect()
        let size = Int32(ByteSlice.batch(["a"]).count)
        try client.send(.one("t", from: 0, maxWaitMs: 5000, minBytes: size * 2 + 1))
        _ = try producer.produce(.batch(["a"]), to: "t")
        _ = try producer.produce(.batch(["b"]), to: "t")
        #expect(client.connection.frameCount == 0)
        _ = try producer.produce(.batch(["c"]), to: "t")
        #expect(try client.receive(FetchResponse.self).partitions[0].values() == ["a", "b", "c"])
    }

    /// Otherwise the fetch would wait for its deadline, although the response has no room for more records.
    @Test func aMinimumAboveTheMaximumMeansTheMaximum() throws {
        let (cluster, client) = try begin()
        _ = try client.produce(.batch(["a"]), to: "t")
        try client.send(.one("t", from: 0, maxWaitMs: 60_000, minBytes: 1_000_000, maxBytes: 10))
        cluster.settle()
        #expect(try client.receive(FetchResponse.self).partitions[0].values() == ["a"])
    }

    @Test func errorsAreAnsweredAtOnce() throws {
        let (cluster, client) = try begin()
        let epoch = Int32(cluster.gateways[0].node.replica.term)
        let cases: [(FetchRequest, KafkaErrorCode)] = [
            (.one("missing", from: 0, maxWaitMs: 60_000), .unknownTopicOrPartition),
            (.one("t", partition: 2, from: 0, maxWaitMs: 60_000), .unknownTopicOrPartition),
            (.one("t", partition: -1, from: 0, maxWaitMs: 60_000), .unknownTopicOrPartition),
            (.one("t", partition: Int32.min, from: 0, maxWaitMs: 60_000), .unknownTopicOrPartition),
            (.one("t", from: 1, maxWaitMs: 60_000), .offsetOutOfRange),
            (.one("t", from: -1, maxWaitMs: 60_000), .offsetOutOfRange),
            (.one("t", from: Int64.max, maxWaitMs: 60_000), .offsetOutOfRange),
            (.one("t", from: 0, maxWaitMs: 60_000, leaderEpoch: epoch - 1), .fencedLeaderEpoch),
            (.one("t", from: 0, maxWaitMs: 60_000, leaderEpoch: epoch + 1), .unknownLeaderEpoch),
        ]
        for (request, code) in cases {
            let response: FetchResponse = try client.call(request)
            #expect(response.partitions.map(\.errorCode) == [code])
        }
        let good: FetchResponse = try client.call(.one("t", from: 0, leaderEpoch: epoch))
        #expect(good.partitions.map(\.errorCode) == [.none])
    }

    @Test func aTopicDeletedWhileAFetchWaitsIsReported() throws {
        let (cluster, client) = try begin()
        let admin = try cluster.connect()
        try client.send(.one("t", from: 0, maxWaitMs: 60_000))
        cluster.settle()
        let _: DeleteTopicsResponse = try admin.call(
            DeleteTopicsRequest(topics: [.init(name: "t")], timeoutMs: 1000))
        #expect(try client.receive(FetchResponse.self).partitions[0].errorCode == .unknownTopicOrPartition)
    }

    @Test func aTopicIsFetchedByItsID() throws {
        let (_, client) = try begin()
        let id = try client.create("u").topicId
        _ = try client.produce(.batch(["a"]), to: "u")
        for version in Int16(13)...17 {
            let good: FetchResponse = try client.call(FetchRequest.one(id: id, from: 0), version: version)
            #expect(good.topics.map(\.id) == [id])
            #expect(try good.partitions.map { try $0.values() } == [["a"]])
            let waiting: [(FetchRequest, KafkaErrorCode)] = [
                (.one(id: id, partition: 1, from: 0, maxWaitMs: 60_000), .unknownTopicOrPartition),
                (.one(id: KafkaUUID(high: 9, low: 9), from: 0, maxWaitMs: 60_000), .unknownTopicId),
                (.one(id: .zero, from: 0, maxWaitMs: 60_000), .unknownTopicId),
            ]
            for (request, code) in waiting {
                let response: FetchResponse = try client.call(request, version: version)
                #expect(response.partitions.map(\.errorCode) == [code])
            }
        }
    }

    /// A consumer of the deleted topic must not get records of a new topic with the same name.
    @Test func aFetchByTheIDOfADeletedTopicIsRefused() throws {
        let (cluster, client) = try begin()
        let admin = try cluster.connect()
        let old = try admin.create("u").topicId
        try client.send(FetchRequest.one(id: old, from: 0, maxWaitMs: 60_000))
        cluster.settle()
        let _: DeleteTopicsResponse = try admin.call(
            DeleteTopicsRequest(topics: [.init(name: "u")], timeoutMs: 1000))
        #expect(try client.receive(FetchResponse.self).partitions[0].errorCode == .unknownTopicId)
        let new = try admin.create("u").topicId
        _ = try admin.produce(.batch(["new"]), to: "u")
        let stale: FetchResponse = try client.call(FetchRequest.one(id: old, from: 0))
        #expect(stale.partitions.map(\.errorCode) == [.unknownTopicId])
        #expect(stale.partitions[0].bytes.isEmpty)
        let fresh: FetchResponse = try client.call(FetchRequest.one(id: new, from: 0))
        #expect(try fresh.partitions[0].values() == ["new"])
    }

    /// Epochs 0 and -1 request all partitions, whatever the session id is. Any other epoch continues a session.
    @Test func theEpochTellsAFullFetchFromAnIncrementalOne() throws {
        let (_, client) = try begin()
        _ = try client.produce(.batch(["a"]), to: "t")
        var request = FetchRequest.one("t", from: 0)
        for (id, epoch) in [(Int32(0), Int32(0)), (0, -1), (-1, -1), (5, 0), (5, -1)] {
            (request.sessionId, request.sessionEpoch) = (id, epoch)
            let full: FetchResponse = try client.call(request)
            #expect(full.errorCode == .none && (full.sessionId != 0) == (epoch == 0), "session \(id), epoch \(epoch)")
            #expect(try full.partitions.map { try $0.values() } == [["a"]])
        }
        for (id, epoch) in [(Int32(5), Int32(1)), (0, 1), (5, -2), (5, .max)] {
            (request.sessionId, request.sessionEpoch) = (id, epoch)
            let continuing: FetchResponse = try client.call(request)
            #expect(continuing.errorCode == .fetchSessionIdNotFound, "session \(id), epoch \(epoch)")
            #expect(continuing.partitions.isEmpty)
        }
    }

    @Test func aFetchWithoutPartitionsDoesNotWait() throws {
        let (_, client) = try begin()
        let response: FetchResponse = try client.call(FetchRequest(maxWaitMs: 60_000, minBytes: 1))
        #expect(response.partitions.isEmpty)
    }

    /// Otherwise a consumer could never read a batch that is larger than its limit.
    @Test func theFirstBatchIsReturnedWhateverTheLimits() throws {
        let (_, client) = try begin()
        let value = String(repeating: "x", count: 5000)
        _ = try client.produce(.batch([value]), to: "t")
        _ = try client.produce(.batch(["b"]), to: "t")
        for limit in [Int32.min, -1, 0, 1, 100] {
            let response: FetchResponse = try client.call(
                .one("t", from: 0, maxBytes: limit, partitionMaxBytes: limit))
            #expect(try response.partitions[0].values() == [value], "limit \(limit)")
        }
    }

    @Test func theLimitOfTheResponseAppliesToAllPartitionsTogether() throws {
        let (_, client) = try begin()
        let value = String(repeating: "x", count: 1000)
        _ = try client.produce(.batch([value]), to: "t", partition: 0)
        _ = try client.produce(.batch([value]), to: "t", partition: 1)
        var request = FetchRequest(maxWaitMs: 0, minBytes: 1, maxBytes: 500)
        request.append(
            topic: ByteSlice(utf8: "t"),
            partitions: [
                .init(index: 1, fetchOffset: 0, maxBytes: 1 << 20), .init(index: 0, fetchOffset: 0, maxBytes: 1 << 20),
                .init(index: 0, fetchOffset: 7, maxBytes: 1 << 20),
            ])
        let response: FetchResponse = try client.call(request)
        #expect(response.partitions.map(\.errorCode) == [.none, .none, .offsetOutOfRange])
        #expect(response.partitions.map(\.bytes.isEmpty) == [false, true, true])
        #expect(response.partitions.map(\.highWatermark) == [1, 1, 1])
    }

    /// Reads batches of all sizes with random limits. Small batches share index rows, large ones have their own.
    @Test(.slow, arguments: [0, 64 << 20]) func onlyTheFirstBatchExceedsALimit(cacheBytes: Int) throws {
        let cluster = try TestCluster.ready(node: {
            $0.cacheBytes = cacheBytes
            $0.log.segmentBytes = 4 << 20
        })
        let client = try cluster.connect()
        try client.create("t", partitions: 3)
        var dice = SplitMix64(seed: 26)
        var written = [[String]](repeating: [], count: 3)
        for step in 0..<60 {
            let partition = dice.below(3)
            var field = ByteWriter()
            for _ in 0...dice.below(8) {
                let size = [20, 2_000, 30_000, 150_000][[0, 0, 1, 1, 1, 2, 2, 3][dice.below(8)]]
                let value = "\(step) \(written[partition].count) " + String(repeating: "x", count: size)
                written[partition].append(value)
                field.bytes(.batch([value]))
            }
            #expect(try client.produce(field.finish(), to: "t", partition: Int32(partition)).errorCode == .none)
        }
        var read = [[String]](repeating: [], count: 3)
        var fetches = 0
        while read != written {
            let limits = (all: Int32(1 + dice.below(400_000)), each: Int32(1 + dice.below(200_000)))
            var request = FetchRequest(maxWaitMs: 60_000, minBytes: 1, maxBytes: limits.all)
            let order = [0, 1, 2].map { ($0 + fetches) % 3 }
            request.append(
                topic: ByteSlice(utf8: "t"),
                partitions: order.map {
                    .init(index: Int32($0), fetchOffset: Int64(read[$0].count), maxBytes: limits.each)
                })
            let response: FetchResponse = try client.call(request)
            let sizes = response.partitions.map(\.bytes.count)
            let first = try #require(sizes.firstIndex { $0 > 0 }, "a fetch must return records")
            let isOneBatch = try response.partitions[first].allRecords().count == 1
            #expect(sizes.reduce(0, +) <= Int(limits.all) || (isOneBatch && sizes.reduce(0, +) == sizes[first]))
            for (position, size) in sizes.enumerated() {
                #expect(size <= Int(limits.each) || (isOneBatch && position == first), "\(sizes), \(limits)")
            }
            for (partition, answer) in zip(order, response.partitions) where !answer.bytes.isEmpty {
                let records = try answer.allRecords().filter { $0.offset >= Int64(read[partition].count) }
                #expect(records.first?.offset == Int64(read[partition].count))
                read[partition] += records.map { $0.value?.text ?? "" }
            }
            fetches += 1
        }
    }

    /// The next fetch can get the records that do not fit, so this one need not wait for more.
    @Test func aFetchThatLeavesOutRecordsDoesNotWait() throws {
        let (cluster, client) = try begin()
        _ = try client.produce(.batch(["a"]), to: "t", partition: 0)
        _ = try client.produce(.batch([String(repeating: "x", count: 200_000)]), to: "t", partition: 1)
        var request = FetchRequest(maxWaitMs: 60_000, minBytes: 10_000, maxBytes: 100_000)
        request.append(
            topic: ByteSlice(utf8: "t"),
            partitions: [
                .init(index: 0, fetchOffset: 0, maxBytes: 1 << 20), .init(index: 1, fetchOffset: 0, maxBytes: 1 << 20),
            ])
        try client.send(request)
        cluster.settle()
        #expect(try client.receive(FetchResponse.self).partitions.map(\.bytes.isEmpty) == [false, true])
    }

    @Test func recordsThatMemoryNoLongerHoldsComeFromTheDisk() throws {
        let cluster = try TestCluster.ready(node: { $0.cacheBytes = 0 })
        let client = try cluster.connect()
        try client.create("t")
        let values = (0..<20).map { "value \($0)" }
        for value in values { _ = try client.produce(.batch([value]), to: "t") }
        let fetched = try client.fetch("t", from: 0)
        #expect(try fetched.values() == values)
        #expect(try fetched.allRecords().map(\.offset) == Array(0..<20))
        #expect(try client.offset(of: 1_000, in: "t").offset == 0)
        #expect(cluster.gateways[0].metrics.fetchedBytes == UInt64(fetched.bytes.count))
    }

    @Test func manyPendingFetchesAreAllAnswered() throws {
        let (cluster, client) = try begin()
        let consumers = try (0..<50).map { _ in try cluster.connect() }
        for (position, consumer) in consumers.enumerated() {
            try consumer.send(.one("t", partition: Int32(position % 2), from: 0, maxWaitMs: 60_000))
        }
        cluster.settle()
        _ = try client.produce(.batch(["a"]), to: "t", partition: 1)
        #expect(consumers.map(\.connection.frameCount) == (0..<50).map { $0 % 2 })
        consumers[0].disconnect()
        _ = try client.produce(.batch(["b"]), to: "t", partition: 0)
        #expect(consumers[0].connection.frameCount == 0)
        #expect(consumers[2].connection.frameCount == 1)
    }
}
