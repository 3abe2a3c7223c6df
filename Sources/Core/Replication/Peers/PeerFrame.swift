import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Message on a link between two nodes, after the transport's handshake.
/// Byte layout: the level (`ByteWriter.beginMessage`), kind u8, group u32, then the fields of the kind in
/// declaration order, big-endian.
enum PeerFrame {
    /// A Raft message, except for a snapshot offer. An `AppendRequest` comes with its entries.
    case raft(RaftMessage, entries: [LogEntry])
    /// Raft's offer of a snapshot. `chain` is the chain checksum of the offered entry, after which the receiver's new
    /// log will begin.
    case snapshotOffer(SnapshotOffer, chain: UInt64)
    /// A client's request, forwarded to the node that can serve it. The reply carries the same id.
    case forward(ProtocolID, id: UInt64, request: ByteSlice)
    case forwardReply(id: UInt64, reply: ByteSlice)
    /// Requests a chunk of the snapshot whose last entry has the index `snapshot`. At offset 0, the peer may send a
    /// newer snapshot instead.
    case snapshotRead(snapshot: UInt64, offset: UInt64, length: UInt32)
    /// Part of the snapshot whose last entry is at `source`. `total` is the size of the whole snapshot; 0 if the sender
    /// does not have it. All entries that the snapshot covers were committed in the sender's `term` or earlier.
    case snapshotPart(term: UInt64, source: Position, offset: UInt64, total: UInt64, bytes: ByteSlice)
    /// Asks for entries `first ... last`, which are damaged at the sender.
    case repairRead(first: UInt64, last: UInt64)
    case repairReply(first: UInt64, RepairReply)
    /// Chain checksum of an entry that the sender has applied. Equal checksums mean equal logs up to this entry.
    case chain(index: UInt64, chain: UInt64)
    /// The newest digests of the sender's state. See `StateComparison`.
    case stateSamples([StateSample])
    /// Asks for the receiver's clock. `sentAt` is the sender's monotonic time.
    case clockRequest(sentAt: Instant)
    /// The sender's clock, in milliseconds since 1970. `requestedAt` repeats `sentAt` of the request.
    case clock(milliseconds: Int64, requestedAt: Instant)
    case space(SpaceReport)
    /// The leader's view of the voters.
    case voters(VoterStatus)
    /// The first frame on a link. It has the id of the sender's data directory, and its addresses for clients.
    case hello(Hello)
    /// Tells the receiver that it is not a member, according to the committed configuration at this log index.
    case notMember(configuration: UInt64)
    /// The configuration at this log index records another data directory for the receiver's id.
    case incarnationMismatch(configuration: UInt64)
    case report(PeerReport)
    /// The cluster's level, for a receiver that does not support it.
    case level(ClusterLevel)
    /// Message of the relay, which carries the streams of a node's proxy to the leader.
    case relay(position: RelayPosition, RelayMessage)

    /// Term that the receiver may enter because of this frame; 0 if the frame has none.
    var term: Term {
        switch self {
        case .raft(let message, _): message.term
        case .snapshotOffer(let offer, _): offer.term
        case .snapshotPart(let term, _, _, _, _): term
        case .report(let report): max(report.log.term, report.log.generation.term)
        default: 0
        }
    }

    /// Whether the frame is accepted from a node of another `Generation`, such as one that was left out when an
    /// operator accepted a loss of entries.
    var crossesGenerations: Bool {
        switch self {
        case .hello, .report: true
        default: false
        }
    }

    /// Lane of the frame. Frames whose order matters share a lane, and a control frame must be small.
    var lane: PeerLane {
        switch self {
        // A removed leader sends TimeoutNow without waiting for replies. The successor needs the earlier appends.
        case .raft(.append, _), .raft(.timeoutNow, _): .entries
        case .relay: .relay
        case .forward, .forwardReply: .requests
        case .snapshotPart, .repairReply: .copies
        default: .control
        }
    }
}

enum PeerFrameKind: UInt8 {
    case preVoteRequest = 1
    case preVoteReply, voteRequest, voteReply, append, appendReply, heartbeat, heartbeatReply
    case snapshot, snapshotReply, timeoutNow
    case forward = 32
    case forwardReply, snapshotRead, snapshotPart
    case hello = 37
    case notMember, incarnationMismatch, report, level, relay
    case repairRead = 48
    case repairEntries, repairAbsent, repairDamaged, chain, clock, space, voters, stateSamples
    case clockRequest = 60
}
