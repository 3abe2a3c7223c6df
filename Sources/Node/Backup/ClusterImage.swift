import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// The contents of a cluster at one log index, from a backup or a surviving node. A new cluster is made from them.
///
/// Entries keep their indexes and terms, because the state refers to both. Configuration entries become no-ops, so no
/// node of the new cluster ever learns of an old member. Entry 1 has no records and is never copied. So nodes that join
/// later get the state as a snapshot, with the changes that were made to it here.
package struct ClusterImage {
    /// Number of terms that the new cluster skips. Terms are Kafka's leader epochs: clients may have seen later ones in
    /// the old cluster, and would ignore lower ones.
    private static let skippedTerms: UInt64 = 10_000
    private static let draftDirectory = "new-log"
    /// File with the new identity. It exists from when the new log is complete until the log is in its place.
    static let draftIdentity = "new-identity"
    /// Empty file that a node without peers leaves when it finds damage. Its next start rewrites the log.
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

    /// `entries` has all from `oldest` to `last`. Those before the first one with needed records are left out.
    init(_ entries: RepairedLog, configuration: GroupConfiguration, oldest: UInt64, last: UInt64, term: UInt64) {
        (self.entries, state, self.configuration) = (entries, entries.state, configuration)
        (first, self.last, self.term) = (max(entries.state.lowestLiveIndex ?? last + 1, oldest), last, term)
    }

    /// Makes `disk` the data directory of a founder of a new cluster, and replaces the log and identity that it has.
    /// After a crash, the directory is the old node, the new node, or one that `finishInterrupted` makes the new node.
    /// `progress` gets the index of each copied entry.
    package func install(
        on disk: any Disk, as identity: NodeIdentity, settings: LogStoreSettings, entropy: any Entropy,
        progress: (UInt64) -> Void = { _ in }
    ) throws {
        try disk.removeDurably([Self.draftIdentity, Self.draftDirectory, Self.damageMarker])
        do {
            try writeLog(on: disk, identity, settings, entropy, progress)
        } catch {
            try disk.removeDurably([Self.draftDirectory])
            throw error
        }
        var identity = identity
        while identity.incarnation == 0 { identity.incarnation = entropy.next() }
        try disk.replace(Self.draftIdentity, with: [identity.encoded()], directory: "")
        try disk.removeDurably(NodeIdentity.fileNames)
        try Self.finishInterrupted(on: disk)
    }

    /// The identity that `finishInterrupted` would give the directory; nil if there is nothing to finish. A draft is
    /// ignored if the old identity still exists: the old node may have run since.
    package static func pendingIdentity(on disk: any Disk) throws -> NodeIdentity? {
        guard try disk.has(draftIdentity), try !NodeIdentity.fileNames.contains(where: disk.has) else { return nil }
        return try NodeIdentity.read(draftIdentity, from: disk)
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
        try disk.removeDurably([draftIdentity])
    }

    /// First configuration of the new cluster. Everything but the members continues that of the old cluster.
    private func configuration(of founders: Membership) -> GroupConfiguration {
        // A damaged configuration may have raised the level.
        GroupConfiguration(membership: founders, level: damage.isEmpty ? configuration.level : state.level)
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
        try entries.forEachEntry(from: first) { entry in
            let (kind, payload) = entry.kind.isCommand ? (EntryKind.command, entry.payload) : (.noop, [])
            try log.append(kind, term: entry.term, timestamp: entry.timestamp, payload: payload)
            progress(entry.index)
        }
        var state = state
        state.skipProducerIDs()
        let members = SnapshotCodec.encode([.init(index: 0, configuration: configuration(of: identity.membership))])
        try log.finish(timestamp: state.clock, membership: members, state: state.encodeSnapshot())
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
