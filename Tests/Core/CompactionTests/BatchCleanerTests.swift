import HoldfastBytes
import HoldfastCompression
import HoldfastRecords
import HoldfastTestSupport
import Testing

@testable import HoldfastCompaction

struct BatchCleanerTests {
    /// A batch with these keys and values. A record without a value is a delete marker.
    private func batch(
        _ records: [(String?, String?)], at offset: Int64, timestamp: Int64 = 1_000, producer: Int64 = -1,
        attributes: Int16 = 0
    ) -> ByteSlice {
        let batch = ByteSlice.batch(
            keyed: records, headers: [RecordHeader(name: "h", value: ByteSlice(utf8: "x"))], timestamp: timestamp,
            producer: producer, epoch: producer < 0 ? -1 : 3, sequence: producer < 0 ? -1 : 17, attributes: attributes)
        RecordBatch.assign(baseOffset: offset, leaderEpoch: 5, in: batch)
        return batch
    }

    private func rules(
        tombstonesBefore: Int64 = 0, aborted: [CleaningRules.Aborted] = [], lastOffset: Int64 = .max
    ) -> CleaningRules {
        CleaningRules(tombstonesBefore: tombstonesBefore, aborted: aborted, lastOffset: lastOffset)
    }

    private func keys(_ batches: [ByteSlice], _ rules: CleaningRules) -> KeyMap {
        let keys = KeyMap()
        for batch in batches { _ = BatchCleaner.addKeys(of: batch, in: keys, rules) }
        return keys
    }

    private func left(_ outcome: BatchCleaner.Outcome, of batch: ByteSlice) throws -> [Record] {
        switch outcome {
        case .kept: try RecordBatch.allRecords(of: batch)
        case .replaced(let smaller): try RecordBatch.allRecords(of: smaller)
        case .removed: []
        }
    }

    @Test func theLastRecordOfEachKeyIsKept() throws {
        let first = batch([("a", "1"), ("b", "1"), ("a", "2"), ("c", "1")], at: 10, producer: 9)
        let second = batch([("b", "2")], at: 14)
        var cleaner = BatchCleaner(keys([first, second], rules()), rules())
        guard case .replaced(let smaller) = cleaner.clean(first) else { throw TestError("not replaced") }
        guard case .kept = cleaner.clean(second) else { throw TestError("not kept") }
        let before = try RecordBatch.allRecords(of: first)
        #expect(try RecordBatch.allRecords(of: smaller) == [before[2], before[3]])
        try RecordBatch.validateStored(smaller)
        let (old, new) = (try RecordBatchHeader(first), try RecordBatchHeader(smaller))
        #expect(new.baseOffset == 10 && new.lastOffset == 13 && new.recordCount == 2)
        #expect(new.producerId == 9 && new.producerEpoch == 3 && new.baseSequence == 17)
        #expect(new.partitionLeaderEpoch == 5 && new.baseTimestamp == old.baseTimestamp)
        #expect(new.attributes == old.attributes && new.maxTimestamp == 1_003 && cleaner.tombstoneBytes == 0)
        // A second cleaning removes nothing more.
        guard case .kept = cleaner.clean(smaller) else { throw TestError("cleaned twice") }
    }

    @Test func theMaximumTimestampIsThatOfTheKeptRecords() throws {
        let first = batch([("a", "1"), ("b", "1")], at: 0)
        let second = batch([("b", "2")], at: 2)
        var cleaner = BatchCleaner(keys([first, second], rules()), rules())
        guard case .replaced(let smaller) = cleaner.clean(first) else { throw TestError("not replaced") }
        #expect(try RecordBatchHeader(smaller).maxTimestamp == 1_000)
    }

    @Test func expiredDeleteMarkersAreRemoved() throws {
        let first = batch([("a", "1"), ("b", "1")], at: 0)
        let second = batch([("a", nil), ("c", nil)], at: 2)
        for (limit, expected) in [(Int64(0), [Int64(1), 2, 3]), (3, [1, 3]), (4, [1])] {
            let rules = rules(tombstonesBefore: limit)
            var cleaner = BatchCleaner(keys([first, second], rules), rules)
            let found = try left(cleaner.clean(first), of: first) + left(cleaner.clean(second), of: second)
            #expect(found.map(\.offset) == expected)
            #expect((cleaner.tombstoneBytes > 0) == (limit < 4))
        }
    }

