import Broker
import LogStore
import Ports
import Raft

/// The data of a stopped node whose cluster has lost its majority.
package struct Survivor {
    package let identity: NodeIdentity
    /// Everything in the log. Entries that this node does not know as committed may have been acknowledged, too.
    package let image: ClusterImage

    package var lastTerm: UInt64 { image.term }
    package var voters: [MemberID] { image.configuration.membership.voters }

    /// Opens the log as a start of the node does, and applies all its entries in memory. Blocks.
    package init(_ disk: any Disk, settings: LogStoreSettings, entropy: any Entropy) throws {
        identity = try Node.readIdentity(disk).identity
        let (log, recovered) = try LogStore.open(
            disk, directory: Node.groupDirectory, settings: settings, entropy: entropy.next, formats: .broker)
        if let missing = recovered.missingState { throw missing }
        let restored = try Node.restore(log, recovered, disk, NodeSettings(), identity)
        guard log.lastIndex >= max(restored.appliedIndex, 1) else {
            throw BackupError("node \(identity.node) had not finished copying the log; use another node or a backup")
        }
        var state = restored.broker
        try Self.forEachEntry(of: log, from: restored.appliedIndex + 1) { entry in
            if entry.kind == .configuration {
                state.level = try GroupConfiguration(decoding: entry.payload).level ?? state.level
            }
            guard entry.kind.isCommand else { return }
            var changes = BrokerChanges()
            _ = try state.apply(
                index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload[0],
                changes: &changes)
        }
        let first = log.firstLiveIndex(of: state, through: log.lastIndex)
        image = ClusterImage(
            state: state, configuration: restored.configurations.newest, first: first, last: log.lastIndex,
            term: log.lastTerm, forEachEntry: { try Self.forEachEntry(of: log, from: first, $0) })
    }

    private static func forEachEntry(of log: LogStore, from first: UInt64, _ body: (LogEntry) throws -> Void) throws {
        var replay = log.replay(from: first)
        do {
            while let entry = try replay.next() { try body(entry) }
        } catch LogStoreError.damaged(let path, let index) {
            throw BackupError(
                "entry \(index) in \(path) is damaged. If another node is left, run both until they have repaired it; "
                    + "otherwise restore a backup")
        }
    }
}
