import HoldfastBytes
import HoldfastPorts

/// Repair of damaged entries with copies from peers. Chain checksums must prove that the copies are right.
extension LogStore {
    package enum RepairOutcome {
        /// Operations that write the copies; call `onRepaired` afterwards. `matchesRecovery` is false if a copy has
        /// a different term than `open` reported, or is a configuration that `open` missed. Raft must then restart.
        case inPlace([DiskOperation], matchesRecovery: Bool)
        /// The copies do not fill the damaged byte range exactly, so the whole segment must be rewritten. Nil while new
        /// entries are still being written to the segment: try again later.
        case byRebuild(RebuildJob?)
    }

    /// Bytes that must be read before a repair: the header of the first entry after the damage.
    package struct RepairSite: Sendable {
        package let range: DamagedRange
        package let file: DiskFile
        package let offset: UInt64
        package let byteCount: Int
    }

    /// Records that the durable entry `index` is damaged. Returns false if the log lacks the entry, or if the damage
    /// was already known. The segment's positions must be in memory; see `restore`.
    package func recordDamage(_ index: UInt64) -> Bool {
        guard index <= flushedIndex, let segment = segment(of: index), !isDamaged(index) else { return false }
        guard !segment.isReleased, let position = position(of: index, in: segment), position.isKnown
        else { return false }
        segment.isDamaged = true
        damage.insert(
            DamagedRange(
                kind: .payload, first: index, last: index, segment: segment.name, offset: position.headerOffset,
                byteCount: EntryHeader.span(payloadLength: Int(position.payloadLength)),
                chainBefore: chain(at: index - 1), chainAfter: position.chain, identity: nil),
            at: damage.lowerBound { $0.first < index })
        return true
    }

    /// Location of an entry with a damaged payload, for another attempt to read it. Nil if the header is damaged too,
    /// or after a repair.
    package func location(of range: DamagedRange) -> EntryLocation? {
        guard range.kind == .payload, damagedRange(at: range.first) == range,
            let segment = segment(of: range.first), let term = term(at: range.first)
        else { return nil }
        let position = segment.positions[Int(range.first - segment.first)]
        guard position.isKnown else { return nil }
        return EntryLocation(
            file: segment.file, headerOffset: position.headerOffset, payloadLength: Int(position.payloadLength),
            index: range.first, term: term, chain: position.chain)
    }

    /// Bytes that the caller must read before it calls `repair`; nil if `range` is no longer damaged.
    package func repairSite(of range: DamagedRange) -> RepairSite? {
        guard damagedRange(at: range.first) == range, let segment = segment(of: range.first),
            range.last <= segment.last
        else { return nil }
        let nextOffset = range.offset + (gapSize(for: range, in: segment) ?? 0)
        return RepairSite(range: range, file: segment.file, offset: nextOffset, byteCount: EntryHeader.size)
    }

    /// Distance from the start of `range` to the next entry, in bytes; nil if unknown.
    private func gapSize(for range: DamagedRange, in segment: Segment) -> UInt64? {
        if let known = range.byteCount { return known }
        let next = segment.positions.dropFirst(Int(range.last + 1 - segment.first)).first
        return next.flatMap { $0.isKnown ? $0.headerOffset - range.offset : nil }
    }

    /// Last entry whose copy is needed to prove that the copies of `range` are right. Usually, this is `range.last`:
    /// its own header, the next entry or the next segment has its chain checksum. Otherwise, it is the first later
    /// entry whose chain checksum is known here. Example:
    /// 1. Entry 8, the last one of its segment, is lost. The next segment's header does not have its chain checksum.
    /// 2. The header of entry 9 is damaged, too.
    /// 3. Entry 10 is the first one with a known chain checksum, so copies of 8, 9 and 10 are needed.
    package func lastIndexToVerify(of range: DamagedRange) -> UInt64 {
        guard range.chainAfter == nil, let segment = segment(of: range.first), range.last < last.index else {
            return range.last
        }
        let isAtEnd = range.last == segment.last
        if isAtEnd, let next = self.segment(of: range.last + 1), next.header.previousChainChecksum != 0 {
            return range.last
        }
        let known = (range.last + 1...last.index).first { chain(at: $0) != nil }
        return !isAtEnd && known == range.last + 1 ? range.last : known ?? range.last
    }

