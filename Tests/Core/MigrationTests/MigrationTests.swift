import Glibc
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastMigration
import HoldfastNode
import HoldfastPorts
import HoldfastReplication
import HoldfastSimulatedIO
import HoldfastTestSupport
import Testing

/// Migrations of a data directory that commit 0e4bb64e has written. It has a snapshot, and later entries.
struct MigrationTests {
    private let old: SimulatedDisk
    private let snapshot: String

    init() throws {
        old = try Self.disk(of: "node-2/")
        snapshot = try #require(old.paths.first { $0.hasSuffix(".snapshot") })
    }

    private static func disk(of node: String) throws -> SimulatedDisk {
        let disk = SimulatedDisk(seed: 1)
        try disk.createDirectory(Node.groupDirectory)
        for name in String(decoding: try tar("-t", node), as: UTF8.self).split(separator: "\n")
        where !name.hasSuffix("/") && !name.hasSuffix(".spare") {
            let file = try disk.open(String(name.trimmingPrefix(node)), .createNew)
            try disk.write(file, offset: 0, [ByteSlice(try tar("-xO", String(name)))])
            try disk.sync(file)
            disk.close(file)
        }
        for directory in [Node.groupDirectory, ""] { try disk.syncDirectory(directory) }
        return disk
    }

    private static func tar(_ action: String, _ member: String) throws -> [UInt8] {
        let archive = FormatFiles.folder + "0e4bb64e/cluster.tar.xz"
        let output = try #require(popen("tar \(action) -f '\(archive)' '\(member)'", "r"))
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 1 << 16)
        while case let count = fread(&chunk, 1, chunk.count, output), count > 0 { bytes += chunk[..<count] }
        try #require(pclose(output) == 0)
        return bytes
    }

    /// The small files of a directory. The migration never opens a segment.
    private func files(_ disk: SimulatedDisk) -> [String: [UInt8]] {
        Dictionary(uniqueKeysWithValues: disk.paths.map { ($0, $0.hasSuffix(".log") ? [] : disk.contents($0) ?? []) })
    }

    private func open(_ disk: SimulatedDisk) throws -> (store: LogStore, recovered: RecoveredLog) {
        _ = try Node.readIdentity(disk)
        return try LogStore.open(
            disk, directory: Node.groupDirectory, settings: LogStoreSettings(), entropy: { 1 }, formats: .broker)
    }

    @Test func aMigratedLogOpensWithoutAFinding() throws {
        #expect(try Migration.prepare(old))
        #expect(try !Migration.prepare(old))
        let (log, recovered) = try open(old)
        #expect(recovered.findings.isEmpty && recovered.snapshot?.path == snapshot && log.lossTerm == 0)
        #expect(log.term > 0 && log.committed.index > recovered.snapshot?.index ?? .max)
    }

    /// Each node has a snapshot of another entry, so the old build has applied more of the log on some than on others.
    @Test func allNodesReachOneState() throws {
        var nodes: [(machine: BrokerMachine, replay: LogReplay, last: UInt64)] = []
        // An open log keeps its files open.
        var logs: [LogStore] = []
        defer { withExtendedLifetime(logs) {} }
        for node in ["node-1/", "node-2/", "node-3/"] {
            let disk = try Self.disk(of: node)
            try Migration.prepare(disk)
            let (log, recovered) = try open(disk)
            let machine = BrokerMachine()
            _ = try DataDirectory.restore(
                log, recovered: recovered, disk: disk, settings: ReplicationSettings(),
                identity: try Node.readIdentity(disk).identity, machine: machine)
            nodes.append((machine, recovered.replay, log.lastIndex))
            logs.append(log)
        }
        #expect(Set(nodes.map(\.machine.appliedIndex)).count == 3)
        let last = try #require(nodes.map(\.last).min())
        for var node in nodes {
            while let entry = try node.replay.next(), entry.index <= last { _ = try node.machine.apply(entry) }
            #expect(node.machine.level == .migrated)
            node.machine.level = .first
            let topic = try #require(node.machine.broker.topicNumber(named: "t"))
            #expect(node.machine.broker.partition(PartitionKey(topic: topic, partition: 0))?.endOffset == 50)
        }
        #expect(Set(nodes.map { $0.machine.broker.digest() }).count == 1)
    }

    @Test func aPowerFailureAtAnyStepIsOvercome() throws {
        let whole = old.duplicate(seed: 1)
        try Migration.prepare(whole)
        let expected = try open(whole).store
        for step in 0... {
            let disk = old.duplicate(seed: UInt64(step))
            disk.callsUntilPowerLoss = step + 1
            let isInterrupted = Result { try Migration.prepare(disk) }.value == nil
            disk.losePower()
            try Migration.prepare(disk)
            let (log, recovered) = try open(disk)
            #expect((log.term, log.vote, log.lastIndex) == (expected.term, expected.vote, expected.lastIndex))
            #expect(recovered.snapshot?.path == snapshot && recovered.damaged.isEmpty)
            if !isInterrupted { return #expect(step > 10) }
        }
    }

    @Test(arguments: [0, 100, 5_000]) func aFullDiskChangesNoFile(freeBytes: UInt64) throws {
        let before = files(old)
        old.capacity = old.usedBytes + freeBytes
        let error = #expect(throws: NodeError.self) { try Migration.prepare(old) }
        #expect(error?.description.contains("Nothing is lost") == true && files(old) == before)
        old.capacity += 1 << 20
        #expect(try Migration.prepare(old))
    }

    /// The bytes are in the header, the members and the state.
    @Test(arguments: [20, 80, 2_000]) func aDamagedSnapshotStaysDamaged(byte: Int) throws {
        old.flip(snapshot, byte: byte, mask: 1)
        try Migration.prepare(old)
        #expect(try open(old).recovered.findings.contains { $0.what.contains("snapshot is damaged") })
    }

    @Test(arguments: [0, 4_096]) func oneIntactSlotAndOneIntactIdentityAreEnough(slot: Int) throws {
        old.flip(Node.groupDirectory + "/term-and-vote", byte: slot + 30, mask: 1)
        old.flip("identity", byte: 10, mask: 1)
        try Migration.prepare(old)
        #expect(try open(old).recovered.findings.isEmpty)
    }
}
