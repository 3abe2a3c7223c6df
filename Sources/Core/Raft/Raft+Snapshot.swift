// Snapshot transfer (paper §7). `Raft` makes and accepts offers; its caller transfers the files.

extension Raft {
    // MARK: Leader

    /// Offers a snapshot to a follower that needs entries which the log no longer has. If the snapshot does not cover
    /// these entries either, the leader tries again after the next heartbeat.
    mutating func startSnapshot(_ number: Int) {
        guard snapshot.index >= peers[number].progress.next else {
            peers[number].progress.pauseProbe()
            return
        }
        offerSnapshot(to: number)
    }

    /// Offers the snapshot to a follower. The offer is repeated with every heartbeat until the follower has installed
    /// the snapshot.
    mutating func offerSnapshot(to number: Int) {
        let peer = peers[number].id
        peers[number].progress.becomeSnapshot(offering: snapshot)
        guard !disconnected.contains(peer) else { return }
        let offer = SnapshotOffer(term: term, position: snapshot, membership: snapshotMembership)
        send(.snapshot(offer), to: peer)
    }

    /// Repeats the offer to `peer` at once, if this member leads and has made one.
    mutating func repeatSnapshotOffer(to peer: MemberID) {
        guard let number = peers.firstIndex(where: { $0.id == peer && $0.progress.state == .snapshot }) else { return }
        offerSnapshot(to: number)
    }

    /// Handles the reply to a snapshot offer. If the follower still needs the snapshot, the offer is repeated with the
    /// next heartbeat. An immediate retry would only get the same reply.
    mutating func stepSnapshotReply(_ reply: SnapshotReply, from sender: MemberID) {
        guard role == .leader, let number = peers.firstIndex(where: { $0.id == sender }) else { return }
        guard reply.installed > 0, reply.installed <= log.last else { return }
        let canReplicate = log.term(at: reply.installed) != nil
        if peers[number].progress.state == .snapshot, canReplicate { peers[number].progress.becomeProbe() }
        onMatched(number, through: reply.installed, written: reply.installed, arrived: reply.installed)
    }

    // MARK: Follower

    /// True while the caller fetches a snapshot that will replace the log.
    package var isReceivingSnapshot: Bool { receiving != nil }

    mutating func stepSnapshot(_ offer: SnapshotOffer, from sender: MemberID) {
        guard receiving == nil, compareLog(with: sender), !reportsConflict(with: offer.position, of: sender) else {
            return
        }
        if log.contains(offer.position) {
            verified = max(verified, offer.position.index)
            commit(through: offer.position.index)
        }
        guard offer.position.index > applyCursors.committed else {
            return reply(installed: min(applyCursors.committed, log.flushed), to: sender)
        }
        receiving = IncomingSnapshot(offer: offer, sender: sender)
        outbox.put(.receiveSnapshot(offer, from: sender))
    }

    private mutating func reply(installed: LogIndex, to sender: MemberID) {
        send(.snapshotReply(SnapshotReply(term: term, installed: installed)), to: sender)
    }

    /// Reports that the snapshot of the last `.receiveSnapshot` is on disk, and that the state machine has its state.
    /// The log now starts after `position`.
    package mutating func onSnapshotInstalled(_ position: Position, membership installed: Membership) {
        defer { finishInput() }
        guard let incoming = receiving else { return }
        guard position == incoming.offer.position else {
            fatalError("installed \(position), asked for another: \(description)")
        }
        receiving = nil
        ledLastTerm = false
        log.reset(to: position)
        memberships = MembershipHistory(base: installed, entries: [], after: position.index)
        applyCursors = ApplyCursors(snapshot: position.index)
        snapshot = position
        snapshotMembership = installed
        verified = position.index
        finishRejoining()
        // Reply only if the sender still leads. A new leader learns the position from the reply to its next append.
        if role == .follower && leader == incoming.sender { reply(installed: position.index, to: incoming.sender) }
    }

    /// Whether this log is known to be the beginning of the log of `peer`, its leader. A snapshot of that leader which
    /// ends later may then replace the state while the log stays.
    package func isLogPrefix(of peer: MemberID) -> Bool {
        role == .follower && leader == peer && receiving == nil && max(verified, applyCursors.committed) == log.last
    }

    /// Reports that the state machine was loaded from a peer's snapshot that ends at `position`. From now on, this
    /// member does not vote for a candidate whose log ends earlier. It may delete records that the snapshot no longer
    /// needs, and such a candidate could still need them.
    package mutating func onStateLoaded(at position: Position) {
        lacksState = false
        loadedState = max(loadedState, position)
    }

    /// Reports that the snapshot could not be fetched or installed. The log has not changed.
    package mutating func onSnapshotFailed(from sender: MemberID) {
        defer { finishInput() }
        guard let incoming = receiving, incoming.sender == sender else { return }
        receiving = nil
        if role == .follower && leader == sender { reply(installed: 0, to: sender) }
    }

    // MARK: All roles

    /// Enters the term of a peer that has sent a part of a snapshot. Otherwise a leader of an older term could still
    /// write uncommitted entries at indexes that the snapshot covers. They would then count as committed.
    package mutating func onCommitted(inTerm newTerm: Term) {
        defer { finishInput() }
        if newTerm > term, newTerm < RaftMessage.limit { becomeFollower(term: newTerm, leader: nil) }
    }

    /// Reports that a snapshot of the state at `position` is on disk, and would be used after a restart. The entries
    /// through `position` then count as flushed. `logStart` is the first entry that the caller keeps for slow
    /// followers; nil if it deletes all entries through `position`.
    package mutating func onSnapshotTaken(_ position: Position, logStart: LogIndex? = nil) {
        defer { finishInput() }
        guard position.index > snapshot.index else { return }
        guard position.index <= applyCursors.applied && log.contains(position) else {
            fatalError("snapshot \(position) of another state: \(description)")
        }
        snapshot = position
        snapshotMembership = memberships.membership(at: position.index)
        let forgotten = min(position.index, max(logStart ?? position.index + 1, 1) - 1)
        memberships.compact(through: forgotten)
        log.compact(through: forgotten)
        raiseFlushed(to: position.index)
    }
}
