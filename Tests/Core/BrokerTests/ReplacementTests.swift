import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

struct ReplacementTests {
    /// Each entry has one batch of two records.
    private func filled(_ count: Int) throws -> (leader: Leader, key: PartitionKey) {
        var leader = Leader()
        let key = PartitionKey(topic: try leader.createTopic("t"), partition: 0)
        for number in 0..<count {
            _ = leader.admit(batch("m\(number)", count: 2), key)
            leader.seal()
        }
        try leader.apply()
        return (leader, key)
    }

    private func state(_ leader: Leader, _ key: PartitionKey) throws -> PartitionState {
        try #require(leader.broker.partition(key))
    }

    @Test func movedRecordsAreReadAsBefore() throws {
        var (leader, key) = try filled(20)
        let before = try leader.consume(key)
        let first = try #require(state(leader, key).lowestLiveIndex)
        for _ in 0..<4 {
            // The first batch moves to the beginning, each other one behind it.
            let number = try state(leader, key).moved.isEmpty ? 0 : 1
            _ = try #require(try leader.move(key, run: number, items: 4))
            #expect(try leader.apply() == [.replaced(refused: [])])
        }
        #expect(try leader.consume(key) == before)
        let moved = try state(leader, key)
        #expect(moved.lowestLiveIndex == first + 16 && moved.moved.count == 1 && moved.generation == 4)
        // Moves the rest, so that the newest run is empty.
        _ = try leader.move(key, run: 1, items: 9)
        try leader.apply()
        #expect(try state(leader, key).moved.isEmpty && state(leader, key).lowestLiveIndex == first + 20)
        _ = leader.admit(batch("last", count: 2), key)
        leader.seal()
        try leader.apply()
        #expect(try leader.consume(key).count == 42)
        let restored = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
        #expect(restored.digest() == leader.broker.digest())
    }

    /// Replaces all runs of a partition, then a part that ends within the second run.
    @Test func aPartMaySpanSeveralRuns() throws {
        for items in [6, 9, 20] {
            var (leader, key) = try filled(10)
            let before = try leader.consume(key)
            for _ in 0..<3 {
                _ = try leader.move(key, items: 3)
                try leader.apply()
            }
            for run in [0, 1] {
                _ = try #require(try leader.move(key, run: run, items: items))
                #expect(try leader.apply() == [.replaced(refused: [])])
                #expect(try leader.consume(key) == before)
                if try state(leader, key).runCount == 1 { break }
            }
            let restored = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
            #expect(restored.digest() == leader.broker.digest())
        }
    }

    @Test func manyPartialMovesLeaveFewRuns() throws {
        var (leader, key) = try filled(12)
        let before = try leader.consume(key)
        for _ in 0..<MovedRun.maximum + 3 {
            _ = try leader.move(key, items: 1)
            try leader.apply()
        }
        let runs = try state(leader, key).moved.count
        #expect(runs == MovedRun.maximum || runs == 1)
        #expect(try leader.consume(key) == before)
        while try state(leader, key).runCount > 1 {
            _ = try #require(try leader.move(key, run: 1, items: 100))
            #expect(try leader.apply() == [.replaced(refused: [])])
        }
        #expect(try leader.consume(key) == before)
    }

    @Test func aPartIsRefusedIfThePartitionHasChanged() throws {
        var (leader, key) = try filled(10)
        let before = try leader.consume(key)
        let refused = ApplyResult.replaced(refused: [key])
        _ = try leader.move(key, items: 3)
        _ = try leader.move(key, items: 3)
        #expect(try leader.apply() == [.replaced(refused: []), refused])
        _ = try leader.move(key, items: 3)
        _ = leader.propose(.records(.delete(key, before: 6)))
        #expect(try leader.apply() == [.replaced(refused: []), .recordsDeleted(logStartOffset: 6)])
        #expect(try leader.consume(key) == before.filter { $0.offset >= 6 })
        _ = leader.propose(.records(.delete(key, before: 14)))
        let digest = leader.broker.digest()
        _ = try leader.move(key, items: 2)
        #expect(try leader.apply().last == refused && leader.broker.digest() != digest)
        #expect(try leader.consume(key) == before.filter { $0.offset >= 14 })
        _ = leader.propose(.topics(.delete(key.topic)))
        _ = try leader.move(key, items: 1)
        #expect(try leader.apply() == [.done, refused])
    }

