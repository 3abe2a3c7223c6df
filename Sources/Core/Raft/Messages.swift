/// Message between two members. The caller of `Raft` adds the bytes of entries, and transfers snapshot files.
package enum RaftMessage: Hashable, Sendable {
    case preVoteRequest(VoteRequest)
    case preVoteReply(VoteReply)
    case voteRequest(VoteRequest)
    case voteReply(VoteReply)
    case append(AppendRequest)
    case appendReply(AppendReply)
    case heartbeat(Heartbeat)
    case heartbeatReply(HeartbeatReply)
    case snapshot(SnapshotOffer)
    case snapshotReply(SnapshotReply)
    case timeoutNow(TimeoutNow)
}

/// RequestVote (paper §5.2) and PreVote (thesis §9.6). In a PreVote, `term` is the sender's current term plus 1.
package struct VoteRequest: Hashable, Sendable {
    package var term: Term
    /// Position of the sender's last log entry.
    package var last: Position
    /// True if the leader told the sender to campaign (thesis §3.10). If false, members that still hear from a leader
    /// ignore the request.
    package var isTransfer: Bool
    /// True if the sender was the leader of `last.term`, and certainly still has every entry of that term.
    package var ledLastTerm: Bool

    package init(term: Term, last: Position, isTransfer: Bool, ledLastTerm: Bool = false) {
        self.term = term
        self.last = last
        self.isTransfer = isTransfer
        self.ledLastTerm = ledLastTerm
    }
}

package struct VoteReply: Hashable, Sendable {
    package var term: Term
    package var isGranted: Bool
    /// True if the sender may have lost acknowledged entries that the candidate lacks; see `VoteTally`.
    package var isRejoining: Bool

    package init(term: Term, isGranted: Bool, isRejoining: Bool = false) {
        self.term = term
        self.isGranted = isGranted
        self.isRejoining = isRejoining
    }
}

/// AppendEntries (paper §5.3): the entries `previous.index + 1 ... last`, if any. `runs` has their terms.
package struct AppendRequest: Hashable, Sendable {
    package var term: Term
    package var previous: Position
    package var last: LogIndex
    package var runs: [TermRun]
    package var commit: LogIndex
    /// Memberships in the entries of this request, ascending by index. The caller of `Raft` has decoded them.
    package var memberships: [MembershipEntry]

    package init(
        term: Term, previous: Position, last: LogIndex, runs: [TermRun], commit: LogIndex,
        memberships: [MembershipEntry] = []
    ) {
        self.term = term
        self.previous = previous
        self.last = last
        self.runs = runs
        self.commit = commit
        self.memberships = memberships
    }
}

package struct MembershipEntry: Hashable, Sendable {
    package var index: LogIndex
    package var membership: Membership

    package init(index: LogIndex, membership: Membership) {
        self.index = index
        self.membership = membership
    }
}

/// Reply to an append, or a notification that more of the leader's entries are on the follower's disk.
package struct AppendReply: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        /// The follower has the leader's entries up to this index on disk.
        case flushed(LogIndex)
        /// The follower does not have the entry `AppendRequest.previous`, whose index is `rejected`. `hint` is the last
        /// position that both logs may have. `lastIndex` is the end of the follower's log.
        case mismatch(rejected: LogIndex, hint: Position, lastIndex: LogIndex)
    }

    package var term: Term
    package var outcome: Outcome
    /// With `.flushed`: index of the last of the leader's entries that the follower has written, synced or not.
    package var written: LogIndex
    /// Like `written`, but also counts entries that are damaged on the follower. The leader uses this index only to
    /// choose the entries to send next.
    package var arrived: LogIndex
    /// Number of times that the follower has lost entries (`RestoredState.lossCount`). Entries that it reported as
    /// written before the last loss may be gone.
    package var lossCount: UInt64

    /// Creates a reply. `written` defaults to the flushed index, and `arrived` defaults to `written`.
    package init(
        term: Term, outcome: Outcome, written: LogIndex? = nil, arrived: LogIndex? = nil, lossCount: UInt64 = 0
    ) {
        self.term = term
        self.outcome = outcome
        if case .flushed(let index) = outcome { self.written = written ?? index } else { self.written = 0 }
        self.arrived = max(arrived ?? self.written, self.written)
        self.lossCount = lossCount
    }
}

/// Message that keeps followers from campaigning. The reply repeats `round`. If a majority replies, the sender was
/// still the leader when it sent the heartbeats of this round (ReadIndex, thesis §6.4).
package struct Heartbeat: Hashable, Sendable {
    package var term: Term
    /// The leader's commit index, but at most the last entry that the receiver is known to have written.
    package var commit: LogIndex
    package var round: UInt64
    package var rejoin: RejoinGoal?
    /// The receiver's last `HeartbeatReply.roleChanges` if the receiver is in sync; otherwise 0.
    package var inSyncAfter: UInt64

    package init(term: Term, commit: LogIndex, round: UInt64, rejoin: RejoinGoal? = nil, inSyncAfter: UInt64 = 0) {
        self.term = term
        self.commit = commit
        self.round = round
        self.rejoin = rejoin
        self.inSyncAfter = inSyncAfter
    }
}

/// Catch-up target of a member that has lost entries: it must have all entries through `commit` committed and on its
/// disk. The member ignores a goal for an earlier loss, which has a lower `lossCount`.
package struct RejoinGoal: Hashable, Sendable {
    package var lossCount: UInt64
    package var commit: LogIndex

    package init(lossCount: UInt64, commit: LogIndex) {
        self.lossCount = lossCount
        self.commit = commit
    }
}

package struct HeartbeatReply: Hashable, Sendable {
    package var term: Term
    package var round: UInt64
    /// Number of changes of the sender's role, term or leader. The leader echoes it in `Heartbeat.inSyncAfter`. A
    /// heartbeat that was delayed by a network partition has an older number, so it cannot wrongly tell the sender that
    /// it is in sync. With 0, `isImpaired` has no meaning.
    package var roleChanges: UInt64
    /// True if the sender may lack entries that it has acknowledged, or could not lead: it rejoins, has damage, waits
    /// for a snapshot, has a stalled disk, or stops.
    package var isImpaired: Bool

    package init(term: Term, round: UInt64, roleChanges: UInt64 = 0, isImpaired: Bool = false) {
        self.term = term
        self.round = round
        self.roleChanges = roleChanges
        self.isImpaired = isImpaired
    }
}

/// InstallSnapshot (paper §7): offers the state after the entry at `position`. The caller of `Raft` transfers the file.
package struct SnapshotOffer: Hashable, Sendable {
    package var term: Term
    package var position: Position
    package var membership: Membership

    package init(term: Term, position: Position, membership: Membership) {
        self.term = term
        self.position = position
        self.membership = membership
    }
}

package struct SnapshotReply: Hashable, Sendable {
    package var term: Term
    /// Index up to which the follower has everything on disk; 0 if it refused the offer or failed to install it.
    package var installed: LogIndex

    package init(term: Term, installed: LogIndex) {
        self.term = term
        self.installed = installed
    }
}

/// Leadership transfer (thesis §3.10): the receiver campaigns at once.
package struct TimeoutNow: Hashable, Sendable {
    package var term: Term
    package init(term: Term) { self.term = term }
}
