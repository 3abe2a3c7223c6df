import HoldfastBytes
import HoldfastRecords

/// Index of a `RemoteSegment`: where its batches are, and their checksums. It is the end of the remote segment's
/// object:
///
///     magic "HFPK", version u32, topic u32, partition u32, base offset i64, number of rows u32
///     for each row: next offset i64, largest timestamp i64, length u32, CRC-32C of the row's batches u32
///     length of the index u32, CRC-32C of the index before this field u32
package struct RemoteSegmentIndex: Equatable, Sendable {
    /// Adjacent whole batches, which are read and verified together.
    package struct Row: Hashable, Sendable {
        /// Position in the object, and size, in bytes.
        package let position: Int
        package let length: Int
        /// The row covers the offsets `baseOffset ..< nextOffset`. The first batch of a remote segment may begin
        /// earlier.
        package let baseOffset: Int64
        package let nextOffset: Int64
        package let maxTimestamp: Int64
        package let checksum: UInt32

        /// Position after the row, in bytes.
        package var end: Int { position + length }

        /// Whether `bytes` are exactly the row's batches.
        package func matches(_ bytes: ByteSlice) -> Bool { bytes.count == length && CRC32C.checksum(bytes) == checksum }
    }

    private static let magic: UInt32 = 0x4846_504B
    private static let version: UInt32 = 1
    private static let rowSize = 24
    /// Size in bytes of an index with one row.
    static let minimumSize = 28 + rowSize + 8

    package let key: PartitionKey
    /// Ascending, without gaps in offsets or positions; never empty.
    package let rows: [Row]

    init(key: PartitionKey, rows: [Row]) {
        self.key = key
        self.rows = rows
    }

    /// Decodes the `RemoteSegment.indexByteCount` bytes at the position `RemoteSegment.byteCount`. Throws unless they
    /// are the index of exactly this remote segment.
    package init(decoding bytes: ByteSlice, of segment: RemoteSegment) throws(DecodeError) {
        guard bytes.count == segment.indexByteCount else {
            throw .badValue("size of a remote segment's index", Int64(bytes.count))
        }
        try self.init(decoding: bytes)
        guard self.remoteSegment(segment.id, bytes, storedIndex: segment.storedIndex) == segment else {
            throw .badValue("rows or checksum of a remote segment", segment.baseOffset)
        }
    }

    private init(decoding bytes: ByteSlice) throws(DecodeError) {
        let end = bytes.count - 4
        guard bytes.count >= Self.minimumSize, CRC32C.checksum(bytes.slice(0, end)) == bytes.uint32(at: end),
            bytes.uint32(at: 0) == Self.magic, bytes.uint32(at: end - 4) == bytes.count
        else { throw .badValue("checksum of a remote segment's index", 0) }
        var reader = ByteReader(bytes.slice(4, end - 8))
        let version = try reader.uint32()
        guard version == Self.version else { throw .badValue("version of a remote segment", Int64(version)) }
        key = try reader.read()
        var offset = try reader.int64()
        let count = Int(try reader.uint32())
        try reader.requireElements(count, minimumSize: Self.rowSize)
        var rows: [Row] = []
        rows.reserveCapacity(count)
        for _ in 0..<count {
            let next = try reader.int64()
            let maxTimestamp = try reader.int64()
            let length = Int(try reader.uint32())
            guard next > offset, length >= RecordBatchHeader.size else {
                throw .badValue("row of a remote segment", next)
            }
            rows.append(
                Row(
                    position: rows.last?.end ?? 0, length: length, baseOffset: offset, nextOffset: next,
                    maxTimestamp: maxTimestamp, checksum: try reader.uint32()))
            offset = next
        }
        try reader.requireEnd()
        self.rows = rows
    }

    /// The remote segment that has this index, whose encoding is `bytes`; nil if it would have 4 GiB of batches.
    func remoteSegment(_ id: RemoteSegmentID, _ bytes: ByteSlice, storedIndex: UInt64) -> RemoteSegment? {
        guard let last = rows.last, let length = UInt32(exactly: last.end) else { return nil }
        return RemoteSegment(
            id: id, baseOffset: rows[0].baseOffset, endOffset: last.nextOffset,
            maxTimestamp: rows.reduce(.min) { max($0, $1.maxTimestamp) }, storedIndex: storedIndex, batchLength: length,
            indexLength: UInt32(bytes.count), indexChecksum: bytes.uint32(at: bytes.count - 4))
    }

    /// Describes the remote segment whose whole object is `object`; nil if any byte is damaged. For `storedIndex`, see
    /// `RemoteSegment`.
    package static func describe(_ object: ByteSlice, as id: RemoteSegmentID, storedIndex: UInt64)
        -> (key: PartitionKey, segment: RemoteSegment)?
    {
        guard object.count >= minimumSize else { return nil }
        let bytes = object.dropFirst(max(object.count - Int(object.uint32(at: object.count - 8)), 0))
        do throws(DecodeError) {
            let index = try RemoteSegmentIndex(decoding: bytes)
            guard let segment = index.remoteSegment(id, bytes, storedIndex: storedIndex), segment.baseOffset >= 0,
                segment.objectByteCount == object.count, areIntact(index.rows[...], in: object)
            else { return nil }
            return (index.key, segment)
        } catch {
            return nil
        }
    }

    func encoded() -> ByteSlice {
        let size = Self.minimumSize + (rows.count - 1) * Self.rowSize
        var writer = ByteWriter(capacity: size)
        writer.write(Self.magic, Self.version, key, rows[0].baseOffset, UInt32(rows.count))
        for row in rows { writer.write(row.nextOffset, row.maxTimestamp, UInt32(row.length), row.checksum) }
        writer.uint32(UInt32(size))
        writer.uint32(writer.withWrittenBytes { CRC32C.checksum($0) })
        return writer.finish()
    }

    /// Size in memory, in bytes.
    package var memoryBytes: Int { 64 + rows.count * MemoryLayout<Row>.stride }

    /// The row that covers `offset`, and all later rows. Empty if the remote segment ends before `offset`.
    package func rows(from offset: Int64) -> ArraySlice<Row> { rows[rows.lowerBound { $0.nextOffset <= offset }...] }

    /// The first row that may have a record at or after `offset` with this timestamp or a later one.
    package func row(reaching timestamp: Int64, from offset: Int64) -> Row? {
        rows(from: offset).first { $0.maxTimestamp >= timestamp }
    }

    /// Whether `bytes`, which begin with the first of `rows`, have these consecutive rows undamaged.
    package static func areIntact(_ rows: ArraySlice<Row>, in bytes: ByteSlice) -> Bool {
        guard let start = rows.first?.position else { return true }
        return rows.allSatisfy {
            $0.end - start <= bytes.count && $0.matches(bytes.slice($0.position - start, $0.length))
        }
    }
}
