import HoldfastBytes
import HoldfastPorts

struct SegmentScan {
    var records: [EntryRecord] = []
    /// Summary that is kept instead of `records` for an old segment whose entry positions stay on disk.
    var summary: SegmentSummary?
    var damage: [DamagedRange] = []
    /// Offset for the next entry's header, in bytes.
    var end: UInt64 = SegmentHeader.regionSize
    /// Remains of an entry that follow at `end`; nil if there are none. They must never count as entries.
    var tornTail: TornTail?
    /// Last index of the missing entries at the end of the segment; nil if none are missing.
    var missingThrough: UInt64?
    /// End of the last unreadable block, and the reason why it could not be read.
    var unreadable: (end: UInt64, failure: DiskError)?
    /// Error from reading the bytes after the last entry, which may hold more entries; nil if they were readable.
    var tailReadFailure: DiskError?
    /// Entries up to this index were certainly durable. If one cannot be found now, it is lost, and not just unwritten.
    var flushedMark: UInt64 = 0
    /// Chain checksum of the last entry found; nil if unknown.
    var lastChainChecksum: UInt64?
    var lastTerm: UInt64 = 0
    /// Kind of an entry with a valid header, if this build does not know it.
    var unknownKind: UInt32?

    var count: Int { summary?.count ?? records.count }
}

/// Reads a segment header by header. At each offset where an entry is expected, `RecoveryTable` decides.
struct SegmentScanner {
    private let header: SegmentHeader
    private let name: String
    private let state: LogState
    /// Index of this segment's last entry, known from the next segment's start; nil for the last segment.
    private let limit: UInt64?
    /// Index of the last entry that was committed while it was durable here. The log may have lost it since.
    private let committed: UInt64
    private let verifiesPayloads: Bool
    private var window: FileWindow
    private var scan = SegmentScan()
    private var offset = SegmentHeader.regionSize
    private var expected: UInt64
    private var epoch: UInt32
    /// Entry headers found after the first damage; nil before any damage. `series` is the subset of `all` that is
    /// probably not misplaced.
    private var candidates: (all: [HeaderCandidate], series: [HeaderCandidate])?
    /// Highest index in the headers that the scan has skipped. All entries up to this index were written once. If the
    /// scan does not find one of them, that entry counts as missing, and the log does not end before it.
    private var highestSkippedIndex: UInt64 = 0
    /// Offset of the last stale header that the search for `candidates` has found; 0 if there is none.
    private var lastStaleOffset: UInt64 = 0

    init(
        _ disk: any Disk, _ file: DiskFile, header: SegmentHeader, chainBefore: UInt64?, state: LogState,
        limit: UInt64?, flushedMark: UInt64, committed: UInt64 = 0, verifiesPayloads: Bool = true
    ) throws(DiskError) {
        self.verifiesPayloads = verifiesPayloads
        self.header = header
        self.state = state
        self.limit = limit
        self.committed = committed
        name = FileNames.segment(header.first)
        window = try FileWindow(disk, file, windowSize: verifiesPayloads ? 1 << 20 : 1 << 16)
        expected = header.first
        epoch = header.epoch
        scan.flushedMark = max(flushedMark, limit ?? 0)
        scan.lastChainChecksum = chainBefore
        scan.lastTerm = header.previous.term
    }

    mutating func run() throws(DiskError) -> SegmentScan {
        while limit.map({ expected <= $0 }) ?? true {
            let (evidence, found) = try examineHeader()
            var payload = PayloadEvidence.unknown
            if let found { payload = try isPayloadIntact(found) ? .intact : .damaged }
            var successor: HeaderCandidate?
            if evidence != .intact || payload != .intact { successor = try findSuccessor() }
            let decision = RecoveryTable.decide(
                header: evidence, payload: payload, successor: successor == nil ? .none : .found,
                mark: expected <= max(scan.flushedMark, highestSkippedIndex) ? .flushed : .none)
            guard let decision else { fatalError("SegmentScanner: \(evidence) with \(payload)") }
            switch (decision, found, successor) {
            case (.accept, .some(let found), _): accept(found)
            case (.damagedPayload, .some(let found), _): recordDamagedPayload(found)
            case (.damagedHeader, _, .some(let successor)): recordDamagedHeaders(until: successor)
            case (.missing, _, _): return recordMissingTail()
            case (.cut, _, _):
                scan.tornTail = try classifyTornTail(found)
                return finish()
            case (.end, _, _): return finish()
            default: fatalError("SegmentScanner: \(decision) at \(expected)")
            }
        }
        return finish()
    }

