// The leader's side of replication (paper §5.3): messages to the followers, and their replies.

extension Raft {
    private func peerIndex(_ id: MemberID) -> Int? { peers.firstIndex { $0.id == id } }

    /// Adjusts `peers` to the newest membership. Members that stay keep their progress.
    mutating func updatePeers() {
        guard role == .leader else { return }
        peers = membership.others(than: id).map { member in
            peers.first { $0.id == member } ?? Peer(id: member, progress: Progress(next: log.last + 1))
        }
    }

    mutating func tickLeader() {
        tickStandings()
        tickTransfer()
        guard role == .leader else { return }
        electionElapsed += 1
        if electionElapsed >= settings.electionTicks { checkQuorum() }
        guard role == .leader else { return }
        heartbeatElapsed += 1
        if heartbeatElapsed >= settings.heartbeatTicks { return sendPeriodicHeartbeats() }
        if settings.commitUpdate == .atNextTick {
            for number in peers.indices { sendCommit(to: number) }
        }
    }

    /// Steps down if no majority has replied within an election timeout (thesis §6.2), so that clients look for a new
    /// leader.
    private mutating func checkQuorum() {
        electionElapsed = 0
        let active = membership.voters.count { voter in
            voter == id || peers.contains { $0.id == voter && isHeard($0, within: settings.electionTicks) }
        }
        if active < Quorum.size(voters: membership.voters.count) { becomeFollower(term: term, leader: nil) }
    }

    // MARK: Heartbeats

    private mutating func sendPeriodicHeartbeats() {
        heartbeatElapsed = 0
        broadcastHeartbeat()
        for number in peers.indices {
            let passesAppends = conditions.backlogged.contains(peers[number].id)
            peers[number].progress.recordHeartbeatSent(passesAppends: passesAppends)
            if peers[number].progress.state == .snapshot { offerSnapshot(to: number) }
        }
    }

    mutating func broadcastHeartbeat() {
        for number in peers.indices { sendHeartbeat(to: number) }
    }

    func commitIndexToSend(to number: Int) -> LogIndex {
        return min(peers[number].progress.written, applyCursors.committed)
    }

    mutating func sendHeartbeat(to number: Int) {
        let commit = commitIndexToSend(to: number)
        peers[number].progress.recordCommitSent(commit)
        var beat = Heartbeat(term: term, commit: commit, round: reads.round, rejoin: rejoinGoal(of: number))
        if peers[number].standing.wasInSync { beat.inSyncAfter = peers[number].standing.report?.roleChanges ?? 0 }
        send(.heartbeat(beat), to: peers[number].id)
    }

    /// Sends the commit index to the followers at once. Called after a metadata change, because clients also request
    /// metadata from followers.
    package mutating func announceCommit() {
        defer { finishInput() }
        guard role == .leader else { return }
        urgentCommit = applyCursors.committed
        replicateToAll()
    }

    /// Sends an extra heartbeat if the follower was sent all entries, but not the newest commit index.
    private mutating func sendCommit(to number: Int) {
        let peer = peers[number]
        guard peer.progress.state == .replicate, peer.progress.next > log.last, !disconnected.contains(peer.id),
            peer.progress.commitSent < commitIndexToSend(to: number)
        else { return }
        sendHeartbeat(to: number)
    }

    mutating func stepHeartbeatReply(_ reply: HeartbeatReply, from sender: MemberID) {
        guard role == .leader, let number = peerIndex(sender), reply.round <= reads.round else { return }
        markActive(number)
        recordReport(reply, of: number)
        peers[number].progress.confirmedRound = max(peers[number].progress.confirmedRound, reply.round)
        if peers[number].progress.takeUnansweredAppend() { probeForLostAppend(number) }
        replicate(to: number)
        releaseConfirmedReads()
        sendTimeoutNowIfReady(sender)
    }

    private mutating func markActive(_ number: Int) {
        recordAnswer(number)
        let peer = peers[number].id
        disconnected.removeAll { $0 == peer }
    }

