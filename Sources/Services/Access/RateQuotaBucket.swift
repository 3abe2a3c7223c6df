import HoldfastBytes

/// Token bucket that limits the bytes or the request time that clients use per second. Unused capacity of the last ten
/// seconds is available as a burst. As in Kafka, the throttle time is the amount used, divided by the rate, minus ten
/// seconds.
package final class RateQuotaBucket {
    private static let window = Duration.seconds(10).fractional(.nanoseconds)
    private static let second = Duration.seconds(1).fractional(.nanoseconds)
    private static let millisecond = Duration.milliseconds(1).fractional(.nanoseconds)

    /// Allowed amount per second: bytes, or nanoseconds of the event loop's time.
    package let perSecond: Double
    /// Time until which the client must wait, in monotonic nanoseconds; in the past if it is below its quota.
    /// The type is not `Instant`, because a byte can cost a fraction of a nanosecond.
    private var throttledUntil = -Double.infinity

    init(perSecond: Double) { self.perSecond = perSecond }

    /// Adds a used amount. Returns the milliseconds that the client must wait to keep the rate; 0 if it need not wait.
    package func charge(_ amount: Double, now: Instant) -> Int32 {
        let time = now.sinceStart.fractional(.nanoseconds)
        throttledUntil = max(throttledUntil, time - Self.window) + amount / perSecond * Self.second
        let wait = ((throttledUntil - time) / Self.millisecond).rounded(.up)
        return wait > 0 ? Int32(exactly: min(wait, Double(Int32.max))) ?? .max : 0
    }

    func isIdle(at now: Instant) -> Bool { throttledUntil <= now.sinceStart.fractional(.nanoseconds) - Self.window }
}
