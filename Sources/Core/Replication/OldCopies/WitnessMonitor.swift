import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Tracks the witnesses, the nodes that may have entries which another node has lost. It tells the operator which of
/// them are awaited, and carries out the decision to go on without them. See `LostEntries.md`.
package final class WitnessMonitor {
    /// Time without a report after which a peer counts as absent. A wait is reported only after this time, too.
    private static let silenceLimit = Duration.seconds(3)
    /// Time for which a node whose entries were replaced waits for a leader before it stops. The others may need its
    /// vote first.
    private static let electionWait = Duration.seconds(10)

    /// Risk because of which this node waits; nil if it does not wait, or has only just begun to.
    package private(set) var possibleLoss: PossibleLoss?
    /// Absent nodes that the operator has given up. The decision ends with the wait, or when the node answers.
    private(set) var abandoned: [MemberID] = []
    /// Sends `ownReport` to all peers.
    var announce: () -> Void = {}
    /// Newest report of each connected peer, and the tick at which it no longer counts as an answer.
    private var received: [MemberID: (report: BootEpochReport, expiry: Int)] = [:]
    /// Peers with an empty data directory, each with the tick at which that is no longer certain.
    private var emptyPeers: [MemberID: Int] = [:]
    private var probedPeers: Set<MemberID> = []
    /// Last tick in which this node had a leader.
    private var lastLedTick = 0

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let appender: LogAppender
    private let machine: any StateMachine

    init(
        _ context: ReplicaContext, _ storage: Storage, _ consensus: Consensus, _ appender: LogAppender,
        _ machine: any StateMachine
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.appender = appender
        self.machine = machine
        updateRaft()
    }

    // MARK: Reports

    var ownReport: BootEpochReport {
        BootEpochReport(
            directory: consensus.members.peerIdentities.own.incarnation, bootEpochs: storage.log.bootEpochs,
            term: consensus.raft.term, isOldCopy: storage.log.isOldCopy, last: consensus.raft.lastPosition,
            membership: consensus.raft.membership, isRejoining: consensus.raft.isRejoining,
            lastIntact: consensus.raft.lastIntactPosition, committed: storage.log.committed,
            committedConfiguration: consensus.members.configurations.entry(at: storage.log.committed.index).index,
            hasInnerDamage: hasInnerDamage, resumeTerm: storage.log.resumeTerm,
            protected: consensus.raft.protectedPosition)
    }

    private var hasInnerDamage: Bool {
        let ranges = storage.log.damagedRanges
        guard let first = ranges.first?.first else { return false }
        let count = ranges.reduce(0) { $0 + $1.last - $1.first + 1 }
        return first + count <= storage.log.lastIndex || first <= consensus.raft.commitIndex
    }

    /// Reports of the connected peers, ascending by id.
    var reports: [BootEpochReport] { received.sorted { $0.key < $1.key }.map(\.value.report) }

    func report(of peer: NodeID) -> BootEpochReport? { received[peer.rawValue]?.report }
    func hasReport(of peer: NodeID) -> Bool { received[peer.rawValue] != nil }

    /// Value of `BootEpochReport.counterpart` in a report to `peer`.
    func counterpart(for peer: NodeID) -> Position {
        guard let theirs = report(of: peer)?.protected else { return .zero }
        // A leader has all committed entries. Another node can speak only for those up to its own last one.
        let isLeader = consensus.raft.role == .leader
        let end = isLeader ? consensus.raft.lastPosition : consensus.raft.protectedPosition
        guard isLeader || end > theirs else { return .zero }
        let index = theirs.index
        // Later entries have at least the term of the last one.
        if index > end.index { return Position(index: index, term: end.term) }
        let applied = index <= machine.appliedIndex ? machine.term(at: index) : nil
        return Position(index: index, term: applied ?? storage.log.knownTerm(at: index) ?? 0)
    }

    /// Stops this node and returns false if `peer` has replaced an entry that is committed and intact here. Raft cannot
    /// see that without a leader, or once the leader has deleted this part of its log.
    @discardableResult func checkProtectedEntry(against peer: NodeID) -> Bool {
        let own = consensus.raft.protectedPosition
        guard let theirs = reportedCounterpart(of: peer), theirs.term != 0, theirs != own else { return true }
        context.stop(.committedConflict(index: own.index, peer: peer))
        return false
    }

    /// Whether a conflict with the log of `leader` would have been found by now.
    func hasComparedLog(with leader: NodeID) -> Bool {
        leader == consensus.leaderID && consensus.raft.isProtectedEntryVerified
            || reportedCounterpart(of: leader) != nil
    }

    /// Nil if the report is about another entry, or comes from a deposed leader, which may lack committed entries.
    private func reportedCounterpart(of peer: NodeID) -> Position? {
        guard let report = report(of: peer), report.term >= consensus.raft.term,
            report.counterpart.index == consensus.raft.protectedPosition.index
        else { return nil }
        return report.counterpart
    }

    /// Whether this node has just started, and a voter has neither reported nor turned out to be down. That voter may
    /// be the only one to know that this node or a candidate is an old copy, so this node does not vote yet.
    var awaitsFirstReports: Bool {
        context.time(ofTicks: context.ticks) < context.settings.startupWait
            && consensus.raft.membership.voters.contains { $0 != context.node.rawValue && !probedPeers.contains($0) }
    }

    /// Notes that `peer` has answered, or that its machine has refused a connection.
    func onProbed(_ peer: NodeID) { if awaitsFirstReports { probedPeers.insert(peer.rawValue) } }

    func onReport(_ report: BootEpochReport, from peer: NodeID) {
        // A peer that restarts to cut its log forgets the operator's decision.
        if !hasReport(of: peer), !abandoned.isEmpty, !abandoned.contains(peer.rawValue) {
            consensus.send(.lossAccepted(PossibleLoss(absent: abandoned.map { NodeID($0) })), to: peer)
        }
        received[peer.rawValue] = (report, context.tick(in: Self.silenceLimit))
        onProbed(peer)
        if report.last == .zero, consensus.members.isUnknownPeer(peer) { return onEmptyPeer(peer) }
        emptyPeers[peer.rawValue] = nil
        raiseResumeTerm(to: report.resumeTerm)
        if isLeaderless(for: Self.electionWait), wasLossAccepted(since: consensus.raft.protectedPosition.term) {
            checkProtectedEntry(against: peer)
        }
        abandoned.removeAll { $0 == peer.rawValue }
        // A voter that knows of committed entries which it has lost asks nobody for votes.
        if report.isRejoining, report.last < consensus.raft.lastPosition { consensus.raft.mayCampaignAsLearner = true }
        updateRaft()
    }

    func onDisconnected(_ peer: NodeID) { received[peer.rawValue] = nil }

    /// Notes that `peer` runs with an empty data directory, and so knows no later state. That is no answer for a voter,
    /// whose former disk may still exist.
    package func onEmptyPeer(_ peer: NodeID) {
        guard
            consensus.raft.possibleMembers.contains(peer.rawValue) || consensus.raft.membership.contains(peer.rawValue)
        else { return }
        onProbed(peer)
        emptyPeers[peer.rawValue] = context.tick(in: Self.silenceLimit)
    }

    // MARK: The wait

    /// The nodes that answer, this one included, and the members according to the newest of their logs.
    private struct Survey {
        var answers: [(id: MemberID, report: BootEpochReport)]

        var membership: Membership {
            let known = answers.map(\.report).filter { !$0.membership.voters.isEmpty }
            return known.max { $0.last < $1.last }?.membership ?? Membership(voters: [])
        }

        func hasMajority(where counts: (BootEpochReport) -> Bool = { _ in true }) -> Bool {
            let voters = membership.voters
            return answers.count { voters.contains($0.id) && counts($0.report) } >= Quorum.size(voters: voters.count)
        }

        var lostEntries: ClosedRange<UInt64>? {
            let committed = answers.map(\.report.committed.position).max() ?? .zero
            let intact = answers.map(\.report.lastIntact).max() ?? .zero
            return intact >= committed ? nil : min(intact.index &+ 1, committed.index)...committed.index
        }
    }

    private var survey: Survey {
        let peers = received.filter { context.ticks < $0.value.expiry && emptyPeers[$0.key] == nil }
        let answers = peers.sorted { $0.key < $1.key }.map { ($0.key, $0.value.report) }
        return Survey(answers: [(context.node.rawValue, ownReport)] + answers)
    }

    private func waived(in membership: Membership) -> [MemberID] {
        abandoned + emptyPeers.filter { context.ticks < $0.value && !membership.voters.contains($0.key) }.keys.sorted()
    }

    private func absentNodes(_ survey: Survey) -> [NodeID] {
        let settled = survey.answers.map(\.id) + waived(in: survey.membership)
        let witnesses = survey.membership.witnesses(possibleMembers: consensus.raft.possibleMembers)
        return witnesses.filter { !settled.contains($0) }.map { NodeID($0) }
    }

    /// Highest term of all witnesses; nil until all have answered.
    var highestTerm: Term? {
        let survey = survey
        guard survey.hasMajority(), absentNodes(survey).isEmpty else { return nil }
        return survey.answers.map(\.report.term).max()
    }

    /// Whether a majority of the voters answers. Without one, accepting a loss does not help.
    package var hasMajority: Bool { survey.hasMajority() }

    private var isLongWithoutLeader: Bool { isLeaderless(for: Self.silenceLimit) }

    private func isLeaderless(for time: Duration) -> Bool {
        context.ticks - lastLedTick >= context.settings.ticks(in: time)
    }

    /// Whether no node leads although all witnesses answer, and one of them has all that is known to be committed.
    var isNothingAtRisk: Bool { isLongWithoutLeader && highestTerm != nil && survey.lostEntries == nil }

    private func findPossibleLoss() -> PossibleLoss? {
        guard isLongWithoutLeader else { return nil }
        let survey = survey
        let hasIntactMajority = survey.hasMajority { !$0.isRejoining && $0.lastIntact == $0.last }
        var loss = PossibleLoss(absent: absentNodes(survey), entries: survey.lostEntries)
        loss.needsRecovery = loss.entries != nil && survey.answers.contains(where: \.report.hasInnerDamage)
        let isBlocked = survey.hasMajority() && (!hasIntactMajority || loss.entries != nil)
        guard isBlocked || storage.log.isOldCopy else { return nil }
        return loss.absent.isEmpty && loss.entries == nil ? nil : loss
    }

    func tick() {
        if consensus.leaderID == nil {
            updateRaft()
        } else {
            lastLedTick = context.ticks
            abandoned = []
            consensus.raft.waivedWitnesses = []
        }
        let loss = findPossibleLoss()
        if let loss, loss != possibleLoss { context.report(.awaitingWitnesses(loss)) }
        possibleLoss = loss
    }

    private func updateRaft() {
        consensus.raft.possibleMembers = context.settings.peers + storage.log.laterMembers
        consensus.raft.waivedWitnesses = waived(in: consensus.raft.membership)
        let current = received.values.filter { context.ticks < $0.expiry && !$0.report.isOldCopy }
        consensus.raft.reportedCommit = current.map(\.report.lastIntactCommit).max() ?? .zero
    }

    // MARK: The operator's decision

    /// Lets this node and its peers go on despite `possibleLoss`.
    package func acceptLoss() {
        guard let loss = possibleLoss, !loss.needsRecovery else { return }
        for peer in received.keys.sorted() { consensus.send(.lossAccepted(loss), to: NodeID(peer)) }
        onAccepted(loss)
    }

    /// Whether an operator has accepted a loss during or after `term`. Clients of that term may then rely on entries
    /// that no longer exist.
    package func wasLossAccepted(since term: Term) -> Bool { term < storage.log.resumeTerm }

    /// Stores the term and tells all peers, so that a candidate knows it before it gets this node's vote.
    func raiseResumeTerm(to term: Term) {
        guard term > storage.log.resumeTerm else { return }
        storage.submit(storage.log.saveResumeTerm(term))
        announce()
    }

    func onAccepted(_ loss: PossibleLoss) {
        guard consensus.leaderID == nil else { return }
        context.report(.lossAccepted(loss))
        raiseResumeTerm(to: survey.answers.reduce(0) { max($0, $1.report.term &+ 1) })
        abandoned += absentNodes(survey).filter(loss.absent.contains).map(\.rawValue)
        guard let index = loss.entries?.upperBound, consensus.raft.knownCommit.index <= index else { return }
        forgetLostCommit()
    }

    /// Applies an operator's decision that this node has missed, before it handles an append of `term`. A leader that
    /// was elected after the decision may send other entries in place of the lost ones. They are not committed yet.
    func beforeAppend(of term: Term) {
        let known = consensus.raft.knownCommit
        guard wasLossAccepted(since: known.term), !wasLossAccepted(since: term) else { return }
        if known > consensus.raft.lastIntactPosition { forgetLostCommit() }
    }

    private func forgetLostCommit() {
        // Intact entries after the damage may be the last copy, so they stay protected.
        guard !hasInnerDamage else { return }
        consensus.raft.acceptLossOfCommittedEntries()
        appender.recordCommit()
        storage.submit(storage.log.rewriteState())
    }
}