    /// A log start within the replaced range does no harm.
    @Test func aLogStartWithinThePartIsKept() throws {
        var (leader, key) = try filled(10)
        let before = try leader.consume(key)
        _ = leader.propose(.records(.delete(key, before: 5)))
        _ = try leader.move(key, items: 4)
        #expect(try leader.apply().last == .replaced(refused: []))
        #expect(try leader.consume(key) == before.filter { $0.offset >= 5 })
        let restored = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
        #expect(restored.digest() == leader.broker.digest())
    }

    /// The index of a segment from entry `first` on must equal the index in memory.
    private func compareWithSegment(_ leader: Leader, _ key: PartitionKey, from first: UInt64 = 1) throws {
        var rows = SegmentOffsetIndex(first: first, last: leader.broker.appliedIndex, chain: 1)
        for entry in leader.applied where entry.index >= first {
            try rows.add(index: entry.index, payload: entry.payload)
        }
        let slices = rows.slices(of: key)
        let partition = try state(leader, key)
        for offset in partition.logStartOffset..<partition.endOffset {
            var expected: [StoredRange] = []
            _ = leader.broker.locate(key, from: offset, maximumBytes: 1, into: &expected)
            var found: [StoredRange] = []
            try #require(slices.offsetIndex(holding: offset)).locate(from: offset, maximumBytes: 1, into: &found)
            #expect(found.first == expected.first, "offset \(offset)")
        }
    }

    /// The index of a segment knows only the entries. It must not take the refused part for the valid one.
    @Test func aRefusedPartDoesNotHideTheNextOne() throws {
        var (leader, key) = try filled(10)
        _ = leader.propose(.records(.delete(key, before: 8)))
        _ = try leader.move(key, items: 3)
        #expect(try leader.apply().last == .replaced(refused: [key]))
        _ = try leader.move(key, items: 4)
        #expect(try leader.apply() == [.replaced(refused: [])])
        try compareWithSegment(leader, key)
    }

    /// The part continues the last one, and replaces batches that were appended to the segment in between.
    @Test func batchesAppendedMeanwhileAreReplacedInTheSegmentIndex() throws {
        var (leader, key) = try filled(5)
        let first = try #require(try leader.move(key, items: 5))
        try leader.apply()
        for number in 0..<2 {
            _ = leader.admit(batch("n\(number)", count: 2), key)
            leader.seal()
        }
        _ = leader.propose(.records(.delete(key, before: 10)))
        try leader.apply()
        _ = try leader.move(key, items: 9)
        #expect(try leader.apply() == [.replaced(refused: [])])
        try compareWithSegment(leader, key, from: first)
    }

    @Test func anOpenTransactionMovesInAPartOfItsOwn() throws {
        var (leader, key) = try filled(3)
        let result = try leader.run(.transactions(.initialize(name: "x", timeoutMilliseconds: 1, expected: nil)))
        guard case .producer(let producer) = result else { throw TestError("\(result)") }
        try leader.run(.transactions(.add(name: "x", producer: producer, partitions: [key], group: nil)))
        _ = leader.admit(batch("t", producer: producer, sequence: 0, isTransactional: true), key)
        leader.seal()
        try leader.apply()
        let stable = try state(leader, key).lastStableOffset
        _ = try leader.move(key, items: 9)
        #expect(try leader.apply() == [.replaced(refused: [])])
        #expect(try state(leader, key).moved.first?.endOffset == stable)
        _ = try #require(try leader.move(key, run: 1, items: 9))
        #expect(try leader.apply() == [.replaced(refused: [])])
        let moved = try state(leader, key)
        #expect(moved.lastStableOffset == stable && moved.index.last?.baseOffset == stable)
    }

    /// Moving records does not make them younger.
    @Test func retentionCountsFromTheFirstStorage() throws {
        var leader = Leader()
        leader.trustClock()
        let key = PartitionKey(
            topic: try leader.createTopic("t", configs: [ConfigEntry(name: "retention.ms", value: "10000")]),
            partition: 0)
        for _ in 0..<6 {
            leader.clock += 3_000
            _ = leader.admit(batch("m", timestamp: leader.clock), key)
            leader.seal()
        }
        try leader.apply()
        let time = leader.clock
        let expected = leader.broker.retention(ofTopic: key.topic, at: time)
        #expect(expected == [.records(.expire(key, before: 2))])
        leader.clock += 5_000
        _ = try leader.move(key, items: 4)
        try leader.apply()
        // Records that were moved together count as stored when the last of them was.
        #expect(leader.broker.retention(ofTopic: key.topic, at: time).isEmpty)
        #expect(leader.broker.retention(ofTopic: key.topic, at: time + 6_000) == [.records(.expire(key, before: 4))])
    }

