import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Moves delayed messages from one delay queue to the next, and at last to their targets. All messages of a queue have
/// the same wait, so only the oldest one of each queue needs attention. Owners take turns, and so do the queues of
/// one owner.
final class DelayScheduler {
    private final class Owner {
        /// Queues that may have messages, in the order of their turns.
        var queues = Deque<DelayQueue>()
        /// Whether the owner is in `turns`, or is being served.
        var isListed = false
    }

    private final class DelayQueue {
        let messages: InternalQueue
        /// Longest time that a message stays in this queue, in milliseconds.
        let wait: Int64
        let reader: InternalReader
        let owner: Principal
        /// Whether the queue is in its owner's list, or is being served.
        var isListed = false
        /// The queue's part of `cachedBytes`.
        var cachedBytes = 0
        /// The oldest message as last read. This saves reading it again in each tick.
        var head: (offset: Int64, timestamp: Int64, event: PendingEnvelope.Event)?
        /// All messages below the offset `end` were already in the queue at the time `at`.
        var observed: (end: Int64, at: Instant) = (0, .zero)
        /// Time before which a failed read is not retried.
        var retryAt = Instant.zero
        /// Remaining offsets and start time of the current *sweep*: a pass over the queue that retries postponed
        /// messages before their backoff is over. Nil between sweeps.
        var sweep: (offsets: Range<Int64>, since: Instant)?
        /// Whether a `Obstacle` has gone, such as an exceeded disk quota. The sweep starts at least 250 ms
        /// later, so that the entry of the last postponed message can be applied first.
        var needsSweep = false
        /// Earliest time for the next sweep.
        var nextSweepAt = Instant.zero
        /// Offset below which the messages may have been postponed by an earlier leader; 0 once they are swept.
        var inheritedEnd: Int64

        init(_ messages: InternalQueue, wait: Int64, _ reader: InternalReader, of owner: Principal) {
            self.messages = messages
            self.wait = wait
            self.reader = reader
            self.owner = owner
            inheritedEnd = messages.end
        }
    }

    private static let maximumReads = 16
    private static let maximumReadsOfOwner = 4
    /// Memory for the records that all delay queues have read ahead, in bytes.
    private static let readAheadBytes = 16 << 20
    /// Minimum and maximum time between two sweeps of a queue.
    private static let sweepPause = Duration.milliseconds(250)...Duration.seconds(60)

    private let context: QueueContext
    private let mover: PendingMover
    private var queues: [DelayQueue] = []
    private var queueOfTopic: [UInt32: DelayQueue] = [:]
    private var owners: [Principal: Owner] = [:]
    /// Number of the broker's internal queues that were looked at.
    private var knownCount = 0
    /// Owners that may have messages, in the order of their turns.
    private var turns = Deque<Owner>()
    /// Queues whose read may be under way.
    private var reading: [DelayQueue] = []
    private var cachedBytes = 0
    /// Whether a message may have become due, or a read has ended.
    var isDue = false

    init(context: QueueContext, mover: PendingMover) {
        self.context = context
        self.mover = mover
    }

    func close() {
        queues = []
        queueOfTopic = [:]
        owners = [:]
        turns = []
        reading = []
    }

    func onApplied(_ changes: BrokerChanges) {
        guard !queues.isEmpty else { return }
        for topic in changes.changedTopics { queueOfTopic[topic].map(list) }
    }

    /// The messages of each delay queue that `serve` has seen.
    var messages: [InternalQueue] { queues.map(\.messages) }

    /// Moves the messages that are due, as far as the work budget and the log allow.
    func serve() {
        isDue = false
        loadNewQueues()
        guard !turns.isEmpty, mover.hasSpace else { return }
        mover.beginWork()
        let time = context.agreedMilliseconds
        for _ in 0..<turns.count {
            guard mover.mayContinue, let owner = turns.popFirst() else { break }
            for _ in 0..<owner.queues.count {
                guard mover.mayContinue, let queue = owner.queues.popFirst() else { break }
                serve(queue, time: time)
                queue.isListed = !queue.messages.ready.isEmpty || queue.reader.isReading
                if queue.isListed { owner.queues.append(queue) }
            }
            owner.isListed = !owner.queues.isEmpty
            if owner.isListed { turns.append(owner) }
        }
        if !mover.mayContinue { isDue = true }
    }

    private func serve(_ queue: DelayQueue, time: Int64) {
        queue.messages.refresh(context.broker)
        while mover.mayContinue, mover.hasSpace, advance(queue, time: time) || sweep(queue) {}
        // An entry may have been applied meanwhile.
        queue.messages.refresh(context.broker)
        mover.retries.list(queue.messages)
        let others = cachedBytes - queue.cachedBytes
        if queue.messages.ready.isEmpty || others + queue.reader.byteCount > Self.readAheadBytes {
            queue.reader.evict()
        }
        queue.cachedBytes = queue.reader.byteCount
        cachedBytes = others + queue.reader.byteCount
    }

    private func list(_ queue: DelayQueue) {
        guard !queue.isListed else { return }
        let owner = owners[queue.owner] ?? Owner()
        owners[queue.owner] = owner
        owner.queues.append(queue)
        if !owner.isListed { turns.append(owner) }
        queue.isListed = true
        owner.isListed = true
    }

