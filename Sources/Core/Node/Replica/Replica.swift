import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// One Raft group on one node. The replica owns the components that do the work, and passes ticks, disk completions,
/// frames and Raft's outputs to them. It runs on the event loop, so no method blocks. Each component calls only the
/// components that its initialiser gets; `connect` sets the callbacks for the opposite direction.
package final class Replica {
    /// Number of bindings of deleted queues and exchanges that one tick frees.
    package static let bindingsSweptPerTick = 1_000

    /// This node's leadership. Nil unless this node leads, has applied the first entry of its term, and knows
    /// the cluster time.
    package private(set) var leader: Leader?
    /// Reads the records of partitions.
    package let reader: PartitionReader
    package let membership: MembershipManager
    package let diskSpace: DiskSpaceMonitor
    package let diskShares: DiskShares
    package let clusterClock: ClusterClock
    package let backups: BackupServer
    /// Nil on a node without a bucket.
    package let continuousBackup: ContinuousBackup?
    package let comparison: StateComparison
    package let ledger: Ledger
    package let witnesses: WitnessMonitor
    package let queueFactory: any QueueServiceFactory

    let context: ReplicaContext
    let storage: Storage
    let consensus: Consensus
    let machine: StateMachine
    let appender: LogAppender
    let applier: Applier
    let transfer: LeadershipTransfer
    let followers: FollowerEntryLoader
    let snapshots: Snapshotter
    let snapshotTransfers: SnapshotTransfers
    let repair: LogRepair
    let scrubber: Scrubber
    let rollback: RollbackDetector
    let stalls: StallMonitor
    let liveFiles: LiveFileMonitor
    private let maintenance: LogMaintenance
    private let slowDisk: SlowDiskMonitor
    private let schedule = TaskSchedule()
    /// Read barriers that a majority has confirmed, and that wait for a paused `Applier`, in order.
    private var confirmedReads = Deque<(index: UInt64, respond: (Bool) -> Void)>()
    /// Log entries that came with the message that Raft is processing now.
    var incoming: [LogEntry] = []
    /// Whether the process is about to end. See `Node.beginStop`.
    package internal(set) var isStopping = false
    /// Time of the last tick in which this node was a ready leader or knew another leader; at first, of its start.
    private var lastLedAt: Instant

    init(group: GroupID, identity: NodeIdentity, environment: NodeEnvironment, restored: RestoredReplica) {
        let settings = environment.settings
        var raft = Raft(
            id: identity.node.rawValue, settings: settings.raft, restored: restored.raft,
            seed: environment.entropy.next())
        raft.lacksState = restored.lacksState
        context = ReplicaContext(group: group, node: identity.node, environment: environment)
        storage = Storage(log: restored.log, disk: environment.queue, context: context)
        consensus = Consensus(
            raft: raft, members: Members(identity: identity, settings: settings, restored: restored),
            transport: environment.transport, context: context)
        if environment.objectStore != nil {
            consensus.members.backupKeepMs = settings.backup.keepTime.wholeMilliseconds
        }
        machine = StateMachine(broker: restored.broker, appliedIndex: restored.appliedIndex)
        queueFactory = environment.queueFactory
        lastLedAt = environment.clock.now
        ledger = Ledger(settings.limits, machine)

        let entries = LogReader(context, storage)
        reader = PartitionReader(context, storage, machine, entries, store: environment.objectStore)
        clusterClock = ClusterClock(context: context, consensus: consensus, machine: machine)
        appender = LogAppender(
            context: context, storage: storage, consensus: consensus, clock: clusterClock,
            lastTimestamp: restored.lastTimestamp)
        applier = Applier(context: context, storage: storage, consensus: consensus, machine: machine, reader: entries)
        followers = FollowerEntryLoader(context: context, storage: storage, consensus: consensus, reader: entries)
        transfer = LeadershipTransfer(context, consensus)
        membership = MembershipManager(context: context, consensus: consensus, machine: machine, transfer: transfer)
        witnesses = WitnessMonitor(context, storage, consensus, appender)
        rollback = RollbackDetector(context, storage, consensus, appender, witnesses)
        diskSpace = DiskSpaceMonitor(context: context, storage: storage, consensus: consensus, transfer: transfer)
        diskShares = DiskShares(
            context: context, storage: storage, machine: machine, ledger: ledger, diskSpace: diskSpace)
        backups = BackupServer(
            context: context, storage: storage, consensus: consensus, machine: machine, reader: entries)
        continuousBackup = ContinuousBackup(environment, identity, context, storage, machine, entries, clusterClock)
        snapshots = Snapshotter(
            context: context, storage: storage, consensus: consensus, machine: machine, diskSpace: diskSpace,
            backups: backups, newest: restored.snapshot)
        scrubber = Scrubber(
            context: context, storage: storage, consensus: consensus, machine: machine, reader: entries,
            snapshots: snapshots)
        comparison = StateComparison(context: context, storage: storage, consensus: consensus, machine: machine)
        snapshotTransfers = SnapshotTransfers(
            context: context, storage: storage, consensus: consensus, machine: machine, appender: appender,
            snapshots: snapshots, scrubber: scrubber)
        let recovery = StateRecovery(
            context: context, storage: storage, consensus: consensus, machine: machine, transfer: transfer,
            snapshots: snapshots, transfers: snapshotTransfers)
        repair = LogRepair(
            context: context, storage: storage, consensus: consensus, reader: entries, snapshots: snapshots,
            recovery: recovery, witnesses: witnesses)
        maintenance = LogMaintenance(
            context: context, storage: storage, consensus: consensus, machine: machine, reader: entries,
            snapshots: snapshots)
        slowDisk = SlowDiskMonitor(
            context: context, storage: storage, consensus: consensus, appender: appender, transfer: transfer,
            diskSpace: diskSpace)
        stalls = StallMonitor(context: context, storage: storage, consensus: consensus, transfer: transfer)
        liveFiles = LiveFileMonitor(context: context, storage: storage, disk: environment.disk)

        connect()
        context.metrics.damagedEntries = storage.log.damagedRanges.reduce(0) { $0 + $1.last - $1.first + 1 }
        reader.onStateLoaded()
        repair.onDamageChanged()
    }

    private func connect() {
        context.onStop = { [unowned self] in endLeadership(notifiesWaiters: true) }
        consensus.onOutput = { [unowned self] in perform($0) }
        consensus.onDrained = { [unowned self] in refreshLeadership() }
        applier.onEntry = { [unowned self] in onApplied($0, $1) }
        applier.onProgress = { [unowned self] in onApplyProgress() }
        transfer.flush = { [unowned self] includingQueues in
            if includingQueues { leader?.queueService?.flush() }
            leader?.flushOpenEntry()
        }
        reader.entries.onSuspect = { [unowned self] in repair.suspect($0) }
        diskSpace.onLow = { [unowned self] in
            let mayMove = diskShares.deadBytes >= settings.log.segmentBytes || diskSpace.wantedRoom > 0
            snapshots.freeSpace(beforeMove: mayMove && diskSpace.lacksSpaceForSnapshot)
        }
        if continuousBackup != nil { snapshots.holds.bucketShares = diskShares }
        diskShares.onBlocked = { [unowned self] in snapshots.freeSpace() }
        maintenance.onJobEnded = { [unowned self] in snapshotTransfers.restartLogIfPossible() }
        snapshotTransfers.onStateReplaced = { [unowned self] in reader.onStateLoaded() }
        snapshotTransfers.onFetched = { [unowned self] in repair.onSnapshotFetched($0) }
        snapshotTransfers.onLogRestarted = { [unowned self] in
            repair.onDamageChanged()
            applier.applyCommitted()
        }
        repair.onRechecked = { [unowned self] in applier.onRechecked() }
        repair.onReadable = { [unowned self] in followers.resumeLoads() }
        repair.onRepaired = { [unowned self] in
            reader.forgetFailures()
            // A leader's repaired entries count for a majority again, so Raft may have new outputs.
            consensus.drain()
            applier.applyCommitted()
        }
    }

    /// Longest time for which this node may have been without a working leader. A follower misses its leader only
    /// after an election timeout.
    package var leaderlessTime: Duration {
        let timeout = context.settings.raft.recentTicks * context.settings.tickMilliseconds
        return context.clock.now - lastLedAt + .milliseconds(timeout)
    }

    // MARK: Ticks and turns

    func tick() {
        guard context.fault == nil, !storage.restart.ignoresMessages else { return }
        context.countTick()
        if leader != nil || !isLeader && leaderID != nil { lastLedAt = context.clock.inputTime }
        leader?.queueService?.tick()
        machine.broker.sweepBindings(limit: Self.bindingsSweptPerTick)
        consensus.raft.mustNotCampaign =
            mustNotCampaign || isStopping || stalls.mustNotCampaign || witnesses.awaitsFirstReports
        consensus.raft.isDiskStalled = storage.isStalled
        consensus.updateBacklogs()
        consensus.raft.tick()
        snapshotTransfers.tick()
        consensus.drain()
        appender.sync()
        appender.saveCommit()
        transfer.tick()
        if let leader { membership.recordPeerIdentities(leader) }
        witnesses.tick()
        rollback.tick()
        snapshotTransfers.restartLogIfPossible()
        tickMaintenance()
        repair.tick()
        scrubber.tick()
        comparison.tick()
        clusterClock.tick()
        membership.watchVoters()
        diskSpace.tick(after: appender)
        diskShares.tick()
        slowDisk.tick()
        stalls.tick(leader: leader, applied: machine.appliedIndex)
        liveFiles.tick()
        continuousBackup?.tick()
        leader?.runTasks()
        consensus.drain()
    }

    private func tickMaintenance() {
        maintenance.startJobs(mayPrepareSpare: diskSpace.hasRoomForSpareFile || storage.pendingRestart != nil)
        reader.indexSegments()
        reader.packs.tick()
        if context.isDue(every: LogMaintenance.retryInterval) {
            // Most background jobs fail because the disk is full. It may have free space again.
            storage.log.retryMaintenance()
            reader.forgetFailures()
            backups.expireSessions()
        }
        // Keep the entry positions in memory while suspected damage is rechecked: a repair needs them.
        maintenance.tick(round: diskSpace.round, mayReleasePositions: !repair.isRechecking)
    }

    /// Whether this node must not campaign: its id belongs to another data directory, it is an old copy, or its log
    /// lacks committed entries. The node may then have an outdated list of voters, and win without a true majority.
    private var mustNotCampaign: Bool {
        consensus.members.hasIncarnationMismatch || isOldCopy || machine.appliedIndex > storage.log.lastIndex
            || rollback.lacksCommittedEntries
    }

    func endTurn() {
        applier.resume()
        answerReads()
        if let leader { membership.endTurn(leader) }
        leader?.endTurn()
    }

    func onDisk(_ completion: DiskCompletion) {
        guard context.fault == nil else { return }
        switch completion {
        case .finished(let token):
            storage.onBatchFinished(token)
            snapshotTransfers.restartLogIfPossible()
            repair.onDiskProgress()
        case .failed(_, let failure): context.stop(.disk(failure))
        // Ignore the results of reads and jobs that began before the log was replaced.
        case _ where storage.restart.hasReplacedLog: return
        case .read(let token, let bytes): storage.onRead(token, bytes)
        case .readFailed(let token, _): storage.onRead(token, nil)
        case .job(let token, let failure): storage.onJobEnded(token, failure)
        case .rewritten(let paths, let failure): liveFiles.onRewritten(paths, failure: failure)
        }
        consensus.drain()
    }

    /// Syncs the entries that were written without a sync.
    package func syncLog() { appender.sync() }

    /// Writes to disk that the last entries of the log are durable; see `LogMaintenance.saveFlushedMark`.
    package func saveFlushedMark() { maintenance.saveFlushedMark() }

    /// Rewrites deleted live files. Call this before the process exits, which closes their descriptors.
    package func rewriteMissingFiles() { storage.submit([.rewriteMissingFiles]) }

    /// Drops all waiters without notifying them. Called when a simulated process has ended.
    func abandon() {
        endLeadership(notifiesWaiters: false)
        storage.abandon()
        reader.abandon()
    }

    // MARK: Raft's outputs

    private func perform(_ output: RaftOutput) {
        switch output {
        case .saveHardState(let term, let vote):
            storage.submit(storage.log.saveHardState(term: term, vote: vote)) { [unowned self] in
                consensus.raft.onHardStateSaved(term: term, vote: vote)
            }
        case .truncateSuffix(let after): appender.truncate(after: after, applied: machine.appliedIndex)
        case .acceptEntries(let first, let last):
            let skipped = Int(first - incoming[0].index)
            appender.accept(Array(incoming[skipped...(skipped + Int(last - first))]))
        case .appendNoop(let position): appendFirstEntry(at: position)
        case .loadEntries(let peer, let first, let last, let maximumBytes):
            followers.load(EntryRequest(first: first, last: last, maximumBytes: maximumBytes), for: peer)
        case .send(let message, let peer): send(message, to: peer)
        case .receiveSnapshot(let offer, let leader): snapshotTransfers.receive(offer, from: NodeID(leader))
        case .commit: applier.applyCommitted()
        case .readReady(let id, let index): onReadReady(id: id, index: index)
        case .readFailed(let id): leader?.takeReadBarrier(id)?(false)
        case .rejoined:
            // This node may have lost entries again since Raft decided that it has caught up.
            if consensus.raft.isRejoining { return }
            context.report(.rejoined)
            storage.submit(storage.log.endRejoining())
            context.callbacks.onConfiguration?()
        case .conflict(let index, let leader): context.stop(.committedConflict(index: index, peer: NodeID(leader)))
        case .role(let change): onRoleChange(change)
        }
    }

    /// Begins this leader's term. After an accepted loss, the entry fences all producers, because their transactions
    /// may lack records. No client is served before it is applied.
    private func appendFirstEntry(at position: Position) {
        let payload = witnesses.wasLossAccepted(since: log.last.term) ? [Command.producers(.retire).encode()] : []
        diskSpace.onAppended(bytes: appender.append(payload.isEmpty ? .noop : .command, payload: payload, at: position))
    }

    private func onReadReady(id: UInt64, index: UInt64) {
        guard let respond = leader?.takeReadBarrier(id) else { return }
        guard index <= consensus.raft.commitIndex else {
            fatalError("read barrier \(id) at \(index) above commit \(consensus.raft.commitIndex)")
        }
        confirmedReads.append((index, respond))
        applier.applyCommitted()
        answerReads()
    }

    private func answerReads() {
        while let read = confirmedReads.first, machine.appliedIndex >= read.index || !applier.isPaused {
            confirmedReads.removeFirst()
            read.respond(machine.appliedIndex >= read.index)
        }
    }

    private func onApplied(_ entry: LogEntry, _ result: ApplyResult?) {
        snapshots.onApplied(payloadBytes: entry.payloadLength)
        if entry.kind == .configuration { membership.onApplied(configuration: entry.index) }
        comparison.onApplied()
        context.callbacks.onEntryApplied?(entry)
        leader?.onApplied(entry, result)
    }

    private func onApplyProgress() {
        leader?.onProgress()
        context.callbacks.onApplied?(machine.changes)
        machine.changes = BrokerChanges()
        reader.sealOffsetIndexes()
        snapshots.takeIfDue()
    }

    // MARK: Leadership

    private func onRoleChange(_ change: RoleChange) {
        context.metrics.roleChanges += 1
        slowDisk.onRoleChange()
        transfer.onRoleChange()
        endLeadership(notifiesWaiters: true)
        context.callbacks.onRoleChange?(change)
    }

    private func refreshLeadership() {
        guard consensus.raft.isReady, context.fault == nil else { return endLeadership(notifiesWaiters: true) }
        guard leader == nil else { return }
        clusterClock.update()
        guard clusterClock.isKnown else { return }
        let new = Leader(
            context: context, consensus: consensus, machine: machine, appender: appender, diskSpace: diskSpace,
            clock: clusterClock, ledger: ledger)
        new.start(LeaderTasks(leader: new, replica: self, schedule: schedule))
        leader = new
        applier.isLeading = true
        diskSpace.checkWrites()
        context.report(.admitting(term: new.term))
        leader?.start(queueFactory.makeService(self, new))
    }

    private func endLeadership(notifiesWaiters: Bool) {
        applier.isLeading = false
        leader.take()?.end(notifiesWaiters: notifiesWaiters)
        membership.onLeadershipEnded(notifiesWaiters: notifiesWaiters)
        while let read = confirmedReads.popFirst() { if notifiesWaiters { read.respond(false) } }
    }
}

struct RestoredReplica {
    let raft: RestoredState
    let log: LogStore
    let broker: Broker
    let lastTimestamp: Int64
    let appliedIndex: UInt64
    let configurations: ConfigurationLog
    let snapshot: SnapshotMetadata?
    let lacksState: Bool
}
