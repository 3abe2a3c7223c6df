import HoldfastBroker
import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// Every node tells clients the leader's view of the voters, so the leader sends it to the other members.
extension Replica {
    /// Interval at which the leader repeats an unchanged report, in milliseconds. A link may have lost the last one.
    private static let voterReportMilliseconds = 500

    /// The leader's view of the voters; nil if this node knows no leader.
    package var voterStatus: VoterStatus? {
        guard let leader else { return nil }
        // An older build sends no reports, and an earlier one would stay for ever.
        if leader != node, !exchangesVoterReports(with: leader) { return VoterStatus() }
        // The report may be that of the previous leader. And a node that hears from the leader is not offline.
        var status = voterMonitor.status
        status.offline.removeAll { $0 == leader || $0 == node }
        status.outOfSync.removeAll { $0 == leader }
        return status
    }

    /// Milliseconds since a voter last had all committed entries, as far as this leader knows; nil if unknown.
    package func millisecondsBehind(_ voter: NodeID) -> Int64? {
        voterMonitor.caughtUpAt(voter).map { monotonicMilliseconds - $0 }
    }

    private func exchangesVoterReports(with peer: NodeID) -> Bool {
        settings.levels.contains(.fourth)
            && members.acquaintances.introduction(of: peer.rawValue)?.levels.contains(.fourth) != false
    }

    private var monotonicMilliseconds: Int64 { clock.now.sinceStart.wholeMilliseconds }

    /// Called at each tick, and when a link has gone.
    func watchVoters() {
        guard isLeader, fault == nil else { return }
        let voters = raft.membership.voters.filter { $0 != node.rawValue }.map { voter in
            VoterMonitor.Observation(
                node: NodeID(voter), isConnected: raft.isConnected(voter), answers: raft.isInTouch(voter),
                matched: raft.progress(of: voter)?.matched ?? 0)
        }
        let hasChanged = voterMonitor.update(
            voters, term: term, commit: raft.cursors.committed, now: monotonicMilliseconds)
        guard hasChanged || isDue(every: Self.voterReportMilliseconds), settings.levels.contains(.fourth) else {
            return
        }
        for member in otherMembers
        where members.acquaintances.introduction(of: member.rawValue)?.levels.contains(.fourth) == true {
            send(.voters(voterMonitor.status), to: member)
        }
    }
}
