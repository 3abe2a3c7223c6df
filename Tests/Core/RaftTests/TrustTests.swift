import HoldfastRaft
import Testing

@Suite struct TrustTests {
    private func follower(voters: [MemberID] = [1, 2, 3], _ change: (inout RestoredState) -> Void = { _ in }) -> Raft {
        var restored = RestoredState(
            term: 2, vote: nil, snapshot: .zero, runs: [TermRun(term: 2, first: 1)], lastIndex: 5,
            baseMembership: Membership(voters: voters), memberships: [])
        change(&restored)
        return Raft(id: 1, settings: RaftSettings(electionTicks: 10, heartbeatTicks: 2), restored: restored, seed: 1)
    }

    /// Checks the reason, and that neither a timeout nor a transfer starts a campaign despite it.
    private func expect(_ blocker: CampaignBlocker?, _ member: consuming Raft) {
        var raft = member
        let found = raft.campaignBlocker
        for _ in 0..<20 { raft.tick() }
        raft.step(.timeoutNow(TimeoutNow(term: 2)), from: 2)
        let hasCampaigned = raft.role != .follower
        #expect(found == blocker && hasCampaigned == (blocker == nil))
    }

    private func follower(_ condition: WritableKeyPath<NodeConditions, Bool>) -> Raft {
        var raft = follower()
        var conditions = NodeConditions()
        conditions[keyPath: condition] = true
        raft.observe(conditions)
        return raft
    }

    @Test func eachBlockerPreventsACampaign() {
        expect(nil, follower())
        expect(.stopping, follower(\.isStopping))
        expect(.replaced, follower(\.isReplaced))
        expect(.diskStalled, follower(\.isDiskStalled))
        expect(.oldCopy(awaiting: [2, 3]), follower { $0.trust = .oldCopy })
        expect(.lacksState, follower { $0.lacksState = true })
        expect(.lacksCommit(6), follower { $0.knownCommit = Position(index: 6, term: 2) })
        expect(.lacksCommit(9), follower { $0.loadedState = Position(index: 9, term: 2) })
        expect(.notVoter, follower(voters: [2, 3]))
        var damaged = follower()
        damaged.onDamage(in: [4...4])
        expect(.damaged(from: 4), damaged)
    }

    /// The member may have deleted records that are live in a log which ends before its snapshot.
    @Test(arguments: [8, 9] as [LogIndex]) func aSnapshotAheadOfTheLogCountsInVotes(last: LogIndex) {
        var raft = follower()
        raft.onStateLoaded(at: Position(index: 9, term: 2))
        raft.step(.voteRequest(VoteRequest(term: 3, last: Position(index: last, term: 2), isTransfer: false)), from: 2)
        let vote = raft.vote
        #expect(vote == (last == 9 ? 2 : nil))
    }

    @Test func trustReturnsOnlyByRejoining() {
        let all: [LogTrust] = [.intact, .lostTail(upTo: 1), .lostTail(upTo: 2), .oldCopy, .rolledBack]
        #expect(all.filter { $0.canBecome(.intact) } == [.lostTail(upTo: 1), .lostTail(upTo: 2), .rolledBack])
        #expect(all.filter { $0.canBecome(.lostTail(upTo: 1)) } == [.intact, .lostTail(upTo: 1)])
        #expect(all.filter { $0.canBecome(.rolledBack) } == [.oldCopy])
    }
}
