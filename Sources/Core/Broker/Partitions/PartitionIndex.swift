import HoldfastBytes

/// Offset index of a partition: maps offsets to the locations of batches in the log. Each row (`Item`) covers adjacent
/// batches. The index is in memory only for the newest log segments; each older segment has an `IndexCheckpoint`
/// instead. Rows are kept in chunks, so that copy-on-write copies only one chunk.
package struct PartitionIndex: Sendable {
    /// Row of the index: location of adjacent batches in a log entry. Their offsets end where the next row begins.
    struct Item: Hashable, Sendable {
        var index: UInt64
        var baseOffset: Int64
        var maxTimestamp: Int64
        var position: UInt32
        var length: UInt32
        /// See `ProduceItem.shareCount`. Index files keep only whether it is above 0.
        var shareCount: UInt16 = 0
        /// See `ProduceItem.headerChecksum`.
        var headerChecksum: UInt32 = 0

        var isShared: Bool { shareCount > 0 }

        /// Bytes of `length` that are not charged to this queue, because other queues share the batch; at least 1 if
        /// there are any. Each of 4 queues is charged a quarter of the batch, plus its own `ProduceItem`: for a small
        /// batch, these items may be most of the log entry.
        var savedBytes: Int64 {
            guard shareCount > 1 else { return 0 }
            return max(Int64(length) - Int64(length) / Int64(shareCount) - Int64(ProduceItem.encodedSize), 1)
        }
    }

    struct Chunk: Sendable {
        var items: [Item]
        var maxTimestamp: Int64
    }

    /// Adjacent batches share an index row up to this total size, in bytes. A larger size would make fetches read more
    /// than they need. A smaller size would make the index larger.
    package static let mergedBytes = 128 << 10
    static let chunkItems = 512

    /// Checkpoints for old log segments, sorted by offset. Their batches come before those of the rows in `chunks`.
    var checkpoints: [IndexCheckpoint] = []
    var chunks: [Chunk] = []
    var itemCount = 0
    /// Size of all batches, in bytes. Deleted batches still count if their `IndexCheckpoint` also covers live batches.
    var byteCount: Int64 = 0

    var first: Item? { chunks.first?.items.first }
    /// Log index of the entry with the first batch; nil if the index is empty.
    var lowestIndex: UInt64? { checkpoints.first?.index ?? first?.index }
    var isEmpty: Bool { chunks.isEmpty && checkpoints.isEmpty }
    var last: Item? { chunks.last?.items.last }

    /// Adds a row. If `merges` is true, the new row may be merged into the last row. Batches of one row are always read
    /// together. So `merges` is false for transactional batches, which read-committed consumers may not read yet.
    mutating func append(_ item: Item, merges: Bool = true) {
        byteCount += Int64(item.length)
        guard let lastChunk = chunks.indices.last, let last = chunks[lastChunk].items.last else { return add(item) }
        let lastItem = chunks[lastChunk].items.count - 1
        guard last.baseOffset < item.baseOffset && last.index <= item.index else {
            fatalError("PartitionIndex: \(last), \(item)")
        }
        let length = Int(last.length) + Int(item.length)
        if merges, last.index == item.index, Int(last.position) + Int(last.length) == Int(item.position),
            length <= Self.mergedBytes, !last.isShared, !item.isShared
        {
            chunks[lastChunk].items[lastItem].length = UInt32(length)
            chunks[lastChunk].items[lastItem].headerChecksum &+= item.headerChecksum
            chunks[lastChunk].items[lastItem].maxTimestamp = max(last.maxTimestamp, item.maxTimestamp)
            chunks[lastChunk].maxTimestamp = max(chunks[lastChunk].maxTimestamp, item.maxTimestamp)
            return
        }
        add(item)
    }

    /// Adds a row from a snapshot or an index file, without merging it into the last row.
    mutating func restore(_ item: Item) {
        byteCount += Int64(item.length)
        add(item)
    }

    private mutating func add(_ item: Item) {
        itemCount += 1
        guard let last = chunks.indices.last, chunks[last].items.count < Self.chunkItems else {
            chunks.append(Chunk(items: [item], maxTimestamp: item.maxTimestamp))
            return
        }
        chunks[last].items.append(item)
        chunks[last].maxTimestamp = max(chunks[last].maxTimestamp, item.maxTimestamp)
    }

    /// Removes rows and checkpoints that have no records from `offset` on. `end` is the offset after the last record.
    mutating func trim(before offset: Int64, end: Int64) {
        if offset >= end {
            self = PartitionIndex()
            return
        }
        trimCheckpoints(before: offset, end: end)
        let keepChunk = chunks.lowerBound { $0.items[0].baseOffset <= offset } - 1
        if keepChunk < 0 { return }
        for chunk in chunks[..<keepChunk] { forget(chunk.items) }
        chunks.removeFirst(keepChunk)
        let keepItem = chunks[0].items.lowerBound { $0.baseOffset <= offset } - 1
        if keepItem == 0 { return }
        forget(Array(chunks[0].items[..<keepItem]))
        chunks[0].items.removeFirst(keepItem)
        chunks[0].maxTimestamp = chunks[0].items.reduce(Int64.min) { max($0, $1.maxTimestamp) }
    }

    private mutating func forget(_ items: [Item]) {
        itemCount -= items.count
        for item in items { byteCount -= Int64(item.length) }
    }

    /// Finds batches like `Broker.locate`. The row for `offset` must be in memory. `end` is the index's end offset.
    func locate(
        from offset: Int64, before limit: Int64, end: Int64, maximumBytes: Int, into ranges: inout [StoredRange]
    ) {
        var cursor = cursor(holding: offset)
        let firstNew = ranges.count
        var total = 0
        while let item = item(at: cursor) {
            if total > 0 && (total + Int(item.length) > maximumBytes || item.baseOffset >= limit) { return }
            total += Int(item.length)
            advance(&cursor)
            let next = self.item(at: cursor)?.baseOffset ?? end
            if ranges.count > firstNew, let last = ranges.last, last.index == item.index,
                last.position + last.length == Int(item.position), !last.isShared, !item.isShared
            {
                ranges[ranges.count - 1].length += Int(item.length)
                ranges[ranges.count - 1].nextOffset = next
                ranges[ranges.count - 1].headerChecksum &+= item.headerChecksum
                ranges[ranges.count - 1].maxTimestamp = max(last.maxTimestamp, item.maxTimestamp)
            } else {
                ranges.append(range(item, next: next))
            }
        }
    }

    /// Like `search`, but only in the part of the index that is in memory; nil if no batches are found.
    func range(reaching timestamp: Int64, from offset: Int64, end: Int64) -> StoredRange? {
        guard let first, offset < end else { return nil }
        let start = offset <= first.baseOffset ? Cursor(chunk: 0, item: 0) : cursor(holding: offset)
        for number in start.chunk..<chunks.count where chunks[number].maxTimestamp >= timestamp {
            let items = chunks[number].items
            for position in (number == start.chunk ? start.item : 0)..<items.count
            where items[position].maxTimestamp >= timestamp {
                var cursor = Cursor(chunk: number, item: position)
                advance(&cursor)
                return range(items[position], next: item(at: cursor)?.baseOffset ?? end)
            }
        }
        return nil
    }

    private struct Cursor {
        var chunk: Int
        var item: Int
    }

    private func cursor(holding offset: Int64) -> Cursor {
        let chunk = chunks.lowerBound { $0.items[0].baseOffset <= offset } - 1
        guard chunk >= 0 else { fatalError("PartitionIndex: offset \(offset) before the first item") }
        return Cursor(chunk: chunk, item: chunks[chunk].items.lowerBound { $0.baseOffset <= offset } - 1)
    }

    private func item(at cursor: Cursor) -> Item? {
        cursor.chunk < chunks.count ? chunks[cursor.chunk].items[cursor.item] : nil
    }

    private func advance(_ cursor: inout Cursor) {
        cursor.item += 1
        if cursor.item == chunks[cursor.chunk].items.count { cursor = Cursor(chunk: cursor.chunk + 1, item: 0) }
    }

    private func range(_ item: Item, next: Int64) -> StoredRange {
        StoredRange(
            index: item.index, position: Int(item.position), length: Int(item.length), baseOffset: item.baseOffset,
            nextOffset: next, maxTimestamp: item.maxTimestamp, isShared: item.isShared,
            headerChecksum: item.headerChecksum)
    }
}
