import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

extension PeerFrame {
    /// Encodes the frame as pieces, to be sent one after the other. Large payloads are not copied.
    func encode(group: GroupID, at level: ClusterLevel) -> [ByteSlice] {
        var writer = FrameWriter(expecting: expectedPayloadBytes)
        // Every build must understand these two, or it could not learn that it is too old.
        writer.bytes.beginMessage(at: kind == .hello || kind == .level ? .first : level)
        writer.bytes.uint8(kind.rawValue)
        writer.bytes.uint32(group.rawValue)
        switch self {
        case .raft(let message, let entries): Self.encode(message, entries: entries, into: &writer)
        case .snapshotOffer(let offer, let chain):
            writer.bytes.uint64(offer.term)
            writer.position(offer.position)
            offer.membership.encode(into: &writer.bytes)
            writer.bytes.uint64(chain)
        case .forward(let protocolID, let id, let request):
            writer.bytes.uint8(protocolID.rawValue)
            writer.bytes.uint64(id)
            writer.payload(request)
        case .forwardReply(let id, let reply):
            writer.bytes.uint64(id)
            writer.payload(reply)
        case .hello(let hello): hello.encode(into: &writer.bytes)
        case .report(let report): report.encode(into: &writer)
        case .voters(let status): status.encode(into: &writer.bytes)
        case .level(let level): writer.bytes.uint16(level.rawValue)
        case .relay(let position, let message):
            writer.bytes.uint32(position.rawValue)
            message.encode(into: &writer)
        case .notMember(let number), .incarnationMismatch(let number): writer.bytes.uint64(number)
        case .snapshotRead(let snapshot, let offset, let length):
            writer.bytes.uint64(snapshot)
            writer.bytes.uint64(offset)
            writer.bytes.uint32(length)
        case .snapshotPart(let term, let source, let offset, let total, let bytes):
            writer.bytes.uint64(term)
            writer.position(source)
            writer.bytes.uint64(offset)
            writer.bytes.uint64(total)
            writer.payload(bytes)
        case .repairRead(let first, let last):
            writer.bytes.uint64(first)
            writer.bytes.uint64(last)
        case .repairReply(let first, let reply):
            writer.bytes.uint64(first)
            Self.encode(reply, &writer)
        case .chain(let index, let chain):
            writer.bytes.uint64(index)
            writer.bytes.uint64(chain)
        case .stateSamples(let samples): StateSample.encode(samples, into: &writer.bytes)
        case .clockRequest(let sentAt): writer.bytes.int64(sentAt.sinceStart.wholeNanoseconds)
        case .clock(let milliseconds, let requestedAt):
            writer.bytes.int64(milliseconds)
            writer.bytes.int64(requestedAt.sinceStart.wholeNanoseconds)
        case .space(let report):
            writer.bytes.uint64(report.space.free)
            writer.bytes.uint64(report.space.total)
            writer.bytes.uint64(report.bytesForBucket)
            writer.bytes.uint8(report.isLow ? 1 : 0)
            writer.bytes.uint64(report.firstIndex)
            writer.bytes.uint64(report.snapshotIndex)
        }
        return writer.finish()
    }

    private var expectedPayloadBytes: Int {
        if case .raft(_, let entries) = self { entries.first?.payloadLength ?? 0 } else { 0 }
    }

    private var kind: PeerFrameKind {
        switch self {
        case .raft(let message, _): PeerFrame.kind(of: message)
        case .snapshotOffer: .snapshot
        case .forward: .forward
        case .forwardReply: .forwardReply
        case .hello: .hello
        case .report: .report
        case .level: .level
        case .relay: .relay
        case .notMember: .notMember
        case .incarnationMismatch: .incarnationMismatch
        case .snapshotRead: .snapshotRead
        case .snapshotPart: .snapshotPart
        case .repairRead: .repairRead
        case .repairReply(_, .entries): .repairEntries
        case .repairReply(_, .absent): .repairAbsent
        case .repairReply(_, .damaged): .repairDamaged
        case .chain: .chain
        case .stateSamples: .stateSamples
        case .clockRequest: .clockRequest
        case .clock: .clock
        case .space: .space
        case .voters: .voters
        }
    }

    private static func kind(of message: RaftMessage) -> PeerFrameKind {
        switch message {
        case .preVoteRequest: .preVoteRequest
        case .preVoteReply: .preVoteReply
        case .voteRequest: .voteRequest
        case .voteReply: .voteReply
        case .append: .append
        case .appendReply: .appendReply
        case .heartbeat: .heartbeat
        case .heartbeatReply: .heartbeatReply
        case .snapshot: .snapshot
        case .snapshotReply: .snapshotReply
        case .timeoutNow: .timeoutNow
        }
    }

