import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Detects that this node runs from an older copy of its data; see "Old copies" in `Replication.md`.
final class RollbackDetector {
    /// Time for which an old copy waits for peers if it knows of no other node. The cluster may have grown since the
    /// copy was made, and new members need up to five seconds to connect.
    private static let peerWait = Duration.seconds(7)
    private static let reportInterval = Duration.seconds(1)
    /// Number of terms that an old copy skips if it goes on without some witnesses. They may have used the next ones.
    private static let skippedTerms: Term = 1_000

    /// This node's boot epochs as last saved to disk. Only these are sent to peers: a peer must never know a boot epoch
    /// that a crash could erase here.
    private(set) var savedBootEpochs: BootEpochs
    /// Whether this node takes a new boot epoch as soon as it knows a leader.
    private var isRenewalDue = false
    /// Connected peers that run from an old copy, whether they know it or not.
    private var oldCopies: [NodeID] = []

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let appender: LogAppender
    private let witnesses: WitnessMonitor

    init(
        _ context: ReplicaContext, _ storage: Storage, _ consensus: Consensus, _ appender: LogAppender,
        _ witnesses: WitnessMonitor
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.appender = appender
        self.witnesses = witnesses
        savedBootEpochs = storage.log.bootEpochs
        witnesses.announce = { [unowned self] in reportToAll() }
    }

    private var isOldCopy: Bool { storage.log.isOldCopy }
    /// Whether this node is an old copy, or has not caught up since it was one.
    private var isRolledBack: Bool { storage.log.lossTerm == .max }
    private var directory: UInt64 { consensus.members.peerIdentities.own.incarnation }

    func isOldCopy(_ peer: NodeID) -> Bool { oldCopies.contains(peer) }

    /// Whether this node was rolled back, and a peer knows committed entries that it lacks. If it has led alone since,
    /// its log may look newer all the same.
    var lacksCommittedEntries: Bool {
        isRolledBack && witnesses.reports.contains { missingIndex(of: $0) != nil && !predatesAcceptedLoss($0) }
    }

    /// Whether an operator accepted a loss after the commit in `report`, and this log was continued after that. What it
    /// lacks was then given up. A sole voter cannot tell, because it may have reached its term alone.
    private func predatesAcceptedLoss(_ report: BootEpochReport) -> Bool {
        witnesses.wasLossAccepted(since: report.committed.term)
            && !witnesses.wasLossAccepted(since: storage.log.last.term) && !isSoleVoter
    }

    /// Index of an entry that the sender of `report` has committed, and that this log lacks; nil if none is known. A
    /// missing configuration shows even if this log has deleted its own entry at that index.
    private func missingIndex(of report: BootEpochReport) -> UInt64? {
        if report.committedConfiguration > consensus.members.configurations.lastIndex {
            return report.committedConfiguration
        }
        let point = report.committed
        if consensus.raft.lacks(point.position) { return point.index }
        guard point.chain != 0, let own = storage.log.chain(at: point.index), own != 0 else { return nil }
        return own == point.chain ? nil : point.index
    }

    func report(to peer: NodeID) {
        var report = witnesses.ownReport
        report.counterpart = witnesses.counterpart(for: peer)
        report.bootEpochs = savedBootEpochs
        if let progress = consensus.raft.progress(of: peer.rawValue), let lossCount = progress.lossCount {
            report.acknowledged = .init(
                directory: consensus.members.newest.record(of: peer.rawValue).incarnation,
                matched: Position(index: progress.matched, term: consensus.raft.term(at: progress.matched) ?? 0),
                lossCount: lossCount)
        }
        consensus.send(.bootEpochs(report), to: peer)
    }

    private func reportToAll() {
        for peer in consensus.members.peerIdentities.peers { report(to: NodeID(peer)) }
    }

    func onReport(_ report: BootEpochReport, from peer: NodeID) {
        let isFirst = !witnesses.hasReport(of: peer)
        witnesses.onReport(report, from: peer)
        if isFirst, let matched = consensus.raft.progress(of: peer.rawValue)?.matched, report.last.index < matched {
            context.report(.followerLostEntries(peer, acknowledged: matched, last: report.last.index))
        }
        // The original may still run, and would look like an old copy beside the epochs of its copy.
        let operations = report.isOldCopy ? [] : storage.log.remember(report.bootEpochs, of: report.directory)
        if !operations.isEmpty { saveBootEpochs(operations) }
        let hasForgotten = storage.log.bootEpochs.newest(of: report.directory).map(report.bootEpochs.includes) == false
        oldCopies.removeAll { $0 == peer }
        if hasForgotten || report.isOldCopy { oldCopies.append(peer) }
        if provesOldCopy(report) { becomeOldCopy(report, from: peer) }
        if isRolledBack, let index = missingIndex(of: report) { onNewerState(report, of: peer, missing: index) }
        // A snapshot offer needs this report, and should not wait for the next heartbeat.
        if isFirst {
            consensus.raft.repeatSnapshotOffer(to: peer.rawValue)
            consensus.drain()
        }
    }

