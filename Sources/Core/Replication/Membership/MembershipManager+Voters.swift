import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// Replication of the voters' status. The leader sends its view to all members, so that every node reports the same
/// status to clients.
extension MembershipManager {
    /// Interval at which the leader resends an unchanged status report, in case a broken link has lost it.
    private static let voterReportInterval = Duration.milliseconds(500)

    /// The leader's view of the voters; nil if this node knows no leader.
    package var voterStatus: VoterStatus? {
        guard let leader = consensus.leaderID else { return nil }
        // The report may come from the previous leader. Correct it: neither the current leader nor this node is
        // offline.
        var status = voterMonitor.status
        status.offline.removeAll { $0 == leader || $0 == context.node }
        status.outOfSync.removeAll { $0 == leader }
        status.behind.removeAll { $0 == leader }
        return status
    }

    /// Whether this leader's `member` has caught up. See `Raft.hasCaughtUp`.
    package func hasCaughtUp(_ member: NodeID) -> Bool { consensus.raft.hasCaughtUp(member.rawValue) }

    /// Whether the voters would have no working majority without this node, as far as it knows. True without a leader.
    /// False for the only voter: nobody expects such a cluster to go on.
    package var isNeededForMajority: Bool {
        let voters = consensus.raft.membership.voters
        guard voters.count > 1, voters.contains(context.node.rawValue) else { return false }
        guard let behind = voterStatus?.behind else { return true }
        let others = voters.count { $0 != context.node.rawValue && !behind.contains(NodeID($0)) }
        return others < Quorum.size(voters: voters.count)
    }

    /// Whether `member` has announced that it will stop soon. False for a member that is not connected.
    package func isLeaving(_ member: NodeID) -> Bool {
        if member == context.node { return consensus.members.isLeaving }
        return consensus.members.peerIdentities.hello(of: member.rawValue)?.isLeaving == true
    }

    private var monotonicMilliseconds: Int64 { context.clock.now.sinceStart.wholeMilliseconds }

    func onVoterReport(_ status: VoterStatus, from peer: NodeID) {
        if peer == consensus.leaderID { voterMonitor.status = status }
    }

    /// Number of voters that answer this leader, itself included; 0 on a node that does not lead.
    package var activeVoterCount: Int { consensus.raft.membership.voters.count { consensus.raft.answers($0) } }

    /// Number of nodes that must have a record before it is acknowledged, if the topic's `min.insync.replicas`
    /// (`minimum`) exceeds a majority, even after the removal of a voter. Otherwise 0: the commit is enough.
    package func copiesBeyondMajority(_ minimum: Int) -> Int {
        guard minimum > 1 else { return 0 }
        let copies = cappedCopies(minimum)
        return copies > 1 && copies > Quorum.size(voters: consensus.raft.membership.voters.count - 1) ? copies : 0
    }

    /// Number of voters that the operator has chosen. It includes those that are down, or replacing their disks.
    package var configuredVoterCount: Int { consensus.raft.membership.voters.count + Int(configuration.vacancies) }

    /// As in Kafka, `min.insync.replicas` never asks for more copies than the cluster is configured to have.
    package func cappedCopies(_ minimum: Int) -> Int { min(minimum, configuredVoterCount) }

    /// Element N is the highest log index that at least N voters have flushed, as far as this leader knows.
    package var flushedIndexByCopies: [UInt64] {
        (0...consensus.raft.membership.voters.count).map { consensus.raft.flushedIndex(copies: $0) }
    }

    /// Updates the leader's view of the voters, and sends it to the members. Called at each tick, and when a link
    /// closes.
    func watchVoters() {
        guard consensus.isLeader, context.fault == nil else { return }
        let voters = consensus.raft.membership.voters.filter { $0 != context.node.rawValue }.map { voter in
            VoterMonitor.Observation(
                node: NodeID(voter), answers: consensus.raft.answers(voter), isInSync: consensus.raft.isInSync(voter),
                hasCaughtUp: consensus.raft.hasCaughtUp(voter))
        }
        let hasChanged = voterMonitor.update(voters, term: consensus.raft.term, now: monotonicMilliseconds)
        guard hasChanged || context.isDue(every: Self.voterReportInterval) else { return }
        for member in consensus.otherMembers where consensus.members.peerIdentities.hello(of: member.rawValue) != nil {
            consensus.send(.voters(voterMonitor.status), to: member)
        }
    }
}
