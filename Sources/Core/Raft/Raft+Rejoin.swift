// Rejoining: a member may lack entries that it has acknowledged, after damage, a rollback or a crash of the machine.
// Until it has them again, it never helps elect a leader that may lack them. `LostEntries.md` explains the rule, and
// `cluster/holdfast_cluster/model/voting.m` checks it.

extension Membership {
    /// Nodes that may have the entries which a voter has lost, ascending. A lost entry may have promoted a learner.
    /// With fewer than three voters, one of them can even commit changes that no other member sees, so
    /// `possibleMembers` are witnesses, too.
    package func witnesses(possibleMembers: [MemberID]) -> [MemberID] {
        let outsiders = voters.count < 3 ? possibleMembers : []
        return Set(voters + learners + outsiders).sorted()
    }
}

extension Raft {
    /// Nodes whose votes a candidate needs if it has no majority of unmarked votes. See `VoteTally`.
    package var witnesses: [MemberID] {
        membership.witnesses(possibleMembers: possibleMembers).filter { !waivedWitnesses.contains($0) }
    }

    /// Whether this member must mark its vote for `candidate`. No mark is needed if the candidate's log is certainly as
    /// up to date as this log was before the loss.
    func mayHaveLostEntries(missingFrom candidate: VoteRequest) -> Bool {
        guard isRejoining else { return false }
        return candidate.last.term < lossTerm || candidate.last.term == lossTerm && !candidate.ledLastTerm
    }

    /// Reports that this member may have lost acknowledged entries, of terms up to `term`. `count` is its total number
    /// of such losses.
    package mutating func onLoss(lossCount count: UInt64, upTo term: Term) {
        isRejoining = true
        lossCount = count
        lossTerm = term
        ledLastTerm = false
        rejoinGoal = nil
    }

    mutating func raiseKnownCommit() {
        let index = min(machine.committed, intactIndex)
        if let term = log.term(at: index) { knownCommit = max(knownCommit, Position(index: index, term: term)) }
    }

    /// Last entry of the log before any damage, flushed or not.
    package var lastIntactPosition: Position {
        log.lastPosition(atOrBelow: readable(log.last), termAtMost: .max) ?? log.base
    }

    /// Forgets that the lost entries were committed, so that a log without them can win. Only an operator decides this.
    package mutating func acceptLossOfCommittedEntries() { knownCommit = min(knownCommit, lastIntactPosition) }

    /// Makes this member a follower without a leader, at least in term `newTerm`. For a member that runs from an older
    /// copy of its data, and so may have forgotten terms.
    package mutating func revertToFollower(term newTerm: Term) {
        defer { finishInput() }
        becomeFollower(term: max(term, newTerm), leader: nil)
    }

    /// Whether this log certainly does not have the entry at `position`. Term 0 stands for any term.
    package func lacks(_ position: Position) -> Bool {
        if position.index > log.last { return true }
        guard position.term > 0, !isGuess(position.index), let own = log.term(at: position.index) else { return false }
        return own != position.term
    }

    /// Catch-up target for the follower `peers[number]`; nil if the follower has never lost entries. Also nil until
    /// this leader has committed an entry of its own term, because its commit index may be too low before that.
    func rejoinGoal(of number: Int) -> RejoinGoal? {
        let progress = peers[number].progress
        // Set no target while the follower is being probed: the leader may still count entries that the follower has
        // lost.
        guard progress.state == .replicate, let known = progress.lossCount, known > 0, isCommitCurrent else {
            return nil
        }
        return RejoinGoal(lossCount: known, commit: machine.committed)
    }

    private var isCommitCurrent: Bool {
        return machine.committed >= noop
    }

    /// Sets the catch-up target (`RejoinGoal`) from a heartbeat. Ignores a target that the leader has set for an
    /// earlier loss.
    mutating func setRejoinGoal(at goal: RejoinGoal) {
        guard isRejoining, rejoinGoal == nil, goal.lossCount == lossCount else { return }
        rejoinGoal = goal.commit
        finishRejoining()
    }

    mutating func finishRejoining() {
        guard let rejoinGoal, min(machine.committed, intactIndex) >= rejoinGoal else { return }
        endRejoining()
    }

    /// Ends rejoining. A new leader calls this at once: it was elected, so it has every committed entry.
    mutating func endRejoining() {
        rejoinGoal = nil
        guard isRejoining else { return }
        isRejoining = false
        outbox.put(.rejoined)
    }
}
