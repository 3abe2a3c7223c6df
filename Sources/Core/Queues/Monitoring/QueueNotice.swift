import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Something that an application probably does wrong. Unlike a `QueueAlarm`, it may be intended, and can be muted.
package enum QueueNotice: Equatable, Sendable {
    /// A consumer has held a message of the queue for this time, without acknowledging it.
    case hungConsumer(QueueName, Duration)
    /// The queue gets messages, but nobody has taken any for a while. This many are ready.
    case growingQueue(QueueName, count: Int64)
    /// The queue gets messages faster than its consumers take them. This many are ready.
    case slowConsumers(QueueName, count: Int64)
    /// The queue has got spare messages. This many messages are ready.
    case messagesKept(QueueName, count: Int64)
    /// The queue has begun to drop spare messages.
    case spareDropped(QueueName)
}

/// The `NoticeTracker`'s state for one queue.
struct HoldState {
    /// The offset of the oldest message, if a consumer holds that. Otherwise -1, and the number of settled deliveries.
    fileprivate var progress: (offset: Int64, settled: UInt64)?
    /// Time at which `progress` last changed.
    fileprivate var since = Instant.zero
    fileprivate var isListed = false
}

/// Detects hung consumers.
struct NoticeTracker {
    /// Queues that have had unacked messages since the last `prune`.
    private var holding: [LeaderQueue] = []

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

    mutating func prune() {
        holding.removeAll { queue in
            queue.alarm.hold.isListed = !queue.isDeleted && queue.alarm.hold.progress != nil
            return !queue.alarm.hold.isListed
        }
    }

    /// At most `limit` notices, without the muted ones.
    func notices(limit: Int, _ context: QueueContext) -> [QueueNotice] {
        let now = context.now
        let patience = context.settings.hungConsumerTime
        var found: [QueueNotice] = []
        for queue in holding where found.count < limit && now - queue.alarm.hold.since >= patience {
            guard queue.alarm.hold.progress != nil, !queue.isDeleted, !context.broker.isMuted(queue.name) else {
                continue
            }
            found.append(.hungConsumer(queue.name, now - queue.alarm.hold.since))
        }
        return found
    }
}
