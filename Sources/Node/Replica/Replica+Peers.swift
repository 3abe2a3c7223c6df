import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

extension Replica {
    /// Handles a decoded frame of this group. The transport has identified `peer`.
    func onFrame(_ frame: PeerFrame, from peer: NodeID) {
        guard fault == nil, !restart.isDeaf else { return }
        switch frame {
        case .raft where isOldCopy, .snapshotOffer where isOldCopy: return
        case .raft(let message, let entries):
            if members.isStranger(peer), !Self.isHeardFromStrangers(message) { return }
            if case .preVoteRequest = message { perform(members.notices(to: [peer.rawValue], applied: appliedIndex)) }
            incoming = entries
            raft.step(message, from: peer.rawValue)
            drain()
            incoming = []
        case .snapshotOffer(let offer, let chain):
            download.offeredChain = chain
            raft.step(.snapshot(offer), from: peer.rawValue)
            drain()
        case .snapshotRead(let snapshot, let offset, let length):
            serveSnapshot(snapshot, offset: offset, length: length, to: peer)
        case .snapshotPart(let term, let source, let offset, let total, let bytes):
            let part = SnapshotPart(term: term, source: source, offset: offset, total: total, bytes: bytes)
            perform(download.onPart(part, from: peer))
            drain()
        case .repairRead(let first, let last): serveRepair(first: first, last: last, to: peer)
        case .repairAnswer(let first, let answer):
            repairAnswered(first: first, answer, from: peer)
            drain()
        case .chain(let index, let chain): compareChain(index: index, chain: chain, of: peer)
        case .clock(let milliseconds):
            if !members.isStranger(peer) { clocks.note(milliseconds, of: peer, now: clock.now) }
        case .space(let report): if !members.isStranger(peer) { room.note(report, of: peer) }
        case .voters(let status): if peer == leader { voterMonitor.status = status }
        case .introduction(let introduction): introduced(peer, as: introduction)
        case .starts(let report): onStarts(report, from: peer)
        case .level(let level): requireSupport(of: level)
        case .notMember(let index): perform(members.onNotMember(by: peer, configuration: index))
        case .otherData(let index): perform(members.onOtherData(configuration: index))
        case .forward, .forwardReply, .relay:
            fatalError("clients' requests are the node's, not a group's")
        }
    }

    /// Whether a message counts even if the log records another data directory for the sender's id. The directory may
    /// have been replaced while this node was down, and the sender may be the only node that can lead. Replies never
    /// count, because they could be votes or acknowledgements.
    private static func isHeardFromStrangers(_ message: RaftMessage) -> Bool {
        switch message {
        case .append, .heartbeat, .timeoutNow, .preVoteRequest, .voteRequest: true
        default: false
        }
    }

    /// Whether the peer belongs to another cluster with the same id. No frame passes between the two.
    package func isForeign(_ peer: NodeID) -> Bool { !members.foreigners.isEmpty && members.foreigners.contains(peer) }

    // MARK: Sending

    func send(_ message: RaftMessage, to peer: MemberID) {
        switch message {
        case .preVoteRequest, .voteRequest: if members.isOtherData { return }
        default: break
        }
        switch message {
        case .append(let request):
            guard let entries = entriesToSend(request, to: peer) else { return }
            send(.raft(message, entries: entries), to: NodeID(peer))
        case .snapshot(let offer): send(.snapshotOffer(offer, chain: log.base.chain), to: NodeID(peer))
        default: send(.raft(message, entries: []), to: NodeID(peer))
        }
    }

    /// Sends a frame, or drops it if the link is down. Raft repeats the messages that matter.
    func send(_ frame: PeerFrame, to peer: NodeID) {
        if isForeign(peer) { return }
        transport.send(frame.encode(group: group), to: peer)
    }

    /// The entries for an append request. Nil if memory no longer has all of them: the request then counts as lost.
    private func entriesToSend(_ request: AppendRequest, to peer: MemberID) -> [LogEntry]? {
        let first = request.previous.index + 1
        let count = Int(request.last - request.previous.index)
        if count == 0 { return [] }
        if let loaded = followerReads.take(for: peer), loaded.first?.index == first, loaded.count == count,
            log.holds(loaded)
        {
            return loaded
        }
        var entries: [LogEntry] = []
        entries.reserveCapacity(count)
        for index in first...request.last {
            guard let entry = cache.entry(index) else { return nil }
            entries.append(entry)
        }
        return entries
    }

    // MARK: Loading entries

    func loadEntries(_ request: EntryRequest, for peer: MemberID) {
        if cache.entry(request.first) != nil { return loadLocated(request, for: peer) }
        withSlots(of: [request.first], followingBytes: request.maximumBytes) { replica, _ in
            replica.loadLocated(request, for: peer)
        }
    }

    private func loadLocated(_ request: EntryRequest, for peer: MemberID) {
        let first = request.first
        if cache.entry(first) != nil {
            let (last, bytes) = cachedExtent(of: request)
            return raft.onEntriesLoaded(peer: peer, first: first, last: last, bytes: bytes)
        }
        guard let run = coldRun(from: first, through: request.last, maximumBytes: request.maximumBytes) else {
            if log.damagedRange(at: first) != nil { return followerReads.postpone(request, for: peer) }
            return raft.onEntriesUnavailable(peer: peer, first: first)
        }
        metrics.coldReads += 1
        readEntries(run) { $0.entriesRead($1, of: run, for: peer) }
    }

    /// The last entry in memory that fits into `maximumBytes`, and the total size up to it. The first one always fits.
    private func cachedExtent(of request: EntryRequest) -> (last: UInt64, bytes: Int) {
        var end = request.first
        var bytes = 0
        var index = request.first
        while index <= request.last, let entry = cache.entry(index) {
            if index > request.first, bytes + entry.payloadLength > request.maximumBytes { break }
            bytes += entry.payloadLength
            end = index
            index += 1
        }
        return (end, bytes)
    }

    private func entriesRead(_ entries: [LogEntry]?, of run: EntryRun, for peer: MemberID) {
        // Entries that were truncated or deleted during the read are not damaged.
        if entries == nil, log.holds(run.start) {
            onEvent?(.unreadable(first: run.start.index))
            suspect(run)
        }
        guard let entries, log.holds(entries) else {
            return raft.onEntriesUnavailable(peer: peer, first: run.start.index)
        }
        followerReads.add(entries, for: peer)
        raft.onEntriesLoaded(
            peer: peer, first: run.start.index, last: run.start.index + UInt64(run.count) - 1,
            bytes: entries.reduce(0) { $0 + $1.payloadLength })
    }

    // MARK: Links

    func onConnected(_ peer: NodeID) {
        perform([members.introduction(to: peer)])
        reportStarts(to: peer)
        perform(room.reports(to: [peer]))
        raft.onPeerConnected(peer.rawValue)
        drain()
    }

    func onDisconnected(_ peer: NodeID) {
        _ = followerReads.take(for: peer.rawValue)
        members.remove(peer)
        startReports.onDisconnected(peer.rawValue)
        perform(download.interrupt(from: peer))
        raft.onPeerDisconnected(peer.rawValue)
        drain()
        watchVoters()
    }
}