    /// The keys in an unreadable batch are unknown, so an older record of a deleted key may be among them.
    @Test func deleteMarkersAfterAnUnreadableBatchAreKept() throws {
        let plain = batch([("a", "1")], at: 0)
        let lying = RecordBatch.changing(plain, body: plain.dropFirst(61), .gzip, recordCount: 1, maxTimestamp: 1_000)
        let marker = batch([("a", nil)], at: 1)
        let rules = rules(tombstonesBefore: 9)
        var cleaner = BatchCleaner(keys([lying, marker], rules), rules)
        guard case .kept = cleaner.clean(lying), case .kept = cleaner.clean(marker) else { throw TestError("gone") }
        #expect(cleaner.hasUnreadable && cleaner.tombstoneBytes == 0)
        // The next stretch of the same partition keeps them, too.
        var next = BatchCleaner(KeyMap(), rules, hasUnreadable: cleaner.hasUnreadable)
        guard case .kept = next.clean(marker) else { throw TestError("gone") }
        var without = BatchCleaner(KeyMap(), rules)
        guard case .removed = without.clean(marker) else { throw TestError("kept") }
    }

    @Test func namesOfHeadersMayBeAnyBytes() throws {
        let good = batch([("a", "1"), ("b", "1")], at: 0)
        var body = good.dropFirst(61).array
        for position in body.indices where body[position] == UInt8(ascii: "h") { body[position] = 0xff }
        let odd = RecordBatch.changing(good, body: ByteSlice(body), .none, recordCount: 2, maxTimestamp: 1_001)
        #expect(throws: RecordError.self) { try RecordBatch.allRecords(of: odd) }
        let later = batch([("a", "2")], at: 2)
        var cleaner = BatchCleaner(keys([odd, later], rules()), rules())
        guard case .replaced(let smaller) = cleaner.clean(odd) else { throw TestError("not replaced") }
        #expect(try RecordBatchHeader(smaller).recordCount == 1 && !cleaner.hasUnreadable)
    }

    @Test func recordsWithoutAKeyAreRemoved() throws {
        let mixed = batch([(nil, "x"), ("a", "1")], at: 0)
        let keyless = batch([(nil, "x")], at: 2)
        var cleaner = BatchCleaner(keys([mixed, keyless], rules()), rules())
        #expect(try left(cleaner.clean(mixed), of: mixed).map(\.offset) == [1])
        #expect(try left(cleaner.clean(keyless), of: keyless).isEmpty)
    }

    /// An aborted record is removed, and does not replace an earlier record.
    @Test func abortedRecordsAreRemoved() throws {
        let transactional = RecordBatch.transactionalBit
        let plain = batch([("a", "1")], at: 0)
        let aborted = batch([("a", "2")], at: 1, producer: 4, attributes: transactional)
        let committed = batch([("b", "1")], at: 3, producer: 4, attributes: transactional)
        let rules = rules(aborted: [.init(producer: 4, first: 1, last: 2)])
        let abort = RecordBatch.marker(
            commits: false, producerId: 4, producerEpoch: 0, baseOffset: 2, leaderEpoch: 1, timestamp: 5)
        let commit = RecordBatch.marker(
            commits: true, producerId: 4, producerEpoch: 0, baseOffset: 4, leaderEpoch: 1, timestamp: 5)
        var cleaner = BatchCleaner(keys([plain, aborted, abort, committed, commit], rules), rules)
        #expect(try left(cleaner.clean(plain), of: plain).map(\.offset) == [0])
        #expect(try left(cleaner.clean(aborted), of: aborted).isEmpty)
        #expect(try left(cleaner.clean(committed), of: committed).map(\.offset) == [3])
        // Readers need the abort marker to know where the aborted records end. They never see the commit marker.
        guard case .kept = cleaner.clean(abort) else { throw TestError("no abort") }
        guard case .removed = cleaner.clean(commit) else { throw TestError("a commit") }
    }

