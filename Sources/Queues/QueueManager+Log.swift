import HoldfastBroker
import HoldfastNode

/// Writes to the log. All that clients do in one turn of the event loop becomes one `deliver` entry, unless it is
/// large.
extension QueueManager: CommitWaiter {
    /// Ticket of a proposal that is not in `commits`.
    static let unwatchedTicket: UInt64 = 1

    /// Size of the messages that are accepted and not in the log yet, in bytes.
    package var openBytes: Int { open.byteCount + commits.unproposedBytes }

    /// Calls `done` when all that the desk has got so far is committed, and a majority has confirmed this leader since
    /// the call. Calls come in order, at the end of a turn. `done` gets false if leadership has ended instead.
    package func whenStored(_ done: @escaping (Bool) -> Void) {
        guard isOpen else { return done(false) }
        commits.wait(includingOpenEntry: !open.isEmpty, done)
    }

    /// Runs a client's request after `whenStored`, and when no command is creating or deleting one of `names`. So the
    /// request sees all earlier ones. `body` answers by itself, unless it throws.
    func perform<Value>(
        on names: [QueueName], _ answer: @escaping QueueAnswer<Value>,
        _ body: @escaping (QueueManager) throws(QueueError) -> Void
    ) {
        whenStored { [self] _ in
            guard isOpen else { return answer(.failure(.notLeading)) }
            if names.contains(where: changing.contains) { return perform(on: names, answer, body) }
            run(body, answer)
        }
    }

    func run<Value>(_ body: (QueueManager) throws(QueueError) -> Void, _ answer: QueueAnswer<Value>) {
        work.charge(Steps.request)
        do throws(QueueError) {
            try body(self)
        } catch {
            answer(.failure(error))
        }
    }

    /// Proposes a command after the open entry. Other requests for `name` wait until it is applied.
    func propose(_ command: Command, changing name: QueueName? = nil, _ answer: @escaping QueueAnswer<Void>) {
        guard isOpen else { return answer(.failure(.notLeading)) }
        closeEntry()
        work.charge(Steps.command)
        if let name { changing.insert(name) }
        let done = { [self] (result: ApplyResult?) in
            if let name { changing.remove(name) }
            guard isOpen else { return answer(.failure(.notLeading)) }
            if case .refused(let error) = result { answer(.failure(QueueError(error))) } else { answer(.success(())) }
        }
        commits.add(.command(command, done))
    }

    /// Makes sure that `bytes` more fit into the open entry. Call it before changes that must be in one entry.
    func makeRoom(for bytes: Int) {
        guard open.byteCount + bytes > replica.settings.maximumEntryBytes else { return }
        closeEntry()
    }

    private func closeEntry() {
        if open.isEmpty { return }
        let (batches, steps) = open.finish()
        commits.add(.delivery(open, batches, steps))
        open = PendingQueueUpdate()
    }

    /// Proposes all closed entries. The open one goes too, unless it has only acknowledgements and can wait for more.
    func propose(isLast: Bool = false) {
        if isLast || open.isUrgent || commits.isIdle || commits.awaitsOpenEntry { closeEntry() }
        while isOpen, !commits.unproposed.isEmpty, leader.acceptsProposals {
            switch commits.takeUnproposed() {
            case .delivery(let delivery, let batches, let steps):
                let result = leader.updateQueues(batches, steps, waiter: self)
                guard case .appended = result else { fatalError("QueueManager: \(result) in term \(leader.term)") }
                for part in delivery.parts where part.queue.hasPriorities { rememberPriority(of: part) }
            case .command(let command, _):
                let outcome = leader.propose(command, waiter: self, ticket: 0)
                guard case .appended = outcome else { fatalError("QueueManager: \(outcome) for \(command)") }
            }
        }
        guard isOpen, let round = commits.beginBarrier(forDeliveries: !agenda.hungry.isEmpty) else { return }
        leader.readBarrier { [self] in if isOpen { commits.endBarrier(round, hasSucceeded: $0) } }
    }

    package func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        guard isOpen, ticket != Self.unwatchedTicket, case .applied(let result) = outcome,
            case .delivery(let delivery, _, _) = commits.onApplied(result)
        else { return }
        for part in delivery.parts {
            let queue = part.queue
            queue.arriving = (queue.arriving.count - part.added.count, queue.arriving.bytes - part.added.bytes)
            let left = (count: queue.fleeting.count - part.added.count, bytes: queue.fleeting.bytes - part.added.bytes)
            queue.fleeting = left.count > 0 ? left : (0, 0)
            guard !part.moved.isEmpty, let settled = replica.broker.queue(ofTopic: part.step.queue)?.settled,
                let start = replica.broker.partition(PartitionKey(queue: part.step.queue))?.logStartOffset
            else { continue }
            // A message whose targets were deleted meanwhile is not settled. It is routed again.
            for (message, reason) in part.moved {
                guard message.offset >= start && !settled.contains(message.offset) else {
                    queue.dispatch.onSettled(message.offset..<message.offset + 1)
                    continue
                }
                guard let reason else {
                    queue.dispatch.putBack(message)
                    continue
                }
                queue.backlog(for: reason).append(message.offset, bytes: Int(message.size), reason)
            }
        }
    }

    func answerWaits() {
        while isOpen, !work.isSpent, let answer = commits.takeAnswer() {
            work.charge(Steps.message)
            answer()
        }
    }

    // MARK: Steps

    /// Removes messages from their queue for good.
    func remove(_ offsets: Range<Int64>, from queue: LeaderQueue) {
        if let failing = queue.failing, offsets.contains(failing) { queue.failing = nil }
        queue.dispatch.onSettled(offsets)
        guard queue.owner == nil else {
            var bytes = 0
            for offset in offsets { bytes += queue.reader.own.removeValue(forKey: offset)?.memoryBytes ?? 0 }
            work.charge(offsets.count)
            while queue.reader.ownStart < queue.dispatch.end, queue.reader.own[queue.reader.ownStart] == nil {
                queue.reader.ownStart += 1
            }
            return exclusive.charge(-bytes, to: queue)
        }
        let place = open.place(of: queue)
        let isNewRange = !open.parts[place].step.settled.contains(offsets.lowerBound - 1)
        if isNewRange { open.byteCount += PendingQueueUpdate.settleBytes }
        open.parts[place].step.settled.insert(offsets)
    }

    func add(_ mark: QueueState.Marks, to queue: LeaderQueue) {
        guard !queue.marks.contains(mark) else { return }
        queue.marks.insert(mark)
        guard queue.owner == nil else { return }
        let place = open.place(of: queue)
        open.parts[place].step.marks.insert(mark)
    }

    /// Raises `QueueState.deliveredLimit` before deliveries reach it.
    func reserveDeliveries(of queue: LeaderQueue) {
        guard queue.owner == nil, let limit = queue.dispatch.raise(now: now) else { return }
        let place = open.place(of: queue)
        open.parts[place].step.deliveredLimit = limit
        open.isUrgent = true
    }
}
