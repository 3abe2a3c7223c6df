import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Job that builds the offset index of a segment from its entries, outside the event loop.
package struct OffsetIndexBuilder: Sendable {
    let segment: StoredSegment
    /// The finished offset index. It is set even if the index file cannot be written afterwards.
    let offsetIndex = JobResult<SegmentOffsetIndex>()
    /// Log index of the entry that could not be read, if there is one.
    let damage = JobResult<UInt64>()

    /// Result of `AppliedTables.take`; nil if the segment must be read.
    var tables: [ByteSlice]?

    package init(segment: StoredSegment) { self.segment = segment }

    func make(_ disk: any Disk) throws(DiskError) {
        guard let tables else {
            offsetIndex.value = try OffsetIndexJobs.build(disk, segment, damage: damage)
            return
        }
        do {
            offsetIndex.value = try AppliedTables.offsetIndex(of: segment, from: tables)
        } catch {
            throw .badContents(segment.path, "an entry cannot be decoded: \(error)")
        }
    }

    package func makeFile(_ disk: any Disk) throws(DiskError) {
        try make(disk)
        guard let made = offsetIndex.value else { return }
        try disk.replace(segment.offsetIndexPath, with: OffsetIndexFile.encode(made), directory: segment.directory)
    }
}

/// Blocking reads of index files and segments.
enum OffsetIndexJobs {
    /// Size up to which a lookup reads the whole slice table of an index file, in bytes.
    private static let smallHeadBytes = 1 << 10

    /// Reads a partition's rows from the index file of `segment`; nil if the file is damaged.
    static func lookUp(
        on disk: any Disk, segment: StoredSegment, partition: PartitionKey
    ) throws(DiskError) -> OffsetIndexSlices? {
        let file = try disk.open(segment.offsetIndexPath, .readOnly)
        defer { disk.close(file) }
        guard let extents = try extents(of: partition, on: disk, file: file, segment: segment) else { return nil }
        var slices: [OffsetIndex] = []
        for extent in extents {
            let bytes = try disk.read(file, offset: extent.offset, count: extent.byteCount)
            guard let offsetIndex = OffsetIndexFile.decode(bytes, at: extent) else { return nil }
            slices.append(offsetIndex)
        }
        return OffsetIndexSlices(slices)
    }

    static func isIntact(_ disk: any Disk, of segment: StoredSegment) throws(DiskError) -> Bool {
        let file = try disk.open(segment.offsetIndexPath, .readOnly)
        defer { disk.close(file) }
        guard let extents = try extents(of: nil, on: disk, file: file, segment: segment) else { return false }
        for extent in extents {
            let bytes = try disk.read(file, offset: extent.offset, count: extent.byteCount)
            if OffsetIndexFile.decode(bytes, at: extent) == nil { return false }
        }
        return true
    }

    /// Locates the slices of `partition`, or for nil those of all partitions. Returns nil if the file is damaged.
    private static func extents(
        of partition: PartitionKey?, on disk: any Disk, file: DiskFile, segment: StoredSegment
    ) throws(DiskError) -> [OffsetIndexFile.Extent]? {
        // The file's size limits how much is read and allocated if a number in the file is damaged.
        let size = try disk.size(file)
        let header = try disk.read(file, offset: 0, count: OffsetIndexFile.headerSize)
        let length = OffsetIndexFile.headLength(
            header, first: segment.first, last: segment.last, chain: segment.chain)
        guard let length, UInt64(length) <= size else { return nil }
        if let partition, length > smallHeadBytes {
            return try OffsetIndexFile.search(for: partition, header: header, size: size) {
                (offset, count) throws(DiskError) in try disk.read(file, offset: offset, count: count)
            }
        }
        let head = try disk.read(file, offset: 0, count: length)
        guard OffsetIndexFile.isIntact(head: head) else { return nil }
        guard let partition else { return OffsetIndexFile.extents(head: head, size: size) }
        return OffsetIndexFile.extents(of: partition, head: head, size: size)
    }

    /// Makes index rows from the entries of `segment`. If that fails, `damage` gets the entry that could not be read.
    static func build(
        _ disk: any Disk, _ segment: StoredSegment, damage: JobResult<UInt64>
    ) throws(DiskError) -> SegmentOffsetIndex {
        var reader = try SegmentReader(disk, segment)
        defer { reader.close() }
        do throws(DiskError) {
            return try build(from: &reader, segment)
        } catch {
            damage.value = reader.index
            throw error
        }
    }

    private static func build(
        from reader: inout SegmentReader, _ segment: StoredSegment
    ) throws(DiskError) -> SegmentOffsetIndex {
        var offsetIndex = SegmentOffsetIndex(first: segment.first, last: segment.last, chain: segment.chain)
        while let command = try reader.next() {
            let start = try reader.prefix(ProduceTable.headerSize, of: command)
            let length = try decoding(command, of: segment) { () throws(DecodeError) in
                try ProduceTable.prefixLength(of: start)
            }
            guard let length else { continue }
            let table = try reader.prefix(length, of: command)
            try decoding(command, of: segment) { () throws(DecodeError) in
                try offsetIndex.add(index: command.index, payload: table)
            }
        }
        return offsetIndex
    }

    private static func decoding<Value>(
        _ command: SegmentReader.Command, of segment: StoredSegment, _ body: () throws(DecodeError) -> Value
    ) throws(DiskError) -> Value {
        do {
            return try body()
        } catch {
            throw .badContents(segment.path, "entry \(command.index) cannot be decoded: \(error)")
        }
    }
}