    private func becomeOldCopy(_ report: BootEpochReport, from peer: NodeID) {
        if !isOldCopy {
            context.report(.oldCopy(knownBy: peer, isLate: consensus.raft.leader != nil && !consensus.raft.isRejoining))
        }
        let lossCount = report.acknowledged.directory == directory ? report.acknowledged.lossCount : 0
        announceBootEpochs(
            after: storage.log.recordOldCopy(start: report.bootEpochs.newest(of: directory), lossCount: lossCount))
        appender.reportLoss()
        consensus.raft.mustNotCampaign = true
        consensus.raft.revertToFollower(term: consensus.raft.term)
        consensus.drain()
        context.callbacks.onConfiguration?()
    }

    /// Saves the peer's members as witnesses, so that this node waits for them after a restart, too. A sole voter stops
    /// if it has committed other entries. Raft could miss that, because both logs may have used the same term.
    private func onNewerState(_ report: BootEpochReport, of peer: NodeID, missing index: UInt64) {
        let operations = storage.log.remember(laterMembers: report.membership.voters)
        let hasForked = isSoleVoter && index <= min(storage.log.committed.index, consensus.raft.intactIndex)
        if hasForked, !consensus.raft.lacksState {
            storage.restartProcess(.committedConflict(index: index, peer: peer), after: operations)
        } else if !operations.isEmpty {
            storage.submit(operations)
        }
    }

    private var isSoleVoter: Bool { consensus.members.newest.membership.voters == [context.node.rawValue] }

    /// Forgets the report of a disconnected peer, and schedules a new boot epoch. The peers that are still connected
    /// learn that epoch, and can then detect any copy of this node's data from before the disconnection.
    func onDisconnected(_ peer: NodeID) {
        if witnesses.hasReport(of: peer) { isRenewalDue = true }
        witnesses.onDisconnected(peer)
        oldCopies.removeAll { $0 == peer }
    }

    /// Whether `report` proves that this node runs from an old copy: the sender remembers a boot epoch, a loss of
    /// entries or an acknowledgement of this node that the local data lacks. A sole voter has every committed entry.
    private func provesOldCopy(_ report: BootEpochReport) -> Bool {
        if let start = report.bootEpochs.newest(of: directory), !storage.log.bootEpochs.includes(start) { return true }
        if isSoleVoter, consensus.isLeader, missingIndex(of: report) != nil { return true }
        let acknowledged = report.acknowledged
        // A later leader may have replaced the entries that a leader of an earlier term remembers.
        guard acknowledged.directory == directory, report.term >= consensus.raft.term else { return false }
        guard acknowledged.lossCount == storage.log.lossCount else {
            return acknowledged.lossCount > storage.log.lossCount
        }
        // The leader learns of a loss a moment before it lowers its match index.
        return !storage.log.isRejoining && consensus.raft.lacks(acknowledged.matched)
    }

    func tick() {
        if context.ticks == 1 { writeBootMarker() }
        // A node whose disk hangs cannot vote, so it must count as absent.
        if context.isDue(every: Self.reportInterval), !storage.areWritesStalled { reportToAll() }
        if isOldCopy { return learnTerm() }
        if storage.log.isKnownCopy { trustAddressesIfUnused() }
        // Renew the boot epoch periodically. Otherwise, a copy taken from the running node would keep the current boot
        // epoch, and could not be detected.
        if context.isDue(every: context.settings.bootEpochRenewalInterval) { isRenewalDue = true }
        guard isRenewalDue, consensus.raft.leader != nil, !witnesses.reports.isEmpty,
            savedBootEpochs == storage.log.bootEpochs
        else { return }
        isRenewalDue = false
        announceBootEpochs(after: storage.log.renewBootEpoch())
    }

    private func learnTerm() {
        // Wait until the loss of entries is recorded on disk. A leader's match index for this node may be the only
        // other evidence, and rejoining lowers it.
        guard savedBootEpochs == storage.log.bootEpochs, var term = witnesses.highestTerm else { return }
        let others = context.settings.peers.filter { $0 != context.node.rawValue }
        let knowsNobody = others.isEmpty && witnesses.reports.isEmpty && !context.settings.isStandalone
        if knowsNobody, context.ticks < context.settings.ticks(in: Self.peerWait) { return }
        if !witnesses.abandoned.isEmpty { term += Self.skippedTerms }
        consensus.raft.revertToFollower(term: term)
        consensus.drain()
        // The accepted loss also covers the skipped terms, which only the absent nodes may have seen.
        if !witnesses.abandoned.isEmpty { witnesses.raiseResumeTerm(to: term + 1) }
        announceBootEpochs(after: storage.log.endOldCopy())
        context.report(.termLearned(term))
    }

    /// Lets a copy use the addresses in its log again, once `peers` names all members. Members that join later
    /// cannot belong to the original cluster.
    private func trustAddressesIfUnused() {
        let unnamed = consensus.otherMembers.filter { !context.settings.peers.contains($0.rawValue) }
        guard !storage.log.isRejoining, unnamed.isEmpty else { return }
        storage.submit(storage.log.endKnownCopy())
    }

    private func saveBootEpochs(_ operations: [DiskOperation], then completed: @escaping () -> Void = {}) {
        storage.submit(operations) { [unowned self, saved = storage.log.bootEpochs] in
            savedBootEpochs = saved
            completed()
        }
    }

    private func writeBootMarker() {
        storage.run(storage.log.bootMarkerJob(savedBootEpochs), as: .bootMarker) { _ in }
    }

    private func announceBootEpochs(after operations: [DiskOperation]) {
        saveBootEpochs(operations) { [unowned self] in
            writeBootMarker()
            reportToAll()
        }
    }
}
