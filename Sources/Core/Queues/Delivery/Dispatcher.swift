import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// The dispatcher's state for the expiry of one queue's messages.
struct ExpiryState {
    /// A message with a time to live. Both times are in milliseconds.
    fileprivate struct Expiry {
        let offset: Int64
        let timestamp: Int64
        let lifetime: Int64

        /// Computes when a message expires; nil if it never does.
        init?(of stored: StoredMessage, in queue: LeaderQueue) {
            guard queue.settings.messageLifetime ?? stored.lifetime != nil else { return nil }
            offset = stored.offset
            timestamp = stored.timestamp
            lifetime = min(queue.timing.lifetime(at: stored.offset), stored.lifetime ?? .max)
            if lifetime == .max { return nil }
        }
    }

    /// Cached offset and expiry of the oldest ready message, which saves reading it again. A nil expiry means never.
    fileprivate var head: (offset: Int64, expiry: Expiry?)?
    /// All messages below the offset `end` were already in the queue at the time `at`. This gives their minimum age.
    fileprivate var observed: (end: Int64, at: Instant) = (0, .zero)
}

/// Serves one queue at a time: it applies expiry and length limits, delivers messages, and settles them.
final class Dispatcher {
    /// Maximum number of messages of one queue that are handled before the next queue gets its turn.
    private static let messagesPerVisit = 4_096
    /// Maximum time that a client's request waits while consumers are served first.
    private static let requestTimeout = Duration.seconds(1)

    private typealias Expiry = ExpiryState.Expiry

    /// Result of applying the limits to the oldest message.
    private enum HeadOutcome {
        case dropped, kept
        /// The message must be read from the log first.
        case pending
    }

    /// State of one call of `serve`.
    private struct Visit {
        let queue: LeaderQueue
        let mayDeliver: Bool
        /// Whether a consumer or a `basic.get` has wanted a message during this visit.
        var hasDemand = false
        /// Whether the scanner has read enough priorities to choose the next message.
        var knowsPriorities = true
        /// Cluster time for expiry checks, read on first use.
        var time: Int64?
    }

    private let context: QueueContext
    private let scheduler: QueueScheduler
    private let monitor: QueueMonitor
    private let registry: QueueRegistry
    private let reader: MessageReader
    private let log: QueueLog
    private let scanner: QueueScanner
    private let lifecycle: QueueLifecycle
    private let deadLetters: DeadLetterMover
    private let transfers: TransferMover

    init(
        context: QueueContext, scheduler: QueueScheduler, monitor: QueueMonitor, registry: QueueRegistry,
        reader: MessageReader, log: QueueLog, scanner: QueueScanner, lifecycle: QueueLifecycle,
        deadLetters: DeadLetterMover, transfers: TransferMover
    ) {
        self.context = context
        self.scheduler = scheduler
        self.monitor = monitor
        self.registry = registry
        self.reader = reader
        self.log = log
        self.scanner = scanner
        self.lifecycle = lifecycle
        self.deadLetters = deadLetters
        self.transfers = transfers
    }

    /// Does the work that is due for a queue. With `mayDeliver`, a majority has just confirmed that this node leads.
    func serve(_ queue: LeaderQueue, mayDeliver: Bool) {
        if queue.isDeleted { return }
        registry.updatePolicy(of: queue)
        registry.refresh(queue)
        reader.finishRead(of: queue)
        let isPauseOver = queue.pausedAtOffset != nil && !continuePause(of: queue)
        if registry.sessions.withholds(queue) {
            reader.releasePermit(of: queue)
            notifyWoken(of: queue)
            return registry.sessions.wait(queue)
        }
        // Run overdue operations first. Otherwise a queue that is unreadable, or has much to drop, could not be
        // deleted.
        while let first = queue.waiters.operations.first, context.now >= first.timeout.deadline, !context.isBudgetSpent
        {
            queue.waiters.operations.removeFirst()
            first.run(nil)
        }
        guard !queue.isDeleted, finishRequeues(of: queue) else { return }
        deadLetters.moveBacklogs(of: queue)
        var visit = Visit(queue: queue, mayDeliver: mayDeliver)
        var count = 0
        let knowsSizes = scanner.scanSizes(of: queue)
        if isPauseOver, knowsSizes { endPause(of: queue) }
        if queue.inherited != nil, knowsSizes, queue.pausedAtOffset == nil { keepInherited(of: queue) }
        visit.knowsPriorities = scanner.scanPriorities(of: queue)
        while knowsSizes, advance(&visit), !queue.isDeleted {
            count += 1
            if count < Self.messagesPerVisit, !context.isBudgetSpent { continue }
            scheduler.markDue(queue)
            break
        }
        guard context.isOpen, !queue.isDeleted else { return }
        deadLetters.moveBacklogs(of: queue)
        if visit.hasDemand { log.raiseDeliveredLimit(of: queue) }
        let isServed = visit.knowsPriorities && (count > 0 || !visit.hasDemand && !queue.cache.isReading)
        scanner.endVisit(of: queue, isServed: isServed)
        if queue.messages.ready.isEmpty, queue.backlogs.isEmpty { reader.evict(queue) }
        reader.releasePermit(of: queue)
        monitor.updateAlarm(of: queue)
        if !queue.consumers.woken.isEmpty, !queue.schedule.awaitsReadBarrier { notifyWoken(of: queue) }
        if !queue.waiters.operations.isEmpty || !queue.waiters.requests.isEmpty { scheduler.scheduleRetry(queue) }
        // Deliveries are limited while the `queueGaps` quota is used up. Poll, because another queue may free some.
        if queue.messages.mustCloseGaps, queue.consumers.count > 0 { scheduler.scheduleRetry(queue) }
        lifecycle.deleteIfUnused(queue)
    }

