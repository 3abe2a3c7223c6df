import HoldfastBytes
import HoldfastSystemIO

/// Admin addresses of the nodes that a command asks, and the time limits of its retries.
package struct AdminNodes {
    /// Start of all paths of the admin API.
    package static let apiPrefix = "/api/v1"

    /// Default time limit if nodes answer but cannot execute the request yet.
    private static let usualMilliseconds = 10_000
    /// Default time limit if no node can be reached.
    private static let reachMilliseconds = 5_000
    private static let retryDelay = Duration.milliseconds(100)

    package let addresses: [Address]
    /// Token to send with every request; nil if the user has none.
    package let token: AdminToken?
    /// Longest time to connect to one node: the time limit for unreachable nodes, divided by the number of nodes.
    package let connectMilliseconds: Int
    private let choice: ClusterChoice
    private let patience: Duration
    private let reachPatience: Duration
    private var startedAt = SystemClock.now
    private var reachedAt = SystemClock.now

    package init(_ arguments: Arguments) throws(CommandFailure) {
        choice = try ClusterChoice(arguments, .admin)
        addresses = try choice.addresses()
        token = try choice.adminToken()
        let given = try choice.timeoutMilliseconds()
        let reach = given ?? Self.reachMilliseconds
        connectMilliseconds = max(reach / addresses.count, 1)
        patience = .milliseconds(given ?? Self.usualMilliseconds)
        reachPatience = .milliseconds(reach)
    }

    /// Starts the time limits again, for the next request.
    package mutating func restart() {
        startedAt = SystemClock.now
        reachedAt = startedAt
    }

    /// Waits before a retry, or throws `reason` if the time is over. `isReached` tells whether a node got the request.
    package mutating func pause(_ reason: String, isReached: Bool) throws(CommandFailure) {
        let now = SystemClock.now
        if isReached { reachedAt = now }
        if now - startedAt >= patience { throw isReached ? .failed(reason) : choice.unreachable(reason) }
        if now - reachedAt >= reachPatience { throw choice.unreachable(reason) }
        Progress.show("waiting for the cluster")
        Progress.note(reason)
        SystemClock.sleep(for: Self.retryDelay)
    }
}
