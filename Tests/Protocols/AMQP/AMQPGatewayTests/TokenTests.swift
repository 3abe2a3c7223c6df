import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// An OAuth token as the password, at a follower. The group "team" may use all queues.
struct TokenTests {
    private let cluster: AMQPCluster
    private let follower: Machine
    private let provider: SimulatedProvider
    private let admin: AMQPClient

    init() throws {
        cluster = try AMQPCluster(
            count: 3, clients: { ($0.access.isEnforced, $0.access.superUsers) = (true, [.user("a")]) })
        follower = try #require(cluster.follower)
        let verifier = TokenVerifier(issuer: ByteString(SigningKey.issuer), audience: ByteString(SigningKey.audience))
        provider = SimulatedProvider(SigningKey.set(.first), for: try #require(follower.gateways), verifier)
        let rule = AclRule(principal: Principal(.group, "team"), host: "*", operation: .all, isDenial: false)
        cluster.apply(.access(.add([AclBinding(resource: AclResource(type: .topic, name: "*"), rule: rule)])))
        admin = try cluster.connect(declaring: "q", user: "a")
        cluster.nodes.run(milliseconds: 2_100)
    }

    private func token(_ user: String = "ann", groups: [String] = ["team"], by key: SigningKey = .first) -> ByteString {
        key.token(user, groups: groups, expiry: cluster.gateway.hub.agreedMilliseconds + 5_000)
    }

    private func connect(_ secret: ByteString? = nil, ending: String = "open") throws -> AMQPClient {
        let client = cluster.dial(follower, needsAuthentication: true)
        #expect(try client.ending(after: .login("PLAIN", "\0\0\(secret ?? token())"), .opening()) == ending)
        return client
    }

    private func renewal(_ token: ByteString) -> ByteSlice { .methods(.updateSecret(secret: token, reason: ""), on: 0) }

    @Test func aConnectionOutlivesItsTokensAndItsLeader() throws {
        let client = try connect()
        for round in 0..<4 {
            if round == 2 { try cluster.killLeader() }
            cluster.nodes.run(milliseconds: 2_000)
            let expiry = try #require(follower.gateways).agreedMilliseconds + 5_000
            try client.expect([.updateSecretOk], for: renewal(SigningKey.first.token(groups: ["team"], expiry: expiry)))
            try client.call(.publish("\(round)"))
        }
        #expect(try client.drain() == ["0", "1", "2", "3"])
    }

    @Test func anExpiredTokenEndsTheConnectionWithoutALoss() throws {
        try admin.call(.publish("acked", "unacked"))
        let client = try connect()
        #expect(try client.call(.consume()).delivered == ["acked", "unacked"])
        try client.call(.ack(1), .methods(.channelOpen, on: 2), .publish("early", on: 2))
        _ = cluster.nodes.run(until: { client.socket.link?.tokenLifetime ?? .zero < .seconds(2) })
        #expect(cluster.nodes.run(until: { client.socket.link?.tokenLifetime == nil }))
        // The client has not read `connection.close` yet, and will not send this message again.
        #expect(try client.ending(after: .publish("late", on: 2)) == "connection 320")
        cluster.nodes.run(milliseconds: 2_000)
        #expect(try client.socket.link?.isOpen != true && admin.drain() == ["unacked", "early", "late"])
    }

    @Test func aRenewalCannotChangeTheIdentity() throws {
        for secret in [token("bob"), "password", SigningKey(id: "first").token(groups: ["team"], expiry: 1 << 42)] {
            #expect(try connect().ending(after: renewal(secret), .publish("late")) == "connection 530")
        }
        #expect(try connect().ending(after: renewal(token(groups: ["team", "new"]))) == "connection 320")
        #expect(try admin.drain() == [])
    }

    @Test func aBlockedConnectionCanRenewItsToken() throws {
        let client = try connect(SigningKey.first.token(groups: ["team"], expiry: 1 << 42))
        cluster.setLinks(of: follower, up: false)
        client.send(.publish("kept"))
        cluster.nodes.run(milliseconds: 6_000)
        #expect(try client.replies().last?.method == .connectionBlocked(reason: "no leader"))
        try client.expect([.updateSecretOk], for: .publish("deferred"), renewal(token()))
    }

    /// The leader throttles the publishes until they fill the session's window of 8 MiB. The last publish, and the
    /// renewal behind it, then wait at the follower beyond the token's expiry.
    @Test(arguments: [false, true]) func aThrottledConnectionOutlivesItsToken(renews: Bool) throws {
        func limit(bytesPerSecond: Double) {
            let change = RateQuotaChange(kind: .producerByteRate, bits: bytesPerSecond.bitPattern)
            cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .named("oauth:ann"), client: nil), changes: [change])))
        }
        limit(bytesPerSecond: 1000)
        let client = try connect()
        let bodies = Array(repeating: String(repeating: "x", count: 1_000_000), count: 10) + ["late"]
        for body in bodies { try client.call(.publish(body)) }
        if renews { client.send(renewal(SigningKey.first.token(groups: ["team"], expiry: 1 << 42))) }
        cluster.nodes.run(milliseconds: 8_000)
        #expect(client.socket.link?.hasTokenExpired == true)
        limit(bytesPerSecond: 1e9)
        cluster.nodes.run(milliseconds: 40_000)
        #expect(try admin.drain().map(\.utf8.count) == bodies.map(\.utf8.count))
        #expect((client.socket.link?.isOpen == true) == renews)
    }

    @Test func onlyAWrongTokenIsCalledRefused() throws {
        _ = try connect(token(by: .second), ending: "connection 403")
        _ = try connect(token(groups: []), ending: "connection 530")
        provider.document = nil
        cluster.nodes.run(milliseconds: 2_100)
        let client = try connect(token(by: .second))
        #expect(client.socket.link?.isOpen != true)
    }

    @Test func aTokenWithTwoHundredGroupsFits() throws {
        let groups = (100..<300).map { "\($0)" + String(repeating: "g", count: 33) } + ["team"]
        try connect(token(groups: groups)).declare("large")
    }

    @Test func deadLettersMoveWithThePermissionsOfAGroup() throws {
        let client = try connect()
        try client.declare(
            "source", [], ["x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("q")])
        try client.call(.publish("dead", to: "source"))
        try client.call(.methods(.get(queue: "source", noAck: false)))
        try client.call(.methods(.reject(tag: 1, requeue: false)))
        cluster.nodes.run(milliseconds: 1_000)
        #expect(try admin.drain() == ["dead"])
    }

    @Test(arguments: [false, true]) func aDenyRuleDiscardsWhatACutOffNodeHasKept(isDenied: Bool) throws {
        let client = try connect()
        cluster.setLinks(of: follower, up: false)
        let rule = AclRule(principal: .user("oauth:ann"), host: "*", operation: .all, isDenial: true)
        let everything = AclResource(type: .cluster, name: AclResource.clusterName)
        if isDenied { cluster.apply(.access(.add([AclBinding(resource: everything, rule: rule)]))) }
        client.send(.publish("kept"))
        // The token expires meanwhile. That alone must not cost a message that the node has accepted.
        cluster.nodes.run(milliseconds: 8_000)
        cluster.setLinks(of: follower, up: true)
        cluster.nodes.run(milliseconds: 5_000)
        #expect(try admin.drain() == (isDenied ? [] : ["kept"]))
    }
}
