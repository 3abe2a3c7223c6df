import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Work on one queue: expiry, length limits and deliveries.
extension QueueManager {
    /// Maximum number of messages of one queue that are handled before the next queue gets its turn.
    private static let messagesAtOnce = 4_096
    /// Time for which promised messages wait for a consumer whose socket is full, and requests wait for consumers.
    private static let promiseTime = Duration.seconds(1)

    /// With `mayDeliver`, a majority has just confirmed that this node leads.
    func serve(_ queue: LeaderQueue, mayDeliver: Bool) {
        refresh(queue)
        finishRead(of: queue)
        if queue.owner != nil { queue.fleeting = (0, 0) }
        // A queue that cannot be read, or has much to drop, must not hold up its own deletion.
        while let first = queue.operations.first, now >= first.patience.deadline, !work.isSpent {
            queue.operations.removeFirst().run(nil)
        }
        guard !queue.isGone, takeBackReturned(to: queue) else { return }
        moveDeadLetters(of: queue)
        var visit = Visit(queue: queue, mayDeliver: mayDeliver)
        var count = 0
        let isSurveyed = survey(queue)
        visit.isRanked = rank(queue)
        while isSurveyed, advance(&visit), !queue.isGone {
            count += 1
            if count < Self.messagesAtOnce, !work.isSpent { continue }
            markDue(queue)
            break
        }
        guard isOpen, !queue.isGone else { return }
        moveDeadLetters(of: queue)
        if visit.hasTaker { reserveDeliveries(of: queue) }
        finishRanking(queue, isServed: visit.isRanked && (count > 0 || !visit.hasTaker && !queue.reader.isReading))
        if queue.dispatch.ready.isEmpty, queue.backlogs.isEmpty { dropWindows(of: queue) }
        releaseSlot(of: queue)
        updateAlarm(of: queue)
        if !queue.consumers.woken.isEmpty, !queue.isHungry { endTurns(of: queue) }
        if !queue.operations.isEmpty || !queue.requests.isEmpty {
            schedule(queue, afterMilliseconds: Self.retryMilliseconds)
        }
        deleteIfUnused(queue)
    }

    private func endTurns(of queue: LeaderQueue) {
        let woken = queue.consumers.woken
        queue.consumers.woken = []
        work.charge(Steps.message * woken.count)
        for consumer in woken { consumer.onServed() }
    }

    func patience(for queue: LeaderQueue) -> LeaderQueue.Patience {
        .init(
            deliveries: queue.traffic.counters.delivered + UInt64(Self.messagesAtOnce),
            deadline: now + Self.promiseTime)
    }

    /// Continues a request of `perform` when waiting consumers have their messages, and the limits are applied.
    func afterServing<Value>(
        _ queue: LeaderQueue, _ answer: @escaping QueueAnswer<Value>,
        _ body: @escaping (QueueManager) throws(QueueError) -> Void
    ) throws(QueueError) {
        let hasTakers = queue.consumers.count > 0 || queue.mayExpire || queue.settings.hasLengthLimit
        guard hasTakers && !queue.dispatch.ready.isEmpty || !queue.returning.isEmpty else { return try body(self) }
        let operation = LeaderQueue.Operation(patience: patience(for: queue)) { [unowned self, unowned queue] refusal in
            if let refusal { return answer(.failure(refusal)) }
            let missing = QueueError(missing: "queue", queue.name)
            // Another client has begun to delete the queue meanwhile.
            guard !changing.contains(queue.name) else {
                return perform(on: [queue.name], answer) { _ throws(QueueError) in throw missing }
            }
            run(body, answer)
        }
        queue.operations.append(operation)
        markDue(queue)
    }

    /// Number of messages that the queue's consumers are waiting for, but at most `wanted`. It is 0 if the consumers
    /// are behind: some ready message is not promised to them.
    func credit(of queue: LeaderQueue, upTo wanted: Int64, ignoring arrived: Int64 = 0) -> Int64 {
        guard queue.consumers.count > 0, queue.dispatch.ready.count - arrived <= queue.promised.count else { return 0 }
        var steps = 0
        defer { work.charge(steps) }
        return queue.consumers.credit(upTo: wanted, steps: &steps)
    }

