import HoldfastBytes
import HoldfastPorts

/// Repair of damaged entries with copies from peers. Chain checksums must prove that the copies are right.
extension LogStore {
    package enum RepairOutcome {
        /// Operations that write the copies; call `onRepaired` afterwards. `isAsKnown` is false if a copy has another
        /// term than `open` reported, or is a configuration that `open` did not see. Raft must then start again.
        case inPlace([DiskOperation], isAsKnown: Bool)
        /// The copies do not fill the damaged place exactly, so the whole segment must be written again. Nil while new
        /// entries are still being written to the segment: try again later.
        case elsewhere(RebuildJob?)
    }

    /// Bytes that must be read before a repair: the header of the first entry after the damage.
    package struct RepairSite: Sendable {
        package let range: DamagedRange
        package let file: DiskFile
        package let offset: UInt64
        package let byteCount: Int
    }

    /// Records that the durable entry `index` is damaged. Returns false if the log lacks it, or if this was known.
    /// A released segment must be restored first.
    package func noteDamage(_ index: UInt64) -> Bool {
        guard index <= flushedIndex, let segment = segment(of: index), !isDamaged(index) else { return false }
        guard !segment.isReleased, let slot = slot(of: index, in: segment), slot.isPlaced else { return false }
        segment.isDamaged = true
        damage.insert(
            DamagedRange(
                kind: .payload, first: index, last: index, segment: segment.name, offset: slot.headerOffset,
                byteCount: EntryHeader.span(payloadLength: Int(slot.payloadLength)),
                chainBefore: chain(at: index - 1), chainAfter: slot.chain, identity: nil),
            at: damage.lowerBound { $0.first < index })
        return true
    }

    /// Place of a damaged payload, for another attempt to read it. Nil if the header is damaged too, or after a repair.
    package func place(of range: DamagedRange) -> EntryLocation? {
        guard range.kind == .payload, damagedRange(at: range.first) == range,
            let segment = segment(of: range.first), let term = term(at: range.first)
        else { return nil }
        let slot = segment.slots[Int(range.first - segment.first)]
        guard slot.isPlaced else { return nil }
        return EntryLocation(
            file: segment.file, headerOffset: slot.headerOffset, payloadLength: Int(slot.payloadLength),
            index: range.first, term: term, chain: slot.chain)
    }

    /// Bytes that the caller must read before it calls `repair`; nil if `range` is not damaged any more.
    package func repairSite(of range: DamagedRange) -> RepairSite? {
        guard damagedRange(at: range.first) == range, let segment = segment(of: range.first),
            range.last <= segment.last
        else { return nil }
        let behind = range.offset + (room(for: range, in: segment) ?? 0)
        return RepairSite(range: range, file: segment.file, offset: behind, byteCount: EntryHeader.size)
    }

    /// Distance from the start of `range` to the next entry, in bytes; nil if unknown.
    private func room(for range: DamagedRange, in segment: Segment) -> UInt64? {
        if let known = range.byteCount { return known }
        let next = segment.slots.dropFirst(Int(range.last + 1 - segment.first)).first
        return next.flatMap { $0.isPlaced ? $0.headerOffset - range.offset : nil }
    }

    /// Last entry whose copy is needed to prove that the copies of `range` are right. Usually, this is `range.last`:
    /// its own header, the next entry or the next segment has its chain checksum. Otherwise, it is the first later
    /// entry whose chain checksum is known here. Example:
    /// 1. Entry 8, the last one of its segment, is lost. The next segment's header does not have its chain checksum.
    /// 2. The header of entry 9 is damaged, too.
    /// 3. Entry 10 is the first one with a known chain checksum, so copies of 8, 9 and 10 are needed.
    package func endOfProof(of range: DamagedRange) -> UInt64 {
        guard range.chainAfter == nil, let segment = segment(of: range.first), range.last < last.index else {
            return range.last
        }
        let isAtEnd = range.last == segment.last
        if isAtEnd, let next = self.segment(of: range.last + 1), next.header.previousChain != 0 { return range.last }
        let known = (range.last + 1...last.index).first { chain(at: $0) != nil }
        return !isAtEnd && known == range.last + 1 ? range.last : known ?? range.last
    }

