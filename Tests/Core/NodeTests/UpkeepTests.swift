import HoldfastLogStore
import HoldfastPorts
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastTestRigs

@Suite struct UpkeepTests {
    private func settings() -> NodeSettings {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        return settings
    }

    /// An idle node saves once how far its log is durable, so damage to the last entry is not taken for a torn tail.
    @Test func anIdleNodeSavesItsFlushedMark() throws {
        let cluster = try SimulatedCluster(count: 1, seed: 1, settings: settings())
        let writer = try Writer(cluster)
        try writer.produce("precious")
        cluster.run(milliseconds: 1_500)
        let member = cluster.member(1)
        let changes = member.disk.changeCount
        cluster.run(milliseconds: 5_000)
        #expect(member.disk.changeCount == changes, "an idle node writes nothing more")
        let log = try #require(member.node?.replica.log)
        let location = try #require(log.location(of: log.lastIndex))
        let name = try #require(try member.disk.list("group-0").last { $0.name.hasSuffix(".log") }?.name)
        cluster.crash(member, losesPower: true)
        member.disk.flip("group-0/" + name, byte: Int(location.payloadOffset), mask: 1)
        #expect(throws: NodeError.self) { try cluster.start(member) }
    }

    /// A full disk has no room for a spare segment. It is prepared ten seconds later, when there is room.
    @Test(.slow) func preparingASegmentIsTriedAgain() throws {
        let cluster = try SimulatedCluster(count: 1, seed: 2, settings: settings())
        let member = cluster.member(1)
        member.disk.capacity = 26 * 1024
        let hasSpare = { try member.disk.list("group-0").contains { $0.name.hasSuffix(".spare") } }
        cluster.run(milliseconds: 500)
        #expect(try !hasSpare())
        member.disk.capacity = 1 << 30
        cluster.run(milliseconds: 5_000)
        #expect(try !hasSpare())
        cluster.run(milliseconds: 6_000)
        #expect(try hasSpare())
    }
}
