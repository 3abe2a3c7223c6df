// Dispatch of messages to their handlers. Each handler is in the file of its topic, such as `Raft+Election.swift`.

extension Raft {
    /// Handles a message from another member. Malformed messages are ignored. `isRecognized` is false if the sender has
    /// another data directory than the log records for its id.
    package mutating func step(_ message: RaftMessage, from sender: MemberID, isRecognized: Bool = true) {
        defer { finishInput() }
        guard trust != .oldCopy, trusts(sender) else { return }
        // A leader that asks for votes has stepped down. Its queued data must not keep this member from campaigning.
        if case .preVoteRequest = message, sender == leader { contact.stop() }
        guard message.isWellFormed, !shouldIgnore(message, from: sender, isRecognized: isRecognized) else { return }
        if message.term < term { return rejectStaleTerm(message, from: sender) }
        if message.term > term { adoptTerm(of: message, from: sender) }
        dispatch(message, from: sender)
    }

    /// True for messages that must have no effect:
    ///
    /// - messages from id 0, or from this member itself;
    /// - replies from nodes that are not members or not recognized, except for votes that count only towards the
    ///   recovery quorum. Their requests are accepted: the membership may be old (paper §6);
    /// - vote requests of a higher term while this member hears from a leader, unless that leader has told the sender
    ///   to campaign (paper §6, thesis §4.2.3);
    /// - vote requests while this member `awaitsFirstReports`.
    private func shouldIgnore(_ message: RaftMessage, from sender: MemberID, isRecognized: Bool) -> Bool {
        if sender == 0 || sender == id { return true }
        switch message {
        case .voteRequest(let request):
            return awaitsFirstReports || !request.isTransfer && hasActiveLeader && message.term > term
        case .preVoteRequest: return awaitsFirstReports || hasActiveLeader && message.term > term
        case .preVoteReply, .voteReply:
            if membership.voters.contains(sender) { return !isRecognized }
            return !membership.contains(sender) && !recoveryQuorum.contains(sender)
        default: return message.isReply && !(isRecognized && membership.contains(sender))
        }
    }

    /// True if this member leads, or has heard from a leader within the shortest election timeout.
    private var hasActiveLeader: Bool {
        role == .leader || (leader != nil && electionElapsed < settings.electionTicks)
    }

    /// Replies to a message from an older term with the current term, so that an old leader steps down and an old
    /// candidate gives up.
    private mutating func rejectStaleTerm(_ message: RaftMessage, from sender: MemberID) {
        switch message {
        case .preVoteRequest: send(.preVoteReply(VoteReply(term: term, isGranted: false)), to: sender)
        case .voteRequest: send(.voteReply(VoteReply(term: term, isGranted: false)), to: sender)
        case .append(let request): reject(request, hint: .zero, to: sender)
        case .heartbeat(let beat): send(.heartbeatReply(HeartbeatReply(term: term, round: beat.round)), to: sender)
        case .snapshot: send(.snapshotReply(SnapshotReply(term: term, installed: 0)), to: sender)
        case .timeoutNow, .preVoteReply, .voteReply, .appendReply, .heartbeatReply, .snapshotReply: break
        }
    }

    /// Enters the higher term of a message (paper §5.1). A PreVote's term is not adopted, because the candidate itself
    /// has not entered that term yet.
    private mutating func adoptTerm(of message: RaftMessage, from sender: MemberID) {
        switch message {
        case .preVoteRequest: break
        case .preVoteReply(let reply) where reply.isGranted: break
        case .append, .heartbeat, .snapshot, .timeoutNow: becomeFollower(term: message.term, leader: sender)
        case .preVoteReply, .voteRequest, .voteReply, .appendReply, .heartbeatReply, .snapshotReply:
            becomeFollower(term: message.term, leader: nil)
        }
    }

    private mutating func dispatch(_ message: RaftMessage, from sender: MemberID) {
        switch message {
        case .preVoteRequest(let request): stepPreVoteRequest(request, from: sender)
        case .preVoteReply(let reply): stepPreVoteReply(reply, from: sender)
        case .voteRequest(let request): stepVoteRequest(request, from: sender)
        case .voteReply(let reply): stepVoteReply(reply, from: sender)
        case .append(let request): if follow(sender) { stepAppend(request, from: sender) }
        case .appendReply(let reply): stepAppendReply(reply, from: sender)
        case .heartbeat(let beat): if follow(sender) { stepHeartbeat(beat, from: sender) }
        case .heartbeatReply(let reply): stepHeartbeatReply(reply, from: sender)
        case .snapshot(let offer): if follow(sender) { stepSnapshot(offer, from: sender) }
        case .snapshotReply(let reply): stepSnapshotReply(reply, from: sender)
        case .timeoutNow: if follow(sender) { stepTimeoutNow() }
        }
    }

    /// Accepts the sender as this term's leader. Returns false if another leader is known: a term has at most one.
    private mutating func follow(_ sender: MemberID) -> Bool {
        guard role != .leader, leader == nil || leader == sender else { return false }
        becomeFollower(term: term, leader: sender)
        contact.restart(settings)
        return true
    }
}
