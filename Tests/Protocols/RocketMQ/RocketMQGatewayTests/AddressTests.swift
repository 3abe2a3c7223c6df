import HoldfastBytes
import HoldfastNode
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

struct AddressTests {
    /// Makes nodes that all tell their clients the same address.
    private func cluster(at endpoint: Endpoint, ipv4: String?, count: Int = 3) throws -> RocketMQCluster {
        try RocketMQCluster(
            count: count,
            rocketMQ: {
                $0.ownAddresses[RocketMQListener.plain.rawValue] = .init(endpoint, ipv4: ipv4)
                $0.consumers.rewindPause = .milliseconds(100)
            })
    }

    /// Routes cannot move the clients of node 2, which shares the address of node 1.
    @Test(.slow) func aNodeWithoutALeaderClosesItsConnections() throws {
        let cluster = try cluster(at: Endpoint(host: "node1", port: 9801), ipv4: "10.0.0.1")
        let (alone, sharing) = (cluster.nodes.member(1), cluster.nodes.member(2))
        let clients = try [alone, sharing].map { try cluster.connect(to: $0) }
        for client in clients { #expect(try client.code(.send("m")) == .success) }
        for machine in [alone, sharing] { cluster.isolate(machine) }
        cluster.run(milliseconds: 2000)
        for client in clients { #expect(try TopicRoute(body: try client.call(.route("t")).body).brokers.count == 1) }
        cluster.run(milliseconds: 2500)
        #expect(clients.allSatisfy { $0.closeReason == "this node cannot serve clients: it has no leader" })
    }

    @Test func withoutAnIPv4AddressOnlyCppPushConsumersAreStopped() throws {
        let cluster = try cluster(at: Endpoint(host: "unknown", port: 10911), ipv4: nil, count: 1)
        try cluster.append(kafka: .batch(["a"]))
        let client = try cluster.connect()
        #expect(try client.code(.pull(from: 0).speaking(.cpp)) == .serviceNotAvailable)
        #expect(try client.pull(.pull(from: 0)) == "0 next 1 a")
        try client.call(.join("p") { $0.kind = .pull })
        #expect(try client.pull(.pull(from: 0).speaking(.cpp)) == "0 next 1 a")
    }
}
