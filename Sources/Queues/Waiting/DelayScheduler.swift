import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Moves delayed messages from one delay queue to the next, and at last to their targets. All messages of a queue have
/// the same wait, so only the oldest one of each queue needs attention.
final class DelayScheduler {
    private final class DelayQueue {
        let messages: InternalQueue
        /// Longest time that a message stays in this queue, in milliseconds.
        let wait: Int64
        let reader: InternalReader
        /// The oldest message as last read. This saves reading it again in each tick.
        var head: (offset: Int64, timestamp: Int64, event: WaitingEnvelope.Event)?
        /// All messages below the offset `end` were already in the queue at the time `at`.
        var observed: (end: Int64, at: Instant) = (0, .zero)
        /// Time before which a failed read is not repeated.
        var retryAt = Instant.zero

        init(_ messages: InternalQueue, wait: Int64, _ reader: InternalReader) {
            (self.messages, self.wait, self.reader) = (messages, wait, reader)
        }
    }

    private static let maximumReads = 4
    /// Memory for the records that all delay queues have read ahead, in bytes.
    private static let readAheadBytes = 16 << 20

    private let context: QueueContext
    private let mover: WaitingMover
    let exchanges: DelayedExchanges
    private var queues: [DelayQueue] = []
    /// Number of the broker's internal queues that were looked at.
    private var knownCount = 0
    /// Position in `queues` of the queue that is served next. Queues take turns.
    private var next = 0
    /// Whether a message may have become due, or a read has ended.
    var isDue = false

    init(_ context: QueueContext, _ mover: WaitingMover, _ exchanges: DelayedExchanges) {
        (self.context, self.mover, self.exchanges) = (context, mover, exchanges)
    }

    func close() { queues = [] }

    /// The messages of each delay queue that `serve` has seen.
    var messages: [InternalQueue] { queues.map(\.messages) }

    /// Moves the messages that are due, as far as the work budget and the log allow.
    func serve() {
        isDue = false
        loadNewQueues()
        guard !queues.isEmpty, !context.areWritesBlocked else { return }
        mover.beginWork()
        let time = context.agreedMilliseconds
        for _ in queues.indices where mover.mayContinue {
            let queue = queues[next]
            next = (next + 1) % queues.count
            queue.messages.refresh(context.broker)
            while mover.mayContinue, advance(queue, time: time) {}
            if queue.reader.byteCount > 0, queue.messages.ready.isEmpty || cachedBytes > Self.readAheadBytes {
                queue.reader.evict()
            }
        }
        if !mover.mayContinue { isDue = true }
    }

    private var cachedBytes: Int { queues.reduce(0) { $0 + $1.reader.byteCount } }

    private func loadNewQueues() {
        for number in context.broker.internalQueues.dropFirst(knownCount) {
            knownCount += 1
            guard let name = context.broker.queue(ofTopic: number)?.declaration.name.name,
                let wait = InternalQueueName.wait(of: name)
            else { continue }
            let reader = InternalReader(context, maximumBytes: 128 << 10) { [unowned self] in isDue = true }
            queues.append(DelayQueue(InternalQueue(PartitionKey(queue: number), context.broker), wait: wait, reader))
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
                return true
            }
        }
        // The timestamp may come from a fast clock. So the time for which this leader has seen the message counts, too.
        // Both clocks cut off parts of a millisecond.
        let byClocks = time - min(max(head.timestamp, 0), time) - 1
        let age = max((context.now - queue.observed.at).wholeMilliseconds, byClocks)
        var (left, event) = (Int64.zero, head.event)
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
            // While no majority of the clocks agrees, `time` may be behind. A long queue would then make the
            // message late. If it may be due already, it waits for as long as it may be overdue: each wait doubles.
            if case .time(let due) = event { left = min(left, abs(due - mover.arrivalTime)) }
            return mover.dropIfOrphaned(offset, of: queue.messages, target: message.envelope.target)
                || mover.requeue(message, of: queue.messages, to: InternalQueueName.delay(within: left), event)
        }
    }

    private func release(_ message: WaitingMessage, of queue: InternalQueue) -> Bool {
        if let name = message.envelope.exchange { return exchanges.release(message, of: queue, by: name) }
        let result = mover.release(message, of: queue)
        if result == .stored { context.environment.waitingEvents.released += 1 }
        return result != .waiting
    }

    /// Passes the message at `offset` to `use`, and returns its result. Returns false if the read must wait.
    private func read(_ offset: Int64, of queue: DelayQueue, use: (WaitingMessage) -> Bool) -> Bool {
        if !queue.reader.has(offset, of: queue.messages), queues.count(where: \.reader.isReading) >= Self.maximumReads {
            return false
        }
        switch queue.reader.lookUp(offset, in: queue.messages) {
        case .message(let message): return use(message)
        case .gap: mover.settle(offset, of: queue.messages)
        case .invalid: mover.setAside(offset, of: queue.messages)
        case .failed: queue.retryAt = context.now + .milliseconds(QueueContext.retryMilliseconds)
        case .pending: return false
        }
        return true
    }
}
