import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Writes the queues' changes to the log, and replies to clients after the commit. All changes from one turn of the
/// event loop become one `QueueUpdate`, unless they are too large.
final class QueueLog: CommitWaiter {
    /// Ticket for proposals whose outcome is ignored. Such proposals are not tracked in `commits`.
    private static let untrackedTicket: UInt64 = 1

    private let context: QueueContext
    private let scheduler: QueueScheduler
    private let monitor: QueueMonitor
    private var pending = PendingQueueUpdate()
    private var commits = CommitOrder()
    private var isEntryReserved = false
    /// Size of the pending entry if it has only acknowledgements, all since the last tick; otherwise another number.
    private var recentAckBytes: Int = 0
    /// Names of queues and exchanges that a command in the log is about to create or delete.
    private(set) var changing: Set<QueueName> = []

    init(context: QueueContext, scheduler: QueueScheduler, monitor: QueueMonitor) {
        self.context = context
        self.scheduler = scheduler
        self.monitor = monitor
    }

    /// Approximate size of the pending entry, in bytes.
    var pendingBytes: Int { pending.byteCount }
    /// Size of the messages that are accepted and not in the log yet, in bytes.
    var unproposedBytes: Int { pending.byteCount + commits.unproposedBytes }
    /// Whether the disks have space to move another message. A move may use the reserve of low disks, because it
    /// settles the original, and brings the message to the consumers that remove it.
    var hasSpaceForMoves: Bool { context.replica.diskSpace.hasSpaceToDrain(bytes: unproposedBytes) }
    /// Whether a command was applied or leadership was confirmed, and `endTurn` has not handled that yet.
    var hasResults: Bool { commits.hasResults }
    /// Whether there is nothing to propose, no read barrier to begin, and no client to reply to.
    var isIdle: Bool { pending.isEmpty && !commits.hasWork && !scheduler.needsReadBarrier }

    // MARK: Requests

    /// Calls `done` with true when all changes so far are committed, and a majority has confirmed this leader since the
    /// call. `done` gets false if leadership ends first. Callbacks run in order, at the end of a turn of the event
    /// loop.
    func whenStored(_ done: @escaping (Bool) -> Void) {
        guard context.isOpen else { return done(false) }
        commits.wait(includingPendingEntry: !pending.isEmpty, done)
    }

    /// Like `whenStored`, but waits for a commit only if `client` has uncommitted changes other than settlements, or if
    /// `needsCommit` says so. The operator, client 0, has no session, and always waits.
    func whenStored(for client: QueueClient, or needsCommit: @escaping () -> Bool, _ done: @escaping (Bool) -> Void) {
        guard context.isOpen, client != 0, !pending.changesSession(of: client), !commits.hasChanges(of: client),
            !needsCommit()
        else { return whenStored(done) }
        // A message that the client has just rejected enters its dead-letter queue only at the end of this turn.
        commits.waitForBarrier { [self] in context.isOpen && needsCommit() ? whenStored(done) : done($0) }
    }

    /// Runs a request after `whenStored(for:or:)`, once no command is creating or deleting one of `names`. So the
    /// request sees the effects of its client's earlier operations, and of all acknowledged ones. `body` must call
    /// `reply` or throw. It does not run if `permit` throws.
    func perform<Value>(
        on names: [QueueName], for client: QueueClient = 0, needsCommit: @escaping () -> Bool = { false },
        permit: RequestPermit? = nil, _ reply: @escaping QueueReply<Value>,
        _ body: @escaping () throws(QueueError) -> Void
    ) {
        whenStored(for: client, or: needsCommit) { [self] _ in
            guard context.isOpen else { return reply(.failure(.notLeading)) }
            if names.contains(where: changing.contains) { return perform(on: names, permit: permit, reply, body) }
            do throws(QueueError) { try permit?() } catch { return reply(.failure(error)) }
            run(body, reply)
        }
    }

    /// Runs a client's request now. `reply` gets the error if `body` throws.
    func run<Value>(_ body: () throws(QueueError) -> Void, _ reply: QueueReply<Value>) {
        context.charge(Steps.request)
        do throws(QueueError) {
            try body()
        } catch {
            reply(.failure(error))
        }
    }

