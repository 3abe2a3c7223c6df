import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication

/// The cluster time, on which a majority of the clocks agrees.
@Suite struct ClockTests {
    private final class Waiter: CommitWaiter {
        func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {}
    }

    private static let hour: Int64 = 3_600_000

    /// Starts a cluster with one node for each clock error, and waits until all nodes have asked each other twice.
    private func start(errors: [Int64]) throws -> SimulatedCluster {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 << 10
        let cluster = try SimulatedCluster(count: errors.count, seed: 1, settings: settings)
        for (member, error) in zip(cluster.members, errors) { member.clock.wallOffsetMilliseconds = error }
        try settle(cluster)
        return cluster
    }

    private func settle(_ cluster: SimulatedCluster) throws {
        try #require(cluster.run(until: { cluster.leader != nil }))
        cluster.run(milliseconds: 2_000)
    }

    /// The cluster time of each running node, relative to the true time.
    private func errors(_ cluster: SimulatedCluster) -> [ClosedRange<Int64>] {
        let now = cluster.clock.wallMilliseconds
        let times = cluster.members.compactMap { $0.node?.replica.clusterClock.plausibleMilliseconds }
        return times.map { ($0.lowerBound - now)...($0.upperBound - now) }
    }

    /// Time by which the next entry's timestamp would be ahead of the true time.
    private func stampError(_ cluster: SimulatedCluster) throws -> Int64 {
        try #require(cluster.leader?.node).replica.appender.nextTimestamp - cluster.clock.wallMilliseconds
    }

    @Test func everyNodeHasTheMedianOfTheClocks() throws {
        let cluster = try start(errors: [1 << 40, 2_000, 0, 3_000, -5_000])
        #expect(errors(cluster) == Array(repeating: 2_000...2_000, count: 5))
        let own = cluster.members.compactMap { $0.node?.replica.clusterClock.ownErrorMilliseconds }
        #expect(own == [(1 << 40) - 2_000, 0, -2_000, 1_000, -7_000])
    }

    @Test(.slow, arguments: [hour, -hour], [true, false])
    func aJumpChangesNothingWhileANodeIsDown(jump: Int64, isOnLeader: Bool) throws {
        let cluster = try start(errors: [0, 0, 0])
        let leader = try #require(cluster.leader)
        let followers = cluster.members.filter { $0 !== leader }
        cluster.crash(followers[0], losesPower: false)
        (isOnLeader ? leader : followers[1]).clock.wallOffsetMilliseconds = jump
        #expect(try stampError(cluster) == 0)
        cluster.run(milliseconds: 20_000)
        #expect(try errors(cluster) == [0...0, 0...0] && stampError(cluster) == 0)
    }

    @Test(.slow, arguments: 0..<3) func aFastClockAtTheStartNeverEntersTheLog(position: Int) throws {
        let cluster = try start(errors: (0..<3).map { $0 == position ? Self.hour : 0 })
        #expect(try stampError(cluster) == 0)
    }

    @Test(arguments: [hour, -hour]) func twoClocksThatNeverAgreedGiveTheEarlierTime(error: Int64) throws {
        let cluster = try start(errors: [error, 0])
        #expect(errors(cluster) == Array(repeating: min(error, 0)...max(error, 0), count: 2))
        #expect(try stampError(cluster) == min(error, 0))
    }

    @Test func aClockThatIsBehindTheLogDoesNotCount() throws {
        let cluster = try start(errors: [0, 0, 0])
        // Only commands advance the broker's clock.
        _ = cluster.leader?.node?.replica.leader?.propose(.clock(.confirm(0)), waiter: Waiter(), ticket: 0)
        cluster.settle()
        for member in cluster.members { cluster.crash(member, losesPower: false) }
        cluster.members[0].clock.wallOffsetMilliseconds = -Self.hour
        for member in cluster.members.prefix(2) { try cluster.start(member) }
        try settle(cluster)
        #expect(try errors(cluster) == [0...0, 0...0] && stampError(cluster) == 0)
    }

    @Test func lateRepliesDoNotSetTheTimeBack() throws {
        let cluster = try start(errors: [0, 0, 0])
        let replica = try #require(cluster.leader?.node?.replica)
        let reply = PeerFrame.clock(milliseconds: cluster.clock.wallMilliseconds, requestedAt: cluster.clock.now)
        cluster.clock.advance(milliseconds: 30_000)
        for other in replica.consensus.otherMembers { replica.replication.onFrame(reply, from: other) }
        #expect(errors(cluster) == [0...0, 0...0, 0...0])
    }

    @Test func aReplyFromBeforeAnOwnJumpMakesNoMajority() throws {
        let cluster = try start(errors: [Self.hour, 0, 0])
        cluster.members[0].clock.wallOffsetMilliseconds = 0
        cluster.members[1].clock.wallOffsetMilliseconds = Self.hour
        cluster.tick()
        #expect(errors(cluster) == [0...0, 0...0, 0...0])
    }

    @Test(.slow, arguments: [1, 3], [hour, -hour]) func theTimeFollowsAMajority(count: Int, jump: Int64) throws {
        let cluster = try start(errors: Array(repeating: 0, count: count))
        for member in cluster.members { member.clock.wallOffsetMilliseconds = jump }
        cluster.run(milliseconds: cluster.settings.tickMilliseconds)
        #expect(errors(cluster) == Array(repeating: jump...jump, count: count))
    }

    @Test func aNodeThatStartsAloneKnowsNoTime() throws {
        let cluster = try start(errors: [0, 0, 0])
        for member in cluster.members { cluster.crash(member, losesPower: false) }
        try cluster.start(cluster.members[0])
        cluster.run(milliseconds: 2_000)
        #expect(cluster.members[0].node?.replica.clusterClock.isKnown == false)
    }

    @Test(arguments: [-1, Int64.max, Int64.min]) func impossibleTimesAreRefused(_ time: Int64) throws {
        let frame = PeerFrame.clock(milliseconds: time, requestedAt: .zero).encode(group: GroupID(0), at: .first)
        #expect(throws: (any Error).self) { try PeerFrame.decode(frame[0]) }
    }
}