    @Test func aCompactionRemembersItsEndAndDeleteMarkers() throws {
        var (leader, key) = try filled(6)
        func clean(through: Int64, time: Int64, tombstones: Bool, removedTombstones: Bool) throws -> CleaningState {
            let cleaning = Replacement.Cleaning(
                through: through, time: time, hasTombstones: tombstones, removedTombstones: removedTombstones)
            _ = try leader.move(key, items: 1, cleaning: cleaning)
            try leader.apply()
            return try state(leader, key).cleaning
        }
        #expect(try clean(through: 4, time: 50, tombstones: true, removedTombstones: false).tombstoneOffset == 4)
        let later = try clean(through: 8, time: 60, tombstones: true, removedTombstones: false)
        #expect(later.through == 8 && later.tombstoneOffset == 4 && later.tombstoneTime == 50)
        let used = try clean(through: 9, time: 70, tombstones: true, removedTombstones: true)
        #expect(used.tombstoneOffset == 9 && used.tombstoneTime == 70)
        #expect(try clean(through: 9, time: 80, tombstones: false, removedTombstones: true).tombstoneOffset == -1)
    }

    /// The first half of the partition is replaced by one row. One fence covers all rows from before.
    private func halved(_ purpose: Replacement.Purpose) throws -> PartitionState {
        var (leader, key) = try filled(10)
        leader.broker.seal(through: leader.broker.appliedIndex)
        var partition = try state(leader, key)
        let row = ProduceItem(key: key, baseOffset: 0, recordCount: 10, position: 9, length: 70, maxTimestamp: 5)
        let part = Replacement.Part(
            key: key, generation: 0, baseOffset: 0, nextOffset: 10, rowCount: 1, storedIndex: 3, purpose: purpose)
        #expect(partition.replace(part, [row], index: leader.broker.appliedIndex + 1) == nil)
        return partition
    }

    /// The fence begins before its run. A search must not find the replaced records.
    @Test func aSearchByTimeFindsNoReplacedRecords() throws {
        let partition = try halved(.move)
        guard case .sealed(let place) = partition.search(reaching: 1_000, from: 0) else {
            throw TestError("nothing is that old")
        }
        #expect(place.offset == 10)
    }

    @Test func anAbandonedCompactionCountsAsBegun() throws {
        #expect(try halved(.move).cleaning == CleaningState())
        let begun = try halved(.cleaning).cleaning
        #expect(begun.begun == 10 && begun.through == 0)
        let end = Replacement.Cleaning(through: 10, time: 3, hasTombstones: false, removedTombstones: false)
        let over = try halved(.endOfCleaning(end)).cleaning
        #expect(over.begun == 10 && over.through == 10)
    }

