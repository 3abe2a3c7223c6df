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

extension RaftReplica {
    package func status(connectedPeers: Set<NodeID>) -> NodeStatus {
        let membership = consensus.raft.membership
        let others = (membership.voters + membership.learners).filter { $0 != context.node.rawValue }
        let followers = others.compactMap { follower($0, isConnected: connectedPeers.contains(NodeID($0))) }
        let isCaughtUp =
            consensus.raft.isInSync(context.node.rawValue) && machine.appliedIndex >= consensus.raft.commitIndex
        return NodeStatus(
            node: context.node, role: consensus.raft.role, term: consensus.raft.term, leader: consensus.leaderID,
            firstIndex: storage.log.firstIndex, lastIndex: consensus.raft.lastPosition.index,
            flushedIndex: consensus.raft.flushedIndex, commitIndex: consensus.raft.commitIndex,
            appliedIndex: machine.appliedIndex, snapshotIndex: storage.log.newestSnapshot?.index ?? 0,
            voters: membership.voters.map { NodeID($0) }, learners: membership.learners.map { NodeID($0) },
            configurationIndex: consensus.raft.membershipIndex, isMember: membership.contains(context.node.rawValue),
            followers: followers,
            isReady: self.membership.isAdvertised
                && (consensus.isLeader ? leader != nil : isCaughtUp),
            isRejoining: consensus.raft.isRejoining, diskSpace: diskSpace.lastReading,
            areWritesBlocked: diskSpace.areWritesBlocked)
    }

    private func follower(_ member: MemberID, isConnected: Bool) -> NodeStatus.Follower? {
        guard let progress = consensus.raft.progress(of: member) else { return nil }
        let answers = consensus.raft.answers(member)
        let isInSync = consensus.raft.isInSync(member)
        let lag = consensus.raft.lagTicks(of: member) ?? 0
        let isCopying = answers && !isInSync && progress.matched < consensus.raft.commitIndex
        return NodeStatus.Follower(
            node: NodeID(member), matchedIndex: progress.matched, isConnected: isConnected,
            answers: answers, isInSync: isInSync, lagMilliseconds: Int64(lag * context.settings.tickMilliseconds),
            copy: isCopying ? copy(to: NodeID(member), progress) : nil)
    }

    private func copy(to member: NodeID, _ progress: Progress) -> CopyProgress? {
        if progress.state == .snapshot { return snapshotTransfers.uploads[member] }
        let base = min(storage.log.base.index, consensus.raft.commitIndex)
        return CopyProgress(
            source: .log, done: max(progress.matched, base) - base, total: consensus.raft.commitIndex - base)
    }
}
