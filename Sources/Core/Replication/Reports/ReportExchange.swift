import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Exchanges `PeerReport`s with the other nodes, passes their evidence to Raft, and saves Raft's decisions to disk.
///
/// Reports reveal an *old copy*: a node that runs from an earlier copy of its data directory. Each node takes a new
/// *boot epoch* when it starts and periodically afterwards, and its peers remember the newest one. If a peer remembers
/// epoch 8 of this node, but the local data ends at epoch 5, the data is an old copy. See "Old copies" in
/// `Replication.md`.
final class ReportExchange {
    private static let reportInterval = Duration.seconds(1)

    /// This node's boot epochs as last saved to disk. Only these are sent to peers: a peer must never know a boot epoch
    /// that a crash could erase here.
    private(set) var savedBootEpochs: BootEpochs
    /// Whether this node takes a new boot epoch as soon as it knows a leader.
    private var isRenewalDue = false
    /// This node's boot epoch according to the report that Raft has got last.
    private var reportedStart: BootEpochs.Start?
    /// Value of `Raft.possibleLoss` at the last tick.
    private var possibleLoss: PossibleLoss?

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
        savedBootEpochs = storage.log.bootEpochs
    }

    private var directory: UInt64 { consensus.members.peerIdentities.own.incarnation }
    var areBootEpochsSaved: Bool { savedBootEpochs == storage.log.bootEpochs }

    // MARK: Reports

    func report(to peer: NodeID) {
        let log = consensus.raft.report(to: peer.rawValue) { [machine] in
            $0 <= machine.appliedIndex ? machine.term(at: $0) : nil
        }
        var report = PeerReport(log: log, directory: directory, bootEpochs: savedBootEpochs)
        report.receiversDirectory = consensus.members.newest.record(of: peer.rawValue).incarnation
        appender.recordCommit()
        if storage.log.committed.position == log.committed { report.committedChain = storage.log.committed.chain }
        report.committedConfiguration = consensus.members.configurations.entry(at: log.committed.index).index
        consensus.send(.report(report), to: peer)
    }

    private func reportToAll() {
        for peer in consensus.members.peerIdentities.peers { report(to: NodeID(peer)) }
    }

    func onReport(_ report: PeerReport, from peer: NodeID) {
        var log = report.log
        if report.receiversDirectory != directory { log.acknowledged = nil }
        if !consensus.raft.hasReport(of: peer.rawValue),
            let matched = consensus.raft.progress(of: peer.rawValue)?.matched, log.last.index < matched
        {
            context.report(.followerLostEntries(peer, acknowledged: matched, last: log.last.index))
        }
        // Do not remember the boot epochs of an old copy. The node that it was copied from may still be running. That
        // node lacks these epochs, and would then look like an old copy itself.
        let operations = log.trust == .oldCopy ? [] : storage.log.remember(report.bootEpochs, of: report.directory)
        if !operations.isEmpty { saveBootEpochs(operations) }
        let wasExcluded = consensus.isExcluded(peer)
        reportedStart = report.bootEpochs.newest(of: directory)
        consensus.raft.onReport(log, evidence(in: report, of: peer), from: peer.rawValue)
        consensus.drain()
        if consensus.isExcluded(peer), !wasExcluded { context.report(.otherGenerationRefused(peer)) }
    }

    private func evidence(in report: PeerReport, of peer: NodeID) -> ReportEvidence {
        let own = storage.log.bootEpochs
        var evidence = ReportEvidence()
        evidence.isRecognized = !consensus.members.isUnknownPeer(peer)
        evidence.knowsLaterStart = reportedStart.map(own.includes) == false
        evidence.hasForgottenStart = own.newest(of: report.directory).map(report.bootEpochs.includes) == false
        let index = report.log.committed.index
        // A missing configuration shows even if this log has deleted its own entry at that index.
        if report.committedConfiguration > consensus.members.configurations.lastIndex {
            evidence.missingCommit = report.committedConfiguration
        } else if report.committedChain != 0, let chain = storage.log.chain(at: index), chain != 0 {
            evidence.missingCommit = chain == report.committedChain ? nil : index
        }
        return evidence
    }

    /// Schedules a new boot epoch. The peers that are still connected learn that epoch, and can then detect any copy of
    /// this node's data from before the disconnection. Call it before Raft forgets the peer's report.
    func onDisconnected(_ peer: NodeID) { if consensus.raft.hasReport(of: peer.rawValue) { isRenewalDue = true } }

    func tick() {
        if context.ticks == 1 { writeBootMarker() }
        // A node whose disk hangs cannot vote, so it must count as absent.
        if context.isDue(every: Self.reportInterval), !storage.areWritesStalled { reportToAll() }
        let loss = consensus.raft.possibleLoss
        if let loss, loss != possibleLoss { context.report(.awaitingNodes(loss)) }
        possibleLoss = loss
        if consensus.raft.trust == .oldCopy { return }
        if storage.log.isKnownCopy { trustAddressesIfUnused() }
        // Renew the boot epoch periodically. Otherwise, a copy taken from the running node would keep the current boot
        // epoch, and could not be detected.
        if context.isDue(every: context.settings.bootEpochRenewalInterval) { isRenewalDue = true }
        guard isRenewalDue, consensus.raft.leader != nil, consensus.raft.hasAnyReport, areBootEpochsSaved else {
            return
        }
        isRenewalDue = false
        announceBootEpochs(after: storage.log.renewBootEpoch())
    }

    // MARK: Raft's decisions

    func saveOldCopy(knownBy peer: NodeID, _ discovery: OldCopyDiscovery) {
        if discovery != .again { context.report(.oldCopy(knownBy: peer, isLate: discovery == .late)) }
        announceBootEpochs(after: storage.log.recordOldCopy(start: reportedStart, lossCount: consensus.raft.lossCount))
        appender.reportLoss()
        context.callbacks.onConfiguration?()
    }

    func saveLearnedTerm(_ term: Term) {
        announceBootEpochs(after: storage.log.endOldCopy())
        context.report(.termLearned(term))
    }

    func save(_ generation: Generation) {
        appender.recordCommit()
        storage.submit(storage.log.save(generation: generation.encoded))
        context.report(.generationEntered(generation))
        reportToAll()
    }

    // MARK: Boot epochs

    /// A node that runs from copied data ignores the peer addresses in its log, because they may belong to the original
    /// cluster. This trusts them again once the node has rejoined and the setting `peers` names all members. Members
    /// that join later cannot belong to the original cluster.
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
