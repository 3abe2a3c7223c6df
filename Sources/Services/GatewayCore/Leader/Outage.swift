/// Reason why a node has been unable to serve clients for `GatewaySettings.outageTimeout`.
///
/// Such a node looks like one that is down: it refuses connections, and closes the open ones. Many clients try their
/// next address only then.
package enum Outage: Sendable, CustomStringConvertible {
    case noLeader
    /// The node has a leader, but not yet the state that clients need.
    case catchingUp

    /// The reason as a clause about the node.
    package var description: String { self == .noLeader ? "it has no leader" : "it has not caught up" }
}
