import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Recognises that this node runs from an older copy of its data; see "Old copies" in `Node.docc/Node.md`.
final class RollbackDetector {
    /// Time that a copy of the only voter waits for peers. The cluster may have grown since the copy was made, and the
    /// new members need up to five seconds to connect.
    private static let peerWaitMilliseconds = 7_000

    private var startReports: StartReports

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let appender: LogAppender

    init(_ context: ReplicaContext, _ storage: Storage, _ consensus: Consensus, _ appender: LogAppender) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.appender = appender
        startReports = StartReports(durable: storage.log.starts)
    }

    var savedStarts: Starts { startReports.durable }

    private var isOldCopy: Bool { storage.log.isOldCopy }
    private var directory: UInt64 { consensus.members.acquaintances.own.incarnation }

    private var ownReport: StartReport {
        StartReport(
            directory: directory, starts: startReports.durable, term: consensus.raft.term, isOldCopy: isOldCopy,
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
        consensus.send(.starts(report), to: peer)
    }

    func onReport(_ report: StartReport, from peer: NodeID) {
        let isFirst = startReports.received.updateValue(report, forKey: peer.rawValue) == nil
        if isFirst, let matched = consensus.raft.progress(of: peer.rawValue)?.matched, report.last.index < matched {
            context.report(.followerLostEntries(peer, acknowledged: matched, last: report.last.index))
        }
        let operations = storage.log.remember(report.starts, of: report.directory)
        if !operations.isEmpty { saveStarts(operations) }
        guard provesOldCopy(report) else { return }
        if !isOldCopy {
            context.report(.oldCopy(knownBy: peer, isLate: consensus.raft.leader != nil && !consensus.raft.isRejoining))
        }
        let lossCount = report.acknowledged.directory == directory ? report.acknowledged.lossCount : 0
        announceStarts(after: storage.log.noteOldCopy(start: report.starts.newest(of: directory), lossCount: lossCount))
        appender.reportLoss()
        consensus.raft.mustNotCampaign = true
        consensus.raft.revertToFollower(term: consensus.raft.term)
        consensus.drain()
    }

    func onDisconnected(_ peer: NodeID) { startReports.onDisconnected(peer.rawValue) }

    /// Whether the sender remembers a boot epoch, a loss or an acknowledgement that this node does not know.
    private func provesOldCopy(_ report: StartReport) -> Bool {
        if let start = report.starts.newest(of: directory), !storage.log.starts.includes(start) { return true }
        let acknowledged = report.acknowledged
        // A later leader may have replaced the entries that a leader of an earlier term remembers.
        guard acknowledged.directory == directory, report.term >= consensus.raft.term else { return false }
        return acknowledged.lossCount > storage.log.lossCount
            || acknowledged.lossCount == storage.log.lossCount && consensus.raft.lacks(acknowledged.matched)
    }

    func tick() {
        if context.ticks == 1 { markStart() }
        if isOldCopy { return learnTerm() }
        // A copy of a running node has the current boot epoch, so the epoch must also change while the node runs.
        if context.isDue(every: context.settings.startRenewalMilliseconds) { startReports.isRenewalDue = true }
        guard startReports.isRenewalDue, consensus.raft.leader != nil, !startReports.received.isEmpty,
            startReports.durable == storage.log.starts
        else { return }
        startReports.isRenewalDue = false
        announceStarts(after: storage.log.renewStart())
    }

    private func learnTerm() {
        // The loss must be durable before a leader lowers its match index, which may be the only proof of it.
        guard startReports.durable == storage.log.starts else { return }
        // A founder's directory that was formatted again knows no terms, either.
        var reports = startReports.received.filter {
            $0.value.term > 0 || !consensus.members.isStranger(NodeID($0.key))
        }
        let isSoleVoter =
            context.settings.isSpool || context.ticks * context.settings.tickMilliseconds >= Self.peerWaitMilliseconds
        guard !reports.isEmpty || isSoleVoter else { return }
        reports[context.node.rawValue] = ownReport
        guard let term = StartReports.currentTerm(by: reports) else { return }
        consensus.raft.revertToFollower(term: term)
        consensus.drain()
        announceStarts(after: storage.log.endOldCopy())
        context.report(.termLearned(term))
    }

    private func saveStarts(_ operations: [DiskOperation], then completed: @escaping () -> Void = {}) {
        storage.submit(operations) { [unowned self, saved = storage.log.starts] in
            startReports.durable = saved
            completed()
        }
    }

    private func markStart() { storage.run(storage.log.markerJob(startReports.durable)) { _ in } }

    private func announceStarts(after operations: [DiskOperation]) {
        saveStarts(operations) { [unowned self] in
            markStart()
            for peer in consensus.members.acquaintances.peers { report(to: NodeID(peer)) }
        }
    }
}
