import HoldfastPorts

/// Old segments are *released*: their slots leave memory, and are read from the index file when somebody needs them.
/// Only committed, undamaged segments are released, so truncation and repair always find their slots in memory.
extension LogStore {
    package enum RestoreOutcome {
        /// The slots are in memory again, or the segment was deleted meanwhile.
        case done
        /// Like `done`, but the index file turned out to be damaged or gone. It will be written again.
        case sidecarDamaged
        /// The index file and entry headers are both damaged. Run the operations, then open the log again.
        case needsRecovery([DiskOperation])
    }

    /// Smallest capacity of `slotPages`, in pages.
    private static let minimumPages = 8

    /// Number of slots in memory.
    package var residentSlots: Int {
        segments.reduce(slotPages.count * Sidecar.pageEntries) { $0 + $1.slots.count }
    }

    /// Releases old segments that end below `index`. Entry `index` must be committed and applied.
    package func releaseSlots(before index: UInt64) {
        let limit = min(index, settings.firstResident(activeFrom: segments[segments.count - 1].first))
        var followsDamage = false
        for segment in segments {
            if segment.last >= limit { return }
            defer { followsDamage = segment.isDamaged }
            // The first entries after a damaged segment may be needed to prove its copies.
            guard let final = segment.slots.last, segment.hasSidecar, !segment.isDamaged, !followsDamage,
                segment.first > state.begin.index
            else { continue }
            release(segment, count: segment.slots.count, lastChain: final.chain)
        }
    }

    func release(_ segment: Segment, count: Int, lastChain: UInt64) {
        let sidecar = Sidecar(directory: directory, header: segment.header, count: count, lastChain: lastChain)
        segment.released = ReleasedSegment(file: segment.file, sidecar: sidecar, state: state)
        segment.slots = []
    }

    /// Segment with entry `index`, if it is released. The entry is then committed.
    package func releasedSegment(of index: UInt64) -> ReleasedSegment? { segment(of: index)?.released }

    /// Slot of entry `index`; nil if it must be looked up first.
    func slot(of index: UInt64, in segment: Segment) -> EntrySlot? {
        let position = Int(index - segment.first)
        guard segment.isReleased else { return segment.slots[position] }
        let page = SlotPage(file: segment.file, number: position / Sidecar.pageEntries)
        return slotPages[page]?[position % Sidecar.pageEntries]
    }

    // MARK: Reading some slots

    /// Creates a job that reads the slots of the entries `indexes`; nil if all are in memory. After each of these
    /// entries, it includes about `followingBytes` of the same segment.
    package func slotLookUp(of indexes: [UInt64], followingBytes: Int = 0) -> SlotLookUp? {
        var wanted: [(segment: Segment, pages: Range<Int>)] = []
        var isComplete = true
        for index in indexes {
            guard let segment = segment(of: index), segment.isReleased else { continue }
            let position = Int(index - segment.first)
            let entryBytes = max(Int(segment.end - SegmentHeader.regionSize) / segment.count, 1)
            let end = min(position + followingBytes / entryBytes, segment.count - 1)
            let pages = position / Sidecar.pageEntries..<end / Sidecar.pageEntries + 1
            if let before = wanted.last, before.segment === segment, before.pages == pages { continue }
            wanted.append((segment, pages))
            isComplete = isComplete && pages.allSatisfy { slotPages[SlotPage(file: segment.file, number: $0)] != nil }
        }
        if isComplete { return nil }
        // Pages in memory are read, too: they may be dropped while the job runs.
        wanted.sort { ($0.segment.first, $0.pages.lowerBound) < ($1.segment.first, $1.pages.lowerBound) }
        var job = SlotLookUp()
        for (segment, pages) in wanted {
            if let released = segment.released { job.add(pages, of: released) }
        }
        return job
    }

    /// Keeps the slots in memory, at least until the next call.
    package func onSlotsRead(_ found: SlotLookUp.Found) {
        let capacity = max(settings.residentEntries / Sidecar.pageEntries, Self.minimumPages)
        if slotPages.count + found.pages.count > capacity { slotPages = [:] }
        for (page, slots) in found.pages { slotPages[page] = slots }
    }

    // MARK: Restoring all slots

    /// Takes all slots of a released segment back into memory, for a repair or because its index file is damaged.
    package func restore(_ slots: ReleasedSegment.Slots, of released: ReleasedSegment) -> RestoreOutcome {
        guard let segment = segments.first(where: { $0.file == released.file }), segment.isReleased else {
            return .done
        }
        guard slots.all.allSatisfy({ $0.isPlaced }), slots.all.last?.chain == released.sidecar.lastChain else {
            return .needsRecovery([.remove(released.sidecar.path), .syncDirectory(directory)])
        }
        segment.slots = slots.all
        segment.released = nil
        if slots.isFromSidecar || !segment.hasSidecar { return .done }
        onSidecarDamaged(first: segment.first)
        return .sidecarDamaged
    }
}
