import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Changes the attempts of subscriptions, in the leader's view and in the log, and finds those that are due. An
/// `Attempt` is the delivery state of a range of unsettled messages: delivery count, due time, phase, and the *token*
/// of the request or session that holds them.
final class AttemptLedger {
    /// Messages of one partition that have the same token.
    struct Holding {
        let token: UInt64
        let partition: SubscribedPartition
        /// Offsets that contain the messages, perhaps among others.
        var span: Range<Int64>
        var count: Int
    }

    /// Number of ranges that are handled between two looks at the work budget.
    private static let rangesPerStep = 128

    private let context: QueueContext
    private let log: QueueLog
    private let writer: MessageWriter
    private let agenda: SubscriptionAgenda
    /// Holdings, sorted by token and `SubscribedPartition.number`.
    private var holdings = ChunkedArray<Holding>()

    init(context: QueueContext, log: QueueLog, writer: MessageWriter, agenda: SubscriptionAgenda) {
        self.context = context
        self.log = log
        self.writer = writer
        self.agenda = agenda
    }

    /// Maximum number of unsettled messages of a partition, at this moment. `usage` belongs to the subscription's
    /// owner. It lacks the messages of earlier leaders until this leader has examined them.
    func partitionLimit(for usage: QuotaUsage) -> Int {
        let total = max(context.quotas.localTotal(of: .unsettled), context.broker.subscriptions.unsettledCount)
        let use = ResourceUse(total: total, own: usage[.unsettled])
        let quota = context.quotas.limits.quota(of: .unsettled, for: usage.owner, use)
        return context.environment.subscriptionLimits.unsettledOfPartition(own: use.own, quota: quota)
    }

    /// Monotonic time, in milliseconds. The leader's view has its due times by this clock.
    private var clock: Int64 { max((context.inputTime - Instant.zero).wholeMilliseconds, 0) }

    func lockEnd(for owner: LeaderSubscription) -> Int64 { clock + owner.settings.lockMilliseconds }

    func dueTime(after milliseconds: Int64) -> Int64 {
        milliseconds > 0 ? clock + min(milliseconds, SubscriptionSettings.maximumInvisibleTime) : 0
    }

    /// Time until an attempt of an earlier leader is due, in milliseconds. It uses the time that a majority of the
    /// clocks has reached, so one fast clock cannot shorten it. It is capped at the original wait: a message that was
    /// hidden for 30 seconds waits at most another 30, even if the clocks disagree by hours.
    private func remainingWait(of stored: Attempt) -> Int64 {
        let agreed = context.agreedMilliseconds
        let whole = Duration.seconds(stored.waitSeconds).wholeMilliseconds
        return min(max(stored.due, agreed) - agreed, whole)
    }

    // MARK: Tokens

    func holdings(of token: UInt64) -> [Holding] {
        var found = [Holding]()
        var slot = holdings.lowerBound { $0.token < token }
        while let holding = holdings.element(at: slot), holding.token == token {
            found.append(holding)
            slot = holdings.index(after: slot)
        }
        context.charge(Steps.message + found.count)
        return found
    }

    func attempts(of holding: Holding) -> [Attempt] {
        let parts = holding.partition.attempts.parts(in: holding.span)
        context.charge(Steps.message + parts.count / 4)
        return parts.filter { $0.token == holding.token }
    }

    // MARK: The leader's view

    /// Replaces attempts without logging that.
    func set(_ attempt: Attempt, in partition: SubscribedPartition) {
        forget(attempt.offsets, in: partition)
        partition.attempts.set(attempt)
        count(attempt, in: partition, sign: 1)
        noteDueTime(of: attempt, in: partition)
    }

    /// Removes attempts without logging that.
    func forget(_ offsets: Range<Int64>, in partition: SubscribedPartition) {
        for old in partition.attempts.parts(in: offsets) { count(old, in: partition, sign: -1) }
        partition.attempts.remove(offsets)
        agenda.markDue(partition)
    }

    /// Ends a delivery: the messages become ready, or dead at the delivery limit. A receipt stays valid.
    func expire(_ attempt: Attempt, in partition: SubscribedPartition) {
        var attempt = attempt
        if attempt.phase == .locked {
            attempt.token = 0
            attempt.due = 0
        }
        let isDead = attempt.mark == .rejected || attempt.count >= partition.owner.settings.deliveryLimit
        attempt.phase = isDead ? .dead : .ready
        set(attempt, in: partition)
    }

