package enum ProposeResult: Hashable, Sendable {
    /// The new entries are at the end of the log. The caller must write them, and then call `onFlushed`.
    case accepted(first: Position, last: Position)
    /// This member accepts no proposals. Ask `leader`; if it is nil, try again later.
    case notLeader(leader: MemberID?)
    /// Leadership is being transferred. Proposals are refused until the transfer has succeeded or failed.
    case transferring
}

package enum ReadResult: Hashable, Sendable {
    /// The output `.readReady` or `.readFailed` with the id of the read will follow.
    case accepted
    case notLeader(leader: MemberID?)
}

package enum TransferResult: Hashable, Sendable {
    case started
    case notLeader(leader: MemberID?)
    case alreadyTransferring(to: MemberID)
    /// The target is not a voter, or is this member itself.
    case notEligible
    /// The target has not caught up (`notCaughtUp`), or no working majority could elect it (`noQuorum`).
    case refused(ChangeRefusalReason)
}

/// One change of the membership (thesis §4.1). Every new member starts as a learner: a voter with an empty log would
/// enlarge the quorum without helping to reach it (thesis §4.2.1).
package enum MembershipChange: Hashable, Sendable {
    case addLearner(MemberID)
    case promote(MemberID)
    /// Removes a voter or a learner; the leader may remove itself.
    case remove(MemberID)
    /// Writes a new membership entry with the same voters and learners, so that the caller can change other data in it,
    /// such as addresses.
    case restate
    /// Must be committed before one of two voters is removed. The remaining voter commits alone, so the other might
    /// never learn of its removal. This entry tells it to wait for all `RaftSettings.peers` if entries are lost.
    case prepareShrink
}

package enum ChangeResult: Hashable, Sendable {
    /// The new entry is at the end of the log. The caller must write it, and report this with `onFlushed`.
    case accepted(Position, Membership)
    case refused(ChangeRefusalReason)
}

package enum ChangeRefusalReason: Hashable, Sendable {
    case notLeader(leader: MemberID?)
    /// The leader has not applied the no-op of its term yet: try again.
    case notReady
    case transferring
    /// An earlier change, the entry at `index`, is not committed yet.
    case pending(index: LogIndex)
    /// The member to add is in the group already, or the member to promote is a voter already.
    case alreadyMember
    case unknownMember
    /// The member is the last voter. Without it, no leader could be elected.
    case lastVoter
    /// The member has not caught up; see `Raft.hasCaughtUp`. Its disk has the entries through `matched`.
    case notCaughtUp(matched: LogIndex, last: LogIndex, answers: Bool)
    /// Too few of the new voters have caught up: this change and all later entries would have to wait. The voters in
    /// `unreachable` do not answer. Those in `behind` answer, but have not caught up.
    case noQuorum(working: Int, needed: Int, unreachable: [MemberID], behind: [MemberID])
}
