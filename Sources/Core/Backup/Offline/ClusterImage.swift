import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastReplication

/// The contents of a cluster at one log index, from a backup or a surviving node. A new cluster is created from this
/// image.
///
/// Entries keep their indexes and terms, because the state refers to both. Configuration entries become no-ops, so no
/// node of the new cluster ever learns of an old member. Entry 1 has no records and is never copied. So a node that
/// joins later cannot replay the log: it gets a snapshot, which includes this image's changes to the state.
package struct ClusterImage {
    /// Number of terms that the new cluster skips. Terms are Kafka's leader epochs. Clients may have seen a higher
    /// epoch in the old cluster, and would ignore a leader with a lower epoch.
    private static let skippedTerms: UInt64 = 10_000
    private static let draftDirectory = "new-log"
    /// Name of an empty marker file, which a node without peers creates when it finds damage. The node then rewrites
    /// its log at the next start.
    package static let damageMarker = "damage-found"

    package var state: Broker
    let configuration: GroupConfiguration
    package let first: UInt64
    package let last: UInt64
    /// Term of entry `last`.
    let term: UInt64
    private let entries: RepairedLog

    /// Damaged entries, which are left out of the new log. The caller decides whether that is acceptable.
    package var damage: LogDamage { entries.damage }
    /// Report for the operator about the entries of a `SkipRequest`, and what is lost with them.
    package var skipReport: [String] { entries.skipReport }

    /// Creates an image of the log entries `oldest ... last`. The image begins at the first of these entries whose
    /// records are still needed.
    init(_ entries: RepairedLog, configuration: GroupConfiguration, oldest: UInt64, last: UInt64, term: UInt64) {
        self.entries = entries
        state = entries.state
        self.configuration = configuration
        first = max(entries.state.lowestLiveIndex ?? last + 1, oldest)
        self.last = last
        self.term = term
    }

    /// Reads the entries from `first` to `last` again.
    package func forEachEntry(_ body: (LogEntry) throws -> Void) throws { try entries.forEachEntry(from: first, body) }

    /// Upper bound for the disk space that `install` takes, in bytes.
    package func fileBytes(_ settings: LogStoreSettings) -> UInt64 {
        state.encodeSnapshot().reduce(entries.extent.size(from: first).fileBytes(settings)) { $0 + UInt64($1.count) }
    }

    /// Frees the space of an `install` that was interrupted before its log was complete.
    package static func removeDraft(on disk: any Disk) throws {
        if try pendingIdentity(on: disk) == nil {
            try disk.removeDurably([NodeIdentity.draftFileName, draftDirectory])
        }
    }

    /// Writes the image to `disk` as the data directory of a new cluster's initial voter. Replaces any existing log and
    /// identity. After a crash, the directory holds the old node or the new node, or `finishInterrupted` can complete
    /// the new node. `progress` is called with the index of each copied entry.
    ///
    /// `draft` is a view of `disk` for the new log. With it, the entries are copied while earlier ones are synced.
    package func install(
        on disk: any Disk, as identity: NodeIdentity, settings: LogStoreSettings, entropy: any Entropy,
        draft: (any DraftDisk)? = nil, progress: (UInt64) -> Void = { _ in }
    ) throws {
        try disk.removeDurably([NodeIdentity.draftFileName, Self.draftDirectory, Self.damageMarker])
        do {
            try writeLog(on: draft ?? disk, identity, settings, entropy, progress)
            try draft?.finish()
        } catch {
            try disk.removeDurably([Self.draftDirectory])
            throw error
        }
        var identity = identity
        identity.drawIncarnation(entropy)
        try disk.replace(NodeIdentity.draftFileName, with: [identity.encoded()], directory: "")
        try disk.removeDurably(NodeIdentity.fileNames)
        try Self.finishInterrupted(on: disk)
    }

    /// Identity from an interrupted `install` that `finishInterrupted` would complete; nil if there is nothing to
    /// finish. Also nil if the old identity still exists, because the old node may have run since.
    package static func pendingIdentity(on disk: any Disk) throws -> NodeIdentity? {
        guard try disk.has(NodeIdentity.draftFileName), try !NodeIdentity.fileNames.contains(where: disk.has) else {
            return nil
        }
        return try NodeIdentity.read(NodeIdentity.draftFileName, from: disk)
    }

    /// Replaces the old log by the new one, if `install` has finished writing it.
    package static func finishInterrupted(on disk: any Disk) throws {
        guard let identity = try pendingIdentity(on: disk) else { return }
        // A killed process may not have made the removal of the old identity durable.
        try disk.syncDirectory("")
        if try disk.has(draftDirectory) {
            try disk.removeDurably([Node.groupDirectory])
            try disk.rename(draftDirectory, to: Node.groupDirectory)
            try disk.syncDirectory("")
        }
        try identity.write(to: disk)
        try disk.removeDurably([NodeIdentity.draftFileName])
    }

    /// First configuration of the new cluster: `initialVoters` are the members, and the cluster level is kept.
    private func configuration(of initialVoters: Membership) -> GroupConfiguration {
        // A damaged configuration entry may have raised the cluster level, so with damage the broker's level is used.
        GroupConfiguration(membership: initialVoters, level: damage.isEmpty ? configuration.level : state.level)
    }

    private func writeLog(
        on disk: any Disk, _ identity: NodeIdentity, _ settings: LogStoreSettings, _ entropy: any Entropy,
        _ progress: (UInt64) -> Void
    ) throws {
        // A chain checksum of 0 means "unknown".
        let base = LogPoint(index: first - 1, term: 1, chain: identity.cluster.low | 1)
        var log = try OfflineLog(
            disk, directory: Self.draftDirectory, after: base, term: term + Self.skippedTerms, settings: settings,
            entropy: entropy.next)
        try forEachEntry { entry in
            if entry.kind.isCommand {
                try log.append(commandOf: entry)
            } else {
                try log.appendNoop(term: entry.term, timestamp: entry.timestamp)
            }
            progress(entry.index)
        }
        var state = state
        _ = state.applyUnlogged(.producers(.retire))
        state.restartLifetimes()
        state.forgetTerms()
        let members = SnapshotCodec.encode([.init(index: 0, configuration: configuration(of: identity.membership))])
        try log.finish(
            timestamp: state.clock, membership: members, state: state.encodeSnapshot(),
            sealedThrough: state.highestSealedIndex)
    }
}

extension Disk {
    /// Removes those of `names` that exist. A directory is removed with its files.
    fileprivate func removeDurably(_ names: [String]) throws(DiskError) {
        for entry in try list("") where names.contains(entry.name) {
            if entry.isDirectory {
                for file in try list(entry.name) { try remove(entry.name + "/" + file.name) }
                try syncDirectory(entry.name)
            }
            try remove(entry.name)
        }
        try syncDirectory("")
    }
}
