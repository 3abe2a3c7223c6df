import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Progress of a member that copies the leader's data. A copy by snapshot goes on by log.
package struct CopyProgress: Equatable, Sendable {
    package enum Source: String, Sendable {
        case log, snapshot
    }

    package let source: Source
    /// Log entries, or bytes of the snapshot.
    package let done: UInt64
    package let total: UInt64
}

/// State of a node, for the admin port, the status command and metrics.
package struct NodeStatus: Sendable {
    package struct Follower: Sendable {
        package let node: NodeID
        package let matchedIndex: UInt64
        package let isConnected: Bool
        package let answers: Bool
        package let isInSync: Bool
        /// Time since the first entry that its disk lacks was committed; 0 if it has all committed entries.
        package let lagMilliseconds: Int64
        /// Nil unless the member answers, is not in sync, and lacks committed entries.
        package let copy: CopyProgress?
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
    /// Whether clients can use this node: it leads or is in sync, and the other nodes know its address.
    package let isReady: Bool
    /// Whether the node still lacks entries that it had acknowledged and then lost. Until it has them again, its vote
    /// is marked; see `VoteTally`.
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
        let followers = others.compactMap(follower)
        let isCaughtUp =
            replica.raft.isInSync(identity.node.rawValue) && replica.appliedIndex >= replica.raft.commitIndex
        return NodeStatus(
            node: identity.node, role: replica.raft.role, term: replica.raft.term, leader: replica.leaderID,
            firstIndex: replica.log.firstIndex, lastIndex: replica.raft.lastPosition.index,
            flushedIndex: replica.raft.flushedIndex, commitIndex: replica.raft.commitIndex,
            appliedIndex: replica.appliedIndex, snapshotIndex: replica.log.newestSnapshot?.index ?? 0,
            voters: membership.voters.map { NodeID($0) }, learners: membership.learners.map { NodeID($0) },
            configurationIndex: replica.raft.membershipIndex, isMember: membership.contains(identity.node.rawValue),
            followers: followers,
            isReady: replica.membership.isAdvertised
                && (replica.isLeader ? replica.leader != nil : isCaughtUp),
            isRejoining: replica.raft.isRejoining, diskSpace: replica.diskSpace.lastReading,
            areWritesBlocked: replica.diskSpace.areWritesBlocked)
    }

    private func follower(_ member: MemberID) -> NodeStatus.Follower? {
        guard let progress = replica.raft.progress(of: member) else { return nil }
        let answers = replica.raft.answers(member)
        let isInSync = replica.raft.isInSync(member)
        let lag = replica.raft.lagTicks(of: member) ?? 0
        let isCopying = answers && !isInSync && progress.matched < replica.raft.commitIndex
        return NodeStatus.Follower(
            node: NodeID(member), matchedIndex: progress.matched, isConnected: connectedPeers.contains(NodeID(member)),
            answers: answers, isInSync: isInSync, lagMilliseconds: Int64(lag * settings.tickMilliseconds),
            copy: isCopying ? copy(to: NodeID(member), progress) : nil)
    }

    private func copy(to member: NodeID, _ progress: Progress) -> CopyProgress? {
        if progress.state == .snapshot { return replica.snapshotTransfers.uploads[member] }
        let base = min(replica.log.base.index, replica.raft.commitIndex)
        return CopyProgress(
            source: .log, done: max(progress.matched, base) - base, total: replica.raft.commitIndex - base)
    }
}
