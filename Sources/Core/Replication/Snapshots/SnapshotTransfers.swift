import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Arguments of `LogStore.reset`, and the snapshot offer that Raft has accepted.
struct LogReset {
    let offer: SnapshotOffer
    let base: LogPoint
    let snapshot: SnapshotMetadata
}

/// A peer's snapshot that was fetched for `StateRecovery`.
struct FetchedSnapshot {
    let metadata: SnapshotMetadata
    let peer: NodeID
    let purpose: SnapshotTransfer.Purpose
}

/// Sending and receiving snapshots (Raft paper, §7). The log is the only place where records are stored. So a follower
/// needs the replicated state and also the log entries with records that are still kept.
/// 1. The leader offers the position before its first log entry.
/// 2. The follower fetches the leader's newest state snapshot. That snapshot *frees* the offered position: its state
///    refers to no entry up to there. It may also cover later entries.
/// 3. The follower deletes its log, and begins a new one after the offered position.
/// 4. The leader sends all entries after that position. The follower applies only those that the snapshot lacks.
///
/// A complete snapshot is installed even if the leader has changed: it holds committed entries only.
final class SnapshotTransfers {
    /// Called when the leader's snapshot has replaced the replicated state.
    var onStateReplaced: () -> Void = {}
    /// Called when the log has begun again after the position that the leader offered.
    var onLogReset: () -> Void = {}
    var onFetched: (FetchedSnapshot) -> Void = { _ in }

    private(set) var download: SnapshotDownload
    /// Progress of the snapshot that each peer has asked for last.
    private(set) var uploads: [NodeID: CopyProgress] = [:]
    /// Peers whose last chunk may still be in the send queue of their link.
    private var readers: [NodeID] = []
    /// Earliest tick at which an offer is accepted, after a snapshot did not fit on the disk.
    private var nextOfferTick = 0
    /// Earliest tick at which `fetchToFreeSpace` may fetch another snapshot.
    private var nextLowSpaceTick = 0

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let machine: any StateMachine
    private let appender: LogAppender
    private let snapshots: Snapshotter
    private let scrubber: Scrubber

    init(
        context: ReplicaContext, storage: Storage, consensus: Consensus, machine: any StateMachine,
        appender: LogAppender, snapshots: Snapshotter, scrubber: Scrubber
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.machine = machine
        self.appender = appender
        self.snapshots = snapshots
        self.scrubber = scrubber
        download = SnapshotDownload(chunkBytes: context.settings.snapshotChunkBytes)
    }

    /// Whether a snapshot is being fetched.
    var isActive: Bool { download.isActive }
    /// Number of fetches that have begun.
    var count: UInt64 { download.count }
    /// Whether a received snapshot is about to replace the log.
    var isReplacingLog: Bool { consensus.raft.isReceivingSnapshot || storage.pendingLogReset != nil }

    // MARK: Sending

    /// Sends a chunk of the newest snapshot. For the first chunk, the snapshot must cover entry `wanted`, and must not
    /// need that entry if the current state no longer does; otherwise this node takes a new snapshot. For later chunks,
    /// the snapshot must end exactly at `wanted`, so that all chunks come from one file. A node whose state has
    /// diverged from the majority's sends no snapshot.
    func serve(_ wanted: UInt64, offset: UInt64, length: UInt32, to peer: NodeID) {
        if storage.log.hasDiverged { return sendNoSnapshot(to: peer) }
        guard let newest = storage.log.newestSnapshot, offset <= newest.fileSize,
            offset == 0 ? newest.index >= wanted && !snapshots.wouldFree(wanted) : newest.index == wanted
        else {
            if offset == 0, machine.appliedIndex >= wanted, snapshots.canTake { snapshots.take() }
            return sendNoSnapshot(to: peer)
        }
        snapshots.onServed(from: offset)
        uploads[peer] = CopyProgress(source: .snapshot, done: offset, total: newest.fileSize)
        let count = Int(min(UInt64(length), UInt64(context.settings.snapshotChunkBytes), newest.fileSize - offset))
        let job = storage.log.snapshotReadJob(newest, offset: offset, count: count)
        storage.run(job, as: .snapshotTransfer) { [unowned self] result in
            guard let bytes = result.value else {
                scrubber.checkMetadataFiles()
                return sendNoSnapshot(to: peer)
            }
            // The read may have been slow, so restart the time for which the snapshot is kept for this peer.
            snapshots.onServed(from: offset)
            let source = Position(index: newest.index, term: newest.term)
            let part = PeerFrame.snapshotPart(
                term: consensus.raft.term, source: source, offset: offset, total: newest.fileSize, bytes: bytes)
            consensus.send(part, to: peer)
            if !readers.contains(peer) { readers.append(peer) }
        }
        if offset == 0, snapshots.onFetchBegun(newest.index, by: peer) { scrubber.checkMetadataFiles() }
    }

