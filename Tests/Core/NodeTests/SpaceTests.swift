import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// The watermark: a leader refuses records before disks are full.
@Suite struct SpaceTests {
    private static let minimum: UInt64 = 64 << 10

    private func begin(count: Int, seed: UInt64) throws -> (cluster: SimulatedCluster, writer: Writer) {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 << 10
        settings.minimumFreeBytes = Self.minimum
        let cluster = try SimulatedCluster(count: count, seed: seed, settings: settings)
        let writer = try Writer(cluster)
        cluster.run(milliseconds: 500)
        return (cluster, writer)
    }

    /// Leaves `free` bytes on the member's disk.
    private func leave(_ free: UInt64, on member: SimulatedCluster.Member) {
        member.disk.capacity = member.disk.usedBytes + free
    }

    private func replica(_ member: SimulatedCluster.Member) throws -> Replica { try #require(member.node?.replica) }

    private func low(_ cluster: SimulatedCluster, _ members: [SimulatedCluster.Member]) -> Bool {
        cluster.run(
            until: { members.allSatisfy { $0.node?.replica.diskSpace.lastReading?.isLow == true } }, limit: 2_000)
    }

    private func isStopped(_ cluster: SimulatedCluster) -> Bool {
        cluster.leader?.node?.replica.diskSpace.areWritesBlocked == true
    }

    @Test func aDiskIsLowBelowTheMarkUntilAQuarterMoreIsFree() throws {
        let (cluster, _) = try begin(count: 1, seed: 1)
        let member = cluster.member(1)
        let replica = try replica(member)
        var events: [String] = []
        replica.callbacks.onEvent = { events.append("\($0)") }
        leave(Self.minimum, on: member)
        cluster.run(milliseconds: 1_000)
        #expect(
            replica.diskSpace.lastReading
                == SpaceReport(
                    space: DiskSpace(free: Self.minimum, total: member.disk.capacity), isLow: false))
        #expect(!replica.diskSpace.areWritesBlocked && events.isEmpty)
        leave(Self.minimum - 1, on: member)
        cluster.run(milliseconds: 1_000)
        #expect(replica.diskSpace.lastReading?.isLow == true && replica.diskSpace.areWritesBlocked)
        leave(Self.minimum * 5 / 4 - 1, on: member)
        cluster.run(milliseconds: 1_000)
        #expect(replica.diskSpace.areWritesBlocked, "a little more is not enough")
        leave(Self.minimum * 5 / 4, on: member)
        cluster.run(milliseconds: 1_000)
        #expect(replica.diskSpace.lastReading?.isLow == false && !replica.diskSpace.areWritesBlocked)
        #expect(events.count == 4, "one line for each change: \(events)")
    }

    @Test func aLowEstimateEndsWithAReadingAtTheMark() {
        var room = DiskCapacity(of: NodeID(1), minimumFreeBytes: 800)
        func isLow(afterReading free: UInt64) -> Bool {
            _ = room.beginReading()
            _ = room.onRead(DiskSpace(free: free, total: 10_000))
            return room.isLow(NodeID(1))
        }
        #expect(!isLow(afterReading: 900))
        _ = room.take(101)
        #expect(room.isLow(NodeID(1)))
        #expect([800, 799, 999, 1000].map(isLow) == [false, true, true, false])
    }

