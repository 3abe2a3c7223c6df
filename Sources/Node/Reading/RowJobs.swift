import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Makes a segment's index rows from its entries, outside the event loop.
struct RowBuild: Sendable {
    let segment: StoredSegment
    /// The finished rows. They are set even if writing them to the index file fails afterwards.
    let rows = JobResult<SegmentRows>()
    /// Log index of the entry that could not be read, if there is one.
    let damage = JobResult<UInt64>()

    func make(_ disk: any Disk) throws(DiskFailure) {
        rows.value = try RowJobs.build(disk, segment, damage: damage)
    }

    func makeFile(_ disk: any Disk) throws(DiskFailure) {
        try make(disk)
        guard let made = rows.value else { return }
        try disk.replace(segment.rowsPath, with: SegmentRowsFile.encode(made), directory: segment.directory)
    }
}

/// Blocking reads of index files and segments.
enum RowJobs {
    /// Reads a partition's rows from the index file of `segment`; nil if the file is damaged.
    static func lookUp(
        _ disk: any Disk, _ segment: StoredSegment, _ partition: PartitionKey
    ) throws(DiskFailure) -> PartitionSlices? {
        let file = try disk.open(segment.rowsPath, .readOnly)
        defer { disk.close(file) }
        // The file's size limits how much is read and allocated if a number in the file is damaged.
        let size = try disk.size(file)
        guard let head = try readHead(disk, file, segment, size: size),
            let extents = SegmentRowsFile.extents(of: partition, head: head, size: size)
        else { return nil }
        var slices: [PartitionRows] = []
        for extent in extents {
            let bytes = try disk.read(file, offset: extent.offset, count: extent.byteCount)
            guard let rows = SegmentRowsFile.rows(bytes, at: extent) else { return nil }
            slices.append(rows)
        }
        return PartitionSlices(slices)
    }

    static func isIntact(_ disk: any Disk, of segment: StoredSegment) throws(DiskFailure) -> Bool {
        let file = try disk.open(segment.rowsPath, .readOnly)
        defer { disk.close(file) }
        let size = try disk.size(file)
        guard let head = try readHead(disk, file, segment, size: size),
            let extents = SegmentRowsFile.extents(head: head, size: size)
        else { return false }
        for extent in extents {
            let bytes = try disk.read(file, offset: extent.offset, count: extent.byteCount)
            if SegmentRowsFile.rows(bytes, at: extent) == nil { return false }
        }
        return true
    }

    private static func readHead(
        _ disk: any Disk, _ file: DiskFile, _ segment: StoredSegment, size: UInt64
    ) throws(DiskFailure) -> ByteSlice? {
        let header = try disk.read(file, offset: 0, count: SegmentRowsFile.headerSize)
        let length = SegmentRowsFile.headLength(
            header, first: segment.first, last: segment.last, chain: segment.chain)
        guard let length, UInt64(length) <= size else { return nil }
        let head = try disk.read(file, offset: 0, count: length)
        return SegmentRowsFile.isIntact(head: head) ? head : nil
    }

    /// Makes index rows from the entries of `segment`. If that fails, `damage` gets the entry that could not be read.
    static func build(
        _ disk: any Disk, _ segment: StoredSegment, damage: JobResult<UInt64>
    ) throws(DiskFailure) -> SegmentRows {
        var reader = try SegmentReader(disk, segment)
        defer { reader.close() }
        do throws(DiskFailure) {
            return try build(from: &reader, segment)
        } catch {
            damage.value = reader.index
            throw error
        }
    }

    private static func build(
        from reader: inout SegmentReader, _ segment: StoredSegment
    ) throws(DiskFailure) -> SegmentRows {
        var rows = SegmentRows(first: segment.first, last: segment.last, chain: segment.chain)
        while let command = try reader.next() {
            let start = try reader.prefix(ProduceTable.headerSize, of: command)
            let length = try decoding(command, of: segment) { () throws(DecodeError) in
                try ProduceTable.prefixLength(of: start)
            }
            guard let length else { continue }
            let table = try reader.prefix(length, of: command)
            try decoding(command, of: segment) { () throws(DecodeError) in
                try rows.add(index: command.index, payload: table)
            }
        }
        return rows
    }

    private static func decoding<Value>(
        _ command: SegmentReader.Command, of segment: StoredSegment, _ body: () throws(DecodeError) -> Value
    ) throws(DiskFailure) -> Value {
        do {
            return try body()
        } catch {
            throw .badContents(segment.path, "entry \(command.index) does not decode: \(error)")
        }
    }
}
