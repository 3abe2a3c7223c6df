import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Takes snapshots, and deletes the segments that a durable snapshot *frees*: its state refers to no entry in them.
///
/// The state in memory is not enough to delete a segment. Say entry 900 deletes the topic whose records fill the first
/// segment. If the cluster then loses entry 900, those records are live again.
package final class Snapshotter {
    private static let lowSpaceBackoff = Duration.seconds(5)

    var schedule: SnapshotSchedule
    package let holds: LogHolds
    /// Earliest tick at which `freeSpace` takes another snapshot after a failure, or while a peer fetches the last one.
    private var nextLowSpaceTick = 0
    /// Error of the last snapshot; nil if that was written.
    private var lastFailure: DiskError?

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let machine: any StateMachine
    private let diskSpace: DiskSpaceMonitor

    init(
        context: ReplicaContext, storage: Storage, consensus: Consensus, machine: any StateMachine,
        diskSpace: DiskSpaceMonitor, newest: SnapshotMetadata?
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.machine = machine
        self.diskSpace = diskSpace
        holds = LogHolds(context: context, storage: storage, consensus: consensus, diskSpace: diskSpace)
        schedule = SnapshotSchedule(context.settings, newest: newest)
    }

    var isWriting: Bool { schedule.isWriting }

    func onApplied(payloadBytes: Int) { schedule.onApplied(payloadBytes: payloadBytes) }

    /// Whether a snapshot of the applied state can be written: it may cover only entries that are durable here.
    var canTake: Bool {
        !consensus.raft.lacksState && !schedule.isWriting && storage.pendingLogReset == nil
            && machine.appliedIndex <= consensus.raft.flushedIndex
            && storage.log.chain(at: machine.appliedIndex) != nil
    }

    func takeIfDue() {
        guard schedule.isDue(applied: machine.appliedIndex, tick: context.ticks) else { return }
        if canTake { take() } else { takeWhenFlushed() }
    }

    /// Sets the current state aside, and writes it as a snapshot once all its entries are durable here. Waiting for the
    /// newest state to be durable could take forever on a slow disk, while records keep arriving.
    private func takeWhenFlushed() {
        guard machine.appliedIndex > consensus.raft.flushedIndex, !consensus.raft.lacksState, !schedule.isWriting,
            storage.pendingLogReset == nil
        else {
            schedule.ahead = nil
            return
        }
        guard let ahead = schedule.ahead,
            ahead.index > consensus.raft.flushedIndex || storage.log.chain(at: ahead.index) != nil
        else {
            schedule.ahead = (machine.appliedIndex, machine.state)
            return
        }
        if ahead.index <= consensus.raft.flushedIndex { write(ahead.state, asOf: ahead.index) }
    }

    func take() { write(machine.state, asOf: machine.appliedIndex) }

    /// Encodes and writes a snapshot in the background. `state` is copy-on-write, so nothing is copied here.
    private func write(_ state: any ReplicatedState, asOf index: UInt64) {
        schedule.begin(at: index, tick: context.ticks)
        let known = consensus.members.configurations.entries(from: storage.log.base.index, through: index)
        let job = storage.log.snapshotWriteJob(
            index: index, lowestLiveIndex: state.lowestLiveIndex, membership: SnapshotCodec.encode(known)
        ) { state.encodeSnapshot() }
        storage.run(job, as: .snapshot) { [unowned self] result in
            schedule.end()
            if lastFailure?.isOutOfSpace == true, result.failure == nil { storage.log.retryMaintenance() }
            lastFailure = result.failure
            if let metadata = result.value { onWritten(metadata) }
        }
    }

    private func onWritten(_ metadata: SnapshotMetadata) {
        context.metrics.snapshotsWritten += 1
        schedule.newestBytes = metadata.fileSize
        let cleanup = storage.log.onSnapshotWritten(metadata)
        if !cleanup.isEmpty { storage.submit(cleanup) }
        // The log may have been replaced meanwhile, together with its snapshot.
        guard storage.log.newestSnapshot == metadata else { return }
        context.report(.snapshotWritten(index: metadata.index, bytes: metadata.fileSize))
        deleteObsoleteSegments()
    }

    /// Replaces the newest snapshot, whose file is damaged. Does not wait for peers that are fetching it: they must
    /// begin again anyway.
    func replaceDamaged() {
        schedule.newestBytes = 0
        schedule.expedite()
        if canTake { take() }
    }

    /// Takes a snapshot as soon as the schedule allows it, even if only a few entries were applied since the last one.
    func requestSnapshot() {
        schedule.expedite()
        takeIfDue()
    }

    // MARK: Snapshots of peers, and for peers

    /// Called when a received snapshot becomes the newest one.
    func onReceived(_ snapshot: SnapshotMetadata) {
        schedule.restart(at: snapshot.index)
        schedule.newestBytes = snapshot.fileSize
    }

    /// Keeps the newest snapshot for some more time, because a peer has asked for the chunk at `offset`.
    func onServed(from offset: UInt64) { schedule.onServed(from: offset, tick: context.ticks) }

    /// Records that `peer` starts to download the snapshot at `index`. Returns true if the peer starts over, which
    /// suggests that the file is damaged.
    func onFetchBegun(_ index: UInt64, by peer: NodeID) -> Bool { schedule.onBegun(index, by: peer) }

    // MARK: Deleting segments

    /// Whether the applied state frees entry `index`, while the newest snapshot still needs it.
    func wouldFree(_ index: UInt64) -> Bool {
        index >= storage.log.firstNeededIndex && index <= machine.appliedIndex
            && index < machine.state.lowestLiveIndex ?? .max
    }

    /// Size of the sealed segments that a new snapshot would free, in bytes.
    private var freeableBytes: UInt64 {
        let end = min(machine.appliedIndex, (machine.state.lowestLiveIndex ?? .max) - 1)
        let needed = storage.log.firstNeededIndex
        return storage.log.sealedSegments(through: end).reduce(0) { $0 + ($1.last >= needed ? $1.bytes : 0) }
    }

    /// Deletes old segments because space is short, and takes the snapshot that frees more of them at once.
    package func freeSpace() {
        guard storage.log.sealedEnd(of: storage.log.firstIndex) != nil else { return }
        deleteObsoleteSegments()
        // A peer that fetches the newest snapshot must begin again with the next one, so it gets some time.
        let mustPause = lastFailure != nil || schedule.isServing(applied: machine.appliedIndex, tick: context.ticks)
        let needsSpareFile = lastFailure?.isOutOfSpace == true && storage.log.hasSpareFile
        guard !mustPause || needsSpareFile || context.ticks >= nextLowSpaceTick, canTake, freeableBytes > 0 else {
            return
        }
        nextLowSpaceTick = context.tick(in: Self.lowSpaceBackoff)
        guard needsSpareFile else { return take() }
        removeSpareFile { [unowned self] in if canTake { take() } }
    }

    /// Makes room for a snapshot on a full disk. A job that `completed` starts runs just after the removal.
    func removeSpareFile(then completed: @escaping () -> Void = {}) {
        guard let spare = storage.log.releaseSpareFile() else { return }
        storage.submit([.close(spare.file)]) { [unowned self] in
            let removal = { @Sendable [path = spare.path] (disk: any Disk) throws(DiskError) in
                try disk.removeIfPresent(path)
            }
            storage.run(removal, as: .deletion) { _ in }
            completed()
        }
    }

    /// Deletes old segments, and takes a snapshot if that frees more of them. On an idle node, the next regular one
    /// would never become due.
    func reclaimSegments() {
        deleteObsoleteSegments()
        guard !schedule.isWriting, case let bytes = freeableBytes, bytes > 0,
            schedule.isAffordable(at: context.ticks) || bytes >= diskSpace.headroom / 8
        else { return }
        schedule.isDemanded = true
        takeIfDue()
    }

    /// Deletes the oldest segments if the newest snapshot frees them, and nobody holds them (`LogHolds`).
    /// - A follower that lacks entries up to `damaged` cannot get them from this node. It gets a snapshot instead.
    /// - A snapshot received from the leader may be ahead of Raft's `appliedIndex`. Entries after that index stay.
    func deleteObsoleteSegments(damaged: UInt64 = 0) {
        let needed = min(storage.log.firstNeededIndex, consensus.raft.appliedIndex + 1)
        let obsolete = storage.log.sealedSegments(through: needed - 1)
        var keep = needed
        for hold in holds.ranges(in: obsolete, withUnreachable: true, damaged: damaged)
        where hold.contains(needed - 1) {
            keep = min(keep, hold.lowerBound)
        }
        holds.onHeld(obsolete.filter { $0.last >= keep })
        let first = storage.log.firstIndex
        let operations = storage.log.deletePrefix(before: keep)
        guard !operations.isEmpty else { return }
        let base = storage.log.base
        // If the base entry was damaged, Raft may have guessed its term wrongly. The process must then restart.
        guard consensus.raft.term(at: base.index) == base.term else {
            return storage.restartProcess(.damageSkipped(through: base.index), after: operations)
        }
        storage.submit(operations)
        consensus.raft.onSnapshotTaken(Position(index: base.index, term: base.term))
        context.report(.prefixDeleted(from: first, before: storage.log.firstIndex))
    }
}
