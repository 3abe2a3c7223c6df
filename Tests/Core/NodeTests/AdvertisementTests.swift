import HoldfastPorts
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication

/// The addresses of nodes, for clients of other nodes.
@Suite struct AdvertisementTests {
    private func logged(_ member: SimulatedCluster.Member, at other: SimulatedCluster.Member) -> Advertisement? {
        other.node?.replica.membership.configuration.record(of: member.id.rawValue).advertisement
    }

    /// Every node has the addresses of the others from the log: after a restart with another address, and also while
    /// the node that has moved is down.
    @Test(.slow) func addressesAreLearntFromTheLog() throws {
        let cluster = try SimulatedCluster(count: 3, seed: 18, settings: NodeSettings())
        let members = cluster.members
        #expect(cluster.run(until: { members.allSatisfy { $0.node?.status.isReady == true } }))
        for member in members { #expect(members.allSatisfy { logged(member, at: $0) == .simulated(member.id) }) }
        let leader = try #require(cluster.leader)
        for moved in [leader, try #require(members.first { $0.id != leader.id })] {
            cluster.crash(moved, losesPower: false)
            let next = Advertisement(
                rack: "new",
                listeners: [
                    ListenerAddress("kafka", Endpoint(host: "elsewhere\(moved.id)", port: 1))
                ])
            try cluster.start(moved, advertisement: next)
            #expect(moved.node?.status.isReady == false, "clients of the others would look for it in the wrong place")
            #expect(cluster.run(until: { members.allSatisfy { logged(moved, at: $0) == next } }))
            #expect(cluster.run(until: { moved.node?.status.isReady == true }))
            cluster.crash(moved, losesPower: false)
            let others = members.filter { $0.id != moved.id }
            #expect(others.allSatisfy { $0.node?.replica.membership.advertisement(of: moved.id) == next })
            try cluster.start(moved, advertisement: next)
            #expect(cluster.run(until: { moved.node?.status.isReady == true }))
        }
    }
}
