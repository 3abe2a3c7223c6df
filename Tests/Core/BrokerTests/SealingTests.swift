import HoldfastBytes
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker

/// Compares a broker whose rows go to index files with one that keeps all rows in memory.
struct SealingTests {
    /// A broker whose log is cut into segments at random, with the index file of each sealed segment.
    private struct Sealed {
        var broker = Broker()
        var entries: [LogEntry] = []
        var segmentStart = 1
        var files: [(first: UInt64, last: UInt64, bytes: ByteSlice)] = []
        var random: SplitMix64

        mutating func apply(_ entry: LogEntry, segmentEntries: Int) throws {
            _ = try broker.apply(
                index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload)
            entries.append(entry)
            if entries.count - segmentStart >= segmentEntries { try roll(entry.index) }
        }

        /// Ends the segment. Its rows leave memory now or together with the next one's.
        private mutating func roll(_ last: UInt64) throws {
            let first = files.last.map { $0.last + 1 } ?? 1
            var rows = SegmentOffsetIndex(first: first, last: last, chain: last &* 77)
            for entry in entries where entry.index >= first {
                try rows.add(index: entry.index, payload: entry.payload)
            }
            files.append((first, last, ByteSlice.joined(OffsetIndexFile.encode(rows))))
            segmentStart = entries.count
            if random.below(3) > 0 { broker.seal(through: last) }
        }

        /// Indexes the segment that is being written to.
        mutating func indexOpenSegment() throws {
            if let last = entries.last?.index, files.last.map({ $0.last < last }) ?? true { try roll(last) }
        }

        /// Searches as `Node` does: from the segment with the fence's last entry back, until one has the offset.
        func rows(_ key: PartitionKey, at place: SealedIndexLocation) throws -> OffsetIndex {
            for file in files.reversed() where file.last >= place.index && file.first <= place.lastIndex {
                let slices = try lookUp(key, file.bytes, first: file.first, last: file.last)
                if let rows = slices.offsetIndex(holding: place.offset) { return rows }
            }
            throw TestError("no rows for \(place) of \(key)")
        }

        func locate(_ key: PartitionKey, _ offset: Int64, maximumBytes: Int) throws -> (LocateResult, [StoredRange]) {
            var ranges: [StoredRange] = []
            let result = broker.locate(key, from: offset, maximumBytes: maximumBytes, into: &ranges)
            guard case .sealed(let place) = result else {
                return (result == .foundPart ? .found : result, ranges)
            }
            try rows(key, at: place).locate(from: offset, maximumBytes: maximumBytes, into: &ranges)
            return (.found, ranges)
        }

        func search(_ key: PartitionKey, reaching timestamp: Int64) throws -> StoredRange? {
            var offset: Int64 = 0
            while true {
                switch broker.partition(key)?.search(reaching: timestamp, from: offset) {
                case .found(let range): return range
                case .some(.none), .remote, nil: return nil
                case .sealed(let place):
                    let rows = try rows(key, at: place)
                    if let range = rows.range(reaching: timestamp, from: place.offset) { return range }
                    #expect(rows.endOffset > offset)
                    offset = rows.endOffset
                }
            }
        }
    }

    private static func lookUp(
        _ key: PartitionKey, _ bytes: ByteSlice, first: UInt64, last: UInt64
    ) throws -> OffsetIndexSlices {
        let header = bytes.slice(0, min(bytes.count, OffsetIndexFile.headerSize))
        guard let length = OffsetIndexFile.headLength(header, first: first, last: last, chain: last &* 77),
            length <= bytes.count, OffsetIndexFile.isIntact(head: bytes.slice(0, length)),
            let extents = OffsetIndexFile.extents(
                of: key, head: bytes.slice(0, length), size: UInt64(bytes.count))
        else { throw TestError("head") }
        return OffsetIndexSlices(
            try extents.map { extent in
                let (start, count) = (Int(extent.offset), extent.byteCount)
                guard start <= bytes.count, count <= bytes.count - start,
                    let rows = OffsetIndexFile.decode(bytes.slice(start, count), at: extent)
                else { throw TestError("rows") }
                return rows
            })
    }

    private func partitions(_ broker: Broker) -> [(key: PartitionKey, state: PartitionState)] {
        broker.topics.flatMap { topic in
            topic.partitions.enumerated().map {
                (PartitionKey(topic: topic.number, partition: UInt32($0.offset)), $0.element)
            }
        }
    }

