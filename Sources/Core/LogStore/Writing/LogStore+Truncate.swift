import HoldfastPorts

extension LogStore {
    /// Removes every entry above `index`. The state file first records that older headers above `index` are stale.
    /// Without that, recovery could mistake an interrupted write for damage:
    /// 1. Entries 1 to 9 are durable. A new leader makes the node truncate after 6.
    /// 2. The node writes a new entry 7 over the old one. The power fails during that write.
    /// 3. Recovery finds a broken entry 7, then the old header of entry 8, which seems to prove that 7 was durable.
    package func truncate(after index: UInt64) -> [DiskOperation] {
        guard index + 1 >= firstIndex && index <= last.index else {
            fatalError("LogStore: truncate after \(index), log is \(firstIndex) ... \(last.index)")
        }
        if index == last.index { return [] }
        guard let term = term(at: index) else { fatalError("LogStore: no term for \(index)") }
        let keep = segmentNumber(of: index)
        let dropped = Array(segments[(keep + 1)...])
        segments.removeSubrange((keep + 1)...)
        let active = segments[keep]
        guard !active.isReleased else { fatalError("LogStore: truncate after \(index), which is below the commit") }
        let chain = storedChainChecksum(at: index, in: active)
        removeEntries(of: active, after: index)
        while let run = runs.last, run.first > index { runs.removeLast() }
        if damage.contains(where: { $0.last > index }) { state.recordLoss() }
        damage = damage.compactMap { $0.clipped(after: index) }
        updateDamageFlag(of: active)
        last = LogPoint(index: index, term: term, chain: chain)
        lastIdentity = EntryIdentity(termOnly: term)
        flushedIndex = min(flushedIndex, index)
        firstTruncatedIndex = index + 1
        if state.flushed.index > index { state.flushed = last }
        state.recordTruncation(after: index)
        return saveState() + spares.recycleOrRemove(dropped, .unshared) + removeIndexes(of: active)
    }

    /// Removes the index files of `segment`, because new entries are written to it after the truncation.
    private func removeIndexes(of segment: Segment) -> [DiskOperation] {
        let removals = indexFiles.removals(of: segment)
        segment.hasSegmentIndex = false
        segment.hasOffsetIndex = false
        return removals.isEmpty ? [] : removals + [.syncDirectory(directory)]
    }

    /// Chain checksum of entry `index`, the new last entry; 0 if its header is damaged.
    private func storedChainChecksum(at index: UInt64, in segment: Segment) -> UInt64 {
        if index < segment.first { return segment.header.previousChainChecksum }
        return segment.positions[Int(index - segment.first)].chain
    }

    /// Removes the entries above `index` from the segment, and sets the offset for the next entry. If that offset is
    /// unknown because of damage, the next entry goes to the old end of the segment.
    private func removeEntries(of segment: Segment, after index: UInt64) {
        let kept = index < segment.first ? 0 : Int(index - segment.first) + 1
        if kept == 0 {
            segment.end = SegmentHeader.regionSize
        } else if segment.positions[kept - 1].isKnown {
            let position = segment.positions[kept - 1]
            segment.end = position.headerOffset + EntryHeader.span(payloadLength: Int(position.payloadLength))
        } else if kept < segment.positions.count, segment.positions[kept].isKnown {
            segment.end = segment.positions[kept].headerOffset
        }
        segment.positions.removeSubrange(kept...)
        segment.appended.removeLast(max(segment.appended.count - kept, 0))
    }
}
