import HoldfastPorts

extension LogStore {
    /// Removes every entry above `index`. The state file first records that older headers above `index` do not count
    /// any more. Without that, recovery could mistake an interrupted write for damage:
    /// 1. Entries 1 to 9 are durable. A new leader makes the node truncate after 6.
    /// 2. The node writes a new entry 7 over the old one. The power fails during that write.
    /// 3. Recovery finds a broken entry 7, then the old header of entry 8, which seems to prove that 7 was durable.
    package func truncate(after index: UInt64) -> [DiskOperation] {
        guard index + 1 >= firstIndex && index <= last.index else {
            fatalError("LogStore: truncate after \(index), log is \(firstIndex) ... \(last.index)")
        }
        if index == last.index { return [] }
        guard let term = term(at: index) else { fatalError("LogStore: no term for \(index)") }
        let keep = segmentPosition(of: index)
        let dropped = Array(segments[(keep + 1)...])
        segments.removeSubrange((keep + 1)...)
        let active = segments[keep]
        guard !active.isReleased else { fatalError("LogStore: truncate after \(index), which is below the commit") }
        let chain = chainKept(at: index, in: active)
        cut(active, after: index)
        while let run = runs.last, run.first > index { runs.removeLast() }
        if damage.contains(where: { $0.last > index }) { state.noteLoss() }
        damage = damage.compactMap { $0.clipped(after: index) }
        judgeDamage(of: active)
        last = LogPoint(index: index, term: term, chain: chain)
        lastIdentity = EntryIdentity(term: term, payloadLength: 0, payloadChecksum: 0, isKnown: false)
        flushedIndex = min(flushedIndex, index)
        firstAfterCut = index + 1
        if state.flushed.index > index { state.flushed = last }
        state.cut(after: index)
        return saveState() + retire(dropped, .privately) + removeIndexes(of: active)
    }

    /// Removes the index files of `segment`, because new entries are written to it after the truncation.
    private func removeIndexes(of segment: Segment) -> [DiskOperation] {
        let removals = indexRemovals(of: segment)
        segment.hasSidecar = false
        segment.hasRows = false
        return removals.isEmpty ? [] : removals + [.syncDirectory(directory)]
    }

    func indexRemovals(of segment: Segment) -> [DiskOperation] {
        var removals: [DiskOperation] = []
        if segment.hasSidecar { removals.append(.remove(path(FileNames.sidecar(segment.first)))) }
        if segment.hasRows { removals.append(.remove(path(FileNames.rows(segment.first)))) }
        return removals
    }

    /// Chain checksum of entry `index`, which becomes the last one; 0 if unknown, because its header is damaged.
    private func chainKept(at index: UInt64, in segment: Segment) -> UInt64 {
        if index < segment.first { return segment.header.previousChain }
        return segment.slots[Int(index - segment.first)].chain
    }

    /// Removes the entries above `index` from the segment, and sets the offset for the next entry. If damage hides that
    /// offset, the next entry goes after everything found in the segment.
    private func cut(_ segment: Segment, after index: UInt64) {
        let kept = index < segment.first ? 0 : Int(index - segment.first) + 1
        if kept == 0 {
            segment.end = SegmentHeader.regionSize
        } else if segment.slots[kept - 1].isPlaced {
            let slot = segment.slots[kept - 1]
            segment.end = slot.headerOffset + EntryHeader.span(payloadLength: Int(slot.payloadLength))
        } else if kept < segment.slots.count, segment.slots[kept].isPlaced {
            segment.end = segment.slots[kept].headerOffset
        }
        segment.slots.removeSubrange(kept...)
    }

    /// Whether consumers may have read from the file of a removed segment.
    enum FileUse {
        /// The entries were never committed, so no consumer has read them. Writes to the file may still be pending.
        case privately
        /// Parts of the file may have been sent to consumers. No writes to the file are pending.
        case shared
    }

    /// Keeps the files of removed segments as spares, up to the configured number. Removes the others.
    func retire(_ dropped: [Segment], _ use: FileUse) -> [DiskOperation] {
        var operations: [DiskOperation] = []
        for segment in dropped {
            // A damaged index file may exist although the segment counts as having none.
            operations += [FileNames.sidecar(segment.first), FileNames.rows(segment.first)].map { .remove(path($0)) }
            if spares.count < settings.spareSegments, let spare = makeSpare(of: segment, use, &operations) {
                spares.append(spare)
            } else {
                operations.append(.close(segment.file))
                operations.append(.remove(path(segment.name)))
            }
        }
        if !operations.isEmpty { operations.append(.syncDirectory(directory)) }
        return operations
    }

    /// Turns a segment's file into a spare one. Nil if the segment is damaged, or if the kernel was asked to send parts
    /// of the file to consumers: these could receive the new contents.
    func makeSpare(of segment: Segment, _ use: FileUse, _ operations: inout [DiskOperation]) -> SpareSegment? {
        guard !segment.isDamaged else { return nil }
        var file = segment.file
        if use == .shared {
            guard let renumbered = disk.renumber(file) else { return nil }
            file = renumbered
        }
        let spare = SpareSegment(file: file, name: FileNames.spare(maintenance.takeSpareNumber()))
        operations.append(.rename(from: path(segment.name), to: path(spare.name)))
        return spare
    }
}
