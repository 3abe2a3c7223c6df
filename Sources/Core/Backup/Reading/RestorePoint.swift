import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastReplication

/// The cluster after one entry of a timeline: the last base backup before that entry, with the later entries applied.
package final class RestorePoint {
    package enum Target: Equatable, Sendable {
        case newest
        case entry(UInt64)
        /// The entries before the first one with a later timestamp. The time is in milliseconds since 1970.
        case time(Int64)
    }

    /// Its `damage` lists the damaged and missing entries. The reader's `problems` name their objects.
    package var image: ClusterImage
    /// Id of the cluster that has written the timeline.
    package let cluster: ClusterID
    package let last: LogPoint
    /// Explains to the operator why the restore stops short of the target although the cluster had later entries; nil
    /// if it does not.
    package let shortfall: String?
    /// Says how to restore without the damaged entries of `image`.
    package let adviceOnDamage: String

    private let reader: BackupReader
    private let anchor: LogPoint
    /// Consecutive entries from the part that `entry(at:)` has read last.
    private var recent: [LogEntry] = []

    /// Reads, checks and applies all entries that the target needs.
    package init(_ target: Target, from reader: BackupReader) throws {
        self.reader = reader
        var end = try Self.limit(of: target, reader)
        let (first, manifest, state) = try Self.readBaseBackup(before: end.baseLast, reaching: end.entry, reader)
        let anchor = manifest.last
        var isReached = target == .entry(end.entry)
        if case .time(let time) = target, let later = try Self.firstEntry(after: time, anchor, end.entry, reader) {
            end.entry = later - 1
            isReached = true
        }
        var last = anchor
        var configuration = manifest.configuration
        var firstDamaged = UInt64.max
        let source: RepairedLog.Source = { [end = end.entry] from, body in
            try reader.forEachEntry(in: min(from, end + 1)..<end + 1, anchor: anchor) { found in
                let entry = found.entry
                if !found.isIntact { firstDamaged = min(firstDamaged, entry.index) }
                if entry.index > anchor.index {
                    last = LogPoint(index: entry.index, term: entry.term, chain: entry.chain)
                    if found.isIntact, entry.kind == .configuration {
                        configuration = try GroupConfiguration(decoding: entry.payload)
                    }
                }
                try body(found)
            }
        }
        let entries: RepairedLog
        do {
            entries = try RepairedLog(source, from: first, snapshot: state, at: anchor.index)
        } catch let error as BackupError where firstDamaged != .max {
            throw BackupError("\(error.reason). \(reader.advice(before: firstDamaged))")
        }
        adviceOnDamage = reader.advice(before: firstDamaged)
        image = ClusterImage(entries, configuration: configuration, oldest: first, last: last.index, term: last.term)
        cluster = manifest.cluster
        self.last = last
        self.anchor = anchor
        shortfall = isReached ? nil : Self.shortfall(at: end.entry, reader)
    }

    /// Id for a cluster that is restored here. `inputs` are the other things that must be equal on all its nodes. Nodes
    /// that restore a growing timeline at different entries get different ids, and refuse each other.
    ///
    /// The id also depends on `image.first`. Two nodes that restore the same entry from different base backups may
    /// start their logs at different indexes, and their checksum chains would then differ.
    package func newCluster(inputs: String) -> ClusterID {
        let checksum = CRC32C.checksum(ByteSlice(utf8: "\(image.first) \(last.index) \(inputs)"))
        return ClusterID(high: cluster.high ^ last.chain, low: cluster.low &+ UInt64(checksum) &+ 1)
    }

    /// Lets the next reading of the entries remove each downloaded part, so that the disk holds each entry once.
    package func removeCopiesWhileReading() { reader.downloads.isLastReading = true }

    /// Reads an entry from `image.first` to `last`.
    package func entry(at index: UInt64) throws -> LogEntry {
        if let first = recent.first?.index, index >= first, index - first < recent.count {
            return recent[Int(index - first)]
        }
        recent = []
        let end = reader.catalog.pieces(of: index...last.index).first?.entries.upperBound ?? index
        try reader.forEachEntry(in: index..<end + 1, anchor: anchor) { found in
            guard found.isIntact else { throw BackupError("entry \(found.entry.index) has just become damaged") }
            recent.append(found.entry)
        }
        return recent[0]
    }

    private static func shortfall(at end: UInt64, _ reader: BackupReader) -> String? {
        let catalog = reader.catalog
        let stored = catalog.pieces.last?.entries.upperBound ?? 0
        if stored > end {
            guard catalog.holes.contains(where: { $0.entries.contains(end + 1) }) else { return nil }
            return "the restore ends at entry \(end), because entry \(end + 1) was never stored. "
                + "Later entries up to \(stored) are left out"
        }
        guard let mark = reader.mark(beyond: end) else { return nil }
        return "the restore ends at entry \(end), because the objects with the later entries are missing. "
            + "The cluster had entries up to at least \(mark)"
    }

    /// The last entry of the newest base backup that fits the target, and the last entry that the target may need.
    private static func limit(of target: Target, _ reader: BackupReader) throws -> (baseLast: UInt64, entry: UInt64) {
        try reader.requireBaseBackup()
        let fitting = reader.catalog.baseBackups.map(\.name).last { base in
            switch target {
            case .newest: true
            case .entry(let index): base.last <= index
            case .time(let time): base.timeMs <= time
            }
        }
        if let fitting {
            let reach = reader.reach(of: fitting)
            guard case .entry(let index) = target else { return (fitting.last, reach) }
            if index <= reach { return (fitting.last, index) }
        }
        let ranges = reader.catalog.ranges.map {
            "entries \($0.entries.lowerBound) to \($0.entries.upperBound), "
                + "from \(reader.timeText($0.firstMs)) to \(reader.timeText($0.lastMs))"
        }
        let named = ranges.isEmpty ? "no entry" : ranges.suffix(10).joined(separator: "; ")
        let more = ranges.count > 10 ? ". 'holdfast backup list' shows the earlier ranges" : ""
        throw BackupError("the backup does not cover that point; it can restore \(named)\(more)")
    }

    /// Reads the base backup that ends at `baseLast`. If that is damaged, falls back to an earlier base backup from
    /// which the stored entries reach `baseLast`.
    private static func readBaseBackup(before baseLast: UInt64, reaching end: UInt64, _ reader: BackupReader) throws
        -> (first: UInt64, BackupManifest, Broker)
    {
        var next = reader.catalog.baseBackups.last { $0.name.last == baseLast }
        while let base = next {
            if let (manifest, state) = try reader.read(base) { return (base.name.first, manifest, state) }
            reader.exclude(reader.name(.manifest(base.name)))
            next = reader.catalog.base(forEntry: baseLast)
        }
        throw BackupError(
            "the backup is damaged: no base backup for entry \(end) is intact. \(reader.advice(before: baseLast))")
    }

    private struct LaterEntry: Error {
        let index: UInt64
    }

    /// Index of the first entry after `anchor`, up to `end`, whose timestamp is later than `time`.
    private static func firstEntry(after time: Int64, _ anchor: LogPoint, _ end: UInt64, _ reader: BackupReader) throws
        -> UInt64?
    {
        do {
            try reader.forEachEntry(in: anchor.index + 1..<end + 1, anchor: anchor) {
                if $0.entry.timestamp > time { throw LaterEntry(index: $0.entry.index) }
            }
            return nil
        } catch let later as LaterEntry {
            return later.index
        }
    }
}

