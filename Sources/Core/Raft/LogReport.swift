/// A node's description of its log. It is sent on each new link before any other message, and again each second. Unlike
/// other messages, it is also exchanged with nodes of another `Generation`, and with nodes that run from an older copy
/// of their data (`LogTrust.oldCopy`).
package struct LogReport: Hashable, Sendable {
    /// Entries that a follower has acknowledged, as its leader remembers them.
    package struct Acknowledged: Hashable, Sendable {
        /// Last entry that the follower has reported as durable. Its term is 0 if the leader has deleted the entry.
        package var matched: Position
        package var lossCount: UInt64

        package init(matched: Position, lossCount: UInt64) {
            self.matched = matched
            self.lossCount = lossCount
        }
    }

    package var generation = Generation.first
    /// Ticks until the operator's decision to accept a loss, which started `generation`, expires. It is 0 if the
    /// decision has expired, or if the sender has restarted since.
    package var decisionTicks = 0
    package var term: Term
    package var trust = LogTrust.intact
    /// True if the sender leads, or follows a leader.
    package var hasLeader = false
    /// Members according to the sender's log.
    package var membership: Membership
    /// Voters before the newest change of `membership`; empty if that change is known to be committed.
    package var formerVoters: [MemberID] = []
    package var last: Position
    /// Last entry before any damage.
    package var lastIntact = Position.zero
    /// Last entry that the sender knows to be committed. Its log may lack that entry.
    package var committed = Position.zero
    /// See `Raft.protectedPosition`.
    package var protected = Position.zero
    /// True if the sender has committed entries that it cannot replicate: behind damage, or only in its snapshot.
    package var hasStrandedEntries = false
    /// The sender's entry at the index of the receiver's `protected` entry, with term 0 if it no longer knows the term.
    /// Zero unless the sender leads, or knows a later committed entry.
    package var counterpart = Position.zero
    /// The receiver's acknowledgements; nil unless the sender leads.
    package var acknowledged: Acknowledged?

    package init(term: Term, membership: Membership, last: Position) {
        self.term = term
        self.membership = membership
        self.last = last
    }

    /// Whether the log has an entry that a leader of `generation` has written.
    var hasEntryOfGeneration: Bool { !generation.began(after: last.term) }

    var isWellFormed: Bool {
        let numbers = [term, last.index, lastIntact.index, committed.index, acknowledged?.lossCount ?? 0]
        return generation.isWellFormed && numbers.allSatisfy { $0 < RaftMessage.limit }
    }

    /// Whether the sender, `member`, may enter the generation of `other`. A node that has gone on in its own generation
    /// stays there, and so does one with committed entries that the others have given up.
    func mayEnterGeneration(of other: LogReport, as member: MemberID) -> Bool {
        let next = other.generation
        guard next > generation, !hasLeader else { return false }
        // The first commit of a generation needs its members, which elect leaders by themselves until then.
        if last == .zero, other.hasLeader, !next.began(after: other.committed.term) { return true }
        // Two generations with one number may use the same terms, so their entries must never meet.
        let isNext = next.number == generation.number ? term <= generation.term : next.number == generation.number + 1
        // A node that waits to be added may have the id of a member, but is another node.
        guard isNext, next.members.contains(member), !membership.voters.isEmpty else { return false }
        return last.term <= next.term && (hasStrandedEntries ? committed : protected) <= next.base
    }
}

/// Facts about the sender of a `LogReport` that only the caller of `Raft` can establish.
package struct ReportEvidence: Hashable, Sendable {
    /// False if the sender has another data directory than the log records for its id.
    package var isRecognized = true
    /// True if the sender remembers a start of this node that this node's data lacks.
    package var knowsLaterStart = false
    /// True if this node remembers a start of the sender that the sender's data lacks.
    package var hasForgottenStart = false
    /// Index of an entry that the sender has committed and this log lacks, if checksums or configurations show one.
    package var missingCommit: LogIndex?

    package init() {}
}
