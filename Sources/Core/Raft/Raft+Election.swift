// Elections (paper §5.2, §5.4.1), PreVote (thesis §9.6) and changes of role.

extension Raft {
    /// False if the term of the last entry is only guessed after damage, because the log may then be newer than it
    /// seems. A rejoining member may vote anyway: its vote is *marked* as coming from a node that may have lost
    /// entries, and `VoteTally` then requires further votes.
    private var mayGrantVotes: Bool { !isGuess(log.last) || isRejoining }

    private var localPosition: Position {
        return log.lastPosition
    }

    private static let maximumTimeoutDoublings = 3

    var otherVoters: [MemberID] { membership.voters.filter { $0 != id } }

    mutating func resetElectionTimer() {
        electionElapsed = 0
        electionTimeout = settings.electionTicks + random.next(below: settings.electionTicks)
    }

    mutating func tickElection() {
        contact.tick()
        electionElapsed += 1
        guard electionElapsed >= electionTimeout else { return }
        if campaignBlocker == nil { return becomePreCandidate() }
        // This member may not campaign. It still forgets its unreachable leader, so that it can vote for a new one.
        resetElectionTimer()
        leader = nil
        announce()
    }

    /// Handles a broken connection to the leader, which was probably killed. The other voters campaign soon, without
    /// waiting for an election timeout. They begin one after another, in the order of their ids, to avoid a split vote.
    /// If the leader still runs, its followers ignore the pre-vote requests, and its next heartbeat ends the campaign.
    mutating func onLeaderDisconnected() {
        let step = max(settings.electionTicks / 8, 1)
        let turn = membership.voters.filter { $0 != leader }.firstIndex(of: id) ?? 0
        leader = nil
        electionElapsed = 0
        electionTimeout = min(1 + turn * step + random.next(below: step), settings.electionTicks)
        announce()
    }

    /// Enters a new term, and saves term and vote. Resets `verified`, because the new leader's log may differ from this
    /// log.
    mutating func enterTerm(_ newTerm: Term, vote newVote: MemberID?) {
        term = newTerm
        vote = newVote
        forgetVerified()
        outbox.dropPending()
        outbox.save(term: term, vote: vote)
    }

    private mutating func forgetVerified() {
        verified = 0
    }

    // MARK: Roles

    /// Makes this member a follower. A higher term alone does not restart the election timer (paper §5.2). Otherwise, a
    /// candidate that cannot win could keep the other members from campaigning. The timer does restart if the new
    /// leader is known. It also restarts on a former leader or candidate, so that two candidates do not split the vote
    /// again at once.
    mutating func becomeFollower(term newTerm: Term, leader newLeader: MemberID?) {
        if role == .leader { resign() }
        if newTerm > term { enterTerm(newTerm, vote: nil) }
        if newLeader != nil {
            resetElectionTimer()
            campaignCount = 0
            mayCampaignAsLearner = false
            decisionExpiry = 0
        } else if role == .candidate {
            resetElectionTimer()
        }
        role = .follower
        leader = newLeader
        tally = VoteTally()
        announce()
    }

    mutating func becomePreCandidate() {
        role = .preCandidate
        leader = nil
        tally = VoteTally()
        recordOwnVote()
        resetElectionTimer()
        announce()
        guard electionOutcome != .won else { return becomeCandidate(isTransfer: false) }
        requestVotes(of: otherVoters)
    }

    /// Starts an election in a new term. This member's own vote counts once it is on disk. The timeout doubles from the
    /// third attempt on, up to eight times its length, because elections take long on slow disks.
    mutating func becomeCandidate(isTransfer: Bool) {
        enterTerm(term + 1, vote: id)
        role = .candidate
        leader = nil
        tally = VoteTally()
        resetElectionTimer()
        campaignCount += 1
        electionTimeout <<= min(max(campaignCount - 2, 0), Self.maximumTimeoutDoublings)
        announce()
        requestVotes(of: otherVoters, isTransfer: isTransfer)
    }

    /// Makes this member the leader, and appends a no-op entry. Committing the no-op also commits all earlier entries
    /// (paper §8).
    mutating func becomeLeader() {
        role = .leader
        leader = id
        campaignCount = 0
        mayCampaignAsLearner = false
        electionElapsed = 0
        heartbeatElapsed = 0
        noop = log.last + 1
        commitTimes = CommitTimes()
        peers = membership.others(than: id).map { Peer(id: $0, progress: Progress(next: noop)) }
        reads = ReadQueue()
        ledLastTerm = true
        endRejoining()
        announce()
        log.append(count: 1, term: term)
        outbox.put(.appendNoop(log.lastPosition))
        broadcastHeartbeat()
        replicateToAll()
    }

