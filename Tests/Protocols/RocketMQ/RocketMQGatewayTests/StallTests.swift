import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

/// The client is at a follower, and has sent "first".
struct StallTests {
    private let cluster: RocketMQCluster
    private let client: RocketMQClient

    init() throws {
        let cluster = try RocketMQCluster()
        (self.cluster, client) = (cluster, try cluster.connect())
        try client.call(.send("first"))
    }

    /// Lets time pass in which no node runs.
    private func stall(milliseconds: UInt64) { cluster.nodes.clock.advance(milliseconds: milliseconds) }

    @Test(.slow, arguments: [1_000, 2_000, 3_000, 60_000] as [UInt64])
    func onlyALongStallRefusesASend(milliseconds: UInt64) throws {
        stall(milliseconds: milliseconds)
        let isLate = milliseconds >= 3_000
        #expect(try client.code(.send("old")) == (isLate ? .serviceNotAvailable : .success))
        cluster.settle()
        #expect(try client.code(.send("new")) == .success)
        #expect(try cluster.bodies() == (isLate ? ["first", "new"] : ["first", "old", "new"]))
        let metrics = client.gateway.hub.metrics
        #expect(client.closeReason == nil && metrics.stalls == 1 && metrics.lateRequests == (isLate ? 1 : 0))
    }

    @Test(.slow) func aOnewaySendOutlivesAStallAndACut() throws {
        stall(milliseconds: 60_000)
        client.post(.send("stalled", isOneway: true))
        cluster.settle()
        cluster.isolate(cluster.followers[0])
        client.post(.send("cut", isOneway: true))
        cluster.run(milliseconds: 4_000)
        cluster.isolate(cluster.followers[0], false)
        cluster.run(milliseconds: 1_000)
        #expect(try cluster.bodies() == ["first", "stalled", "cut"])
    }

    @Test(.slow, arguments: [true, false]) func inputIsOldUntilItIsReadOrForAWhile(isRead: Bool) throws {
        client.hasUnreadInput = true
        stall(milliseconds: 4_000)
        cluster.run(milliseconds: 500)
        #expect(try client.code(.send("old")) == .serviceNotAvailable)
        client.hasUnreadInput = !isRead
        cluster.run(milliseconds: isRead ? 10 : 600)
        #expect(try client.code(.send("new")) == .success)
    }

    @Test(arguments: [10, 200]) func theFirstConnectionsAfterAStallMayBeOld(milliseconds: Int) throws {
        stall(milliseconds: 4_000)
        cluster.run(milliseconds: milliseconds)
        let (gateway, waiting) = (client.gateway, RocketMQClient(cluster, client.gateway, host: "127.0.0.1"))
        waiting.hasUnreadInput = true
        waiting.link = gateway.hub.open(
            waiting, by: RocketMQListener.plain.listener(needsAuthentication: false), of: gateway)
        #expect(try waiting.code(.send("m")) == (milliseconds == 10 ? .serviceNotAvailable : .success))
    }

    @Test(.slow) func aSendGrowsOldWhileItsLinkHoldsIt() throws {
        let link = try #require(client.link)
        link.hold(RemotingCommand.send("held").encoded.dropFirst(4))
        cluster.run(milliseconds: 3_000)
        link.release()
        #expect(try client.response(to: 0).responseCode == .serviceNotAvailable)
        #expect(try client.code(.send("new")) == .success && cluster.bodies() == ["first", "new"])
    }

    @Test(.slow, arguments: [(3_000, 1, 4), (3_000, 5, 5), (12_000, 5, 4)] as [(UInt64, Int64, Int64)])
    func anOldOffsetNeverSetsItsGroupBack(milliseconds: UInt64, offset: Int64, expected: Int64) throws {
        try cluster.connect(to: cluster.leader).call(.commit(4))
        stall(milliseconds: milliseconds)
        #expect(try client.code(.commit(2)) == .serviceNotAvailable)
        client.post(
            RemotingCommand(.updateConsumerOffset, isOneway: true, fields: RemotingCommand.commit(offset).fields))
        cluster.run(milliseconds: 1_200)
        #expect(try cluster.committedOffset == expected)
    }

    @Test(arguments: [RequestCode.unlockBatch, .deleteTopicInBroker, .invokeBrokerToResetOffset])
    func oldChangesAreRefused(code: RequestCode) throws {
        stall(milliseconds: 3_000)
        #expect(try client.code(RemotingCommand(code, fields: [:])) == .serviceNotAvailable)
        #expect(client.gateway.hub.metrics.lateRequests == 1)
    }
}
