import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// A stored batch, decompressed, with the position of each record. Any of its records can be sent without the others.
///
/// A batch that cannot be decoded becomes one `StoredBatch.placeholder` at its last offset.
final class IndexedBatch: Sendable {
    /// Offsets of the batch, and of the gap before it.
    let offsets: Range<Int64>
    /// Header of the stored batch.
    let header: RecordBatchHeader
    let isPlaceholder: Bool
    /// The stored batch, if its compression saves any bytes.
    let compressed: ByteSlice?
    /// Encoded header to which the records in `body` refer.
    private let head: ByteSlice
    private let body: ByteSlice
    /// For each record: its distance from the base offset, and its end in `body`.
    private let index: [(delta: Int32, end: UInt32)]

    /// Decodes a batch. The result has its own memory, because a slice would keep a whole log entry.
    init(_ source: StoredBatch, offsets: Range<Int64>) {
        let stored = source.bytes
        let header = source.header
        var index: [(delta: Int32, end: UInt32)] = []
        var batch = stored
        var body = ByteSlice.empty
        var isPlaceholder = false
        do {
            if !header.isControl, header.recordCount > 0 {
                var records = try source.records()
                body = records.body.detached()
                records.maximumHeaderBytes = 0
                while let record = try records.next() {
                    index.append((Int32(record.offset - header.baseOffset), UInt32(records.extent.upperBound)))
                }
            }
        } catch {
            var builder = RecordBatchBuilder(capacity: stored.count + 256)
            let record = source.placeholder(at: header.lastOffset)
            builder.append(key: record.key, value: record.value, headers: record.headers, timestamp: record.timestamp)
            batch = builder.finish()
            isPlaceholder = true
            RecordBatch.assign(baseOffset: header.lastOffset, leaderEpoch: header.partitionLeaderEpoch, in: batch)
            body = batch.dropFirst(RecordBatchHeader.size)
            index = [(header.lastOffsetDelta, UInt32(body.count))]
        }
        compressed = !isPlaceholder && stored.count < RecordBatchHeader.size + body.count ? stored.detached() : nil
        self.offsets = offsets
        self.header = header
        self.isPlaceholder = isPlaceholder
        head = batch.slice(0, RecordBatchHeader.size).detached()
        self.body = body
        self.index = index
    }

    var count: Int { index.count }
    var memoryBytes: Int { 512 + body.count + (compressed?.count ?? 0) + 8 * index.capacity }

    /// Position of the first record at or after `offset`; `count` if there is none.
    func position(from offset: Int64) -> Int { index.lowerBound { header.baseOffset + Int64($0.delta) < offset } }

    /// Offset of a record; the end of the batch for the position `count`.
    func offset(at position: Int) -> Int64 {
        position < count ? header.baseOffset + Int64(index[position].delta) : offsets.upperBound
    }

    func size(of positions: Range<Int>) -> Int { start(of: positions.upperBound) - start(of: positions.lowerBound) }
    private func start(of position: Int) -> Int { position == 0 ? 0 : Int(index[position - 1].end) }
    private func bytes(of positions: Range<Int>) -> ByteSlice {
        body.slice(start(of: positions.lowerBound), size(of: positions))
    }

    /// Decodes a record; nil if its headers are malformed or too large. With `ofAnySize`, only their number is limited.
    func record(at position: Int, ofAnySize: Bool = false) -> Record? {
        do {
            var records = RecordIterator(header: try RecordBatchHeader(head), body: bytes(of: position..<position + 1))
            if ofAnySize { return try records.nextWithAllHeaders() }
            records.maximumHeaderBytes = StoredBatch.maximumHeaderBytes
            let record = try records.next()
            return records.headerBytes <= StoredBatch.maximumHeaderBytes ? record : nil
        } catch {
            return nil
        }
    }

    /// Makes an uncompressed batch with the records at these ascending positions. They keep their offsets.
    func excerpt(_ parts: [Range<Int>]) -> ByteSlice {
        var records = bytes(of: parts[0])
        if parts.count > 1 {
            var writer = ByteWriter(capacity: parts.reduce(0) { $0 + size(of: $1) })
            for part in parts { writer.bytes(bytes(of: part)) }
            records = writer.finish()
        }
        let count = Int32(parts.reduce(0) { $0 + $1.count })
        return RecordBatch.changing(head, body: records, .none, recordCount: count, maxTimestamp: header.maxTimestamp)
    }
}
