import HoldfastBroker
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastReplication

/// The data of a stopped node whose cluster has lost its majority or cannot apply an entry, or that is damaged and has
/// no peers.
package struct SurvivingNode {
    package let identity: NodeIdentity
    /// Image of the whole log, including entries not known here to be committed: clients may have acknowledgements for
    /// those, too.
    package var image: ClusterImage
    /// Whether damage was found, also in entries that are older than all in `image`.
    package let isDamaged: Bool
    /// Number of committed entries that are gone from the end of the log.
    package let lostCommitCount: UInt64
    /// See `LogStore.hasDiverged`.
    package let hasDiverged: Bool

    package var lastTerm: UInt64 { image.term }
    package var voters: [MemberID] { image.configuration.membership.voters }
    /// Whether no other node has a copy of the log.
    package var isAlone: Bool { image.configuration.membership == Membership(voters: [identity.node.rawValue]) }

    /// Opens the log as the node does at startup, checks all needed entries, and applies them in memory. Blocks. With
    /// `mayLoseEnd`, the log is opened even if its last entries are unreadable. `onOpened` gets the node and the end of
    /// its log, before any entry is applied. `bucket` is searched for the remote segments of lost entries.
    package init(
        _ disk: any Disk, settings: LogStoreSettings, entropy: any Entropy, mayLoseEnd: Bool = true,
        skipping request: SkipRequest = SkipRequest(), observer: ApplyObserver? = nil,
        bucket: (any BlockingStore)? = nil,
        onOpened: (NodeID, Position) throws -> Void = { _, _ in }
    ) throws {
        identity = try Node.readIdentity(disk).identity
        let (log, recovered) = try LogStore.open(
            disk, directory: Node.groupDirectory, settings: settings, entropy: entropy.next, formats: .broker,
            guessesHeaders: true, mayLoseEnd: { _ in mayLoseEnd })
        if let missing = recovered.missingState { throw missing }
        let machine = BrokerMachine()
        let restored = try DataDirectory.restore(
            log, recovered: recovered, disk: disk, settings: ReplicationSettings(), identity: identity, machine: machine
        )
        // A follower's snapshot may be ahead of its log. The entries between both count as lost.
        let last = max(log.lastIndex, machine.appliedIndex)
        let lastTerm = max(log.lastTerm, recovered.snapshot?.term ?? 0)
        guard last > 0, last == log.lastIndex || log.lastIndex >= log.firstIndex else {
            throw BackupError("node \(identity.node) had not finished copying the log; use another node or a backup")
        }
        try onOpened(identity.node, Position(index: log.lastIndex, term: log.lastTerm))
        try request.requireEntries(in: log, after: machine.appliedIndex)
        let source: RepairedLog.Source = { first, body in
            var replay = log.replay(from: min(first, log.lastIndex + 1))
            while let found = try replay.find(term: { log.term(at: $0) ?? log.lastTerm }) { try body(found) }
            for index in stride(from: max(first, log.lastIndex + 1), through: last, by: 1) {
                try body(SalvagedEntry(withoutHeaderAt: index, term: lastTerm))
            }
        }
        let first = log.firstLiveIndex(of: machine.broker, through: machine.appliedIndex)
        var entries = try RepairedLog(
            source, from: first, snapshot: machine.broker, at: machine.appliedIndex, skipping: request,
            observer: observer, bucket: bucket)
        if last > log.lastIndex { entries.markIncomplete() }
        image = ClusterImage(
            entries,
            configuration: restored.configurations.newest, oldest: first, last: last, term: lastTerm)
        lostCommitCount = log.lostCommitCount
        hasDiverged = log.hasDiverged
        isDamaged = !image.damage.isEmpty || !recovered.damaged.isEmpty
    }
}
