import HoldfastPorts

/// Simulated time. It passes only when the simulation or a test advances it.
package final class VirtualClock: Clock {
    /// Microseconds since the start of the simulation.
    var now: UInt64 = 0

    package init() {}

    package var monotonicNanoseconds: UInt64 { (1_000_000 + now) * 1000 }
    package var wallMilliseconds: Int64 { 1_700_000_000_000 + Int64(now / 1000) }

    package func advance(milliseconds: UInt64) { now += milliseconds * 1000 }
}

/// Clock of a machine. It may run fast or slow, and its wall clock may jump.
final class MachineClock: Clock {
    private let time: VirtualClock
    /// Speed error since `driftStart`, in millionths; negative if the clock is slow.
    private(set) var drift: Int64 = 0
    private var driftStart: UInt64 = 0
    /// Microseconds by which the clock was ahead of simulated time at `driftStart`; negative if it was behind.
    private var gained: Int64 = 0
    var wallOffsetMilliseconds: Int64 = 0

    init(_ time: VirtualClock) { self.time = time }

    private var microseconds: Int64 {
        let elapsed = Int64(time.now - driftStart)
        return Int64(time.now) + gained + elapsed * drift / 1_000_000
    }

    func setDrift(_ millionths: Int64) {
        gained += Int64(time.now - driftStart) * drift / 1_000_000
        driftStart = time.now
        drift = millionths
    }

    var monotonicNanoseconds: UInt64 { UInt64(1_000_000 + microseconds) * 1000 }
    var wallMilliseconds: Int64 { 1_700_000_000_000 + microseconds / 1000 + wallOffsetMilliseconds }

    /// Converts a duration on this clock to simulated time, both in microseconds.
    func real(_ microseconds: UInt64) -> UInt64 {
        UInt64(Int64(microseconds) * 1_000_000 / (1_000_000 + drift))
    }
}
