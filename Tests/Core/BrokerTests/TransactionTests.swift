import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker

struct TransactionTests {
    private func begin(partitions: UInt32 = 2) throws -> (Leader, UInt32, ProducerIdentity) {
        var leader = Leader()
        try leader.confirmTime()
        let topic = try leader.createTopic(partitions: partitions)
        let producer = try initialize(&leader)
        return (leader, topic, producer)
    }

    private func initialize(
        _ leader: inout Leader, _ name: ByteString = "x", expected: ProducerIdentity? = nil
    ) throws -> ProducerIdentity {
        let result = try leader.run(
            .transactions(.initialize(name: name, timeoutMilliseconds: 60_000, expected: expected)))
        guard case .producer(let producer) = result else { throw TestError("\(result)") }
        return producer
    }

    private func add(_ keys: [PartitionKey], _ producer: ProducerIdentity, _ name: ByteString = "x") -> Command {
        .transactions(.add(name: name, producer: producer, partitions: keys, group: nil))
    }

    private func key(_ topic: UInt32, _ partition: UInt32 = 0) -> PartitionKey {
        PartitionKey(topic: topic, partition: partition)
    }

    private func transactional(_ tag: ByteString, _ producer: ProducerIdentity, _ sequence: Int32) -> ByteSlice {
        batch(tag, producer: producer, sequence: sequence, isTransactional: true)
    }

    @Test(arguments: [
        (TransactionEnd.Initiator.timeout, true, false, [RecentLosses.Kind.timedOut]),
        (.administrator, true, false, [.aborted]), (.producer, true, false, []), (.timeout, false, false, []),
        (.timeout, true, true, []),
    ])
    func anImposedAbortOfRecordsIsALossUnlessTheirInputIsReadAgain(
        initiator: TransactionEnd.Initiator, hasRecords: Bool, hasGroup: Bool, expected: [RecentLosses.Kind]
    ) throws {
        var (leader, topic, producer) = try begin()
        let group: ByteString? = hasGroup ? "g" : nil
        try leader.run(.transactions(.add(name: "x", producer: producer, partitions: [key(topic)], group: group)))
        if hasRecords { _ = leader.admit(transactional("a", producer, 0), key(topic)) }
        try leader.end("x", commits: false, next: .bump, by: initiator)
        try leader.apply()
        try leader.reload()
        #expect(leader.broker.losses.recent.entries(of: .transaction("x", topic: topic)).map(\.kind) == expected)
    }

    @Test func aTransactionIsActiveAsLongAsItWrites() throws {
        var (leader, topic, producer) = try begin()
        try leader.run(add([key(topic)], producer))
        leader.clock += 5_000
        var verdicts: [Bool] = []
        for writes in [false, true] {
            if writes { _ = leader.admit(transactional("a", producer, 0), key(topic)) }
            try leader.confirmTime()
            let open = try #require(leader.broker.transaction(named: "x"))
            verdicts.append(leader.broker.isActive(open, since: leader.clock - 1_000))
        }
        #expect(verdicts == [false, true])
    }

