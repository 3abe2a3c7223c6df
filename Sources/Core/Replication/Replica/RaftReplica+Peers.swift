import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Handling of the frames that this replica exchanges with the other members.
extension RaftReplica {
    /// Handles a decoded frame of this group. The transport has identified `peer`.
    func onFrame(_ frame: PeerFrame, from peer: NodeID) {
        guard context.fault == nil, !storage.restart.ignoresMessages else { return }
        if frame.reliesOnSendersLog, rollback.isOldCopy(peer) { return }
        switch frame {
        case .raft where isOldCopy, .snapshotOffer where isOldCopy: return
        case .raft(.preVoteRequest, _) where witnesses.awaitsFirstReports,
            .raft(.voteRequest, _) where witnesses.awaitsFirstReports:
            return
        // More entries would make a huge segment, which this node frees much later than the leader frees its own. The
        // leader sends them again after a heartbeat.
        case .raft(.append, let entries) where !entries.isEmpty && storage.log.awaitsSpareFile: return
        case .raft(.append, let entries) where !diskSpace.hasSpace(for: entries, after: appender): return
        case .raft(let message, let entries): step(message, entries, from: peer)
        case .snapshotOffer(let offer, let chain):
            guard witnesses.checkProtectedEntry(against: peer), witnesses.hasComparedLog(with: peer) else { return }
            snapshotTransfers.onOffer(offer, chain: chain, from: peer)
        case .snapshotRead(let snapshot, let offset, let length):
            snapshotTransfers.serve(snapshot, offset: offset, length: length, to: peer)
        case .snapshotPart(let term, let source, let offset, let total, let bytes):
            let part = SnapshotPart(term: term, source: source, offset: offset, total: total, bytes: bytes)
            snapshotTransfers.onPart(part, from: peer)
            consensus.drain()
        case .repairRead(let first, let last): repair.serve(first: first, last: last, to: peer)
        case .repairReply(let first, let reply):
            repair.onReply(first: first, reply, from: peer)
            consensus.drain()
        case .chain(let index, let chain): scrubber.compareChain(index: index, chain: chain, of: peer)
        case .stateSamples(let samples): comparison.onSamples(samples, from: peer)
        case .clockRequest(let sentAt): clusterClock.onRequest(sentAt: sentAt, from: peer)
        case .clock(let time, let requestedAt): clusterClock.onReply(time, requestedAt: requestedAt, from: peer)
        case .space(let report): diskSpace.onReport(report, from: peer)
        case .voters(let status): membership.onVoterReport(status, from: peer)
        case .hello(let hello): membership.onHello(hello, from: peer)
        case .bootEpochs(let report): rollback.onReport(report, from: peer)
        case .lossAccepted(let loss): witnesses.onAccepted(loss)
        case .level(let level): consensus.requireSupport(of: level)
        case .notMember(let index): consensus.perform(consensus.members.onNotMember(by: peer, configuration: index))
        case .incarnationMismatch(let index):
            consensus.perform(consensus.members.onIncarnationMismatch(configuration: index))
        case .forward, .forwardReply, .relay:
            fatalError("clients' requests are the node's, not a group's")
        }
    }

    /// Handles bytes of a frame that is not complete yet. A timeout must not end while the awaited frame arrives.
    func onContact(with peer: NodeID, in lane: PeerLane?) {
        guard context.fault == nil, !storage.restart.ignoresMessages else { return }
        if lane == .copies {
            snapshotTransfers.onContact(with: peer)
            repair.onContact()
        }
        // A leader counts no reply of an unknown peer, and so no contact either.
        if isOldCopy || consensus.isLeader && consensus.members.isUnknownPeer(peer) { return }
        consensus.raft.onContact(with: peer.rawValue)
        consensus.drain()
    }

    private func step(_ message: RaftMessage, _ entries: [LogEntry], from peer: NodeID) {
        if consensus.members.isUnknownPeer(peer), !isAccepted(message, fromUnknown: peer) { return }
        if case .preVoteRequest = message {
            consensus.perform(consensus.members.notifications(to: [peer.rawValue], applied: machine.appliedIndex))
        }
        if case .append(let request) = message { witnesses.beforeAppend(of: request.term) }
        incoming = entries
        consensus.raft.step(message, from: peer.rawValue)
        consensus.drain()
        incoming = []
    }

    /// Whether `message` is accepted from a peer whose data directory differs from the one in the log. Requests are
    /// accepted: the peer may have been replaced while this node was down, and may be the only possible leader. Replies
    /// are not accepted, because they could count as votes or acknowledgements. A learner only votes as a witness.
    private func isAccepted(_ message: RaftMessage, fromUnknown peer: NodeID) -> Bool {
        switch message {
        case .append, .heartbeat, .timeoutNow, .preVoteRequest, .voteRequest: true
        case .preVoteReply, .voteReply: !consensus.raft.membership.voters.contains(peer.rawValue)
        default: false
        }
    }

    func send(_ message: RaftMessage, to peer: MemberID) {
        switch message {
        case .preVoteRequest where consensus.members.hasIncarnationMismatch,
            .voteRequest where consensus.members.hasIncarnationMismatch:
            return
        case .append(let request):
            guard let entries = followers.entries(for: request, to: peer) else { return }
            consensus.send(.raft(message, entries: entries), to: NodeID(peer))
        case .snapshot(let offer):
            // The peer may have the only copy of the records that this node has deleted.
            if let entry = snapshots.missingDeletion, !deletionCheck.hasDeletion(before: entry) { return }
            // The snapshot erases the peer's log, so the peer first learns whether that has other committed entries.
            guard witnesses.hasReport(of: NodeID(peer)) else { return }
            rollback.report(to: NodeID(peer))
            // The report names the entry on which the offered start of the log relies.
            diskSpace.report(to: [NodeID(peer)])
            consensus.send(.snapshotOffer(offer, chain: storage.log.base.chain), to: NodeID(peer))
        default: consensus.send(.raft(message, entries: []), to: NodeID(peer))
        }
    }

    func onConnected(_ peer: NodeID) {
        consensus.perform([consensus.members.hello(to: peer)])
        rollback.report(to: peer)
        clusterClock.ask(peer)
        diskSpace.report(to: [peer])
        comparison.report(to: peer)
        consensus.raft.onPeerConnected(peer.rawValue)
        consensus.drain()
    }

    func onDisconnected(_ peer: NodeID) {
        followers.onDisconnected(peer.rawValue)
        consensus.members.remove(peer)
        rollback.onDisconnected(peer)
        comparison.onDisconnected(peer)
        snapshotTransfers.onDisconnected(peer)
        consensus.raft.onPeerDisconnected(peer.rawValue)
        consensus.drain()
        membership.watchVoters()
    }
}