    /// Proposes a command after the pending entry. Other requests for `name` wait until it is applied. If the
    /// quota table has no room for the command, `reply` is called at once.
    func propose(
        _ command: Command, by author: Principal = .anonymous, changing name: QueueName? = nil,
        _ reply: @escaping QueueReply<Void>
    ) {
        guard context.isOpen else { return reply(.failure(.notLeading)) }
        let claims: [Reservation]
        do { claims = try context.quotas.reserve(for: command, by: author) } catch {
            return reply(.failure(.broker(error)))
        }
        sealEntry()
        context.charge(Steps.command)
        if let name { changing.insert(name) }
        let done = { [self] (result: ApplyResult?) in
            for claim in claims { claim.release() }
            if let name { changing.remove(name) }
            guard context.isOpen else { return reply(.failure(.notLeading)) }
            if case .refused(let error) = result { reply(.failure(.broker(error))) } else { reply(.success(())) }
        }
        commits.add(.command(command, author, done))
    }

    /// Proposes a command before the pending entry, and ignores its result. Returns false if the leader refuses it.
    func proposeAtOnce(_ command: Command) -> Bool {
        if case .appended = context.leader.propose(command, waiter: self, ticket: Self.untrackedTicket) { return true }
        return false
    }

    // MARK: The pending entry

    /// Makes sure that `bytes` more fit into the pending entry. Call it before changes that must be in one entry.
    func ensureCapacity(for bytes: Int) {
        if pending.byteCount + bytes > context.settings.maximumEntryBytes, !isEntryReserved { sealEntry() }
    }

    /// Puts the changes that `body` makes into one entry, without any others.
    func inOwnEntry(_ body: () -> Void) {
        sealEntry()
        isEntryReserved = true
        body()
        isEntryReserved = false
        sealEntry()
    }

    /// Adds a copy of a message. `time` is called only for an entry's first message; later messages share its
    /// timestamp.
    func append(
        _ publication: Publication, headers: [RecordHeader], id: NewID?, to queue: LeaderQueue, time: () -> Int64
    ) {
        let timestamp = pending.timestamp ?? time()
        if let id { context.leader.reserve(id) }
        pending.append(publication, headers: headers, id: id, timestamp: timestamp, to: queue)
        queue.uncommitted.add(bytes: publication.message.body.count)
    }

    /// Adds a message to several queues, which share one copy if that is cheaper.
    func append(
        _ publication: Publication, headers: [RecordHeader], to targets: [PendingQueueUpdate.Target], time: () -> Int64
    ) {
        let timestamp = pending.timestamp ?? time()
        for (queue, id) in targets {
            if let id { context.leader.reserve(id) }
            queue.uncommitted.add(bytes: publication.message.body.count)
        }
        pending.append(publication, headers: headers, timestamp: timestamp, to: targets)
    }

    /// Adds a record for an internal queue, or for a partition of an ordinary topic.
    func append(_ record: Record, id: NewID?, to key: PartitionKey) {
        if let id { context.leader.reserve(id) }
        let limit = min(PartitionIndex.mergedBytes, context.broker.settings(ofTopic: key.topic).maximumMessageBytes)
        pending.append(record, id: id, to: key, batchLimit: limit)
    }

    /// Counts a duplicate. It forces an entry, so that `whenStored` also waits for its original.
    func addDuplicate(in topic: UInt32) {
        context.leader.countDuplicate(in: topic)
        pending.addDuplicate()
    }

    func add(_ change: SessionChange) { pending.add(change) }

    /// Records that an operation takes effect with the pending entry. Nothing may seal the entry between the effect and
    /// this call. Does nothing for the operator, whose operations have no id.
    func record(_ operation: OperationID?, _ outcome: OperationOutcome.Kind?) {
        if let operation { pending.record(operation, outcome) }
    }

    /// Changes the state of an internal queue, or of a group's dead-letter topic.
    func update(internal key: PartitionKey, _ change: (inout QueueUpdate.Step) -> Void) {
        pending.update(internal: key.topic, change)
    }

    /// Changes the position of a subscription.
    func update(_ partition: SubscribedPartition, _ change: (inout SubscriptionStep) -> Void) {
        pending.update(partition, change)
    }

    /// Logs the number of a message's failed deliveries for the next leader, unless the attempt tables are full.
    func save(failures: Int32, of offset: Int64, in queue: LeaderQueue) {
        guard context.broker.attemptCount < context.environment.maximumAttemptRanges else { return }
        pending.save(Attempt(offset..<offset + 1, count: UInt32(clamping: failures)), of: queue)
    }

    /// Settles messages: removes them from their queue permanently.
    func settle(_ offsets: Range<Int64>, in queue: LeaderQueue) {
        queue.alarm.onRemoved(offsets)
        queue.messages.onSettled(offsets)
        pending.settle(offsets, in: queue)
    }

    /// Settles messages that a client has consumed. No sync begins for that alone before the next tick, because a
    /// following publish would have to wait for it.
    func acknowledge(_ offsets: Range<Int64>, in queue: LeaderQueue, isAutomatic: Bool) {
        let hasOnlyAcks = pending.byteCount == recentAckBytes
        settle(offsets, in: queue)
        if isAutomatic { count(in: queue) { $0.autoAcked += Int64(offsets.count) } }
        if hasOnlyAcks { recentAckBytes = pending.byteCount }
    }

