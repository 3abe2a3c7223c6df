import HoldfastBytes

/// Tells from the byte counts of a link whether the other node is still reachable. An open connection does not show
/// that. `PeerLinks` checks each link at a fixed interval, so frames cost nothing, and a pause of this process is one
/// check.
struct LinkActivity {
    /// Frame that keeps an idle link from being silent. No other frame has only one byte.
    static let keepalive = ByteSlice([0xFE])
    static let checkInterval = Duration.milliseconds(250)
    /// Number of checks without a received byte after which the other node is unreachable: two seconds.
    private static let silentLimit = 8

    private var received: UInt64 = 0
    private var sent: UInt64 = 0
    private var silentChecks = 0

    /// Notes the byte counts of the connection. Returns true if nothing was sent since the last check.
    mutating func check(received: UInt64, sent: UInt64) -> Bool {
        defer {
            self.received = received
            self.sent = sent
        }
        silentChecks = received == self.received ? silentChecks + 1 : 0
        return sent == self.sent
    }

    func isReachable(received: UInt64) -> Bool { silentChecks < Self.silentLimit || received != self.received }
}