    private mutating func resign() {
        for id in reads.removeAll() { outbox.put(.readFailed(id: id)) }
        transfer = nil
        peers = []
        for number in loads.indices { loads[number].isStale = true }
        verified = 0
        resetElectionTimer()
    }

    // MARK: Votes

    private func voteRequest(isTransfer: Bool = false) -> VoteRequest {
        VoteRequest(
            term: role == .preCandidate ? term + 1 : term, last: log.lastPosition, isTransfer: isTransfer,
            ledLastTerm: ledLastTerm)
    }

    private mutating func requestVotes(of nodes: [MemberID], isTransfer: Bool = false) {
        let request = voteRequest(isTransfer: isTransfer)
        for node in nodes { send(role == .preCandidate ? .preVoteRequest(request) : .voteRequest(request), to: node) }
    }

    /// Tells the sender whether this member would vote for it. The reply is not binding: term and vote do not change.
    mutating func stepPreVoteRequest(_ request: VoteRequest, from sender: MemberID) {
        let isFree = request.term > term || canVote(for: sender)
        let isGranted = isFree && isUpToDate(request.last) && mayGrantVotes
        if !isUpToDate(request.last) { mayCampaignAsLearner = true }
        let isMarked = isGranted && mayHaveLostEntries(missingFrom: request)
        let reply = VoteReply(term: isGranted ? request.term : term, isGranted: isGranted, isRejoining: isMarked)
        send(.preVoteReply(reply), to: sender)
    }

    mutating func stepVoteRequest(_ request: VoteRequest, from sender: MemberID) {
        let isGranted = canVote(for: sender) && isUpToDate(request.last) && mayGrantVotes
        if isGranted { castVote(for: sender) }
        let isMarked = isGranted && mayHaveLostEntries(missingFrom: request)
        let reply = VoteReply(term: term, isGranted: isGranted, isRejoining: isMarked)
        send(.voteReply(reply), to: sender)
    }

    private func canVote(for candidate: MemberID) -> Bool {
        return vote == candidate || (vote == nil && leader == nil)
    }

    /// True if a candidate's log is at least as up to date as this log, including unflushed entries (paper §5.4.1),
    /// and other entries that are known to be committed.
    private func isUpToDate(_ last: Position) -> Bool {
        return last >= max(localPosition, newestCommit)
    }

    private mutating func castVote(for candidate: MemberID) {
        if vote != candidate {
            vote = candidate
            outbox.save(term: term, vote: vote)
        }
        role = .follower
        tally = VoteTally()
        resetElectionTimer()
        announce()
    }

    mutating func stepPreVoteReply(_ reply: VoteReply, from sender: MemberID) {
        guard role == .preCandidate, !reply.isGranted || reply.term == term + 1 else { return }
        recordVote(of: sender, isGranted: reply.isGranted, isMarked: reply.isRejoining)
        evaluateVotes()
    }

    mutating func stepVoteReply(_ reply: VoteReply, from sender: MemberID) {
        guard role == .candidate else { return }
        recordVote(of: sender, isGranted: reply.isGranted, isMarked: reply.isRejoining)
        evaluateVotes()
    }

    mutating func recordOwnVote() {
        recordVote(of: id, isGranted: true, isMarked: mayHaveLostEntries(missingFrom: voteRequest()))
    }

    /// Counts a vote. The rest of the recovery quorum is asked only after the first marked vote.
    private mutating func recordVote(of node: MemberID, isGranted: Bool, isMarked: Bool) {
        if isMarked, tally.rejoining.isEmpty {
            requestVotes(of: recoveryQuorum.filter { $0 != id && !membership.voters.contains($0) })
        }
        tally.record(node, isGranted: isGranted, isRejoining: isMarked)
    }

    private var electionOutcome: VoteTally.Outcome {
        tally.outcome(voters: membership.voters, recoveryQuorum: recoveryQuorum)
    }

    mutating func evaluateVotes() {
        switch electionOutcome {
        case .pending: break
        case .won: if role == .preCandidate { becomeCandidate(isTransfer: false) } else { becomeLeader() }
        case .lost: becomeFollower(term: term, leader: nil)
        }
    }
}