    private func notifyWoken(of queue: LeaderQueue) {
        let woken = queue.consumers.woken
        queue.consumers.woken = []
        context.charge(Steps.message * woken.count)
        for consumer in woken { consumer.onServed() }
    }

    // MARK: Requests

    func timeout(for queue: LeaderQueue) -> QueueWaiters.Timeout {
        .init(
            deliveries: queue.traffic.counters.delivered + UInt64(Self.messagesPerVisit),
            deadline: context.now + Self.requestTimeout)
    }

    func enqueue(_ request: QueueWaiters.Request, for queue: LeaderQueue) {
        queue.usage.lastAt = context.now
        if queue.unstable > 0 || queue.pausedAtOffset != nil { queue.surplus.wasPolled = true }
        queue.priorityScan.resetGoal()
        queue.waiters.requests.append(request)
        scheduler.markDue(queue)
    }

    /// Runs `body` after waiting consumers have got their messages, and after expiry and length limits are applied. It
    /// is called from within a request of `QueueLog.perform`.
    func afterServing<Value>(
        _ queue: LeaderQueue, failingTo reply: @escaping QueueReply<Value>,
        _ body: @escaping () throws(QueueError) -> Void
    ) throws(QueueError) {
        let mayShrink = queue.consumers.count > 0 || queue.mayExpire || queue.settings.hasLengthLimit
        let isPending = !queue.unacked.pendingRequeues.isEmpty || registry.sessions.withholds(queue)
        guard isPending || mayShrink && !queue.messages.ready.isEmpty else { return try body() }
        let operation = QueueWaiters.Operation(timeout: timeout(for: queue)) { [log, name = queue.name] error in
            if let error { return reply(.failure(error)) }
            // Another client has begun to delete the queue meanwhile.
            guard !log.changing.contains(name) else {
                return log.perform(on: [name], reply) { () throws(QueueError) in throw .notFound(.queue(name)) }
            }
            log.run(body, reply)
        }
        queue.waiters.operations.append(operation)
        scheduler.markDue(queue)
    }

    // MARK: Delivering

    /// Does one step at the head of the queue: a delivery, a drop or a request. Returns false if there is nothing to
    /// do.
    ///
    /// Consumers with capacity come first, then expiry and length limits, then the requests of other clients. This
    /// order gives the same result as if each message were ready when it is published, and not one commit later.
    private func advance(_ visit: inout Visit) -> Bool {
        let queue = visit.queue
        if case .transfer(let transfer) = queue.waiters.requests.first { return transfers.advance(transfer, of: queue) }
        let isOverdue = queue.hasOverdueClient(now: context.now)
        var steps = 0
        let member = isOverdue || !queue.hasDeliverable ? nil : queue.consumers.next(steps: &steps)
        context.charge(steps)
        if member == nil || queue.assigned.deliveriesBeforeLimit == 0 && queue.isOverflowing {
            let head = applyLimits(&visit)
            guard head == .kept else { return head == .dropped }
        }
        if let member { return offer(to: member.options, &visit) { deliver($0, to: member, $1) } }
        guard isOverdue || queue.assigned.offsets.isEmpty else { return false }
        if let operation = queue.waiters.operations.popFirst() {
            operation.run(nil)
            return true
        }
        guard case .get(let options, _, let reply) = queue.waiters.requests.first else { return false }
        guard queue.hasDeliverable else {
            queue.waiters.requests.removeFirst()
            reply(.success(nil))
            return true
        }
        return offer(to: options, &visit) { stored, _ in
            queue.waiters.requests.removeFirst()
            queue.traffic.counters.kinds.onFetched(needsAck: options.acknowledges)
            let delivery = makeDelivery(of: stored, from: queue, acknowledges: options.acknowledges)
            reply(.success((delivery, queue.counts.ready)))
            return true
        }
    }

