import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastTestCluster
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastTestRigs

/// A `Leader` lives for one term.
@Suite struct LeaderTests {
    private let cluster: SimulatedCluster
    private let writer: Writer
    private let replica: Replica
    private let leader: Leader

    init() throws {
        cluster = try SimulatedCluster(count: 3, seed: 1, settings: NodeSettings())
        writer = try Writer(cluster)
        replica = try #require(cluster.leader?.node?.replica)
        leader = try #require(replica.leader)
    }

    private func setLinks(up: Bool) {
        for member in cluster.members where member.id != replica.node {
            cluster.network.setLink(replica.node, member.id, up: up)
        }
    }

    @Test(.slow) func aLeaderThatEndsAnswersAllWhoWait() throws {
        setLinks(up: false)
        try writer.produce("never committed")
        var barriers: [Bool] = []
        leader.readBarrier { barriers.append($0) }
        #expect(writer.unknown == 0 && barriers.isEmpty)
        try #require(cluster.run(until: { !leader.isActive }))
        #expect(replica.leader == nil && writer.acknowledged == 0 && writer.unknown == 1 && barriers == [false])
    }

    @Test(.slow) func commandsThatAreCommittedAtOnceAreAppliedInSeveralTurns() throws {
        var settings = NodeSettings()
        settings.leaderApplySteps = 2_000
        let cluster = try SimulatedCluster(count: 3, seed: 1, settings: settings)
        let writer = try Writer(cluster)
        let replica = try #require(cluster.leader?.node?.replica)
        let leader = try #require(replica.leader)
        let followers = cluster.members.map(\.id).filter { $0 != replica.node }
        for id in followers { cluster.network.setLink(replica.node, id, up: false) }
        let topic = try #require(replica.broker.topicNumber(named: "t"))
        let offsets = [CommittedOffset(key: PartitionKey(topic: topic, partition: 0), offset: 1)]
        for _ in 0..<600 {
            _ = leader.propose(.offsets(.commit(group: "g", offsets: offsets)), waiter: writer, ticket: 1)
        }
        cluster.settle()
        for id in followers { cluster.network.setLink(replica.node, id, up: true) }
        var (largest, hasAsked, barriers) = (UInt64.zero, false, [Bool]())
        for _ in 0..<20_000 where replica.appliedIndex < leader.tailIndex {
            let before = replica.appliedIndex
            if !cluster.step() { cluster.tick() }
            largest = max(largest, replica.appliedIndex - before)
            guard !hasAsked, replica.raft.commitIndex > replica.appliedIndex else { continue }
            hasAsked = true
            leader.readBarrier { barriers.append($0) }
        }
        cluster.settle()
        #expect(replica.appliedIndex == leader.tailIndex && largest <= 30)
        #expect(barriers == [true], "a read waits for the entries before it")
    }

    @Test(.slow) func aLeaderOfAnEarlierTermStaysEndedWhenItsNodeLeadsAgain() throws {
        let other = try #require(cluster.members.first { $0.id != replica.node }?.node?.replica)
        replica.transferLeadership(to: other.node)
        try #require(cluster.run(until: { other.leader != nil }))
        other.transferLeadership(to: replica.node)
        try #require(cluster.run(until: { replica.leader != nil }))
        #expect(replica.leader !== leader && replica.term == leader.term + 2)

        let last = replica.view.lastIndex
        let key = PartitionKey(topic: try #require(replica.broker.topicNumber(named: "t")), partition: 0)
        #expect(leader.admit(.batch(["late"], timestamp: 1), to: key) == nil)
        if case .appended = leader.propose(.topics(.delete(key.topic)), waiter: writer, ticket: 0) {
            Issue.record("an ended leader has appended an entry")
        }
        leader.wait(for: last, waiter: writer, ticket: 0)
        var barriers: [Bool] = []
        leader.readBarrier { barriers.append($0) }
        #expect(writer.unknown == 1 && barriers == [false] && replica.view.lastIndex == last)
    }
}
