import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastTestRigs

/// A node with twelve records, and a store into which `copy` backs it up as `holdfast backup` does.
struct BackedUpCluster {
    let cluster: SimulatedCluster
    let writer: Writer
    let replica: Replica
    let values: [String]
    var store: BlockingBucket
    let initialVoter = NodeIdentity(
        cluster: ClusterID(high: 8, low: 9), node: NodeID(1), membership: Membership(voters: [1]))

    var bucket: SimulatedBucket { store.bucket }

    init(filling: Character = "x") throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.log.residentEntries = 1
        settings.cacheBytes = 4 * 1024
        settings.rewriteCheckInterval = .milliseconds(100)
        settings.minimumFreeBytes = 1 << 20
        values = (0..<12).map { "\($0)" + String(repeating: filling, count: 2_000) }
        cluster = try SimulatedCluster(count: 1, seed: 1, settings: settings)
        writer = try Writer(cluster)
        let replica = try #require(cluster.member(1).node?.replica)
        // The clock is confirmed first, so that each later entry has a record.
        let isConfirmed = cluster.run(until: { replica.broker.unconfirmedSince == nil })
        try #require(isConfirmed)
        try writer.produce(values)
        self.replica = replica
        store = BlockingBucket(SimulatedBucket(seed: 2, clock: cluster.clock))
    }

    func answer<Value>(_ ask: (@escaping (Result<Value, BackupError>) -> Void) -> Void) throws -> Value {
        var result: Result<Value, BackupError>?
        ask { result = $0 }
        cluster.settle()
        return try #require(result).get()
    }

    func begin(_ session: UInt64 = 1, including index: UInt64 = 1, id: UInt64 = 1) throws -> BackupManifest {
        try answer { replica.backups.begin(session, of: ClusterID(high: id, low: 2), including: index, $0) }
    }

    /// Copies what session 1 offers and the store lacks, each entry as a part. Returns whether the backup is done.
    func copy(_ manifest: BackupManifest, with files: inout BackupWriter, keeping count: Int = .max) throws -> Bool {
        let state = try replica.backups.state(1, from: 0).get()
        for index in try files.begin(manifest).joined() {
            let piece = try answer { replica.backups.entries(1, index...index, maximumBytes: 1, $0) }
            let timeMs = try BackupPart.decode(piece, first: index)[0].timestamp
            try files.store(index..<index + 1, timeMs: timeMs, [piece])
        }
        return try files.finish(manifest, state: state, keeping: count)
    }

    /// Makes a backup that needs one round.
    @discardableResult func backUp(_ begun: BackupManifest? = nil, keeping count: Int = .max) throws -> BackupManifest {
        let manifest = try begun ?? begin()
        var files = try BackupWriter(store, token: 7)
        let isDone = try copy(manifest, with: &files, keeping: count)
        #expect(isDone)
        return manifest
    }

    func reader(copies: (any Disk)? = nil) throws -> BackupReader { try BackupStore(store).reader(copies: copies) }

    func point(_ target: RestorePoint.Target = .newest) throws -> RestorePoint {
        try RestorePoint(target, from: try reader())
    }

    /// The problems that `holdfast verify` names.
    func problems() throws -> [String] {
        let reader = try reader()
        _ = try reader.verify()
        return reader.problems
    }

    func parts() throws -> [PartName] { try BackupStore(store).timelines[0].parts.map(\.name) }

    func name(_ object: BackupObject) throws -> String { object.name(in: try BackupStore(store).timelines[0].timeline) }

    func name(ofPart index: UInt64) throws -> String {
        let part = try parts().first { $0.first == index }
        return try name(.part(try #require(part)))
    }

    func flip(_ name: String, byte: Int) throws {
        let bytes = try #require(bucket.contents(name))
        var changed = ByteWriter()
        changed.bytes(bytes.slice(0, byte))
        changed.uint8(bytes.uint8(at: byte) ^ 1)
        changed.bytes(bytes.dropFirst(byte + 1))
        bucket.write(name, changed.finish())
    }

    func install(_ image: ClusterImage, on disk: SimulatedDisk, draft: (any DraftDisk)? = nil) throws {
        try image.install(
            on: disk, as: initialVoter, settings: cluster.settings.log, entropy: SeededEntropy(seed: 5), draft: draft)
    }

    func startAndRead(_ cluster: SimulatedCluster) throws -> [String] {
        try cluster.start(cluster.member(1))
        #expect(cluster.member(1).node?.replica.membership.configuration.level == .highest)
        try #require(cluster.run(until: { cluster.leader != nil }))
        #expect(cluster.member(1).node?.replica.broker.level == .highest)
        return try writer.readAll(at: cluster.member(1), cluster)
    }

    func restoreAndRead(_ chosen: RestorePoint? = nil) throws -> [String] {
        let restored = SimulatedCluster(copying: cluster, seed: 3)
        try install(try (chosen ?? point()).image, on: restored.member(1).disk)
        return try startAndRead(restored)
    }
}
