import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaGateway
@testable import HoldfastNode

struct ClockCheckTests {
    private static let hours: Int64 = 5 * 3_600_000
    private static let appendTime = CreateTopicsRequest.Config(name: "message.timestamp.type", value: "LogAppendTime")

    /// The leader's clock is wrong for three seconds. Then another node takes over.
    @Test(.slow, arguments: [hours, -hours]) func aShortJumpOfTheLeadersClockLeavesNoTrace(jump: Int64) throws {
        let cluster = try TestCluster.ready(nodes: 3, node: { $0.tasks.retentionCheckInterval = .milliseconds(500) })
        let (leader, time) = (cluster.cluster.members[try cluster.elect()], cluster.cluster.clock)
        var client = try cluster.connect()
        try client.create("stamped", configs: [Self.appendTime])
        try client.create("brief", configs: [.init(name: "retention.ms", value: "2000")])
        leader.clock.wallOffsetMilliseconds = jump
        for _ in 0..<3 {
            #expect(try client.produce(.batch(["during"]), to: "stamped").logAppendTimeMs == time.wallMilliseconds)
            cluster.run(milliseconds: 1_000)
        }
        leader.clock.wallOffsetMilliseconds = 0
        try cluster.handOver()
        client = try cluster.connect()
        #expect(try client.produce(.batch(["later"]), to: "stamped").logAppendTimeMs == time.wallMilliseconds)
        #expect(try client.produce(.batch(["later"], timestamp: time.wallMilliseconds), to: "brief").baseOffset == 0)
        let starts = { cluster.gateways.map { $0.hub.broker.topic(named: "brief")?.partitions[0].logStartOffset } }
        cluster.run(milliseconds: 1_500)
        #expect(starts() == [0, 0, 0])
        cluster.run(milliseconds: 3_000)
        #expect(starts() == [1, 1, 1])
    }

    @Test(arguments: [hours, -hours]) func timestampsAreCheckedByTheClusterTime(jump: Int64) throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let client = try cluster.connect()
        try client.create("t")
        cluster.cluster.members[try cluster.elect()].clock.wallOffsetMilliseconds = jump
        let now = cluster.cluster.clock.wallMilliseconds
        #expect(try client.produce(.batch(["a"], timestamp: now), to: "t").errorCode == .none)
        #expect(try client.produce(.batch(["a"], timestamp: now + Self.hours), to: "t").errorCode == .invalidTimestamp)
    }

    /// Entries with timestamps of a slow clock would look too old once the time is known, and be deleted too early.
    @Test func timestampsAreUnconfirmedUntilAMajorityOfTheClocksAgrees() throws {
        let cluster = try TestCluster(nodes: 2)
        let slow = cluster.cluster.members[0].clock
        slow.wallOffsetMilliseconds = -Self.hours
        let replica = cluster.gateways[try cluster.elect()].node.replica
        try cluster.connect().create("t")
        cluster.run(milliseconds: 1_500)
        #expect(replica.broker.unconfirmedSince != nil)
        slow.wallOffsetMilliseconds = 0
        cluster.run(milliseconds: 1_500)
        #expect(replica.broker.unconfirmedSince == nil)
    }

    @Test(.slow) func producersAreForgottenAfterADay() throws {
        let cluster = try TestCluster.ready(nodes: 3, node: { $0.tasks.expirationCheckInterval = .milliseconds(500) })
        let client = try cluster.connect()
        try client.create("t")
        let response: InitProducerIdResponse = try client.call(
            InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0))
        let batch = ByteSlice.batch(["a"], producer: response.producerId, epoch: 0, sequence: 0)
        let known = { cluster.gateways.map { $0.hub.broker.topic(named: "t")?.partitions[0].producers.count } }
        _ = try client.produce(batch, to: "t")
        cluster.run(milliseconds: 5_000)
        #expect(known() == [1, 1, 1])
        cluster.stall(milliseconds: 86_400_000)
        try cluster.elect()
        cluster.run(milliseconds: 5_000)
        #expect(known() == [0, 0, 0])
    }
}
