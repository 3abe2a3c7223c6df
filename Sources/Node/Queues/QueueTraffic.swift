/// Numbers of messages since this node began to lead.
package struct QueueCounters: Equatable, Sendable {
    package var published: UInt64 = 0
    package var delivered: UInt64 = 0
    package var acked: UInt64 = 0
    package var redelivered: UInt64 = 0
    package var deadLettered: UInt64 = 0
    /// Messages that are gone without an acknowledgement. Reasons without any are missing.
    package private(set) var drops: [DropReason: UInt64] = [:]

    package init() {}

    package var dropped: UInt64 { drops.values.reduce(0, +) }

    mutating func add(_ count: Int64, _ reason: DropReason) { drops[reason, default: 0] += UInt64(count) }

    static func += (sum: inout Self, other: Self) {
        sum.published += other.published
        sum.delivered += other.delivered
        sum.acked += other.acked
        sum.redelivered += other.redelivered
        sum.deadLettered += other.deadLettered
        if !other.drops.isEmpty { sum.drops.merge(other.drops, uniquingKeysWith: +) }
    }
}

/// Counters and rates of one queue. Times are in monotonic nanoseconds.
struct QueueTraffic {
    /// Estimates events per second over the last five seconds, from the counts of two fixed periods.
    struct Rate {
        private static let seconds: UInt64 = 5
        private static let period = seconds * 1_000_000_000

        /// Start of the present period.
        private var start: UInt64 = 0
        private var present: UInt64 = 0
        private var previous: UInt64 = 0

        mutating func add(_ count: UInt64, now: UInt64) {
            if now - start >= Self.period {
                previous = now - start < 2 * Self.period ? present : 0
                (start, present) = (now - now % Self.period, 0)
            }
            present += count
        }

        func perSecond(now: UInt64) -> Int {
            var rate = self
            rate.add(0, now: now)
            let thousandthsLeft = 1000 - (now - rate.start) * 1000 / Self.period
            return Int((rate.present + rate.previous * thousandthsLeft / 1000 + Self.seconds / 2) / Self.seconds)
        }
    }

    var counters = QueueCounters()
    private(set) var publishRate = Rate()
    private(set) var deliveryRate = Rate()

    mutating func onPublished(now: UInt64) {
        counters.published += 1
        publishRate.add(1, now: now)
    }

    mutating func onDelivered(isRedelivered: Bool, now: UInt64) {
        counters.delivered += 1
        if isRedelivered { counters.redelivered += 1 }
        deliveryRate.add(1, now: now)
    }
}
