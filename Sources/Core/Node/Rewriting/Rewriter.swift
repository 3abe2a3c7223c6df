import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Rewrites parts of the log while this node leads: moves needed batches out of old segments, so that these can be
/// deleted, and compacts topics. One task runs at a time, at a limited rate. See `Broker`'s page on compaction.
final class Rewriter: CommitWaiter {
    /// Maximum interval between two scans while writes are blocked.
    private static let blockedCheckInterval = Duration.seconds(1)

    private unowned let replica: Replica
    private let leader: Leader
    private let schedule: TaskSchedule
    /// Whether writes are blocked. Rewriting then uses the reserve, and does only work that frees space.
    private var isDiskLow = false
    private var scanner: RewriteScanner?
    /// Work that the last search has found, in order.
    private var plans: [Plan] = []
    private var current: (any RewriteTask)?
    /// Compaction that waits between two steps, until the older live batches have moved.
    private var paused: Cleaning?
    /// Whether compactions have yielded to a move. The next scan then follows at once.
    private var isScanAwaited = false
    /// Id of the current task. A callback that carries another value belongs to an earlier task, and is ignored.
    private(set) var epoch: UInt64 = 0
    /// Whether the current task is throttled: it has exceeded its rate, or producers are under backpressure.
    private var isThrottled = false
    private var planner: SpacePlanner
    /// Number of bytes that the planned move, or a compaction in the reserve, may still write. It ends a move whose
    /// estimate was too low.
    private var room: Int64 = 0
    /// Largest room for rewrites since writes are blocked. Compaction leaves half of it to the moves that must follow.
    private var largestRoom: Int64 = 0
    /// Offsets of the last compaction of each partition that was tried since writes are blocked.
    private var triedCleanings: [PartitionKey: (dirtyFrom: Int64, end: Int64)] = [:]
    /// Upper bound of the result of each tried compaction that did not fit its room, in bytes.
    private var oversizedCleanings: [PartitionKey: Int64] = [:]
    /// Plan of the current task.
    private var currentPlan: Plan?
    /// `DiskSpaceMonitor.round` when the last scan began.
    private var scanRound = 0
    /// Value of `LogAppender.writtenBytes` when the last scan ended.
    private var writtenAtScan = 0

    private enum Plan {
        case merge([PartitionKey])
        case clean(Broker.CleaningPlan)
        case empty(through: UInt64, except: Set<PartitionKey>)
        case mergeShared([PartitionKey])
        case emptyShared([PartitionKey], through: UInt64)

        var isEmptying: Bool {
            switch self {
            case .empty, .emptyShared: true
            case .merge, .mergeShared, .clean: false
            }
        }
    }

    /// Whether the current task empties segments.
    private var isEmptying: Bool { currentPlan?.isEmptying == true }
    /// Whether so much was written since the last scan that merges and compactions must yield to a move.
    private var isMoveOverdue: Bool {
        let limit = max(replica.diskSpace.headroom / 4, Int64(replica.settings.replication.log.segmentBytes))
        return !isDiskLow && replica.appender.writtenBytes - writtenAtScan > limit
    }

    init(leader: Leader, replica: Replica, schedule: TaskSchedule) {
        self.leader = leader
        self.replica = replica
        self.schedule = schedule
        planner = SpacePlanner(livePercent: replica.settings.rewriteLivePercent)
    }

    func tick() {
        if isDiskLow != replica.diskSpace.areWritesBlocked {
            isDiskLow.toggle()
            largestRoom = 0
            triedCleanings = [:]
            oversizedCleanings = [:]
            if isDiskLow { schedule.rewrite = .zero }
            stop()
        }
        let written = replica.appender.writtenBytes - Int(replica.brokerMetrics.rewrittenBytes)
        schedule.rewriteRate.tick(replica.settings, writtenBytes: written, isShort: planner.isShort)
        if isThrottled, mayProceed {
            isThrottled = false
            current?.proceed()
        }
        if current == nil, isMoveOverdue { plans.removeAll { !$0.isEmptying } }
        if current == nil { plans.isEmpty ? scanForWork() : beginNext() }
        let isWorking = isDiskLow && (current != nil || !plans.isEmpty)
        replica.diskSpace.promisedBytes = isWorking ? Int(clamping: max(room, 0)) : 0
    }