extension BackupReader {
    /// Throws unless the timeline has a base backup. Lists again first if parts seem lost: a part may arrive after its
    /// page of the list was read, and before a later page that depends on it.
    func requireBaseBackup() throws {
        if catalog.holes.contains(where: { $0.kind == .damage }) { try listAgain() }
        guard catalog.baseBackups.isEmpty else { return }
        let missing = listing.baseBackups.last.map { " (\(name(.manifest($0.name))) is missing)" } ?? ""
        throw BackupError(
            "the backup is incomplete: timeline \(catalog.timeline.text) has no complete base backup\(missing). "
                + "If 'holdfast backup' was interrupted, run it again")
    }

    /// Names the newest restorable point before a damaged or missing entry.
    func advice(before entry: UInt64) -> String {
        let copy = "Another copy of the backup may be intact"
        guard let range = catalog.ranges.last(where: { $0.entries.lowerBound < entry }) else { return copy }
        let last = min(range.entries.upperBound, entry - 1)
        return "To restore everything before the damage, use --until-entry \(last). \(copy)"
    }

    /// The highest entry that a `BackupObject.writer` names as already uploaded, if it is after `end`. When the newest
    /// parts are lost, this is the only evidence that they existed. Nil if the timeline has several branches.
    func mark(beyond end: UInt64) -> UInt64? {
        catalog.branches.count <= 1 ? listing.writers.map(\.after).filter { $0 > end }.max() : nil
    }

