/// Work that `Raft` gives to its caller, to be done in order.
package enum RaftOutput: Hashable, Sendable {
    /// Write and sync term and vote, then call `onHardStateSaved`.
    case saveHardState(term: Term, vote: MemberID?)
    /// Remove all entries above index `after` from the log. None of them is committed.
    case truncateSuffix(after: LogIndex)
    /// Follower: write entries `first ... last` of the `AppendRequest` just passed to `step`, then call `onFlushed`.
    case acceptEntries(first: LogIndex, last: LogIndex)
    /// New leader: append an empty entry at this position (paper §8), then call `onFlushed`.
    case appendNoop(Position)
    /// Leader: load entries for `peer`, from `first` on. Stop after `last` or `maximumBytes`, but load at least one
    /// entry. Then call `onEntriesLoaded`, or `onEntriesUnavailable` if the log no longer has the entries.
    case loadEntries(peer: MemberID, first: LogIndex, last: LogIndex, maximumBytes: Int)
    case send(RaftMessage, to: MemberID)
    /// Follower: fetch and install the offered snapshot, then call `onSnapshotInstalled` or `onSnapshotFailed`.
    case receiveSnapshot(SnapshotOffer, from: MemberID)
    /// All entries through this index are committed. Apply them in order.
    case commit(LogIndex)
    /// The read that was requested with this `id` may be served as soon as the entries through `index` are applied.
    case readReady(id: UInt64, index: LogIndex)
    /// The read that was requested with this `id` cannot be served here, because this member no longer leads.
    case readFailed(id: UInt64)
    /// This member has recovered its lost entries. Persist this, or the member must catch up again after a restart.
    case rejoined
    /// A peer's report has shown that this member runs from an old copy. Persist `Raft.trust` and `Raft.lossCount`.
    case oldCopy(knownBy: MemberID, OldCopyDiscovery)
    /// This old copy has entered the cluster's term. Persist `Raft.trust`.
    case termLearned(Term)
    /// Persist `Raft.laterMembers`.
    case saveLaterMembers([MemberID])
    /// Persist the generation and `Raft.knownCommit` before any later write, and report to all peers.
    case saveGeneration(Generation)
    /// This sole voter and `peer` have committed different entries at `index`. Stop the member after pending writes.
    case forked(index: LogIndex, peer: MemberID)
    /// The leader's entry at `index` differs from a committed entry of this log. The caller must stop the member.
    case conflict(index: LogIndex, leader: MemberID)
    case role(RoleChange)
}

/// Time at which a member has found out that it runs from an old copy.
package enum OldCopyDiscovery: Hashable, Sendable {
    case early
    /// The member has already followed a leader, which it may have helped to elect.
    case late
    /// The member knew already, and has received further evidence.
    case again
}

package enum Role: Hashable, Sendable {
    case follower
    case preCandidate
    case candidate
    case leader
}

package struct RoleChange: Hashable, Sendable {
    package var role: Role
    package var term: Term
    package var leader: MemberID?
}
