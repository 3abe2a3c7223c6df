import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// A transaction writes a debit and a credit to two topics, and a recovery loses a part of it.
@Suite struct BrokenTransactionTests {
    /// Ways to lose an entry: damage to a record, damage to the command, and `skip-entry` without and with `--unread`.
    enum Loss: CaseIterable { case record, command, skipped, unread }

    private let cluster: SimulatedCluster
    private let writer: Writer
    private let replica: Replica
    private let producer: ProducerIdentity
    private let debits = PartitionKey(topic: 0, partition: 0)
    private let credits = PartitionKey(topic: 1, partition: 0)

    init() throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        cluster = try SimulatedCluster(count: 1, seed: 1, settings: settings)
        writer = try Writer(cluster, topic: "debits")
        _ = try Writer(cluster, topic: "credits")
        replica = try #require(cluster.leader?.node?.replica)
        try writer.propose(.transactions(.initialize(name: "payer", timeoutMilliseconds: 60_000, expected: nil)))
        producer = try #require(replica.broker.transaction(named: "payer")).producer
    }

    /// Writes one record to each partition. Returns the index of the last entry, as `commit` does.
    @discardableResult private func send(to keys: PartitionKey..., sequence: Int32 = 0) -> UInt64 {
        for key in keys {
            var builder = RecordBatchBuilder(
                producerId: producer.id, producerEpoch: producer.epoch, baseSequence: sequence,
                attributes: RecordBatch.transactionalBit)
            builder.append(key: nil, value: ByteSlice(utf8: "an amount"), timestamp: 1_700_000_000_000)
            _ = replica.leader?.admit(builder.finish(), to: key, mayJoin: true)
            cluster.settle()
        }
        return replica.log.lastIndex
    }

    @discardableResult private func commit() -> UInt64 {
        let end = TransactionEnd(name: "payer", producer: producer, commits: true, next: .keep)
        _ = replica.leader?.endTransaction(end, waiter: writer, ticket: 0)
        cluster.settle()
        return replica.log.lastIndex
    }

    private func image(losing index: UInt64, _ loss: Loss) throws -> ClusterImage {
        replica.saveFlushedMark()
        cluster.settle()
        var request = SkipRequest()
        if loss == .record || loss == .command {
            let (path, location) = try cluster.member(1).place(of: index)
            let byte = Int(location.payloadOffset) + (loss == .record ? location.payloadLength - 5 : 13)
            cluster.member(1).disk.flip(path, byte: byte, mask: 1)
        } else {
            request = SkipRequest([Position(index: index, term: replica.log.lastTerm)], decodes: loss == .skipped)
        }
        return try SurvivingNode(
            cluster.member(1).disk.duplicate(seed: 1), settings: cluster.settings.log, entropy: SeededEntropy(seed: 4),
            skipping: request
        ).image
    }

    /// First offsets of the aborted transactions.
    private func aborted(in key: PartitionKey, _ image: ClusterImage) -> [Int64]? {
        image.state.partition(key)?.transactions.aborted.map(\.firstOffset)
    }

    @Test(arguments: Loss.allCases) func onlyTheTransactionWithTheLossIsAborted(_ loss: Loss) throws {
        send(to: credits, debits)
        commit()
        let credit = send(to: credits, sequence: 1)
        send(to: debits, sequence: 1)
        commit()
        send(to: credits, debits, sequence: 2)
        commit()
        let image = try image(losing: credit, loss)
        #expect(aborted(in: debits, image) == [2] && !image.damage.hasPartialTransactions)
        #expect(image.damage.transactions.map { $0.hasPrefix("aborted: the transaction 'payer'") } == [true])
        try cluster.restore(image)
        try cluster.start(cluster.member(1))
        try #require(cluster.run(until: { cluster.leader != nil }))
        #expect(try writer.readAll(at: cluster.member(1), cluster).count == 6)
    }

    @Test(arguments: [Loss.command, .skipped]) func lostOffsetsAbortTheirTransaction(_ loss: Loss) throws {
        send(to: debits)
        try writer.propose(.transactions(.add(name: "payer", producer: producer, partitions: [], group: "g")))
        let offset = CommittedOffset(key: credits, offset: 0, metadata: "")
        try writer.propose(.transactions(.addOffsets(name: "payer", producer: producer, group: "g", offsets: [offset])))
        let index = replica.log.lastIndex
        commit()
        #expect(aborted(in: debits, try image(losing: index, loss)) == [0])
    }

    @Test func laterCommitsIncludeNoPartOfATransactionWhoseEndIsLost() throws {
        send(to: debits, credits)
        let end = commit()
        for key in [debits, credits] {
            send(to: key, sequence: 1)
            commit()
        }
        let image = try image(losing: end, .command)
        #expect(aborted(in: debits, image) == [0] && aborted(in: credits, image) == [0])
    }

    /// A move has copied the marker, and that copy is damaged.
    @Test func aLostAbortMarkerIsReportedAsPartial() throws {
        let snapshot = replica.broker
        send(to: debits)
        let abort = TransactionEnd(name: "payer", producer: producer, commits: false, next: .keep)
        _ = replica.leader?.endTransaction(abort, waiter: writer, ticket: 0)
        cluster.settle()
        var marker = OffsetRanges()
        marker.insert(1..<2)
        var broken = BrokenTransactions(lost: [debits: marker], snapshot: snapshot, at: 0, result: replica.broker)
        let entry = try #require(replica.storage.cache.entry(replica.log.lastIndex))
        broken.add(try Command.decode(entry.payload[0]), at: entry.index)
        #expect(broken.hasUnknownTransaction(in: debits))
    }

    @Test func aLostCommitLeavesNoPartitionBlocked() throws {
        send(to: debits, credits)
        let end = commit()
        send(to: debits, sequence: 1)
        commit()
        try cluster.restore(try image(losing: end, .command))
        try cluster.start(cluster.member(1))
        let restored = try #require(cluster.member(1).node?.replica)
        #expect(cluster.run(until: { restored.broker.partition(credits)?.transactions.open.isEmpty == true }))
    }

    @Test(arguments: [Loss.record, .command]) func aCommitInTheSnapshotIsReportedAsPartial(_ loss: Loss) throws {
        let credit = send(to: debits, credits)
        commit()
        replica.snapshots.take()
        #expect(try image(losing: credit, loss).damage.hasPartialTransactions)
    }

    @Test func aCommitAfterTheSnapshotIsAbortedForALossBeforeIt() throws {
        let credit = send(to: debits, credits)
        replica.snapshots.take()
        commit()
        let image = try image(losing: credit, .record)
        #expect(aborted(in: debits, image) == [0] && !image.damage.hasPartialTransactions)
    }

    @Test func damageToDeletedRecordsAbortsNothing() throws {
        let credit = send(to: debits, credits)
        commit()
        try writer.propose(.records(.delete(credits, before: 2)))
        let image = try image(losing: credit, .record)
        #expect(aborted(in: debits, image) == [] && image.damage.isHarmless)
    }

    @Test func damageToAnotherProducersRecordAbortsNothing() throws {
        let other = send(to: debits, credits) + 1
        try writer.produce(["of another producer"])
        commit()
        let damage = try image(losing: other, .record).damage
        #expect(damage.losses.count == 1 && damage.transactions.isEmpty)
    }
}
