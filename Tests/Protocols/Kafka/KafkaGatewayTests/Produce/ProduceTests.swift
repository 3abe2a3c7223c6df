import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastRaft
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaGateway

/// Responses to producers: idempotence, invalid batches, `acks` and timeouts.
struct ProduceTests {
    private func begin(_ configs: [CreateTopicsRequest.Config] = []) throws -> (TestCluster, TestClient) {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t", configs: configs)
        return (cluster, client)
    }

    private func producer(_ client: TestClient) throws -> Int64 {
        let response: InitProducerIdResponse = try client.call(
            InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0))
        return response.producerId
    }

    // MARK: idempotence

    @Test func aRetriedBatchIsStoredOnceAndAnsweredTheSame() throws {
        let (_, client) = try begin()
        let id = try producer(client)
        _ = try client.produce(.batch(["x"]), to: "t")
        let batch = ByteSlice.batch(["a", "b"], producer: id, epoch: 0, sequence: 0)
        let first = try client.produce(batch.detached(), to: "t")
        let again = try client.produce(batch.detached(), to: "t")
        #expect(first.errorCode == .none)
        #expect(first.baseOffset == 1)
        #expect(again == first)
        #expect(try client.fetch("t", from: 0).values() == ["x", "a", "b"])
    }

    /// Batch 0 is refused with a retriable error. Batches 1 and 2 arrive before the client sends batch 0 again.
    /// - With the error "out of order", librdkafka would begin a new epoch and store some batches twice.
    /// - A node that has forgotten the producer could take batch 1 for its first. Then librdkafka would count batch 0
    ///   as stored.
    @Test(arguments: [false, true]) func batchesBehindARefusedOneGetARetriableError(isForgotten: Bool) throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let leader = try cluster.elect()
        let client = try cluster.connect(to: leader)
        try client.create("t")
        let id = isForgotten ? 77 : try producer(client)
        let start: Int32 = isForgotten ? 9 : 0
        cluster.run(milliseconds: 200)
        let heir = (leader + 1) % 3
        let other = try cluster.connect(to: heir)
        let batch = { (sequence: Int32) in
            ByteSlice.batch(["\(sequence)"], producer: id, epoch: 0, sequence: start + sequence)
        }
        #expect(try other.produce(batch(0), to: "t").errorCode == .notLeaderOrFollower)
        let member = cluster.cluster.members[heir].id
        #expect(cluster.gateways[leader].node.replica.transferLeadership(to: member) == .started)
        cluster.settle()
        #expect(cluster.leader == heir)
        for sequence in Int32(1)...2 {
            #expect(try other.produce(batch(sequence), to: "t").errorCode == .notLeaderOrFollower)
        }
        for sequence in Int32(0)...2 {
            #expect(try other.produce(batch(sequence), to: "t").errorCode == .none)
        }
        #expect(try other.produce(batch(7), to: "t").errorCode == .outOfOrderSequenceNumber, "no batch is missing now")
    }

    /// The first batch is refused for good, and the client continues with the next sequence number (KIP-360).
    @Test func aProducerCanContinueAfterARefusedFirstBatch() throws {
        let (_, client) = try begin([.init(name: "max.message.bytes", value: "1000")])
        let id = try producer(client)
        let batch = { (sequence: Int32, size: Int) in
            ByteSlice.batch(
                [String(repeating: "\(sequence)", count: size)], producer: id, epoch: 0, sequence: sequence)
        }
        #expect(try client.produce(batch(0, 2000), to: "t").errorCode == .messageTooLarge)
        // The second attempt shows that the client has seen the refusal, and keeps its sequence numbers.
        #expect(try client.produce(batch(1, 1), to: "t").errorCode == .notLeaderOrFollower)
        #expect(try client.produce(batch(1, 1), to: "t").errorCode == .none)
        #expect(try client.produce(batch(2, 1), to: "t").errorCode == .none)
        #expect(try client.produce(batch(2, 1), to: "t").baseOffset == 1, "it is a duplicate")
        #expect(try client.produce(batch(0, 1), to: "t").errorCode == .outOfOrderSequenceNumber)
        #expect(try client.fetch("t", from: 0).values() == ["1", "2"])
    }

    /// 1. The old leader is cut off and does not know it. It has batch 0, which is never committed.
    /// 2. The client learns of the new leader and sends batch 1 there, where nobody knows the producer.
    /// 3. The old leader refuses batch 0, and the client sends everything again.
    @Test(.slow) func aBatchThatOvertakesAnEarlierOneIsNotTakenForTheFirst() throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let old = try cluster.elect()
        let client = try cluster.connect()
        try client.create("t")
        let id = try producer(client)
        let batch = { (sequence: Int32) in
            ByteSlice.batch(["\(sequence)"], producer: id, epoch: 0, sequence: sequence)
        }
        cluster.run(milliseconds: 100)
        cluster.isolate(old)
        try client.send(.one(batch(0), to: "t", timeoutMs: 60_000))
        cluster.settle()
        #expect(client.connection.isSilent)
        cluster.run(milliseconds: 3_000)
        let other = try cluster.connect()
        #expect(try other.produce(batch(1), to: "t").errorCode == .notLeaderOrFollower)
        #expect(try client.receive(ProduceResponse.self).partitions[0].errorCode == .notLeaderOrFollower)
        for sequence in Int32(0)...2 { #expect(try other.produce(batch(sequence), to: "t").errorCode == .none) }
        #expect(try other.fetch("t", from: 0).values() == ["0", "1", "2"])
    }

    /// As above, but the partition knows the producer. librdkafka answers "out of order" with a new epoch for all its
    /// partitions, and so stores the batches again that the old leader had committed but not acknowledged.
    @Test func aBatchThatOvertakesAnotherInAFailoverIsRetried() throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let old = try cluster.elect()
        let client = try cluster.connect()
        try client.create("t")
        let id = try producer(client)
        let send = { (client: TestClient, sequence: Int32) in
            try client.produce(.batch(["\(sequence)"], producer: id, epoch: 0, sequence: sequence), to: "t").errorCode
        }
        #expect(try send(client, 0) == .none)
        cluster.isolate(old)
        cluster.run(milliseconds: 3_000)
        let other = try cluster.connect()
        #expect(try send(other, 2) == .notLeaderOrFollower)
        #expect(try send(other, 2) == .outOfOrderSequenceNumber, "a gap that stays is reported")
        #expect(try [send(other, 1), send(other, 2)] == [.none, .none])
        #expect(try send(other, 4) == .outOfOrderSequenceNumber, "the producer has arrived at this leader")
        #expect(try other.fetch("t", from: 0).values() == ["0", "1", "2"])
    }

    /// The requests are those of Kafka's Java client. After the refusal, it begins a new epoch and gives the sequence 0
    /// to the second batch, which is under way. The third batch then has the sequence that the second one had.
    @Test(arguments: [false, true]) func renumberedBatchesKeepTheirOrder(isForgotten: Bool) throws {
        let (_, client) = try begin([.init(name: "max.message.bytes", value: "1000")])
        let id = isForgotten ? 77 : try producer(client)
        let send = { (value: String, epoch: Int16, sequence: Int32) in
            try client.produce(.batch([value], producer: id, epoch: epoch, sequence: sequence), to: "t").errorCode
        }
        #expect(try send(String(repeating: "x", count: 2000), 0, 0) == .messageTooLarge)
        #expect(try send("second", 0, 1).isRetriable)
        #expect(try send("third", 1, 1).isRetriable)
        for _ in 0..<3 { #expect(try send("third", 1, 1) == .outOfOrderSequenceNumber) }
        #expect(try [send("second", 1, 0), send("third", 1, 1)] == [.none, .none])
        #expect(try client.fetch("t", from: 0).values() == ["second", "third"])
    }

    /// The client splits a batch that is too large, and keeps the sequence numbers.
    @Test func theHalvesOfARefusedBatchKeepTheirPlace() throws {
        let (_, client) = try begin([.init(name: "max.message.bytes", value: "1000")])
        let id = try producer(client)
        let send = { (values: [String], sequence: Int32) in
            try client.produce(.batch(values, producer: id, epoch: 0, sequence: sequence), to: "t").errorCode
        }
        let (a, b) = (String(repeating: "a", count: 600), String(repeating: "b", count: 600))
        #expect(try send([a, b], 0) == .messageTooLarge)
        #expect(try send(["c"], 2).isRetriable)
        #expect(try [send([a], 0), send([b], 1), send(["c"], 2)] == [.none, .none, .none])
        #expect(try client.fetch("t", from: 0).values() == [a, b, "c"])
    }

    /// This node has never seen batch 0, so that one may still arrive.
    @Test func noNumberOfAttemptsLetsABatchPassAnUndecidedOne() throws {
        let (_, client) = try begin()
        let id = try producer(client)
        let send = { (sequence: Int32) in
            try client.produce(.batch(["\(sequence)"], producer: id, epoch: 0, sequence: sequence), to: "t").errorCode
        }
        #expect(try [send(1), send(1)] == [.notLeaderOrFollower, .outOfOrderSequenceNumber])
        for sequence: Int32 in [1, 2, 1, 1, 2, 2] { #expect(try send(sequence).isError) }
        #expect(try [send(0), send(1)] == [.none, .none])
    }

    /// The missing batch never comes. The producer must get the true error, or it would retry its batches for ever.
    @Test func aPermanentGapIsReported() throws {
        var gaps = SequenceGaps()
        let answer = { (code: KafkaErrorCode, producer: Int64, sequence: Int32) in
            let batch = try #require(BatchOrigin(.batch(["a"], producer: producer, epoch: 0, sequence: sequence)))
            return gaps.record(code, to: batch, at: .init(producer: producer, topic: "t", partition: 0))
        }
        #expect(try answer(.notLeaderOrFollower, 1, 0) == .notLeaderOrFollower)
        #expect(try answer(.outOfOrderSequenceNumber, 2, 5) == .outOfOrderSequenceNumber)
        for sequence: Int32 in [5, 9, .max, 3] {
            #expect(try answer(.outOfOrderSequenceNumber, 1, sequence) == .notLeaderOrFollower)
            if sequence == 9 { #expect(try answer(.notLeaderOrFollower, 1, 0) == .notLeaderOrFollower) }
        }
        #expect(try answer(.outOfOrderSequenceNumber, 1, .max) == .outOfOrderSequenceNumber)
        #expect(gaps.isEmpty)
    }

    /// The second copy arrives before the first one is on disk. Neither may be answered until then.
    @Test func aBatchRetriedBeforeItIsCommittedWaitsWithTheFirst() throws {
        let (cluster, client) = try begin()
        let id = try producer(client)
        let batch = ByteSlice.batch(["a"], producer: id, epoch: 0, sequence: 0)
        let other = try cluster.connect()
        try client.send(.one(batch.detached(), to: "t"))
        cluster.turn()
        try other.send(.one(batch.detached(), to: "t"))
        cluster.turn()
        #expect(client.connection.frameCount == 0)
        #expect(other.connection.frameCount == 0)
        cluster.settle()
        let first = try client.receive(ProduceResponse.self).partitions[0]
        let second = try other.receive(ProduceResponse.self).partitions[0]
        #expect(first.errorCode == .none)
        #expect(second.errorCode == .none)
        #expect(second.baseOffset == first.baseOffset)
        #expect(try client.fetch("t", from: 0).values() == ["a"])
    }

    @Test func aBatchRetriedInTheSameTurnWaitsWithTheFirst() throws {
        let (cluster, client) = try begin()
        let id = try producer(client)
        let batch = ByteSlice.batch(["a"], producer: id, epoch: 0, sequence: 0)
        try client.send(.one(batch.detached(), to: "t"))
        try client.send(.one(batch.detached(), to: "t"))
        cluster.turn()
        #expect(client.connection.frameCount == 0)
        cluster.settle()
        #expect(try client.receive(ProduceResponse.self).partitions[0].baseOffset == 0)
        #expect(try client.receive(ProduceResponse.self).partitions[0].baseOffset == 0)
        #expect(try client.fetch("t", from: 0).values() == ["a"])
    }

    @Test func aGapInTheSequenceIsRefused() throws {
        let (_, client) = try begin()
        let id = try producer(client)
        _ = try client.produce(.batch(["a"], producer: id, epoch: 0, sequence: 0), to: "t")
        let gap = try client.produce(.batch(["c"], producer: id, epoch: 0, sequence: 2), to: "t")
        #expect(gap.errorCode == .outOfOrderSequenceNumber)
        #expect(gap.baseOffset == -1)
        let next = try client.produce(.batch(["b"], producer: id, epoch: 0, sequence: 1), to: "t")
        #expect(next.errorCode == .none)
        #expect(try client.fetch("t", from: 0).values() == ["a", "b"])
    }

    @Test func anOlderEpochIsFenced() throws {
        let (_, client) = try begin()
        let id = try producer(client)
        _ = try client.produce(.batch(["a"], producer: id, epoch: 0, sequence: 0), to: "t")
        let bumped: InitProducerIdResponse = try client.call(
            InitProducerIdRequest(
                transactionalId: nil, transactionTimeoutMs: 0, producerId: id, producerEpoch: 0))
        #expect(bumped.producerEpoch == 1)
        #expect(try client.produce(.batch(["b"], producer: id, epoch: 1, sequence: 0), to: "t").errorCode == .none)
        let old = try client.produce(.batch(["c"], producer: id, epoch: 0, sequence: 1), to: "t")
        #expect(old.errorCode == .invalidProducerEpoch)
    }

    // MARK: bad batches

    @Test func damagedBatchesAreRefusedAndStoreNothing() throws {
        let (_, client) = try begin()
        let good = ByteSlice.batch(["some value"])
        let cases: [(String, ByteSlice?, KafkaErrorCode)] = [
            ("bad checksum", good.changing(good.count - 2) { $0 ^ 1 }, .corruptMessage),
            ("truncated", good.slice(0, good.count - 1).detached(), .corruptMessage),
            ("less than a header", good.slice(0, 40).detached(), .corruptMessage),
            ("empty", .empty, .corruptMessage),
            ("null", nil, .invalidRecord),
            ("old format", good.changing(16) { _ in 1 }, .unsupportedForMessageFormat),
            ("unknown codec", good.changing(22) { $0 | 7 }.resealed(), .unsupportedCompressionType),
            ("control batch", good.changing(22) { $0 | 0x20 }.resealed(), .invalidRecord),
            ("record count", good.changing(60) { _ in 9 }.resealed(), .invalidRecord),
            ("transactional", good.changing(22) { $0 | 0x10 }.resealed(), .invalidRecord),
        ]
        for (name, bytes, code) in cases {
            let answer = try client.produce(bytes, to: "t")
            #expect(answer.errorCode == code, "\(name)")
            #expect(answer.baseOffset == -1, "\(name)")
        }
        #expect(try client.offset(of: -1, in: "t").offset == 0)
        #expect(try client.produce(good, to: "t").errorCode == .none)
    }

    @Test func aBatchAboveTheTopicsLimitIsRefused() throws {
        let (_, client) = try begin([.init(name: "max.message.bytes", value: "200")])
        let large = try client.produce(.batch([String(repeating: "x", count: 200)]), to: "t")
        #expect(large.errorCode == .messageTooLarge)
        #expect(large.errorMessage?.contains("200") == true)
        #expect(try client.produce(.batch(["x"]), to: "t").errorCode == .none)
    }

    @Test func eachPartitionOfARequestHasItsOwnResult() throws {
        let (_, client) = try begin()
        try client.create("u", partitions: 2)
        var request = ProduceRequest(acks: -1, timeoutMs: 1000)
        request.append(
            topic: ByteSlice(utf8: "u"),
            partitions: [
                .init(index: 1, records: .batch(["a"])), .init(index: 2, records: .batch(["b"])),
                .init(index: -1, records: .batch(["c"])),
            ])
        request.append(topic: ByteSlice(utf8: "missing"), partitions: [.init(index: 0, records: .batch(["d"]))])
        request.append(topic: ByteSlice([0xff, 0xfe]), partitions: [.init(index: 0, records: .batch(["d"]))])
        request.append(
            topic: ByteSlice(utf8: "t"),
            partitions: [
                .init(index: 0, records: .batch(["e"])), .init(index: 0, records: .batch(["f", "g"])),
            ])
        let response: ProduceResponse = try client.call(request)
        #expect(response.topics.map(\.nameText) == ["u", "missing", ByteString([0xff, 0xfe]), "t"])
        #expect(
            response.partitions.map(\.errorCode) == [
                .none, .unknownTopicOrPartition, .unknownTopicOrPartition, .unknownTopicOrPartition,
                .unknownTopicOrPartition, .none, .none,
            ])
        #expect(response.partitions.map(\.baseOffset) == [0, -1, -1, -1, -1, 0, 1])
        #expect(try client.fetch("t", from: 0).values() == ["e", "f", "g"])
    }

    @Test func severalBatchesInOneFieldGetOneBaseOffset() throws {
        let (_, client) = try begin()
        _ = try client.produce(.batch(["a"]), to: "t")
        var field = ByteWriter()
        field.bytes(.batch(["b", "c"]))
        field.bytes(.batch(["d"]))
        #expect(try client.produce(field.finish(), to: "t").baseOffset == 1)
        #expect(try client.fetch("t", from: 0).values() == ["a", "b", "c", "d"])
    }

    @Test func logAppendTimeIsTheLeadersTimeAndIsReported() throws {
        let (cluster, client) = try begin([.init(name: "message.timestamp.type", value: "LogAppendTime")])
        let answer = try client.produce(.batch(["a"], timestamp: 5), to: "t")
        #expect(answer.logAppendTimeMs == cluster.cluster.clock.wallMilliseconds)
        #expect(try client.fetch("t", from: 0).allRecords().map(\.timestamp) == [answer.logAppendTimeMs])
    }

    // MARK: acks

    @Test(arguments: [Int16(1), -1]) func nothingIsAcknowledgedBeforeItIsOnDisk(acks: Int16) throws {
        let (cluster, client) = try begin()
        try client.send(.one(.batch(["a"]), to: "t", acks: acks))
        cluster.turn()
        cluster.turn()
        #expect(client.connection.frameCount == 0)
        cluster.settle()
        #expect(try client.receive(ProduceResponse.self).partitions[0].errorCode == .none)
        #expect(try client.offset(of: -1, in: "t").offset == 1)
        #expect(cluster.gateways[0].metrics.upgradedAcks == (acks == 1 ? 1 : 0))
    }

    @Test func withoutAcksThereIsNoResponseButTheRecordIsStored() throws {
        let (cluster, client) = try begin()
        try client.send(.one(.batch(["a"]), to: "t", acks: 0), isAnswered: false)
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        #expect(client.connection.closeReason == nil)
        #expect(try client.fetch("t", from: 0).values() == ["a"])
    }

    @Test func withoutAcksAnErrorClosesTheConnection() throws {
        let (cluster, client) = try begin()
        try client.send(.one(.batch(["a"]), to: "missing", acks: 0), isAnswered: false)
        #expect(client.connection.closeReason != nil)
        // Requests that still arrive on the connection are ignored.
        try client.send(.one(.batch(["b"]), to: "t", acks: 0), isAnswered: false)
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        #expect(try cluster.connect().offset(of: -1, in: "t").offset == 0)
        #expect(cluster.gateways[0].hub.metrics.discardedAcksZero == 2)
    }

    @Test(.slow) func withoutAcksRecordsThatAFailoverRemovesAreCounted() throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let (leader, client) = (try cluster.elect(), try cluster.connect())
        try client.create("t")
        try client.send(.one(.batch(["stored"]), to: "t", acks: 0), isAnswered: false)
        cluster.settle()
        cluster.isolate(leader)
        try client.send(.one(.batch(["a", "b"]), to: "t", acks: 0), isAnswered: false)
        cluster.run(milliseconds: 3_000)
        try client.send(.one(.batch(["refused"]), to: "t", acks: 0), isAnswered: false)
        cluster.isolate(leader, false)
        cluster.run(milliseconds: 1_000)
        #expect(cluster.gateways[leader].hub.metrics.discardedAcksZero == 3)
    }

    @Test(arguments: [Int16(2), -2, Int16.min, Int16.max]) func otherAcksAreInvalid(acks: Int16) throws {
        let (_, client) = try begin()
        #expect(try client.produce(.batch(["a"]), to: "t", acks: acks).errorCode == .invalidRequiredAcks)
        #expect(try client.offset(of: -1, in: "t").offset == 0)
    }

    // MARK: timeouts and deleted topics

    @Test func aRequestThatIsNotCommittedInTimeGetsATimeoutError() throws {
        let (cluster, client) = try begin()
        try client.send(.one(.batch(["a"]), to: "t", timeoutMs: 200))
        try client.send(.one(.batch(["b"]), to: "t", timeoutMs: 1000))
        cluster.turn()
        cluster.stall(milliseconds: 190)
        #expect(client.connection.frameCount == 0)
        cluster.stall(milliseconds: 20)
        let late = try client.receive(ProduceResponse.self).partitions[0]
        #expect(late.errorCode == .requestTimedOut)
        #expect(late.errorCode.isRetriable)
        #expect(client.connection.frameCount == 0)
        cluster.settle()
        #expect(try client.receive(ProduceResponse.self).partitions[0].baseOffset == 1)
        #expect(try client.fetch("t", from: 0).values() == ["a", "b"])
    }

    /// The topic still exists when the batch arrives, but its deletion is applied before the batch.
    @Test func aBatchWhoseTopicIsDeletedInBetweenIsNotAcknowledged() throws {
        let (cluster, client) = try begin()
        try client.create("u")
        let admin = try cluster.connect()
        try admin.send(DeleteTopicsRequest(topics: [.init(name: "t")], timeoutMs: 1000))
        try admin.send(
            CreateTopicsRequest(topics: [
                .init(name: "v", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [])
            ]))
        var request = ProduceRequest(acks: -1, timeoutMs: 1000)
        request.append(topic: ByteSlice(utf8: "t"), partitions: [.init(index: 0, records: .batch(["a"]))])
        request.append(topic: ByteSlice(utf8: "u"), partitions: [.init(index: 0, records: .batch(["b"]))])
        try client.send(request)
        cluster.settle()
        #expect(try admin.receive(DeleteTopicsResponse.self).responses[0].errorCode == .none)
        let answer = try client.receive(ProduceResponse.self)
        #expect(answer.partitions[0].errorCode == .unknownTopicOrPartition)
        #expect(answer.topics.map(\.nameText) == ["t", "u"])
        #expect(try client.fetch("u", from: 0).values() == ["b"])
    }

    /// The topic is deleted and created again before the batch is applied.
    @Test func aBatchForADeletedTopicIsNotStoredInANewOneWithItsName() throws {
        let (cluster, client) = try begin()
        let replica = cluster.gateways[0].node.replica
        let number = try #require(replica.broker.topicNumber(named: "t"))
        let commands = [
            Command.topics(.delete(number)),
            .topics(.create(name: "t", id: TopicID(high: 5, low: 5), partitionCount: 1, configs: [])),
        ]
        for command in commands { _ = replica.leader?.propose(command, waiter: IgnoringWaiter(), ticket: 0) }
        try client.send(.one(.batch(["a"]), to: "t"))
        cluster.settle()
        #expect(replica.broker.topicNumber(named: "t") != number)
        #expect(try client.receive(ProduceResponse.self).partitions[0].errorCode == .unknownTopicOrPartition)
        #expect(try client.offset(of: -1, in: "t").offset == 0)
        #expect(try client.produce(.batch(["b"]), to: "t").baseOffset == 0)
    }
}