    private func sendNoSnapshot(to peer: NodeID) {
        consensus.send(
            .snapshotPart(term: consensus.raft.term, source: .zero, offset: 0, total: 0, bytes: .empty), to: peer)
    }

    // MARK: Fetching

    func onOffer(_ offer: SnapshotOffer, chain: UInt64, from peer: NodeID) {
        guard context.ticks >= nextOfferTick else { return }
        download.offeredChainChecksum = chain
        consensus.raft.step(.snapshot(offer), from: peer.rawValue)
        consensus.drain()
    }

    /// Starts to install the offered snapshot. Fetches it, unless this node's own snapshot frees the offered entry.
    /// Called when Raft has accepted the offer.
    func receive(_ offer: SnapshotOffer, from leader: NodeID) {
        guard storage.pendingLogReset == nil else {
            fatalError("offered \(offer.position) while the log is being begun anew")
        }
        let chain = download.offeredChainChecksum
        if let own = storage.log.newestSnapshot, own.firstNeededIndex > offer.position.index,
            own.index <= machine.appliedIndex
        {
            return restartLog(after: offer, chain: chain, with: own)
        }
        fetch(.restart(offer, chain: chain), from: leader)
    }

    /// Fetches the leader's snapshot if only that can free the first segment of this follower, whose disk is low. A
    /// follower that is behind may have no space for the entries that would free the segment.
    func fetchToFreeSpace(from leader: NodeID, _ report: SpaceReport) {
        guard let end = storage.log.sealedEnd(of: storage.log.firstIndex), end < report.firstIndex,
            end >= machine.state.lowestLiveIndex ?? .max, report.firstIndex <= storage.log.lastIndex + 1,
            report.snapshotIndex > max(storage.log.lastIndex, machine.appliedIndex),
            context.ticks >= nextLowSpaceTick, !isActive, !isReplacingLog
        else { return }
        nextLowSpaceTick = context.tick(in: .seconds(1))
        fetch(.freeSpace(through: end), from: leader)
    }

    func fetch(_ purpose: SnapshotTransfer.Purpose, from peer: NodeID) { perform(download.begin(purpose, from: peer)) }
    func onPart(_ part: SnapshotPart, from peer: NodeID) { perform(download.onPart(part, from: peer)) }
    func onContact(with peer: NodeID) { download.onContact(with: peer) }

    func tick() {
        perform(download.tick(milliseconds: context.settings.tickMilliseconds))
        // A peer on a slow link cannot ask for the next chunk yet. A new snapshot would make it begin again.
        readers = readers.filter { consensus.isBacklogged(.copies, to: $0) }
        if !readers.isEmpty { snapshots.onServed(from: UInt64(context.settings.snapshotChunkBytes)) }
    }

    func onDisconnected(_ peer: NodeID) {
        uploads[peer] = nil
        perform(download.interrupt(from: peer))
    }

    private func perform(_ action: SnapshotDownload.Action?) {
        switch action {
        case .request(let frame, let peer): consensus.send(frame, to: peer)
        case .store(let part, let transfer):
            consensus.raft.onCommitted(inTerm: part.term)
            let job = storage.log.snapshotReceiveJob(index: part.source.index, offset: part.offset, bytes: part.bytes)
            storage.run(job, as: .snapshotTransfer) { [unowned self] result in
                if result.failure?.isOutOfSpace == true {
                    nextOfferTick = context.tick(in: .seconds(1))
                    snapshots.removeSpareFile()
                }
                perform(download.onStored(result.value, transfer: transfer))
            }
        case .install(let transfer, let source): install(transfer, source)
        case .abort(let peer): consensus.raft.onSnapshotFailed(from: peer.rawValue)
        case nil: break
        }
    }

    // MARK: Installing

    private func install(_ transfer: SnapshotTransfer, _ source: Position) {
        let job = storage.log.snapshotInstallJob(index: source.index, term: source.term)
        storage.run(job, as: .snapshotTransfer) { [unowned self] result in
            if case .restart(let offer, _) = transfer.purpose,
                result.value?.firstNeededIndex ?? 0 <= offer.position.index
            {
                return consensus.raft.onSnapshotFailed(from: transfer.peer.rawValue)
            }
            if let metadata = result.value { snapshotInstalled(metadata, transfer) }
        }
    }

