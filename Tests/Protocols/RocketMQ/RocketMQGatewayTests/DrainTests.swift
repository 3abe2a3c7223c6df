import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

struct DrainTests {
    @Test func aNodeThatLeavesIsInNoRouteAndStillServes() throws {
        let cluster = try RocketMQCluster()
        let (leaving, client) = (cluster.followers[0], try cluster.connect())
        func namesIt(_ machine: Machine) throws -> Bool {
            let route = try TopicRoute(body: try cluster.connect(to: machine).call(.route("t")).body)
            return route.brokers.contains { $0.address.hasPrefix("node\(leaving.id):") }
        }
        #expect(try namesIt(leaving))
        leaving.node?.router.beginLeaving()
        cluster.settle()
        #expect(try client.code(.send("m")) == .success)
        for machine in cluster.nodes.members {
            #expect(try !namesIt(machine))
            #expect(machine.node?.replica.membership.isLeaving(leaving.id) == true)
        }
        cluster.nodes.crash(leaving, losesPower: false)
        try cluster.nodes.start(leaving)
        cluster.settle()
        #expect(cluster.leader.node?.replica.membership.isLeaving(leaving.id) == false)
    }

    @Test(.slow, arguments: [false, true]) func onlyASharedAddressMakesClientsConnectAgain(isShared: Bool) throws {
        let cluster = try RocketMQCluster(rocketMQ: {
            $0.drainTime = .seconds(4)
            guard isShared else { return }
            // Each node takes this address for its own, and knows that node 1 advertises it.
            $0.ownAddresses[RocketMQListener.plain.rawValue] = .init(Endpoint(host: "node1", port: 9801), ipv4: nil)
        })
        let leaving = cluster.nodes.member(2)
        let clients = try (0..<4).map { _ in try cluster.connect(to: leaving) }
        let (java, paced, idle, waiting) = (clients[0], clients[1], clients[2], clients[3])
        var modern = RemotingCommand.send("java").speaking(.java)
        modern.version = 479
        leaving.node?.router.beginLeaving()
        cluster.run(milliseconds: 500)
        #expect(try java.code(modern) == .success)
        for client in [paced, idle, waiting] { try client.call(.send("m")) }
        cluster.run(milliseconds: 900)
        #expect(clients.allSatisfy { $0.closeReason == nil })
        #expect(try java.code(modern) == (isShared ? .goAway : .success))
        // The load balancer may choose the same node for the retried request.
        modern.body = ByteSlice(utf8: "again")
        #expect(try cluster.connect(to: leaving).code(modern) == .success)
        for _ in 0..<3 {
            cluster.run(milliseconds: 30)
            #expect(try paced.code(.send("m")) == .success)
        }
        #expect((paced.closeReason != nil) == isShared && idle.closeReason == nil)
        var header = NotificationRequest()
        (header.group, header.topic, header.partition, header.waitMilliseconds) = ("g", "t", 1, 30_000)
        let poll = waiting.post(RemotingCommand(.notification, fields: header.fields).speaking(.java))
        let cppPoll = waiting.post(RemotingCommand(.notification, fields: header.fields).speaking(.cpp))
        cluster.run(milliseconds: 1_500)
        #expect(clients.allSatisfy { ($0.closeReason != nil) == isShared })
        if isShared { #expect(try waiting.response(to: poll).responseCode == .serviceNotAvailable) }
        if isShared { #expect(throws: TestError.self) { try waiting.response(to: cppPoll, withinMilliseconds: 0) } }
        #expect(try cluster.bodies().filter { $0 == "java" }.count == (isShared ? 1 : 2))
    }

    @Test func aNodeDrainsOnlyWhileItIsTheBrokerOfAClientThatCanMove() throws {
        let cluster = try RocketMQCluster()
        let (client, other) = (try cluster.connect(), try cluster.connect())
        let hub = client.gateway.hub
        try client.call(.route("t"))
        #expect(hub.drainTime == .zero)
        try client.call(.send("m"))
        #expect(hub.drainTime == .seconds(35))
        client.disconnect()
        #expect(hub.drainTime == .zero)
        try other.call(.send("m"))
        cluster.leader.node?.router.beginLeaving()
        cluster.settle()
        #expect(hub.drainTime == .seconds(35))
        cluster.followers[1].node?.router.beginLeaving()
        cluster.settle()
        #expect(hub.drainTime == .zero)
    }
}
