import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// Reason why the cluster level cannot be raised.
package enum UpgradeError: Error, Equatable, Sendable {
    /// The member does not answer, so the cluster levels that it supports are unknown.
    case absent(NodeID)
    case olderBuild(NodeID, ClosedRange<ClusterLevel>)
}

extension MembershipManager {
    /// The newest cluster level in the log, committed or not.
    package var level: ClusterLevel { configuration.level ?? machine.level }

    /// Whether the applied log has a level at which clients are served. A new or a migrated cluster has none yet.
    package var hasLevel: Bool {
        configurations.entry(at: machine.appliedIndex).configuration.level?.rules.servesClients ?? false
    }

    /// Leader: logs the first level, unless it is in the log already. A new cluster gets the highest level that its
    /// connected members support. A migrated cluster gets level 1, so that its data is in a released format.
    func logFirstLevel(_ leader: RaftLeader) {
        if configuration.level?.rules.servesClients == true { return }
        let others = consensus.otherMembers.compactMap { levels(of: $0) }
        let first = level.rules.servesClients ? highestLevel(supportedBy: others) : .first
        recordPeerIdentities(leader, level: first)
    }

    /// Highest cluster level that all members support. Throws if a member does not answer, or if a member's older
    /// build is all that prevents an upgrade.
    package func commonLevel() throws(UpgradeError) -> ClusterLevel {
        var builds = [(node: context.node, levels: context.settings.levels)]
        for member in consensus.otherMembers {
            guard consensus.raft.answers(member.rawValue), let levels = levels(of: member) else {
                throw .absent(member)
            }
            builds.append((member, levels))
        }
        let common = max(highestLevel(supportedBy: builds.map(\.levels)), level)
        let oldest = builds.min { $0.levels.upperBound < $1.levels.upperBound } ?? builds[0]
        guard common > level || builds.allSatisfy({ $0.levels.upperBound == common }) else {
            throw .olderBuild(oldest.node, oldest.levels)
        }
        return common
    }

    /// Level to which `holdfast cluster upgrade` could raise the cluster, as far as this node knows; nil for none.
    package var reachableLevel: ClusterLevel? {
        let others = consensus.otherMembers.compactMap { levels(of: $0) }
        let common = highestLevel(supportedBy: others)
        return hasLevel && others.count == consensus.otherMembers.count && common > level ? common : nil
    }

    private func levels(of member: NodeID) -> ClosedRange<ClusterLevel>? {
        consensus.members.peerIdentities.hello(of: member.rawValue)?.levels
    }

    private func highestLevel(supportedBy others: [ClosedRange<ClusterLevel>]) -> ClusterLevel {
        ClusterLevel.all.last { level in (others + [context.settings.levels]).allSatisfy { $0.supports(level) } }
            .map { max($0, .first) } ?? .first
    }

    /// Sends the committed cluster level to a peer whose build does not support it, so that the peer stops with a clear
    /// error instead of failing to decode a snapshot.
    func sendLevel(to peer: NodeID, supporting levels: ClosedRange<ClusterLevel>) {
        guard let level = configurations.entry(at: machine.appliedIndex).configuration.level, !levels.supports(level)
        else { return }
        consensus.send(.level(level), to: peer)
    }
}

extension ReplicationSettings {
    func fault(at level: ClusterLevel?) -> NodeError? {
        guard let level, !levels.supports(level) else { return nil }
        return .unsupportedLevel(level, supported: levels)
    }
}
