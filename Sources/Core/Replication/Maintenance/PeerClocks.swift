import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// A wall clock's time since 1970, minus this node's monotonic time. It stays the same until that clock is set.
typealias ClockOffset = Duration

/// The other nodes' clocks, as their last replies have shown them.
struct PeerClocks {
    /// Age after which a reply no longer counts.
    private static let staleAge = Duration.seconds(3)

    private var readings: [NodeID: (offsets: ClosedRange<ClockOffset>, arrival: Instant)] = [:]

    /// Range that contains the offset of a clock that has shown `milliseconds` at some moment in `interval`. A slow
    /// link or a frozen process makes the range wider, but never wrong.
    static func offsets(of milliseconds: Int64, during interval: ClosedRange<Instant>) -> ClosedRange<ClockOffset> {
        let earliest = Duration.milliseconds(milliseconds)
        let latest = earliest + (.milliseconds(1) - .nanoseconds(1))
        return (earliest - interval.upperBound.sinceStart)...(latest - interval.lowerBound.sinceStart)
    }

    /// Stores a reply. `roundTrip` begins with the request, and ends with the arrival of the reply.
    mutating func record(_ milliseconds: Int64, of node: NodeID, roundTrip: ClosedRange<Instant>) {
        readings[node] = (Self.offsets(of: milliseconds, during: roundTrip), roundTrip.upperBound)
    }

    /// Range that contains the offset of the clock of `node`; nil if that node has not replied lately.
    func offsets(of node: NodeID, now: Instant) -> ClosedRange<ClockOffset>? {
        readings[node].flatMap { now - $0.arrival <= Self.staleAge ? $0.offsets : nil }
    }
}
