import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// The other nodes' clocks, as they last reported them.
struct PeerClocks {
    private struct Reading {
        let wallMilliseconds: Int64
        /// This node's monotonic clock when the report arrived.
        let readAt: Instant
    }

    /// Age after which a report no longer counts.
    private static let staleAge = Duration.seconds(10)

    private var readings: [NodeID: Reading] = [:]

    mutating func record(_ wallMilliseconds: Int64, of node: NodeID, now: Instant) {
        readings[node] = Reading(wallMilliseconds: wallMilliseconds, readAt: now)
    }

    /// The current time by the clock of `node`, in milliseconds since 1970; nil if it has not reported lately.
    func milliseconds(of node: NodeID, now: Instant) -> Int64? {
        guard let reading = readings[node], now - reading.readAt <= Self.staleAge else { return nil }
        return reading.wallMilliseconds + (now - reading.readAt).wholeMilliseconds
    }
}
