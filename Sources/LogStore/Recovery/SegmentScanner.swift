import HoldfastBytes
import HoldfastPorts

struct SegmentScan {
    var records: [EntryRecord] = []
    /// Replaces `records` if the segment is to be released.
    var summary: SegmentSummary?
    var damage: [DamagedRange] = []
    /// Offset for the next entry's header, in bytes.
    var end: UInt64 = SegmentHeader.regionSize
    /// Whether remains of an interrupted write follow at `end`. They must never count as entries.
    var isCut = false
    /// Last index of the missing entries at the end of the segment; nil if none are missing.
    var missingThrough: UInt64?
    /// End of the last unreadable block, and the reason why it could not be read.
    var unreadable: (end: UInt64, failure: DiskFailure)?
    /// Error from reading the bytes after the last entry, which may hold more entries; nil if they were readable.
    var lostEnd: DiskFailure?
    /// Entries up to this index were certainly durable. If one cannot be found now, it is lost, and not just unwritten.
    var mark: UInt64 = 0
    /// Chain checksum of the last entry found; nil if unknown.
    var lastChain: UInt64?
    var lastTerm: UInt64 = 0
    /// Kind of an entry with a valid header, if this build does not know it.
    var unknownKind: UInt32?

    var count: Int { summary?.count ?? records.count }
}

/// Reads a segment header by header. At each place where an entry is expected, `RecoveryTable` decides.
struct SegmentScanner {
    private let header: SegmentHeader
    private let name: String
    private let state: LogState
    /// Last index that this segment must have, as the next one begins after it; nil for the last segment.
    private let limit: UInt64?
    private let verifiesPayloads: Bool
    private var window: FileWindow
    private var scan = SegmentScan()
    private var position = SegmentHeader.regionSize
    private var expected: UInt64
    private var epoch: UInt32
    /// Headers found after the first damage: all, and those probably in their right places. Nil before any damage.
    private var traces: (all: [HeaderTrace], series: [HeaderTrace])?
    /// Highest index in the headers that the scan has skipped. All entries up to this index were written once. If the
    /// scan does not find one of them, that entry counts as missing, and the log does not end before it.
    private var lastAstray: UInt64 = 0

    init(
        _ disk: any Disk, _ file: DiskFile, header: SegmentHeader, chainBefore: UInt64?, state: LogState,
        limit: UInt64?, mark: UInt64, verifiesPayloads: Bool = true
    ) throws(DiskFailure) {
        self.verifiesPayloads = verifiesPayloads
        self.header = header
        self.state = state
        self.limit = limit
        name = FileNames.segment(header.first)
        window = try FileWindow(disk, file, windowSize: verifiesPayloads ? 1 << 20 : 1 << 16)
        expected = header.first
        epoch = header.epoch
        scan.mark = max(mark, limit ?? 0)
        scan.lastChain = chainBefore
        scan.lastTerm = header.previous.term
    }

    mutating func run() throws(DiskFailure) -> SegmentScan {
        while limit.map({ expected <= $0 }) ?? true {
            let (evidence, found) = try probe()
            var body = BodyEvidence.unknown
            if let found { body = try isBodyIntact(found) ? .intact : .damaged }
            var successor: HeaderTrace?
            if evidence != .intact || body != .intact { successor = try successorTrace() }
            let decision = RecoveryTable.decide(
                header: evidence, body: body, successor: successor == nil ? .none : .found,
                mark: expected <= max(scan.mark, lastAstray) ? .flushed : .none)
            guard let decision else { fatalError("SegmentScanner: \(evidence) with \(body)") }
            switch (decision, found, successor) {
            case (.accept, .some(let found), _): accept(found)
            case (.damagedPayload, .some(let found), _): keepDamagedPayload(found)
            case (.damagedHeader, _, .some(let successor)): keepDamagedHeaders(until: successor)
            case (.missing, _, _): return loseRest()
            case (.cut, _, _):
                scan.isCut = true
                return finish()
            case (.end, _, _): return finish()
            default: fatalError("SegmentScanner: \(decision) at \(expected)")
            }
        }
        return finish()
    }

    private mutating func finish() -> SegmentScan {
        scan.end = position
        scan.unreadable = window.unreadable
        scan.lostEnd = window.unreadable.flatMap { $0.end > position ? $0.failure : nil }
        return scan
    }

    private mutating func probe() throws(DiskFailure) -> (HeaderEvidence, EntryHeader?) {
        guard let bytes = try window.bytes(at: position, count: EntryHeader.size),
            let found = liveHeader(bytes)
        else { return (.absent, nil) }
        let continues = scan.lastChain.map { found.continues($0) } ?? true
        if found.index == expected && continues && found.term >= scan.lastTerm { return (.intact, found) }
        return (.misplaced, nil)
    }

    private mutating func liveHeader(_ bytes: ByteSlice) -> EntryHeader? {
        guard let found = EntryHeader.decode(bytes, fallback: .noop), isLive(found) else { return nil }
        if found.kind.rawValue == bytes[EntryHeader.kindOffset] { return found }
        scan.unknownKind = UInt32(bytes[EntryHeader.kindOffset])
        return nil
    }

    private func isLive(_ found: EntryHeader) -> Bool {
        found.salt == header.salt && found.group == header.group && found.epoch >= epoch
            && !state.isVoid(epoch: found.epoch, index: found.index)
    }

