import HoldfastBytes
import HoldfastCompression
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO

/// A partition of Apache Kafka with two replicas, as the source of an import. Each replica is compacted on its own.
package struct ModelPartition {
    private struct Batch {
        enum Kind {
            case plain, committed, aborted
            case marker(commits: Bool)
        }

        let offsets: Range<Int64>
        let epoch: Int32
        let kind: Kind
        let codec: CompressionCodec
        var records: [Record]

        var isVisible: Bool {
            switch kind {
            case .plain, .committed: true
            case .aborted, .marker: false
            }
        }
    }

    private struct Replica {
        var batches: [Batch] = []
        var start: Int64 = 0, end: Int64 = 0
        /// Epochs in which this log has had a leader, and their first offsets. Compaction does not change them.
        var epochs: [(epoch: Int32, start: Int64)] = [(0, 0)]
    }

    package private(set) var epoch: Int32 = 0
    /// Offsets of the tombstones that a compaction has removed.
    package private(set) var removedTombstones: Set<Int64> = []
    package private(set) var hasElectedUncleanly = false
    private var leader = Replica(), follower = Replica()
    private var isFollowerInSync = true
    /// Number of the records that were ever written. It makes each value unique.
    private var serial: Int64 = 0

    package init() {}

    package var offsets: Range<Int64> { leader.start..<leader.end }

    /// The committed records of the leader.
    package var records: [Record] {
        leader.batches.filter(\.isVisible).flatMap(\.records).filter { $0.offset >= leader.start }
    }

    // MARK: Changes

    /// Appends a batch or a transaction. One in five records is a tombstone.
    package mutating func write(keys: Int, _ random: inout SimulationRandom) {
        let kind = random.pick([Batch.Kind.plain, .plain, .plain, .committed, .aborted])
        let records = (0..<Int64(1 + random.below(5))).map { delta in
            serial += 1
            return Record(
                offset: leader.end + delta, timestamp: 1_700_000_000_000 + serial,
                key: ByteSlice(utf8: "key \(random.below(keys))"),
                value: random.chance(perMille: 200) ? nil : ByteSlice(utf8: "\(serial)"), headers: [])
        }
        append(kind, random.pick([.none, .none, .gzip]), records, count: records.count)
        if case .plain = kind { return }
        append(.marker(commits: leader.batches.last?.isVisible == true), .none, [], count: 1)
    }

    private mutating func append(_ kind: Batch.Kind, _ codec: CompressionCodec, _ records: [Record], count: Int) {
        let batch = Batch(
            offsets: leader.end..<leader.end + Int64(count), epoch: epoch, kind: kind, codec: codec, records: records)
        leader.batches.append(batch)
        leader.end = batch.offsets.upperBound
        guard isFollowerInSync else { return }
        follower.batches.append(batch)
        follower.end = leader.end
    }

    /// Lets the follower fall out of sync, or else catch up.
    package mutating func toggleFollower() {
        isFollowerInSync.toggle()
        if isFollowerInSync { follower = leader }
    }

    /// Makes the follower the leader. If it is not in sync, that needs `isUncleanAllowed`, and loses records.
    package mutating func elect(isUncleanAllowed: Bool) {
        guard isFollowerInSync || isUncleanAllowed else { return }
        hasElectedUncleanly = hasElectedUncleanly || !isFollowerInSync
        swap(&leader, &follower)
        epoch += 1
        leader.epochs.append((epoch, leader.end))
        if isFollowerInSync { follower.epochs = leader.epochs }
    }

    package mutating func deleteRecords(_ random: inout SimulationRandom) {
        leader.start += Int64(random.below(Int(leader.end - leader.start) / 2 + 1))
        if isFollowerInSync { follower.start = leader.start }
    }

    /// Compacts the first batches of the leader. Like Kafka's cleaner, it keeps the last batch of the log.
    package mutating func compact(removesTombstones: Bool, _ random: inout SimulationRandom) {
        let count = leader.batches.count - 1 - random.skewed(below: max(leader.batches.count, 1))
        guard count > 0 else { return }
        var newest: [String: Int64] = [:]
        for record in leader.batches[..<count].filter(\.isVisible).flatMap(\.records) {
            newest[record.key?.text ?? ""] = record.offset
        }
        let expired = removesTombstones ? leader.batches[random.below(count)].offsets.upperBound : 0
        for position in 0..<count {
            leader.batches[position].records.removeAll { record in
                guard newest[record.key?.text ?? ""] == record.offset else { return true }
                guard record.value == nil, record.offset < expired else { return false }
                removedTombstones.insert(record.offset)
                return true
            }
        }
        leader.batches.removeAll { batch in
            if case .marker = batch.kind { batch.offsets.upperBound <= expired } else { batch.records.isEmpty }
        }
    }

    // MARK: Requests

    /// The latest epoch up to `wanted`, and the offset at which it ends (KIP-101).
    package func end(ofEpoch wanted: Int32) -> (epoch: Int32, offset: Int64) {
        guard let found = leader.epochs.last(where: { $0.epoch <= wanted }), wanted <= epoch else { return (-1, -1) }
        return (found.epoch, leader.epochs.first { $0.epoch > wanted }?.start ?? leader.end)
    }

    /// Responds to a fetch of committed records with at most `count` batches.
    package func fetch(from offset: Int64, count: Int) throws -> FetchResponse.Partition {
        guard (leader.start...leader.end).contains(offset) else {
            return .init(index: 0, errorCode: .offsetOutOfRange, highWatermark: -1, records: .null)
        }
        let batches = leader.batches.drop { $0.offsets.upperBound <= offset }.prefix(count)
        var writer = ByteWriter()
        for batch in batches { writer.bytes(try Self.encode(batch)) }
        let aborted = batches.compactMap { batch -> FetchResponse.AbortedTransaction? in
            guard case .aborted = batch.kind else { return nil }
            return .init(producerId: batch.offsets.upperBound, firstOffset: batch.offsets.lowerBound)
        }
        return .init(
            index: 0, highWatermark: leader.end, lastStableOffset: leader.end, logStartOffset: leader.start,
            abortedTransactions: aborted, records: .inline(writer.finish()))
    }

    /// Each transaction has its own producer, whose id is the offset of the marker.
    private static func encode(_ batch: Batch) throws -> ByteSlice {
        let base = batch.offsets.lowerBound
        let end = batch.offsets.upperBound
        var builder = RecordBatchBuilder()
        switch batch.kind {
        case .plain: break
        case .committed, .aborted:
            builder = .init(
                producerId: end, producerEpoch: 0, baseSequence: 0, attributes: RecordBatch.transactionalBit)
        case .marker(let commits):
            return RecordBatch.marker(
                commits: commits, producerId: base, producerEpoch: 0, baseOffset: base, leaderEpoch: batch.epoch,
                timestamp: 0)
        }
        // The builder numbers its records without gaps. So build them all, and then leave out the removed ones.
        for offset in batch.offsets {
            let record = batch.records.first { $0.offset == offset }
            builder.append(key: record?.key, value: record?.value, timestamp: record?.timestamp ?? 0)
        }
        let whole = builder.finish()
        RecordBatch.assign(baseOffset: base, leaderEpoch: batch.epoch, in: whole)
        var iterator = try RecordBatch.records(of: whole)
        var body = ByteWriter()
        while let record = try iterator.next() { if record.key != nil { body.bytes(iterator.lastBytes) } }
        return RecordBatch.changing(
            whole, body: try Compression.compress(body.finish(), batch.codec), batch.codec,
            recordCount: Int32(batch.records.count), maxTimestamp: batch.records.last?.timestamp ?? -1)
    }
}

