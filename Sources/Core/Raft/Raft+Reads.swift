// Linearizable reads without a log entry: ReadIndex (thesis §6.4).

/// Reads that a leader has not served yet. First, a majority must confirm in a heartbeat round that this member still
/// leads. A round is one heartbeat to each follower, all with the same number.
struct ReadQueue: Hashable, Sendable {
    struct Barrier: Hashable, Sendable {
        let id: UInt64
        let index: LogIndex
        /// Number of the heartbeat round that a majority must confirm. The confirmation of a later round counts, too.
        let round: UInt64
    }

    /// Number of the newest heartbeat round. Every heartbeat carries it.
    var round: UInt64 = 0
    /// True while the caller has not taken the heartbeats of `round` from the outputs. New reads can share that round.
    var isRoundUnsent = false
    /// Ids of reads that wait for the no-op of this term to be committed.
    var pending: [UInt64] = []
    /// Reads that wait for the confirmation of their round, oldest first.
    var barriers: [Barrier] = []

    var isEmpty: Bool { pending.isEmpty && barriers.isEmpty }

    mutating func removeAll() -> [UInt64] {
        defer { self = ReadQueue() }
        return barriers.map(\.id) + pending
    }
}

extension Raft {
    /// Requests a linearizable read. `id` must be unique among pending reads. The output `.readReady` follows when a
    /// majority has confirmed that this member still leads.
    package mutating func requestRead(id read: UInt64) -> ReadResult {
        defer { finishInput() }
        guard role == .leader else { return .notLeader(leader: leader) }
        if applyCursors.committed < noop {
            reads.pending.append(read)
        } else {
            beginRead(read)
            releaseConfirmedReads()
        }
        return .accepted
    }

    private mutating func beginRead(_ read: UInt64) {
        if !reads.isRoundUnsent {
            reads.round += 1
            reads.isRoundUnsent = true
            broadcastHeartbeat()
        }
        reads.barriers.append(ReadQueue.Barrier(id: read, index: applyCursors.committed, round: reads.round))
    }

    /// Starts the reads that waited for this term's no-op entry. Only now is the leader's commit index up to date.
    mutating func startPendingReads() {
        let pending = reads.pending
        reads.pending = []
        for read in pending { beginRead(read) }
        releaseConfirmedReads()
    }

    mutating func releaseConfirmedReads() {
        guard let first = reads.barriers.first else { return }
        let confirmed = Quorum.reached(by: membership.voters) { voter in
            voter == id ? reads.round : peers.first { $0.id == voter }?.progress.confirmedRound ?? 0
        }
        guard first.round <= confirmed else { return }
        let count = reads.barriers.prefix { $0.round <= confirmed }.count
        for barrier in reads.barriers.prefix(count) {
            outbox.put(.readReady(id: barrier.id, index: barrier.index))
        }
        reads.barriers.removeFirst(count)
    }
}