    /// Adds an attempt to the counts and indexes, or removes it if `sign` is -1.
    private func count(_ attempt: Attempt, in partition: SubscribedPartition, sign: Int) {
        context.charge(Steps.message)
        let offsets = attempt.offsets
        let change = sign * attempt.offsets.count
        switch attempt.phase {
        case .stored:
            partition.owner.storedCount += change
            return
        case .invisible where attempt.mark == .postponed, .ready: partition.counts.retrying += change
        case .invisible, .locked: partition.counts.inFlight += change
        case .dead, .moving: partition.counts.deadPending += change
        }
        if context.isOpen { partition.owner.quotaUsage.add(change, of: .unsettled) }
        if attempt.phase == .ready { sign > 0 ? partition.ready.insert(offsets) : partition.ready.remove(offsets) }
        if attempt.phase == .dead { sign > 0 ? partition.dead.insert(offsets) : partition.dead.remove(offsets) }
        let token = attempt.token
        if token == 0 { return }
        let slot = holdings.lowerBound { $0.token == token ? $0.partition.number < partition.number : $0.token < token }
        guard var old = holdings.element(at: slot), old.token == token, old.partition === partition else {
            return holdings.insert(Holding(token: token, partition: partition, span: offsets, count: change), at: slot)
        }
        old.count += change
        old.span = min(old.span.lowerBound, offsets.lowerBound)..<max(old.span.upperBound, offsets.upperBound)
        if old.count == 0 { holdings.remove(at: slot) } else { holdings[slot] = old }
    }

    private func noteDueTime(of attempt: Attempt, in partition: SubscribedPartition) {
        guard attempt.phase == .invisible || attempt.phase == .locked else { return }
        partition.earliest = min(partition.earliest, attempt.due)
    }

    // MARK: Logged changes

    /// Replaces attempts, and raises `next` beyond them. A lock is logged as a delivery that is due at once.
    func record(_ attempt: Attempt, in partition: SubscribedPartition) {
        var logged = attempt
        if attempt.phase == .locked { logged.token = 0 }
        let wait = attempt.phase == .invisible ? max(attempt.due - clock, 0) : 0
        logged.due = wait > 0 ? writer.arrivalTime + wait : 0
        logged.waitSeconds = UInt16(clamping: Duration.milliseconds(wait + 999).wholeSeconds)
        logged.phase = .stored
        update(partition, passing: attempt.offsets.upperBound) { step in
            step.attempts.set(logged)
            if !step.settled.isEmpty { step.settled.remove(logged.offsets) }
            for index in step.moves.indices { step.moves[index].offsets.remove(logged.offsets) }
        }
        set(attempt, in: partition)
    }

    func settle(_ offsets: Range<Int64>, in partition: SubscribedPartition) {
        update(partition, passing: 0) { $0.settled.insert(offsets) }
        forget(offsets, in: partition)
    }

    /// Settles the messages below an offset that the group has committed, except redriven ones. The replicated state
    /// has the commit already. The settling is logged anyway, because entries that were in flight during the commit may
    /// have added these attempts again.
    func follow(commit offset: Int64, in partition: SubscribedPartition) {
        guard offset > partition.committed else { return }
        let passed = min(max(partition.committed, partition.redrivenEnd), offset)..<offset
        partition.committed = offset
        partition.next = max(partition.next, offset)
        if !partition.attempts.parts(in: passed, limit: 1).isEmpty { settle(passed, in: partition) }
    }

    /// Raises `next` without a delivery.
    func skip(to offset: Int64, in partition: SubscribedPartition) {
        if offset > partition.next { update(partition, passing: offset) { _ in } }
    }

    private func update(_ partition: SubscribedPartition, passing: Int64, _ change: (inout SubscriptionStep) -> Void) {
        context.charge(Steps.message)
        log.ensureCapacity(for: 4 * PendingQueueUpdate.settleBytes)
        let next = max(partition.next, passing)
        log.update(partition) { step in
            step.passed = step.passed.lowerBound..<next
            change(&step)
        }
        partition.next = next
    }