    /// Passes the next message to `use`, or dead-letters it if it has expired or the client cannot receive it. Returns
    /// false if the delivery must wait.
    private func offer(to client: ConsumerOptions, _ visit: inout Visit, use: (StoredMessage, Visit) -> Bool) -> Bool {
        let queue = visit.queue
        guard visit.knowsPriorities, let offset = queue.messages.next else { return false }
        visit.hasDemand = true
        if queue.hasPriorities, reader.skipOtherPriorities(from: offset, in: queue) { return true }
        switch reader.lookUp(offset, in: queue, isNext: queue.hasPriorities) {
        case .pending: return false
        case .gap(let offsets): log.skip(offsets, in: queue)
        case .message(let stored):
            guard scanner.confirmNext(stored, of: queue) else { return true }
            let isAssigned = !queue.assigned.offsets.isEmpty && queue.assigned.offsets.contains(offset)
            if !isAssigned, isExpired(Expiry(of: stored, in: queue), &visit) {
                deadLetter(stored, from: queue, .expired)
            } else if stored.isUnreadable || stored.message.properties.count > client.maximumPropertyBytes {
                deadLetter(stored, from: queue, .undeliverable)
            } else {
                return queue.messages.mayDeliver(offset) && use(stored, visit)
            }
        }
        return true
    }

    private func deliver(_ stored: StoredMessage, to member: ConsumerRing.Member, _ visit: Visit) -> Bool {
        let queue = visit.queue
        guard visit.mayDeliver else {
            scheduler.awaitReadBarrier(queue)
            return false
        }
        queue.consumers.advance(after: member)
        queue.traffic.counters.kinds.onPushed(needsAck: member.options.acknowledges)
        member.consumer?.deliver(makeDelivery(of: stored, from: queue, acknowledges: member.options.acknowledges))
        return true
    }

    /// Removes a message from the ready ones, and makes its delivery.
    private func makeDelivery(of stored: StoredMessage, from queue: LeaderQueue, acknowledges: Bool) -> Delivery {
        let summary = queue.summary(of: stored)
        let (isRedelivered, attempts) = queue.messages.deliver(summary)
        if !queue.assigned.offsets.isEmpty { queue.assigned.offsets.remove(stored.offset) }
        queue.traffic.onDelivered(isRedelivered: isRedelivered, now: context.now)
        queue.assigned.deliveriesBeforeLimit = max(queue.assigned.deliveriesBeforeLimit - 1, 0)
        // For a requeued message, the session may have to decode the properties to add headers. Charge that work, too.
        let wasRequeued = attempts.requeues > 0 || attempts.failures > 0
        let size = stored.message.properties.count
        context.charge(Steps.copying(size) + (wasRequeued ? Steps.decoding(bytes: size) : 0))
        if acknowledges { queue.unacked.count += 1 }
        return Delivery(
            message: stored.message,
            receipt: Receipt(queue: queue.id, message: summary, attempts: attempts, needsAck: acknowledges),
            isRedelivered: isRedelivered, showsCounts: wasRequeued && queue.showsDeliveryCounts)
    }

    // MARK: Pausing limits after a failover

    /// After a failover, expiry and length limits are paused while clients reconnect. Keeps the queue paused, or
    /// returns false if the pause is over. Its start time is logged, so that the next leader can continue it.
    private func continuePause(of queue: LeaderQueue) -> Bool {
        guard let remaining = registry.sessions.remainingPause else { return false }
        if queue.timing.pausedSince == nil, queue.mayExpire, !queue.messages.ready.isEmpty {
            queue.timing.pausedSince = registry.sessions.interruptedAt
            log.saveTiming(of: queue)
        }
        scheduler.schedule(queue, within: remaining)
        return true
    }