    /// Sends an empty append to find out why a reply is missing. The follower rejects it if an earlier append was lost.
    private mutating func probeForLostAppend(_ number: Int) {
        guard peers[number].progress.state == .replicate else { return }
        sendEmptyAppend(to: number)
    }

    // MARK: Appends

    mutating func replicateToAll() {
        for number in peers.indices { replicate(to: number) }
    }

    /// Sends what a follower lacks: entries, the commit index, or an empty append to find the last common entry.
    mutating func replicate(to number: Int) {
        let peer = peers[number]
        guard !disconnected.contains(peer.id), !loads.contains(where: { $0.peer == peer.id }) else { return }
        switch peer.progress.state {
        case .snapshot: break
        case .probe:
            guard !peer.progress.isProbeSent else { return }
            if log.term(at: peer.progress.next - 1) == nil { return startSnapshot(number) }
            if peer.progress.isGuess || peer.progress.next > log.last { return sendEmptyAppend(to: number) }
            load(for: number)
        case .replicate:
            if peer.progress.next <= log.last { return loadNext(number) }
            if settings.commitUpdate == .atOnce || peer.progress.commitSent < urgentCommit { sendCommit(to: number) }
        }
    }

    private mutating func loadNext(_ number: Int) {
        if log.term(at: peers[number].progress.next - 1) == nil { return startSnapshot(number) }
        if !peers[number].progress.isFull(settings) { load(for: number) }
    }

    /// Asks the caller to load a follower's next entries. Each follower has at most one such request at a time.
    private mutating func load(for number: Int) {
        let progress = peers[number].progress
        let available = max(0, settings.maximumInflightBytes - progress.inflight.bytes)
        loads.append(Load(peer: peers[number].id, first: progress.next, last: log.last))
        outbox.put(
            .loadEntries(
                peer: peers[number].id, first: progress.next, last: log.last,
                maximumBytes: min(settings.maximumAppendBytes, available)))
    }

    private mutating func sendEmptyAppend(to number: Int) {
        sendAppend(to: number, first: peers[number].progress.next, through: peers[number].progress.next - 1, bytes: 0)
    }

    private mutating func sendAppend(to number: Int, first: LogIndex, through last: LogIndex, bytes: Int) {
        guard let before = log.term(at: first - 1) else { return startSnapshot(number) }
        let request = AppendRequest(
            term: term, previous: Position(index: first - 1, term: before), last: last,
            runs: log.runs(from: first, through: last), commit: applyCursors.committed,
            memberships: memberships.entries.filter { $0.index >= first && $0.index <= last })
        peers[number].progress.recordSent(through: last, bytes: bytes, commit: applyCursors.committed)
        send(.append(request), to: peers[number].id)
    }

    // MARK: Loads

    /// Removes a completed `.loadEntries` request. Returns the follower's array index in `peers`. Returns nil if the
    /// entries are no longer needed; replication then continues with a new request.
    private mutating func finishLoad(peer: MemberID, first: LogIndex) -> Int? {
        guard let slot = loads.firstIndex(where: { $0.peer == peer && $0.first == first }) else { return nil }
        let load = loads.remove(at: slot)
        guard role == .leader, let number = peerIndex(peer) else { return nil }
        let isWanted = peers[number].progress.next == first && peers[number].progress.state != .snapshot
        if !load.isStale && isWanted && !peers[number].progress.isProbeSent && !disconnected.contains(peer) {
            return number
        }
        replicate(to: number)
        return nil
    }

    /// Reports that entries `first ... last` are loaded for `peer`; `bytes` is their total size. If they are still
    /// needed, an output `.send(.append)` for exactly these entries follows.
    package mutating func onEntriesLoaded(peer: MemberID, first: LogIndex, last: LogIndex, bytes: Int) {
        defer { finishInput() }
        guard let number = finishLoad(peer: peer, first: first) else { return }
        guard last >= first && last <= log.last && bytes >= 0 else {
            fatalError("loaded \(first) ... \(last): \(description)")
        }
        sendAppend(to: number, first: first, through: last, bytes: bytes)
        replicate(to: number)
    }

