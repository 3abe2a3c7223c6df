// Leadership transfer (thesis §3.10).

extension Raft {
    /// Transfers leadership to `target`. The leader refuses proposals, brings the target's log up to date, and tells
    /// the target to campaign. The transfer is aborted after an election timeout.
    package mutating func transferLeadership(to target: MemberID) -> TransferResult {
        defer { finishInput() }
        guard role == .leader else { return .notLeader(leader: leader) }
        if let transfer { return .alreadyTransferring(to: transfer.target) }
        guard target != id, membership.voters.contains(target) else { return .notEligible }
        transfer = Transfer(target: target)
        sendTimeoutNowIfReady(target)
        return .started
    }

    /// Gives up leadership without choosing a successor. Used by a leader with damaged entries, which may be unable to
    /// bring a successor's log up to date for `transferLeadership`.
    package mutating func stepDown() {
        defer { finishInput() }
        if role == .leader { becomeFollower(term: term, leader: nil) }
    }

    /// Sends TimeoutNow once, when the target has the whole log on disk.
    mutating func sendTimeoutNowIfReady(_ peer: MemberID) {
        guard let pending = transfer, pending.target == peer, !pending.isTimeoutNowSent else { return }
        guard progress(of: peer)?.matched == log.last else { return }
        transfer?.isTimeoutNowSent = true
        send(.timeoutNow(TimeoutNow(term: term)), to: peer)
    }

    mutating func tickTransfer() {
        guard var pending = transfer else { return }
        pending.elapsed += 1
        transfer = pending.elapsed < settings.electionTicks ? pending : nil
    }

    /// Campaigns without PreVote, because the leader itself wants this election (`isTransfer`).
    mutating func stepTimeoutNow() {
        guard isPromotable else { return }
        becomeCandidate(isTransfer: true)
    }
}
