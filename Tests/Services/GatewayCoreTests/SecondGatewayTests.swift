import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastTestGateways
import Testing

/// Tests that a node can serve a second protocol beside Kafka's. Neither gateway refers to the other.
struct SecondGatewayTests {
    @Test func followerForwardsARequestAndTheLeaderServesBothProtocols() throws {
        let nodes = try NoteCluster()
        #expect(nodes.cluster.run(until: { nodes.cluster.leader != nil }))
        let leader = try #require(nodes.hubs.firstIndex { $0.replica.isLeader })
        let follower = (leader + 1) % 3

        let client = nodes.open(follower)
        client.link.receive(ByteSlice(utf8: "create memo"))
        #expect(nodes.cluster.run(until: { !client.connection.received.isEmpty }))
        #expect(client.connection.received == "relayed created\n")
        #expect(nodes.cluster.run(until: { nodes.hubs.allSatisfy { $0.broker.topicNumber(named: "memo") != nil } }))
        #expect(nodes.notes.allSatisfy { $0.events.contains("applied") && $0.events.contains("role") })

        let other = nodes.open(leader)
        other.link.receive(ByteSlice(utf8: "list"))
        nodes.hubs[leader].endTurn()
        #expect(other.connection.received == "memo\n")

        let kafka = NoteConnection()
        let link = nodes.hubs[leader].open(kafka, by: KafkaListener.plain.listener, of: nodes.kafka[leader])
        var request = ByteWriter()
        ListGroupsRequest().encodeFrame(into: &request, version: 0, correlationId: 1, clientId: nil)
        link.receive(request.finish().dropFirst(4).detached())
        nodes.hubs[leader].endTurn()
        #expect(!kafka.received.isEmpty && kafka.closeReason == nil)
    }

    @Test func anUnknownRequestClosesOnlyItsOwnConnection() throws {
        let nodes = try NoteCluster()
        let (bad, good) = (nodes.open(0), nodes.open(0))
        bad.link.receive(ByteSlice(utf8: "sing"))
        good.link.receive(ByteSlice(utf8: "list"))
        nodes.hubs[0].endTurn()
        #expect(bad.connection.closeReason == "unknown request 'sing'")
        #expect(good.connection.closeReason == nil && good.connection.received == "\n")
    }
}
