import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Something that an application probably does wrong. Unlike a `QueueAlarm`, it may be intended, and can be muted.
package enum QueueNotice: Equatable, Sendable {
    /// A consumer has held a message of the queue for this time, without acknowledging it.
    case hungConsumer(QueueName, Duration)
    /// The exchange has dropped this many messages lately, because no queue was bound to their keys.
    case unroutable(QueueName, count: Int)
    /// The queue gets messages, but nobody has taken any for a while. This many are ready.
    case growingQueue(QueueName, count: Int64)
    /// The queue gets messages faster than its consumers take them. This many are ready.
    case slowConsumers(QueueName, count: Int64)
}

/// The `NoticeTracker`'s state for one queue.
struct HoldState {
    /// The offset of the oldest message, if a consumer holds that. Otherwise -1, and the number of settled deliveries.
    fileprivate var progress: (offset: Int64, settled: UInt64)?
    /// Time at which `progress` last changed.
    fileprivate var since = Instant.zero
    fileprivate var isListed = false
}

/// Detects hung consumers and unroutable publishes.
struct NoticeTracker {
    /// Time without an unroutable publish after which an exchange is forgotten.
    private static let quietTime = Duration.seconds(300)
    private static let maximumExchanges = 100
    /// Exchanges to which each Celery worker broadcasts, whether or not anybody listens. Their drops are only counted.
    private static let broadcasts: Set<ByteString> = ["celeryev", "celery.pidbox"]

    /// Queues that have had unacked messages since the last `prune`.
    private var holding: [LeaderQueue] = []
    private var unroutable: [QueueName: (count: Int, lastAt: Instant)] = [:]

    mutating func onServed(_ queue: LeaderQueue, _ context: QueueContext) {
        guard queue.unacked.count > 0 else {
            queue.alarm.hold.progress = nil
            return
        }
        let start = queue.messages.start
        let isOldestHeld = queue.backlogs.isEmpty && queue.messages.ready.first != start
        let progress = isOldestHeld ? (start, 0) : (-1, queue.traffic.counters.delivered &- UInt64(queue.unacked.count))
        if let last = queue.alarm.hold.progress, last == progress { return }
        if !queue.alarm.hold.isListed { holding.append(queue) }
        queue.alarm.hold = HoldState(progress: progress, since: context.now, isListed: true)
    }

    mutating func onUnroutable(at exchange: QueueName, _ context: QueueContext) {
        let count = unroutable[exchange]?.count
        guard count != nil || unroutable.count < Self.maximumExchanges, !Self.broadcasts.contains(exchange.name),
            !context.broker.isMuted(exchange, isExchange: true)
        else { return }
        unroutable[exchange] = ((count ?? 0) + 1, context.now)
    }

    mutating func prune(now: Instant) {
        holding.removeAll { queue in
            queue.alarm.hold.isListed = !queue.isDeleted && queue.alarm.hold.progress != nil
            return !queue.alarm.hold.isListed
        }
        for name in unroutable.keys.sorted() where now - (unroutable[name]?.lastAt ?? now) >= Self.quietTime {
            unroutable[name] = nil
        }
    }

    /// At most `limit` notices of each kind, without the muted ones.
    func notices(limit: Int, dropAge: Duration?, _ context: QueueContext) -> [QueueNotice] {
        let now = context.now
        let broker = context.broker
        let patience = context.settings.hungConsumerTime
        var found: [QueueNotice] = []
        for queue in holding where found.count < limit && now - queue.alarm.hold.since >= patience {
            guard queue.alarm.hold.progress != nil, !queue.isDeleted, !broker.isMuted(queue.name) else { continue }
            found.append(.hungConsumer(queue.name, now - queue.alarm.hold.since))
        }
        let age = dropAge ?? Self.quietTime
        let recent = unroutable.keys.sorted().filter { now - (unroutable[$0]?.lastAt ?? now) < age }
        let exchanges = recent.filter {
            ($0.name.isEmpty || broker.routing[$0] != nil) && context.replica.hasVirtualHost($0.host)
                && !broker.isMuted($0, isExchange: true)
        }
        return found + exchanges.prefix(limit).map { .unroutable($0, count: unroutable[$0]?.count ?? 0) }
    }
}
