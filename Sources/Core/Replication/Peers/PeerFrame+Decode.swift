import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

extension PeerFrame {
    /// Decodes a frame, and verifies the checksums of its log entries. Payloads are not copied.
    static func decode(_ frame: ByteSlice) throws(DecodeError) -> (group: GroupID, frame: PeerFrame) {
        var reader = try ByteReader(message: frame)
        let rawKind = try reader.uint8()
        guard let kind = PeerFrameKind(rawValue: rawKind) else {
            throw .badValue("peer frame kind", Int64(rawKind))
        }
        let group = try reader.uint32()
        let decoded = try decodeBody(kind, &reader)
        try reader.requireEnd()
        return (GroupID(group), decoded)
    }

    private static func decodeBody(_ kind: PeerFrameKind, _ reader: inout ByteReader) throws(DecodeError) -> PeerFrame {
        switch kind {
        case .preVoteRequest: .raft(.preVoteRequest(try voteRequest(&reader)), entries: [])
        case .voteRequest: .raft(.voteRequest(try voteRequest(&reader)), entries: [])
        case .preVoteReply: .raft(.preVoteReply(try voteReply(&reader)), entries: [])
        case .voteReply: .raft(.voteReply(try voteReply(&reader)), entries: [])
        case .append: try append(&reader)
        case .appendReply: .raft(.appendReply(try appendReply(&reader)), entries: [])
        case .heartbeat: .raft(.heartbeat(try heartbeat(&reader)), entries: [])
        case .heartbeatReply: .raft(.heartbeatReply(try heartbeatReply(&reader)), entries: [])
        case .snapshot:
            .snapshotOffer(
                SnapshotOffer(
                    term: try reader.uint64(), position: try position(&reader),
                    membership: try Membership(reading: &reader)),
                chain: try reader.uint64())
        case .snapshotReply:
            .raft(.snapshotReply(SnapshotReply(term: try reader.uint64(), installed: try reader.uint64())), entries: [])
        case .timeoutNow: .raft(.timeoutNow(TimeoutNow(term: try reader.uint64())), entries: [])
        case .forward:
            .forward(
                ProtocolID(rawValue: try reader.uint8()), id: try reader.uint64(),
                request: try reader.bytes(reader.remaining))
        case .hello: .hello(try Hello(reading: &reader))
        case .report: .report(try PeerReport(reading: &reader))
        case .voters: .voters(try VoterStatus(reading: &reader))
        case .level: .level(ClusterLevel(rawValue: try reader.uint16()))
        case .relay:
            .relay(position: RelayPosition(rawValue: try reader.uint32()), try RelayMessage(reading: &reader))
        case .notMember: .notMember(configuration: try reader.uint64())
        case .incarnationMismatch: .incarnationMismatch(configuration: try reader.uint64())
        case .forwardReply: .forwardReply(id: try reader.uint64(), reply: try reader.bytes(reader.remaining))
        case .snapshotRead:
            .snapshotRead(snapshot: try reader.uint64(), offset: try reader.uint64(), length: try reader.uint32())
        case .snapshotPart:
            .snapshotPart(
                term: try reader.uint64(), source: try position(&reader), offset: try reader.uint64(),
                total: try reader.uint64(), bytes: try reader.bytes(reader.remaining))
        case .repairRead: .repairRead(first: try reader.uint64(), last: try reader.uint64())
        case .repairEntries: .repairReply(first: try reader.uint64(), .entries(try entries(&reader)))
        case .repairAbsent: .repairReply(first: try reader.uint64(), .absent(base: try reader.logPoint()))
        case .repairDamaged:
            .repairReply(
                first: try reader.uint64(), .damaged(first: try reader.uint64(), last: try reader.uint64()))
        case .chain: .chain(index: try reader.uint64(), chain: try reader.uint64())
        case .stateSamples: .stateSamples(try StateSample.list(reading: &reader))
        case .clockRequest: .clockRequest(sentAt: try instant(&reader))
        case .clock: .clock(milliseconds: try time(&reader), requestedAt: try instant(&reader))
        case .space:
            .space(
                SpaceReport(
                    space: DiskSpace(free: try reader.uint64(), total: try reader.uint64()),
                    bytesForBucket: try reader.uint64(), isLow: try reader.flag(), firstIndex: try reader.uint64(),
                    snapshotIndex: try reader.uint64()))
        }
    }