    private func loadNewQueues() {
        for number in context.broker.internalQueues.dropFirst(knownCount) {
            knownCount += 1
            guard let name = context.broker.queue(ofTopic: number)?.declaration.name.name,
                let wait = DelayQueueName(name)?.milliseconds, let owner = context.broker.owner(ofRecordsIn: number)
            else { continue }
            let reader = InternalReader(context, maximumBytes: 128 << 10) { [unowned self] in isDue = true }
            let messages = InternalQueue(PartitionKey(queue: number), context.broker)
            let queue = DelayQueue(messages, wait: wait, reader, of: owner)
            queues.append(queue)
            queueOfTopic[number] = queue
            list(queue)
        }
    }

    /// Does one step with the queue's oldest message. Returns false if there is nothing to do now. `time` is the time
    /// that the clocks of a majority have reached.
    private func advance(_ queue: DelayQueue, time: Int64) -> Bool {
        guard let offset = queue.messages.ready.first, context.now >= queue.retryAt else { return false }
        if offset >= queue.observed.end { queue.observed = (queue.messages.end, context.now) }
        guard let head = queue.head, head.offset == offset else {
            return read(offset, of: queue) { message in
                queue.head = (offset, message.record.timestamp, message.envelope.event)
                if message.isPostponed, offset < queue.inheritedEnd { beginSweep(of: queue) }
                return true
            }
        }
        // The timestamp may come from a fast clock. So the time for which this leader has seen the message counts, too.
        // Both clocks cut off parts of a millisecond.
        let byClocks = time - min(max(head.timestamp, 0), time) - 1
        let age = max((context.now - queue.observed.at).wholeMilliseconds, byClocks)
        var left = Int64.zero
        var event = head.event
        switch head.event {
        case .age(let milliseconds, let refusals):
            left = milliseconds - age
            event = .age(milliseconds: left, refusals: refusals)
        case .time(let due): left = due - time
        case .end:
            mover.setAside(offset, of: queue.messages)
            return true
        }
        guard left <= 0 || age >= queue.wait else { return false }
        return read(offset, of: queue) { message in
            guard left > 0 else { return release(message, of: queue.messages) }
            // While no majority of the clocks agrees, `time` may lag, so `left` may be too long. Limit the wait to the
            // distance between `due` and the latest plausible time. A message that may be 4 seconds overdue waits up to
            // 4 seconds, then up to 8, and so on.
            if case .time(let due) = event { left = min(left, max(abs(due - mover.arrivalTime), 1_000)) }
            let next = mover.delayQueue(within: left, for: message, of: queue.messages)
            return mover.dropIfOrphaned(offset, of: queue.messages, target: message.envelope.target)
                || mover.requeue(message, of: queue.messages, to: next, event)
        }
    }

    private func beginSweep(of queue: DelayQueue) {
        queue.sweep = (0..<queue.messages.end, context.now)
        queue.inheritedEnd = 0
    }

    /// Retries the next postponed message before its backoff is over, because an obstacle has gone. Returns false if
    /// there is nothing to do now. A sweep reads the whole queue, so the pause after it is ten times its duration,
    /// within the bounds of `sweepPause`.
    private func sweep(_ queue: DelayQueue) -> Bool {
        let now = context.now
        if queue.sweep == nil, now >= queue.nextSweepAt {
            queue.nextSweepAt = now + Self.sweepPause.lowerBound
            if queue.needsSweep { beginSweep(of: queue) }
            queue.needsSweep = mover.removeEndedObstacles(of: queue.messages.key)
        }
        guard let (offsets, since) = queue.sweep, now >= queue.retryAt else { return false }
        guard let offset = queue.messages.ready.first(from: offsets.lowerBound), offset < offsets.upperBound else {
            let pause = min(Duration.milliseconds(10 * (now - since).wholeMilliseconds), Self.sweepPause.upperBound)
            queue.sweep = nil
            queue.nextSweepAt = now + max(pause, Self.sweepPause.lowerBound)
            return false
        }
        return read(offset, of: queue) { message in
            if message.isPostponed, !release(message, of: queue.messages, isEarly: true) {
                // Time in which the sweep waits does not lengthen the pause.
                queue.sweep?.since = now
                return false
            }
            queue.sweep?.offsets = offset + 1..<offsets.upperBound
            return true
        }
    }

    private func release(_ message: PendingMessage, of queue: InternalQueue, isEarly: Bool = false) -> Bool {
        let result = mover.release(message, of: queue, isEarly: isEarly)
        if result == .stored { context.environment.pendingEvents.released += 1 }
        return result != .waiting
    }

    /// Passes the message at `offset` to `use`, and returns its result. Returns false if the read must wait.
    private func read(_ offset: Int64, of queue: DelayQueue, use: (PendingMessage) -> Bool) -> Bool {
        if !queue.reader.has(offset, of: queue.messages) {
            reading.removeAll { !$0.reader.isReading }
            guard !queue.reader.isReading, reading.count < Self.maximumReads,
                reading.count(where: { $0.owner == queue.owner }) < Self.maximumReadsOfOwner
            else { return false }
            reading.append(queue)
        }
        switch queue.reader.lookUp(offset, in: queue.messages) {
        case .message(let message):
            mover.postponed.onRead(message, in: queue.messages.key)
            return use(message)
        case .gap: mover.settle(offset, of: queue.messages)
        case .invalid: mover.setAside(offset, of: queue.messages)
        case .failed: queue.retryAt = context.now + QueueContext.retryInterval
        case .pending: return false
        }
        return true
    }
}
