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
        guard log.lastIndex >= max(machine.appliedIndex, 1) else {
            throw BackupError("node \(identity.node) had not finished copying the log; use another node or a backup")
        }
        try onOpened(identity.node, Position(index: log.lastIndex, term: log.lastTerm))
        try request.requireEntries(in: log, after: machine.appliedIndex)
        let source: RepairedLog.Source = { first, body in
            var replay = log.replay(from: first)
            while let found = try replay.find(term: { log.term(at: $0) ?? log.lastTerm }) { try body(found) }
        }
        let first = log.firstLiveIndex(of: machine.broker, through: machine.appliedIndex)
        var entries = try RepairedLog(
            source, from: first, snapshot: machine.broker, at: machine.appliedIndex, skipping: request,
            observer: observer, bucket: bucket)
        try entries.giveUpDeletedRecords(before: first, snapshot: machine.broker)
        image = ClusterImage(
            entries,
            configuration: restored.configurations.newest, oldest: first, last: log.lastIndex, term: log.lastTerm)
        lostCommitCount = log.lostCommitCount
        isDamaged = !image.damage.isEmpty || !recovered.damaged.isEmpty
    }
}
