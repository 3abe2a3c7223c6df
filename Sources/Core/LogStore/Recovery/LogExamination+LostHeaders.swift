import HoldfastBytes
import HoldfastPorts

/// Guesses the header of a segment whose beginning is destroyed, for example by logrotate's `copytruncate`. Only
/// offline tools do this. A guessed term is good enough to copy the remaining entries, but not to vote.
extension LogExamination {
    /// Takes salt and epoch from the first remaining entry. Without one, all entries of the segment count as missing.
    func guessHeader(first: UInt64, _ path: String) throws(LogStoreError) -> SegmentHeader {
        let entry = try wrapDiskError { () throws(DiskError) in try findEntry(from: first, path) }
        return SegmentHeader(
            group: state.group, first: first, salt: entry?.salt ?? first, previousChainChecksum: 0,
            previous: EntryIdentity(termOnly: 1), epoch: entry?.epoch ?? state.epoch, previousFirst: 0)
    }

    /// Completes a guessed header from the scan of the segment before it.
    mutating func completeGuessedHeader(_ number: Int) {
        guard segments[number].hasGuessedHeader, number > 0 else { return }
        let before = segments[number - 1].scan
        segments[number].header.previous = EntryIdentity(termOnly: before.lastTerm)
        segments[number].header.previousChainChecksum = before.lastChainChecksum ?? 0
    }

    /// Remains from an earlier use of the file are skipped: they have a lower index, or an outdated epoch.
    private func findEntry(from first: UInt64, _ path: String) throws(DiskError) -> EntryHeader? {
        let file = try disk.open(path, .readOnly)
        defer { disk.close(file) }
        var window = try FileWindow(disk, file)
        let chunk = 1 << 18
        for start in stride(from: SegmentHeader.regionSize, to: window.size, by: chunk) {
            let bytes = try window.bytes(at: start, count: min(chunk, Int(window.size - start))) ?? .empty
            for offset in SegmentScanner.magicOffsets(in: bytes).map({ start + UInt64($0) }) {
                guard let head = try window.bytes(at: offset, count: EntryHeader.size),
                    let entry = EntryHeader.decode(head, fallback: .noop), entry.group == state.group,
                    entry.index >= first, entry.index - first <= offset / UInt64(EntryHeader.size),
                    entry.epoch >= state.baseEpoch, !state.isStale(epoch: entry.epoch, index: entry.index)
                else { continue }
                return entry
            }
        }
        return nil
    }
}