    private static func entries(_ reader: inout ByteReader) throws(DecodeError) -> [LogEntry] {
        let count = Int(try reader.uint32())
        try reader.requireElements(count, minimumSize: LogEntry.wireHeaderSize)
        var entries: [LogEntry] = []
        entries.reserveCapacity(count)
        for _ in 0..<count { entries.append(try LogEntry.decodeWire(from: &reader)) }
        return entries
    }

    static func position(_ reader: inout ByteReader) throws(DecodeError) -> Position {
        Position(index: try reader.uint64(), term: try reader.uint64())
    }

    private static func time(_ reader: inout ByteReader) throws(DecodeError) -> Int64 {
        let milliseconds = try reader.int64()
        // The limit is later than any real date, and low enough that additions to it cannot overflow.
        guard (0...(1 << 53)).contains(milliseconds) else { throw .badValue("time", milliseconds) }
        return milliseconds
    }

    private static func instant(_ reader: inout ByteReader) throws(DecodeError) -> Instant {
        let nanoseconds = try reader.int64()
        guard nanoseconds >= 0 else { throw .badValue("monotonic time", nanoseconds) }
        return Instant(sinceStart: .nanoseconds(nanoseconds))
    }

    private static func voteRequest(_ reader: inout ByteReader) throws(DecodeError) -> VoteRequest {
        VoteRequest(
            term: try reader.uint64(), last: try position(&reader), isTransfer: try reader.flag(),
            ledLastTerm: try reader.flag())
    }

    private static func voteReply(_ reader: inout ByteReader) throws(DecodeError) -> VoteReply {
        let term = try reader.uint64()
        let flags = try reader.uint8()
        guard flags <= 3 else { throw .badValue("vote", Int64(flags)) }
        return VoteReply(term: term, isGranted: flags & 1 == 1, isRejoining: flags & 2 == 2)
    }

    private static func heartbeat(_ reader: inout ByteReader) throws(DecodeError) -> Heartbeat {
        let beat = Heartbeat(term: try reader.uint64(), commit: try reader.uint64(), round: try reader.uint64())
        let goal = RejoinGoal(lossCount: try reader.uint64(), commit: try reader.uint64())
        return Heartbeat(
            term: beat.term, commit: beat.commit, round: beat.round, rejoin: goal.lossCount > 0 ? goal : nil,
            inSyncAfter: try reader.uint64())
    }

    private static func heartbeatReply(_ reader: inout ByteReader) throws(DecodeError) -> HeartbeatReply {
        HeartbeatReply(
            term: try reader.uint64(), round: try reader.uint64(), roleChanges: try reader.uint64(),
            isImpaired: try reader.flag())
    }

    private static func appendReply(_ reader: inout ByteReader) throws(DecodeError) -> AppendReply {
        let term = try reader.uint64()
        let lossCount = try reader.uint64()
        if try reader.flag() {
            let flushed = try reader.uint64()
            return AppendReply(
                term: term, outcome: .flushed(flushed), written: try reader.uint64(), arrived: try reader.uint64(),
                lossCount: lossCount)
        }
        return AppendReply(
            term: term,
            outcome: .mismatch(
                rejected: try reader.uint64(), hint: try position(&reader), lastIndex: try reader.uint64()),
            lossCount: lossCount)
    }

    /// Layout: term, previous position, commit index, entry count, entries. Other fields are computed from the entries.
    private static func append(_ reader: inout ByteReader) throws(DecodeError) -> PeerFrame {
        let term = try reader.uint64()
        let previous = try position(&reader)
        let commit = try reader.uint64()
        let count = Int(try reader.uint32())
        try reader.requireElements(count, minimumSize: LogEntry.wireHeaderSize)
        guard previous.index <= UInt64.max - UInt64(count) else {
            throw .badValue("previous index", Int64(truncatingIfNeeded: previous.index))
        }
        var request = AppendRequest(
            term: term, previous: previous, last: previous.index + UInt64(count), runs: [], commit: commit)
        var entries: [LogEntry] = []
        entries.reserveCapacity(count)
        for offset in 0..<count {
            let entry = try LogEntry.decodeWire(from: &reader)
            guard entry.index == previous.index + UInt64(offset) + 1 else {
                throw .badValue("entry index", Int64(truncatingIfNeeded: entry.index))
            }
            if request.runs.last?.term != entry.term {
                request.runs.append(TermRun(term: entry.term, first: entry.index))
            }
            if entry.kind == .configuration {
                let configuration = try GroupConfiguration(decoding: entry.payload)
                request.memberships.append(
                    MembershipEntry(index: entry.index, membership: configuration.membership))
            }
            entries.append(entry)
        }
        return .raft(.append(request), entries: entries)
    }
}
