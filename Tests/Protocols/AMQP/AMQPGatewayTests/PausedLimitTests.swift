import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// A client of the leader holds a message of the queue "q". The worker is at a follower.
struct PausedLimitTests {
    private let cluster: AMQPCluster
    private let stranger: AMQPClient
    private let worker: AMQPClient

    init() throws {
        let cluster = try AMQPCluster(count: 3)
        (self.cluster, stranger, worker) = (cluster, try cluster.connect(), try cluster.connect(to: cluster.follower))
    }

    private func declare(_ arguments: FieldTable) throws {
        try stranger.declare("q", [], arguments)
        try stranger.call(.publish("held"), .get)
    }

    /// The next leader waits 3 s for the stranger, and pauses the limits for one more second.
    @Test(.slow, arguments: [4_500, 7_000]) func theWaitCountsForNoTimeToLive(milliseconds: Int) throws {
        try declare(["x-message-ttl": .int32(2_000)])
        try cluster.killLeader()
        try worker.call(.publish("new"))
        cluster.nodes.run(milliseconds: milliseconds)
        #expect(try worker.drain() == (milliseconds == 4_500 ? ["held", "new"] : []))
    }

    @Test(.slow) func theMessagesOfTheWaitCountForNoLengthLimit() throws {
        try declare(["x-max-length": .int32(2)])
        try worker.call(.methods(.qos(size: 0, count: 1, isGlobal: false)), .consume())
        try cluster.killLeader()
        try worker.call(.publish("a", "b", "c", "d", "e"))
        cluster.nodes.run(milliseconds: 5_000)
        #expect(try worker.replies().delivered == ["held"])
        #expect(try worker.drain() == ["a", "b", "c", "d", "e"])
        try worker.call(.publish("f", "g", "h"))
        #expect(try worker.drain() == ["g", "h"])
    }

    @Test(.slow, arguments: [true, false]) func theMessagesOfADeadProcessReturnAtOnce(isKnown: Bool) throws {
        try declare([:])
        try worker.call(.consume())
        cluster.nodes.crash(cluster.leader, losesPower: false)
        for member in cluster.nodes.members where isKnown {
            member.node?.transport.deliver?(.stopped(cluster.leader.id))
        }
        try #require(cluster.nodes.run(until: { cluster.nodes.leader != nil }))
        cluster.nodes.run(milliseconds: 1_000)
        #expect(try worker.replies().delivered == (isKnown ? ["held"] : []))
    }

    @Test(arguments: [true, false]) func theMessagesOfADeadFollowerReturnAtOnce(isKnown: Bool) throws {
        try stranger.declare("q", [], [:])
        try worker.call(.publish("held"), .get)
        let follower = try #require(cluster.follower)
        cluster.nodes.crash(follower, losesPower: false)
        if isKnown { cluster.leader.node?.transport.deliver?(.stopped(follower.id)) }
        cluster.nodes.run(milliseconds: 500)
        #expect(try stranger.drain() == (isKnown ? ["held"] : []))
    }

    @Test(arguments: [true, false]) func theStopOfANodeIsNoFailedDelivery(isStopping: Bool) throws {
        try stranger.declare("q", [], ["x-delivery-limit": .int32(0)])
        try worker.call(.publish("job"), .get)
        if isStopping { cluster.follower?.node?.beginStop() }
        worker.disconnect()
        cluster.settle()
        #expect(try stranger.drain() == (isStopping ? ["job"] : []))
    }
}
