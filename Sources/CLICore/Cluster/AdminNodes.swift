import HoldfastSystemIO

/// Admin addresses of the nodes that a command asks, and the time limits of its retries.
package struct AdminNodes {
    /// Default time limit if nodes answer but cannot execute the request yet.
    private static let usualMilliseconds = 10_000
    /// Default time limit if no node can be reached.
    private static let reachMilliseconds = 5_000
    private static let pauseNanoseconds: UInt64 = 100_000_000

    package let addresses: [Address]
    /// Token to send with every request; nil if the user has none.
    package let token: AdminToken?
    /// Longest time to connect to one node: the time limit for unreachable nodes, divided by the number of nodes.
    package let connectMilliseconds: Int
    private let choice: ClusterChoice
    private let patience: UInt64
    private let reachPatience: UInt64
    private var startedAt = SystemClock.monotonicNanoseconds
    private var reachedAt = SystemClock.monotonicNanoseconds

    package init(_ arguments: Arguments) throws(CommandFailure) {
        choice = try ClusterChoice(arguments, .admin)
        addresses = try choice.addresses()
        token = try choice.adminToken()
        let given = try choice.timeoutMilliseconds()
        let reach = given ?? Self.reachMilliseconds
        connectMilliseconds = max(reach / addresses.count, 1)
        patience = UInt64(given ?? Self.usualMilliseconds) * 1_000_000
        reachPatience = UInt64(reach) * 1_000_000
    }

    /// Starts the time limits again, for the next request.
    package mutating func restart() {
        startedAt = SystemClock.monotonicNanoseconds
        reachedAt = startedAt
    }

    /// Waits before a retry, or throws `reason` if the time is over. `isReached` tells whether a node got the request.
    package mutating func pause(_ reason: String, isReached: Bool) throws(CommandFailure) {
        let now = SystemClock.monotonicNanoseconds
        if isReached { reachedAt = now }
        if now - startedAt >= patience { throw isReached ? .failed(reason) : choice.unreachable(reason) }
        if now - reachedAt >= reachPatience { throw choice.unreachable(reason) }
        Progress.show("waiting for the cluster")
        Progress.note(reason)
        SystemClock.sleep(nanoseconds: Self.pauseNanoseconds)
    }
}
