import HoldfastPorts

/// Page of slots in the index file of a released segment.
struct SlotPage: Hashable {
    /// File of the segment.
    let file: DiskFile
    let number: Int
}

/// Job that reads some slots of released segments. Run `read` with `DiskQueue.lookUp`, then call `onSlotsRead`.
package struct SlotLookUp: Sendable {
    package struct Found: Sendable {
        var pages: [(page: SlotPage, slots: [EntrySlot])] = []
        /// Segment whose index file is damaged or gone; nil if all slots were read.
        package var unindexed: ReleasedSegment?
    }

    /// Pages of one index file that are at most this far apart are fetched with one read.
    private static let gapPages = 2

    private var parts: [(segment: ReleasedSegment, pages: [Range<Int>])] = []

    /// Adds pages. Call this in ascending order of the entries.
    mutating func add(_ pages: Range<Int>, of segment: ReleasedSegment) {
        if parts.last?.segment.file != segment.file { parts.append((segment, [])) }
        var pages = pages
        if let before = parts[parts.count - 1].pages.last, pages.lowerBound <= before.upperBound + Self.gapPages {
            parts[parts.count - 1].pages.removeLast()
            pages = before.lowerBound..<max(before.upperBound, pages.upperBound)
        }
        parts[parts.count - 1].pages.append(pages)
    }

    package func read(_ disk: any Disk) throws(DiskFailure) -> Found {
        var found = Found()
        for (segment, wanted) in parts {
            guard let pages = try segment.sidecar.readPages(wanted, disk) else { return Found(unindexed: segment) }
            for (number, records) in zip(wanted.joined(), pages) {
                found.pages.append((SlotPage(file: segment.file, number: number), records.map { $0.slot }))
            }
        }
        return found
    }
}
