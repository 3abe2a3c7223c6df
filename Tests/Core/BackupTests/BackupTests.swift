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

@Suite struct BackupTests {
    private let rig: BackedUpCluster
    private var cluster: SimulatedCluster { rig.cluster }
    private var writer: Writer { rig.writer }
    private var replica: Replica { rig.replica }
    private var values: [String] { rig.values }

    init() throws { rig = try BackedUpCluster() }

    @Test func recordsThatAreDeletedDuringABackupAreInIt() throws {
        let manifest = try rig.begin()
        try writer.recreateTopic()
        try #require(cluster.run(until: { replica.log.releasedSegment(of: manifest.first) != nil }))
        try rig.backUp(manifest)
        #expect(try rig.point().image.state.topics.map { $0.partitions[0].endOffset } == [12])
        #expect(cluster.run(until: { replica.log.firstIndex > manifest.first }), "copied entries are not kept")
    }

    @Test(arguments: [false, true]) func anAbandonedBackupOrALowDiskReleasesSegments(isLow: Bool) throws {
        let first = try rig.begin().first
        try writer.recreateTopic()
        if isLow { cluster.member(1).disk.capacity = 1 << 20 }
        cluster.run(milliseconds: isLow ? 1_000 : Int(BackupSessions.leaseTime.wholeMilliseconds) + 11_000)
        #expect(replica.log.firstIndex > first)
        #expect(throws: BackupError.self) {
            try rig.answer { replica.backups.entries(1, first...first, maximumBytes: 1, $0) }
        }
    }

    @Test func aNodeRefusesAnIndexThatItLacksAndKeepsFewSessions() throws {
        #expect(throws: BackupError.self) { try rig.begin(including: replica.appliedIndex + 1) }
        for session in 0...UInt64(BackupSessions.limit) { _ = try rig.begin(session) }
        #expect(replica.backups.sessions[0] == nil && replica.backups.sessions[1] != nil)
    }

    @Test func aBackupWithoutRecordsIsRestored() throws {
        try writer.recreateTopic()
        try rig.backUp()
        #expect(try rig.restoreAndRead() == [])
        #expect(try rig.problems() == [])
    }

    @Test func aBackupContinuesAfterEachInterruption() throws {
        var attempts = 0
        while !rig.bucket.names.contains(where: { $0.hasSuffix("/manifest") }) {
            #expect(throws: BackupError.self) { try rig.point() }
            attempts += 1
            try #require(attempts < values.count, "each attempt keeps what the earlier ones have copied")
            var puts = 0
            rig.store.beforeRequest = { operation, _ throws(ObjectStoreError) in
                puts += operation == .put ? 1 : 0
                if puts > 2 { throw ObjectStoreError(.refused, "interrupted") }
            }
            do { try rig.backUp() } catch is ObjectStoreError {}
            rig.store.beforeRequest = { _, _ in }
        }
        #expect(try rig.restoreAndRead() == values)
        #expect(try rig.problems() == [])
    }

    @Test func onlyTheNewestBackupsAndTheirEntriesAreKept() throws {
        let first = try rig.backUp(keeping: 2)
        try writer.recreateTopic()
        try writer.produce(["second"])
        let second = try rig.backUp(keeping: 2)
        #expect(try rig.point(.entry(first.last.index)).image.damage.isEmpty)
        try writer.produce(["third"])
        try rig.backUp(keeping: 2)
        #expect(try rig.parts().map(\.first) == [second.first, second.first + 1])
        #expect(try rig.restoreAndRead(try rig.point(.entry(second.last.index))) == ["second"])
        #expect(try rig.problems() == [])
    }

    @Test func aDamagedPartIsNamedAndCopiedAgain() throws {
        let name = try rig.name(ofPart: try rig.backUp().last.index)
        try rig.flip(name, byte: 1_000)
        var files = try BackupWriter(rig.store, token: 8)
        let rounds = try (0..<2).map { _ in try rig.copy(try rig.begin(), with: &files) }
        #expect(rounds == [false, true] && files.warnings.map { $0.hasPrefix(name) } == [true])
        #expect(try rig.problems() == [])
    }

    /// Two restores of one backup have the same cluster id. The other log is shorter than the stored one, or longer.
    @Test(arguments: [0, 2]) func anotherLogWithTheSameClusterIDGetsItsOwnTimeline(extra: Int) throws {
        try writer.produce(["own"])
        try rig.backUp()
        let before = rig.bucket.names
        var other = try BackedUpCluster(filling: "y")
        other.store = rig.store
        try other.writer.produce(Array(repeating: "other", count: extra))
        var files = try BackupWriter(rig.store, token: 8)
        let rounds = try (0...extra / 2).map { _ in try other.copy(try other.begin(), with: &files, keeping: 1) }
        #expect(rounds == (extra == 0 ? [true] : [false, true]))
        let timelines = try BackupStore(rig.store).timelines.map(\.timeline)
        try #require(timelines.count == 2)
        #expect(rig.bucket.names.filter { $0.hasPrefix(timelines[0].prefix) } == before)
        let point = try RestorePoint(.newest, from: try BackupStore(rig.store, only: timelines[1]).reader())
        #expect(try other.restoreAndRead(point).first == other.values[0])
    }

    @Test func anEntryOfAnotherTimelineIsFoundAtEachPlace() throws {
        let manifest = try rig.backUp()
        for index in manifest.first...manifest.last.index {
            let name = try rig.name(ofPart: index)
            let intact = try #require(rig.bucket.contents(name))
            let entry = LogEntry.make(
                after: try #require(replica.chain(at: index - 1)), index: index, term: manifest.last.term, kind: .noop,
                timestamp: 0, payload: [])
            rig.bucket.write(name, BackupPart.encode([entry]))
            #expect(try rig.problems().map { $0.contains("another timeline") } == [true])
            #expect(throws: ForeignEntryError.self) { try rig.point() }
            rig.bucket.write(name, intact)
        }
    }

    /// The damaged byte is in the header of an entry, in its table, or in its record. Nil: the part is missing.
    @Test(arguments: [10, 60, 1_000, nil]) func aDamagedBackupLosesOnlyTheNamedRecord(byte: Int?) throws {
        let index = try rig.backUp().last.index - 2
        let name = try rig.name(ofPart: index)
        if let byte { try rig.flip(name, byte: byte) } else { rig.bucket.remove(name) }
        #expect(try rig.problems().map { $0.contains(byte == nil ? "with entry \(index) " : name) } == [true])
        #expect(try rig.point().image.damage.losses == ["lost: offset 9 of topic t, partition 0"])
        #expect(try rig.restoreAndRead() == values.filter { $0 != values[9] })
    }

    /// Runs each sync as late as a `DraftDisk` may.
    private final class LateDisk: DraftDisk, @unchecked Sendable {
        let base: any Disk
        private var waiting: [DiskOperation] = []

        init(_ base: any Disk) { self.base = base }

        func sync(_ file: DiskFile) { waiting.append(.sync(file)) }
        func syncDirectory(_ path: String) { waiting.append(.syncDirectory(path)) }
        func close(_ file: DiskFile) { waiting.append(.close(file)) }

        func finish() throws(DiskError) {
            for operation in waiting { try operation.run(on: base) }
            waiting = []
        }
    }

    @Test(arguments: [false, true]) func aLossOfPowerAtAnyStepOfARecoveryLosesNothing(syncsLate: Bool) throws {
        var outcomes: Set<String> = []
        for calls in 1... {
            let copy = SimulatedCluster(copying: cluster, seed: UInt64(calls))
            let disk = copy.member(1).disk
            let survivor = try SurvivingNode(disk, settings: copy.settings.log, entropy: SeededEntropy(seed: 4))
            disk.callsUntilPowerLoss = calls
            let draft = syncsLate ? LateDisk(disk) : nil
            do { try rig.install(survivor.image, on: disk, draft: draft) } catch  where disk.isWithoutPower {}
            let isComplete = !disk.isWithoutPower
            disk.losePower()
            if try ClusterImage.pendingIdentity(on: disk) != nil {
                outcomes.insert("interrupted")
                #expect(throws: NodeError.self) { try Node.readIdentity(disk) }
                try ClusterImage.finishInterrupted(on: disk)
            }
            #expect(try rig.startAndRead(copy) == values, "after \(calls) calls")
            let node = try #require(copy.member(1).node)
            let isNew = node.identity.cluster == rig.initialVoter.cluster
            #expect(isNew == (node.replica.log.firstIndex > 1), "identity and log belong together")
            outcomes.insert(isNew ? "new" : "old")
            if isComplete { break }
        }
        #expect(outcomes == ["old", "interrupted", "new"])
    }
}
