import HoldfastLogStore
import HoldfastPorts
import HoldfastSimulator
import Testing

@testable import HoldfastNode

/// The time by which records expire, agreed on by a majority of the clocks.
@Suite struct ClockTests {
    private func leader(count: Int, seed: UInt64) throws -> (SimulatedCluster, Replica) {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 << 10
        let cluster = try SimulatedCluster(count: count, seed: seed, settings: settings)
        try #require(cluster.run(until: { cluster.leader != nil }))
        let replica = try #require(cluster.leader?.node?.replica)
        return (cluster, replica)
    }

    @Test func theAgreedTimeIsTheOneThatAMajorityHasReached() throws {
        let (cluster, replica) = try leader(count: 5, seed: 1)
        let own = cluster.clock.wallMilliseconds
        let others = replica.consensus.otherMembers
        let told: [Int64] = [own + 1 << 40, own + 2_000, own - 5_000, 0]
        for (other, time) in zip(others, told) { replica.onFrame(.clock(milliseconds: time), from: other) }
        #expect(replica.clusterClock.agreedMilliseconds == own)
        replica.onFrame(.clock(milliseconds: own + 3_000), from: others[2])
        #expect(replica.clusterClock.agreedMilliseconds == own + 2_000)
    }

    @Test func theLatestTimeIsTheOneThatAllButAMinorityHaveNotPassed() throws {
        let (cluster, replica) = try leader(count: 5, seed: 1)
        // The readings that the followers have sent after the election become stale.
        cluster.clock.advance(milliseconds: 11_000)
        let own = cluster.clock.wallMilliseconds
        let others = replica.consensus.otherMembers
        replica.onFrame(.clock(milliseconds: own - 7_000), from: others[0])
        #expect(replica.clusterClock.plausibleMilliseconds?.upperBound == nil)
        replica.onFrame(.clock(milliseconds: own - 5_000), from: others[1])
        #expect(replica.clusterClock.plausibleMilliseconds?.upperBound == own, "two of the three may be behind")
        replica.onFrame(.clock(milliseconds: own + 1 << 40), from: others[2])
        #expect(replica.clusterClock.plausibleMilliseconds?.upperBound == own)
        replica.onFrame(.clock(milliseconds: own + 1 << 39), from: others[3])
        #expect(replica.clusterClock.plausibleMilliseconds?.upperBound == own)
    }

    /// Seed 703499: the slow clock of one of two voters made the leader refuse good timestamps.
    @Test func oneSlowClockOfTwoRefusesNoTimestamp() throws {
        let (cluster, replica) = try leader(count: 2, seed: 1)
        replica.onFrame(.clock(milliseconds: 5), from: replica.consensus.otherMembers[0])
        #expect(replica.clusterClock.plausibleMilliseconds?.lowerBound == 5)
        #expect(replica.clusterClock.plausibleMilliseconds?.upperBound == cluster.clock.wallMilliseconds)
    }

    @Test func withoutAMajorityThereIsNoTime() throws {
        let (cluster, replica) = try leader(count: 3, seed: 2)
        #expect(
            cluster.run(
                until: { replica.clusterClock.agreedMilliseconds == cluster.clock.wallMilliseconds }, limit: 3_000))
        for other in replica.consensus.otherMembers { cluster.network.setLink(replica.node, other, up: false) }
        cluster.clock.advance(milliseconds: 5_000)
        #expect(
            replica.clusterClock.agreedMilliseconds == cluster.clock.wallMilliseconds, "the last readings still count")
        cluster.clock.advance(milliseconds: 6_000)
        #expect(replica.clusterClock.agreedMilliseconds == nil)
    }

    @Test func oneNodeAloneIsItsOwnMajority() throws {
        let (cluster, replica) = try leader(count: 1, seed: 3)
        #expect(replica.clusterClock.agreedMilliseconds == cluster.clock.wallMilliseconds)
    }

    @Test(arguments: [-1, Int64.max, Int64.min]) func impossibleTimesAreRefused(_ time: Int64) throws {
        let frame = PeerFrame.clock(milliseconds: time).encode(group: GroupID(0))
        #expect(throws: (any Error).self) { try PeerFrame.decode(frame[0]) }
    }
}
