import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

package enum ChangeOutcome: Equatable, Sendable {
    case committed(index: UInt64)
    case refused(ChangeRefusalReason)
    /// Leadership was lost before the change was committed. The next leader's configuration shows whether the change
    /// took effect.
    case unknown
}

/// Reports the cluster's members to clients and operators, and proposes membership changes.
package final class MembershipManager {
    /// A change of the voters that waits until the new voters have stored a test entry, the *probe*, usually a no-op.
    /// `Raft.hasCaughtUp` is not enough: it is still true for a node that froze a moment ago, or whose disk hangs while
    /// nothing is being written.
    private struct ProbedChange {
        let change: MembershipChange
        let probe: LogIndex
        let deadline: Instant
        let propose: (RaftLeader) -> Void
        let respond: (ChangeOutcome) -> Void
    }

    var voterMonitor = VoterMonitor()
    private var probed: ProbedChange?
    /// Changes that are in the log and not applied yet, in log order.
    private var proposed = Deque<(index: UInt64, respond: (ChangeOutcome) -> Void)>()

    let context: ReplicaContext
    let consensus: Consensus
    let machine: any StateMachine

    init(context: ReplicaContext, consensus: Consensus, machine: any StateMachine) {
        self.context = context
        self.consensus = consensus
        self.machine = machine
    }

    package var configurations: ConfigurationLog { consensus.members.configurations }
    /// The newest configuration in the log, committed or not.
    package var configuration: GroupConfiguration { consensus.members.newest }
    /// Log index of the configuration that removed this node from the cluster; nil if it was not removed.
    package var removedAt: UInt64? { consensus.members.removedAt }
    package var awaitsMembership: Bool { consensus.members.awaitsMembership }

    /// Configuration whose members are reported to clients: the newest applied one, so that all nodes report the same
    /// members. Configurations that were in the log at startup count as applied, because clients may know them already.
    package var announcedConfiguration: GroupConfiguration {
        configurations.entry(at: max(machine.appliedIndex, consensus.members.recoveredIndex)).configuration
    }

    /// Voters of `announcedConfiguration`, in order of their ids.
    package var announcedVoters: [NodeID] { announcedConfiguration.membership.voters.map { NodeID($0) }.sorted() }

    /// Addresses and rack of `member`, from the log. Uses the member's `Hello` instead if the log has none yet, or if
    /// this node's own address has changed (see `PeerIdentities.hasMoved`).
    package func advertisement(of member: NodeID) -> Advertisement {
        if member == context.node { return consensus.members.peerIdentities.own.advertisement }
        let logged = announcedConfiguration.record(of: member.rawValue).advertisement
        let isMoved = consensus.members.peerIdentities.hasMoved(
            since: announcedConfiguration, self: context.node.rawValue)
        if logged != Advertisement(), !isMoved { return logged }
        return consensus.members.peerIdentities.hello(of: member.rawValue)?.advertisement ?? Advertisement()
    }

    /// Whether `peer` is connected with another data directory than the one that the log records for its id.
    package func isUnknownPeer(_ peer: NodeID) -> Bool { consensus.members.isUnknownPeer(peer) }

    /// Whether the log has this node's current addresses, so that the other nodes can tell them to clients.
    var isAdvertised: Bool {
        announcedConfiguration.record(of: context.node.rawValue).advertisement
            == consensus.members.peerIdentities.own.advertisement
    }

    /// This node and its connected peers, ascending by id. A node that is not a member yet knows no others.
    package var identifiedNodes: [NodeID] {
        (consensus.members.peerIdentities.peers + [context.node.rawValue]).sorted().map { NodeID($0) }
    }

    // MARK: Changes

    /// Proposes a membership change. `record` has new details of a member, and `level` is a new cluster level. If
    /// `leader` is nil, the change is refused with Raft's reason.
    /// `isReplacement` means that a node has requested the change itself, to rejoin with a new disk. A voter that is
    /// removed this way still counts in `configuredVoterCount`, and a standby (a learner that only an operator may
    /// promote) stays a standby.
    package func change(
        _ change: MembershipChange, record: MemberRecord?, level: ClusterLevel?, isReplacement: Bool = false,
        by leader: RaftLeader?,
        _ respond: @escaping (ChangeOutcome) -> Void
    ) {
        guard let leader else { return respond(.refused(consensus.raft.refusal(of: change) ?? .notReady)) }
        if let probed { return respond(.refused(.pending(index: probed.probe))) }
        leader.flushOpenEntry()
        // A voter needs a recorded data directory. Otherwise another machine with the same id could vote in its place.
        if case .promote(let member) = change, consensus.raft.refusal(of: change) == nil,
            let progress = consensus.raft.progress(of: member), configuration.record(of: member).incarnation == 0
        {
            let last = consensus.raft.lastPosition.index
            return respond(.refused(.notCaughtUp(matched: progress.matched, last: last, answers: true)))
        }
        let propose = { [unowned self] (leader: RaftLeader) in
            make(change, record: record, level: level, isReplacement: isReplacement, by: leader, respond)
        }
        let members = consensus.raft.membership
        guard consensus.raft.refusal(of: change) == nil, members.applying(change).voters != members.voters else {
            return propose(leader)
        }
        let limit = Duration.milliseconds(context.settings.raft.maximumLagTicks * context.settings.tickMilliseconds)
        probed = ProbedChange(
            change: change, probe: consensus.raft.lastPosition.index + 1, deadline: context.clock.now + limit,
            propose: propose,
            respond: respond)
        guard members.needsShrinkEntry(before: change) else { return leader.appendNoop() }
        _ = self.propose(.prepareShrink, records: configuration.records, by: leader)
        consensus.drain()
    }

    /// Whether a change of the voters waits for its probe.
    package var isProbing: Bool { probed != nil }

    /// Proposes or refuses the change that waits for its probe. A node that does not store the probe soon counts as
    /// unreachable or behind, and Raft's refusal then names it.
    func endTurn(_ leader: RaftLeader) {
        guard let waiting = probed else { return }
        let isLate = context.clock.now > waiting.deadline
        // The probe for the removal of one of two voters is a configuration, which must be committed first.
        if !isLate, consensus.raft.refusal(of: waiting.change) == .pending(index: waiting.probe) { return }
        if let refusal = consensus.raft.refusal(of: waiting.change) ?? (isLate ? .notReady : nil) {
            probed = nil
            return waiting.respond(.refused(refusal))
        }
        guard consensus.raft.isStored(waiting.probe, forVotersAfter: waiting.change) else { return }
        probed = nil
        leader.flushOpenEntry()
        waiting.propose(leader)
    }

    /// Reports the outcome of the change in the applied entry `index`, if this leader has proposed it.
    func acknowledge(_ index: UInt64) {
        if proposed.first?.index == index { proposed.removeFirst().respond(.committed(index: index)) }
    }

    func onLeadershipEnded(notifiesWaiters: Bool) {
        while let change = proposed.popFirst() { if notifiesWaiters { change.respond(.unknown) } }
        guard let waiting = probed.take(), notifiesWaiters else { return }
        waiting.respond(.refused(.notLeader(leader: nil)))
    }

    private func make(
        _ change: MembershipChange, record: MemberRecord?, level: ClusterLevel?, isReplacement: Bool,
        by leader: RaftLeader,
        _ respond: @escaping (ChangeOutcome) -> Void
    ) {
        let records = record.map(configuration.records(with:)) ?? configuration.records
        switch propose(change, records: records, level: level, isReplacement: isReplacement, by: leader) {
        case .refused(.alreadyMember): confirm(.alreadyMember, by: leader, respond)
        case .refused(.unknownMember): confirm(.unknownMember, by: leader, respond)
        case .refused(let refusal): respond(.refused(refusal))
        case .accepted(let position, _):
            proposed.append((position.index, respond))
            consensus.drain()
        }
    }

    /// Reports `refusal` only after a read barrier has confirmed leadership: a deposed leader's member list may be
    /// stale.
    private func confirm(
        _ refusal: ChangeRefusalReason, by leader: RaftLeader, _ respond: @escaping (ChangeOutcome) -> Void
    ) {
        leader.readBarrier { [unowned self] isCurrent in
            respond(.refused(isCurrent ? refusal : .notLeader(leader: consensus.raft.leader)))
        }
    }

    private func propose(
        _ change: MembershipChange, records: [MemberRecord], level: ClusterLevel? = nil, isReplacement: Bool = false,
        by leader: RaftLeader
    ) -> ChangeResult {
        let configured = configuredVoterCount
        let former = consensus.raft.membership.voters.count
        let standbys = self.configuration.standbys(after: change, isReplacement: isReplacement)
        let result = consensus.raft.change(change)
        guard case .accepted(let position, let membership) = result else { return result }
        let vacancies = configured - (isReplacement ? membership.voters.count : max(membership.voters.count, former))
        let configuration = GroupConfiguration(
            membership: membership, records: records, level: level ?? self.level, vacancies: UInt8(clamping: vacancies),
            standbys: standbys)
        leader.append(configuration, at: position)
        return result
    }

    /// Leader: writes into the log which data directory each member has, and at which addresses clients find it.
    /// With a `level`, the entry is written even if the log has all of that.
    func recordPeerIdentities(_ leader: RaftLeader, level: ClusterLevel? = nil) {
        guard consensus.raft.isReady, !isProbing,
            let records = consensus.members.takeRecordUpdate() ?? level.map({ _ in configuration.records })
        else { return }
        leader.flushOpenEntry()
        if case .refused = propose(.restate, records: records, level: level, by: leader) {
            consensus.members.retryRecordUpdate()
        }
        consensus.drain()
    }

    // MARK: Following the log

    func onApplied(configuration index: UInt64) {
        if let level = configurations.entry(at: index).configuration.level { machine.level = level }
        consensus.perform(consensus.members.onApplied(index))
    }

    /// Time for which each other connected voter keeps backups, in milliseconds; nil for a voter without a bucket.
    package var backupKeepMsOfPeers: [Int64?] { consensus.members.backupKeepMsOfPeers }
    /// Whether a connected voter has the setting `object-store`.
    package var hasPeerWithBucket: Bool { backupKeepMsOfPeers.contains { $0 != nil } }

    func onHello(_ hello: Hello, from peer: NodeID) {
        consensus.perform(consensus.members.rejectOtherClusters(after: hello, of: peer))
        if consensus.isForeign(peer) { return }
        sendLevel(to: peer, supporting: hello.levels)
        consensus.perform(consensus.members.onHello(hello, of: peer, applied: machine.appliedIndex))
    }
}
