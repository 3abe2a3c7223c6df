import HoldfastBytes
import HoldfastLogStore
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastTestRigs

/// Slots of old segments are on disk only. Reading, replication and repair must work as if they were in memory.
@Suite struct ReleasedSlotTests {
    private let values = (0..<200).map { "value \($0)" }
    private let firstSegment = "group-0/00000000000000000001"

    private func begin(nodes: Int, scrubInterval: Duration = .milliseconds(1 << 30)) throws -> (
        SimulatedCluster, Writer
    ) {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.log.residentEntries = 1
        settings.snapshotIntervalEntries = 30
        settings.cacheBytes = 1024
        settings.scrubInterval = scrubInterval
        let cluster = try SimulatedCluster(count: nodes, seed: 5, settings: settings)
        return (cluster, try Writer(cluster))
    }

    private func isReleased(_ member: SimulatedCluster.Member) -> Bool {
        member.node?.replica.log.releasedSegment(of: 1) != nil
    }

    private func removeIndexFiles(_ member: SimulatedCluster.Member) throws {
        for path in member.disk.paths where path.hasSuffix(".idx") || path.hasSuffix(".rows") {
            try member.disk.remove(path)
        }
    }

    @Test(.slow, arguments: [true, false]) func memoryHoldsTheNewestSlotsOnly(hasIndexFiles: Bool) throws {
        let (cluster, writer) = try begin(nodes: 1)
        let member = cluster.member(1)
        try writer.produce(values)
        cluster.run(milliseconds: 300)
        #expect(try #require(member.node).replica.log.residentPositions < 80)
        if !hasIndexFiles { try removeIndexFiles(member) }
        try cluster.restart(member, losesPower: false)
        #expect(try #require(member.node).replica.log.residentPositions < 80)
        try #require(cluster.run(until: { cluster.leader != nil }))
        #expect(try writer.readAll(at: member, cluster) == values)
    }

    @Test(.slow) func aReaderMakesDamagedAndMissingIndexFilesAgain() throws {
        for byte in [nil, 100, 1_100] {
            let (cluster, writer) = try begin(nodes: 1)
            let (member, path) = (cluster.member(1), firstSegment + ".idx")
            try writer.produce(values)
            try #require(isReleased(member))
            let before = member.disk.contents(path)
            if let byte { member.disk.flip(path, byte: byte, mask: 1) } else { try removeIndexFiles(member) }
            #expect(try writer.readAll(at: member, cluster) == values)
            #expect(cluster.run(until: { member.disk.contents(path) == before && isReleased(member) }))
        }
    }

    @Test(.slow, arguments: [".idx", ".rows", ".snapshot"]) func theScrubMakesMissingFilesAgain(suffix: String) throws {
        let (cluster, writer) = try begin(nodes: 1, scrubInterval: .milliseconds(50))
        let disk = cluster.member(1).disk
        try writer.produce(values)
        let paths = disk.paths.filter { $0.hasSuffix(suffix) }
        try #require(!paths.isEmpty)
        for path in paths { try disk.remove(path) }
        #expect(cluster.run(until: { disk.paths.count { $0.hasSuffix(suffix) } >= paths.count }))
    }

    @Test func segmentsAreDeletedAlthoughTheirFilesAreGone() throws {
        let (cluster, writer) = try begin(nodes: 1)
        let member = cluster.member(1)
        try writer.produce(values)
        try removeIndexFiles(member)
        try member.disk.remove(firstSegment + ".log")
        try writer.recreateTopic()
        try writer.produce(Array(values.prefix(40)))
        #expect(try #require(member.node).replica.log.firstIndex > 100 && member.fault == nil)
    }

    @Test(.slow) func aFollowerCatchesUpFromReleasedSegments() throws {
        let (cluster, writer) = try begin(nodes: 3)
        let away = try #require(cluster.members.first { $0 !== cluster.leader })
        cluster.crash(away, losesPower: false)
        try writer.produce(values)
        try #require(cluster.leader.map(isReleased) == true)
        try cluster.start(away)
        try #require(cluster.run(until: { writer.endOffset(at: away) == 200 }))
        #expect(try writer.readAll(at: away, cluster) == values)
    }

    /// Without the index file, nothing tells the place of the entry. Only the recovery of a new start finds it.
    @Test(.slow, arguments: [true, false]) func aDamagedHeaderIsRepaired(hasIndexFiles: Bool) throws {
        let (cluster, writer) = try begin(nodes: 3, scrubInterval: .milliseconds(50))
        let member = try #require(cluster.members.first { $0 !== cluster.leader })
        try writer.produce(Array(values[..<20]))
        let (path, location) = try member.place(of: 15)
        try writer.produce(Array(values[20...]))
        try #require(cluster.members.allSatisfy { isReleased($0) })
        member.disk.flip(path, byte: Int(location.headerOffset) + 20, mask: 1)
        if !hasIndexFiles {
            try removeIndexFiles(member)
            try #require(cluster.run(until: { member.fault?.requiresRestart == true }))
            try cluster.restart(member)
        }
        #expect(cluster.run(until: { member.node?.replica.metrics.repairedEntries == 1 && isReleased(member) }))
        #expect(try writer.readAll(at: member, cluster) == values)
    }
}
