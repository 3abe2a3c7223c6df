import HoldfastPorts
import HoldfastRaft

/// The other nodes' clocks, as they last reported them.
struct PeerClocks {
    private struct Reading {
        let wallMilliseconds: Int64
        /// This node's monotonic clock when the report arrived, in nanoseconds.
        let readAt: UInt64
    }

    /// Age after which a report no longer counts.
    private static let staleNanoseconds: UInt64 = 10_000_000_000

    private var readings: [NodeID: Reading] = [:]

    mutating func note(_ wallMilliseconds: Int64, of node: NodeID, now: UInt64) {
        readings[node] = Reading(wallMilliseconds: wallMilliseconds, readAt: now)
    }

    /// The present time by the clock of `node`, in milliseconds since 1970; nil if it has not reported lately.
    func milliseconds(of node: NodeID, now: UInt64) -> Int64? {
        guard let reading = readings[node], now - reading.readAt <= Self.staleNanoseconds else { return nil }
        return reading.wallMilliseconds + Int64((now - reading.readAt) / 1_000_000)
    }
}