    /// Ends the pause. Its duration does not count towards any time to live. If a client was waiting, the messages that
    /// have piled up meanwhile become a `Surplus`, which does not count towards a length limit.
    private func endPause(of queue: LeaderQueue) {
        guard let firstNew = queue.pausedAtOffset.take() else { return }
        let start = queue.messages.start
        let end = queue.messages.end
        if queue.settings.hasLengthLimit, queue.isAwaited {
            let older = queue.messages.ready.count(in: 0..<firstNew)
            queue.surplus.raise(to: queue.messages.ready.count - min(older, queue.capacity))
        }
        if queue.unstable == 0 { queue.surplus.wasPolled = false }
        guard queue.timing.pausedSince != nil || queue.mayExpire && start < end else { return }
        let since = queue.timing.pausedSince.take() ?? registry.sessions.interruptedAt
        queue.timing.pauses.add(min(start, end)..<end, from: since, to: context.agreedMilliseconds, logStart: start)
        log.saveTiming(of: queue)
    }

    /// Keeps messages from earlier leaders that exceed the length limit, by making them a `Surplus`. For example, a
    /// queue with a limit of 100 has 100 ready and 20 unacked messages. If their consumer is gone after a failover, 120
    /// are ready. None is dropped until new messages arrive.
    private func keepInherited(of queue: LeaderQueue) {
        guard let end = queue.inherited.take()?.end, queue.settings.hasLengthLimit else { return }
        queue.surplus.raise(to: queue.messages.ready.count(in: 0..<end) - queue.capacity)
    }

    // MARK: Limits

    /// Removes the oldest message if it has expired or exceeds a length limit.
    private func applyLimits(_ visit: inout Visit) -> HeadOutcome {
        let queue = visit.queue
        if !queue.assigned.offsets.isEmpty {
            let deadline = queue.assigned.deadline
            let now = context.now
            guard now >= deadline || queue.credit(upTo: 1, ignoring: queue.messages.ready.count, context) == 0 else {
                scheduler.schedule(queue, within: deadline - now)
                return .kept
            }
            queue.assigned.offsets = OffsetRanges()
        }
        queue.assigned.deliveriesBeforeLimit = 0
        let isOver = queue.isOverflowing
        guard isOver || queue.mayExpire, let offset = queue.messages.ready.first else { return .kept }
        if !isOver, let head = queue.expiry.head, head.offset == offset, !isExpired(head.expiry, &visit) {
            return .kept
        }
        switch reader.lookUp(offset, in: queue) {
        case .pending: return .pending
        case .gap(let offsets): log.skip(offsets, in: queue)
        case .message(let stored):
            let expiry = Expiry(of: stored, in: queue)
            queue.expiry.head = (offset, expiry)
            let hasExpired = isExpired(expiry, &visit)
            guard hasExpired || isOver else { return .kept }
            deadLetter(stored, from: queue, hasExpired ? .expired : .maximumLength)
        }
        return .dropped
    }

    /// Whether a message has expired. If it has not, the queue is scheduled for its expiry. The age is measured by the
    /// cluster time. But while no majority of the clocks agrees, the timestamp may come from a fast one. So a message
    /// also expires when this leader has seen it wait for its whole lifetime.
    private func isExpired(_ expiry: Expiry?, _ visit: inout Visit) -> Bool {
        guard let expiry else { return false }
        let queue = visit.queue
        let time = visit.time ?? context.agreedMilliseconds
        visit.time = time
        guard queue.pausedAtOffset == nil else {
            let since = min(queue.timing.pausedSince ?? registry.sessions.interruptedAt, time)
            return age(of: expiry, in: queue, at: since) > expiry.lifetime && !lifecycle.isExpiryHeld(queue)
        }
        let now = context.now
        if expiry.offset >= queue.expiry.observed.end { queue.expiry.observed = (queue.messages.end, now) }
        let age = max((now - queue.expiry.observed.at).wholeMilliseconds, age(of: expiry, in: queue, at: time))
        if age >= expiry.lifetime { return !lifecycle.isExpiryHeld(queue) }
        scheduler.schedule(queue, within: .milliseconds(expiry.lifetime - age))
        return false
    }