    /// Decides how to store copies of damaged entries. `entries` are the copies through `endOfProof(of:)`. `found` has
    /// the bytes read at `site`. Nil unless chain checksums prove that the copies are right.
    package func repair(_ site: RepairSite, found: ByteSlice, with entries: [LogEntry]) -> RepairOutcome? {
        let range = site.range
        guard repairSite(of: range)?.file == site.file, let segment = segment(of: range.first),
            let before = range.chainBefore ?? chain(at: range.first - 1),
            entries.count >= range.last - range.first + 1
        else { return nil }
        var chain = before
        var isAsKnown = true
        for (number, entry) in entries.enumerated() {
            let index = range.first + UInt64(number)
            guard entry.index == index, entry.continues(chain) else { return nil }
            chain = entry.chain
            if index > range.last { continue }
            isAsKnown = isAsKnown && term(at: index) == entry.term
            if range.kind != .payload { isAsKnown = isAsKnown && entry.kind != .configuration }
        }
        let witness = entries.last.flatMap { $0.index > range.last ? $0 : nil }
        let entries = Array(entries.prefix(Int(range.last - range.first + 1)))
        let successor = EntryHeader.decode(found).flatMap {
            $0.salt == segment.header.salt && $0.index == range.last + 1 ? $0 : nil
        }
        let isWitnessed = witness.map { self.chain(at: $0.index) == $0.chain } ?? false
        guard isWitnessed || isProven(entries[entries.count - 1], range, successor, in: segment) else { return nil }
        var (batch, slots) = encode(
            entries, in: segment, at: range.offset, epoch: epoch(after: range, successor, in: segment))
        if let room = room(for: range, in: segment), room != UInt64(batch.length) {
            return .elsewhere(rebuildJob(range, of: segment, with: batch.contents(), behind: range.offset + room))
        }
        let position = Int(range.first - segment.first)
        segment.slots.replaceSubrange(position..<position + slots.count, with: slots)
        let place = DiskOperation.reclaim(segment.file, range.offset..<batch.end)
        return .inPlace([place] + batch.finish(isAtEnd: false), isAsKnown: isAsKnown)
    }

    /// Whether the damaged entry's header, the next entry or the next segment confirms the chain checksum of `last`.
    private func isProven(
        _ last: LogEntry, _ range: DamagedRange, _ successor: EntryHeader?, in segment: Segment
    ) -> Bool {
        if let known = range.chainAfter { return known == last.chain }
        if range.last < segment.last { return successor?.continues(last.chain) ?? false }
        guard let next = self.segment(of: range.last + 1), next.header.previousChain != 0 else { return false }
        return next.header.previousChain == last.chain
    }

    /// Epoch for the headers of the copies. If it is lower than in the entry before, recovery ignores the copies.
    private func epoch(after range: DamagedRange, _ successor: EntryHeader?, in segment: Segment) -> UInt32 {
        if let successor { return successor.epoch }
        guard let next = self.segment(of: range.last + 1) else { return state.epoch }
        // If the next entry is in the same segment, its header is unreadable, too. The damaged entries were written
        // after the last truncation that removed their indexes. So their epoch is at least that of this truncation.
        let cut = next === segment ? state.truncations.last { $0.after < range.first } : nil
        return max(next.header.epoch, cut?.epoch ?? 0)
    }

    private func encode(
        _ entries: [LogEntry], in segment: Segment, at offset: UInt64, epoch: UInt32
    ) -> (batch: WriteBatch, slots: [EntrySlot]) {
        var previous = EntryIdentity(
            term: term(at: entries[0].index - 1) ?? 0, payloadLength: 0, payloadChecksum: 0, isKnown: false)
        var batch = WriteBatch(
            file: segment.file, start: offset, capacity: EntryHeader.size * entries.count,
            copyThreshold: settings.copyThreshold)
        var slots: [EntrySlot] = []
        for entry in entries {
            let header = EntryHeader(
                salt: segment.header.salt, index: entry.index, term: entry.term, kind: entry.kind,
                timestamp: entry.timestamp, flushedMark: entry.index - 1, chain: entry.chain,
                payloadLength: entry.payloadLength, payloadChecksum: entry.payloadChecksum, previous: previous,
                epoch: epoch, group: settings.group)
            slots.append(
                EntrySlot(
                    place: EntrySlot.place(of: batch.end), payloadLength: UInt32(entry.payloadLength),
                    chain: entry.chain))
            batch.append(header, payload: entry.payload)
            previous = EntryIdentity(
                term: entry.term, payloadLength: entry.payloadLength, payloadChecksum: entry.payloadChecksum,
                isKnown: true)
        }
        return (batch, slots)
    }

    /// Removes `range` from the damaged ranges: its copies are durable, or the entry has become readable again.
    package func onRepaired(_ range: DamagedRange) {
        damage.removeAll { $0 == range }
        if let segment = segment(of: range.first) { judgeDamage(of: segment) }
    }

    func judgeDamage(of segment: Segment) {
        segment.isDamaged = damage.contains { $0.segment == segment.name } || segment.first <= state.begin.index
        maintenance.unindexable.remove(segment.first)
    }

    /// Creates a job that checks the durable entries `index ... end` of one segment, but only about `maximumBytes`.
    package func scrubJob(from index: UInt64, through end: UInt64, maximumBytes: Int) -> ScrubJob? {
        guard let segment = segment(of: max(index, firstIndex)) else { return nil }
        let first = max(index, firstIndex)
        var last = first
        var byteCount = 0
        var slots: [EntrySlot] = []
        while last <= min(segment.last, flushedIndex, end), byteCount < maximumBytes,
            let slot = slot(of: last, in: segment)
        {
            slots.append(slot)
            byteCount += EntryHeader.size + Int(slot.payloadLength)
            last += 1
        }
        return slots.isEmpty ? nil : ScrubJob(first: first, slots: slots[...], path: path(segment.name))
    }
}
