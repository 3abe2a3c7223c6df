import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// One Raft group on one node. It turns Raft's outputs into work for the disk and the peers, and the results of that
/// work into Raft's inputs. It runs on the event loop, so no method blocks. Parts with a state of their own, such as
/// `Members` or `Repair`, make decisions. The extensions of this class carry them out.
package final class Replica {
    package let group: GroupID
    package let node: NodeID
    let settings: NodeSettings
    let disk: any DiskQueue
    let transport: any Transport
    let clock: any Clock
    private let entropy: any Entropy

    package internal(set) var raft: Raft
    package internal(set) var log: LogStore
    package internal(set) var broker: Broker
    /// Accepts records from producers on the leader, and gives them offsets. Nil unless this node leads and has applied
    /// the first entry of its term.
    package internal(set) var admission: Admission?
    /// Runs the queues. Nil without `admission`, and below `ClusterLevel.queues`.
    package private(set) var desk: QueueDesk?
    /// Rights and quotas for the desk's own work; nil if there are no clients.
    /// Its owner resets it. A weak reference would slow down the owner's reference counting.
    package unowned var queuePolicy: (any QueuePolicy)?
    /// The last applied entry. It may be above the log's end while the leader still sends entries that a snapshot has.
    package internal(set) var appliedIndex: UInt64
    /// Largest timestamp of an entry so far, in milliseconds since 1970. New entries never get a smaller one.
    var lastTimestamp: Int64
    var ticks = 0

    var cache = EntryCache()
    var diskWork = DiskWork()
    var backlog = WriteBacklog()
    var coldApply = ColdApply.idle
    /// Entries from the disk that wait for the next turn to be applied.
    var pausedRead: (entries: [LogEntry], run: EntryRun)?
    /// Whether the last entries of the log are written, but no sync for them was submitted yet.
    var needsSync = false
    /// Log entries that came with the message that Raft is processing now.
    var incoming: [LogEntry] = []
    var followerReads = FollowerReads()
    /// Work that waits for all slots of a segment, by the segment's file.
    var slotWaiters: [DiskFile: [SlotWaiter]] = [:]

    var waiters = WaiterQueue()
    var proposals = OwnProposals()
    var readBarriers = ReadBarriers()
    /// Ticks since this node began to transfer its leadership; nil without a transfer.
    var handOverTicks: Int?

    var members: Members
    var startReports: StartReports
    var rows: RowIndexes
    var snapshots: SnapshotSchedule
    var download: SnapshotDownload
    var backups = BackupSessions()
    var repair = Repair()
    var replacement = StateReplacement()
    var restart = ProcessRestart.notNeeded
    var scrub = Scrub()
    var clocks = PeerClocks()
    var voterMonitor = VoterMonitor()
    var room: DiskRoom
    var idleness = Idleness()
    private lazy var rewriter = Rewriter(self)

    private var isDraining = false
    /// Whether an entry that was just applied has changed metadata. The leader then sends the new commit index at once,
    /// so that followers apply the entry soon: clients ask them for metadata, too.
    var hasAppliedMetadata = false
    /// Changes by applied entries that `onApplied` has not reported yet.
    var changes = BrokerChanges()

    package internal(set) var metrics = ReplicaMetrics()
    /// Called when the role or the leader has changed.
    package var onRoleChange: ((RoleChange) -> Void)?
    /// Called after entries were applied, with everything that they have changed since the last call.
    package var onApplied: ((BrokerChanges) -> Void)?
    /// Called when an entry that this leader proposed was applied, with the time since the proposal.
    package var onOwnCommit: ((Duration) -> Void)?
    /// Called once, with the fault that stopped this replica; at once if it has stopped already.
    package var onFault: ((NodeFault) -> Void)? {
        didSet { if let fault { onFault?(fault) } }
    }
    /// Why this replica has stopped; nil while it runs. A stopped one does not vote, acknowledge or apply anything.
    package private(set) var fault: NodeFault?
    /// Called when the newest configuration in the log has changed.
    package var onConfiguration: (() -> Void)?
    /// Called when this node was removed from the cluster, with the log index of the configuration that removed it.
    package var onRemoved: ((UInt64) -> Void)?
    package var onEvent: ((ReplicaEvent) -> Void)?

    init(group: GroupID, identity: NodeIdentity, environment: NodeEnvironment, restored: RestoredReplica) {
        self.group = group
        node = identity.node
        settings = environment.settings
        disk = environment.queue
        transport = environment.transport
        clock = environment.clock
        entropy = environment.entropy
        raft = Raft(
            id: node.rawValue, settings: settings.raft, restored: restored.raft, seed: environment.entropy.next())
        log = restored.log
        broker = restored.broker
        lastTimestamp = restored.lastTimestamp
        appliedIndex = restored.appliedIndex
        members = Members(identity, settings, restored)
        startReports = StartReports(durable: restored.log.starts)
        rows = RowIndexes(cacheBytes: settings.rowCacheBytes)
        snapshots = SnapshotSchedule(settings, newest: restored.snapshot)
        download = SnapshotDownload(pieceBytes: settings.snapshotPieceBytes)
        room = DiskRoom(of: node, minimumFreeBytes: settings.minimumFreeBytes)
        raft.lacksState = restored.lacksState
        metrics.damagedEntries = log.damagedRanges.reduce(0) { $0 + $1.last - $1.first + 1 }
        resetSealing()
        damageChanged()
    }

    package var isLeader: Bool { raft.role == .leader }
    package var leader: NodeID? { raft.leader.map { NodeID($0) } }
    package var term: UInt64 { raft.term }

    /// Carries out Raft's outputs until there are no more.
    func drain() {
        guard !isDraining, fault == nil else { return }
        isDraining = true
        defer { isDraining = false }
        while true {
            let outputs = raft.takeOutputs()
            if outputs.isEmpty { break }
            for output in outputs where fault == nil { perform(output) }
        }
        refreshAdmission()
    }

    /// Number of bindings of deleted queues and exchanges that one tick frees.
    static let bindingsSweptPerTick = 1_000

    package func tick() {
        guard fault == nil, !restart.isDeaf else { return }
        ticks += 1
        desk?.tick()
        broker.sweepBindings(limit: Self.bindingsSweptPerTick)
        raft.mustNotCampaign = mustNotCampaign
        raft.tick()
        tickDownload()
        drain()
        tickSync()
        tickHandOver()
        recordIntroductions()
        tickStarts()
        restartLogIfPossible()
        maintainLog()
        tickUpkeep()
        tickRepair()
        fetchMissingState()
        tickScrub()
        tickClock()
        watchVoters()
        tickRoom()
        tickBacklog()
        rewriter.tick()
        drain()
    }

    /// Whether periodic work is due in this tick. With `atOnce`, it is due for the first time in the first tick.
    func isDue(every milliseconds: Int, atOnce: Bool = false) -> Bool {
        let period = max(milliseconds / settings.tickMilliseconds, 1)
        return ticks % period == (atOnce ? 1 % period : 0)
    }

    func tick(in milliseconds: Int) -> Int { ticks + milliseconds / settings.tickMilliseconds }

    private func refreshAdmission() {
        if raft.isReady, admission == nil {
            admission = Admission(leading: broker, term: raft.term)
            judgeIntake()
            onEvent?(.admitting(term: raft.term))
        } else if !raft.isReady {
            endAdmission()
        }
        guard admission != nil, desk == nil, fault == nil, broker.level >= .queues else { return }
        // Messages expire by their timestamps, so the desk needs a time that does not rest on this node's clock alone.
        desk = plausibleMilliseconds.map { QueueDesk(self, entropy: entropy, time: $0.upperBound) }
    }

    func endAdmission() {
        admission = nil
        let last = desk
        desk = nil
        last?.close(answers: true)
    }

    func perform(_ actions: [ReplicaAction]) {
        for action in actions {
            switch action {
            case .send(let frame, let peer): send(frame, to: peer)
            case .report(let event): onEvent?(event)
            case .leave(let index): onRemoved?(index)
            case .stop(let fault): stop(fault)
            }
        }
    }

    /// Forgets all waiters, and does not answer them. Called when a simulated process has ended.
    func abandon() {
        desk?.close(answers: false)
        desk = nil
        _ = waiters.takeAll()
        readBarriers = ReadBarriers()
        diskWork = DiskWork()
        slotWaiters = [:]
    }

    func stop(_ fault: NodeFault) {
        guard self.fault == nil else { return }
        self.fault = fault
        endAdmission()
        endWaiters()
        onFault?(fault)
    }

    /// Answers all waiters with `.unknown`: leadership or the disk is lost, but their entries may still be committed.
    func endWaiters() {
        for waiter in waiters.takeAll() { waiter.target.proposalEnded(ticket: waiter.ticket, .unknown) }
    }
}

/// Decision of one of the replica's parts, such as `Members`. `Replica` carries it out.
enum ReplicaAction {
    case send(PeerFrame, to: NodeID)
    case report(ReplicaEvent)
    /// This node was removed from the cluster, by the configuration at this log index.
    case leave(UInt64)
    case stop(NodeFault)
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
