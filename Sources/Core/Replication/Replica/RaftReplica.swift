import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// One Raft group on one node. The replica owns the components that do the work, and passes ticks, disk completions,
/// frames and Raft's outputs to them. It runs on the event loop, so no method blocks. Each component calls only the
/// components that its initialiser gets; `connect` sets the callbacks for the opposite direction.
package final class RaftReplica {
    /// The service on top of this replica. It must live as long as the replica runs.
    package unowned var owner: (any ReplicaOwner)?
    /// This node's leadership. Nil unless this node leads, has applied the first entry of its term, knows
    /// the cluster time, and has not diverged from the majority.
    package private(set) var leader: RaftLeader?
    package let membership: MembershipManager
    package let diskSpace: DiskSpaceMonitor
    package let clusterClock: ClusterClock
    package let comparison: StateComparison

    package let context: ReplicaContext
    package let storage: Storage
    package let consensus: Consensus
    let machine: any StateMachine
    package let appender: LogAppender
    package let locator: EntryLocator
    let applier: Applier
    package let transfer: LeadershipTransfer
    let followers: FollowerEntryLoader
    package let snapshots: Snapshotter
    let snapshotTransfers: SnapshotTransfers
    let repair: LogRepair
    let scrubber: Scrubber
    let reports: ReportExchange
    let stalls: StallMonitor
    let liveFiles: LiveFileMonitor
    private let maintenance: LogMaintenance
    private let slowDisk: SlowDiskMonitor
    /// Read barriers that a majority has confirmed, and that wait for a paused `Applier`, in order.
    private var confirmedReads = Deque<(index: UInt64, respond: (Bool) -> Void)>()
    /// Log entries that came with the message that Raft is processing now.
    var incoming: [LogEntry] = []
    /// Whether the process is about to end. See `beginStop`.
    package internal(set) var isStopping = false
    /// Time of the last tick in which this node was a ready leader or knew another leader; at first, of its start.
    private var lastLedAt: Instant

    init(
        group: GroupID, identity: NodeIdentity, environment: ReplicaEnvironment, machine: any StateMachine,
        restored: RestoredReplica
    ) {
        let settings = environment.settings
        let raft = Raft(
            id: identity.node.rawValue, settings: settings.completeRaft, restored: restored.raft,
            seed: environment.entropy.next())
        context = ReplicaContext(group: group, node: identity.node, environment: environment)
        let cache = EntryCache(isShortLived: environment.isShortLived)
        storage = Storage(log: restored.log, cache: cache, disk: environment.queue, context: context)
        consensus = Consensus(
            raft: raft, members: Members(identity: identity, settings: settings, restored: restored),
            transport: environment.transport, context: context)
        consensus.members.backupKeepMs = environment.backupKeepTime?.wholeMilliseconds
        self.machine = machine
        lastLedAt = environment.clock.now

        locator = EntryLocator(context, storage)
        clusterClock = ClusterClock(context: context, consensus: consensus, machine: machine)
        appender = LogAppender(
            context: context, storage: storage, consensus: consensus, clock: clusterClock,
            lastTimestamp: machine.clock)
        applier = Applier(context: context, storage: storage, consensus: consensus, machine: machine, locator: locator)
        followers = FollowerEntryLoader(context: context, storage: storage, consensus: consensus, locator: locator)
        transfer = LeadershipTransfer(context, consensus)
        membership = MembershipManager(context: context, consensus: consensus, machine: machine)
        reports = ReportExchange(context, storage, consensus, appender, machine)
        diskSpace = DiskSpaceMonitor(context: context, storage: storage, consensus: consensus, transfer: transfer)
        snapshots = Snapshotter(
            context: context, storage: storage, consensus: consensus, machine: machine, diskSpace: diskSpace,
            newest: restored.snapshot)
        scrubber = Scrubber(
            context: context, storage: storage, consensus: consensus, machine: machine, locator: locator,
            snapshots: snapshots, formats: environment.formats)
        comparison = StateComparison(context: context, storage: storage, consensus: consensus, machine: machine)
        snapshotTransfers = SnapshotTransfers(
            context: context, storage: storage, consensus: consensus, machine: machine, appender: appender,
            snapshots: snapshots, scrubber: scrubber)
        let recovery = StateRecovery(
            context: context, storage: storage, consensus: consensus, machine: machine, transfer: transfer,
            snapshots: snapshots, transfers: snapshotTransfers)
        repair = LogRepair(
            context: context, storage: storage, consensus: consensus, locator: locator, recovery: recovery)
        maintenance = LogMaintenance(
            context: context, storage: storage, consensus: consensus, machine: machine, locator: locator,
            snapshots: snapshots)
        slowDisk = SlowDiskMonitor(
            context: context, storage: storage, consensus: consensus, appender: appender, transfer: transfer,
            diskSpace: diskSpace)
        stalls = StallMonitor(context: context, storage: storage, consensus: consensus, transfer: transfer)
        liveFiles = LiveFileMonitor(context: context, storage: storage, disk: environment.disk)

        connect()
        environment.queue.deliver = { [unowned self] in onDisk($0) }
        context.metrics.damagedEntries = storage.log.damagedRanges.reduce(0) { $0 + $1.last - $1.first + 1 }
        repair.onDamageChanged()
    }

    private func connect() {
        context.onStop = { [unowned self] in endLeadership(notifiesWaiters: true) }
        consensus.onOutput = { [unowned self] in perform($0) }
        consensus.level = { [unowned self] in self.machine.level }
        consensus.onDrained = { [unowned self] in refreshLeadership() }
        applier.onEntry = { [unowned self] in onApplied($0) }
        applier.onProgress = { [unowned self] in onApplyProgress() }
        transfer.flush = { [unowned self] all in if all { owner?.flushAll() } else { owner?.flushOpenEntry() } }
        locator.onSuspect = { [unowned self] in repair.suspect($0) }
        diskSpace.onLow = { [unowned self] in freeSpace() }
        maintenance.onJobEnded = { [unowned self] in snapshotTransfers.resetLogIfPossible() }
        snapshotTransfers.onStateReplaced = { [unowned self] in owner?.onStateReplaced() }
        snapshotTransfers.onFetched = { [unowned self] in repair.onSnapshotFetched($0) }
        snapshotTransfers.onLogReset = { [unowned self] in
            repair.onDamageChanged()
            applier.applyCommitted()
        }
        repair.onRechecked = { [unowned self] in applier.onRechecked() }
        repair.onReadable = { [unowned self] in followers.resumeLoads() }
        repair.onRepaired = { [unowned self] in
            owner?.onRepaired()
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

    package var savedBootEpochs: BootEpochs { reports.savedBootEpochs }
    package var diskProblems: [DiskProblem] { liveFiles.problems + storage.problems }
    /// Time for which writes have waited while no entry was committed and applied.
    package var commitWait: Duration { stalls.commitWait }
    /// Whether committed entries wait for the next turn of the event loop, which should then begin at once.
    package var isApplyPaused: Bool { applier.isPaused }

    // MARK: Ticks and turns

    /// Executes Raft's first outputs. Set `owner` before.
    package func start() {
        applier.applyCommitted()
        consensus.drain()
    }

    /// Call this every `ReplicationSettings.tickMilliseconds`.
    package func tick() {
        tickParts()
        if isStopping || comparison.hasDiverged { beginLeadershipTransfer() }
    }

    private func tickParts() {
        guard context.fault == nil, !storage.processRestart.ignoresMessages else { return }
        context.countTick()
        if leader != nil || !consensus.isLeader && consensus.leaderID != nil { lastLedAt = context.clock.inputTime }
        owner?.onTick(.beforeRaft)
        reportConditions()
        consensus.raft.tick()
        snapshotTransfers.tick()
        consensus.drain()
        appender.sync()
        appender.saveCommit()
        transfer.tick()
        if let leader { membership.recordPeerIdentities(leader) }
        reports.tick()
        snapshotTransfers.resetLogIfPossible()
        tickMaintenance()
        repair.tick()
        scrubber.tick()
        comparison.tick()
        clusterClock.tick()
        membership.watchVoters()
        diskSpace.tick(after: appender)
        owner?.onTick(.afterSpaceCheck)
        slowDisk.tick()
        stalls.tick(leader: leader, isCongested: owner?.isCongested == true, applied: machine.appliedIndex)
        liveFiles.tick()
        owner?.onTick(.end)
        consensus.drain()
    }

    private func tickMaintenance() {
        maintenance.startJobs(mayPrepareSpare: diskSpace.hasRoomForSpareFile(after: appender) || storage.awaitsReset)
        owner?.onTick(.maintenance)
        if context.isDue(every: LogMaintenance.retryInterval) {
            // Most background jobs fail because the disk is full. It may have free space again.
            storage.log.retryMaintenance()
            owner?.onTick(.retry)
        }
        // Keep the entry positions in memory while suspected damage is rechecked: a repair needs them.
        maintenance.tick(round: diskSpace.round, mayReleasePositions: !repair.isRechecking)
    }

    private func freeSpace() {
        snapshots.freeSpace()
        // Moving live records out of old segments frees space only if a snapshot fits on the disk afterwards, so give
        // up the spare (preallocated) segment file for that. If there is nothing to move, keep the file.
        let mayMove = owner?.reclaimableBytes ?? 0 >= context.settings.log.segmentBytes || diskSpace.wantedRoom > 0
        if mayMove, diskSpace.lacksSpaceForSnapshot { snapshots.removeSpareFile() }
        guard let leader = consensus.leaderID, let report = diskSpace.lastReport(of: leader) else { return }
        snapshotTransfers.fetchToFreeSpace(from: leader, report)
    }

    func reportConditions() {
        var conditions = NodeConditions()
        conditions.isStopping = isStopping
        conditions.isDiskStalled = storage.isStalled
        conditions.isReplaced = consensus.members.hasIncarnationMismatch
        conditions.hasUnsavedRollback = consensus.raft.trust == .oldCopy && !reports.areBootEpochsSaved
        conditions.hasDiverged = comparison.hasDiverged && !isNeededAsLeader
        conditions.backlogged = consensus.backloggedFollowers
        consensus.raft.observe(conditions)
    }

    /// Whether elections have failed for so long that the others may lack entries of this node. A diverged node then
    /// campaigns, but only to pass its log on:
    /// 1. Node 1 leads, and commits an entry with node 3, whose state has diverged. Node 1 goes down.
    /// 2. Node 2 lacks the entry, so node 3 refuses to vote for it.
    /// 3. Node 3 is elected. It serves no client, sends node 2 the entry, and transfers leadership.
    private var isNeededAsLeader: Bool {
        consensus.leaderID == nil
            && context.clock.now - lastLedAt > context.time(ofTicks: 6 * context.settings.raft.electionTicks)
    }

    /// Carries out the operator's decision to continue with the reachable nodes, although committed entries may be lost
    /// (see `Raft.possibleLoss`).
    package func acceptLoss() {
        consensus.raft.acceptLoss()
        consensus.drain()
    }

    /// Notes that `peer` runs with an empty data directory.
    package func onEmptyPeer(_ peer: NodeID) { consensus.raft.onEmptyPeer(peer.rawValue) }

    /// Call this after each burst of events.
    package func endTurn() {
        applier.resume()
        answerReads()
        if let leader { membership.endTurn(leader) }
    }

    private func onDisk(_ completion: DiskCompletion) {
        guard context.fault == nil else { return }
        switch completion {
        case .finished(let token):
            storage.onBatchFinished(token)
            snapshotTransfers.resetLogIfPossible()
            repair.onDiskProgress()
        case .failed(_, let failure): context.stop(.disk(failure))
        // Ignore the results of reads and jobs that began before the log was replaced.
        case _ where storage.processRestart.hasReplacedLog: return
        case .read(let token, let bytes): storage.onRead(token, bytes)
        case .readFailed(let token, _): storage.onRead(token, nil)
        case .job(let token, let failure): storage.onJobEnded(token, failure)
        case .rewritten(let paths, let failure): liveFiles.onRewritten(paths, failure: failure)
        }
        consensus.drain()
    }

    /// Writes to disk that the last entries of the log are durable; see `LogMaintenance.saveFlushedMark`.
    package func saveFlushedMark() { maintenance.saveFlushedMark() }

    /// Restores open files that another program has deleted. Call this before the process exits: their contents are
    /// lost once their descriptors are closed.
    package func rewriteMissingFiles() { storage.submit([.rewriteMissingFiles]) }

    /// Drops all waiters without notifying them. Called when a simulated process has exited.
    package func abandon() {
        endLeadership(notifiesWaiters: false)
        storage.abandon()
        locator.abandon()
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
        case .oldCopy(let peer, let discovery): reports.saveOldCopy(knownBy: NodeID(peer), discovery)
        case .termLearned(let term): reports.saveLearnedTerm(term)
        case .saveLaterMembers(let members): storage.submit(storage.log.remember(laterMembers: members))
        case .saveGeneration(let generation): reports.save(generation)
        case .forked(let index, let peer):
            storage.restartProcess(.committedConflict(index: index, peer: NodeID(peer)), after: [])
        case .conflict(let index, let leader): context.stop(.committedConflict(index: index, peer: NodeID(leader)))
        case .role(let change): onRoleChange(change)
        }
    }

    /// Begins this leader's term. No client is served before the entry is applied.
    private func appendFirstEntry(at position: Position) {
        let command = consensus.raft.generation.began(after: storage.log.last.term) ? owner?.commandAfterLoss : nil
        let payload = command.map { [$0] } ?? []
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

    private func onApplied(_ entry: LogEntry) {
        snapshots.onApplied(payloadBytes: entry.payloadLength)
        if entry.kind == .configuration { membership.onApplied(configuration: entry.index) }
        comparison.onApplied(term: entry.term)
        let proposal = leader?.onApplied(entry)
        owner?.onApplied(entry, proposal)
        if entry.kind == .configuration { membership.acknowledge(entry.index) }
    }

    private func onApplyProgress() {
        owner?.onApplyProgress()
        snapshots.takeIfDue()
    }

    // MARK: Leadership

    /// Sends the commit index to the followers at once, if this node leads.
    package func announceCommit() {
        consensus.raft.announceCommit()
        consensus.drain()
    }

    /// Prepares this node for shutdown. It no longer campaigns. If it leads, it tries one successor after another.
    package func beginStop() {
        isStopping = true
        reportConditions()
        beginLeadershipTransfer()
    }

    /// Begins to transfer leadership to the best successor, if there is one.
    package func beginLeadershipTransfer() {
        guard consensus.isLeader, consensus.raft.transferTarget == nil else { return }
        let withCapacity = consensus.raft.successor { !diskSpace.isLow(NodeID($0)) }
        if let target = withCapacity ?? consensus.raft.successor() { transfer.begin(to: NodeID(target)) }
    }

    private func onRoleChange(_ change: RoleChange) {
        context.metrics.roleChanges += 1
        slowDisk.onRoleChange()
        transfer.onRoleChange()
        endLeadership(notifiesWaiters: true)
        context.callbacks.onRoleChange?(change)
    }

    private func refreshLeadership() {
        guard consensus.raft.isReady, context.fault == nil, !comparison.hasDiverged else {
            return endLeadership(notifiesWaiters: true)
        }
        guard leader == nil else { return }
        clusterClock.update()
        guard clusterClock.isKnown else { return }
        let new = RaftLeader(context: context, consensus: consensus, appender: appender, diskSpace: diskSpace)
        guard membership.hasLevel else { return membership.logFirstLevel(new) }
        new.flushOpenEntry = { [unowned self] in owner?.flushOpenEntry() }
        leader = new
        applier.isLeading = true
        diskSpace.checkWrites()
        context.report(.admitting(term: new.term))
        if new.isActive { owner?.onLeadershipBegan(new) }
    }

    private func endLeadership(notifiesWaiters: Bool) {
        applier.isLeading = false
        if let ended = leader.take() {
            ended.end()
            owner?.onLeadershipEnded(notifiesWaiters: notifiesWaiters)
        }
        membership.onLeadershipEnded(notifiesWaiters: notifiesWaiters)
        while let read = confirmedReads.popFirst() { if notifiesWaiters { read.respond(false) } }
    }
}

package struct RestoredReplica {
    let raft: RestoredState
    let log: LogStore
    package let configurations: ConfigurationLog
    let snapshot: SnapshotMetadata?
}
