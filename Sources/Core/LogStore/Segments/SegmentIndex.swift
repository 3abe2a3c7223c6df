import HoldfastBytes
import HoldfastPorts

/// Index file (`.idx`) of a sealed segment: offset, term and checksums of each entry. Each part has a checksum of its
/// own, so that it can be read alone.
///
///      0 magic u32 | 4 CRC-32C of bytes 8 ..< 64 | 8 version u32 | 12 highest entry kind u32 | 16 first index u64
///     24 salt u64 | 32 last chain u64 | 40 end of the last entry u64 | 48 entry count u32 | 52 run count u32
///     56 CRC-32C of the runs u32 | 60 four zero bytes
///     64 pages: up to 32 records (`EntryRecord`), then a CRC-32C
///     then runs: term u64, first index u64
struct SegmentIndex: Sendable {
    static let magic: UInt32 = 0x4846_7831
    static let version: UInt32 = 1
    static let headerSize = 64
    static let entriesPerPage = 32
    private static let pageSize = entriesPerPage * EntryRecord.size + 4
    private static let runSize = 16

    let directory: String
    let header: SegmentHeader
    /// Number of entries in the segment; at least 1.
    let count: Int
    /// Chain checksum of the segment's last entry.
    let lastChainChecksum: UInt64

    var path: String { directory + "/" + FileNames.segmentIndex(header.first) }
    var pages: Range<Int> { 0..<(count + Self.entriesPerPage - 1) / Self.entriesPerPage }

    /// File offset of page `page`. One past the last page gives the offset of the term runs, which follow the pages.
    private func offset(ofPage page: Int) -> Int {
        Self.headerSize + min(page * Self.entriesPerPage, count) * EntryRecord.size + page * 4
    }

    /// Checksum of a page's records. Its seed depends on segment and page number, so a misplaced page fails the check.
    private func checksum(_ records: ByteSlice, page: Int) -> UInt32 {
        CRC32C.checksum(
            records, continuing: UInt32(truncatingIfNeeded: (header.salt ^ lastChainChecksum) &+ UInt64(page)))
    }

    // MARK: Writing

    func encode(_ records: [EntryRecord]) -> [ByteSlice] {
        let summary = SegmentSummary(records, first: header.first)
        var body = ByteWriter(capacity: pages.count * Self.pageSize)
        for page in pages {
            var writer = ByteWriter(capacity: Self.pageSize)
            let start = page * Self.entriesPerPage
            for record in records[start...].prefix(Self.entriesPerPage) { record.encode(into: &writer) }
            let bytes = writer.finish()
            body.bytes(bytes)
            body.uint32(checksum(bytes, page: page))
        }
        var runs = ByteWriter()
        for run in summary.runs {
            runs.uint64(run.term)
            runs.uint64(run.first)
        }
        let trailer = runs.finish()
        var head = ByteWriter(capacity: Self.headerSize)
        let highestKind = records.reduce(0) { max($0, UInt32($1.kind.rawValue)) }
        for field in [Self.magic, 0, Self.version, highestKind] { head.uint32(field) }
        for field in [header.first, header.salt, lastChainChecksum, summary.end] { head.uint64(field) }
        for field in [UInt32(count), UInt32(summary.runs.count), CRC32C.checksum(trailer), 0] { head.uint32(field) }
        head.patch(head.withWrittenBytes { CRC32C.checksum(UnsafeRawBufferPointer(rebasing: $0[8...])) }, at: 4)
        return [head.finish(), body.finish(), trailer]
    }

    /// Reads the entry headers of a sealed segment. Payloads are not checked: every later read of them does that.
    static func scan(
        _ disk: any Disk, _ file: DiskFile, header: SegmentHeader, last: UInt64, state: LogState
    ) throws(DiskError) -> SegmentScan {
        let chainBefore = header.previousChainChecksum == 0 && header.first > 1 ? nil : header.previousChainChecksum
        var scanner = try SegmentScanner(
            disk, file, header: header, chainBefore: chainBefore, state: state, limit: last, flushedMark: last,
            verifiesPayloads: false)
        return try scanner.run()
    }

    /// Writes the segment index of a sealed segment, or returns the segment's first damage.
    static func build(
        _ disk: any Disk, directory: String, header: SegmentHeader, last: UInt64, state: LogState
    ) throws(DiskError) -> DamagedRange? {
        let file = try disk.open(directory + "/" + FileNames.segment(header.first), .readOnly)
        defer { disk.close(file) }
        let scan = try scan(disk, file, header: header, last: last, state: state)
        if let damage = scan.damage.first { return damage }
        try write(scan.records, to: disk, directory: directory, header: header)
        return nil
    }

