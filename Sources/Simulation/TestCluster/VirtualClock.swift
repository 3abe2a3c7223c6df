import HoldfastBytes
import HoldfastPorts

/// Simulated time. It passes only when the simulation or a test advances it.
package final class VirtualClock: Clock {
    /// Microseconds since the start of the simulation.
    package var microseconds: UInt64 = 0

    package init() {}

    package var now: Instant { Instant(sinceStart: .seconds(1) + .microseconds(microseconds)) }
    package var wallMilliseconds: Int64 { 1_700_000_000_000 + Duration.microseconds(microseconds).wholeMilliseconds }

    package func advance(milliseconds: UInt64) {
        microseconds += milliseconds.converted(from: .milliseconds, to: .microseconds)
    }
}

/// Clock of a machine. It may run fast or slow, and its wall clock may jump.
package final class MachineClock: Clock {
    private static let million: Int64 = 1_000_000

    private let time: VirtualClock
    /// Speed error since `driftStart`, in millionths; negative if the clock is slow.
    package private(set) var drift: Int64 = 0
    private var driftStart: UInt64 = 0
    /// Offset of this clock from simulated time at `driftStart`, in microseconds; negative if the clock was slow.
    private var offset: Int64 = 0
    package var wallOffsetMilliseconds: Int64 = 0

    package init(_ time: VirtualClock) { self.time = time }

    private var microseconds: Int64 {
        let elapsed = Int64(time.microseconds - driftStart)
        return Int64(time.microseconds) + offset + elapsed * drift / Self.million
    }

    package func setDrift(_ millionths: Int64) {
        offset += Int64(time.microseconds - driftStart) * drift / Self.million
        driftStart = time.microseconds
        drift = millionths
    }

    package var now: Instant { Instant(sinceStart: .seconds(1) + .microseconds(microseconds)) }
    package var wallMilliseconds: Int64 {
        1_700_000_000_000 + Duration.microseconds(microseconds).wholeMilliseconds + wallOffsetMilliseconds
    }

    /// Converts a duration on this clock to simulated time, both in microseconds.
    package func simulatedDuration(_ microseconds: UInt64) -> UInt64 {
        UInt64(Int64(microseconds) * Self.million / (Self.million + drift))
    }
}
