import HoldfastBroker
import HoldfastPorts
import HoldfastRaft

/// Reason why the cluster level cannot be raised.
package enum UpgradeObstacle: Error, Equatable, Sendable {
    /// The member is not connected, so its build is unknown.
    case absent(NodeID)
    case olderBuild(NodeID, ClosedRange<ClusterLevel>)
}

extension Replica {
    /// The newest cluster level in the log, committed or not. A new cluster takes the highest of its first leader.
    package var level: ClusterLevel { configuration.level ?? broker.level }

    /// Highest level that all members support; the present one if no build supports more. Throws if a member is not
    /// connected, or if only some members support a higher level.
    package func commonLevel() throws(UpgradeObstacle) -> ClusterLevel {
        var oldest = (node: node, levels: settings.levels)
        var highest = settings.levels.upperBound
        for member in otherMembers {
            guard let levels = members.acquaintances.introduction(of: member.rawValue)?.levels else {
                throw .absent(member)
            }
            highest = max(highest, levels.upperBound)
            if levels.upperBound < oldest.levels.upperBound { oldest = (member, levels) }
        }
        let common = oldest.levels.upperBound
        guard common > level || common == highest else { throw .olderBuild(oldest.node, oldest.levels) }
        return common
    }

    /// Stops this node and returns false if it does not support `level`.
    @discardableResult func requireSupport(of level: ClusterLevel?) -> Bool {
        guard let fault = settings.fault(at: level) else { return true }
        stop(fault)
        return false
    }

    /// Tells a peer whose build is too old the committed level. It could not decode the snapshot that says so.
    func tellLevel(to peer: NodeID, supporting levels: ClosedRange<ClusterLevel>) {
        guard let level = configurations.entry(at: appliedIndex).configuration.level, level > levels.upperBound else {
            return
        }
        send(.level(level), to: peer)
    }
}

extension NodeSettings {
    func fault(at level: ClusterLevel?) -> NodeFault? {
        guard let level, !levels.contains(level) else { return nil }
        return .unsupportedLevel(level, supported: levels)
    }
}