    /// The bytes after the beginning of an open transaction do not make a partition due again.
    @Test func recordsThatCannotBeCompactedYetAreNotDue() throws {
        var (leader, key) = try filled(3)
        let configs = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0"), ("segment.ms", "10000")].map {
            ConfigChange(name: $0.0, value: $0.1)
        }
        let result = try leader.run(.transactions(.initialize(name: "x", timeoutMilliseconds: 1, expected: nil)))
        guard case .producer(let producer) = result else { throw TestError("\(result)") }
        try leader.run(.transactions(.add(name: "x", producer: producer, partitions: [key], group: nil)))
        _ = leader.admit(batch("t", count: 50, producer: producer, sequence: 0, isTransactional: true), key)
        leader.seal()
        try leader.apply()
        _ = leader.propose(.topics(.configure(topic: key.topic, changes: configs, replacesAll: false)))
        try leader.confirmTime()
        leader.broker.seal(through: leader.broker.appliedIndex)
        let plan = try #require(leader.broker.cleaning(of: key, at: 1_000_000))
        #expect(plan.end == 6 && plan.dirtyFrom == 0)
        let row = ProduceItem(key: key, baseOffset: 0, recordCount: 6, position: 9, length: 70, maxTimestamp: 5)
        let part = Replacement.Part(
            key: key, generation: 0, baseOffset: 0, nextOffset: 6, rowCount: 1, storedIndex: 3,
            purpose: .endOfCleaning(.init(through: 6, time: 3, hasTombstones: false, removedTombstones: false)))
        let slot = try #require(leader.broker.directory.slot(key.topic))
        let refusal = leader.broker.state.directory.topics[slot].partitions[0].replace(part, [row], index: 99)
        #expect(refusal == nil && leader.broker.cleaning(of: key, at: 1_000_000) == nil)
    }

    /// Delete markers may go, but less of the partition can be compacted than the last time. The end of the last
    /// compaction may lie in a gap by now, so this one waits.
    @Test func noCompactionEndsBeforeTheLastOne() throws {
        var leader = Leader()
        leader.trustClock()
        let key = PartitionKey(topic: try leader.createTopic("t"), partition: 0)
        let time = leader.clock
        for number in 0..<10 {
            _ = leader.admit(batch("m", count: 2, timestamp: number < 2 ? time : time + 1_000_000), key)
            leader.seal()
        }
        try leader.apply()
        leader.clock += 3_000
        func configure(_ settings: [(ByteString, ByteString)]) throws {
            let changes = settings.map { ConfigChange(name: $0.0, value: $0.1) }
            _ = leader.propose(.topics(.configure(topic: key.topic, changes: changes, replacesAll: false)))
            try leader.apply()
        }
        try configure([("cleanup.policy", "compact"), ("delete.retention.ms", "0"), ("segment.ms", "10000")])
        let cleaning = Replacement.Cleaning(through: 8, time: 3, hasTombstones: true, removedTombstones: false)
        _ = try leader.move(key, items: 2)
        try leader.apply()
        _ = try leader.move(key, run: 1, items: 2, cleaning: cleaning)
        try leader.apply()
        #expect(leader.broker.cleaning(of: key, at: time + 500_000)?.end == 20)
        try configure([("min.compaction.lag.ms", "5000")])
        #expect(leader.broker.cleaning(of: key, at: time + 500_000) == nil)
        #expect(leader.broker.cleaning(of: key, at: time + 2_000_000)?.end == 20)
    }

    /// The newest records end by time or by the bytes that follow them, like Kafka's active segment.
    @Test func theNewestRecordsAreNotCompacted() throws {
        var leader = Leader()
        leader.trustClock()
        let key = PartitionKey(topic: try leader.createTopic("t"), partition: 0)
        let start = leader.clock
        for _ in 0..<10 {
            _ = leader.admit(batch("m", count: 2, timestamp: start + 1_000_000), key)
            leader.seal()
            leader.clock += 5_000
        }
        try leader.apply()
        func end(_ settings: [(ByteString, ByteString)]) throws -> Int64? {
            let all = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")] + settings
            let changes = all.map { ConfigChange(name: $0.0, value: $0.1) }
            _ = leader.propose(.topics(.configure(topic: key.topic, changes: changes, replacesAll: true)))
            try leader.apply()
            return leader.broker.cleaning(of: key, at: start + 50_000)?.end
        }
        // There are two offsets every five seconds. Timestamps of producers do not count.
        #expect(try end([("segment.ms", "10000")]) == 18)
        #expect(try end([("segment.ms", "30000")]) == 10)
        #expect(try end([("segment.ms", "30000"), ("max.compaction.lag.ms", "20000")]) == 14)
        #expect(try end([]) == nil, "the default is a week, as in Kafka")
        let size = Int64(batch("m", count: 2).count)
        let filled: [(ByteString, ByteString)] = [("segment.ms", "604800000"), ("segment.bytes", "\(size * 2)")]
        #expect(try end(filled) == 16)
        #expect(try end(filled + [("min.compaction.lag.ms", "1")]) == nil)
    }

    @Test func rowsThatDoNotSpanTheirPartAreNotDecoded() throws {
        let key = PartitionKey(topic: 1, partition: 2)
        func part(_ base: Int64, _ next: Int64, rows: UInt32) -> Replacement.Part {
            Replacement.Part(
                key: key, generation: 3, baseOffset: base, nextOffset: next, rowCount: rows, storedIndex: 4,
                purpose: .cleaning)
        }
        let rows = [
            ProduceItem(key: key, baseOffset: 5, recordCount: 2, position: 0, length: 70, maxTimestamp: 1),
            ProduceItem(key: key, baseOffset: 7, recordCount: 3, position: 70, length: 70, maxTimestamp: 1),
        ]
        func decodes(_ parts: [Replacement.Part]) -> Bool {
            let replacement = Replacement(parts: parts, rows: rows)
            do {
                return try Command.decode(replacement.encode()) == .records(.replace(replacement))
            } catch {
                return false
            }
        }
        #expect(decodes([part(5, 10, rows: 2)]))
        #expect(decodes([part(5, 7, rows: 1), part(7, 10, rows: 1)]))
        #expect(!decodes([part(5, 9, rows: 2)]) && !decodes([part(4, 10, rows: 2)]))
        #expect(!decodes([part(5, 7, rows: 1)]) && !decodes([part(5, 10, rows: 3)]) && !decodes([]))
    }
}
