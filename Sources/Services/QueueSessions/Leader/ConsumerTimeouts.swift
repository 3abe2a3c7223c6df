import HoldfastBroker
import HoldfastBytes

/// Looks for deliveries that clients hold for too long. One scan covers all sessions, in several ticks. The client's
/// node closes the channel, because only it knows whether an ack is on its way.
struct ConsumerTimeouts {
    private static let interval = Duration.seconds(1)
    /// Work of one tick, in deliveries. A session or a channel counts as `overhead` deliveries.
    private static let workPerTick = 20_000
    private static let overhead = 8

    /// Sessions with deliveries that the current scan has not reached yet.
    private var remaining: [QueueClient] = []
    private var nextScan = Instant.zero

    mutating func check(_ sessions: [QueueClient: LeaderSession], now: Instant) {
        if remaining.isEmpty, now >= nextScan {
            remaining = sessions.compactMap { $0.value.hasClaims ? $0.key : nil }.sorted()
            nextScan = now + Self.interval
        }
        var work = 0
        while work < Self.workPerTick, let client = remaining.popLast() {
            work += Self.overhead
            guard let session = sessions[client], session.hasClaims else { continue }
            for channel in session.sortedChannels { work += Self.overhead + channel.checkTimeouts(now: now) }
        }
    }
}