    /// Reports that the log no longer has the requested entries. The leader then offers a snapshot instead.
    package mutating func onEntriesUnavailable(peer: MemberID, first: LogIndex) {
        defer { finishInput() }
        guard let number = finishLoad(peer: peer, first: first) else { return }
        startSnapshot(number)
    }

    // MARK: Replies

    mutating func stepAppendReply(_ reply: AppendReply, from sender: MemberID) {
        guard role == .leader, let number = peerIndex(sender) else { return }
        guard peers[number].progress.record(lossCount: reply.lossCount) else { return }
        switch reply.outcome {
        case .flushed(let index):
            guard reply.arrived <= log.last else { return }
            markActive(number)
            onMatched(number, through: index, written: reply.written, arrived: reply.arrived)
        case .mismatch(let rejected, let hint, _):
            markActive(number)
            onMismatch(number, rejected: rejected, hint: hint)
        }
    }

    mutating func onMatched(_ number: Int, through index: LogIndex, written: LogIndex, arrived: LogIndex) {
        let peer = peers[number].id
        peers[number].progress.acknowledge(index, written: written, arrived: arrived)
        advanceCommit()
        // This member no longer leads if a newly committed entry has removed it from the group.
        guard role == .leader else { return }
        replicate(to: number)
        sendTimeoutNowIfReady(peer)
    }

    private mutating func onMismatch(_ number: Int, rejected: LogIndex, hint: Position) {
        let matchPoint = log.lastPosition(atOrBelow: hint.index, termAtMost: hint.term)
        let isCertain = matchPoint == hint
        let guess = matchPoint?.index ?? hint.index
        guard peers[number].progress.reject(rejected, guess: guess, isCertain: isCertain) else { return }
        replicate(to: number)
    }

    // MARK: Links

    /// Reports that part of a message has arrived from `peer`. This counts as a sign of life, because on a slow link,
    /// heartbeats and replies can be queued behind a large message. A follower whose heartbeats are overdue sends a
    /// heartbeat reply anyway, so that its leader does not step down in `checkQuorum`.
    package mutating func onContact(with peer: MemberID, isRecognized: Bool = true) {
        defer { finishInput() }
        // A peer is not recognized if it has another data directory than the log records for its id. A leader ignores
        // the replies of such a peer, so it ignores this sign of life, too.
        guard trusts(peer), isRecognized || role != .leader else { return }
        if let number = peerIndex(peer) { return markActive(number) }
        guard role == .follower, leader == peer, contact.isRunning else { return }
        electionElapsed = 0
        // Round 0 confirms no read.
        if contact.takeReply(settings) { send(.heartbeatReply(HeartbeatReply(term: term, round: 0)), to: peer) }
    }

    /// Reports a broken connection. Appends in flight may be lost. `peer` gets no entries until `onPeerConnected`.
    package mutating func onPeerDisconnected(_ peer: MemberID) {
        defer { finishInput() }
        if !disconnected.contains(peer) { disconnected.append(peer) }
        reports.remove(peer)
        excludedPeers.removeAll { $0 == peer }
        resetStanding(of: peer)
        if role == .follower && leader == peer { onLeaderDisconnected() }
        guard let number = peerIndex(peer), peers[number].progress.state != .snapshot else { return }
        peers[number].progress.becomeProbe()
    }

    package mutating func onPeerConnected(_ peer: MemberID) {
        defer { finishInput() }
        disconnected.removeAll { $0 == peer }
        guard let number = peerIndex(peer) else { return }
        if peers[number].progress.state != .snapshot { peers[number].progress.becomeProbe() }
        sendHeartbeat(to: number)
        replicate(to: number)
    }
}
