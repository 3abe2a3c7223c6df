import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Detects that this node runs from an older copy of its data; see "Old copies" in `Node.docc/Node.md`.
final class RollbackDetector {
    /// Time for which a sole voter that runs from an old copy waits for peers. The cluster may have grown since the
    /// copy was made, and new members need up to five seconds to connect.
    private static let peerWait = Duration.seconds(7)

    private var bootEpochExchange: BootEpochExchange

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let appender: LogAppender

    init(context: ReplicaContext, storage: Storage, consensus: Consensus, appender: LogAppender) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.appender = appender
        bootEpochExchange = BootEpochExchange(durable: storage.log.bootEpochs)
    }

    var savedBootEpochs: BootEpochs { bootEpochExchange.durable }

    private var isOldCopy: Bool { storage.log.isOldCopy }
    private var directory: UInt64 { consensus.members.peerIdentities.own.incarnation }

    private var ownReport: BootEpochReport {
        BootEpochReport(
            directory: directory, bootEpochs: bootEpochExchange.durable, term: consensus.raft.term,
            isOldCopy: isOldCopy,
            last: consensus.raft.lastPosition, membership: consensus.raft.membership)
    }

    func report(to peer: NodeID) {
        var report = ownReport
        if let progress = consensus.raft.progress(of: peer.rawValue), let lossCount = progress.lossCount {
            report.acknowledged = .init(
                directory: consensus.members.newest.record(of: peer.rawValue).incarnation,
                matched: Position(index: progress.matched, term: consensus.raft.term(at: progress.matched) ?? 0),
                lossCount: lossCount)
        }
        consensus.send(.bootEpochs(report), to: peer)
    }

    func onReport(_ report: BootEpochReport, from peer: NodeID) {
        let isFirst = bootEpochExchange.received.updateValue(report, forKey: peer.rawValue) == nil
        if isFirst, let matched = consensus.raft.progress(of: peer.rawValue)?.matched, report.last.index < matched {
            context.report(.followerLostEntries(peer, acknowledged: matched, last: report.last.index))
        }
        let operations = storage.log.remember(report.bootEpochs, of: report.directory)
        if !operations.isEmpty { saveBootEpochs(operations) }
        guard provesOldCopy(report) else { return }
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
    }

    func onDisconnected(_ peer: NodeID) { bootEpochExchange.onDisconnected(peer.rawValue) }

    /// Whether `report` proves that this node runs from an old copy: the sender remembers a boot epoch, a loss of
    /// entries or an acknowledgement of this node that the local data lacks.
    private func provesOldCopy(_ report: BootEpochReport) -> Bool {
        if let start = report.bootEpochs.newest(of: directory), !storage.log.bootEpochs.includes(start) { return true }
        let acknowledged = report.acknowledged
        // A later leader may have replaced the entries that a leader of an earlier term remembers.
        guard acknowledged.directory == directory, report.term >= consensus.raft.term else { return false }
        return acknowledged.lossCount > storage.log.lossCount
            || acknowledged.lossCount == storage.log.lossCount && consensus.raft.lacks(acknowledged.matched)
    }

    func tick() {
        if context.ticks == 1 { writeBootMarker() }
        if isOldCopy { return learnTerm() }
        // Renew the boot epoch periodically. Otherwise, a copy taken from the running node would keep the current boot
        // epoch, and could not be detected.
        if context.isDue(every: context.settings.bootEpochRenewalInterval) { bootEpochExchange.isRenewalDue = true }
        guard bootEpochExchange.isRenewalDue, consensus.raft.leader != nil, !bootEpochExchange.received.isEmpty,
            bootEpochExchange.durable == storage.log.bootEpochs
        else { return }
        bootEpochExchange.isRenewalDue = false
        announceBootEpochs(after: storage.log.renewBootEpoch())
    }

    private func learnTerm() {
        // Wait until the loss of entries is recorded on disk. A leader's match index for this node may be the only
        // other evidence, and rejoining lowers it.
        guard bootEpochExchange.durable == storage.log.bootEpochs else { return }
        // Ignore a peer whose directory was formatted again (term 0): it has forgotten its terms, too.
        var reports = bootEpochExchange.received.filter {
            $0.value.term > 0 || !consensus.members.isUnknownPeer(NodeID($0.key))
        }
        let isSoleVoter =
            context.settings.isSpool
            || .milliseconds(context.ticks * context.settings.tickMilliseconds) >= Self.peerWait
        guard !reports.isEmpty || isSoleVoter else { return }
        reports[context.node.rawValue] = ownReport
        guard let term = BootEpochExchange.currentTerm(by: reports) else { return }
        consensus.raft.revertToFollower(term: term)
        consensus.drain()
        announceBootEpochs(after: storage.log.endOldCopy())
        context.report(.termLearned(term))
    }

    private func saveBootEpochs(_ operations: [DiskOperation], then completed: @escaping () -> Void = {}) {
        storage.submit(operations) { [unowned self, saved = storage.log.bootEpochs] in
            bootEpochExchange.durable = saved
            completed()
        }
    }

    private func writeBootMarker() {
        storage.run(storage.log.bootMarkerJob(bootEpochExchange.durable), as: .bootMarker) { _ in }
    }

    private func announceBootEpochs(after operations: [DiskOperation]) {
        saveBootEpochs(operations) { [unowned self] in
            writeBootMarker()
            for peer in consensus.members.peerIdentities.peers { report(to: NodeID(peer)) }
        }
    }
}
