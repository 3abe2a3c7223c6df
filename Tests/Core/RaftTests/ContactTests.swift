import Testing

@testable import HoldfastRaft

/// Slow links: bytes of incomplete messages, and heartbeats that pass appends.
@Suite struct ContactTests {
    private func member() -> Raft {
        let restored = RestoredState(
            term: 1, vote: nil, snapshot: .zero, runs: [], lastIndex: 0,
            baseMembership: Membership(voters: [1, 2, 3]), memberships: [])
        return Raft(id: 1, settings: RaftSettings(electionTicks: 10, heartbeatTicks: 2), restored: restored, seed: 1)
    }

    private func follower() -> Raft {
        var raft = member()
        raft.step(.heartbeat(Heartbeat(term: 1, commit: 0, round: 7)), from: 2)
        _ = drain(&raft)
        return raft
    }

    /// A leader whose probes of `bytes` have no reply yet.
    private func leader(probing bytes: Int) -> Raft {
        var raft = member()
        raft.step(.timeoutNow(TimeoutNow(term: 1)), from: 2)
        _ = drain(&raft)
        raft.step(.voteReply(VoteReply(term: 2, isGranted: true)), from: 2)
        _ = drain(&raft, loading: bytes)
        return raft
    }

    /// Performs the outputs, and returns the messages for member 2.
    private func drain(_ raft: inout Raft, loading bytes: Int = 10) -> [RaftMessage] {
        var sent: [RaftMessage] = []
        while case let outputs = raft.takeOutputs(), !outputs.isEmpty {
            for output in outputs {
                switch output {
                case .saveHardState(let term, let vote): raft.onHardStateSaved(term: term, vote: vote)
                case .loadEntries(let peer, let first, let last, _):
                    raft.onEntriesLoaded(peer: peer, first: first, last: last, bytes: bytes)
                case .send(let message, to: 2): sent.append(message)
                default: break
                }
            }
        }
        return sent
    }

    private func run(_ raft: inout Raft, ticks: Int, hearing peer: MemberID) -> (role: Role, sent: [RaftMessage]) {
        var sent: [RaftMessage] = []
        for _ in 0..<ticks {
            raft.tick()
            raft.onContact(with: peer)
            sent += drain(&raft)
        }
        return (raft.role, sent)
    }

    /// Lets member 2 answer `count` heartbeats, and returns the number of appends that it gets meanwhile.
    private func appends(_ raft: inout Raft, during count: Int) -> Int {
        var sent: [RaftMessage] = []
        for _ in 0..<count {
            for _ in 0..<2 { raft.tick() }
            raft.step(.heartbeatReply(HeartbeatReply(term: 2, round: 0)), from: 2)
            sent += drain(&raft)
        }
        return sent.count { if case .append = $0 { true } else { false } }
    }

    @Test func aFollowerWaitsAndRepliesWhileBytesArriveButNotForEver() {
        var raft = follower()
        let early = run(&raft, ticks: 90, hearing: 2)
        let reply = RaftMessage.heartbeatReply(HeartbeatReply(term: 1, round: 0))
        #expect(early.role == .follower && early.sent == Array(repeating: reply, count: 30))
        let late = run(&raft, ticks: 30, hearing: 2)
        #expect(late.role == .preCandidate)
    }

    @Test func bytesOfOtherMembersAndOfAFormerLeaderDoNotCount() {
        var one = follower()
        var other = follower()
        other.step(.preVoteRequest(VoteRequest(term: 2, last: .zero, isTransfer: false)), from: 2)
        let roles = [run(&one, ticks: 20, hearing: 3).role, run(&other, ticks: 20, hearing: 2).role]
        #expect(roles == [.preCandidate, .preCandidate])
    }

    @Test func aLeaderKeepsItsQuorumWhileBytesOfAVoterArrive() {
        var raft = leader(probing: 10)
        let roles = [run(&raft, ticks: 50, hearing: 2).role, run(&raft, ticks: 50, hearing: 9).role]
        #expect(roles[0] == .leader && roles[1] != .leader)
    }

    @Test func anAppendThatWaitsForTheLinkIsNotLost() {
        var raft = leader(probing: 10)
        var conditions = NodeConditions()
        conditions.backlogged = [2]
        raft.observe(conditions)
        let waiting = appends(&raft, during: 20)
        raft.observe(NodeConditions())
        let lost = appends(&raft, during: 1)
        #expect(waiting == 0 && lost == 1)
    }

    @Test func aLargeProbeIsRepeatedLate() {
        var raft = leader(probing: 15 << 20)
        let counts = [appends(&raft, during: 40), appends(&raft, during: 1)]
        #expect(counts == [0, 1])
    }
}