    /// Gives up all work, because this node no longer leads, `isDiskLow` has changed, or a move has no room.
    func stop() {
        if current == nil, paused == nil, scanner == nil, plans.isEmpty { return }
        epoch += 1
        current = nil
        paused = nil
        scanner = nil
        plans = []
        isThrottled = false
    }

    /// Called when the continuous backup has proposed the entry at `index`.
    func onBackupEntry(_ index: UInt64) { planner.onUpkeep(by: index) }

    private func scanForWork() {
        let now = replica.context.clock.now
        if scanner == nil {
            guard isScanAwaited || now >= schedule.rewrite || scanRound != replica.diskSpace.round else { return }
            scanRound = replica.diskSpace.round
            scanner = RewriteScanner(replica)
        }
        guard scanner?.step(replica) == true, let finished = scanner else { return }
        scanner = nil
        writtenAtScan = replica.appender.writtenBytes
        let interval = replica.settings.replication.rewriteCheckInterval
        schedule.rewrite = now + (isDiskLow ? min(interval, Self.blockedCheckInterval) : interval)
        plan(after: finished)
    }

    private func plan(after scan: RewriteScanner) {
        var survey = scan.survey(replica)
        survey.firstPinned = paused?.firstPinned ?? .max
        let sharing = Set(scan.liveBytes.sharingQueues)
        let end = planner.planMove(survey)
        let cleanings = scan.cleanings(replica, survey)
        var wanted = planner.wantedRoom.map { [$0] } ?? []
        // A compaction frees nothing while older live batches remain. It does not wait for a move that is repeated.
        let isNewMove = end != nil && end != replica.snapshots.holds.emptiedThrough
        isScanAwaited = !isDiskLow && isNewMove && (paused != nil || planner.isShort && !cleanings.isEmpty)
        if !isScanAwaited, let cleaning = paused.take() {
            current = cleaning
            currentPlan = nil
            return cleaning.resume()
        }
        if !isDiskLow, !isScanAwaited {
            let shared = scan.fragmented.filter(sharing.contains)
            let unshared = scan.fragmented.filter { !sharing.contains($0) }
            if !unshared.isEmpty { plans.append(.merge(unshared)) }
            if !shared.isEmpty { plans.append(.mergeShared(shared)) }
            plans += cleanings.map { .clean($0) }
        } else if isDiskLow, end == nil, survey.liveBytes.first != 0 {
            // Compaction comes last: no move is useful, and no segment waits for its deletion.
            largestRoom = max(largestRoom, survey.room)
            for key in cleanings.map(\.key) {
                guard let bytes = oversizedCleanings[key] else { continue }
                let needed = bytes + max(bytes, largestRoom / 2)
                if needed <= survey.room { triedCleanings[key] = nil } else { wanted.append(needed) }
            }
            let untried = cleanings.filter { triedCleanings[$0.key] ?? (0, 0) != ($0.dirtyFrom, $0.end) }
            plans += untried.map { .clean($0) }
        }
        replica.diskSpace.wantedRoom = isDiskLow ? wanted.min() ?? 0 : 0
        room = end == nil ? 0 : survey.room
        guard let end else { return }
        replica.snapshots.holds.emptiedThrough = end
        plans.append(.empty(through: end, except: sharing))
        if !sharing.isEmpty { plans.append(.emptyShared(scan.liveBytes.sharingQueues, through: end)) }
    }