    private static func encode(_ message: RaftMessage, entries: [LogEntry], into writer: inout FrameWriter) {
        switch message {
        case .preVoteRequest(let request), .voteRequest(let request):
            writer.bytes.uint64(request.term)
            writer.position(request.last)
            writer.bytes.uint8(request.isTransfer ? 1 : 0)
            writer.bytes.uint8(request.ledLastTerm ? 1 : 0)
        case .preVoteReply(let reply), .voteReply(let reply):
            writer.bytes.uint64(reply.term)
            writer.bytes.uint8((reply.isGranted ? 1 : 0) | (reply.isRejoining ? 2 : 0))
        case .append(let request): encode(request, entries: entries, into: &writer)
        case .appendReply(let reply): encode(reply, &writer)
        case .heartbeat(let heartbeat):
            writer.bytes.uint64(heartbeat.term)
            writer.bytes.uint64(heartbeat.commit)
            writer.bytes.uint64(heartbeat.round)
            writer.bytes.uint64(heartbeat.rejoin?.lossCount ?? 0)
            writer.bytes.uint64(heartbeat.rejoin?.commit ?? 0)
            writer.bytes.uint64(heartbeat.inSyncAfter)
        case .heartbeatReply(let reply):
            writer.bytes.uint64(reply.term)
            writer.bytes.uint64(reply.round)
            writer.bytes.uint64(reply.roleChanges)
            writer.bytes.uint8(reply.isImpaired ? 1 : 0)
        case .snapshot: fatalError("a snapshot offer travels as PeerFrame.snapshotOffer, with its chain")
        case .snapshotReply(let reply):
            writer.bytes.uint64(reply.term)
            writer.bytes.uint64(reply.installed)
        case .timeoutNow(let timeout): writer.bytes.uint64(timeout.term)
        }
    }

    private static func encode(_ request: AppendRequest, entries: [LogEntry], into writer: inout FrameWriter) {
        guard UInt64(entries.count) == request.last - request.previous.index else {
            fatalError("append of \(request.previous.index + 1)...\(request.last) with \(entries.count) entries")
        }
        writer.bytes.uint64(request.term)
        writer.position(request.previous)
        writer.bytes.uint64(request.commit)
        writer.entries(entries)
    }

    private static func encode(_ reply: RepairReply, _ writer: inout FrameWriter) {
        switch reply {
        case .absent(let base): writer.bytes.logPoint(base)
        case .damaged(let first, let last):
            writer.bytes.uint64(first)
            writer.bytes.uint64(last)
        case .entries(let entries): writer.entries(entries)
        }
    }

    private static func encode(_ reply: AppendReply, _ writer: inout FrameWriter) {
        writer.bytes.uint64(reply.term)
        writer.bytes.uint64(reply.lossCount)
        switch reply.outcome {
        case .flushed(let index):
            writer.bytes.uint8(1)
            writer.bytes.uint64(index)
            writer.bytes.uint64(reply.written)
            writer.bytes.uint64(reply.arrived)
        case .mismatch(let rejected, let hint, let lastIndex):
            writer.bytes.uint8(0)
            writer.bytes.uint64(rejected)
            writer.position(hint)
            writer.bytes.uint64(lastIndex)
        }
    }
}

/// Collects the pieces of a frame. Small parts are copied into one piece; a large payload becomes a piece by reference.
struct FrameWriter {
    private static let referenceThreshold = 16 * 1024

    var bytes: ByteWriter
    private var pieces: [ByteSlice] = []

    /// Reserves memory for the fields of a frame, and for a payload of `payloadBytes` if that will be copied.
    init(expecting payloadBytes: Int = 0) {
        bytes = ByteWriter(capacity: 256 + (payloadBytes < Self.referenceThreshold ? payloadBytes : 0))
    }

    mutating func position(_ position: Position) {
        bytes.uint64(position.index)
        bytes.uint64(position.term)
    }

    mutating func entries(_ entries: [LogEntry]) {
        bytes.uint32(UInt32(entries.count))
        for entry in entries {
            entry.encodeWireHeader(into: &bytes)
            for piece in entry.payload { payload(piece) }
        }
    }

    mutating func payload(_ slice: ByteSlice) {
        guard slice.count >= Self.referenceThreshold else { return bytes.bytes(slice) }
        if bytes.count > 0 { pieces.append(bytes.finish()) }
        pieces.append(slice)
    }

    mutating func finish() -> [ByteSlice] {
        if bytes.count > 0 { pieces.append(bytes.finish()) }
        return pieces
    }
}
