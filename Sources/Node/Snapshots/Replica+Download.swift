import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Arguments of `LogStore.reset`, and the snapshot offer that Raft has accepted.
struct LogRestart {
    let offer: SnapshotOffer
    let base: LogPoint
    let snapshot: SnapshotMetadata
}

/// Sending and receiving snapshots (Raft paper, §7). The log is the only place where records are stored. So a follower
/// needs the broker's state and also the log entries with records that are still kept.
/// 1. The leader offers the position before its first log entry.
/// 2. The follower fetches the leader's newest state snapshot. It covers that position, and usually later entries, too.
/// 3. The follower deletes its log, and begins a new one after the offered position.
/// 4. The leader sends all entries after that position. The follower applies only those that the snapshot lacks.
///
/// A complete snapshot is installed even if the leader has changed: it holds committed entries only.
extension Replica {
    // MARK: Sending

    /// Sends a piece of the newest snapshot. For the first piece, this snapshot must cover entry `wanted`, or a new one
    /// is taken. For later pieces, the snapshot's last entry must be `wanted`, so that all are from the same snapshot.
    func serveSnapshot(_ wanted: UInt64, offset: UInt64, length: UInt32, to peer: NodeID) {
        guard let newest = log.newestSnapshot, offset <= newest.fileSize,
            offset == 0 ? newest.index >= wanted : newest.index == wanted
        else {
            if offset == 0, appliedIndex >= wanted, canTakeSnapshot { takeSnapshot() }
            return sendNoSnapshot(to: peer)
        }
        snapshots.onServed(from: offset, tick: ticks)
        let count = Int(min(UInt64(length), UInt64(settings.snapshotPieceBytes), newest.fileSize - offset))
        run(log.snapshotReadJob(newest, offset: offset, count: count)) { replica, result in
            guard let bytes = result.value else {
                replica.checkOtherFiles()
                return replica.sendNoSnapshot(to: peer)
            }
            // The read may have taken long. So the time for which the snapshot is kept for this peer begins again.
            replica.snapshots.onServed(from: offset, tick: replica.ticks)
            let source = Position(index: newest.index, term: newest.term)
            let part = PeerFrame.snapshotPart(
                term: replica.raft.term, source: source, offset: offset, total: newest.fileSize, bytes: bytes)
            replica.send(part, to: peer)
        }
        if offset == 0, snapshots.onBegun(newest.index, by: peer) { checkOtherFiles() }
    }

    private func sendNoSnapshot(to peer: NodeID) {
        send(.snapshotPart(term: raft.term, source: .zero, offset: 0, total: 0, bytes: .empty), to: peer)
    }

    // MARK: Fetching

    func receiveSnapshot(_ offer: SnapshotOffer, from leader: MemberID) {
        guard download.restart == nil else { fatalError("offered \(offer.position) while the log is being begun anew") }
        let chain = download.offeredChain
        if let own = log.newestSnapshot, own.index >= offer.position.index, own.index <= appliedIndex {
            return restartLog(after: offer, chain: chain, with: own)
        }
        perform(download.begin(.restart(offer, chain: chain), from: NodeID(leader)))
    }

    func tickDownload() { perform(download.tick(milliseconds: settings.tickMilliseconds)) }

    func perform(_ action: SnapshotDownload.Action?) {
        switch action {
        case .ask(let frame, let peer): send(frame, to: peer)
        case .store(let part, let transfer):
            raft.onCommitted(inTerm: part.term)
            let job = log.snapshotReceiveJob(index: part.source.index, offset: part.offset, bytes: part.bytes)
            run(job) { replica, result in
                replica.perform(replica.download.onStored(result.value, transfer: transfer))
            }
        case .install(let transfer, let source): install(transfer, source)
        case .giveUp(let peer): raft.onSnapshotFailed(from: peer.rawValue)
        case nil: break
        }
    }

    // MARK: Installing

    private func install(_ transfer: SnapshotTransfer, _ source: Position) {
        run(log.snapshotInstallJob(index: source.index, term: source.term)) { replica, result in
            if let metadata = result.value { return replica.snapshotInstalled(metadata, transfer) }
            guard case .restart = transfer.purpose else { return }
            replica.raft.onSnapshotFailed(from: transfer.peer.rawValue)
        }
    }

    private func snapshotInstalled(_ metadata: SnapshotMetadata, _ transfer: SnapshotTransfer) {
        if case .restart(let offer, let chain) = transfer.purpose, metadata.index <= appliedIndex, !lacksState {
            return restartLog(after: offer, chain: chain, with: metadata)
        }
        run(log.snapshotLoadJob(metadata)) { replica, result in
            switch result {
            case .success(let state): replica.snapshotLoaded(state, metadata, transfer)
            case .failure(let failure): replica.stop(.disk(failure))
            }
        }
    }

    private func snapshotLoaded(_ state: ByteSlice, _ metadata: SnapshotMetadata, _ transfer: SnapshotTransfer) {
        do {
            let received = try Broker(snapshot: state)
            let known = try SnapshotCodec.decodeConfigurations(metadata.membership)
            switch transfer.purpose {
            case .passDamage(let end, let base):
                stateFetched(metadata, received, from: transfer.peer, through: end, base: base)
            case .replaceState: replaceState(with: metadata, from: transfer.peer)
            case .restart(let offer, let chain):
                take(received, known, of: metadata)
                restartLog(after: offer, chain: chain, with: metadata)
            }
        } catch {
            stop(.badSnapshot("\(metadata.path): \(error)"))
        }
    }

    private func take(_ state: Broker, _ known: ConfigurationLog, of metadata: SnapshotMetadata) {
        let before = appliedIndex
        broker = state
        appliedIndex = metadata.index
        raft.lacksState = false
        resetSealing()
        changes = .all
        lastTimestamp = max(lastTimestamp, broker.clock)
        perform(members.replace(known, applied: metadata.index, before: before))
        onConfiguration?()
        onEvent?(.snapshotReceived(index: metadata.index, bytes: metadata.fileSize))
    }

    private func restartLog(after offer: SnapshotOffer, chain: UInt64, with snapshot: SnapshotMetadata) {
        let base = LogPoint(index: offer.position.index, term: offer.position.term, chain: chain)
        snapshots.restart(at: snapshot.index)
        snapshots.newestBytes = snapshot.fileSize
        download.restart = LogRestart(offer: offer, base: base, snapshot: snapshot)
        restartLogIfPossible()
    }

    /// Begins a new log if there is a free file for it and no write is under way. A snapshot that is being written must
    /// be finished first: it may have the same file name as the old snapshot, which is deleted now.
    func restartLogIfPossible() {
        guard let restart = download.restart, diskWork.isIdle, !snapshots.isWriting,
            let operations = log.reset(to: restart.snapshot, base: restart.base)
        else { return }
        download.restart = nil
        noteLoss()
        cache.removeAll()
        forgetConfigurations(after: restart.snapshot.index)
        submit(operations) { $0.logRestarted(restart.offer) }
    }

    private func logRestarted(_ offer: SnapshotOffer) {
        raft.onSnapshotInstalled(offer.position, membership: offer.membership)
        guard raft.lastPosition.index == log.lastIndex else {
            fatalError("log begun anew after \(log.last), Raft is at \(raft.description)")
        }
        damageChanged()
        applyCommitted()
    }
}
