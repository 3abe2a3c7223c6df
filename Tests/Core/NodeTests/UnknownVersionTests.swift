import HoldfastBytes
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastLogStore
@testable import HoldfastNode
@testable import HoldfastTestRigs

/// A file of another build has a valid checksum and an unknown version. The node must not start, and change nothing.
@Suite struct UnknownVersionTests {
    private let cluster: SimulatedCluster
    private var disk: SimulatedDisk { cluster.member(1).disk }

    init() throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.snapshotIntervalEntries = 10
        cluster = try SimulatedCluster(count: 1, seed: 5, settings: settings)
        try Writer(cluster).produce(Array(repeating: String(repeating: "v", count: 900), count: 18))
        cluster.crash(cluster.member(1), losesPower: false)
    }

    private func path(_ suffix: String) throws -> String { try #require(disk.paths.last { $0.hasSuffix(suffix) }) }

    /// Sets a byte to 99, and stores the checksum of the `covered` bytes at `place`.
    private func change(_ path: String, byte: Int, covered: Range<Int>, checksumAt place: Int) {
        disk.damage(path) { content in
            content[byte] = 99
            var writer = ByteWriter()
            writer.uint32(CRC32C.checksum(ByteSlice(content[covered])))
            content.replaceSubrange(place..<place + 4, with: writer.finish().array)
        }
    }

    private func expectRefusal(_ path: String, _ field: String) {
        // The second start would write the damaged copy of the identity again.
        for isIdentityDamaged in [false, true] {
            if isIdentityDamaged { disk.flip(path == "identity" ? "identity.copy" : "identity", byte: 20, mask: 1) }
            let changes = disk.changeCount
            let fault = #expect(throws: NodeError.self) { try cluster.start(cluster.member(1)) }
            #expect(fault?.description.hasPrefix("\(path) has \(field) 99, which this build cannot read") == true)
            #expect(disk.changeCount == changes)
        }
    }

    @Test(arguments: [
        (".log", 0, 72), (".log", 4096, 72), ("term-and-vote", 0, LogState.slotSize),
        ("term-and-vote", 4096, LogState.slotSize), (".snapshot", 0, 72), (".idx", 0, 64), (".rows", 0, 72),
    ])
    func aHeaderIsRefused(suffix: String, start: Int, size: Int) throws {
        change(try path(suffix), byte: start + 11, covered: start + 8..<start + size, checksumAt: start + 4)
        expectRefusal(try path(suffix), "format version")
    }

    @Test(arguments: [".log", "term-and-vote", ".snapshot", ".idx", ".rows", "identity"])
    func aVersionWithAWrongChecksumIsDamage(suffix: String) throws {
        disk.flip(try path(suffix), byte: suffix == "identity" ? 7 : 11, mask: 64)
        try cluster.start(cluster.member(1))
    }

    @Test(arguments: [(".log", 8192, 96, 88), (".idx", 0, 64, 15)])
    func anEntryKindIsRefused(suffix: String, start: Int, size: Int, field: Int) throws {
        change(try path(suffix), byte: start + field, covered: start + 8..<start + size, checksumAt: start + 4)
        expectRefusal(try path(suffix), "entry kind")
    }

    @Test(arguments: NodeIdentity.fileNames) func anIdentityIsRefused(name: String) throws {
        let end = try #require(disk.contents(name)).count - 4
        change(name, byte: 7, covered: 0..<end, checksumAt: end)
        expectRefusal(name, "format version")
    }

    @Test func aBrokerStateIsRefused() throws {
        let log = try LogStore.open(disk, directory: "group-0", settings: cluster.settings.log) { 1 }.store
        let job = log.snapshotWriteJob(index: log.lastIndex, lowestLiveIndex: nil, membership: .empty) {
            [ByteSlice([0, 99, 1])]
        }
        try job.work(disk)
        expectRefusal(try #require(job.result).path, "broker state version")
    }
}
