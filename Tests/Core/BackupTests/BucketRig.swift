import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastTestRigs

/// Three nodes with a bucket, small segments and short intervals. The first base backup is stored, and the topic is
/// empty.
struct BucketRig {
    let cluster: SimulatedCluster
    let bucket: SimulatedBucket
    let writer: Writer

    init(
        baseBackupInterval: Duration = .hours(1), sweepObjects: Int = .max, minimumFreeBytes: UInt64 = 1 << 20,
        followerLag: UInt64 = NodeSettings().maximumFollowerLagEntries
    ) throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.cacheBytes = 4 * 1024
        settings.maximumFollowerLagEntries = followerLag
        settings.rewriteCheckInterval = .milliseconds(100)
        settings.minimumFreeBytes = minimumFreeBytes
        settings.backup.uploadInterval = .milliseconds(100)
        settings.backup.listLag = .milliseconds(300)
        settings.backup.baseBackupInterval = baseBackupInterval
        settings.backup.keepTime = baseBackupInterval * 2
        settings.backup.alarmAge = .seconds(1)
        settings.backup.partBytes = 8 * 1024
        settings.backup.sweepObjects = sweepObjects
        cluster = try SimulatedCluster(count: 3, seed: 1, settings: settings, hasBucket: true)
        bucket = try #require(cluster.bucket)
        writer = try Writer(cluster)
        cluster.run(milliseconds: 500)
        try #require(try timeline().baseBackups.count == 1)
    }

    var replicas: [Replica] { cluster.members.compactMap { $0.node?.replica } }

    func leader(of other: SimulatedCluster? = nil) throws -> Replica {
        let cluster = other ?? cluster
        try #require(cluster.run(until: { cluster.leader != nil }))
        return try #require(cluster.leader?.node?.replica)
    }

    func timeline(of other: SimulatedCluster? = nil) throws -> BackupTimeline {
        try #require(try leader(of: other).broker.backups.timeline)
    }

    func produce(_ count: Int, bytes: Int = 2_000) throws {
        try writer.produce(Array(repeating: String(repeating: "x", count: bytes), count: count))
    }

    /// Starts a cluster with copies of the disks, and gives it the same bucket.
    func start(_ clone: SimulatedCluster) throws {
        clone.bucket = bucket
        for member in clone.members { try clone.start(member) }
        _ = try leader(of: clone)
        clone.run(milliseconds: 1_000)
    }

    func catalog(_ timeline: TimelineID, branch: WriterID? = nil) -> BackupCatalog {
        let objects = (cluster.bucket ?? bucket).names.filter { $0.hasPrefix(timeline.prefix) }.map {
            StoredObject(name: $0, size: UInt64(cluster.bucket?.contents($0)?.count ?? 0), modifiedMs: 0)
        }
        return BackupCatalog(BackupListing(timeline, objects), branch: branch)
    }

    func catalog() throws -> BackupCatalog { catalog(try timeline().id) }

    /// End offset of each topic in the state that the bucket has at `entry`; by default, at its last entry.
    func restoredOffsets(_ catalog: BackupCatalog, at entry: UInt64? = nil) throws -> [Int64] {
        func read(_ object: BackupObject) throws -> ByteSlice {
            try #require(cluster.bucket?.contents(object.name(in: catalog.timeline)))
        }
        let last = try #require(entry ?? catalog.ranges.last?.entries.upperBound)
        let base = try #require(catalog.base(forEntry: last))
        let manifest = try BackupManifest(decoding: try read(.manifest(base.name)))
        var bytes = ByteWriter()
        for piece in base.pieces { bytes.bytes(try read(.state(base.name, offset: piece.lowerBound))) }
        var state = try Broker(snapshot: bytes.finish())
        var entries: [LogEntry] = []
        for piece in manifest.first <= last ? catalog.pieces(of: manifest.first...last) : [] {
            let found = try BackupPart.decode(try read(.part(piece.part.name)), first: piece.part.name.first)
            entries += found.filter { piece.entries.contains($0.index) }
        }
        #expect(entries.map(\.index) == Array(manifest.first..<last + 1))
        #expect(zip(entries, entries.dropFirst()).allSatisfy { $1.continues($0.chain) })
        for entry in entries where entry.index > manifest.last.index && entry.kind.isCommand {
            var changes = BrokerChanges()
            _ = try state.apply(
                index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload[0],
                changes: &changes)
        }
        return state.topics.map { $0.partitions[0].endOffset }
    }

    func restoredOffsets() throws -> [Int64] { try restoredOffsets(try catalog()) }
}

extension SimulatedBucket.Request {
    var object: BackupObject? { TimelineID(ofObject: name).flatMap { BackupObject(name: name, in: $0) } }
    var isProbe: Bool { if case .probe = object { true } else { false } }

    /// The part that the request stores; nil for all other requests.
    var storedPart: PartName? {
        guard operation == .put, case .part(let part) = object else { return nil }
        return part
    }
}
