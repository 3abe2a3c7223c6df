import HoldfastPorts

/// Place of an entry in its segment. Takes 16 bytes of memory until the segment is released.
struct EntrySlot {
    /// Offset of the header in units of `EntryHeader.alignment`; `unknown` if the header is damaged.
    var place: UInt32
    var payloadLength: UInt32
    var chain: UInt64

    static let unknown = UInt32.max

    /// Whether the entry's header was intact. The payload may be damaged all the same.
    var isPlaced: Bool { place != EntrySlot.unknown }
    var headerOffset: UInt64 { UInt64(place) * UInt64(EntryHeader.alignment) }

    static func place(of headerOffset: UInt64) -> UInt32 {
        UInt32(headerOffset / UInt64(EntryHeader.alignment))
    }
}

/// File with a part of the log's entries. Only the last segment gets new entries; the others are sealed. The file stays
/// open as long as the log contains the segment.
final class Segment {
    let file: DiskFile
    var header: SegmentHeader
    /// Places of the entries; position i has entry `header.first + i`. Empty while the segment is released.
    var slots: [EntrySlot]
    /// Set while the slots are on disk only; see `LogStore.releaseSlots`.
    var released: ReleasedSegment?
    /// Offset for the next entry's header, in bytes.
    var end: UInt64
    var hasSidecar: Bool
    var hasRows: Bool
    /// Whether entries are damaged. Such a segment gets no index files, and its file is not used again.
    var isDamaged: Bool
    /// Whether the next entry must go to a new segment, because this one must be written again for a repair.
    var isToBeLeft = false

    init(file: DiskFile, header: SegmentHeader) {
        self.file = file
        self.header = header
        slots = []
        end = SegmentHeader.regionSize
        hasSidecar = false
        hasRows = false
        isDamaged = false
    }

    var isReleased: Bool { slots.isEmpty && released != nil }
    var count: Int { slots.isEmpty ? released?.sidecar.count ?? 0 : slots.count }
    var first: UInt64 { header.first }
    /// Index of the last entry; `first - 1` if the segment is empty.
    var last: UInt64 { header.first + UInt64(count) - 1 }
    var name: String { FileNames.segment(header.first) }
}

/// Prepared or recycled file that waits to become a segment.
struct SpareSegment {
    let file: DiskFile
    let name: String
}