    /// The last entry that a restore from `base` can reach before entries that were never uploaded. It reaches past
    /// entries that were uploaded and then lost, so that the restore reports them as damage instead of silently ending
    /// early.
    func reach(of base: BaseBackup) -> UInt64 {
        let spans = catalog.pieces.map(\.entries) + catalog.holes.filter { $0.kind == .damage }.map(\.entries)
        var end = base.last
        for span in spans.sorted(by: { $0.lowerBound < $1.lowerBound }) where span.lowerBound <= end + 1 {
            end = max(end, span.upperBound)
        }
        return end
    }
}

extension RestorePoint {
    /// Passes the verified batches of each remote segment to `body`, in order. The next segment is downloaded
    /// meanwhile. Throws `BackupError` if a segment is missing or damaged.
    package func forEachRemoteSegment(
        of segments: [RemoteSegment], _ body: (RemoteSegment, _ batches: ByteSlice) throws -> Void
    ) throws {
        let store = reader.downloads.store
        let start = { (segment: RemoteSegment) in store.startDownload(segment.id.name, count: segment.objectByteCount) }
        var next = segments.first.map(start)
        for (number, segment) in segments.enumerated() {
            let download = next ?? start(segment)
            next = segments.dropFirst(number + 1).first.map(start)
            let bytes: ByteSlice
            do {
                bytes = try download()
            } catch let error as ObjectStoreError where error.kind == .notFound {
                throw Self.lack(of: segment, "missing")
            }
            guard bytes.count == segment.objectByteCount,
                let index = Result(catching: {
                    try RemoteSegmentIndex(decoding: bytes.dropFirst(segment.byteCount), of: segment)
                })
                .value,
                RemoteSegmentIndex.areIntact(index.rows[...], in: bytes)
            else { throw Self.lack(of: segment, "damaged") }
            try body(segment, bytes.slice(0, segment.byteCount))
        }
    }

    /// Throws `BackupError` if the store lacks one of the remote segments. It only lists them.
    package func requireRemoteSegments(_ segments: [RemoteSegment]) throws {
        var listed: Set<TimelineID> = []
        var names: Set<ByteString> = []
        for segment in segments {
            let name = segment.id.name
            if listed.insert(segment.id.timeline).inserted {
                let folder = name.prefix(through: name.lastIndex(of: "/") ?? name.startIndex)
                for object in try reader.downloads.store.list(prefix: String(folder)) {
                    names.insert(ByteString(object.name))
                }
            }
            guard names.contains(ByteString(name)) else { throw Self.lack(of: segment, "missing") }
        }
    }

    private static func lack(of segment: RemoteSegment, _ problem: String) -> BackupError {
        BackupError(
            "the remote segment \(segment.id.name) with the offsets \(segment.baseOffset) to \(segment.endOffset - 1) "
                + "is \(problem). Only the cluster's bucket has remote segments; "
                + "--without-remote-segments restores the later records")
    }
}