    @Test func withoutAWatermarkNothingIsRefused() throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 << 10
        let cluster = try SimulatedCluster(count: 1, seed: 2, settings: settings)
        try #require(cluster.run(until: { cluster.leader != nil }))
        leave(0, on: cluster.member(1))
        cluster.run(milliseconds: 1_000)
        #expect(try replica(cluster.member(1)).diskSpace.lastReading?.space.free == 0)
        #expect(!isStopped(cluster))
    }

    @Test func oneLowFollowerStopsNobody() throws {
        let (cluster, writer) = try begin(count: 3, seed: 3)
        let follower = try #require(cluster.members.first { $0 !== cluster.leader })
        leave(Self.minimum / 2, on: follower)
        #expect(low(cluster, [follower]))
        cluster.run(milliseconds: 500)
        let leader = try #require(cluster.leader)
        #expect(try replica(leader).diskSpace.isLow(follower.id) && !isStopped(cluster))
        try writer.produce("a")
        cluster.settle()
        #expect(writer.acknowledged == 1)
    }

    @Test func aLowLeaderHandsOverToANodeWithRoom() throws {
        let (cluster, writer) = try begin(count: 3, seed: 4)
        let old = try #require(cluster.leader)
        leave(Self.minimum / 2, on: old)
        #expect(cluster.run(until: { cluster.leader.map { $0 !== old } ?? false }, limit: 2_000))
        cluster.run(milliseconds: 1_000)
        #expect(cluster.leader !== old && !isStopped(cluster))
        try writer.produce("a")
        cluster.settle()
        #expect(writer.acknowledged == 1)
        #expect(try replica(old).transferLeadership(to: old.id) != .started)
    }

    @Test func twoLowNodesOfThreeStopTheIntake() throws {
        let (cluster, writer) = try begin(count: 3, seed: 5)
        let leader = try #require(cluster.leader)
        let followers = cluster.members.filter { $0 !== leader }
        for follower in followers { leave(Self.minimum / 2, on: follower) }
        #expect(cluster.run(until: { isStopped(cluster) }, limit: 2_000))
        #expect(cluster.leader === leader, "nobody else could take more")
        leave(1 << 30, on: followers[0])
        #expect(cluster.run(until: { !isStopped(cluster) }, limit: 2_000))
        try writer.produce("a")
        cluster.settle()
        #expect(writer.acknowledged == 1)
    }

    /// One follower is low, and the other one is down. A majority would need the low one, and fill it up.
    @Test func aNodeThatIsDownCountsAsFull() throws {
        let (cluster, _) = try begin(count: 3, seed: 6)
        let leader = try #require(cluster.leader)
        let followers = cluster.members.filter { $0 !== leader }
        leave(Self.minimum / 2, on: followers[0])
        #expect(low(cluster, [followers[0]]))
        cluster.run(milliseconds: 500)
        #expect(!isStopped(cluster))
        cluster.crash(followers[1], losesPower: false)
        #expect(cluster.run(until: { isStopped(cluster) }, limit: 3_000))
        try cluster.start(followers[1])
        #expect(cluster.run(until: { cluster.leader != nil && !isStopped(cluster) }, limit: 5_000))
    }

    @Test func theNextLeaderKnowsOfLowDisksAtOnce() throws {
        let (cluster, _) = try begin(count: 3, seed: 7)
        let leader = try #require(cluster.leader)
        for member in cluster.members { leave(Self.minimum / 2, on: member) }
        #expect(low(cluster, cluster.members))
        cluster.run(milliseconds: 500)
        cluster.crash(leader, losesPower: false)
        #expect(cluster.run(until: { cluster.leader != nil }, limit: 5_000))
        #expect(isStopped(cluster))
    }

    /// Segments can be deleted only behind a snapshot, and without new records none would be due.
    @Test func aDeletedTopicMakesRoom() throws {
        let (cluster, writer) = try begin(count: 1, seed: 8)
        let member = cluster.member(1)
        for number in 0..<60 {
            try writer.produce("\(number) " + String(repeating: "x", count: 1_000))
            cluster.run(milliseconds: 20)
        }
        try #require(writer.acknowledged == 60)
        let replica = try replica(member)
        let used = member.disk.usedBytes
        leave(Self.minimum - 1, on: member)
        #expect(cluster.run(until: { isStopped(cluster) }, limit: 2_000))
        cluster.run(milliseconds: 1_000)
        #expect(replica.log.firstIndex == 1 && writer.endOffset(at: member) == 60, "live records are not deleted")
        try writer.recreateTopic()
        #expect(cluster.run(until: { !isStopped(cluster) }, limit: 8_000))
        #expect(replica.log.firstIndex > 1 && member.disk.usedBytes < used)
        try writer.produce("again")
        cluster.settle()
        #expect(writer.acknowledged == 61)
    }

    @Test func aSpaceReportSurvivesItsEncoding() throws {
        let report = SpaceReport(space: DiskSpace(free: .max, total: 5), isLow: true)
        let frame = PeerFrame.space(report).encode(group: GroupID(0), at: .first)
        guard case .space(let decoded) = try PeerFrame.decode(frame[0]).frame else {
            Issue.record("another frame")
            return
        }
        #expect(decoded == report)
        var bytes = frame[0].array
        // Two numbers follow the flag.
        bytes[bytes.count - 17] = 2
        #expect(throws: (any Error).self) { try PeerFrame.decode(ByteSlice(bytes)) }
    }
}
