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
    /// The newest cluster level in the log, committed or not. A new cluster starts at the highest level that its first
    /// leader supports.
    package var level: ClusterLevel { configuration.level ?? machine.level }

    /// Highest cluster level that all members support. Throws if a member does not answer, or if a member's older
    /// build is all that prevents an upgrade.
    package func commonLevel() throws(UpgradeError) -> ClusterLevel {
        var oldest = (node: context.node, levels: context.settings.levels)
        var highest = context.settings.levels.upperBound
        for member in consensus.otherMembers {
            guard consensus.raft.answers(member.rawValue),
                let levels = consensus.members.peerIdentities.hello(of: member.rawValue)?.levels
            else { throw .absent(member) }
            highest = max(highest, levels.upperBound)
            if levels.upperBound < oldest.levels.upperBound { oldest = (member, levels) }
        }
        let common = oldest.levels.upperBound
        guard common > level || common == highest else { throw .olderBuild(oldest.node, oldest.levels) }
        return common
    }

    /// Sends the committed cluster level to a peer whose build does not support it, so that the peer stops with a clear
    /// error instead of failing to decode a snapshot.
    func sendLevel(to peer: NodeID, supporting levels: ClosedRange<ClusterLevel>) {
        guard let level = configurations.entry(at: machine.appliedIndex).configuration.level, level > levels.upperBound
        else {
            return
        }
        consensus.send(.level(level), to: peer)
    }
}

extension ReplicationSettings {
    func fault(at level: ClusterLevel?) -> NodeError? {
        guard let level, !levels.contains(level) else { return nil }
        return .unsupportedLevel(level, supported: levels)
    }
}