    private mutating func finish() -> SegmentScan {
        scan.end = offset
        scan.unreadable = window.unreadable
        scan.tailReadFailure = window.unreadable.flatMap { $0.end > offset ? $0.failure : nil }
        return scan
    }

    private mutating func classifyTornTail(_ found: EntryHeader?) throws(DiskError) -> TornTail {
        let inspection = TornTailInspection(
            offset: offset, salt: header.salt, index: expected, hasStaleHeaders: lastStaleOffset > offset)
        if let found { return try inspection.classifyPayload(of: found, in: &window) }
        return try inspection.classifyHeader(in: &window) { [self] in !isCurrent($0) }
    }

    private mutating func examineHeader() throws(DiskError) -> (HeaderEvidence, EntryHeader?) {
        let bytes = try window.bytes(at: offset, count: EntryHeader.size)
        guard let bytes, let found = decodeCurrentHeader(bytes) else {
            return (try isBrokenHeader(bytes) ? .wrong : .absent, nil)
        }
        let continues = scan.lastChainChecksum.map { found.continues($0) } ?? true
        if found.index == expected && continues && found.term >= scan.lastTerm { return (.intact, found) }
        return (.wrong, nil)
    }

    /// Whether an entry was written at `offset`. `bytes` is nil if the file ends before a whole header. Each append
    /// fills its last page with zeros, but the next page may hold anything from an earlier use of the file.
    private mutating func isBrokenHeader(_ bytes: ByteSlice?) throws(DiskError) -> Bool {
        guard offset < window.size, bytes.flatMap({ EntryHeader.decode($0, fallback: .noop) }) == nil else {
            return false
        }
        if let bytes, EntryHeader.resembles(bytes, salt: header.salt, index: expected) { return true }
        let padding = (WriteBatch.page - offset % WriteBatch.page) % WriteBatch.page
        let rest = try window.bytes(at: offset, count: Int(min(padding, window.size - offset)))
        return rest?.withUnsafeBytes { $0.contains { $0 != 0 } } ?? false
    }

    private mutating func decodeCurrentHeader(_ bytes: ByteSlice) -> EntryHeader? {
        guard let found = EntryHeader.decode(bytes, fallback: .noop), isCurrent(found) else { return nil }
        if found.kind.rawValue == bytes[EntryHeader.kindOffset] { return found }
        scan.unknownKind = UInt32(bytes[EntryHeader.kindOffset])
        return nil
    }

    private func isCurrent(_ found: EntryHeader) -> Bool {
        found.salt == header.salt && found.group == header.group && found.epoch >= epoch
            && !state.isStale(epoch: found.epoch, index: found.index)
    }

    private mutating func isPayloadIntact(_ found: EntryHeader) throws(DiskError) -> Bool {
        guard verifiesPayloads else { return true }
        return try window.checksum(at: offset + UInt64(EntryHeader.size), count: found.payloadLength)
            == found.payloadChecksum
    }

    private mutating func accept(_ found: EntryHeader) {
        scan.records.append(EntryRecord(found, at: offset))
        // A header can only prove that earlier entries were durable, so a higher `flushedMark` is not trusted.
        scan.flushedMark = max(scan.flushedMark, min(found.flushedMark, max(found.index, 1) - 1))
        scan.lastChainChecksum = found.chain
        scan.lastTerm = found.term
        epoch = found.epoch
        offset += found.span
        expected += 1
    }

    private mutating func recordDamagedPayload(_ found: EntryHeader) {
        scan.damage.append(
            DamagedRange(
                kind: .payload, first: expected, last: expected, segment: name, offset: offset,
                byteCount: found.span, chainBefore: scan.lastChainChecksum, chainAfter: found.chain,
                identity: EntryRecord(found, at: offset).identity))
        accept(found)
    }

    /// Records the entries before the header `successor` as damaged. `successor` supplies the term, length and checksum
    /// of the last damaged entry.
    private mutating func recordDamagedHeaders(until successor: HeaderCandidate) {
        let last = successor.index - 1
        scan.damage.append(
            DamagedRange(
                kind: .header, first: expected, last: last, segment: name, offset: offset,
                byteCount: successor.offset - offset, chainBefore: scan.lastChainChecksum, chainAfter: nil,
                identity: successor.previous))
        while expected < last { addLostEntry(term: scan.lastTerm) }
        addLostEntry(term: max(successor.previous.term, scan.lastTerm))
        scan.lastChainChecksum = nil
        offset = successor.offset
    }

