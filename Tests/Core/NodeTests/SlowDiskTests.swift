import HoldfastLogStore
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// A slow disk neither fills a node's memory nor holds up the cluster.
@Suite struct SlowDiskTests {
    private static let limit = 20_000
    private let cluster: SimulatedCluster
    private let writer: Writer
    private let leader: SimulatedCluster.Member
    private let follower: SimulatedCluster.Member

    init() throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 64 << 10
        settings.maximumUnflushedBytes = Self.limit
        settings.cacheBytes = 1_000
        settings.raft.maximumInflightAppends = 16
        let cluster = try SimulatedCluster(count: 3, seed: 3, settings: settings)
        self.cluster = cluster
        writer = try Writer(cluster)
        cluster.run(milliseconds: 200)
        leader = try #require(cluster.leader)
        follower = try #require(cluster.members.first { $0 !== cluster.leader })
    }

    /// Produces a record in each tick if the leader takes one. Returns the largest backlog of any node, in bytes.
    private func load(ticks: Int, stalled: SimulatedCluster.Member?) throws -> Int {
        var largest = 0
        for _ in 0..<ticks {
            if let replica = cluster.leader?.node?.replica, !replica.isCongested, replica.raft.transferTarget == nil {
                try writer.produce(String(repeating: "v", count: 200))
            }
            cluster.tick()
            let working = cluster.members.filter { $0 !== stalled }
            while cluster.network.deliverNext() || working.contains(where: { $0.queue.runNext() }) {}
            for member in cluster.members { largest = max(largest, member.node?.replica.unflushedBytes ?? 0) }
        }
        return largest
    }

    @Test func aLeaderWithAStalledDiskStopsReadingAndHandsOver() throws {
        let largest = try load(ticks: 150, stalled: leader)
        #expect(largest > Self.limit && largest < 2 * Self.limit)
        #expect(cluster.leader != nil && cluster.leader !== leader)
        #expect(writer.acknowledged > 100)
        cluster.run(milliseconds: 500)
        #expect(leader.node?.replica.unflushedBytes == 0)
    }

    @Test func aFollowerWithAStalledDiskGetsNoMoreEntries() throws {
        #expect(try load(ticks: 100, stalled: follower) < Self.limit)
        #expect(cluster.leader === leader && writer.acknowledged == 100)
    }

    @Test func aFollowerThatCannotApplyDropsFlushedEntries() throws {
        let replica = try #require(follower.node?.replica)
        replica.replication.applier.state = .rechecking
        _ = try load(ticks: 150, stalled: nil)
        #expect(replica.storage.cache.bytes < Self.limit + 2_000)
        replica.replication.applier.state = .idle
        replica.replication.applier.applyCommitted()
        #expect(cluster.run(until: { writer.endOffset(at: follower) == 150 }))
    }
}

@Suite struct DiskPaceTests {
    /// Longest time for which the leader counts as slow. One entry arrives in each tick. A sync takes `own` or `others`
    /// ticks, and covers the entries that were there when it began.
    private func slowest(own: UInt64, others: UInt64, phase: UInt64 = 0) -> Int {
        var pace = DiskLatencyTracker()
        return (1_000..<3_000 as Range<UInt64>).reduce(0) { slowest, now in
            pace.tick(
                milliseconds: 10, last: now, own: now - (now + phase) % own - own,
                majority: now - now % others - others)
            return max(slowest, pace.slowMilliseconds)
        }
    }

    @Test(arguments: [1, 20, 300] as [UInt64]) func equalDisksAreNeverSlow(ticks: UInt64) {
        for phase in [0, 1, ticks / 2, ticks - 1] { #expect(slowest(own: ticks, others: ticks, phase: phase) == 0) }
    }

    @Test func lateEntriesAddUp() {
        #expect(slowest(own: 30, others: 1) > 10_000)
        #expect(slowest(own: 4, others: 1) == 0)
    }
}