    /// Decides how to store copies of damaged entries. `entries` are the copies through `lastIndexToVerify(of:)`, and
    /// `found` has the bytes read at `site`. Returns nil unless chain checksums prove that the copies are right.
    package func repair(_ site: RepairSite, found: ByteSlice, with entries: [LogEntry]) -> RepairOutcome? {
        let range = site.range
        guard repairSite(of: range)?.file == site.file, let segment = segment(of: range.first),
            let before = range.chainBefore ?? chain(at: range.first - 1),
            entries.count >= range.last - range.first + 1
        else { return nil }
        var chain = before
        var matchesRecovery = true
        for (number, entry) in entries.enumerated() {
            let index = range.first + UInt64(number)
            guard entry.index == index, entry.continues(chain) else { return nil }
            chain = entry.chain
            if index > range.last { continue }
            matchesRecovery = matchesRecovery && term(at: index) == entry.term
            if range.kind != .payload { matchesRecovery = matchesRecovery && entry.kind != .configuration }
        }
        let laterCopy = entries.last.flatMap { $0.index > range.last ? $0 : nil }
        let entries = Array(entries.prefix(Int(range.last - range.first + 1)))
        let successor = EntryHeader.decode(found).flatMap {
            $0.salt == segment.header.salt && $0.index == range.last + 1 ? $0 : nil
        }
        let isProvenByLaterCopy = laterCopy.map { self.chain(at: $0.index) == $0.chain } ?? false
        guard
            isProvenByLaterCopy || isProven(entries[entries.count - 1], range: range, successor: successor, in: segment)
        else { return nil }
        var (batch, positions) = encode(
            entries, in: segment, at: range.offset, epoch: epoch(after: range, successor, in: segment))
        if let size = gapSize(for: range, in: segment), size != UInt64(batch.length) {
            return .byRebuild(rebuildJob(range, of: segment, with: batch.contents(), nextOffset: range.offset + size))
        }
        let number = Int(range.first - segment.first)
        segment.positions.replaceSubrange(number..<number + positions.count, with: positions)
        let reclaim = DiskOperation.reclaim(segment.file, range.offset..<batch.end)
        return .inPlace([reclaim] + batch.finish(isAtEnd: false), matchesRecovery: matchesRecovery)
    }

    /// Whether the damaged entry's header, the next entry or the next segment confirms the chain checksum of `last`.
    private func isProven(
        _ last: LogEntry, range: DamagedRange, successor: EntryHeader?, in segment: Segment
    ) -> Bool {
        if let known = range.chainAfter { return known == last.chain }
        if range.last < segment.last { return successor?.continues(last.chain) ?? false }
        // The next segment may still be empty.
        guard let next = segments.last(where: { $0.first == range.last + 1 }), next.header.previousChainChecksum != 0
        else { return false }
        return next.header.previousChainChecksum == last.chain
    }

    /// Truncation epoch for the headers of the copies. Recovery ignores a header whose epoch is lower than the epoch of
    /// the previous entry.
    private func epoch(after range: DamagedRange, _ successor: EntryHeader?, in segment: Segment) -> UInt32 {
        if let successor { return successor.epoch }
        guard let next = self.segment(of: range.last + 1) else { return state.epoch }
        // If the next entry is in the same segment, its header is unreadable, too. The damaged entries were written
        // after the last truncation that removed their indexes. So their epoch is at least that of this truncation.
        let truncation = next === segment ? state.truncations.last { $0.after < range.first } : nil
        return max(next.header.epoch, truncation?.epoch ?? 0)
    }

    private func encode(
        _ entries: [LogEntry], in segment: Segment, at offset: UInt64, epoch: UInt32
    ) -> (batch: WriteBatch, positions: [EntryPosition]) {
        var previous = EntryIdentity(termOnly: term(at: entries[0].index - 1) ?? 0)
        var batch = WriteBatch(
            file: segment.file, start: offset, capacity: EntryHeader.size * entries.count,
            copyThreshold: settings.copyThreshold)
        var positions: [EntryPosition] = []
        for entry in entries {
            let header = EntryHeader(
                salt: segment.header.salt, index: entry.index, term: entry.term, kind: entry.kind,
                timestamp: entry.timestamp, flushedMark: entry.index - 1, chain: entry.chain,
                payloadLength: entry.payloadLength, payloadChecksum: entry.payloadChecksum, previous: previous,
                epoch: epoch, group: settings.group)
            positions.append(
                EntryPosition(headerOffset: batch.end, payloadLength: entry.payloadLength, chain: entry.chain))
            batch.append(header, payload: entry.payload)
            previous = EntryIdentity(
                term: entry.term, payloadLength: entry.payloadLength, payloadChecksum: entry.payloadChecksum,
                isKnown: true)
        }
        return (batch, positions)
    }

    /// Removes `range` from the damaged ranges: its copies are durable, or the entry has become readable again.
    package func onRepaired(_ range: DamagedRange) {
        damage.removeAll { $0 == range }
        if let segment = segment(of: range.first) { updateDamageFlag(of: segment) }
    }

    func updateDamageFlag(of segment: Segment) {
        segment.isDamaged = damage.contains { $0.segment == segment.name } || segment.first <= state.begin.index
        indexFiles.retry(segment)
    }
}
