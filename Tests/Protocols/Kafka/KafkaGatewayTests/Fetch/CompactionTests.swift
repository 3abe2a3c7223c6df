import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastKafkaGateway
@testable import HoldfastOperations

/// Compacted topics as clients see them, while the node cleans partitions and rewrites segments.
struct CompactionTests {
    private func begin(nodes: Int = 1, _ change: (inout NodeSettings) -> Void = { _ in }) throws -> TestCluster {
        try TestCluster.ready(
            nodes: nodes,
            node: {
                $0.rewriteCheckInterval = .milliseconds(500)
                $0.rewriteStepBytes = 4 << 10
                TestCluster.sealsEarly(&$0)
                change(&$0)
            })
    }

    private func create(_ client: TestClient, _ name: ByteString, _ settings: [ByteString: String] = [:]) throws {
        let all = ["cleanup.policy": "compact", "delete.retention.ms": "5000", "segment.ms": "1"]
            .merging(settings) { $1 }
        try client.create(
            name, configs: all.sorted { $0.key < $1.key }.map { .init(name: $0.key, value: ByteString($0.value)) })
    }

    /// Records of partition 0 from offset `start` to the end.
    private func read(_ client: TestClient, _ topic: ByteString, from start: Int64 = 0) throws -> [Record] {
        var records: [Record] = []
        var offset = start
        while true {
            let fetched = try client.fetch(topic, from: offset)
            guard fetched.errorCode == .none else { throw TestError("\(fetched.errorCode) at \(offset)") }
            if offset >= fetched.highWatermark { return records }
            records += try fetched.allRecords().filter { $0.offset >= offset }
            let next = try fetched.nextOffset
            offset = try #require(next, "no batch at offset \(offset)")
        }
    }

    private func texts(_ records: [Record]) -> [String] {
        records.map { "\($0.offset) \($0.key?.text ?? "-") \($0.value?.text ?? "-")" }
    }

    /// With memory for all keys, and for only some at a time.
    @Test(.slow, arguments: [64 << 20, 5_000]) func theLastRecordOfEachKeyKeepsItsOffset(keyBytes: Int) throws {
        let cluster = try begin(nodes: 3) { $0.cleaningKeyBytes = keyBytes }
        let client = try cluster.connect()
        try create(client, "t", ["min.cleanable.dirty.ratio": "0.01"])
        var last: [String: (offset: Int, value: String)] = [:]
        for number in 0..<300 {
            let value = "v\(number) " + String(repeating: "x", count: 300)
            let records = (0..<2).map { ("k\(($0 + number * 7) % 23)", value) }
            #expect(try client.produce(.batch(keyed: records.map { ($0.0, $0.1) }), to: "t").errorCode == .none)
            for (place, record) in records.enumerated() { last[record.0] = (number * 2 + place, record.1) }
            if number % 20 == 0 { cluster.run(milliseconds: 100) }
        }
        cluster.run(milliseconds: keyBytes > 5_000 ? 5_000 : 30_000)
        let expected = last.map { "\($0.value.offset) \($0.key) \($0.value.value)" }.sorted()
        #expect(texts(try read(client, "t")).sorted() == expected)
        for offset in stride(from: Int64(0), to: 600, by: 7) {
            let found = try read(client, "t", from: offset)
            #expect(found.allSatisfy { $0.offset >= offset })
            let wanted = last.values.filter { $0.offset >= Int(offset) }.count
            #expect(found.count >= wanted)
        }
        #expect(try client.offset(of: -2, in: "t").offset == 0 && client.offset(of: -1, in: "t").offset == 600)
        #expect(try client.produce(.batch(keyed: [("new", "x")]), to: "t").baseOffset == 600)
        cluster.run(milliseconds: 200)
        for gateway in cluster.gateways {
            #expect(gateway.node.replica.broker.digest() == cluster.gateways[0].node.replica.broker.digest())
        }
    }

