import HoldfastBroker
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// Nodes whose only snapshot is damaged, and whose log does not begin with the first entry any more.
@Suite struct MissingStateTests {
    /// Three voters, and a learner if asked for. Each has a snapshot, and has deleted the beginning of its log.
    private func shortened(
        withLearner: Bool = false
    ) throws -> (cluster: SimulatedCluster, writer: Writer, kept: [String]) {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.cacheBytes = 2 * 1024
        settings.maximumFollowerLagEntries = 5
        let cluster = try SimulatedCluster(count: 3, seed: 97, settings: settings)
        let writer = try Writer(cluster)
        if withLearner { try addLearner(to: cluster) }
        var kept: [String] = []
        func produce(_ count: Int) throws {
            let next = kept.count..<kept.count + count
            kept += next.map { "value \($0) " + String(repeating: "v", count: 300) }
            try writer.produce(Array(kept[next]))
        }
        try produce(50)
        try writer.recreateTopic()
        kept = []
        try produce(60)
        cluster.run(milliseconds: 1_500)
        for member in cluster.members { member.node?.replica.snapshots.onApplied(payloadBytes: 1 << 40) }
        try produce(1)
        cluster.run(milliseconds: 500)
        return (cluster, writer, kept)
    }

    private func addLearner(to cluster: SimulatedCluster) throws {
        let id = try cluster.addMachine().id.rawValue
        let peer = Endpoint(host: "n\(id)", port: 7)
        var outcome: ChangeOutcome?
        let leader = try #require(cluster.leader?.node?.replica)
        leader.change(.addLearner(id), record: MemberRecord(id: id, peer: peer)) { outcome = $0 }
        try #require(cluster.run(until: { outcome != nil }))
    }

    /// The node takes the state of any member, also while nobody leads: with one more node down, the cluster needs its
    /// vote. Its own log stays.
    @Test(arguments: [true, false]) func aNodeWithoutStateTakesThatOfAnyMember(leaderIsUp: Bool) throws {
        let (cluster, writer, kept) = try shortened()
        let leader = try #require(cluster.leader)
        let member = try #require(cluster.members.first { $0.id != leader.id })
        let log = try #require(member.node?.replica.log)
        let path = try #require(log.newestSnapshot).path
        let last = log.lastIndex
        try #require(log.firstIndex > 1)
        cluster.crash(member, losesPower: true)
        if !leaderIsUp { cluster.crash(leader, losesPower: true) }
        member.disk.flip(path, byte: 80, mask: 1)
        try cluster.start(member)
        let found = try #require(member.node?.replica)
        #expect(found.lacksState && found.log.lastIndex == last && !(member.node?.status.isReady ?? true))
        #expect(cluster.run(until: { member.fault != nil }))
        guard case .stateFetched = member.fault else {
            return #expect(Bool(false), "\(String(describing: member.fault))")
        }
        try cluster.restart(member)
        let isWhole = cluster.run(until: {
            guard let leader = cluster.leader?.node?.replica, let own = member.node?.replica else { return false }
            return !own.lacksState && own.appliedIndex == leader.log.lastIndex
                && own.broker.digest() == leader.broker.digest()
        })
        #expect(isWhole)
        #expect(try writer.readAll(at: member, cluster) == kept)
    }

    /// The entries that the state covers count as committed here from then on. An earlier leader must not replace them.
    @Test func aFetchedStateBringsItsSendersTerm() throws {
        let (cluster, writer, kept) = try shortened()
        let former = try #require(cluster.leader)
        let others = cluster.members.filter { $0.id != former.id }
        let (member, peer) = (others[0], others[1])
        let path = try #require(member.node?.replica.log.newestSnapshot).path
        cluster.crash(member, losesPower: true)
        member.disk.flip(path, byte: 80, mask: 1)
        former.node?.replica.transferLeadership(to: peer.id)
        try #require(cluster.run(until: { cluster.leader?.id == peer.id }))
        let term = peer.node?.replica.raft.term ?? 0
        // The node gets the state of the former leader, and is cut off from the new one.
        cluster.network.setLink(member.id, peer.id, up: false)
        try cluster.start(member)
        #expect(member.node?.replica.raft.term ?? term < term)
        #expect(cluster.run(until: { member.fault != nil }))
        try cluster.restart(member)
        #expect(member.node?.replica.raft.term == term && member.node?.replica.lacksState == false)
        cluster.network.setLink(member.id, peer.id, up: true)
        #expect(cluster.run(until: { member.node?.status.isReady == true }))
        #expect(try writer.readAll(at: member, cluster) == kept)
    }

    /// Simulator seed 212610: the damaged snapshot had the list of members, so the node does not know whom to ask. It
    /// waits until a node with a copy of its damaged entry connects.
    @Test func aNodeThatKnowsNoMembersWaitsForCopies() throws {
        let (cluster, writer, kept) = try shortened(withLearner: true)
        let member = cluster.members[3]
        let log = try #require(member.node?.replica.log)
        let snapshot = try #require(log.newestSnapshot).path
        let entry = try #require(log.location(of: log.firstIndex + 3))
        let files = try member.disk.list("group-0").map { "group-0/\($0.name)" }
        for other in cluster.members { cluster.crash(other, losesPower: true) }
        member.disk.flip(snapshot, byte: 80, mask: 1)
        let segment = try #require(files.filter { $0.hasSuffix(".log") }.min())
        member.disk.flip(segment, byte: Int(entry.payloadOffset), mask: 1)
        for path in files where path.hasSuffix(".idx") { try member.disk.remove(path) }
        try cluster.start(member)
        #expect(member.node?.replica.raft.membership.voters == [])
        #expect(member.node?.replica.log.damagedRanges.count == 1)
        cluster.run(milliseconds: 10_000)
        #expect(member.fault == nil)
        for other in cluster.members.dropLast() { try cluster.start(other) }
        #expect(cluster.run(until: { member.fault?.requiresRestart == true }))
        try cluster.restart(member)
        #expect(cluster.run(until: { member.node?.status.isReady == true }))
        #expect(try writer.readAll(at: member, cluster) == kept)
    }
}
