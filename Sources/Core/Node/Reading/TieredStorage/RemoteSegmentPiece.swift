import HoldfastBroker
import HoldfastBytes

/// The part of a remote segment that one GET downloads: its index, or a block of its rows. A row is a few adjacent
/// batches with one checksum (`RemoteSegmentIndex.Row`). A search downloads a block of a single row.
struct RemoteSegmentPiece: Hashable, Sendable {
    let key: PartitionKey
    let segment: RemoteSegment
    /// Positions in the object, in bytes.
    let extent: Range<Int>

    var isIndex: Bool { extent.lowerBound == segment.byteCount }
}

extension RemoteSegmentPiece {
    init(indexOf segment: RemoteSegment, _ key: PartitionKey) {
        self.init(key: key, segment: segment, extent: segment.byteCount..<segment.objectByteCount)
    }
}

/// The index of a remote segment in memory. It divides the segment into blocks.
///
/// Object stores keep an object in chunks, and SeaweedFS takes three times as long for ranges that are not aligned with
/// them. So a block ends at a multiple of `blockBytes`, even in the middle of a row. For example, with 1,000-byte
/// blocks, the row at 900..<1,100 belongs to the second block. That block copies 900..<1,000 from the first one, and
/// its own GET starts at 1,000. If `blockBytes` has been reduced, each block ends with its last row instead.
final class CachedRemoteSegmentIndex {
    let piece: RemoteSegmentPiece
    let index: RemoteSegmentIndex
    /// A block has the rows that end between two multiples of this size, in bytes.
    var blockBytes: Int
    private let fullBlockBytes: Int
    /// Number of its blocks that are cached or wanted. They are useless without the index, so it stays for them.
    var blockCount = 0

    init(_ piece: RemoteSegmentPiece, _ index: RemoteSegmentIndex, blockBytes: Int) {
        self.piece = piece
        self.index = index
        self.blockBytes = max(blockBytes, 1)
        fullBlockBytes = self.blockBytes
    }

    /// Divides the remote segment anew, unless some of its blocks are in use. A damaged segment keeps a block for each
    /// row.
    func resizeBlocks(to size: Int) {
        if blockCount == 0, blockBytes > 1 { blockBytes = size }
    }

    /// The block with `offset`, which must be in the remote segment.
    func block(holding offset: Int64) -> (piece: RemoteSegmentPiece, rows: ArraySlice<RemoteSegmentIndex.Row>) {
        let all = index.rows
        let number = (all[index.rows(from: offset).startIndex].end - 1) / blockBytes
        let first = all.lowerBound { ($0.end - 1) / blockBytes < number }
        let end = all.lowerBound { ($0.end - 1) / blockBytes <= number }
        let limit = blockBytes < fullBlockBytes ? all[end - 1].end : (number + 1) * blockBytes
        let extent = all[first].position..<min(limit, piece.segment.byteCount)
        return (RemoteSegmentPiece(key: piece.key, segment: piece.segment, extent: extent), all[first..<end])
    }

    /// The block of only the row with `offset`, which must be in the remote segment.
    func row(holding offset: Int64) -> RemoteSegmentPiece {
        let row = index.rows[index.rows(from: offset).startIndex]
        return RemoteSegmentPiece(key: piece.key, segment: piece.segment, extent: row.position..<row.end)
    }

    /// The rows that `block` has completely; at least one.
    func rows(of block: RemoteSegmentPiece) -> ArraySlice<RemoteSegmentIndex.Row> {
        let all = index.rows
        let first = all.lowerBound { $0.position < block.extent.lowerBound }
        return all[first..<all.lowerBound { $0.end <= block.extent.upperBound }]
    }

    /// The block whose last bytes are the first ones of `next`; nil if there is none.
    func block(leadingInto next: RemoteSegmentPiece) -> RemoteSegmentPiece? {
        guard let first = rows(of: next).first, first.position > 0 else { return nil }
        let before = block(holding: first.baseOffset - 1).piece
        return before.extent.upperBound > first.position && before.extent.upperBound < first.end ? before : nil
    }
}

/// The bytes of a block, as they have arrived.
struct BlockBytes: Sendable {
    /// The start of the first row, if it was downloaded with the previous block; otherwise empty.
    let head: ByteSlice
    let body: ByteSlice

    var count: Int { head.count + body.count }

    /// The bytes at these positions in the block. They are a copy if some are in `head`.
    func slice(_ range: Range<Int>) -> ByteSlice {
        if range.lowerBound >= head.count { return body.slice(range.lowerBound - head.count, range.count) }
        let headLength = min(range.upperBound, head.count) - range.lowerBound
        var writer = ByteWriter(capacity: range.count)
        writer.bytes(head.slice(range.lowerBound, headLength))
        writer.bytes(body.slice(0, range.count - headLength))
        return writer.finish()
    }

    /// Whether these are the bytes of `piece`, with all its `rows` undamaged.
    func areIntact(_ rows: ArraySlice<RemoteSegmentIndex.Row>, of piece: RemoteSegmentPiece) -> Bool {
        let start = piece.extent.lowerBound
        return count == piece.extent.count
            && rows.allSatisfy { $0.matches(slice($0.position - start..<$0.end - start)) }
    }
}