    func settle(_ offset: Int64, in queue: LeaderQueue) { settle(offset..<offset + 1, in: queue) }

    /// Changes the counts that the pending entry adds to a queue's losses. This never seals the entry.
    func count(in queue: LeaderQueue, _ change: (inout QueueLosses) -> Void) { pending.count(in: queue, change) }

    /// Counts dropped messages. Call it for the entry that settles them.
    func countDrop(_ reason: DropReason, in queue: LeaderQueue, count: Int64 = 1) {
        if monitor.isRoutine(reason, in: queue) { return }
        monitor.onDropped(reason, in: queue, count: count)
        pending.count(in: queue) { $0.drop(count, reason) }
    }

    /// Counts a message that has reached no queue. `message` is nil if it was not read, and `publisher` is nil if the
    /// message was delayed.
    func countUnroutable(_ message: QueueMessage?, at exchange: QueueName, from publisher: UnroutableDrops.Publisher?) {
        guard context.isOpen else { return }
        monitor.onUnroutable(message, at: exchange, from: publisher)
        pending.countDropOutsideQueues(.unroutable)
    }

    /// Prepares the deletion of a queue, which the caller proposes next.
    func onDeleting(_ queue: LeaderQueue, hasExpired: Bool) {
        monitor.onDeleting(queue)
        if hasExpired { pending.add(.hasExpired, to: queue) }
    }

    /// Counts a message that was dropped outside of any queue, for another reason than its route.
    func countDrop(_ reason: DropReason, at exchange: QueueName) {
        guard context.isOpen else { return }
        monitor.onDropped(reason, at: exchange)
        pending.countDropOutsideQueues(reason)
    }

    /// Settles ready offsets that have no message.
    func skip(_ offsets: Range<Int64>, in queue: LeaderQueue) {
        queue.messages.take(gap: offsets)
        queue.assigned.offsets.remove(offsets)
        settle(offsets, in: queue)
    }

    /// Settles a message, on condition that one of the topics `targets` accepts its copy. If none
    /// does, the message is dead-lettered again for `reason`, or becomes ready again if `reason` is nil.
    func settle(
        moved message: ReadyMessages.Summary, in queue: LeaderQueue, to targets: [UInt32], _ reason: DeadLetterReason?
    ) {
        pending.move(message, of: queue, to: targets, reason)
    }

    /// Makes the message that was last added to the queue one of its `SpareMessages`.
    func markLastAsSpare(bytes: Int, in queue: LeaderQueue) { pending.markLastAsSpare(bytes: bytes, in: queue) }

    func add(_ mark: QueueState.Marks, to queue: LeaderQueue) {
        guard !queue.marks.contains(mark) else { return }
        queue.marks.insert(mark)
        pending.add(mark, to: queue)
    }

    /// Records which queues get a part of an AMQP transaction with the pending entry.
    func markTransaction(in queues: [LeaderQueue], delayQueues: [PartitionKey]) {
        for queue in queues { pending.add(.storesAMQPTransaction, to: queue) }
        for key in delayQueues { update(internal: key) { $0.marks.insert(.storesAMQPTransaction) } }
    }

    func setRedeclared(_ isRedeclared: Bool, of queue: LeaderQueue) {
        guard queue.marks.contains(.isRedeclared) != isRedeclared else { return }
        queue.marks.formSymmetricDifference(.isRedeclared)
        pending.setRedeclared(isRedeclared, of: queue)
    }

    /// Raises `QueueState.deliveredLimit` before deliveries reach it.
    func raiseDeliveredLimit(of queue: LeaderQueue) {
        guard let limit = queue.messages.raiseDeliveredLimit(now: context.now) else { return }
        pending.setDeliveredLimit(limit, of: queue)
    }

    func save(_ index: PriorityIndex, of queue: LeaderQueue) {
        ensureCapacity(for: index.byteCount)
        pending.save(index, of: queue)
    }

    /// Logs `LeaderQueue.timing`. This never seals the pending entry, so it may happen in the middle of a publish.
    func saveTiming(of queue: LeaderQueue) { pending.saveTiming(of: queue) }

    private func sealEntry() {
        if pending.isEmpty { return }
        recentAckBytes = 0
        let (batches, steps) = pending.finish()
        commits.add(.update(pending, batches, steps))
        pending = PendingQueueUpdate(expectedBytes: batches.first?.bytes.count ?? 0)
    }

