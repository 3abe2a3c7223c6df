import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Recognises that this node runs from an older copy of its data; see "Old copies" in `Node.docc/Node.md`.
extension Replica {
    /// Time that a copy of the only voter waits for peers. The cluster may have grown since the copy was made, and the
    /// new members need up to five seconds to connect.
    private static let aloneMilliseconds = 7_000

    /// Whether this node ignores Raft's messages, because it may have forgotten terms and votes.
    package var isOldCopy: Bool { log.isOldCopy }
    package var savedStarts: Starts { startReports.durable }

    private var directory: UInt64 { members.acquaintances.own.incarnation }

    private var ownReport: StartReport {
        StartReport(
            directory: directory, starts: startReports.durable, term: raft.term, isOldCopy: isOldCopy,
            last: raft.lastPosition, membership: raft.membership)
    }

    func reportStarts(to peer: NodeID) {
        var report = ownReport
        if let progress = raft.progress(of: peer.rawValue), let lossCount = progress.lossCount {
            report.promise = .init(
                directory: configuration.record(of: peer.rawValue).incarnation,
                matched: Position(index: progress.matched, term: raft.term(at: progress.matched) ?? 0),
                lossCount: lossCount)
        }
        send(.starts(report), to: peer)
    }

    func onStarts(_ report: StartReport, from peer: NodeID) {
        let isFirst = startReports.received.updateValue(report, forKey: peer.rawValue) == nil
        if isFirst, let matched = raft.progress(of: peer.rawValue)?.matched, report.last.index < matched {
            onEvent?(.followerLostEntries(peer, acknowledged: matched, last: report.last.index))
        }
        let operations = log.remember(report.starts, of: report.directory)
        if !operations.isEmpty { saveStarts(operations) }
        guard provesOldCopy(report) else { return }
        if !isOldCopy { onEvent?(.oldCopy(knownBy: peer, isLate: raft.leader != nil && !raft.isRejoining)) }
        let lossCount = report.promise.directory == directory ? report.promise.lossCount : 0
        announceStarts(after: log.noteOldCopy(start: report.starts.newest(of: directory), lossCount: lossCount))
        noteLoss()
        raft.mustNotCampaign = true
        raft.standDown(term: raft.term)
        drain()
    }

    /// Whether the sender remembers a start, a loss or an acknowledgement that this node does not know.
    private func provesOldCopy(_ report: StartReport) -> Bool {
        if let start = report.starts.newest(of: directory), !log.starts.includes(start) { return true }
        let promise = report.promise
        // A later leader may have replaced the entries that a leader of an earlier term remembers.
        guard promise.directory == directory, report.term >= raft.term else { return false }
        return promise.lossCount > log.lossCount || promise.lossCount == log.lossCount && raft.lacks(promise.matched)
    }

    func tickStarts() {
        if ticks == 1 { markStart() }
        if isOldCopy { return learnTerm() }
        // A copy of a running node has the number of the present start, so the number also changes while it runs.
        if isDue(every: settings.startRenewalMilliseconds) { startReports.isRenewalDue = true }
        guard startReports.isRenewalDue, raft.leader != nil, !startReports.received.isEmpty,
            startReports.durable == log.starts
        else { return }
        startReports.isRenewalDue = false
        announceStarts(after: log.renewStart())
    }

    private func learnTerm() {
        // The loss must be durable before a leader lowers its match index, which may be the only proof of it.
        guard startReports.durable == log.starts else { return }
        // A founder's directory that was formatted again knows no terms, either.
        var reports = startReports.received.filter { $0.value.term > 0 || !members.isStranger(NodeID($0.key)) }
        let isAlone = settings.isSpool || ticks * settings.tickMilliseconds >= Self.aloneMilliseconds
        guard !reports.isEmpty || isAlone else { return }
        reports[node.rawValue] = ownReport
        guard let term = StartReports.currentTerm(by: reports) else { return }
        raft.standDown(term: term)
        drain()
        announceStarts(after: log.endOldCopy())
        onEvent?(.termLearned(term))
    }

    private func saveStarts(_ operations: [DiskOperation], then completed: @escaping (Replica) -> Void = { _ in }) {
        submit(operations) { [saved = log.starts] replica in
            replica.startReports.durable = saved
            completed(replica)
        }
    }

    private func markStart() { run(log.markerJob(startReports.durable)) { _, _ in } }

    private func announceStarts(after operations: [DiskOperation]) {
        saveStarts(operations) { replica in
            replica.markStart()
            for peer in replica.members.acquaintances.peers { replica.reportStarts(to: NodeID(peer)) }
        }
    }
}
