import HoldfastBroker
import HoldfastBytes
import HoldfastPorts
import HoldfastRaft
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

@Suite struct StateComparisonTests {
    private func begin(seed: UInt64 = 27, interval: Duration = .milliseconds(200)) throws -> (SimulatedCluster, Writer)
    {
        var settings = NodeSettings()
        settings.comparisonInterval = interval
        let cluster = try SimulatedCluster(count: 3, seed: seed, settings: settings)
        let writer = try Writer(cluster)
        cluster.run(milliseconds: 100)
        return (cluster, writer)
    }

    /// The difference that each running node knows.
    private func findings(_ cluster: SimulatedCluster) -> [StateDifference] {
        cluster.members.compactMap { $0.node?.replica.comparison.difference }
    }

    private func follower(in cluster: SimulatedCluster) throws -> SimulatedCluster.Member {
        let found = cluster.members.first { $0.id != cluster.leader?.id }
        return try #require(found)
    }

    private func changeState(of member: SimulatedCluster.Member) {
        member.node?.replica.machine.broker.disableTimeRetention()
    }

    @Test(.slow) func anIdleClusterComparesWithoutWriting() throws {
        let (cluster, _) = try begin()
        cluster.run(milliseconds: 2_000)
        let last = cluster.leader?.node?.replica.view.lastIndex
        cluster.run(milliseconds: 2_000)
        let ages = cluster.members.compactMap { $0.node?.replica.comparison.agreementAge }
        let lastAfterwards = cluster.leader?.node?.replica.view.lastIndex
        let found = findings(cluster)
        #expect(ages.count == 3 && ages.allSatisfy { $0 < .seconds(1) })
        #expect(lastAfterwards == last)
        #expect(found == Array(repeating: StateDifference(), count: 3))
    }

    @Test(.slow) func olderSamplesDoNotHideANewerAgreement() throws {
        let (cluster, writer) = try begin()
        cluster.run(milliseconds: 1_000)
        let replica = try #require(cluster.leader?.node?.replica)
        let point = StateSample.Point(index: replica.appliedIndex, format: replica.broker.digestFormat)
        let old = StateSample(point: point, digest: replica.broker.digest())
        try writer.produce((0..<50).map { "record \($0)" })
        let before = replica.comparison.agreementAge
        for member in cluster.members { replica.comparison.onSamples([old], from: member.id) }
        let after = replica.comparison.agreementAge
        #expect(before != nil && after == before)
    }

    @Test(.slow, arguments: [false, true]) func allNodesNameTheOneThatDiffersUnderLoad(_ isLeader: Bool) throws {
        let (cluster, writer) = try begin()
        let leader = try #require(cluster.leader)
        let odd = isLeader ? leader : try follower(in: cluster)
        changeState(of: odd)
        if isLeader { cluster.run(milliseconds: 1_000) }
        try writer.produce((0..<80).map { "record \($0)" })
        let found = findings(cluster)
        let expected = StateDifference(outvoted: [odd.id])
        #expect(found == [expected, expected, expected])
        #expect(cluster.leader != nil && cluster.leader?.id != odd.id)
    }

    private func serves(_ member: SimulatedCluster.Member) -> Bool { member.node?.replica.leader != nil }

    /// With `hasLongerLog`, the other survivor lacks a committed entry, and cannot be elected without it.
    @Test(arguments: 1...2 as ClosedRange<UInt64>, [false, true])
    func aDivergedNodeNeverServes(seed: UInt64, hasLongerLog: Bool) throws {
        let (cluster, writer) = try begin(seed: seed)
        let leader = try #require(cluster.leader)
        let odd = try follower(in: cluster)
        let sound = try #require(cluster.members.first { $0 !== leader && $0 !== odd })
        changeState(of: odd)
        cluster.run(milliseconds: 1_000)
        #expect(leader.node?.replica.transferLeadership(to: odd.id) != .started)
        if hasLongerLog {
            cluster.crash(sound, losesPower: false)
            try writer.produce(["only on two nodes"])
        }
        let commit = try #require(leader.node?.replica.appliedIndex)
        cluster.crash(leader, losesPower: false)
        if hasLongerLog { try cluster.start(sound) }
        let isLed = cluster.run(until: { serves(sound) || serves(odd) })
        #expect(isLed && serves(sound) && sound.node?.replica.appliedIndex ?? 0 > commit)
    }