    /// Kept in the last place: an expired delete marker, a record without a key, and the marker of a committed
    /// transaction.
    @Test func theLastRecordIsAlwaysKept() throws {
        let first = batch([("a", "1"), ("b", nil), ("a", nil)], at: 0)
        for (lastOffset, expected) in [(Int64(2), [Int64(2)]), (3, [])] {
            let rules = rules(tombstonesBefore: 9, lastOffset: lastOffset)
            var cleaner = BatchCleaner(keys([first], rules), rules)
            #expect(try left(cleaner.clean(first), of: first).map(\.offset) == expected)
            #expect(cleaner.tombstoneBytes == 0, "no cleaning is due for it alone")
        }
        let keyless = batch([(nil, "x")], at: 2)
        let marker = RecordBatch.marker(
            commits: true, producerId: 4, producerEpoch: 0, baseOffset: 2, leaderEpoch: 1, timestamp: 5)
        for last in [keyless, marker] {
            var cleaner = BatchCleaner(KeyMap(), rules(lastOffset: 2))
            guard case .kept = cleaner.clean(last) else { throw TestError("the last one is gone") }
            var later = BatchCleaner(KeyMap(), rules(lastOffset: 3))
            guard case .removed = later.clean(last) else { throw TestError("it is not the last any more") }
        }
    }

    @Test func readersCanGoOnAfterAnEmptyBatch() throws {
        let batch = batch([("a", "1"), ("b", "1")], at: 7, producer: 4, attributes: RecordBatch.transactionalBit)
        let empty = RecordBatch.emptied(batch)
        try RecordBatch.validateStored(empty)
        let header = try RecordBatchHeader(empty)
        #expect(empty.count == 61 && header.lastOffset == 8 && header.recordCount == 0 && header.attributes == 0)
        #expect(try RecordBatch.allRecords(of: empty).isEmpty)
        #expect(try RecordBatch.window(of: empty, from: 8, maximumBytes: 1).count == 61)
        var cleaner = BatchCleaner(KeyMap(), rules())
        guard case .removed = cleaner.clean(empty) else { throw TestError("empty") }
    }

    private func compressed(_ batch: ByteSlice, _ codec: CompressionCodec) throws -> ByteSlice {
        let header = try RecordBatchHeader(batch)
        let body = try Compression.compress(batch.dropFirst(RecordBatchHeader.size), codec)
        return RecordBatch.changing(
            batch, body: body, codec, recordCount: header.recordCount, maxTimestamp: header.maxTimestamp)
    }

    private func decompressed(_ batch: ByteSlice) throws -> ByteSlice {
        let header = try RecordBatchHeader(batch)
        let body = try Compression.decompress(
            batch.dropFirst(RecordBatchHeader.size), try #require(header.codec))
        return RecordBatch.changing(
            batch, body: body, .none, recordCount: header.recordCount, maxTimestamp: header.maxTimestamp)
    }

    @Test(arguments: [CompressionCodec.gzip, .snappy, .lz4, .zstd])
    func compressedBatchesKeepTheirCodec(_ codec: CompressionCodec) throws {
        let plain = batch([("a", "1"), ("b", "1"), ("a", "2"), ("c", nil)], at: 10)
        let first = try compressed(plain, codec)
        let second = try compressed(batch([("b", "2")], at: 14), codec)
        var cleaner = BatchCleaner(keys([first, second], rules()), rules())
        guard case .replaced(let smaller) = cleaner.clean(first) else { throw TestError("not replaced") }
        guard case .kept = cleaner.clean(second) else { throw TestError("not kept") }
        try RecordBatch.validateStored(smaller)
        #expect(try RecordBatchHeader(smaller).codec == codec && cleaner.tombstoneBytes > 0)
        let before = try RecordBatch.allRecords(of: plain)
        #expect(try RecordBatch.allRecords(of: decompressed(smaller)) == [before[2], before[3]])
        // A body that is not in the format of its codec stays as it is.
        let lying = RecordBatch.changing(
            plain, body: plain.dropFirst(61), codec, recordCount: 4, maxTimestamp: 1_003)
        guard case .kept = cleaner.clean(lying) else { throw TestError("not kept") }
    }

    /// Whatever bytes a batch has, it is kept or replaced by a valid batch.
    @Test func damagedBatchesAreKeptOrGiveAValidBatch() throws {
        let good = batch([("a", "1"), ("b", "1"), ("a", "2")], at: 0)
        let keys = keys([good], rules())
        for position in 16..<good.count {
            for bit in 0..<8 {
                var bytes = good.array
                bytes[position] ^= 1 << UInt8(bit)
                let damaged = ByteSlice(bytes)
                _ = BatchCleaner.addKeys(of: damaged, in: KeyMap(), rules())
                var cleaner = BatchCleaner(keys, rules())
                if case .replaced(let smaller) = cleaner.clean(damaged) { try RecordBatch.validateStored(smaller) }
            }
        }
    }
}