    private func snapshotInstalled(_ metadata: SnapshotMetadata, _ transfer: SnapshotTransfer) {
        if case .restart(let offer, let chain) = transfer.purpose, metadata.index <= machine.appliedIndex,
            !consensus.raft.lacksState
        {
            return restartLog(after: offer, chain: chain, with: metadata)
        }
        storage.run(storage.log.snapshotLoadJob(metadata), as: .snapshotTransfer) { [unowned self] result in
            switch result {
            case .success(let state): snapshotLoaded(state, metadata: metadata, transfer: transfer)
            case .failure(let failure): context.stop(.disk(failure))
            }
        }
    }

    private func snapshotLoaded(_ state: ByteSlice, metadata: SnapshotMetadata, transfer: SnapshotTransfer) {
        do {
            let known = try SnapshotCodec.decodeConfigurations(metadata.membership)
            switch transfer.purpose {
            case .skipDamage, .replaceState:
                // A state that cannot be decoded must not replace this node's snapshot.
                _ = try machine.decode(snapshot: state)
                onFetched(FetchedSnapshot(metadata: metadata, peer: transfer.peer, purpose: transfer.purpose))
            case .freeSpace: try adopt(state, known, of: metadata, from: transfer.peer)
            case .restart(let offer, let chain):
                try take(state, known, of: metadata)
                restartLog(after: offer, chain: chain, with: metadata)
            }
        } catch {
            context.stop(.badSnapshot("\(metadata.path): \(error)"))
        }
    }

    /// Replaces the state and the snapshot, but keeps the log, so that this node loses no acknowledged entry.
    private func adopt(
        _ state: ByteSlice, _ known: ConfigurationLog, of metadata: SnapshotMetadata, from leader: NodeID
    ) throws(DecodeError) {
        guard !isReplacingLog, case .notNeeded = storage.processRestart else { return }
        guard consensus.raft.isLogPrefix(of: leader.rawValue),
            metadata.index > max(storage.log.lastIndex, machine.appliedIndex),
            metadata.firstNeededIndex >= storage.log.firstIndex
        else { return storage.submit(storage.log.discard(metadata)) }
        try take(state, known, of: metadata)
        snapshots.onReceived(metadata)
        storage.submit(storage.log.adopt(metadata))
        snapshots.deleteObsoleteSegments()
    }

    private func take(_ state: ByteSlice, _ known: ConfigurationLog, of metadata: SnapshotMetadata) throws(DecodeError)
    {
        let before = machine.appliedIndex
        try machine.load(snapshot: state)
        machine.appliedIndex = metadata.index
        consensus.raft.onStateLoaded(at: metadata.point.position)
        onStateReplaced()
        appender.raiseTimestamp(to: machine.clock)
        consensus.perform(consensus.members.replace(known, applied: metadata.index, before: before))
        context.callbacks.onConfiguration?()
        context.report(.snapshotReceived(index: metadata.index, bytes: metadata.fileSize))
    }

    private func restartLog(after offer: SnapshotOffer, chain: UInt64, with snapshot: SnapshotMetadata) {
        let base = LogPoint(index: offer.position.index, term: offer.position.term, chain: chain)
        snapshots.onReceived(snapshot)
        storage.pendingLogReset = LogReset(offer: offer, base: base, snapshot: snapshot)
        resetLogIfPossible()
    }

    /// Begins a new log if there is a free file for it and no write is in progress. A snapshot that is being written
    /// must be finished first: it may have the same file name as the old snapshot, which is deleted now.
    func resetLogIfPossible() {
        guard let reset = storage.pendingLogReset, storage.isIdle, !snapshots.isWriting,
            let operations = storage.log.reset(to: reset.snapshot, base: reset.base)
        else { return }
        storage.pendingLogReset = nil
        appender.reportLoss()
        storage.cache.removeAll()
        consensus.forgetConfigurations(after: reset.snapshot.index)
        storage.submit(operations) { [unowned self] in finishLogReset(reset.offer) }
    }

    private func finishLogReset(_ offer: SnapshotOffer) {
        consensus.raft.onSnapshotInstalled(offer.position, membership: offer.membership)
        guard consensus.raft.lastPosition.index == storage.log.lastIndex else {
            fatalError("log begun anew after \(storage.log.last), Raft is at \(consensus.raft.description)")
        }
        // The old log's space is free now, so a spare file that has failed may fit.
        storage.log.retryMaintenance()
        onLogReset()
    }
}