    private func beginNext() {
        let task: any RewriteTask
        currentPlan = plans.first
        switch plans.removeFirst() {
        case .merge(let keys): task = Relocation.merging(keys, rewriter: self, replica: replica)
        case .clean(let plan):
            // The plan is rebuilt, because the topic's settings may have changed meanwhile.
            let time = replica.clusterClock.agreedMilliseconds
            guard let plan = replica.broker.cleaning(of: plan.key, at: time, scope: plan.scope) else { return }
            task = Cleaning(rewriter: self, replica: replica, plan: plan, room: isDiskLow ? roomForCleaning(plan) : nil)
        case .empty(let end, let sharing):
            task = Relocation.emptyingSegments(through: end, except: sharing, self, replica)
        case .mergeShared(let keys): task = SharedRelocation.merging(keys, rewriter: self, replica: replica)
        case .emptyShared(let keys, let end):
            task = SharedRelocation.emptyingSegments(through: end, of: keys, self, replica)
        }
        current = task
        task.proceed()
    }

    /// Number of bytes that a compaction may write while writes are blocked. Also records the attempt.
    private func roomForCleaning(_ plan: Broker.CleaningPlan) -> Int64 {
        triedCleanings[plan.key] = (plan.dirtyFrom, plan.end)
        oversizedCleanings[plan.key] = nil
        room = replica.diskSpace.roomForRewrites - largestRoom / 2
        return room
    }

    // MARK: For the current task

    /// Whether the current task may continue. It waits if it has exceeded its rate, and while producers are under
    /// backpressure.
    var mayProceed: Bool { schedule.rewriteRate.credit > 0 && !leader.isCongested }

    /// Whether the task may read now. If not, its `proceed` is called later.
    func mayRead() -> Bool {
        isThrottled = !mayProceed
        return !isThrottled
    }

    func charge(_ bytes: Int) { schedule.rewriteRate.credit -= bytes }

    /// Ends a compaction whose result does not fit its room. It is tried again when any useful result would fit.
    func finish(oversized key: PartitionKey) {
        let bytes = (replica.broker.partition(key)?.byteCount ?? 0) * Int64(Cleaning.blockedKeptPercent) / 100
        if bytes > room { oversizedCleanings[key] = bytes }
        finish()
    }

    /// Sets a compaction aside if a move is overdue. Returns false if it may go on.
    func pause(_ cleaning: Cleaning) -> Bool {
        guard isMoveOverdue else { return false }
        paused = cleaning
        isScanAwaited = true
        plans = []
        finish()
        return true
    }

    func finish() {
        epoch += 1
        current = nil
    }

    /// Proposes `step`. When it is applied, the task's `replaced` is called.
    func propose(_ step: inout ReplacementStep) {
        let bytes = step.byteCount
        if isEmptying || isDiskLow { room -= Int64(bytes) }
        if isEmptying, room < 0 { return stop() }
        let (replacement, batches) = step.take()
        guard case .appended(let index) = leader.replace(replacement, batches, waiter: self, ticket: epoch) else {
            return finish()
        }
        guard replacement.parts.allSatisfy({ $0.purpose == .move }) else { return }
        let overhead = LogStore.entryHeaderBytes + Command.records(.replace(replacement)).encode().count
        planner.onMoved(by: index, batchBytes: bytes, overheadBytes: overhead, emptyingBytes: isEmptying ? bytes : nil)
    }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        guard ticket == epoch else { return }
        guard case .applied(.replaced(let refused)) = outcome else { return finish() }
        if !refused.isEmpty { replica.context.report(.replacementRefused(refused)) }
        switch currentPlan {
        // The next merge continues where this one ends.
        case .merge where isMoveOverdue, .mergeShared where isMoveOverdue: finish()
        default: current?.replaced(refused: refused)
        }
    }
}

protocol RewriteTask: AnyObject {
    /// Starts the task, or continues it after it was throttled.
    func proceed()
    /// Called when the proposed replacement is applied. The partitions in `refused` keep their old batches.
    func replaced(refused: [PartitionKey])
}