    // MARK: Time

    /// Settles the offsets before the log start. Returns false if some are left for a later call.
    func dropDeleted(before start: Int64, in partition: SubscribedPartition) -> Bool {
        guard partition.attempts.ranges.first?.offsets.lowerBound ?? partition.next < start else { return true }
        let parts = partition.attempts.parts(in: 0..<start, limit: Self.rangesPerStep)
        if let last = parts.last { settle(0..<last.offsets.upperBound, in: partition) }
        skip(to: start, in: partition)
        agenda.warn(partition.owner, "retention or an operator has deleted messages that were not acknowledged")
        return parts.count < Self.rangesPerStep
    }

    /// Marks the next messages in `partition.expiring` for dead-lettering, so that retention can delete their records.
    /// The partition is served again if there were any.
    func giveUpExpiring(in partition: SubscribedPartition) {
        for var attempt in partition.attempts.parts(in: partition.expiring, limit: Self.rangesPerStep) {
            if attempt.phase == .locked { attempt.token = 0 }
            if attempt.phase != .moving { attempt.phase = .dead }
            set(attempt, in: partition)
            partition.expiring = attempt.offsets.upperBound..<partition.expiring.upperBound
        }
    }

    /// Marks the first unsettled messages below `redrivenEnd` for dead-lettering, because a redrive may have deleted
    /// their dead letters. Messages whose redrive is not applied yet are skipped.
    func giveUpRedriven(in partition: SubscribedPartition) {
        for var attempt in partition.attempts.parts(in: 0..<partition.redrivenEnd, limit: Self.rangesPerStep)
        where attempt.phase != .dead && attempt.phase != .moving && !attempt.awaitsRedrive {
            if attempt.phase == .locked { attempt.token = 0 }
            attempt.phase = .dead
            set(attempt, in: partition)
        }
    }

    /// Forgets some attempts of a subscription that is gone. The partition is served again if it had any.
    func drain(_ partition: SubscribedPartition) {
        guard let last = partition.attempts.parts(in: 0..<Int64.max, limit: Self.rangesPerStep).last else { return }
        forget(0..<last.offsets.upperBound, in: partition)
    }

    /// Ends the deliveries whose time has run out, and sets the partition's timer.
    ///
    /// This scans all attempts once the earliest time has passed. An index by time would slow down each
    /// acknowledgement. The pause between two scans grows with the table, up to half a second.
    func expireDue(in partition: SubscribedPartition) {
        if partition.attempts.isEmpty {
            partition.earliest = .max
            partition.scanOffset = nil
            return
        }
        let now = context.now
        let clock = clock
        var wait: Int64 { partition.earliest - clock }
        if partition.scanOffset == nil, wait <= 0, now >= partition.nextScan {
            partition.earliest = .max
            partition.scanOffset = 0
        }
        while let offset = partition.scanOffset {
            let parts = partition.attempts.parts(in: offset..<Int64.max, limit: Self.rangesPerStep)
            context.charge(Steps.message + parts.count / 4)
            for var attempt in parts {
                switch attempt.phase {
                case .invisible where attempt.due <= clock, .locked where attempt.due <= clock:
                    expire(attempt, in: partition)
                case .stored:
                    attempt.due = clock + remainingWait(of: attempt)
                    attempt.phase = .invisible
                    if attempt.due > clock { set(attempt, in: partition) } else { expire(attempt, in: partition) }
                default: noteDueTime(of: attempt, in: partition)
                }
            }
            partition.scanOffset = parts.count < Self.rangesPerStep ? nil : parts.last?.offsets.upperBound
            partition.nextScan = now + .microseconds(2 * partition.attempts.ranges.count)
            guard agenda.mayContinue else { return agenda.markDue(partition) }
        }
        // A longer wait needs no timer, because `SubscriptionManager.sweep` comes earlier.
        if wait < 600_000 { agenda.wake(partition, at: max(now + .milliseconds(max(wait, 1)), partition.nextScan)) }
    }

    func close() {
        holdings = ChunkedArray()
        context.quotas.clear(.unsettled)
    }
}

extension Attempt {
    /// Whether the messages wait for the entry of their redrive.
    var awaitsRedrive: Bool { count == 0 && phase == .invisible }
}
