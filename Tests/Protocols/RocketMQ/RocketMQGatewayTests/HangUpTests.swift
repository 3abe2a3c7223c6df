import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastRocketMQGateway

/// Requests whose clients may have gone on at another node. The client is at a follower, and has sent "first".
struct HangUpTests {
    private let cluster: RocketMQCluster
    private let client: RocketMQClient

    init() throws {
        let cluster = try RocketMQCluster()
        (self.cluster, client) = (cluster, try cluster.connect())
        try client.call(.send("first"))
    }

    @Test(.slow, arguments: [false, true]) func aCutOffNodeKeepsOnlyTheSendsOfClientsThatStay(hangsUp: Bool) throws {
        let follower = cluster.followers[0]
        cluster.isolate(follower)
        cluster.run(milliseconds: 2_000)
        client.post(.send("waiting"))
        client.post(.send("oneway", isOneway: true))
        cluster.settle()
        if hangsUp { client.disconnect() }
        cluster.isolate(follower, false)
        cluster.run(milliseconds: 1_500)
        #expect(try cluster.bodies() == (hangsUp ? ["first", "oneway"] : ["first", "waiting", "oneway"]))
    }

    @Test func aShortStallRefusesTheSendOfAClientThatHasHungUp() throws {
        client.hasClientClosed = true
        #expect(try client.code(.send("fresh")) == .success)
        cluster.nodes.clock.advance(milliseconds: 1_000)
        #expect(try client.code(.send("old")) == .serviceNotAvailable)
    }

    @Test(.slow, arguments: [false, true]) func aWaitForAQuotaCountsOnlyIfTheClientHasHungUp(hangsUp: Bool) throws {
        let link = try #require(client.link)
        link.holdsForRateQuota = true
        link.hold(RemotingCommand.send("held").encoded.dropFirst(4))
        cluster.run(milliseconds: 3_000)
        client.hasClientClosed = hangsUp
        link.unmute()
        #expect(try client.response(to: 0).responseCode == (hangsUp ? .serviceNotAvailable : .success))
    }

    @Test(.slow) func aFIFOTopicTakesNoOldOnewaySend() throws {
        try cluster.createTopic("f", [SubscriptionSettings.messageTypeName: "fifo"])
        cluster.nodes.clock.advance(milliseconds: 3_000)
        client.post(.send("old", to: "f", isOneway: true))
        cluster.run(milliseconds: 1_000)
        client.post(.send("new", to: "f", isOneway: true))
        cluster.settle()
        #expect(try cluster.bodies("f") == ["new"])
        #expect(cluster.nodes.members.compactMap { $0.gateways?.metrics.discardedOneway }.reduce(0, +) == 1)
    }

    @Test(.slow, arguments: [false, true]) func deduplicationDropsAFirstCopyThatComesAfterLaterSends(isOn: Bool) throws
    {
        try cluster.createTopic("d", ["holdfast.dedup.window.ms": isOn ? "60000" : "0"])
        let other = try cluster.connect(to: cluster.followers[1])
        for step in ["created", "paid"] { try other.call(.send(step, to: "d", ["UNIQ_KEY": step])) }
        #expect(try client.code(.send("created", to: "d", ["UNIQ_KEY": "created"])) == .success)
        #expect(try cluster.bodies("d") == ["created", "paid"] + (isOn ? [] : ["created"]))
    }

    @Test(.slow) func aLinkThatPausesOftenAgesOnlyByItsLastPause() throws {
        let link = try #require(client.link)
        for _ in 0..<5 {
            (client.queuedBytes, client.hasUnreadInput) = (link.hub.settings.maximumQueuedBytes + 1, false)
            link.pauseIfFull()
            #expect(link.isPaused)
            cluster.run(milliseconds: 700)
            (client.queuedBytes, client.hasUnreadInput) = (0, true)
            link.drained()
        }
        #expect(try client.code(.send("new")) == .success)
    }
}
