import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// State of a node, for the admin port, the status command and metrics.
package struct NodeStatus: Sendable {
    package struct Follower: Sendable {
        package let node: NodeID
        package let matchedIndex: UInt64
        package let isConnected: Bool
    }

    package let node: NodeID
    package let role: Role
    package let term: UInt64
    package let leader: NodeID?
    package let firstIndex: UInt64
    package let lastIndex: UInt64
    package let flushedIndex: UInt64
    package let commitIndex: UInt64
    package let appliedIndex: UInt64
    package let snapshotIndex: UInt64
    package let voters: [NodeID]
    package let learners: [NodeID]
    /// Log index of the configuration with these voters and learners; 0 for the cluster's first one.
    package let configurationIndex: UInt64
    package let isMember: Bool
    /// The other members as the leader sees them; empty on other nodes.
    package let followers: [Follower]
    /// Whether clients can use this node: it knows a leader, is caught up, and the other nodes know its address.
    package let isReady: Bool
    /// Whether the node still lacks entries that it had acknowledged and then lost. Until it has them again, its vote
    /// counts only if all voters vote for the same candidate.
    package let isRejoining: Bool
    /// Free space on this node's disk; nil before the first reading.
    package let diskSpace: SpaceReport?
    /// Whether this leader refuses records because disks are low on space.
    package let areWritesBlocked: Bool
}

extension Node {
    package var status: NodeStatus {
        let membership = replica.raft.membership
        let others = (membership.voters + membership.learners).filter { $0 != identity.node.rawValue }
        let followers =
            replica.raft.role != .leader
            ? []
            : others.map {
                NodeStatus.Follower(
                    node: NodeID($0), matchedIndex: replica.raft.progress(of: $0)?.matched ?? 0,
                    isConnected: connectedPeers.contains(NodeID($0)))
            }
        let isCaughtUp = !replica.lacksState && replica.appliedIndex >= replica.raft.commitIndex
        return NodeStatus(
            node: identity.node, role: replica.raft.role, term: replica.raft.term, leader: replica.leaderID,
            firstIndex: replica.log.firstIndex, lastIndex: replica.raft.lastPosition.index,
            flushedIndex: replica.raft.flushedIndex, commitIndex: replica.raft.commitIndex,
            appliedIndex: replica.appliedIndex, snapshotIndex: replica.log.newestSnapshot?.index ?? 0,
            voters: membership.voters.map { NodeID($0) }, learners: membership.learners.map { NodeID($0) },
            configurationIndex: replica.raft.membershipIndex, isMember: membership.contains(identity.node.rawValue),
            followers: followers,
            isReady: replica.membership.isAdvertised
                && (replica.isLeader ? replica.leader != nil : replica.leaderID != nil && isCaughtUp),
            isRejoining: replica.raft.isRejoining, diskSpace: replica.diskSpace.lastReading,
            areWritesBlocked: replica.diskSpace.areWritesBlocked)
    }
}
