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
    /// Whether a low disk blocks client writes. Rewriting then uses the *reserve*, the disk space that is still free at
    /// that point, and does only work that frees space.
    private(set) var isDiskLow = false
    private var scanner: RewriteScanner?
    /// Work that the last search has found, in order.
    private var plans: [Plan] = []
    private var current: (any RewriteTask)?
    /// Compaction that waits between two steps, until older live batches have moved.
    private var paused: Cleaning?
    /// Whether compactions have yielded to a move. The next scan then follows at once.
    private var isScanAwaited = false
    /// Id of the current task. A callback that carries another value belongs to an earlier task, and is ignored.
    private(set) var epoch: UInt64 = 0
    /// Whether the current task is throttled: it has exceeded its rate, or producers are under backpressure.
    private var isThrottled = false
    private var planner: SpacePlanner
    /// Number of bytes that the planned move may still write. While writes are blocked, compactions count against it,
    /// too. A move that exceeds it, because its size was underestimated, is abandoned.
    private var room: Int64 = 0
    /// Largest value of `room` since writes were blocked. Compaction leaves half of it for the moves that must follow.
    private var largestRoom: Int64 = 0
    /// Compactions that have not passed their trial (a dry run, see `Cleaning`) since writes were blocked, with the
    /// offsets of their plans. They are not tried again until these offsets change.
    private var uselessCleanings: [PartitionKey: [Int64]] = [:]
    /// Plan of the current task.
    private var currentPlan: Plan?
    /// `DiskSpaceMonitor.round` when the last scan began.
    private var scanRound = 0
    /// Value of `LogAppender.writtenBytes` when the last scan ended.
    private var writtenAtScan = 0

    private enum Plan {
        case merge([PartitionKey])
        case clean(Broker.CleaningPlan)
        /// Continues the paused compaction with its batches in the segments that the next plan empties.
        case resume(through: UInt64)
        case empty(through: UInt64, except: Set<PartitionKey>)
        case mergeShared([PartitionKey])
        case emptyShared([PartitionKey], through: UInt64)

        var isEmptying: Bool {
            switch self {
            case .empty, .emptyShared: true
            case .merge, .mergeShared, .clean, .resume: false
            }
        }
    }

    /// Whether the current task empties segments.
    private var isEmptying: Bool { currentPlan?.isEmptying == true }
    /// Whether so much was written since the last scan that merges and compactions must yield to a move.
    var isMoveOverdue: Bool {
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
        if isDiskLow != replica.diskSpace.areWritesBlocked { onDiskChanged() }
        let written = replica.appender.writtenBytes - Int(replica.brokerMetrics.rewrittenBytes)
        let isShort = planner.isShort || (current as? Cleaning ?? paused)?.isEarly == true
        schedule.rewriteRate.tick(replica.settings, writtenBytes: written, isShort: isShort)
        if isThrottled, mayProceed {
            isThrottled = false
            current?.proceed()
        }
        if current == nil, isMoveOverdue { plans.removeAll { !$0.isEmptying } }
        if current == nil { plans.isEmpty ? scanForWork() : beginNext() }
        let isWorking = isDiskLow && (current != nil || !plans.isEmpty)
        replica.diskSpace.promisedBytes = isWorking ? Int(clamping: max(room, 0)) : 0
    }

    /// Gives up all work, because this node no longer leads.
    func stop() {
        abandonPlans()
        paused = nil
    }

    /// Gives up all work but a paused compaction.
    private func abandonPlans() {
        if current != nil { finish() }
        scanner = nil
        plans = []
        isThrottled = false
    }

    /// Plans again, because writes are now blocked or unblocked. A compaction goes on: if it began again each time, a
    /// large one would never end.
    private func onDiskChanged() {
        isDiskLow.toggle()
        room = 0
        largestRoom = 0
        uselessCleanings = [:]
        isScanAwaited = true
        guard current is Cleaning else { return abandonPlans() }
        currentPlan = nil
        plans = []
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
        if isDiskLow {
            survey.isAwaitedByCleaning = paused != nil
            largestRoom = max(largestRoom, survey.room)
        } else {
            survey.firstPinned = paused?.firstPinned ?? .max
        }
        let sharing = Set(scan.liveBytes.sharingQueues)
        let end = planner.planMove(survey)
        let cleanings = scan.cleanings(replica, survey)
        room = survey.room
        replica.diskSpace.wantedRoom = isDiskLow ? planner.wantedRoom ?? 0 : 0
        // The log is deleted only from its start, so a compaction frees nothing while older live batches remain. It
        // therefore waits for a new move, but not for one that only repeats the previous move.
        let isNewMove = end != nil && end != replica.snapshots.holds.emptiedThrough
        isScanAwaited = !isDiskLow && isNewMove && (paused != nil || planner.isShort && !cleanings.isEmpty)
        if paused != nil, !isScanAwaited {
            plans.append(.resume(through: end ?? 0))
            if !isDiskLow { return beginNext() }
        } else if !isDiskLow, !isScanAwaited {
            let shared = scan.fragmented.filter(sharing.contains)
            let unshared = scan.fragmented.filter { !sharing.contains($0) }
            if !unshared.isEmpty { plans.append(.merge(unshared)) }
            if !shared.isEmpty { plans.append(.mergeShared(shared)) }
            plans += cleanings.map { .clean($0) }
        } else if isDiskLow, end == nil, survey.liveBytes.first != 0 {
            // Compaction comes last: no move is useful, and no segment waits for its deletion.
            let untried = cleanings.filter { uselessCleanings[$0.key] != $0.offsets }
            plans += untried.map { .clean($0) }
        }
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
            if isDiskLow { uselessCleanings[plan.key] = plan.offsets }
            task = Cleaning(rewriter: self, replica: replica, plan: plan)
        case .resume:
            guard let cleaning = paused.take(), cleaning.prepareToResume() else { return }
            task = cleaning
        case .empty(let end, let sharing):
            task = Relocation.emptyingSegments(through: end, except: sharing, self, replica)
        case .mergeShared(let keys): task = SharedRelocation.merging(keys, rewriter: self, replica: replica)
        case .emptyShared(let keys, let end):
            task = SharedRelocation.emptyingSegments(through: end, of: keys, self, replica)
        }
        current = task
        task.proceed()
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

    /// Target size of a step, which is one log entry with rewritten batches, in bytes. A step may reach twice this
    /// size.
    ///
    /// While writes are blocked, steps get smaller towards the end of the segment. Each segment would otherwise leave
    /// about half a step unused, and a long move of full segments would use up the reserve.
    var stepBytes: Int {
        let usual = replica.settings.rewriteStepBytes
        guard isDiskLow else { return usual }
        let smallest = max(min(usual, Int(replica.settings.replication.log.segmentBytes)) / 32, 1)
        return min(usual, max(Int(replica.log.bytesLeftInSegment / 3), smallest))
    }

    func charge(_ bytes: Int) { schedule.rewriteRate.credit -= bytes }

    /// Called when the trial of a compaction has shown a gain. If the compaction is interrupted, it may begin again.
    func onTrialPassed(_ key: PartitionKey) { uselessCleanings[key] = nil }

    /// Offset up to which the current compaction may replace the batches from `offset` on. It writes at most
    /// `remainingBytes` until it ends.
    ///
    /// While writes are blocked, a result that does not fit into the reserve is written in steps. Each step replaces
    /// only batches that a move would have to copy anyway, so deleting their segments frees the space that the step
    /// used.
    func cleaningLimit(in key: PartitionKey, from offset: Int64, remainingBytes: Int64) -> Int64 {
        if !isDiskLow || remainingBytes <= room - largestRoom / 2 { return .max }
        guard case .resume(let end) = currentPlan else { return offset }
        return replica.broker.movableRuns(key, within: end).first { ($0.from..<$0.end).contains(offset) }?.end ?? offset
    }

    /// Sets the current compaction aside until a scan has planned the next move.
    func pause(_ cleaning: Cleaning) {
        paused = cleaning
        if case .resume = currentPlan, isDiskLow { return finish() }
        isScanAwaited = true
        plans = []
        finish()
    }

    func finish() {
        epoch += 1
        current = nil
    }

    /// Proposes `step`. When it is applied, the task's `replaced` is called.
    func propose(_ step: inout ReplacementStep) {
        let bytes = step.byteCount
        if isEmptying || isDiskLow { room -= Int64(bytes) }
        if isEmptying, room < 0 { return abandonPlans() }
        let (replacement, batches) = step.take(at: replica.broker.level)
        guard case .appended(let index) = leader.replace(replacement, batches, waiter: self, ticket: epoch) else {
            return finish()
        }
        guard replacement.parts.allSatisfy({ $0.purpose == .move }) else { return }
        let overhead =
            LogStore.entryHeaderBytes + Command.records(.replace(replacement)).encode(at: replacement.table.level).count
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

extension Broker.CleaningPlan {
    /// Offsets that decide the result of the compaction.
    fileprivate var offsets: [Int64] { [from, dirtyFrom, end, tombstonesBefore] }
}
