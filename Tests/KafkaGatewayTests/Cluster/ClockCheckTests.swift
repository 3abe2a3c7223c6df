import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastSimulator
import HoldfastTestSupport
import Testing

@testable import HoldfastKafkaGateway
@testable import HoldfastNode

struct ClockCheckTests {
    /// Entries with timestamps of a slow clock look too old to the next leader, which would delete them too early. So
    /// the log notes since when timestamps are uncertain.
    @Test func timestampsAreUncertainWhileTheLeadersClockIsBehind() throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let replica = cluster.gateways[try cluster.elect()].node.replica
        cluster.run(milliseconds: 1_500)
        #expect(cluster.gateways.allSatisfy { $0.hub.broker.unconfirmedSince == nil })
        let before = replica.broker.clock
        for other in replica.consensus.otherMembers {
            replica.onFrame(.clock(milliseconds: cluster.cluster.clock.wallMilliseconds + 3_600_000), from: other)
        }
        cluster.run(milliseconds: 100)
        #expect(replica.broker.unconfirmedSince.map { $0 >= before } == true)
        cluster.run(milliseconds: 1_500)
        #expect(cluster.gateways.allSatisfy { $0.hub.broker.unconfirmedSince == nil }, "the other clocks agree again")
    }

    /// A third voter would make a majority for the later time, and the leader's offsets would expire by it.
    @Test func aLeaderThatIsBehindItsOnlyFollowerDoubtsItsTimestamps() throws {
        let cluster = try TestCluster.ready(nodes: 2)
        let replica = cluster.gateways[try cluster.elect()].node.replica
        cluster.run(milliseconds: 1_500)
        #expect(replica.broker.unconfirmedSince == nil)
        let later = cluster.cluster.clock.wallMilliseconds + 3_600_000
        replica.onFrame(.clock(milliseconds: later), from: replica.consensus.otherMembers[0])
        cluster.run(milliseconds: 100)
        #expect(replica.broker.unconfirmedSince != nil)
    }

    @Test func producersAreForgottenAfterADay() throws {
        let cluster = try TestCluster.ready(nodes: 3, node: { $0.tasks.expirationCheckMilliseconds = 500 })
        let client = try cluster.connect()
        try client.create("t")
        let response: InitProducerIdResponse = try client.call(
            InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0))
        let batch = ByteSlice.batch(["a"], producer: response.producerId, epoch: 0, sequence: 0)
        let known = { cluster.gateways.map { $0.hub.broker.topic(named: "t")?.partitions[0].producers.states.count } }
        _ = try client.produce(batch, to: "t")
        cluster.run(milliseconds: 5_000)
        #expect(known() == [1, 1, 1])
        cluster.stall(milliseconds: 86_400_000)
        try cluster.elect()
        cluster.run(milliseconds: 5_000)
        #expect(known() == [0, 0, 0])
    }
}