    private mutating func isBodyIntact(_ found: EntryHeader) throws(DiskFailure) -> Bool {
        guard verifiesPayloads else { return true }
        return try window.checksum(at: position + UInt64(EntryHeader.size), count: found.payloadLength)
            == found.payloadChecksum
    }

    private mutating func accept(_ found: EntryHeader) {
        scan.records.append(EntryRecord(found, at: position))
        // A header can only prove that earlier entries were durable, so a higher `flushedMark` is not trusted.
        scan.mark = max(scan.mark, min(found.flushedMark, max(found.index, 1) - 1))
        scan.lastChain = found.chain
        scan.lastTerm = found.term
        epoch = found.epoch
        position += found.span
        expected += 1
    }

    private mutating func keepDamagedPayload(_ found: EntryHeader) {
        scan.damage.append(
            DamagedRange(
                kind: .payload, first: expected, last: expected, segment: name, offset: position,
                byteCount: found.span, chainBefore: scan.lastChain, chainAfter: found.chain,
                identity: EntryRecord(found, at: position).identity))
        accept(found)
    }

    /// Records the entries before header `successor` as damaged. It repeats term, length and checksum of the last one.
    private mutating func keepDamagedHeaders(until successor: HeaderTrace) {
        let last = successor.index - 1
        scan.damage.append(
            DamagedRange(
                kind: .header, first: expected, last: last, segment: name, offset: position,
                byteCount: successor.position - position, chainBefore: scan.lastChain, chainAfter: nil,
                identity: successor.previous))
        while expected < last { addLost(term: scan.lastTerm) }
        addLost(term: max(successor.previous.term, scan.lastTerm))
        scan.lastChain = nil
        position = successor.position
    }

    private mutating func loseRest() -> SegmentScan {
        let last = limit ?? max(scan.mark, lastAstray)
        scan.damage.append(
            DamagedRange(
                kind: .missing, first: expected, last: last, segment: name, offset: position, byteCount: nil,
                chainBefore: scan.lastChain, chainAfter: nil, identity: nil))
        while expected <= last { addLost(term: scan.lastTerm) }
        scan.lastChain = nil
        scan.missingThrough = last
        var scan = finish()
        // New entries go after the end of the file, to leave room for copies of the missing ones, of unknown size.
        let alignment = UInt64(EntryHeader.alignment)
        scan.end = max(position, (window.size + alignment - 1) / alignment * alignment)
        return scan
    }

    private mutating func addLost(term: UInt64) {
        scan.records.append(EntryRecord(lostTerm: term))
        scan.lastTerm = term
        expected += 1
    }

    /// Finds the header with the next higher index, at which the scan can continue. The next header in the file could
    /// be a misplaced copy of a much later one, and all entries between would then count as lost.
    private mutating func successorTrace() throws(DiskFailure) -> HeaderTrace? {
        if traces == nil {
            let all = try findTraces()
            traces = (all, HeaderTrace.longestSeries(of: all))
        }
        guard let traces else { return nil }
        for trace in traces.all where isAhead(trace) { scan.mark = max(scan.mark, min(trace.mark, trace.index - 1)) }
        for trace in traces.all where trace.position < position && trace.epoch >= epoch {
            lastAstray = max(lastAstray, trace.index)
        }
        return nearest(of: traces.series) ?? nearest(of: traces.all)
    }

    /// Header with the lowest index after the expected entry. If there are two copies, the one at the higher offset.
    private func nearest(of traces: [HeaderTrace]) -> HeaderTrace? {
        var nearest: HeaderTrace?
        for trace in traces where isAhead(trace) && !isDisplaced(trace) {
            if nearest.map({ trace.index <= $0.index }) ?? true { nearest = trace }
        }
        return nearest
    }

    private func isAhead(_ trace: HeaderTrace) -> Bool {
        guard trace.position > position, trace.index > expected, trace.epoch >= epoch,
            limit.map({ trace.index <= $0 }) ?? true
        else { return false }
        // There must be room for the headers of all entries between the expected one and this one.
        return trace.index - expected <= (trace.position - position) / UInt64(EntryHeader.size)
    }

    /// Whether `trace`, the header after the expected entry, is in a wrong place. This header repeats the length of the
    /// expected entry, so its right place is known.
    private func isDisplaced(_ trace: HeaderTrace) -> Bool {
        guard trace.index == expected + 1, trace.previous.isKnown else { return false }
        return trace.position != position + EntryHeader.span(payloadLength: Int(trace.previous.payloadLength))
    }

    /// Finds all valid headers after `position`, in the order of their offsets.
    private mutating func findTraces() throws(DiskFailure) -> [HeaderTrace] {
        var found: [HeaderTrace] = []
        let step = UInt64(EntryHeader.alignment)
        let chunk = 1 << 18
        var start = position + step
        while start < window.size {
            let count = Int(min(UInt64(chunk), window.size - start))
            guard let bytes = try window.bytes(at: start, count: count) else { break }
            for offset in SegmentScanner.magicOffsets(in: bytes) {
                let place = start + UInt64(offset)
                guard let candidate = try window.bytes(at: place, count: EntryHeader.size),
                    let header = liveHeader(candidate)
                else { continue }
                found.append(
                    HeaderTrace(
                        position: place, index: header.index, mark: header.flushedMark, epoch: header.epoch,
                        previous: header.previous))
            }
            start += UInt64(chunk)
        }
        return found
    }

    private static func magicOffsets(in bytes: ByteSlice) -> [Int] {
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