    @Test func oneEntryWritesMarkersAndCommitsOffsets() throws {
        var (leader, topic, producer) = try begin()
        let keys = [key(topic, 0), key(topic, 1)]
        #expect(try leader.run(add(keys, producer)) == .done)
        #expect(
            try leader.run(.transactions(.add(name: "x", producer: producer, partitions: [], group: "g")))
                == .done)
        for key in keys { _ = leader.admit(transactional("a", producer, 0), key) }
        let offsets = [CommittedOffset(key: keys[0], offset: 7)]
        #expect(
            try leader.run(.transactions(.addOffsets(name: "x", producer: producer, group: "g", offsets: offsets)))
                == .offsetsCommitted(unknown: []))
        #expect(keys.map { leader.broker.partition($0)?.lastStableOffset } == [0, 0])
        #expect(
            leader.broker.group(named: "g") == nil && leader.broker.unstableOffsets(ofGroup: "g").owners == [keys[0]])
        let before = leader.broker.appliedIndex
        try leader.end("x", commits: true)
        #expect(try leader.apply() == [.producer(producer)])
        #expect(leader.broker.appliedIndex == before + 1)
        #expect(keys.map { leader.broker.partition($0)?.lastStableOffset } == [2, 2])
        #expect(leader.broker.offsets(ofGroup: "g").offset(of: keys[0])?.offset == 7)
        #expect(leader.broker.unstableOffsets(ofGroup: "g").total == 0)
        #expect(leader.broker.transaction(named: "x")?.phase == .committed)
    }

    @Test func anOffsetIsUnstableUntilItsLastTransactionHasEnded() throws {
        var (leader, topic, first) = try begin()
        let second = try initialize(&leader, "y")
        let offsets = [CommittedOffset(key: key(topic), offset: 7), CommittedOffset(key: key(topic), offset: 8)]
        for (name, producer) in [("x", first), ("x", first), ("y", second)] as [(ByteString, ProducerIdentity)] {
            try leader.run(.transactions(.add(name: name, producer: producer, partitions: [], group: "g")))
            try leader.run(.transactions(.addOffsets(name: name, producer: producer, group: "g", offsets: offsets)))
        }
        let open = leader.broker.allTransactions
        #expect(leader.broker.unstableOffsets(ofGroup: "g")[key(topic)] == 2)
        try leader.reload()
        #expect(leader.broker.allTransactions == open)
        for (name, left) in [("x", 1), ("y", 0)] as [(ByteString, Int)] {
            try leader.end(name, commits: left == 0)
            _ = try leader.apply()
            #expect(leader.broker.unstableOffsets(ofGroup: "g").total == left)
        }
        #expect(leader.broker.state.transactions.unstable.isEmpty)
    }

    /// Each byte of an entry with two markers is damaged in turn.
    @Test func aDamagedMarkerIsMadeAgainAndOtherDamageIsNeverAccepted() throws {
        var (leader, topic, producer) = try begin()
        _ = try leader.run(add([key(topic, 0), key(topic, 1)], producer))
        try leader.end("x", commits: true)
        let payload = try #require(leader.pending.last).payload
        let intact = payload.withUnsafeBytes { Array($0) }
        let repaired = intact.indices.compactMap { place in
            var bytes = intact
            bytes[place] ^= 0x10
            return DamagedCommand.repair(ByteSlice(bytes), checksum: CRC32C.checksum(payload))
        }
        #expect(repaired.count == 2 * (RecordBatch.markerBytes - 21), "the bytes that a batch's checksum covers")
        #expect(repaired.allSatisfy { $0.payload == payload && $0.lost.isEmpty })
    }

    @Test func theMarkerIsABatchOfOneRecord() throws {
        for commits in [true, false] {
            let bytes = RecordBatch.marker(
                commits: commits, producerId: 5, producerEpoch: 6, baseOffset: 7, leaderEpoch: 8, timestamp: 9)
            let header = try RecordBatchHeader(bytes)
            #expect(header.isControl && header.isTransactional && header.baseSequence == -1)
            #expect(header.producerId == 5 && header.producerEpoch == 6 && header.baseOffset == 7)
            #expect(try RecordBatch.markerCommits(bytes) == commits)
            let record = try RecordBatch.allRecords(of: bytes)[0]
            #expect(record.key?.array == [0, 0, 0, commits ? 1 : 0] && record.value?.array == [0, 0, 0, 0, 0, 8])
            #expect(throws: RecordError.controlBatch) { try RecordBatch.validate(bytes) }
        }
    }

    @Test func aBatchAfterTheEndIsRefused() throws {
        var (leader, topic, producer) = try begin()
        #expect(leader.admit(transactional("a", producer, 0), key(topic)) == .rejected(.invalidTransactionState))
        try leader.run(add([key(topic)], producer))
        #expect(leader.admit(transactional("a", producer, 0), key(topic, 1)) == .rejected(.invalidTransactionState))
        let plain = batch("a", producer: producer, sequence: 0)
        #expect(leader.admit(plain, key(topic)) == .rejected(.transactionMismatch))
        guard case .accepted(0, _, _) = leader.admit(transactional("a", producer, 0), key(topic)) else {
            throw TestError("not accepted")
        }
        try leader.end("x", commits: false)
        #expect(leader.admission.isEnding(producer.id))
        #expect(leader.admit(transactional("b", producer, 1), key(topic)) == .rejected(.invalidTransactionState))
        // Other producers continue after the marker, before it is applied.
        guard case .accepted(2, _, _) = leader.admit(batch("c"), key(topic)) else {
            throw TestError("not behind the marker")
        }
        leader.seal()
        for result in try leader.apply() {
            if case .produced(let rejected) = result { #expect(rejected.isEmpty) }
        }
        #expect(!leader.admission.isEnding(producer.id))
        #expect(leader.admit(transactional("b", producer, 1), key(topic)) == .rejected(.invalidTransactionState))
        let partition = try #require(leader.broker.partition(key(topic)))
        #expect(partition.endOffset == 3 && partition.lastStableOffset == 3)
        #expect(partition.transactions.aborted(from: 0, before: 3).map(\.firstOffset) == [0])
    }

    @Test func aNewEpochFencesTheOldOne() throws {
        var (leader, topic, old) = try begin()
        try leader.run(add([key(topic)], old))
        _ = leader.admit(transactional("a", old, 0), key(topic))
        #expect(
            try leader.run(.transactions(.initialize(name: "x", timeoutMilliseconds: 1, expected: nil)))
                == .refused(.concurrentTransactions))
        try leader.end("x", commits: false, next: .initialize(timeoutMilliseconds: 5, expected: nil))
        let new = ProducerIdentity(id: old.id, epoch: old.epoch + 1)
        #expect(try leader.apply() == [.producer(new)])
        #expect(try leader.run(add([key(topic)], old)) == .refused(.producerFenced))
        #expect(leader.admit(transactional("b", old, 1), key(topic)) == .rejected(.invalidProducerEpoch(current: 1)))
        #expect(try leader.run(add([key(topic)], new)) == .done)
        #expect(leader.admit(transactional("b", old, 1), key(topic)) == .rejected(.invalidProducerEpoch(current: 1)))
        guard case .accepted(2, _, _) = leader.admit(transactional("b", new, 0), key(topic)) else {
            throw TestError("the new one is refused")
        }
        try leader.end("x", commits: false, next: .initialize(timeoutMilliseconds: 5, expected: nil))
        #expect(try leader.apply().last == .producer(ProducerIdentity(id: old.id, epoch: 2)))
        // KIP-360: only the current producer continues. It gets the same answer if it asks again.
        let asked = Command.transactions(.initialize(name: "x", timeoutMilliseconds: 1, expected: new))
        #expect(try leader.run(asked) == .refused(.producerFenced))
        let current = ProducerIdentity(id: old.id, epoch: 2)
        #expect(try initialize(&leader, expected: current).epoch == 3)
        #expect(try initialize(&leader, expected: current).epoch == 3)
        #expect(try initialize(&leader).epoch == 4)
        #expect(try leader.run(asked) == .refused(.producerFenced))
        // A plain producer cannot take an epoch of a transactional one.
        #expect(try leader.allocateProducer(bumping: ProducerIdentity(id: old.id, epoch: 4)).id != old.id)
    }

    @Test(.slow) func epochsThatAreUsedUpAreFollowedByANewId() throws {
        var (leader, _, producer) = try begin()
        for _ in 0..<(Int(Int16.max) - 1) { producer = try initialize(&leader) }
        #expect(producer.epoch == Int16.max - 1)
        let next = try initialize(&leader)
        #expect(next.id != producer.id && next.epoch == 0)
        #expect(try leader.run(add([], producer)) == .refused(.unknownTransaction))
    }

    @Test func limitsOfATransactionHold() throws {
        var (leader, topic, producer) = try begin()
        let many = (0...UInt32(Transaction.Limits.partitions)).map { key(topic, $0) }
        #expect(try leader.run(add(many, producer)) == .refused(.transactionTooLarge))
        #expect(leader.broker.transaction(named: "x")?.phase == .empty)
        let offsets = many.map { CommittedOffset(key: key(topic, $0.partition % 2), offset: 1) }
        _ = try leader.run(.transactions(.add(name: "x", producer: producer, partitions: [], group: "g")))
        #expect(
            try leader.run(.transactions(.addOffsets(name: "x", producer: producer, group: "g", offsets: offsets)))
                == .refused(.transactionTooLarge))
    }

    @Test func aTopicThatIsDeletedMeanwhileGetsNoMarker() throws {
        var (leader, topic, producer) = try begin()
        let other = try leader.createTopic("u")
        try leader.run(add([key(topic), key(other)], producer))
        try leader.run(.topics(.delete(topic)))
        try leader.end("x", commits: true)
        try leader.apply()
        #expect(leader.broker.partition(key(other))?.endOffset == 1)
        try leader.run(add([key(other)], producer))
        try leader.end("x", commits: true)
        _ = leader.propose(.topics(.delete(other)))
        #expect(try leader.apply() == [.producer(producer), .done])
    }

    @Test func markersAndAbortedRecordsDoNotMoveTheCommittedEnd() throws {
        var (leader, topic, producer) = try begin()
        for (sequence, commits) in [true, false].enumerated() {
            try leader.run(add([key(topic)], producer))
            _ = leader.admit(transactional("a", producer, Int32(sequence)), key(topic))
            try leader.end("x", commits: commits)
            try leader.apply()
        }
        let copy = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
        let ends = [leader.broker, copy].map { $0.partition(key(topic))?.committedEnd }
        #expect(ends == [1, 1])
        _ = leader.admit(batch("plain"), key(topic))
        leader.seal()
        try leader.apply()
        #expect(leader.broker.partition(key(topic))?.committedEnd == 5)
    }

    @Test func abortedTransactionsGoWithTheirRecords() throws {
        var (leader, topic, producer) = try begin()
        for round in 0..<5 {
            try leader.run(add([key(topic)], producer))
            _ = leader.admit(transactional("a", producer, Int32(round)), key(topic))
            try leader.end("x", commits: false)
            try leader.apply()
        }
        try leader.run(.records(.delete(key(topic), before: 5)))
        #expect(leader.broker.partition(key(topic))?.transactions.aborted.map(\.firstOffset) == [4, 6, 8])
        try leader.run(.records(.delete(key(topic), before: -1)))
        #expect(leader.broker.partition(key(topic))?.transactions.aborted.isEmpty == true)
    }

    /// If a node could not read its own snapshot, its state would be lost.
    @Test func aSnapshotWithManyShortNamesIsRead() throws {
        var (leader, _, _) = try begin()
        for letter in UInt8(ascii: "A")...UInt8(ascii: "Z") {
            _ = try initialize(&leader, ByteString(String(UnicodeScalar(letter))))
        }
        let restored = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
        #expect(restored.digest() == leader.broker.digest())
    }

    @Test func unusedTransactionalIdsExpire() throws {
        var (leader, topic, producer) = try begin()
        try leader.run(add([key(topic)], producer))
        leader.clock += 10_000
        #expect(try initialize(&leader, "y").id != producer.id)
        try leader.run(.transactions(.expire(before: leader.clock)))
        #expect(leader.broker.transaction(named: "x") != nil, "it is open")
        try leader.end("x", commits: true)
        try leader.apply()
        leader.clock += 1
        #expect(leader.broker.hasExpiredTransactions(before: leader.clock))
        try leader.run(.transactions(.expire(before: leader.clock)))
        #expect(leader.broker.allTransactions.isEmpty)
        #expect(try leader.run(add([key(topic)], producer)) == .refused(.unknownTransaction))
    }
}
