import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts

/// Adds one base backup and its entries to a store, for `holdfast backup`. It uses the parts that earlier runs have
/// stored, also interrupted ones. No other writer may use the store meanwhile. All calls block.
///
/// The timeline's id comes from the cluster's id, so that each run finds it without a log. Two logs may have the same
/// cluster id, for example after two restores. The later one then gets the next id.
package struct BackupWriter {
    /// Maximum size of a part or of a piece of a state, in bytes. A part may exceed it by one reply of a node.
    package static let partBytes = BackupSettings().partBytes
    /// Maximum number of timelines for one cluster id.
    private static let generations: UInt64 = 1 << 16

    /// Sentences for the operator about damaged objects, other timelines and remote segments.
    package private(set) var warnings: [String] = []
    /// Number of needed entries that the store had before this run.
    package private(set) var reusedEntries: Int?

    private var backups: BackupStore
    private let token: UInt64
    private var counter: UInt64 = 0
    private var target: (cluster: ClusterID, timeline: TimelineID, writer: WriterID)?
    /// Intact parts of the timeline, as far as is known.
    private var parts: [PartName] = []
    private var damaged: [PartName] = []

    /// Lists the store. Throws if it has no timeline, and is not empty. `token` is a random number.
    package init(_ store: any BlockingStore, token: UInt64) throws {
        backups = try BackupStore(store)
        self.token = token
        if let name = backups.foreignName, backups.timelines.isEmpty {
            throw BackupError("it contains '\(name)' and no backup; choose an empty directory")
        }
    }

    /// Returns the entries that the store lacks for `manifest`, ascending.
    package mutating func begin(_ manifest: BackupManifest) throws -> [Range<UInt64>] {
        if let target, target.cluster != manifest.cluster {
            throw BackupError(
                "the nodes belong to the clusters \(target.cluster) and \(manifest.cluster); check --admin")
        }
        if target == nil { chooseTimeline(for: manifest) }
        var missing = OffsetRanges()
        missing.insert(Int64(manifest.first)..<Int64(manifest.last.index) + 1)
        let needed = missing.count
        for part in parts { missing.remove(Int64(part.first)..<Int64(part.last) + 1) }
        reusedEntries = reusedEntries ?? Int(needed - missing.count)
        return missing.ranges.map { UInt64($0.lowerBound)..<UInt64($0.upperBound) }
    }

    /// Stores consecutive entries as one part. `pieces` are their encoding, and `timeMs` is the last one's timestamp.
    package mutating func store(_ entries: Range<UInt64>, timeMs: Int64, _ pieces: [ByteSlice]) throws {
        guard let target else { fatalError("BackupWriter: a part comes before the manifest") }
        counter += 1
        let part = PartName(
            first: entries.lowerBound, last: entries.upperBound - 1, timeMs: Self.clamped(timeMs), stored: 0..<0,
            writer: target.writer, counter: counter)
        try backups.store.put(BackupObject.part(part).name(in: target.timeline), pieces)
        parts.append(part)
    }

    /// Stores the state, reads it and all entries again, and only then stores the manifest. Then removes all but the
    /// newest `count` base backups. Returns false if stored entries are wrong: the caller must begin again.
    package mutating func finish(_ manifest: BackupManifest, state: ByteSlice, keeping count: Int) throws -> Bool {
        guard let (_, timeline, writer) = target else { fatalError("BackupWriter: no backup has begun") }
        guard try hasEntries(of: manifest, in: timeline) else { return false }
        counter += 1
        let broker = try Broker(snapshot: state)
        let base = BaseBackup(
            first: manifest.first, last: manifest.last.index, timeMs: Self.clamped(broker.clock),
            stateLength: manifest.stateLength, writer: writer, counter: counter)
        for offset in stride(from: 0, to: state.count, by: Self.partBytes) {
            let piece = state.slice(offset, min(Self.partBytes, state.count - offset))
            try backups.store.put(BackupObject.state(base, offset: UInt64(offset)).name(in: timeline), [piece])
        }
        let reader = try reader(of: timeline)
        guard let stored = reader.listing.base(base), try reader.state(of: stored, manifest) != nil else {
            throw BackupError(
                "the state failed verification after it was written: \(reader.problems.joined(separator: "; "))")
        }
        try backups.store.put(BackupObject.manifest(base).name(in: timeline), [manifest.encoded()])
        let kept = reader.catalog.baseBackups.map(\.name).suffix(count - 1) + [base]
        let sweep = BackupSweep(
            reader.listing, keeping: kept.map { KeptBaseBackup($0, end: $0.last) }, from: base.first, mark: base.last,
            writer: writer)
        for object in sweep.manifests + sweep.garbage { try backups.store.delete(object.name(in: timeline)) }
        if case let segments = broker.remoteUsage.remoteSegments, segments > 0 {
            warnings.append(
                "records in tiered storage were not copied. They are only in the bucket, in \(segments) remote "
                    + "segments, and the cluster deletes each segment backup-keep-hours after its records")
        }
        return true
    }

    private static func clamped(_ timeMs: Int64) -> Int64 { min(max(timeMs, 0), 1 << 61) }

    private func reader(of timeline: TimelineID) throws -> BackupReader {
        let objects = try backups.store.list(prefix: timeline.prefix)
        return BackupReader(try Downloads(backups.store, copies: nil), timeline, objects: objects, branch: nil)
    }

    private mutating func chooseTimeline(for manifest: BackupManifest) {
        // The factor moves similar cluster ids far apart.
        let factor: UInt64 = 0x9E37_79B9_7F4A_7C15
        let first = ((manifest.cluster.high &* factor) ^ manifest.cluster.low) &* factor
        let own = backups.timelines.filter { $0.timeline.rawValue &- first < Self.generations }
        guard let listing = own.max(by: { $0.timeline.rawValue &- first < $1.timeline.rawValue &- first }) else {
            return beginTimeline(TimelineID(first), of: manifest.cluster)
        }
        let last = (listing.parts.map(\.name.last) + listing.baseBackups.map(\.name.last)).max() ?? 0
        // The manifest covers every entry that was committed when this run started. If the timeline has a later entry,
        // it was written from another log with the same cluster id.
        guard last <= manifest.last.index else {
            return beginTimeline(TimelineID(listing.timeline.rawValue &+ 1), of: manifest.cluster)
        }
        // The new writer's index must be above every stored entry and every earlier writer's index. Otherwise
        // `BackupCatalog` would take the writers for two clones of the cluster.
        let earlier =
            (listing.parts.map(\.name.writer) + listing.baseBackups.map(\.name.writer)).map(\.index).max() ?? 0
        target = (manifest.cluster, listing.timeline, WriterID(index: max(last, earlier) + 1, token: token))
        parts = listing.parts.map(\.name)
    }

    private mutating func beginTimeline(_ timeline: TimelineID, of cluster: ClusterID) {
        target = (cluster, timeline, WriterID(index: 1, token: token))
        parts = []
        damaged = []
        if backups.timelines.isEmpty { return }
        warnings.append(
            "this backup starts timeline \(timeline.text). The other timelines stay until "
                + "'holdfast backup prune' removes them, and a restore needs --timeline")
    }

    /// Reads the entries of `manifest`. If some are wrong, prepares the next `begin` to ask for them again.
    private mutating func hasEntries(of manifest: BackupManifest, in timeline: TimelineID) throws -> Bool {
        let needed = manifest.first..<manifest.last.index + 1
        let reader = try reader(of: timeline)
        for part in damaged { reader.exclude(reader.name(.part(part))) }
        // A restore from an earlier base backup may go on with these entries, so they must continue the entry before
        // them.
        let start = parts.contains { $0.last + 1 == needed.lowerBound } ? needed.lowerBound - 1 : needed.lowerBound
        var isIntact = true
        do {
            try reader.forEachEntry(in: start..<needed.upperBound, anchor: manifest.last) {
                if needed.contains($0.entry.index), !$0.isIntact { isIntact = false }
            }
        } catch is ForeignEntryError {
            // The timeline mixes parts of two logs, and checksums cannot tell which part is from which. If it has a
            // base backup, delete only this run's parts and move to the next timeline. Otherwise delete all parts and
            // start over in this one.
            let isKept = !reader.catalog.baseBackups.isEmpty
            for part in reader.listing.parts.map(\.name) where !isKept || part.writer == target?.writer {
                try backups.store.delete(reader.name(.part(part)))
            }
            beginTimeline(isKept ? TimelineID(timeline.rawValue &+ 1) : timeline, of: manifest.cluster)
            return false
        }
        damaged += reader.damagedParts
        warnings += reader.damagedParts.map { "\(reader.name(.part($0))) is damaged; this backup does not use it" }
        parts = reader.listing.parts.map(\.name).filter { !damaged.contains($0) }
        guard isIntact else { return false }
        // An earlier base backup may still need the other entries of a damaged part.
        let oldest = reader.catalog.baseBackups.map(\.name.first).min() ?? needed.lowerBound
        for part in damaged where max(part.first, oldest) >= needed.lowerBound && needed.contains(part.last) {
            try backups.store.delete(reader.name(.part(part)))
        }
        return true
    }
}