    private mutating func recordMissingTail() -> SegmentScan {
        let last = limit ?? max(scan.flushedMark, highestSkippedIndex)
        scan.damage.append(
            DamagedRange(
                kind: .missing, first: expected, last: last, segment: name, offset: offset, byteCount: nil,
                chainBefore: scan.lastChainChecksum, chainAfter: nil, identity: nil))
        while expected <= last { addLostEntry(term: scan.lastTerm) }
        scan.lastChainChecksum = nil
        scan.missingThrough = last
        var scan = finish()
        // New entries go after the end of the file, to leave space for copies of the missing ones, of unknown size.
        let alignment = UInt64(EntryHeader.alignment)
        scan.end = max(offset, (window.size + alignment - 1) / alignment * alignment)
        return scan
    }

    private mutating func addLostEntry(term: UInt64) {
        scan.records.append(EntryRecord(lostTerm: term))
        scan.lastTerm = term
        expected += 1
    }

    /// Finds the header with the next higher index, at which the scan can continue. Simply taking the next header in
    /// the file is unsafe: it could be a misplaced copy of a much later header, and all entries between would count as
    /// lost.
    private mutating func findSuccessor() throws(DiskError) -> HeaderCandidate? {
        if candidates == nil {
            let all = try findCandidates()
            candidates = (all, HeaderCandidate.longestSeries(of: all))
        }
        guard let candidates else { return nil }
        for candidate in candidates.all where isAhead(candidate) {
            scan.flushedMark = max(scan.flushedMark, min(candidate.flushedMark, candidate.index - 1))
            // Entries that were written together have the same `flushedMark`, so their headers prove nothing about each
            // other. Only `committed` can prove that they were durable.
            scan.flushedMark = max(scan.flushedMark, min(committed, candidate.index))
        }
        for candidate in candidates.all where candidate.offset < offset && candidate.epoch >= epoch {
            highestSkippedIndex = max(highestSkippedIndex, candidate.index)
        }
        return nearest(of: candidates.series) ?? nearest(of: candidates.all)
    }

    /// Candidate with the lowest index after the expected entry. Of two copies of that header, the copy at the higher
    /// offset is chosen.
    private func nearest(of candidates: [HeaderCandidate]) -> HeaderCandidate? {
        var nearest: HeaderCandidate?
        for candidate in candidates where isAhead(candidate) && !isMisplaced(candidate) {
            if nearest.map({ candidate.index <= $0.index }) ?? true { nearest = candidate }
        }
        return nearest
    }

    private func isAhead(_ candidate: HeaderCandidate) -> Bool {
        guard candidate.offset > offset, candidate.index > expected, candidate.epoch >= epoch,
            limit.map({ candidate.index <= $0 }) ?? true
        else { return false }
        // There must be space for the headers of all entries between the expected one and this one.
        return candidate.index - expected <= (candidate.offset - offset) / UInt64(EntryHeader.size)
    }

    /// Whether `candidate` is the header after the expected entry, but at a wrong offset. This header repeats the
    /// length of the expected entry, so its right offset is known.
    private func isMisplaced(_ candidate: HeaderCandidate) -> Bool {
        guard candidate.index == expected + 1, candidate.previous.isKnown else { return false }
        return candidate.offset != offset + EntryHeader.span(payloadLength: Int(candidate.previous.payloadLength))
    }

    /// Finds all valid headers after `offset`, in the order of their offsets.
    private mutating func findCandidates() throws(DiskError) -> [HeaderCandidate] {
        var found: [HeaderCandidate] = []
        let step = UInt64(EntryHeader.alignment)
        let chunk = 1 << 18
        var start = offset + step
        while start < window.size {
            let count = Int(min(UInt64(chunk), window.size - start))
            guard let bytes = try window.bytes(at: start, count: count) else { break }
            for distance in SegmentScanner.magicOffsets(in: bytes) {
                let headerOffset = start + UInt64(distance)
                guard let headerBytes = try window.bytes(at: headerOffset, count: EntryHeader.size) else { continue }
                guard let header = decodeCurrentHeader(headerBytes) else {
                    if EntryHeader.decode(headerBytes) != nil { lastStaleOffset = headerOffset }
                    continue
                }
                found.append(
                    HeaderCandidate(
                        offset: headerOffset, index: header.index, flushedMark: header.flushedMark, epoch: header.epoch,
                        previous: header.previous))
            }
            start += UInt64(chunk)
        }
        return found
    }

    static func magicOffsets(in bytes: ByteSlice) -> [Int] {
        bytes.withUnsafeBytes { raw in
            let magic = EntryHeader.magic.bigEndian
            var found: [Int] = []
            var offset = 0
            while offset + 4 <= raw.count {
                if raw.loadUnaligned(fromByteOffset: offset, as: UInt32.self) == magic { found.append(offset) }
                offset += EntryHeader.alignment
            }
            return found
        }
    }
}
