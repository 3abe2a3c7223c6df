import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestTiers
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
        try client.create(
            "t", partitions: 2,
            configs: [
                .init(name: "holdfast.dedup.window.ms", value: "60000"),
                .init(name: "holdfast.dedup.id", value: "KEYS"),
                .init(name: "holdfast.acks.leader", value: "allow"),
            ])
    }

    /// A batch with one record for each letter.
    private func batch(_ letters: String, _ codec: CompressionCodec = .none, at time: Int64 = 1) throws -> ByteSlice {
        var builder = RecordBatchBuilder()
        let bytes = ByteSlice(utf8: letters)
        for position in 0..<bytes.count { builder.append(key: bytes.slice(position, 1), value: nil, timestamp: time) }
        let plain = builder.finish()
        let body = try Compression.compress(plain.dropFirst(RecordBatchHeader.size), codec)
        return RecordBatch.changing(plain, body: body, codec, recordCount: Int32(bytes.count), maxTimestamp: time)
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
    func duplicatesBecomeGapsAndTheCodecStays(codec: CompressionCodec) throws {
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

    @Test func smallCompressedBatchesNeedNoWorkerAndShareAnEntry() throws {
        let log = cluster.gateways[leader].node.replica.log
        let before = log.lastIndex
        for letters in ["ab", "cd", "ef"] { try client.send(.one(try batch(letters, .zstd), to: "t")) }
        #expect(cluster.cluster.members[leader].queue.pendingReads == 0)
        cluster.turn()
        #expect(log.lastIndex == before + 1)
    }

    @Test func aDuplicateWaitsForTheMajorityDespiteAcksOfOne() throws {
        for isDuplicate in [false, true] {
            try client.send(.one(try batch("a"), to: "t", acks: 1))
            cluster.turn()
            while cluster.cluster.members[leader].queue.runNext() {}
            cluster.turn()
            #expect(client.connection.isSilent == isDuplicate)
            if isDuplicate { cluster.settle() }
            #expect((try client.receive() as ProduceResponse).partitions[0].errorCode == .none)
        }
    }

    /// The leader confirms a denial while a worker thread reads the ids of the next request on the same connection.
    @Test func aDenialDoesNotGiveABatchTheIDsOfTheOneBefore() throws {
        let cluster = try TestCluster.ready(nodes: 3, clients: { $0.access.isEnforced = true })
        let hub = cluster.gateways[try cluster.elect()].hub
        let rule = AclRule(principal: .user("ann"), host: "*", operation: .all, isDenial: false)
        let binding = AclBinding(resource: AclResource(type: .topic, name: "t"), rule: rule)
        hub.submit([.access(.add([binding]))], for: hub.authorizer.nodePermissions) { _ in }
        cluster.settle()
        let client = try cluster.connect(user: "ann")
        try client.create(
            "t",
            configs: [
                .init(name: "holdfast.dedup.window.ms", value: "60000"),
                .init(name: "holdfast.dedup.id", value: "KEYS"),
            ])
        try client.send(MetadataRequest(topics: [.init(name: "secret")]))
        try client.send(.one(try batch("a", .gzip), to: "t", acks: -1))
        repeat { cluster.turn() } while cluster.cluster.network.deliverNext()
        #expect((try client.receive() as MetadataResponse).topics[0].errorCode == .topicAuthorizationFailed)
        cluster.settle()
        #expect((try client.receive() as ProduceResponse).partitions[0].errorCode == .none)
        #expect(try client.produce(batch("b"), to: "t").errorCode == .none)
        guard case .inline(let stored) = try client.fetch("t", from: 1).records else {
            Issue.record("the fetch has no records")
            return
        }
        #expect(try RecordBatchHeader(stored).recordCount == 1)
    }

    @Test(.slow) func theIDsOfOneRequestAreLimited() throws {
        let (half, large) = (String(repeating: "a", count: 70_000), String(repeating: "a", count: 140_000))
        #expect(try produce(batch(half, .zstd), batch(half, .zstd)) == [.none, .requestTimedOut])
        #expect(try produce(batch(large, .zstd)) == [.messageTooLarge])
    }

    @Test func aFetchHasNoEmptyBatchButItsLast() throws {
        for letters in ["a", "a", "a", "b", "a", "b"] { _ = try produce(batch(letters)) }
        var (rest, offsets) = (ByteSlice.empty, [Int64]())
        if case .inline(let stored) = try client.fetch("t", from: 0).records { rest = stored }
        while !rest.isEmpty {
            let header = try RecordBatch.framedHeader(rest)
            offsets.append(header.baseOffset)
            rest = rest.dropFirst(header.totalLength)
        }
        #expect(offsets == [0, 3, 5])
    }

    @Test func aSmallFetchReadsOnToTheNextRecord() throws {
        for letter in "aaaaaaaab" { _ = try produce(batch("\(letter)")) }
        let request = FetchRequest.one("t", from: 1, partitionMaxBytes: 130)
        let response: FetchResponse = try client.call(request, version: 12)
        var batches = ByteSlice.empty
        if case .inline(let stored) = response.partitions[0].records { batches = stored }
        #expect(try RecordBatchHeader(batches).baseOffset == 8)
    }

    @Test(arguments: [false, true]) func aFetchOfGapsWaits(getsRecord: Bool) throws {
        for _ in 0..<2 { _ = try produce(batch("a")) }
        let consumer = try cluster.connect(to: leader)
        try consumer.send(FetchRequest.one(id: try client.topicID("t"), from: 1, maxWaitMs: 500), version: 13)
        cluster.settle()
        #expect(consumer.connection.isSilent)
        if getsRecord { _ = try produce(batch("b")) } else { cluster.run(milliseconds: 600) }
        #expect(!consumer.connection.isSilent)
    }

    @Test(arguments: ["CreateTime", "LogAppendTime"]) func aSearchByTimeEndsAtAGap(type: String) throws {
        try client.create(
            "u",
            configs: [
                .init(name: "holdfast.dedup.window.ms", value: "60000"),
                .init(name: "holdfast.dedup.id", value: "KEYS"),
                .init(name: "message.timestamp.type", value: ByteString(type)),
            ])
        for time: Int64 in [1, 5] {
            _ = try client.produce(try batch("a", at: time), to: "u")
            cluster.run(milliseconds: 20)
        }
        let stored = try client.offset(of: 0, in: "u").timestamp
        #expect(try client.offset(of: stored + 1, in: "u").offset == -1)
        #expect(try type == "LogAppendTime" || client.offset(of: -3, in: "u").offset == 0)
    }
}
