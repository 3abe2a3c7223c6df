import HoldfastPorts

/// File with a part of the log's entries. Only the last segment gets new entries; the others are sealed. The file stays
/// open as long as the log contains the segment.
final class Segment {
    let file: DiskFile
    var header: SegmentHeader
    /// Positions of the entries, from entry `header.first` on. Empty while the segment is released.
    var positions: [EntryPosition]
    /// Records of the entries that were appended since the log was opened, until the segment index is written from
    /// them. If some are missing, that job reads the segment instead.
    var appended: [EntryRecord] = []
    /// Non-nil while the entry positions are on disk only; see `LogStore.releasePositions`.
    var released: ReleasedSegment?
    /// Offset for the next entry's header, in bytes.
    var end: UInt64
    var hasSegmentIndex: Bool
    var hasOffsetIndex: Bool
    /// Whether entries are damaged. Such a segment gets no index files, and its file is not used again.
    var isDamaged: Bool
    /// Whether the next entry must go to a new segment, for example because a repair must rewrite this one.
    var mustRoll = false

    init(file: DiskFile, header: SegmentHeader) {
        self.file = file
        self.header = header
        positions = []
        end = SegmentHeader.regionSize
        hasSegmentIndex = false
        hasOffsetIndex = false
        isDamaged = false
    }

    /// Maximum count of `appended`, which bounds its memory.
    private static let maximumAppended: Int = 1 << 17

    /// Adds an entry whose header is written at `offset`.
    func append(_ header: EntryHeader, at offset: UInt64) {
        let record = EntryRecord(header, at: offset)
        if appended.count == positions.count, appended.count < Self.maximumAppended { appended.append(record) }
        positions.append(record.position)
    }

    var isReleased: Bool { positions.isEmpty && released != nil }
    var count: Int { positions.isEmpty ? released?.segmentIndex.count ?? 0 : positions.count }
    var first: UInt64 { header.first }
    /// Index of the last entry; `first - 1` if the segment is empty.
    var last: UInt64 { header.first + UInt64(count) - 1 }
    var name: String { FileNames.segment(header.first) }
}