    /// Age of a message at `time`, in milliseconds, without the periods in which it could not be delivered. To save
    /// work, those periods are subtracted only once the plain age has reached the lifetime.
    private func age(of expiry: Expiry, in queue: LeaderQueue, at time: Int64) -> Int64 {
        guard time - expiry.timestamp >= expiry.lifetime else { return time - expiry.timestamp }
        let start = max(expiry.timestamp, context.broker.backups.restoredAt)
        let held = context.broker.queue(ofTopic: queue.key.topic)?.transactions.pauses
        let age = max(time - start, 0) - queue.timing.pauses.milliseconds(of: expiry.offset, since: start)
        return max(age, 0) - (held?.milliseconds(of: expiry.offset, since: start) ?? 0)
    }

    /// Makes a dead letter of a ready message.
    private func deadLetter(_ stored: StoredMessage, from queue: LeaderQueue, _ reason: DeadLetterReason) {
        let summary = queue.summary(of: stored)
        queue.messages.take(summary)
        queue.assigned.offsets.remove(stored.offset)
        deadLetters.add(summary, of: queue, reason)
        if reason == .expired, monitor.hasOutlivedItsCaller(stored, in: queue) {
            log.count(in: queue) { $0.intended += 1 }
        }
        deadLetters.moveBacklogs(of: queue)
    }

    // MARK: Settling

    func settle(_ receipt: Receipt, _ disposition: Disposition, payer: ByteString? = nil) {
        if context.isBudgetSpent, disposition != .ack, let queue = registry.loaded[receipt.queue],
            disposition != .reject || registry.hasOldPolicy(queue), !queue.settings.isStream
        {
            queue.unacked.pendingRequeues.append((receipt, disposition, payer))
            return scheduler.markDue(queue)
        }
        log.ensureCapacity(for: PendingQueueUpdate.settleBytes)
        apply(disposition, to: receipt, payer: payer)
    }

    /// Acknowledges `count` messages that follow each other in their queue, and whose receipts are like `first`.
    func acknowledge(_ count: Int, from first: Receipt) {
        guard let queue = registry.loaded[first.queue] else { return }
        endDelivery(first, count: count, from: queue)
        if first.needsAck { queue.traffic.counters.acked += UInt64(count) }
        if queue.settings.isStream { return }
        log.acknowledge(first.offset..<first.offset + Int64(count), in: queue, isAutomatic: !first.needsAck)
    }

    /// Makes the messages in `pendingRequeues` ready. Returns false if some are left for a later turn of the event
    /// loop.
    private func finishRequeues(of queue: LeaderQueue) -> Bool {
        while let (receipt, disposition, payer) = queue.unacked.pendingRequeues.popFirst() {
            apply(disposition, to: receipt, payer: payer)
            if context.isBudgetSpent { break }
        }
        return queue.unacked.pendingRequeues.isEmpty
    }

    /// Applies a client's ack, reject or requeue now. Any change for the log goes into the pending entry.
    func apply(_ disposition: Disposition, to receipt: Receipt, payer: ByteString?) {
        if disposition == .ack { return acknowledge(1, from: receipt) }
        guard let queue = registry.loaded[receipt.queue] else { return }
        registry.updatePolicy(of: queue)
        endDelivery(receipt, from: queue)
        if queue.settings.isStream { return }
        var attempts = receipt.attempts
        switch disposition {
        case .reject: return deadLetters.add(receipt.message, of: queue, .rejected, payer: payer)
        case .ack, .requeue: break
        case .fail:
            if attempts.failures >= queue.settings.deliveryLimit ?? .max {
                return deadLetters.add(receipt.message, of: queue, .deliveryLimit, payer: payer)
            }
            if attempts.failures < .max { attempts.failures += 1 }
            log.save(failures: attempts.failures, of: receipt.offset, in: queue)
        }
        if attempts.requeues < .max { attempts.requeues += 1 }
        if attempts.requeues > QueueSettings.defaultDeliveryLimit { queue.alarm.onFailing(receipt.offset) }
        queue.messages.requeue(receipt.message, attempts)
        // In RabbitMQ, only a quorum queue delivers a requeued message before it applies its length limit.
        if queue.settings.isQuorum, queue.consumers.count > 0 { queue.assigned.deliveriesBeforeLimit += 1 }
    }

    /// Records that a client no longer holds `count` of the queue's messages.
    func endDelivery(_ receipt: Receipt, count: Int = 1, from queue: LeaderQueue) {
        if receipt.needsAck { queue.unacked.count -= count }
        queue.priorityScan.resetGoal()
        scheduler.markDue(queue)
        context.charge(Steps.message + count - 1)
    }
}