    // MARK: Proposing and committing

    /// Proposes all sealed entries, and begins a read barrier if one is needed. The pending entry is proposed, too,
    /// unless it has only acknowledgements and can wait for more. With `flushes`, it is proposed in any case.
    func proposeEntries(flushes: Bool = false) {
        let isDue = commits.isIdle && pending.byteCount != recentAckBytes
        if flushes || pending.isUrgent || isDue || commits.awaitsPendingEntry { sealEntry() }
        let leader = context.leader
        while context.isOpen, !commits.unproposed.isEmpty, leader.acceptsProposals {
            switch commits.takeUnproposed() {
            case .update(let update, let batches, let steps):
                let result = leader.updateQueues(
                    batches, steps, sessions: update.sessions, subscriptions: update.subscriptions, waiter: self)
                guard case .appended = result else { fatalError("QueueLog: \(result) in term \(leader.term)") }
                for part in update.parts where part.queue.hasPriorities { rememberPriority(of: part) }
            case .command(let command, let author, _):
                leader.onClientCommand()
                let outcome = leader.propose(command, by: author, isReserved: true, waiter: self, ticket: 0)
                guard case .appended = outcome else { fatalError("QueueLog: \(outcome) for \(command)") }
            }
        }
        guard context.isOpen, let barrier = commits.beginBarrier(forDeliveries: scheduler.needsReadBarrier) else {
            return
        }
        leader.readBarrier { [self] in if context.isOpen { commits.endBarrier(barrier, hasSucceeded: $0) } }
    }

    /// Tells the scanner the priority of newly proposed messages if they all have the same, so it need not read them.
    private func rememberPriority(of part: PendingQueueUpdate.Part) {
        guard let priority = part.priority, let end = context.proposedEndOffset(of: part.queue.key) else { return }
        part.queue.priorityScan.remember(priority, of: part.added, endingAt: end)
    }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        guard context.isOpen, ticket != Self.untrackedTicket, case .applied(let result) = outcome,
            case .update(let update, _, _) = commits.onApplied(result)
        else { return }
        for part in update.parts {
            let queue = part.queue
            queue.uncommitted = queue.uncommitted - part.added
            if queue.settings.maximumBytes != nil, part.added.count > 0 {
                let (start, bytes) = queue.unmeasured ?? (queue.messages.end, 0)
                queue.unmeasured = (start, bytes + part.added.bytes)
            }
            let left = queue.expiringAtOnce - part.added
            queue.expiringAtOnce = left.count > 0 ? left : MessageVolume()
            if !part.moved.isEmpty { finishMoves(of: part) }
        }
    }

    /// Completes the moves of an applied entry. A message whose targets were all deleted meanwhile is not settled: it
    /// goes back to its dead-letter backlog, or becomes ready again.
    private func finishMoves(of part: PendingQueueUpdate.Part) {
        guard let settled = context.broker.queue(ofTopic: part.step.queue)?.settled,
            let start = context.broker.partition(PartitionKey(queue: part.step.queue))?.logStartOffset
        else { return }
        for (message, reason) in part.moved {
            if message.offset < start || settled.contains(message.offset) {
                part.queue.messages.onSettled(message.offset..<message.offset + 1)
            } else if let reason {
                part.queue.backlog(for: reason).append(message.offset, bytes: Int(message.size), reason)
            } else {
                part.queue.messages.requeue(message)
            }
        }
    }

    /// Replies to the clients whose entries are committed, as far as the work budget allows.
    func replyToClients() {
        while context.isOpen, !context.isBudgetSpent, let reply = commits.takeReply() {
            context.charge(Steps.message)
            reply(true)
        }
    }

    /// Whether a majority has confirmed this leader since the last call.
    func takeConfirmation() -> Bool { commits.takeConfirmation() }

    func tick() {
        recentAckBytes = 0
        commits.allowBarrier()
    }

    /// Forgets all entries. Returns the waiting clients, to which the caller replies with `CommitOrder.end`.
    func close() -> CommitOrder {
        defer {
            pending = PendingQueueUpdate()
            commits = CommitOrder()
        }
        return commits
    }

    /// Describes the first broken invariant of a queue's entries; nil if all hold.
    func checkInvariants(of queue: LeaderQueue) -> String? {
        guard queue.pendingPart == pending.parts.firstIndex(where: { $0.queue === queue }) else {
            return "has the wrong index of its part in the pending entry"
        }
        var left = queue.uncommitted
        for update in [pending] + commits.updates {
            for part in update.parts where part.queue === queue { left = left - part.added }
        }
        return left == MessageVolume() ? nil : "counts \(left.count) uncommitted messages that no entry has"
    }
}
