import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// Clients of a node that has lost its leader, and of the next leader.
struct LeaderlessTests {
    private let metadata = MetadataRequest(topics: [.init(name: "t")])

    @Test func aNodeWithoutALeaderClosesItsConnectionsAndServesAgainWithOne() throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let old = try cluster.elect()
        let clients = try (0..<3).map { try cluster.connect(to: $0) }
        try clients[old].create("t")
        cluster.isolate(old)
        cluster.run(milliseconds: 2_500)
        #expect(cluster.gateways.allSatisfy { $0.hub.outage == nil } && clients[old].connection.closeReason == nil)
        cluster.run(milliseconds: 2_000)
        #expect(cluster.gateways.map(\.hub.outage) == (0..<3).map { $0 == old ? .noLeader : nil })
        #expect(clients.map { $0.connection.closeReason != nil } == (0..<3).map { $0 == old })
        cluster.isolate(old, false)
        cluster.run(milliseconds: 500)
        #expect(cluster.gateways[old].hub.outage == nil)
        #expect(try cluster.connect(to: old).call(metadata, as: MetadataResponse.self).controllerId > 0)
    }

    /// kafka-go opens a new connection for each attempt, to the first node that accepts one.
    @Test func aNewConnectionGetsNoCoordinatorErrorWhileThePortsAreOpen() throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let old = try cluster.elect()
        cluster.isolate(old)
        cluster.run(milliseconds: 2_000)
        let client = try cluster.connect(to: old)
        try client.send(FindCoordinatorRequest(coordinatorKeys: ["g"]))
        #expect(cluster.cluster.run(until: { client.connection.closeReason != nil }))
        #expect(cluster.gateways[old].hub.outage == .noLeader && client.connection.frameCount == 0)
    }

    @Test func theTimeWithoutALeaderBeginsAtTheStart() throws {
        let cluster = try TestCluster(nodes: 3)
        for position in 0..<3 { cluster.isolate(position) }
        cluster.run(milliseconds: 2_900)
        #expect(cluster.gateways.allSatisfy { $0.hub.outage == nil })
        cluster.run(milliseconds: 300)
        #expect(cluster.gateways.allSatisfy { $0.hub.outage == .noLeader })
    }

    @Test func transfersOfLeadershipCloseNoConnection() throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let clients = try (0..<3).map { try cluster.connect(to: $0) }
        for _ in 0..<20 { try cluster.handOver() }
        #expect(clients.allSatisfy { $0.connection.closeReason == nil })
    }

    /// The follower has not noticed the cut yet when the client asks.
    @Test(arguments: [false, true]) func aFollowerDeniesNothingThatTheLeaderHasAllowed(isHealed: Bool) throws {
        let cluster = try TestCluster.ready(nodes: 3, clients: { $0.access.isEnforced = true })
        let leader = try cluster.elect()
        let follower = (leader + 1) % 3
        let request = FindCoordinatorRequest.with { $0.coordinatorKeys = ["g"] }
        func code(_ client: TestClient) throws -> KafkaErrorCode {
            try client.call(request, as: FindCoordinatorResponse.self).coordinators[0].errorCode
        }
        cluster.run(milliseconds: 200)
        let client = try cluster.connect(to: follower, user: "ann")
        #expect(try code(client) == .groupAuthorizationFailed)
        cluster.isolate(follower)
        let hub = cluster.gateways[leader].hub
        let rule = AclRule(principal: .user("ann"), host: "*", operation: .describe, isDenial: false)
        let binding = AclBinding(resource: AclResource(type: .group, name: "g"), rule: rule)
        hub.submit([.access(.add([binding]))], for: hub.authorizer.nodePermissions) { _ in }
        try client.send(request)
        cluster.run(milliseconds: 100)
        if isHealed { cluster.isolate(follower, false) }
        cluster.run(milliseconds: isHealed ? 1_000 : 4_000)
        #expect(client.connection.takeFrame() == nil && client.connection.closeReason != nil)
        #expect(try code(cluster.connect(to: isHealed ? follower : leader, user: "ann")) == .none)
    }

    @Test func changesOfSettingsDoNotSuppressADenial() throws {
        let cluster = try TestCluster.ready(nodes: 3, clients: { $0.access.isEnforced = true })
        let hub = cluster.gateways[try cluster.elect()].hub
        let client = try cluster.connect(user: "ann")
        let change = ConfigChange(name: "consumer.session.timeout.ms", value: "50000")
        let command = Command.configuration(.set(.group("other"), changes: [change], replacesAll: false))
        hub.submit([command], for: hub.authorizer.nodePermissions) { _ in }
        let response: FindCoordinatorResponse = try client.call(FindCoordinatorRequest(coordinatorKeys: ["g"]))
        #expect(response.coordinators[0].errorCode == .groupAuthorizationFailed)
    }

    @Test(arguments: [("RoundRobinAssigner", KafkaErrorCode.notLeaderOrFollower), ("range", .none)])
    func onlyKafkaJSIsPromptedToFindTheNewCoordinator(assignor: String, first: KafkaErrorCode) throws {
        let cluster = try TestCluster.ready(nodes: 3, kafka: { $0.groups.initialRebalanceDelayMilliseconds = 0 })
        let member = try GroupClient(cluster)
        try member.client.create("t")
        member.assignor = ByteString(assignor)
        try member.comeUp()
        try cluster.handOver()
        let (fetcher, stranger) = (try cluster.connect(), try cluster.connect())
        stranger.clientID = "other"
        #expect(try stranger.fetch("t", from: 0, version: 11).errorCode == .none)
        #expect(try (0..<2).map { _ in try fetcher.fetch("t", from: 0, version: 11).errorCode } == [first, .none])
        let returned = try GroupClient(cluster)
        (returned.id, returned.generation) = (member.id, member.generation)
        #expect(try returned.heartbeat() == .none)
        #expect(try cluster.connect().fetch("t", from: 0, version: 11).errorCode == .none)
    }
}