    @Test func aNodeRemembersThatItHasDivergedUntilItAgreesAgain() throws {
        let (cluster, _) = try begin()
        let odd = try follower(in: cluster)
        changeState(of: odd)
        cluster.run(milliseconds: 1_000)
        for member in cluster.members { cluster.crash(member, losesPower: true) }
        try cluster.start(odd)
        #expect(findings(cluster) == [StateDifference(outvoted: [odd.id])])

        // The node has no snapshot, so it builds its state from the log again.
        for member in cluster.members where member !== odd { try cluster.start(member) }
        let isCleared = cluster.run(until: { odd.node?.replica.comparison.hasDiverged == false })
        cluster.run(milliseconds: 1_000)
        #expect(isCleared && cluster.leader?.node?.replica.transferLeadership(to: odd.id) == .started)
    }

    /// The period of a large state is many minutes.
    @Test func aNewLeaderIsComparedAtOnce() throws {
        let (cluster, _) = try begin(interval: .hours(1))
        let odd = try follower(in: cluster)
        changeState(of: odd)
        #expect(cluster.leader?.node?.replica.transferLeadership(to: odd.id) == .started)
        cluster.run(milliseconds: 2_000)
        #expect(odd.node?.replica.comparison.hasDiverged == true && !serves(odd))
        #expect(cluster.members.contains(where: serves))
    }

    @Test(.slow) func theVerdictOutlivesTheLeaderAndEndsWithTheRepair() throws {
        let (cluster, _) = try begin()
        let leader = try #require(cluster.leader)
        let odd = try follower(in: cluster)
        let expected = StateDifference(outvoted: [odd.id])
        changeState(of: odd)
        cluster.run(milliseconds: 1_000)
        cluster.crash(leader, losesPower: false)
        cluster.run(milliseconds: 3_000)
        let withoutLeader = findings(cluster)
        #expect(withoutLeader == [expected, expected])

        // The node has no snapshot, so it builds its state from the log again.
        cluster.crash(odd, losesPower: false)
        try cluster.start(odd)
        try cluster.start(leader)
        let isRepaired = cluster.run(until: { findings(cluster).allSatisfy(\.isEmpty) })
        #expect(isRepaired)
    }

    @Test(.slow) func withoutAMajorityNoNodeIsBlamed() throws {
        let (cluster, _) = try begin()
        let down = try follower(in: cluster)
        let odd = try #require(cluster.leader)
        cluster.crash(down, losesPower: false)
        changeState(of: odd)
        cluster.run(milliseconds: 1_000)
        let disputed = StateDifference(disputed: cluster.members.map(\.id).filter { $0 != down.id })
        let undecided = findings(cluster)
        #expect(undecided == [disputed, disputed])

        try cluster.start(down)
        let expected = StateDifference(outvoted: [odd.id])
        let isDecided = cluster.run(until: { findings(cluster) == [expected, expected, expected] })
        #expect(isDecided)
    }

    @Test func onlySamplesOfMembersAtTheSamePointCount() {
        let nodes = Set([1, 2, 3].map { NodeID($0) })
        func sample(index: UInt64 = 5, format: UInt32 = 1, digest: UInt64) -> [StateSample] {
            [StateSample(point: StateSample.Point(index: index, format: format), digest: digest)]
        }
        var verdicts = StateVerdicts()
        var samples = [NodeID(1): sample(digest: 7), NodeID(2): sample(digest: 7), NodeID(4): sample(digest: 8)]
        for other in [sample(index: 4, digest: 8), sample(format: 2, digest: 8)] {
            samples[NodeID(3)] = other
            let agreed = verdicts.compare(samples, members: nodes, voters: nodes)
            #expect(agreed == [NodeID(1): 5, NodeID(2): 5] && verdicts.difference.isEmpty)
        }
        _ = verdicts.compare(samples, members: nodes.union([NodeID(4)]), voters: nodes)
        #expect(verdicts.difference == StateDifference(outvoted: [NodeID(4)]), "a learner is compared, too")
        _ = verdicts.compare(samples, members: nodes, voters: nodes)
        #expect(verdicts.difference.isEmpty, "a removed node is forgotten")
    }

    @Test func aLargeStateIsComparedRarely() {
        let periods = [0, 32_000, 40_000, 10_000_000].map {
            StateComparison.period(forBytes: $0, ReplicationSettings()).wholeMilliseconds
        }
        #expect(periods == [2_000, 2_000, 4_000, 1_024_000])
    }
}
