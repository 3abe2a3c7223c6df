import HoldfastBroker
import HoldfastBytes

/// Remembers which queues have recently got or dropped spare messages.
struct SpareTracker {
    /// Time for which an event is reported.
    static let reportTime = Duration.minutes(5)
    /// Time without a drop after which the next one raises an alarm again. Some applications reject most messages on
    /// purpose, and must not have an alarm for ever.
    private static let quietTime = Duration.hours(24)
    private static let maximumQueues = 1_000

    private struct Events {
        let queue: LeaderQueue
        var keptAt: Instant?
        var drops: (first: Instant, last: Instant)?
    }

    private var events: [QueueID: Events] = [:]

    private mutating func update(_ queue: LeaderQueue, _ change: (inout Events) -> Void) {
        if events.count < Self.maximumQueues || events[queue.id] != nil {
            change(&events[queue.id, default: Events(queue: queue)])
        }
    }

    mutating func onKept(in queue: LeaderQueue, now: Instant) { update(queue) { $0.keptAt = now } }
    mutating func onDropped(in queue: LeaderQueue, now: Instant) {
        update(queue) { $0.drops = ($0.drops?.first ?? now, now) }
    }

    mutating func prune(now: Instant) {
        events = events.compactMapValues { old in
            var new = old
            if let time = old.keptAt, now - time >= Self.reportTime { new.keptAt = nil }
            if let time = old.drops?.last, now - time >= Self.quietTime { new.drops = nil }
            return old.queue.isDeleted || new.keptAt == nil && new.drops == nil ? nil : new
        }
    }

    /// At most `limit` notices of each kind, without the muted ones.
    func notices(limit: Int, _ context: QueueContext) -> [QueueNotice] {
        let all = events.values.sorted { $0.queue.id < $1.queue.id }.lazy.filter {
            !context.broker.isMuted($0.queue.declaration)
        }
        let kept = all.filter { $0.keptAt != nil && !$0.queue.messages.ready.isEmpty && $0.queue.consumers.count == 0 }
        let dropping = all.filter { $0.drops.map { context.now - $0.first < Self.reportTime } ?? false }
        return Array(
            kept.prefix(limit).map { QueueNotice.messagesKept($0.queue.name, count: $0.queue.messages.ready.count) })
            + dropping.prefix(limit).map { QueueNotice.spareDropped($0.queue.name) }
    }
}
