// Leadership transfer (thesis §3.10).

extension Raft {
    /// Transfers leadership to `target`. The leader refuses proposals, brings the target's log up to date, and tells
    /// the target to campaign. The transfer is aborted if one of these steps takes an election timeout.
    package mutating func transferLeadership(to target: MemberID) -> TransferResult {
        defer { finishInput() }
        guard role == .leader else { return .notLeader(leader: leader) }
        if let transfer { return .alreadyTransferring(to: transfer.target) }
        guard target != id, membership.voters.contains(target) else { return .notEligible }
        if let refusal = validateCaughtUp(target) ?? validateMajority(of: membership.voters) {
            return .refused(refusal)
        }
        reads.round += 1
        transfer = Transfer(target: target, round: reads.round)
        broadcastHeartbeat()
        return .started
    }

    /// Gives up leadership without choosing a successor. Used by a leader with damaged entries, which may be unable to
    /// bring a successor's log up to date for `transferLeadership`.
    package mutating func stepDown() {
        defer { finishInput() }
        if role == .leader { becomeFollower(term: term, leader: nil) }
    }

    /// Sends TimeoutNow once, when the target has the whole log on disk and has replied since the transfer began. A
    /// target that has hung just before would otherwise campaign whenever it continues.
    mutating func sendTimeoutNowIfReady(_ peer: MemberID) {
        guard let pending = transfer, pending.target == peer, !pending.isTimeoutNowSent else { return }
        guard let progress = progress(of: peer), progress.matched == log.last else { return }
        guard progress.confirmedRound >= pending.round, hasCaughtUp(peer) else { return }
        transfer?.isTimeoutNowSent = true
        transfer?.elapsed = 0
        send(.timeoutNow(TimeoutNow(term: term)), to: peer)
    }

    /// Aborts a transfer that takes too long. If TimeoutNow is already sent, it may wait in the socket of a hung
    /// target. This member then has itself elected again, because only a new term makes that message void.
    mutating func tickTransfer() {
        guard var pending = transfer else { return }
        pending.elapsed += 1
        transfer = pending.elapsed < settings.electionTicks ? pending : nil
        guard transfer == nil, pending.isTimeoutNowSent, campaignBlocker == nil else { return }
        becomeFollower(term: term, leader: nil)
        becomeCandidate(isTransfer: true)
    }

    /// Campaigns without PreVote, because the leader itself wants this election (`isTransfer`).
    mutating func stepTimeoutNow() {
        guard campaignBlocker == nil else { return }
        becomeCandidate(isTransfer: true)
    }
}
