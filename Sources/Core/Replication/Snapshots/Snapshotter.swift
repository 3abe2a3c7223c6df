import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Takes snapshots, and deletes the segments that a snapshot has made obsolete.
package final class Snapshotter {
    private static let renewalInterval = Duration.minutes(1)
    private static let lowSpaceInterval = Duration.seconds(5)

    var schedule: SnapshotSchedule
    package let holds: LogHolds
    /// Earliest tick at which `freeSpace` may take another snapshot.
    private var nextLowSpaceTick = 0
    /// Whether the last snapshot has failed because the disk is full.
    private var isOutOfSpace = false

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
        !consensus.raft.lacksState && !schedule.isWriting && storage.pendingRestart == nil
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
            storage.pendingRestart == nil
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
        schedule.begin(at: index)
        let known = consensus.members.configurations.entries(from: storage.log.base.index, through: index)
        let job = storage.log.snapshotWriteJob(index: index, membership: SnapshotCodec.encode(known)) {
            state.encodeSnapshot()
        }
        storage.run(job, as: .snapshot) { [unowned self] result in
            schedule.end()
            let wasOutOfSpace = isOutOfSpace
            isOutOfSpace = result.failure?.isOutOfSpace == true
            if isOutOfSpace, storage.log.hasSpareFile { nextLowSpaceTick = 0 }
            if wasOutOfSpace, result.failure == nil { storage.log.retryMaintenance() }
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

    /// Takes a new snapshot for a peer with damaged entries that this node has deleted. The snapshot proves to the peer
    /// that no partition needs those entries. Waits while another peer is fetching the current snapshot.
    func renewForDamagedPeer() {
        guard consensus.leaderID == nil || consensus.isLeader && context.ticks >= schedule.nextRenewal, canTake,
            !schedule.isServing(applied: machine.appliedIndex, tick: context.ticks),
            storage.log.newestSnapshot?.index ?? 0 < machine.appliedIndex
        else { return }
        if consensus.isLeader { schedule.nextRenewal = context.tick(in: Self.renewalInterval) }
        take()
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

    /// First entry whose records may still be needed.
    private var firstLiveIndex: UInt64 {
        max(machine.state.lowestLiveIndex ?? .max, diskSpace.reportForEarlyDeletion?.firstIndex ?? 0)
    }

    /// Whether the state refers to records before the start of the log.
    private var lacksLiveEntries: Bool { machine.state.lowestLiveIndex ?? .max < storage.log.firstIndex }

    /// Value of `LogStore.awaitedEntry` for a log that begins after `base`, as that of `peer` does. The peer's snapshot
    /// may be older than the entries that freed its segments.
    func awaitedEntry(after base: UInt64, of peer: NodeID) -> LogPoint? {
        diskSpace.lastReport(of: peer).flatMap { machine.state.awaitedEntry($0.committed, after: base) }
    }

    /// Raises `LogStore.appliedAtDeletion`. Called before the log relies on the applied state for its start.
    func recordAppliedEntry() {
        let index = machine.appliedIndex
        guard index > storage.log.appliedAtDeletion.index, let term = term(ofApplied: index) else { return }
        storage.log.appliedAtDeletion = LogPoint(index: index, term: term, chain: 0)
    }

    private func term(ofApplied index: UInt64) -> UInt64? {
        storage.log.knownTerm(at: index) ?? machine.term(at: index)
    }

    /// Compares the applied entries with `LogStore.awaitedEntry`. If the cluster has lost that entry and the deletion
    /// before it, this node lacks live records, and stops before it could serve as a leader or make a backup.
    func checkAwaitedEntry() {
        guard let awaited = storage.log.awaitedEntry, !consensus.raft.isReceivingSnapshot else { return }
        let index = min(machine.appliedIndex, awaited.index)
        let term = term(ofApplied: index) ?? awaited.term
        if index < awaited.index, term <= awaited.term { return }
        if term != awaited.term, lacksLiveEntries { return context.stop(.deletionLost(index: awaited.index)) }
        recordAppliedEntry()
        storage.submit(storage.log.setAwaitedEntry(nil))
    }

    /// `LogStore.awaitedEntry` if this log lacks both that entry and live records; otherwise nil. A leader has all
    /// committed entries (Raft paper, §5.4.1), so there this shows that the cluster has lost the entry.
    var missingDeletion: Position? {
        storage.log.awaitedEntry.flatMap { storage.log.lacks($0.position) && lacksLiveEntries ? $0.position : nil }
    }

    /// Deletes the oldest segments because the disk is low. If the newest snapshot does not cover the first segment
    /// yet, takes a new snapshot: while records are refused, there are too few new entries for a regular snapshot.
    /// With `beforeMove`, the snapshot is taken although the segment still has live records.
    package func freeSpace(beforeMove: Bool = false) {
        guard let end = storage.log.sealedEnd(of: storage.log.firstIndex) else { return }
        deleteObsoleteSegments()
        guard context.ticks >= nextLowSpaceTick, canTake, end == storage.log.sealedEnd(of: storage.log.firstIndex),
            end > storage.log.newestSnapshot?.index ?? 0, end <= machine.appliedIndex,
            beforeMove || end < firstLiveIndex
        else { return }
        nextLowSpaceTick = context.tick(in: Self.lowSpaceInterval)
        guard isOutOfSpace, let spare = storage.log.releaseSpareFile() else { return take() }
        // The removal is a job, so that it ends just before the snapshot's job begins.
        storage.submit([.close(spare.file)]) { [unowned self] in
            let removal = { @Sendable [path = spare.path] (disk: any Disk) throws(DiskError) in
                try disk.removeIfPresent(path)
            }
            storage.run(removal, as: .deletion) { _ in }
            if canTake { take() }
        }
    }

    /// Deletes the first segment if no partition needs records from it. A snapshot must cover it first. If none does,
    /// one is taken now: on an idle node, the next regular one would never become due.
    func deleteFirstSegment() {
        let obsolete = storage.log.sealedSegments(through: min(machine.appliedIndex, firstLiveIndex - 1))
        guard let end = obsolete.last?.last else { return holds.onHeld([]) }
        // A follower whose hold ends continues from a snapshot. An old one would still have the deleted records.
        if holds.ranges(in: obsolete, withUnreachable: false).contains(where: { $0.upperBound <= end }), canTake,
            storage.log.newestSnapshot?.index ?? 0 < machine.appliedIndex,
            !schedule.isServing(applied: machine.appliedIndex, tick: context.ticks)
        {
            return take()
        }
        let first = storage.log.firstIndex
        deleteObsoleteSegments()
        // The snapshot covers all obsolete segments, because only covered ones count for the limit of a hold.
        if storage.log.firstIndex == first, storage.log.newestSnapshot?.index ?? 0 < end { requestSnapshot() }
    }

    /// Deletes the oldest segments if the newest snapshot covers them, no partition needs records from them, and nobody
    /// holds them (`LogHolds`).
    /// - A follower that lacks entries up to `damaged` cannot get them from this node. It gets a snapshot instead.
    /// - After the log was replaced, Raft's `appliedIndex` may be behind the replicated state. Entries after it stay.
    func deleteObsoleteSegments(damaged: UInt64 = 0) {
        guard let snapshot = storage.log.newestSnapshot else { return }
        let needed = min(firstLiveIndex, min(snapshot.index, consensus.raft.appliedIndex) + 1)
        let obsolete = storage.log.sealedSegments(through: needed - 1)
        var keep = needed
        for hold in holds.ranges(in: obsolete, withUnreachable: true, damaged: damaged)
        where hold.contains(needed - 1) {
            keep = min(keep, hold.lowerBound)
        }
        holds.onHeld(obsolete.filter { $0.last >= keep })
        let report = diskSpace.reportForEarlyDeletion
        let awaited = report.flatMap { machine.state.awaitedEntry($0.committed, after: max(keep, 1) - 1) }
        let first = storage.log.firstIndex
        if !obsolete.isEmpty { recordAppliedEntry() }
        let operations = storage.log.deletePrefix(before: keep, awaiting: awaited)
        guard !operations.isEmpty else { return }
        // A peer with damage in the deleted entries needs a newer snapshot, so the next one may be taken at once.
        schedule.nextRenewal = 0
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

extension ReplicatedState {
    /// The entry to await (`LogStore.awaitedEntry`) if the log drops all entries up to `base`: the peer's entry
    /// `committed`, which makes their records obsolete. Returns nil if this state has no live record in them.
    func awaitedEntry(_ committed: Position, after base: UInt64) -> LogPoint? {
        lowestLiveIndex ?? .max <= base ? LogPoint(index: committed.index, term: committed.term, chain: 0) : nil
    }
}
