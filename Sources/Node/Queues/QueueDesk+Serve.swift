import Broker

/// Work on one queue: expiry, length limits and deliveries.
extension QueueDesk {
    /// Most messages of one queue that each kind of work handles at a time, so that other clients get their turn.
    static let messagesAtOnce = 4_096
    /// Time for which a message with a lifetime of 0 can still reach a waiting consumer, in milliseconds. It must be
    /// committed first.
    private static let immediateMilliseconds: Int64 = 1_000

    /// With `mayDeliver`, a majority has just confirmed that this node leads.
    func serve(_ queue: LiveQueue, mayDeliver: Bool) {
        refresh(queue)
        moveDying(of: queue)
        var visit = Visit(queue: queue, mayDeliver: mayDeliver)
        var steps = 0
        let isSurveyed = survey(queue)
        while isSurveyed, advance(&visit), !queue.isGone {
            steps += 1
            if steps < Self.messagesAtOnce { continue }
            schedule(queue, afterMilliseconds: 0)
            // A round is over sooner than a tick, but with one voter it would not end this turn.
            if replica.raft.membership.voters.count > 1 { awaitRound(queue) }
            break
        }
        guard isOpen, !queue.isGone else { return }
        moveDying(of: queue)
        if visit.hasTaker { reserveDeliveries(of: queue) }
        if queue.dispatch.ready.isEmpty, queue.dying.isEmpty { dropWindows(of: queue) }
        deleteIfUnused(queue)
    }

    private struct Visit {
        let queue: LiveQueue
        let mayDeliver: Bool
        /// Whether a client has wanted a message.
        var hasTaker = false
        /// Time by which messages expire, once it was needed. The inner value is nil if too few clocks are known.
        var time: Int64??
    }

    /// Notes size and priority of new messages, if the queue needs them. Returns false if deliveries must wait for
    /// that.
    @discardableResult func survey(_ queue: LiveQueue) -> Bool {
        let needsAll = queue.settings.maximumBytes != nil
        guard needsAll || queue.settings.maximumPriority > 0 else { return true }
        var steps = 0
        while let offset = queue.dispatch.nextToNote, needsAll || queue.dispatch.noted.count < Dispatch.lookAhead {
            // After a change of leader a long queue is read in steps, while deliveries go on.
            let isFarEnough = queue.dispatch.noted.count >= Dispatch.lookAhead
            if isFarEnough, steps >= Self.messagesAtOnce {
                schedule(queue, afterMilliseconds: 0)
                return true
            }
            steps += 1
            switch lookUp(offset, in: queue) {
            case .pending: return isFarEnough
            case .gap(let offsets): skip(offsets, of: queue)
            case .message(let stored): queue.dispatch.note(queue.summary(of: stored))
            }
        }
        return true
    }

    /// Does the next thing at the head of the queue. Returns false if there is nothing to do now.
    private func advance(_ visit: inout Visit) -> Bool {
        let queue = visit.queue
        let member = queue.dispatch.ready.isEmpty ? nil : queue.consumers.next()
        var hasTaker = member != nil
        switch queue.requests.first {
        case .get: hasTaker = true
        case .redrive(let redrive): return advance(redrive, of: queue)
        case .count, nil: break
        }
        guard hasTaker, let offset = queue.dispatch.next else { return dropHead(&visit) || answerRequest(of: queue) }
        visit.hasTaker = true
        switch lookUp(offset, in: queue) {
        case .pending: return false
        case .gap(let offsets): skip(offsets, of: queue)
        case .message(let stored):
            var expiry = queue.expiry(of: stored)
            if member != nil, expiry?.lifetime == 0 { expiry?.lifetime = Self.immediateMilliseconds }
            guard hasPassed(expiry, &visit) else { return give(stored, to: member, visit) }
            return takeDead(stored, of: queue, .expired)
        }
        return true
    }

