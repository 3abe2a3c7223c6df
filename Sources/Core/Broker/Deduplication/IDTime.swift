/// Time from which the window of a message counts: that of its first acknowledgement.
package struct IDTime: Equatable, Sendable {
    /// Highest time, in milliseconds since 1970. With the flag `hasWaited`, a time takes 48 bits.
    private static let maximum: Int64 = (1 << 47) - 1

    /// Twice the milliseconds since 1970, plus 1 if `hasWaited`; 0 for `direct`.
    let bits: UInt64

    /// Time of a message that is acknowledged only after it is stored in its topic.
    package static var direct: Self { Self(bits: 0) }

    init(bits: UInt64) { self.bits = bits & 0xffff_ffff_ffff }

    /// Time of a message that has waited in a forwarder, for its delay, or as a half message. Times are in milliseconds
    /// since 1970. A time that is not positive is unknown, and gives `direct`.
    package init(acknowledgedAt time: Int64) { bits = time > 0 ? UInt64(min(time, Self.maximum)) << 1 | 1 : 0 }

    /// Whether the message was acknowledged before it reached its topic.
    package var hasWaited: Bool { bits & 1 == 1 }
    /// Time in milliseconds since 1970; 0 for `direct`.
    package var milliseconds: Int64 { Int64(bits >> 1) }

    /// The time that a window keeps for a message that is stored at `now`.
    func stored(at now: Int64) -> Self { hasWaited ? self : Self(bits: UInt64(min(max(now, 0), Self.maximum)) << 1) }

    /// Whether two times may be at most `window` milliseconds apart. `now` contains the time of a `direct` message.
    func isWithin(_ window: Int64, of other: Self, now: ClosedRange<Int64>) -> Bool {
        if self == other { return true }
        func range(_ time: Self) -> ClosedRange<Int64> { time == .direct ? now : time.milliseconds...time.milliseconds }
        let first = range(self)
        let second = range(other)
        return first.lowerBound - window <= second.upperBound && second.lowerBound - window <= first.upperBound
    }
}
