import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// A bucket or a directory, for a command that may wait for it.
package protocol BlockingStore: AnyObject {
    /// Waits for the bytes of an object.
    typealias Download = () throws -> ByteSlice

    /// All objects whose names begin with `prefix`, sorted by name.
    func list(prefix: String) throws(ObjectStoreError) -> [StoredObject]
    /// Begins to read at most `count` bytes of an object. The download goes on while the caller works.
    func startDownload(_ name: String, count: Int) -> Download
    func put(_ name: String, _ pieces: [ByteSlice]) throws(ObjectStoreError)
    func delete(_ name: String) throws(ObjectStoreError)
}

/// The timelines in a bucket or a directory, as one list has shown them.
package struct BackupStore {
    /// Names of the manifest in the layout of earlier builds.
    private static let oldManifests: [Substring] = ["manifest", "manifest.unfinished"]

    let store: any BlockingStore
    /// Ascending by id.
    package private(set) var timelines: [BackupListing] = []
    /// Timeline ids without a backup, ascending: they have only the claims that a restore has stored
    /// (`RemoteSegmentClaims`), or only the remote segments that a prune has left. They are not in `timelines`.
    package private(set) var remnants: [BackupListing] = []
    /// Name of an object that belongs to no timeline.
    private(set) var foreignName: String?
    private var objects: [TimelineID: [StoredObject]] = [:]

    /// Lists the store, or only `timeline`. Throws if it has only a backup in the layout of another build.
    package init(_ store: any BlockingStore, only timeline: TimelineID? = nil) throws {
        self.store = store
        var oldManifest: String?
        for object in try store.list(prefix: timeline?.prefix ?? "") {
            // A folder of somebody else may look like a timeline. Its files must never be deleted.
            if let id = TimelineID(ofObject: object.name), BackupObject(name: object.name, in: id) != nil {
                objects[id, default: []].append(object)
            } else {
                if Self.isOldManifest(object.name) { oldManifest = oldManifest ?? object.name }
                foreignName = foreignName ?? object.name
            }
        }
        if let oldManifest, objects.isEmpty {
            throw BackupError(
                "'\(oldManifest)' belongs to a backup that this build cannot read. Another build of Holdfast wrote "
                    + "it, and it is unchanged. Restore it with that build, and copy the topics into a new "
                    + "cluster with 'holdfast import kafka'. Write new backups to an empty directory")
        }
        let listings = objects.keys.sorted().map { BackupListing($0, objects[$0] ?? []) }
        timelines = listings.filter { !$0.hasOnlyClaims && !$0.hasOnlyRemoteSegments }
        remnants = listings.filter { $0.hasOnlyClaims || $0.hasOnlyRemoteSegments }
        if let timeline, listings.isEmpty {
            throw BackupError("there is no timeline \(timeline.text); 'holdfast backup list' shows the timelines")
        }
    }

    /// Matches "manifest" and "DIRECTORY/manifest". A manifest at a deeper path belongs to a backup in the current
    /// layout.
    private static func isOldManifest(_ name: String) -> Bool {
        let path = name.split(separator: "/")
        return path.count <= 2 && oldManifests.contains(path.last ?? "")
    }

    /// Whether a directory holds backups, complete or not.
    package static func exists(on disk: any Disk) throws(DiskError) -> Bool {
        try disk.list("").contains { TimelineID(text: $0.name) != nil || oldManifests.contains($0.name[...]) }
    }

    /// Throws if the store has no timeline.
    package func requireTimeline() throws(BackupError) {
        if timelines.isEmpty { throw BackupError("it contains no backup; check the directory, or the bucket's prefix") }
    }

    /// Opens the only timeline for a restore. Throws if the operator must choose a timeline or a branch: the newest one
    /// may belong to a drill or to an empty cluster. `copies` keeps the downloaded parts.
    package func reader(branch: WriterID? = nil, copies: (any Disk)? = nil) throws -> BackupReader {
        try requireTimeline()
        guard timelines.count == 1 else {
            let names = timelines.sorted { $0.modifiedMs > $1.modifiedMs }.prefix(20).map(\.timeline.text)
            throw BackupError(
                "it has \(timelines.count) timelines. A cluster starts a new one after a restore, or if its backup is "
                    + "damaged or cloned. Choose one with --timeline (last written first): "
                    + "\(names.joined(separator: ", ")). 'holdfast backup list' shows what each one can restore, and "
                    + "'holdfast status' a running cluster's timeline")
        }
        let branches = BackupCatalog(timelines[0]).branches
        if branch.map({ !branches.map(\.writer).contains($0) }) ?? (branches.count > 1) {
            let choices = branches.map { "\($0.writer.text) (to entry \($0.last))" }.joined(separator: ", ")
            let reason =
                branch == nil ? "clones of one cluster have written to this timeline" : "there is no such branch"
            throw BackupError("\(reason). Choose one with --branch: \(choices)")
        }
        return try reader(of: timelines[0].timeline, branch: branch, copies: copies)
    }

    package func reader(of timeline: TimelineID, branch: WriterID?, copies: (any Disk)? = nil) throws -> BackupReader {
        BackupReader(try Downloads(store, copies: copies), timeline, objects: objects[timeline] ?? [], branch: branch)
    }

    /// The newest entry of `cluster` that any timeline has, even after a damaged or missing object; nil if there is
    /// none. It reads the newest intact manifest and at most one part of each timeline.
    package func newestPoint(of cluster: ClusterID) throws -> (timeline: TimelineID, last: Position, timeMs: Int64)? {
        var points: [(timeline: TimelineID, last: Position, timeMs: Int64)] = []
        for id in timelines.map(\.timeline) {
            let reader = try reader(of: id, branch: nil)
            var intact: (base: BaseBackup, manifest: BackupManifest)?
            for base in reader.catalog.baseBackups.reversed() where intact == nil {
                intact = try reader.manifest(of: base).map { (base.name, $0) }
            }
            guard let (base, manifest) = intact, manifest.cluster == cluster else { continue }
            let end = reader.reach(of: base)
            var term = manifest.last.term
            try reader.forEachEntry(in: max(end, base.last + 1)..<end + 1, anchor: manifest.last) {
                term = max(term, $0.entry.term)
            }
            let timeMs = reader.listing.parts.first { $0.name.last == end }?.name.timeMs ?? base.timeMs
            points.append((id, Position(index: end, term: term), timeMs))
        }
        return points.max { $0.last.index < $1.last.index }
    }

    /// Time of a timeline's oldest object by the store's clock, in milliseconds since 1970.
    package func firstWrittenMs(of timeline: TimelineID) -> Int64 { objects[timeline]?.map(\.modifiedMs).min() ?? 0 }

    /// Names of all objects of a timeline. The manifests come first, because they must be deleted first.
    package func names(in timeline: TimelineID) -> [String] {
        let names = (objects[timeline] ?? []).map(\.name)
        return names.filter { $0.hasSuffix("/manifest") } + names.filter { !$0.hasSuffix("/manifest") }
    }
}

extension WriterID {
    /// The writer as it appears in the names of its objects: INDEX-TOKEN.
    package var text: String { "\(index)-\(token)" }

    package init?(text: String) {
        let numbers = text.split(separator: "-").map { UInt64($0) }
        guard numbers.count == 2, let index = numbers[0], let token = numbers[1] else { return nil }
        self.init(index: index, token: token)
    }
}