    /// Promises the messages that have just become ready, from `start` on, to consumers that are waiting for them. So
    /// the time of the commit counts neither against a time to live nor against a length limit.
    func promise(from start: Int64, in queue: LeaderQueue) {
        let arrived = queue.dispatch.end - start
        guard arrived > 0, queue.mayExpire || queue.settings.hasLengthLimit else { return }
        let ready = queue.dispatch.ready.count
        if queue.settings.hasLengthLimit { queue.awaited = credit(of: queue, upTo: ready, ignoring: ready) }
        let count = credit(of: queue, upTo: queue.promised.count + arrived, ignoring: arrived) - queue.promised.count
        guard count > 0 else { return }
        if queue.promised.isEmpty { queue.promisedUntil = now + Self.promiseTime }
        queue.promised.insert(start..<start + count)
    }

    private enum Head {
        case dropped, stays
        /// The message must be read first.
        case pending
    }

    private struct Visit {
        let queue: LeaderQueue
        let mayDeliver: Bool
        /// Whether a client has wanted a message.
        var hasTaker = false
        /// Whether enough priorities are known for a delivery.
        var isRanked = true
        /// Time by which messages expire, once it was needed. The inner value is nil if too few clocks are known.
        var time: Int64??
    }

    /// Notes the sizes of new messages, if the queue limits them. Returns false if deliveries must wait for that.
    @discardableResult func survey(_ queue: LeaderQueue) -> Bool {
        guard queue.settings.maximumBytes != nil else { return true }
        var count = 0
        while let offset = queue.dispatch.nextToNote {
            // After a change of leader a long queue is read in steps, while deliveries go on.
            let isFarEnough = queue.dispatch.noted.count >= 4 * Self.messagesAtOnce
            if work.isSpent || isFarEnough && count >= Self.messagesAtOnce {
                markDue(queue)
                return isFarEnough
            }
            count += 1
            switch lookUp(offset, in: queue) {
            case .pending: return isFarEnough
            case .gap(let offsets): skip(offsets, of: queue)
            case .message(let stored): queue.dispatch.note(queue.summary(of: stored))
            }
        }
        return true
    }

    /// Does the next thing at the head of the queue. Returns false if there is nothing to do now.
    ///
    /// Consumers with room go first, then the limits, then all other clients. That is the order in which they would
    /// act if a message were ready at the moment of its publish, and not one commit later.
    private func advance(_ visit: inout Visit) -> Bool {
        let queue = visit.queue
        if case .redrive(let redrive) = queue.requests.first { return advance(redrive, of: queue) }
        let isOverdue = queue.hasOverdueClient(now: now)
        var steps = 0
        let member = isOverdue || queue.dispatch.ready.isEmpty ? nil : queue.consumers.next(steps: &steps)
        work.charge(steps)
        if member == nil || queue.awaited == 0 && queue.isOverflowing {
            let head = dropHead(&visit)
            guard head == .stays else { return head == .dropped }
        }
        if let member { return offer(to: member.options, &visit) { deliver($0, to: member, $1) } }
        guard isOverdue || queue.promised.isEmpty else { return false }
        if let operation = queue.operations.popFirst() {
            operation.run(nil)
            return true
        }
        guard case .get(let options, _, let answer) = queue.requests.first else { return false }
        guard !queue.dispatch.ready.isEmpty else {
            queue.requests.removeFirst()
            answer(.success(nil))
            return true
        }
        return offer(to: options, &visit) { stored, _ in
            queue.requests.removeFirst()
            let delivery = handOut(stored, of: queue, acknowledges: options.acknowledges)
            answer(.success((delivery, queue.counts.ready)))
            return true
        }
    }

