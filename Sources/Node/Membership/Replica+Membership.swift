import HoldfastBroker
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

package enum ChangeOutcome: Equatable, Sendable {
    case committed(index: UInt64)
    case refused(ChangeRefusal)
    /// Leadership was lost before the change was committed. The next leader's configuration shows whether it was made.
    case unknown
}

extension Replica {
    package var configurations: ConfigurationLog { members.configurations }
    /// The newest configuration in the log, committed or not.
    package var configuration: GroupConfiguration { members.newest }
    /// Log index of the configuration that removed this node from the cluster; nil if it was not removed.
    package var removedAt: UInt64? { members.removedAt }
    package var awaitsMembership: Bool { members.awaitsMembership }

    /// The configuration from which clients learn the nodes: the newest applied one, so that all nodes give the same
    /// answer. Configurations that were in the log at the start count at once, because clients may know them already.
    package var announcedConfiguration: GroupConfiguration {
        configurations.entry(at: max(appliedIndex, members.recoveredIndex)).configuration
    }

    /// Addresses and rack of `member`: from the log or, if the log has none yet, from the member's introduction.
    package func advertisement(of member: NodeID) -> Advertisement {
        if member == node { return members.acquaintances.own.advertisement }
        let logged = announcedConfiguration.record(of: member.rawValue).advertisement
        if logged != Advertisement() { return logged }
        return members.acquaintances.introduction(of: member.rawValue)?.advertisement ?? logged
    }

    /// Whether the log has this node's present addresses, so that the other nodes can tell them to clients.
    var isAdvertised: Bool {
        announcedConfiguration.record(of: node.rawValue).advertisement == members.acquaintances.own.advertisement
    }

    /// This node and its connected peers, ascending by id. A node that is not a member yet knows no others.
    package var introducedNodes: [NodeID] {
        (members.acquaintances.peers + [node.rawValue]).sorted().map { NodeID($0) }
    }

    var otherMembers: [NodeID] {
        (raft.membership.voters + raft.membership.learners).map { NodeID($0) }.filter { $0 != node }
    }

    /// Whether this node must not stand for election: its id belongs to another data directory, it is an old copy, or
    /// its log lacks applied entries. Such a log may lack the newest configuration, and so count votes wrongly.
    var mustNotCampaign: Bool { members.isOtherData || isOldCopy || appliedIndex > log.lastIndex }

    // MARK: Changes

    /// `record` has the member's new details, `level` the new cluster level; nil keeps the old ones. `answer` is called
    /// once, with the outcome.
    package func change(
        _ change: MembershipChange, record: MemberRecord? = nil, level: ClusterLevel? = nil,
        _ answer: @escaping (ChangeOutcome) -> Void
    ) {
        sealTurn()
        // A voter needs a recorded data directory. Otherwise another machine with the same id could vote in its place.
        if case .promote(let member) = change, raft.refusal(of: change) == nil,
            let progress = raft.progress(of: member), configuration.record(of: member).incarnation == 0
        {
            return answer(.refused(.notCaughtUp(matched: progress.matched, last: log.lastIndex)))
        }
        let records = record.map(configuration.records(with:)) ?? configuration.records
        switch propose(change, records: records, level: level) {
        case .refused(.alreadyMember): answerIfLeader(.alreadyMember, answer)
        case .refused(.unknownMember): answerIfLeader(.unknownMember, answer)
        case .refused(let refusal): answer(.refused(refusal))
        case .accepted(let position, _):
            waiters.add(.init(index: position.index, ticket: position.index, target: ChangeWaiter(answer)))
            drain()
        }
    }

    /// Confirms leadership first: a deposed leader's member list may be stale.
    private func answerIfLeader(_ refusal: ChangeRefusal, _ answer: @escaping (ChangeOutcome) -> Void) {
        readBarrier { [unowned self] isLeader in
            answer(.refused(isLeader ? refusal : .notLeader(leader: leader?.rawValue)))
        }
    }

    private func propose(
        _ change: MembershipChange, records: [MemberRecord], level: ClusterLevel? = nil
    ) -> ChangeResult {
        let result = raft.change(change)
        guard case .accepted(let position, let membership) = result else { return result }
        let configuration = GroupConfiguration(membership: membership, records: records, level: level ?? self.level)
        appendOwn(kind: .configuration, payload: [configuration.encoded()], at: position)
        remember(configuration, at: position.index)
        return result
    }

    /// Leader: writes into the log which data directory each member has, and at which addresses clients find it.
    func recordIntroductions() {
        guard raft.isReady, let records = members.takeDueRecords() else { return }
        sealTurn()
        if case .refused = propose(.restate, records: records) { members.keepRecordsDue() }
        drain()
    }

    // MARK: Following the log

    func remember(_ configuration: GroupConfiguration, at index: UInt64) {
        members.append(configuration, at: index)
        onConfiguration?()
    }

    /// Decodes and remembers the configuration in `entry`. False if that fails and the node has to stop.
    func remember(_ entry: LogEntry) -> Bool {
        do {
            let configuration = try GroupConfiguration(decoding: entry.payload)
            guard requireSupport(of: configuration.level) else { return false }
            remember(configuration, at: entry.index)
            return true
        } catch {
            stop(.undecodableEntry(index: entry.index, error))
            return false
        }
    }

    func forgetConfigurations(after index: UInt64) {
        if members.truncate(after: index) { onConfiguration?() }
    }

    func configurationApplied(at index: UInt64) {
        if let level = configurations.entry(at: index).configuration.level { broker.level = level }
        perform(members.onApplied(index))
        guard isLeader, !configuration.membership.contains(node.rawValue) else { return }
        // This leader was removed, and Raft has told another member to take over.
        handOverTicks = 0
        perform(members.leave(at: index))
    }

    func introduced(_ peer: NodeID, as introduction: Introduction) {
        perform(members.refuseForeigners(after: introduction, of: peer))
        if isForeign(peer) { return }
        tellLevel(to: peer, supporting: introduction.levels)
        perform(members.onIntroduction(introduction, of: peer, applied: appliedIndex))
    }
}

private final class ChangeWaiter: ProposalWaiter {
    private let answer: (ChangeOutcome) -> Void

    init(_ answer: @escaping (ChangeOutcome) -> Void) { self.answer = answer }

    func proposalEnded(ticket: UInt64, _ outcome: ProposalOutcome) {
        switch outcome {
        case .applied: answer(.committed(index: ticket))
        case .unknown: answer(.unknown)
        }
    }
}
