import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// The monitor's state for one queue.
struct AlarmState {
    fileprivate(set) var current: QueueAlarm?
    /// Offset of a message that consumers keep requeuing; nil if there is none.
    fileprivate var failingOffset: Int64?
    /// Obstacle for which the first message of the queue's pending list waits.
    var listHold: Hold?
    var hold = HoldState()
    /// Whether this leader has dead-lettered rejected or failing messages to the queue.
    var hasGotFailures = false
    /// Whether the `QueueSampler` has the queue.
    var isSampled = false
    /// Offsets of the messages that consumers have rejected after publishing a copy, until they leave the queue.
    var copiedOffsets: Set<Int64> = []
    /// Whether this leader has kept such a message in the queue.
    var hasGotCopiedMessages = false

    mutating func onFailing(_ offset: Int64) { failingOffset = failingOffset ?? offset }

    /// Clears `failingOffset` if it is among these messages, which will not be delivered again.
    mutating func onRemoved(_ offsets: Range<Int64>) {
        if let offset = failingOffset, offsets.contains(offset) { failingOffset = nil }
    }
}

/// Keeps the alarms, and reports them and dropped messages to the operator's log.
final class QueueMonitor {
    private let context: QueueContext
    /// Counters of the queues that were deleted in this term.
    private(set) var otherCounters = QueueCounters()
    /// Queues that have an alarm.
    private(set) var alarmed: [QueueID: LeaderQueue] = [:]
    private var events = QueueLogEvents()
    private(set) var noticeTracker = NoticeTracker()
    private(set) var unroutable = UnroutableTracker()
    private(set) var sampler = QueueSampler()
    private(set) var spares = SpareTracker()
    private var nextSample = Instant.zero

    init(_ context: QueueContext) { self.context = context }

    /// Whether a drop is no loss. A forwarder drops messages from its own queues.
    func isRoutine(_ reason: DropReason, in queue: LeaderQueue) -> Bool {
        let isExpected =
            !context.settings.reportsQueueNotices || reason == .maximumLength && queue.settings.maximumLength == 1
        return isExpected && queue.name.belongsToForwarder
    }

    /// Reports messages that were dropped: removed from `queue` without an acknowledgement.
    func onDropped(_ reason: DropReason, in queue: LeaderQueue, count: Int64) {
        if count > 0, !isRoutine(reason, in: queue) { events.add(.dropped(reason), of: queue.name, count: count) }
    }

    func onDropped(_ reason: DropReason, at exchange: QueueName) {
        events.add(.dropped(reason), of: exchange, count: 1)
    }

    func isLoss(_ message: QueueMessage, at exchange: QueueName) -> Bool {
        unroutable.isLoss(message, at: exchange, context)
    }

    /// Reports a message that has reached no queue. `message` is nil if it was not read, and `keptIn` if it is dropped.
    /// Returns false if nobody misses the message.
    @discardableResult func onUnroutable(
        _ message: QueueMessage?, at exchange: QueueName, from publisher: UnroutableDrops.Publisher?,
        keptIn: ByteString? = nil
    ) -> Bool {
        if let message, !isLoss(message, at: exchange) {
            if keptIn == nil { events.add(.noListener, of: exchange, count: 1) }
            return false
        }
        if keptIn == nil { onDropped(.unroutable, at: exchange) }
        unroutable.addLoss(at: exchange, key: message?.routingKey, publisher: publisher, keptIn: keptIn, context)
        return true
    }

    func onSpareKept(in queue: LeaderQueue) { spares.onKept(in: queue, now: context.now) }
    func onSpareDropped(in queue: LeaderQueue) { spares.onDropped(in: queue, now: context.now) }

    func onReturned(_ message: QueueMessage, at exchange: QueueName, to publisher: UnroutableDrops.Publisher) {
        guard unroutable.isLoss(message, at: exchange, context) else { return }
        unroutable.addReturn(at: exchange, key: message.routingKey, publisher: publisher, context)
    }

    /// Whether an expired message that is dropped is a request whose caller has noticed the timeout. The caller has set
    /// the expiration itself, and its reply queue ends with its connection.
    func hasOutlivedItsCaller(_ stored: StoredMessage, in queue: LeaderQueue) -> Bool {
        guard queue.settings.deadLetterExchange == nil, let own = stored.lifetime,
            own <= queue.settings.messageLifetime ?? .max,
            let name = context.properties(of: stored.message)?.replyTo.map(queue.name.sibling)
        else { return false }
        // The names of direct replies are reserved, too.
        return name.name.hasPrefix(ExchangeDeclaration.reservedPrefix) || unroutable.isFormerReplyQueue(name)
            || context.broker.number(ofQueue: name).flatMap(context.broker.queue(ofTopic:))?.session != nil
    }

    func onDeleting(_ queue: LeaderQueue) { unroutable.onDeleting(queue, context) }

    func onDiverted(from source: QueueName, to fallback: LeaderQueue, _ reason: Obstacle) {
        events.add(.diverted(to: fallback.name.name, reason), of: source, count: 1)
    }

    func onDeleted(_ queue: LeaderQueue) {
        alarmed[queue.id] = nil
        otherCounters += queue.traffic.counters
    }

    /// Raises or clears the alarm of a queue.
    func updateAlarm(of queue: LeaderQueue) {
        noticeTracker.onServed(queue, context)
        sampler.onServed(queue)
        let mayRaise = queue.alarm.failingOffset != nil || queue.alarm.listHold != nil || !queue.backlogs.isEmpty
        guard queue.alarm.current != nil || mayRaise else { return }
        let now = context.now
        let reason = queue.backlogs.lazy.compactMap { $0.hold?.alarm(now: now) }.first
        var alarm = reason.map(QueueAlarm.deadLettersWait) ?? queue.alarm.failingOffset.map(QueueAlarm.failingMessage)
        if alarm == nil, queue.alarm.listHold?.alarm(now: now) != nil { alarm = .lacksRoom }
        guard alarm != queue.alarm.current else { return }
        queue.alarm.current = alarm
        alarmed[queue.id] = alarm == nil ? nil : queue
        if let alarm { events.add(.alarm(alarm), of: queue.name, count: 1) }
    }

    /// Reports the events that are due. If `now` is nil, all are due.
    func reportLogEvents(now: Instant?) {
        for event in events.take(now: now) { context.environment.onLogEvent?(event) }
    }

    func tick() {
        let now = context.now
        reportLogEvents(now: now)
        guard now >= nextSample else { return }
        nextSample = now + QueueSampler.interval
        sampler.sample(time: context.agreedMilliseconds)
        noticeTracker.prune()
        unroutable.prune(now: now)
        spares.prune(now: now)
    }

    func close() {
        alarmed = [:]
        noticeTracker = NoticeTracker()
        unroutable = UnroutableTracker()
        sampler = QueueSampler()
        spares = SpareTracker()
    }
}