    private func compare(_ plain: Broker, _ sealed: Sealed, _ random: inout SplitMix64) throws -> Int {
        var lookups = 0
        for (key, state) in partitions(plain) {
            let mine = try #require(sealed.broker.partition(key))
            #expect(mine.endOffset == state.endOffset && mine.logStartOffset == state.logStartOffset)
            #expect(mine.byteCount >= state.byteCount)
            if let lowest = state.lowestLiveIndex {
                let kept = try #require(mine.lowestLiveIndex)
                #expect(kept <= lowest)
            }
            for offset in max(state.logStartOffset - 1, 0)...state.endOffset + 1 {
                let bytes = [0, 200, 100_000][random.below(3)]
                var expected: [StoredRange] = []
                let result = plain.locate(key, from: offset, maximumBytes: bytes, into: &expected)
                let (found, ranges) = try sealed.locate(key, offset, maximumBytes: bytes)
                #expect(found == (result == .foundPart ? .found : result))
                // The rows of one segment may end early. The ranges that are there must be equal.
                #expect(ranges.isEmpty == expected.isEmpty && ranges.count <= expected.count)
                for (one, other) in zip(ranges, expected) { #expect(one == other) }
                lookups += 1
            }
            for step in Int64(0)..<20 {
                let timestamp = (state.maxTimestamp() ?? 0) - step * step * 40 + 5
                let expected = plain.partition(key)?.search(reaching: timestamp, from: 0)
                let found = try sealed.search(key, reaching: timestamp)
                #expect(found.map { .found($0) } ?? TimeSearch.none == expected)
            }
        }
        return lookups
    }

    @Test(.slow) func sealingDoesNotChangeAnswers() throws {
        var lookups = 0
        var checkpoints = 0
        var moved = 0
        for seed in UInt64(30)..<38 {
            let log = try RandomLog(seed: seed, steps: 400)
            var random = SplitMix64(seed: seed)
            var plain = Broker()
            var sealed = Sealed(random: SplitMix64(seed: seed + 1))
            for (number, entry) in log.entries.enumerated() {
                _ = try plain.apply(
                    index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload)
                try sealed.apply(entry, segmentEntries: 5 + Int(seed % 4) * 10)
                #expect(plain.digest() == sealed.broker.digest(), "seed \(seed), entry \(entry.index)")
                if number % 100 == 99 {
                    lookups += try compare(plain, sealed, &random)
                    // Continues from its own snapshot.
                    sealed.broker = try Broker(snapshot: .joined(sealed.broker.encodeSnapshot()))
                }
            }
            checkpoints += sealed.broker.indexSize.checkpoints
            moved += partitions(plain).reduce(0) { $0 + $1.state.moved.count }
            lookups += try compare(plain, sealed, &random)
            // Continues on a node that cuts its log into other segments.
            var other = Sealed(random: SplitMix64(seed: seed + 2))
            for entry in log.entries { try other.apply(entry, segmentEntries: 7) }
            try other.indexOpenSegment()
            other.broker = sealed.broker
            lookups += try compare(plain, other, &random)
        }
        #expect(lookups > 3_000 && checkpoints > 100 && moved > 5, "\(lookups) \(checkpoints) \(moved)")
    }

    @Test(.slow) func memoryHasUnsealedRowsAndOneFencePerSegment() throws {
        var leader = Leader()
        let topic = try leader.createTopic("t", partitions: 3)
        var sealedThrough: UInt64 = 0
        for number in 0..<3_000 {
            _ = leader.admit(batch("m\(number)"), PartitionKey(topic: topic, partition: UInt32(number % 3)))
            leader.seal()
            try leader.apply()
            if number % 300 == 299 {
                leader.broker.seal(through: leader.broker.appliedIndex)
                sealedThrough = leader.broker.appliedIndex
                #expect(leader.broker.indexSize.rows == 0)
            }
            #expect(leader.broker.indexSize.rows <= 300)
        }
        #expect(leader.broker.indexSize.checkpoints == 30)
        #expect(MemoryLayout<IndexCheckpoint>.stride == 48)
        #expect(leader.broker.directory.unsealed.isEmpty && leader.broker.lowestUnsealedIndex == nil)
        #expect(leader.broker.lowestLiveIndex.map { $0 < 10 } == true)
        // Deletes whole fences.
        try leader.run(.records(.delete(PartitionKey(topic: topic, partition: 0), before: 950)))
        try leader.run(.records(.delete(PartitionKey(topic: topic, partition: 1), before: -1)))
        #expect(leader.broker.indexSize.checkpoints == 1 + 0 + 10)
        try leader.run(.topics(.delete(topic)))
        #expect(leader.broker.indexSize.checkpoints == 0)
        #expect(sealedThrough > 0)
    }

    /// A damaged file gives the right rows or none.
    @Test func everyDamagedByteIsFound() throws {
        var rows = SegmentOffsetIndex(first: 1, last: 9, chain: 9 &* 77)
        var leader = Leader()
        let topic = try leader.createTopic("t", partitions: 3)
        for number in 0..<7 {
            _ = leader.admit(batch("m\(number)"), PartitionKey(topic: topic, partition: UInt32(number % 3)))
            leader.seal()
        }
        try leader.apply()
        for entry in leader.applied { try rows.add(index: entry.index, payload: entry.payload) }
        let bytes = ByteSlice.joined(OffsetIndexFile.encode(rows)).array
        let keys = (0..<4).map { PartitionKey(topic: topic, partition: UInt32($0)) }
        func read(_ bytes: [UInt8], _ key: PartitionKey) -> [PartitionIndex.Item]? {
            do {
                let found = try Self.lookUp(key, ByteSlice(bytes), first: 1, last: 9)
                return found.slices.flatMap { $0.index.chunks.flatMap(\.items) }
            } catch {
                return nil
            }
        }
        let right = keys.map { read(bytes, $0) }
        #expect(right.map { $0?.count } == [3, 2, 2, 0])
        var refused = 0
        for position in bytes.indices {
            var damaged = bytes
            damaged[position] ^= UInt8(1 << (position % 8))
            for (key, rows) in zip(keys, right) {
                let found = read(damaged, key)
                #expect(found == nil || found == rows, "byte \(position)")
                if found == nil { refused += 1 }
            }
        }
        #expect(refused > bytes.count)
        for count in bytes.indices {
            for (key, rows) in zip(keys, right) {
                let found = read(Array(bytes[..<count]), key)
                #expect(found == nil || found == rows)
            }
        }
    }
    /// A file with a right checksum but a wrong count must not make a reader allocate.
    @Test func moreRowsThanTheFileCanHaveAreRefused() throws {
        let key = PartitionKey(topic: 0, partition: 0)
        func extents(rowCounts: [UInt32], size: UInt64) -> Int? {
            var head = ByteWriter()
            head.bytes(ByteSlice([UInt8](repeating: 0, count: OffsetIndexFile.headerSize)))
            for count in rowCounts {
                for field in [key.topic, key.partition, 0, count, 0, 9, 0, 0] { head.uint32(field) }
            }
            return OffsetIndexFile.extents(of: key, head: head.finish(), size: size)?.count
        }
        #expect(extents(rowCounts: [2], size: 40 + 32 + 72) == 1)
        #expect(extents(rowCounts: [2], size: 40 + 32 + 71) == nil)
        #expect(extents(rowCounts: [.max], size: 1 << 20) == nil)
        // Either would fit alone.
        #expect(extents(rowCounts: [2, 1], size: 40 + 64 + 108) == 2)
        #expect(extents(rowCounts: [2, 2], size: 40 + 64 + 108) == nil)
    }

    @Test func aSearchReadsFewSlotsAndNoticesDamageInThem() throws {
        let keys = (0..<200).map { PartitionKey(topic: 1, partition: 1 + 2 * $0) }
        var rows = SegmentOffsetIndex(first: 1, last: 1, chain: 77)
        try rows.add(index: 1, payload: DamagedCommand.filling(keys.map { PartitionOffsets($0, 0..<1) }))
        let file = ByteSlice.joined(OffsetIndexFile.encode(rows))
        let header = file.slice(0, OffsetIndexFile.headerSize)
        let head = file.slice(0, header.count + keys.count * OffsetIndexFile.slotSize)
        let size = UInt64(file.count)
        for number in 0...400 {
            let key = PartitionKey(topic: 1, partition: UInt32(number))
            var readBytes = 0
            let found = OffsetIndexFile.search(for: key, header: header, size: size) { offset, count in
                readBytes += count
                return file.slice(Int(offset), count)
            }
            #expect(found?.count == number % 2 && found == OffsetIndexFile.extents(of: key, head: head, size: size))
            #expect(readBytes <= 10 * OffsetIndexFile.slotSize)
            let damaged = OffsetIndexFile.search(for: key, header: header, size: size) { offset, count in
                var slot = file.slice(Int(offset), count).array
                slot[number % count] ^= 1
                return ByteSlice(slot)
            }
            #expect(damaged == nil)
        }
    }
}