    /// Gives a message to the first request if that is a `get`, otherwise to `member`.
    private func give(_ stored: StoredMessage, to member: ConsumerRing.Member?, _ visit: Visit) -> Bool {
        let queue = visit.queue
        guard queue.dispatch.mayGive(stored.offset) else { return false }
        if case .get(let acknowledges, let answer) = queue.requests.first {
            queue.requests.removeFirst()
            let handout = handOut(stored, of: queue, acknowledges: acknowledges)
            answer(.success((handout, queue.counts.ready)))
            return true
        }
        if answerRequest(of: queue) { return true }
        guard let member, visit.mayDeliver else {
            awaitRound(queue)
            return false
        }
        queue.consumers.advance(after: member)
        member.consumer.give(handOut(stored, of: queue, acknowledges: member.options.acknowledges))
        return true
    }

    private func awaitRound(_ queue: LiveQueue) {
        guard !queue.isHungry else { return }
        queue.isHungry = true
        hungry.append(queue)
    }

    /// Answers the first request, which gets no message. Returns false if there is none, or if it must wait for a read.
    private func answerRequest(of queue: LiveQueue) -> Bool {
        switch queue.requests.first {
        case .count(let answer) where !queue.reader.isReading:
            queue.requests.removeFirst()
            answer(.success(queue.counts))
        case .get(_, let answer):
            queue.requests.removeFirst()
            answer(.success(nil))
        default: return false
        }
        return true
    }

    /// Removes the oldest message if it has expired or exceeds a length limit. Returns false if it stays.
    private func dropHead(_ visit: inout Visit) -> Bool {
        let queue = visit.queue
        let isOver = queue.settings.overflow == .dropHead && queue.exceedsLimit()
        guard let offset = queue.dispatch.ready.first, isOver || queue.mayExpire else { return false }
        if !isOver, let head = queue.head, head.offset == offset, !hasPassed(head.expiry, &visit) { return false }
        switch lookUp(offset, in: queue) {
        case .pending: return false
        case .gap(let offsets): skip(offsets, of: queue)
        case .message(let stored):
            let expiry = queue.expiry(of: stored)
            queue.head = (offset, expiry)
            if hasPassed(expiry, &visit) { return takeDead(stored, of: queue, .expired) }
            return isOver && takeDead(stored, of: queue, .maximumLength)
        }
        return true
    }

    /// Whether a message has expired. If not, the queue is looked at again by then. The clocks of a majority decide.
    /// But a fast clock may have made the timestamp, or too few clocks may be right. So a message also expires when
    /// this leader has seen it wait for its whole lifetime.
    private func hasPassed(_ expiry: LiveQueue.Expiry?, _ visit: inout Visit) -> Bool {
        guard let expiry else { return false }
        let (queue, time) = (visit.queue, visit.time ?? replica.agreedMilliseconds)
        visit.time = .some(time)
        if expiry.offset >= queue.witnessed.end { queue.witnessed = (queue.dispatch.end, now) }
        let age = max(Int64((now - queue.witnessed.at) / 1_000_000), time.map { $0 - expiry.timestamp } ?? 0)
        if age >= expiry.lifetime { return !isExpiryHeld(queue) }
        schedule(queue, afterMilliseconds: time == nil ? Int64(Self.retryMilliseconds) : expiry.lifetime - age)
        return false
    }

    /// Takes a ready message to make it a dead letter. Returns false if too many wait for that already.
    private func takeDead(_ stored: StoredMessage, of queue: LiveQueue, _ reason: DeathReason) -> Bool {
        guard queue.dying.count < Self.messagesAtOnce else { return false }
        queue.dispatch.take(queue.summary(of: stored))
        kill(stored.offset, of: queue, reason)
        moveDying(of: queue)
        return true
    }

    /// Settles offsets that have no message.
    func skip(_ offsets: Range<Int64>, of queue: LiveQueue) {
        queue.dispatch.take(gap: offsets)
        remove(offsets, from: queue)
    }
}
