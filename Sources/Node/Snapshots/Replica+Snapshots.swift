import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Takes snapshots, and deletes the segments that are not needed any more because of them.
extension Replica {
    private static let renewalPauseMilliseconds = 60_000

    /// Whether the log is being replaced by one that begins with a received snapshot.
    var isReplacingLog: Bool { raft.isReceivingSnapshot || download.restart != nil }

    /// Whether a snapshot of the applied state can be written: it may cover only entries that are durable here.
    var canTakeSnapshot: Bool {
        !lacksState && !snapshots.isWriting && download.restart == nil && appliedIndex <= raft.flushedIndex
            && log.chain(at: appliedIndex) != nil
    }

    func takeSnapshotIfDue() {
        guard snapshots.isDue(applied: appliedIndex, tick: ticks) else { return }
        if canTakeSnapshot { takeSnapshot() } else { takeSnapshotBehind() }
    }

    /// Keeps the present state, and writes it as a snapshot when all its entries are durable here. On a slow disk, the
    /// newest state may never be durable while records keep arriving.
    private func takeSnapshotBehind() {
        guard appliedIndex > raft.flushedIndex, !lacksState, !snapshots.isWriting, download.restart == nil else {
            return snapshots.ahead = nil
        }
        guard let ahead = snapshots.ahead, ahead.index > raft.flushedIndex || log.chain(at: ahead.index) != nil else {
            return snapshots.ahead = (appliedIndex, broker)
        }
        if ahead.index <= raft.flushedIndex { writeSnapshot(of: ahead.state, asOf: ahead.index) }
    }

    func takeSnapshot() { writeSnapshot(of: broker, asOf: appliedIndex) }

    /// Encodes and writes a snapshot in the background. `state` is copy-on-write, so nothing is copied here.
    private func writeSnapshot(of state: Broker, asOf index: UInt64) {
        snapshots.begin(at: index)
        let known = configurations.entries(from: log.base.index, through: index)
        let job = log.snapshotWriteJob(index: index, membership: SnapshotCodec.encode(known)) {
            state.encodeSnapshot()
        }
        run(job) { replica, result in
            replica.snapshots.end()
            if let metadata = result.value { replica.snapshotWritten(metadata) }
        }
    }

    private func snapshotWritten(_ metadata: SnapshotMetadata) {
        metrics.snapshotsWritten += 1
        snapshots.newestBytes = metadata.fileSize
        let cleanup = log.onSnapshotWritten(metadata)
        if !cleanup.isEmpty { submit(cleanup) }
        // The log may have been replaced meanwhile, together with its snapshot.
        guard log.newestSnapshot == metadata else { return }
        onEvent?(.snapshotWritten(index: metadata.index, bytes: metadata.fileSize))
        deleteObsoleteSegments()
    }

    /// Takes a new snapshot for a peer with damaged entries that this node has deleted. The snapshot proves to the peer
    /// that no partition needs them. Waits while another peer is fetching the present snapshot.
    func renewSnapshotForDamaged() {
        guard leader == nil || isLeader && ticks >= snapshots.nextRenewal, canTakeSnapshot,
            !snapshots.isServing(applied: appliedIndex, tick: ticks), log.newestSnapshot?.index ?? 0 < appliedIndex
        else { return }
        if isLeader { snapshots.nextRenewal = tick(in: Self.renewalPauseMilliseconds) }
        takeSnapshot()
    }

    /// Deletes the oldest segments if the newest snapshot covers them, no partition needs records from them, and no
    /// follower within `followerReachEntries` still has to get them.
    /// - A follower that lacks entries up to `damaged` cannot get them from this node. It gets a snapshot instead.
    /// - While this disk is low, a silent follower also gets a snapshot: a dead node must not stop producers.
    /// - After the log was replaced, Raft's `appliedIndex` may be behind the broker's state. Entries after it stay.
    func deleteObsoleteSegments(damaged: UInt64 = 0) {
        guard let snapshot = log.newestSnapshot else { return }
        var keep = min(broker.lowestLiveIndex ?? UInt64.max, min(snapshot.index, raft.appliedIndex) + 1)
        // A backup must not fill the disk. If its entries are deleted, it continues with a newer state.
        if !room.isLow(node) { keep = min(keep, backups.firstNeeded) }
        if isLeader {
            for member in raft.membership.voters + raft.membership.learners {
                guard let matched = raft.progress(of: member)?.matched, matched >= damaged else { continue }
                if room.isLow(node), !raft.isInTouch(member) { continue }
                if raft.lastPosition.index - matched <= settings.followerReachEntries { keep = min(keep, matched + 1) }
            }
        }
        let first = log.firstIndex
        let operations = log.deletePrefix(before: keep)
        guard !operations.isEmpty else { return }
        // A peer with damage in the deleted entries needs a newer snapshot, so the next one may be taken at once.
        snapshots.nextRenewal = 0
        let base = log.base
        // Raft may have only a guess of a damaged entry's term. Then the process must start again.
        guard raft.term(at: base.index) == base.term else {
            return beginAgain(.damagePassed(through: base.index), after: operations)
        }
        submit(operations)
        raft.onSnapshotTaken(Position(index: base.index, term: base.term))
        onEvent?(.prefixDeleted(from: first, before: log.firstIndex))
    }
}