    /// Writes the segment index for the records of all entries of a sealed segment.
    static func write(_ records: [EntryRecord], to disk: any Disk, directory: String, header: SegmentHeader)
        throws(DiskError)
    {
        let segmentIndex = SegmentIndex(
            directory: directory, header: header, count: records.count, lastChainChecksum: records.last?.chain ?? 0)
        try disk.replace(segmentIndex.path, with: segmentIndex.encode(records), directory: directory)
    }

    // MARK: Reading

    // Each function returns nil if the file is gone, belongs to other entries, or is damaged in the part that it reads.

    func readSummary(_ disk: any Disk) throws(DiskError) -> SegmentSummary? {
        guard let head = try read([0..<Self.headerSize], disk)?.first,
            head.formatVersion(magic: Self.magic, size: Self.headerSize) == Self.version,
            head.uint64(at: 16) == header.first, head.uint64(at: 24) == header.salt,
            head.uint64(at: 32) == lastChainChecksum,
            head.uint32(at: 48) == count
        else { return nil }
        let start = offset(ofPage: pages.count)
        guard let bytes = try read([start..<start + Int(head.uint32(at: 52)) * Self.runSize], disk)?.first,
            CRC32C.checksum(bytes) == head.uint32(at: 56)
        else { return nil }
        let runs = stride(from: 0, to: bytes.count, by: Self.runSize).map {
            LogTermRun(term: bytes.uint64(at: $0), first: bytes.uint64(at: $0 + 8))
        }
        guard runs.first?.first == header.first else { return nil }
        return SegmentSummary(count: count, lastChainChecksum: lastChainChecksum, end: head.uint64(at: 40), runs: runs)
    }

    /// Records of each page in `wanted`, in the same order.
    func readPages(_ wanted: [Range<Int>], _ disk: any Disk) throws(DiskError) -> [[EntryRecord]]? {
        let ranges = wanted.map { offset(ofPage: $0.lowerBound)..<offset(ofPage: $0.upperBound) }
        guard let parts = try read(ranges, disk) else { return nil }
        var found: [[EntryRecord]] = []
        for (pages, bytes) in zip(wanted, parts) {
            for page in pages {
                let start = (page - pages.lowerBound) * Self.pageSize
                let size = min(Self.pageSize, bytes.count - start)
                guard let records = decode(bytes.slice(start, size), page: page) else { return nil }
                found.append(records)
            }
        }
        return found
    }

    /// Reads and checks the whole file.
    func readAll(_ disk: any Disk) throws(DiskError) -> [EntryRecord]? {
        guard let summary = try readSummary(disk), let found = try readPages([pages], disk) else { return nil }
        var records: [EntryRecord] = []
        records.reserveCapacity(count)
        for page in found { records += page }
        return SegmentSummary(records, first: header.first) == summary ? records : nil
    }

    private func decode(_ bytes: ByteSlice, page: Int) -> [EntryRecord]? {
        let body = bytes.slice(0, bytes.count - 4)
        guard checksum(body, page: page) == bytes.uint32(at: body.count) else { return nil }
        var reader = ByteReader(body)
        var records: [EntryRecord] = []
        records.reserveCapacity(Self.entriesPerPage)
        do {
            while !reader.isAtEnd { records.append(try EntryRecord(from: &reader)) }
        } catch {
            return nil
        }
        return records
    }

    private func read(_ ranges: [Range<Int>], _ disk: any Disk) throws(DiskError) -> [ByteSlice]? {
        try disk.reading(path) { (file: DiskFile) throws(DiskError) in
            let size = try disk.size(file)
            var parts: [ByteSlice] = []
            for range in ranges {
                guard range.upperBound <= size else { return nil }
                let bytes = try disk.salvage(file, offset: UInt64(range.lowerBound), count: range.count).bytes
                guard bytes.count == range.count else { return nil }
                parts.append(bytes)
            }
            return parts
        }
    }
}

extension Disk {
    /// Calls `body` with the open file; nil if the file is gone.
    func reading<Value>(
        _ path: String, _ body: (DiskFile) throws(DiskError) -> Value?
    ) throws(DiskError) -> Value? {
        let file: DiskFile
        do {
            file = try open(path, .readOnly)
        } catch {
            guard error.isMissing else { throw error }
            return nil
        }
        defer { close(file) }
        return try body(file)
    }

    /// Replaces a file durably: writes and syncs a temporary file, then renames it.
    package func replace(_ path: String, with slices: [ByteSlice], directory: String) throws(DiskError) {
        let temporary = path + FileNames.temporarySuffix
        let file = try createOrReplace(temporary)
        do {
            try write(file, offset: 0, slices)
            try sync(file)
        } catch {
            close(file)
            throw error
        }
        close(file)
        try rename(temporary, to: path)
        try syncDirectory(directory)
    }
}
