import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore

/// Copies of the `ProduceTable`s of the newest applied entries. A sealed segment is indexed from these, so that it need
/// not be read again. If they do not reach back to its first entry, as after a restart, the segment is read after all.
struct AppliedTables {
    /// Maximum size of all copies, in bytes. A segment of single records of 1 KB needs about half of that.
    private static let maximumBytes: Int = 12 << 20
    private static let chunkBytes: Int = 64 << 10

    /// Finished chunks, each with the index of its last entry. A chunk has, for each entry with a table, the entry's
    /// index (u64), the table's size (u32) and the table.
    private var chunks = Deque<(last: UInt64, bytes: ByteSlice)>()
    private var chunkBytes: Int = 0
    private var writer: ByteWriter = ByteWriter()
    /// Entries that the copies cover.
    private var indexes: Range<UInt64> = 0..<0

    mutating func add(_ entry: LogEntry) {
        if entry.index != indexes.upperBound { restart(at: entry.index) }
        indexes = indexes.lowerBound..<entry.index + 1
        guard entry.kind.isCommand else { return }
        let payload = entry.payload[0]
        do {
            guard let length = try ProduceTable.prefixLength(of: payload) else { return }
            writer.uint64(entry.index)
            writer.uint32(UInt32(min(length, payload.count)))
            writer.bytes(payload.slice(0, min(length, payload.count)))
        } catch {
            return restart(at: entry.index + 1)
        }
        if writer.count >= Self.chunkBytes { finishChunk() }
        while chunkBytes > Self.maximumBytes { dropChunk() }
    }

    /// Returns chunks with the tables of the entries `first...last`, and forgets those before; nil if some are missing.
    mutating func take(first: UInt64, last: UInt64) -> [ByteSlice]? {
        finishChunk()
        let found = indexes.contains(first) && indexes.contains(last) ? chunks.map(\.bytes) : nil
        while let oldest = chunks.first, oldest.last <= last { dropChunk() }
        return found
    }

    /// Builds the offset index of `segment` from the result of `take`. Any thread can do that.
    static func offsetIndex(of segment: StoredSegment, from chunks: [ByteSlice]) throws(DecodeError)
        -> SegmentOffsetIndex
    {
        var offsetIndex = SegmentOffsetIndex(first: segment.first, last: segment.last, chain: segment.chain)
        for chunk in chunks {
            var reader = ByteReader(chunk)
            while !reader.isAtEnd {
                let index = try reader.uint64()
                let table = try reader.bytes(Int(try reader.uint32()))
                if index >= segment.first, index <= segment.last { try offsetIndex.add(index: index, payload: table) }
            }
        }
        return offsetIndex
    }

    private mutating func restart(at index: UInt64) {
        self = AppliedTables()
        indexes = index..<index
    }

    private mutating func finishChunk() {
        guard writer.count > 0 else { return }
        chunkBytes += writer.count
        chunks.append((indexes.upperBound - 1, writer.finish().detached()))
        writer = ByteWriter(capacity: Self.chunkBytes)
    }

    private mutating func dropChunk() {
        let oldest = chunks.removeFirst()
        chunkBytes -= oldest.bytes.count
        indexes = oldest.last + 1..<indexes.upperBound
    }
}
