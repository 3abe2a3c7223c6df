import HoldfastBytes
import HoldfastRecords

/// File with the offset index of a log segment (`SegmentOffsetIndex`). Numbers are big-endian:
///
///      0 magic u32 | 4 CRC-32C of bytes 8 up to the end of the slice table | 8 version u32 | 12 number of slices u32
///     16 first entry u64 | 24 last entry u64 | 32 checksum of all log entries up to the last entry u64
///     40 slice table, 32 bytes for each slice (`OffsetIndexSlices`), sorted by topic, partition and first entry:
///        topic u32, partition u32, number of its first row u32, row count u32, offset after the last row i64,
///        CRC-32C of its rows u32, CRC-32C of these 28 bytes u32 (see `slotChecksum`)
///     rows, 36 bytes each: log index u64, base offset i64, max timestamp i64, position u32, length u32,
///        header checksum u32
package enum OffsetIndexFile {
    /// Location of one slice (`OffsetIndexSlices`) in the file.
    package struct Extent: Equatable, Sendable {
        package let offset: UInt64
        package let byteCount: Int
        let checksum: UInt32
        let endOffset: Int64
    }

    static let magic: UInt32 = 0x4846_7231
    static let version: UInt32 = 1
    package static let headerSize = 40
    static let slotSize = 32
    static let rowSize = 36
    /// Bit in a row's length field that marks a batch which is shared between queues (`ProduceItem.shareCount`).
    private static let sharedBit: UInt32 = 1 << 31

    package static func encode(_ segment: SegmentOffsetIndex) -> [ByteSlice] {
        let slices = segment.sorted
        var head = ByteWriter(capacity: headerSize + slices.count * slotSize)
        head.uint32(magic)
        head.uint32(0)
        head.uint32(version)
        head.uint32(UInt32(slices.count))
        head.uint64(segment.first)
        head.uint64(segment.last)
        head.uint64(segment.chain)
        var body = SnapshotWriter(hasIndex: true)
        var firstRow: UInt32 = 0
        let header = head.withWrittenBytes { ByteSlice($0) }
        for (number, slice) in slices.enumerated() {
            let rows = encode(slice.offsetIndex.index)
            head.uint32(slice.key.topic)
            head.uint32(slice.key.partition)
            head.uint32(firstRow)
            head.uint32(UInt32(slice.offsetIndex.index.itemCount))
            head.int64(slice.offsetIndex.endOffset)
            head.uint32(CRC32C.checksum(rows))
            let slot = head.withWrittenBytes { ByteSlice($0.suffix(slotSize - 4)) }
            head.uint32(slotChecksum(slot, number: number, header: header))
            body.writer.bytes(rows)
            body.endChunkIfFull()
            firstRow += UInt32(slice.offsetIndex.index.itemCount)
        }
        head.patch(head.withWrittenBytes { CRC32C.checksum(UnsafeRawBufferPointer(rebasing: $0[8...])) }, at: 4)
        return [head.finish()] + body.finish()
    }

    /// Checksum of one slot of the slice table. It also depends on the slot's place and on the file's header.
    private static func slotChecksum(_ slot: ByteSlice, number: Int, header: ByteSlice) -> UInt32 {
        CRC32C.checksum(slot.slice(0, slotSize - 4), continuing: CRC32C.checksum(header.dropFirst(8)) ^ UInt32(number))
    }

    private static func encode(_ index: PartitionIndex) -> ByteSlice {
        var writer = ByteWriter(capacity: index.itemCount * rowSize)
        for chunk in index.chunks {
            for row in chunk.items {
                writer.uint64(row.index)
                writer.int64(row.baseOffset)
                writer.int64(row.maxTimestamp)
                writer.uint32(row.position)
                writer.uint32(row.length | (row.isShared ? sharedBit : 0))
                writer.uint32(row.headerChecksum)
            }
        }
        return writer.finish()
    }

    /// Size of the header and the slice table, in bytes. `header` has the first `headerSize` bytes of the file. Returns
    /// nil unless the header names the log entries `first ... last` and the checksum `chain`.
    package static func headLength(_ header: ByteSlice, first: UInt64, last: UInt64, chain: UInt64) -> Int? {
        guard header.count >= headerSize, header.uint32(at: 0) == magic, header.uint32(at: 8) == version,
            header.uint64(at: 16) == first, header.uint64(at: 24) == last, header.uint64(at: 32) == chain
        else { return nil }
        return headerSize + Int(header.uint32(at: 12)) * slotSize
    }

    /// Detects a file whose format version this build cannot read; returns nil for any other file. `headLength` is the
    /// size of the header and the slice table: pass these bytes to `isIntact` to rule out damage. The first 16 bytes
    /// have the same meaning in all versions.
    package static func unknownVersion(_ header: ByteSlice) -> (version: UInt32, headLength: Int)? {
        guard header.count >= headerSize, header.uint32(at: 0) == magic, header.uint32(at: 8) != version else {
            return nil
        }
        return (header.uint32(at: 8), headerSize + Int(header.uint32(at: 12)) * slotSize)
    }

    /// True if `head` has the right checksum. `head` is the file's header and slice table.
    package static func isIntact(head: ByteSlice) -> Bool {
        head.count >= headerSize && (head.count - headerSize) % slotSize == 0
            && CRC32C.checksum(head.dropFirst(8)) == head.uint32(at: 4)
    }

    /// Locations of a partition's slices in a file of `size` bytes; nil if the file is too short. `head` has the header
    /// and the slice table, which must be intact.
    package static func extents(of key: PartitionKey, head: ByteSlice, size: UInt64) -> [Extent]? {
        let keys = (0..<(head.count - headerSize) / slotSize).lazy.map { self.key(in: slot($0, of: head)) }
        let first = keys.lowerBound { $0 < key }
        return fitting((first..<keys.count).prefix { keys[$0] == key }, head: head, size: size)
    }

    /// Like `extents(of:head:size:)`, but reads only the slots that a binary search visits; nil if one is damaged.
    /// `headLength` must have accepted `header`, and the table must not be empty.
    package static func search<Failure>(
        for key: PartitionKey, header: ByteSlice, size: UInt64,
        read: (_ offset: UInt64, _ count: Int) throws(Failure) -> ByteSlice
    ) throws(Failure) -> [Extent]? {
        let count = Int(header.uint32(at: 12))
        let headLength = headerSize + count * slotSize
        var extents: [Extent] = []
        var low = 0
        var high = count
        while low < count {
            let number = low < high ? (low + high) / 2 : low
            let slot = try read(UInt64(headerSize + number * slotSize), slotSize)
            guard slot.count == slotSize, slot.uint32(at: 28) == slotChecksum(slot, number: number, header: header)
            else { return nil }
            if low < high {
                if self.key(in: slot) < key { low = number + 1 } else { high = number }
                continue
            }
            guard self.key(in: slot) == key else { break }
            extents.append(extent(in: slot, headLength: headLength))
            low += 1
        }
        return fitting(extents, headLength: headLength, size: size)
    }

    /// Locations of the slices of all partitions in a file of `size` bytes; nil if the file is too short.
    package static func extents(head: ByteSlice, size: UInt64) -> [Extent]? {
        fitting(0..<(head.count - headerSize) / slotSize, head: head, size: size)
    }

    private static func fitting(_ slots: Range<Int>, head: ByteSlice, size: UInt64) -> [Extent]? {
        let extents = slots.map { extent(in: slot($0, of: head), headLength: head.count) }
        return fitting(extents, headLength: head.count, size: size)
    }

    private static func fitting(_ extents: [Extent], headLength: Int, size: UInt64) -> [Extent]? {
        UInt64(extents.reduce(headLength) { $0 + $1.byteCount }) <= size ? extents : nil
    }

    private static func slot(_ number: Int, of head: ByteSlice) -> ByteSlice {
        head.slice(headerSize + number * slotSize, slotSize)
    }

    private static func key(in slot: ByteSlice) -> PartitionKey {
        PartitionKey(topic: slot.uint32(at: 0), partition: slot.uint32(at: 4))
    }

    private static func extent(in slot: ByteSlice, headLength: Int) -> Extent {
        Extent(
            offset: UInt64(headLength) + UInt64(slot.uint32(at: 8)) * UInt64(rowSize),
            byteCount: Int(slot.uint32(at: 12)) * rowSize, checksum: slot.uint32(at: 24), endOffset: slot.int64(at: 16))
    }

    /// Decodes the slice of the offset index that was read at `extent`; nil if the bytes are damaged.
    package static func decode(_ bytes: ByteSlice, at extent: Extent) -> OffsetIndex? {
        guard bytes.count == extent.byteCount, CRC32C.checksum(bytes) == extent.checksum else { return nil }
        var offsetIndex = OffsetIndex()
        var last: PartitionIndex.Item?
        for start in stride(from: 0, to: bytes.count, by: rowSize) {
            let length = bytes.uint32(at: start + 28)
            let row = PartitionIndex.Item(
                index: bytes.uint64(at: start), baseOffset: bytes.int64(at: start + 8),
                maxTimestamp: bytes.int64(at: start + 16), position: bytes.uint32(at: start + 24),
                length: length & ~sharedBit, shareCount: length & sharedBit == 0 ? 0 : 1,
                headerChecksum: bytes.uint32(at: start + 32))
            if row.isShared, row.length < RecordBatchHeader.size { return nil }
            if let last, last.baseOffset >= row.baseOffset || last.index > row.index { return nil }
            offsetIndex.index.restore(row)
            last = row
        }
        if let last, last.baseOffset >= extent.endOffset { return nil }
        offsetIndex.endOffset = extent.endOffset
        return offsetIndex
    }
}