extension ModelPartition {
    /// Kinds of changes that the source makes to a topic in one run.
    package struct Habits {
        package let isCompacted: Bool
        package let removesTombstones: Bool, deletesRecords: Bool, electsUncleanly: Bool
        let keys: Int

        package init(isCompacted: Bool, _ random: inout SimulationRandom) {
            self.isCompacted = isCompacted
            removesTombstones = random.chance(perMille: 600)
            deletesRecords = random.chance(perMille: 250)
            electsUncleanly = random.chance(perMille: 400)
            keys = random.pick([3, 20, 200])
        }
    }

    package mutating func changeAtRandom(_ habits: Habits, _ random: inout SimulationRandom) {
        switch random.below(40) {
        case 0, 1: toggleFollower()
        case 2, 3: elect(isUncleanAllowed: habits.electsUncleanly && random.chance(perMille: 300))
        case 4...7 where habits.isCompacted: compact(removesTombstones: habits.removesTombstones, &random)
        case 8 where habits.deletesRecords: deleteRecords(&random)
        default: write(keys: habits.keys, &random)
        }
    }

    /// Whether a consumer gets the same from `copy`. In a compacted topic, only the newest value of each key counts.
    package func isEqual(to copy: [Record], _ habits: Habits) -> Bool {
        func table(_ records: [Record]) -> [String: Record] {
            Dictionary(records.map { ($0.key?.text ?? "", $0) }) { _, new in new }.filter { $0.value.value != nil }
        }
        return habits.isCompacted ? table(copy) == table(records) : copy == records
    }

    /// Whether the source has done something because of which `copy` can differ.
    package func mayDiffer(from copy: [Record]) -> Bool {
        hasElectedUncleanly || !removedTombstones.subtracting(copy.map(\.offset)).isEmpty
    }
}