    @Test(.slow) func deleteMarkersStayForTheirTime() throws {
        let cluster = try begin()
        let client = try cluster.connect()
        try create(client, "t", ["min.cleanable.dirty.ratio": "0.1"])
        _ = try client.produce(.batch(keyed: [("a", "1"), ("b", "1"), ("a", nil), ("c", "1")]), to: "t")
        for _ in 0..<2 {
            cluster.run(milliseconds: 2_000)
            #expect(texts(try read(client, "t")) == ["1 b 1", "2 a -", "3 c 1"])
        }
        cluster.run(milliseconds: 4_000)
        #expect(texts(try read(client, "t")) == ["1 b 1", "3 c 1"])
        // The last record stays until there is a newer one.
        _ = try client.produce(.batch(keyed: [("b", nil)]), to: "t")
        cluster.run(milliseconds: 12_000)
        #expect(texts(try read(client, "t")) == ["3 c 1", "4 b -"])
        let written = cluster.gateways[0].node.replica.brokerMetrics.rewrittenBytes
        cluster.run(milliseconds: 12_000)
        #expect(
            cluster.gateways[0].node.replica.brokerMetrics.rewrittenBytes == written, "a clean partition is left alone")
        _ = try client.produce(.batch(keyed: [("d", "1")]), to: "t")
        cluster.run(milliseconds: 12_000)
        #expect(texts(try read(client, "t")) == ["3 c 1", "5 d 1"])
    }

    /// Kafka does not compact the active segment. Here, records younger than `segment.ms` stand for it.
    @Test(.slow) func theNewestRecordsAreLeftAlone() throws {
        let cluster = try begin()
        let client = try cluster.connect()
        try create(client, "t", ["min.cleanable.dirty.ratio": "0.01", "segment.ms": "30000"])
        for number in 0..<10 { _ = try client.produce(.batch(keyed: [("a", "\(number)")]), to: "t") }
        cluster.run(milliseconds: 29_000)
        #expect(try read(client, "t").count == 10)
        for number in 10..<12 { _ = try client.produce(.batch(keyed: [("a", "\(number)")]), to: "t") }
        cluster.run(milliseconds: 4_000)
        // The first ten records are old enough. The newest of them stays, although later records have the same key.
        #expect(texts(try read(client, "t")) == ["9 a 9", "10 a 10", "11 a 11"])
        cluster.run(milliseconds: 30_000)
        #expect(texts(try read(client, "t")) == ["11 a 11"])
    }

    /// Last offset of each batch that has records or a marker. Some clients know their position only from these.
    private func filledOffsets(_ client: TestClient, isolation: Int8) throws -> [Int64] {
        var request = FetchRequest.one("t", from: 0)
        request.isolationLevel = isolation
        var rest = try client.call(request, version: 11, as: FetchResponse.self).partitions[0].bytes
        var offsets: [Int64] = []
        while !rest.isEmpty {
            let header = try RecordBatch.framedHeader(rest)
            if header.recordCount > 0 { offsets.append(header.lastOffset) }
            rest = rest.dropFirst(header.totalLength)
        }
        return offsets
    }

    /// Markers of committed transactions are removed, except the last one before the end or before an open transaction.
    @Test(.slow) func consumersReachTheEndBehindACommitMarker() throws {
        let cluster = try begin()
        let one = try TransactionClient(cluster)
        try create(one.client, "t", ["min.cleanable.dirty.ratio": "0.01"])
        try one.initialize()
        func write(_ value: String) throws {
            _ = try one.add("t", [0])
            #expect(try one.produce(keyed: [("a", value), ("b", value)], to: "t") == .none)
        }
        for value in ["1", "2", "3"] {
            try write(value)
            #expect(try one.end(commits: true) == .none)
        }
        cluster.run(milliseconds: 5_000)
        #expect(try filledOffsets(one.client, isolation: 1) == [7, 8])
        try write("4")
        // Another transaction ends while the first one is open. Then the partition is cleaned.
        let other = try TransactionClient(cluster, name: "y")
        try other.initialize()
        _ = try other.add("t", [0])
        #expect(try other.produce(keyed: [("c", "1")], to: "t") == .none)
        #expect(try other.end(commits: true) == .none)
        cluster.run(milliseconds: 5_000)
        #expect(try one.offsets("t") == [13, 9])
        #expect(try filledOffsets(one.client, isolation: 1) == [7, 8], "up to the last stable offset")
        #expect(try one.end(commits: false) == .none)
        cluster.run(milliseconds: 5_000)
        #expect(try filledOffsets(one.client, isolation: 1).last == 13)
    }

    @Test(.slow) func recordsWithinTheMinimumLagAreLeftAlone() throws {
        let cluster = try begin()
        let client = try cluster.connect()
        try create(client, "t", ["min.compaction.lag.ms": "60000"])
        for number in 0..<10 { _ = try client.produce(.batch(keyed: [("a", "\(number)")]), to: "t") }
        cluster.run(milliseconds: 20_000)
        #expect(try read(client, "t").count == 10)
        cluster.run(milliseconds: 60_000)
        #expect(texts(try read(client, "t")) == ["9 a 9"])
    }

    @Test(.slow) func withARatioOfOneOnlyTheMaximumLagCausesCleaning() throws {
        let cluster = try begin()
        let client = try cluster.connect()
        try create(client, "t", ["min.cleanable.dirty.ratio": "1", "max.compaction.lag.ms": "30000"])
        for number in 0..<10 { _ = try client.produce(.batch(keyed: [("a", "\(number)")]), to: "t") }
        cluster.run(milliseconds: 10_000)
        #expect(try read(client, "t").count == 10)
        cluster.run(milliseconds: 30_000)
        #expect(texts(try read(client, "t")) == ["9 a 9"])
    }

    @Test func recordsWithoutAKeyAreRefused() throws {
        let cluster = try begin()
        let client = try cluster.connect()
        try create(client, "t")
        let refused = try client.produce(.batch(keyed: [("a", "1"), (nil, "2"), ("b", "3"), (nil, "4")]), to: "t")
        #expect(refused.errorCode == .invalidRecord && refused.recordErrors.map(\.batchIndex) == [1, 3])
        let taken = try client.produce(.batch(keyed: [("a", "1")]), to: "t")
        #expect(taken.errorCode == .none && taken.recordErrors.isEmpty)
        #expect(try client.offset(of: -1, in: "t").offset == 1)
    }

    @Test func requestsWaitInOrderWhileAnotherThreadChecksKeys() throws {
        let cluster = try begin()
        let (client, other) = (try cluster.connect(), try cluster.connect())
        try create(client, "t")
        let plain = ByteSlice.batch(keyed: [("a", "1")])
        let unkeyed = try ByteSlice.batch(keyed: [(nil, "2")]).compressed(.gzip)
        let large = ByteSlice.batch(keyed: [("a", String(repeating: "1", count: 40_000))])
        for records in [try large.compressed(.zstd), unkeyed, ByteSlice(plain.array + unkeyed.array), plain] {
            try client.send(.one(records, to: "t"))
        }
        cluster.turn()
        #expect(!client.connection.isReading && client.link.hub.offloadedBytes > 0)
        #expect(try other.produce(plain, to: "t").baseOffset == 0)
        let answers = try (0..<4).map { _ in try client.receive(ProduceResponse.self).partitions[0] }
        #expect(answers.map(\.errorCode) == [.none, .invalidRecord, .invalidRecord, .none])
        #expect(answers.map(\.baseOffset) == [1, -1, -1, 2])
        try client.send(.one(try large.compressed(.lz4), to: "t"))
        client.disconnect()
        cluster.settle()
        #expect(client.link.hub.offloadedBytes == 0)
    }

    /// There is a limit for each batch, and another one for all batches of a request.
    @Test(.slow) func theDecompressedSizeIsLimited() throws {
        func zeros(_ megabytes: Int) throws -> ByteSlice {
            var builder = RecordBatchBuilder()
            let value = ByteSlice([UInt8](repeating: 0, count: megabytes << 20))
            builder.append(key: ByteSlice(utf8: "k"), value: value, timestamp: 1)
            let plain = builder.finish()
            let body = try Compression.compress(plain.dropFirst(RecordBatchHeader.size), .zstd)
            return RecordBatch.changing(plain, body: body, .zstd, recordCount: 1, maxTimestamp: 1)
        }
        let rules = { (size: Int) in
            RecordRules(maximumBytes: size, maximumBody: nil, needsKeys: true, timestamps: nil, hasher: nil)
        }
        var ids: ProducedIDs?
        let (small, large) = (try zeros(15), try zeros(17))
        var keys = RecordInspector(now: 1...1)
        for _ in 0..<4 { #expect(keys.error(in: small, rules(1 << 20), ids: &ids) == nil) }
        #expect(try code(keys.error(in: small, rules(1 << 20), ids: &ids)) == .requestTimedOut)
        keys = RecordInspector(now: 1...1)
        #expect(try code(keys.error(in: large, rules(1 << 20), ids: &ids)) == .messageTooLarge)
        #expect(keys.error(in: large, rules(50), ids: &ids) == .messageTooLarge(size: large.count, limit: 50))
    }

    private func code(_ error: BrokerError?) throws -> KafkaErrorCode { KafkaErrorCode(try #require(error)) }

    /// Cleaning writes new entries, which need disk space at first.
    @Test(.slow, arguments: [false, true]) func lowDisksAreCleanedOnlyWithAGain(hasOneKey: Bool) throws {
        let cluster = try begin { $0.minimumFreeBytes = 64 << 10 }
        let client = try cluster.connect()
        try create(client, "t", ["min.cleanable.dirty.ratio": "0.01", "min.compaction.lag.ms": "3000"])
        for number in 0..<20 {
            _ = try client.produce(
                .batch(keyed: [(hasOneKey || number > 17 ? "a" : "\(number)", "\(number)")]), to: "t")
        }
        let disk = cluster.cluster.members[0].disk
        let capacity = disk.capacity
        disk.capacity = disk.usedBytes + (64 << 10) - 1
        cluster.run(milliseconds: 20_000)
        #expect(cluster.gateways[0].node.replica.diskSpace.areWritesBlocked)
        #expect(try read(client, "t").count == (hasOneKey ? 1 : 20))
        disk.capacity = capacity
        cluster.run(milliseconds: 20_000)
        #expect(try read(client, "t").count == (hasOneKey ? 1 : 19))
    }

    /// Half of the records stay, and they are larger than a spare file.
    @Test(.slow) func aCleaningThatDoesNotFitBeginsWhenTheMissingBytesAreFree() throws {
        let cluster = try begin { ($0.minimumFreeBytes, $0.log.segmentBytes) = (1 << 30, 16 << 10) }
        let client = try cluster.connect()
        try create(client, "t", ["min.cleanable.dirty.ratio": "0.01", "min.compaction.lag.ms": "3000"])
        let value = String(repeating: "x", count: 1_000)
        for number in 0..<60 { _ = try client.produce(.batch(keyed: [("\(number % 30)", value)]), to: "t") }
        let (disk, space) = (cluster.cluster.members[0].disk, cluster.gateways[0].node.replica.diskSpace)
        disk.reportedFreeBytes = 0
        cluster.run(milliseconds: 10_000)
        #expect(try read(client, "t").count == 60 && space.missingBytes > 0)
        // The second step is larger than the first.
        for _ in 0..<2 {
            disk.reportedFreeBytes? += space.missingBytes
            cluster.run(milliseconds: 10_000)
        }
        #expect(try read(client, "t").count == 30 && space.areWritesBlocked)
    }

    /// Cleaning has removed the records from the log, but they were committed before.
    @Test func removedRecordsAreReportedAsCommitted() throws {
        let cluster = try begin()
        let client = try cluster.connect()
        try create(client, "t", ["min.cleanable.dirty.ratio": "0.01"])
        let identity: InitProducerIdResponse = try client.call(
            InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 60_000))
        let producer = ProducerIdentity(id: identity.producerId, epoch: identity.producerEpoch)
        for sequence in Int32(0)..<40 {
            let batch = ByteSlice.batch(
                keyed: [(sequence == 0 ? "first" : "k", "\(sequence)")], producer: producer.id, epoch: producer.epoch,
                sequence: sequence)
            #expect(try client.produce(batch, to: "t").errorCode == .none)
        }
        cluster.run(milliseconds: 5_000)
        #expect(texts(try read(client, "t")) == ["0 first 0", "39 k 39"])
        for sequence in [Int32(1), 20, 30] {
            var answer: OutcomeResponse?
            cluster.gateways[0].node.replica.outcome(
                topic: "t", partition: 0, producer: producer, sequence: sequence, searchBytes: 1 << 30
            ) { answer = $0 }
            cluster.settle()
            guard case .known(.committedSomewhere, _) = answer else {
                throw TestError("sequence \(sequence): \(answer as Any)")
            }
        }
    }

    /// One topic has few records, which stay. Another one has many, which are deleted.
    @Test(.slow) func fewRecordsDoNotKeepOldSegments() throws {
        let cluster = try begin(nodes: 3)
        let client = try cluster.connect()
        try client.create("long")
        try client.create("short")
        var expected: [String] = []
        for number in 0..<400 {
            if number % 50 == 0 {
                expected.append("value \(number)")
                _ = try client.produce(.batch([expected[expected.count - 1]]), to: "long")
            }
            _ = try client.produce(.batch([String(repeating: "x", count: 900)]), to: "short")
            if number % 20 == 0 { cluster.run(milliseconds: 20) }
        }
        _ = try client.call(
            DeleteRecordsRequest(
                topics: [.init(name: "short", partitions: [.init(partitionIndex: 0, offset: -1)])], timeoutMs: 1_000),
            as: DeleteRecordsResponse.self)
        cluster.run(milliseconds: 5_000)
        for gateway in cluster.gateways {
            let log = gateway.node.replica.log
            #expect(log.firstIndex + 60 > log.lastIndex, "\(log.firstIndex) of \(log.lastIndex)")
        }
        #expect(try read(client, "long").map { $0.value?.text } == expected)
        #expect(try read(client, "long").map(\.offset) == (0..<8).map { Int64($0) })
        // No node has stopped because of a fault.
        for member in cluster.cluster.members { #expect(member.fault == nil) }
    }

    /// After the move, one index row has an aborted transaction and later committed records of the same producer. A
    /// fetch from the middle gets only the batches from there on. It gets the aborted transaction only if the marker of
    /// that transaction is among them.
    @Test(.slow) func movedTransactionsCanBeReadFromAnyOffset() throws {
        let cluster = try begin()
        let one = try TransactionClient(cluster)
        for topic in ["long", "short"] { try one.client.create(ByteString(topic)) }
        try one.initialize()
        for commits in [false, true] {
            _ = try one.add("long", [0])
            for value in ["a", "b"] { #expect(try one.produce([value], to: "long") == .none) }
            #expect(try one.end(commits: commits) == .none)
        }
        for _ in 0..<400 {
            _ = try one.client.produce(.batch([String(repeating: "x", count: 900)]), to: "short")
        }
        _ = try one.client.call(
            DeleteRecordsRequest(
                topics: [.init(name: "short", partitions: [.init(partitionIndex: 0, offset: -1)])], timeoutMs: 1_000),
            as: DeleteRecordsResponse.self)
        cluster.run(milliseconds: 5_000)
        #expect(try one.client.fetch("long", from: 4).allRecords().first?.offset == 0, "all are in one row")
        for offset in Int64(0)...4 {
            var request = FetchRequest.one("long", from: offset)
            request.isolationLevel = 1
            let found = try one.client.call(request, version: 11, as: FetchResponse.self).partitions[0]
            #expect(try found.allRecords().first?.offset == offset)
            #expect(found.abortedTransactions?.map(\.firstOffset) == (offset < 3 ? [0] : []))
        }
    }
}

extension FetchResponse.Partition {
    /// Offset after the last batch; nil if there is no batch.
    var nextOffset: Int64? {
        get throws {
            var rest = bytes
            var next: Int64?
            while !rest.isEmpty {
                let header = try RecordBatch.framedHeader(rest)
                next = header.lastOffset + 1
                rest = rest.dropFirst(header.totalLength)
            }
            return next
        }
    }
}