    /// Passes the next message to `give`, or removes it if the client must not get it. Returns false if it must wait.
    private func offer(to taker: ConsumerOptions, _ visit: inout Visit, give: (StoredMessage, Visit) -> Bool) -> Bool {
        let queue = visit.queue
        guard visit.isRanked, let offset = queue.dispatch.next else { return false }
        visit.hasTaker = true
        switch lookUp(offset, in: queue) {
        case .pending: return false
        case .gap(let offsets): skip(offsets, of: queue)
        case .message(let stored):
            guard confirmNext(stored, of: queue) else { return true }
            let isPromised = !queue.promised.isEmpty && queue.promised.contains(offset)
            if !isPromised, hasPassed(queue.expiry(of: stored), &visit) {
                takeDead(stored, of: queue, .expired)
            } else if stored.isUnreadable || stored.message.properties.count > taker.maximumPropertyBytes {
                takeDead(stored, of: queue, .undeliverable)
            } else {
                return queue.dispatch.mayGive(offset) && give(stored, visit)
            }
        }
        return true
    }

    private func deliver(_ stored: StoredMessage, to member: ConsumerRing.Member, _ visit: Visit) -> Bool {
        let queue = visit.queue
        guard visit.mayDeliver else {
            awaitRound(queue)
            return false
        }
        queue.consumers.advance(after: member)
        member.consumer?.deliver(handOut(stored, of: queue, acknowledges: member.options.acknowledges))
        return true
    }

    private func awaitRound(_ queue: LeaderQueue) {
        guard !queue.isHungry else { return }
        queue.isHungry = true
        agenda.hungry.append(queue)
    }

    /// Removes the oldest message if it has expired or exceeds a length limit.
    private func dropHead(_ visit: inout Visit) -> Head {
        let queue = visit.queue
        if !queue.promised.isEmpty {
            guard now >= queue.promisedUntil || credit(of: queue, upTo: 1, ignoring: queue.dispatch.ready.count) == 0
            else {
                schedule(queue, afterMilliseconds: (queue.promisedUntil - now).wholeMilliseconds)
                return .stays
            }
            queue.promised = OffsetRanges()
        }
        queue.awaited = 0
        let isOver = queue.isOverflowing
        guard isOver || queue.mayExpire, let offset = queue.dispatch.ready.first else { return .stays }
        if !isOver, let head = queue.head, head.offset == offset, !hasPassed(head.expiry, &visit) { return .stays }
        switch lookUp(offset, in: queue) {
        case .pending: return .pending
        case .gap(let offsets): skip(offsets, of: queue)
        case .message(let stored):
            let expiry = queue.expiry(of: stored)
            queue.head = (offset, expiry)
            let isExpired = hasPassed(expiry, &visit)
            guard isExpired || isOver else { return .stays }
            takeDead(stored, of: queue, isExpired ? .expired : .maximumLength)
        }
        return .dropped
    }

    /// Whether a message has expired. If not, the queue is looked at again by then. The clocks of a majority decide.
    /// But a fast clock may have made the timestamp, or too few clocks may be right. So a message also expires when
    /// this leader has seen it wait for its whole lifetime.
    private func hasPassed(_ expiry: LeaderQueue.Expiry?, _ visit: inout Visit) -> Bool {
        guard let expiry else { return false }
        let (queue, time) = (visit.queue, visit.time ?? replica.clusterClock.agreedMilliseconds)
        visit.time = .some(time)
        if expiry.offset >= queue.witnessed.end { queue.witnessed = (queue.dispatch.end, now) }
        let age = max((now - queue.witnessed.at).wholeMilliseconds, time.map { $0 - expiry.timestamp } ?? 0)
        if age >= expiry.lifetime { return !isExpiryHeld(queue) }
        schedule(queue, afterMilliseconds: time == nil ? Int64(Self.retryMilliseconds) : expiry.lifetime - age)
        return false
    }

    /// Takes a ready message to make it a dead letter.
    private func takeDead(_ stored: StoredMessage, of queue: LeaderQueue, _ reason: DeadLetterReason) {
        let summary = queue.summary(of: stored)
        queue.dispatch.take(summary)
        queue.promised.remove(stored.offset)
        kill(summary, of: queue, reason)
        moveDeadLetters(of: queue)
    }

    /// Settles offsets that have no message.
    func skip(_ offsets: Range<Int64>, of queue: LeaderQueue) {
        queue.dispatch.take(gap: offsets)
        queue.promised.remove(offsets)
        remove(offsets, from: queue)
    }
}
