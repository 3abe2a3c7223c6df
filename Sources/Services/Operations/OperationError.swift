import HoldfastBroker
import HoldfastQueues

/// Error of an operation on topics, partitions or offsets. Each protocol translates it into its own codes and texts.
package enum OperationError: Error, Equatable, Sendable {
    /// The request breaks a rule of the broker. Nothing was changed.
    case refused(BrokerError)
    /// The request names a topic that this node does not know.
    case unknownTopic
    /// A protocol reserves the topic's name. `reason` is a text for the client.
    case reservedTopic(reason: String)
    case emptyGroupName
    /// This node does not lead, or has lost leadership. In the second case, the next leader may still apply the change.
    case notLeader
    /// The deadline has passed. The change may still be applied.
    case timedOut
    /// The disk is nearly full, so no records are accepted.
    case writesBlocked
    /// Fewer voters are reachable than the topic's `min.insync.replicas` requires. Nothing was appended.
    case notEnoughReplicas
    /// The records are committed, but have fewer copies than the topic's `min.insync.replicas` requires.
    case notEnoughReplicasAfterAppend
    /// The log or its index cannot be read now.
    case unreadable
}

extension OperationError {
    package init(_ error: SubscriptionError) {
        switch error {
        case .notLeading: self = .notLeader
        case .unreadable: self = .unreadable
        case .refused(let reason): self = .refused(reason)
        case .objection(let reason): self = .reservedTopic(reason: reason)
        case .lowDisk: self = .writesBlocked
        }
    }
}
