import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastOperations
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// Logins with SASL OAUTHBEARER, and their renewal. The group "team" may use topics that start with "t".
struct TokenTests {
    private let cluster: TestCluster
    private let providers: [SimulatedProvider]
    private var hub: GatewayHub { cluster.gateways[cluster.leader ?? 0].hub }

    init() throws {
        cluster = try TestCluster.ready(
            nodes: 3, clients: { ($0.access.isEnforced, $0.access.superUsers) = (true, [.anonymous]) })
        let verifier = TokenVerifier(issuer: ByteString(SigningKey.issuer), audience: ByteString(SigningKey.audience))
        providers = cluster.gateways.map { SimulatedProvider(SigningKey.set(.first), for: $0.hub, verifier) }
        #expect(try addRule(for: "Group:team", on: "t") == .none)
        try cluster.connect().create("t")
        cluster.run(milliseconds: 2_100)
    }

    /// Without a topic, the rule denies everything on the cluster.
    private func addRule(for principal: ByteString, on topic: ByteString?) throws -> KafkaErrorCode {
        let acl = KafkaAcl.with {
            ($0.resourceType, $0.resourceName) = topic.map { (2, $0) } ?? (4, AclResource.clusterName)
            ($0.patternType, $0.permissionType) = topic == nil ? (3, 2) : (4, 3)
            ($0.principal, $0.host, $0.operation) = (principal, "*", 2)
        }
        let response: CreateAclsResponse = try cluster.connect().call(CreateAclsRequest.with { $0.creations = [acl] })
        return response.results[0].errorCode
    }

    private func token(_ user: String = "ann", groups: [String] = ["team"], by key: SigningKey = .first) -> ByteString {
        key.token(user, groups: groups, expiry: hub.agreedMilliseconds + 5_000)
    }

    @discardableResult private func logIn(_ client: TestClient, _ token: ByteString) throws -> SaslAuthenticateResponse
    {
        let chosen: SaslHandshakeResponse = try client.call(SaslHandshakeRequest.with { $0.mechanism = "OAUTHBEARER" })
        try #require(chosen.errorCode == .none)
        let message: ByteString = "n,,\u{1}auth=Bearer \(token)\u{1}\u{1}"
        return try client.call(SaslAuthenticateRequest.with { $0.authBytes = ByteSlice(message) })
    }

    private func connect(to position: Int? = nil, groups: [String] = ["team"]) throws -> TestClient {
        let client = try cluster.connect(to: position, by: .sasl)
        let response = try logIn(client, token(groups: groups))
        #expect(response.errorCode == .none && (4_900...6_100).contains(response.sessionLifetimeMs))
        return client
    }

    private func produce(_ client: TestClient) throws -> KafkaErrorCode {
        try client.produce(.batch(["a"]), to: "t").errorCode
    }

    @Test func aConnectionOutlivesItsTokensByRenewal() throws {
        let client = try connect()
        // The last renewal comes after the expiry, as that of an idle Java client does.
        for pause in [4_000, 4_000, 8_000] {
            cluster.run(milliseconds: pause)
            #expect(try logIn(client, token()).sessionLifetimeMs > 4_000)
            #expect(try produce(client) == .none)
        }
        #expect(client.link.client.user == "oauth:ann")
    }

    @Test func anExpiredTokenEndsItsConnection() throws {
        let (writer, reader, idle) = (try connect(), try connect(), try connect())
        #expect(try produce(writer) == .none)
        cluster.run(milliseconds: 6_200)
        #expect(throws: TestError.self) { try produce(writer) }
        // A renewal that has only begun extends nothing.
        let _: SaslHandshakeResponse = try reader.call(SaslHandshakeRequest.with { $0.mechanism = "OAUTHBEARER" })
        #expect(throws: TestError.self) { try reader.fetch("t", from: 0) }
        cluster.run(milliseconds: 10_000)
        #expect([writer, reader, idle].allSatisfy { $0.connection.closeReason == "the token has expired" })
        #expect(try connect().fetch("t", from: 0).highWatermark == 1)
    }

    @Test func aRenewalCannotChangeTheIdentity() throws {
        let client = try connect()
        let response = try logIn(client, token("bob"))
        #expect(response.errorCode == .saslAuthenticationFailed && response.errorMessage == "the token was refused")
        #expect(throws: TestError.self) { try produce(client) }
        let regrouped = try connect()
        #expect(throws: TestError.self) { try logIn(regrouped, token(groups: [])) }
        #expect(regrouped.connection.closeReason == "the new token has other groups; connect again")
        let other: SaslHandshakeResponse = try connect().call(SaslHandshakeRequest.with { $0.mechanism = "PLAIN" })
        #expect(other.errorCode == .illegalSaslState)
    }

    @Test func aLoginThatCannotBeCheckedGetsNoVerdict() throws {
        for provider in providers { provider.document = nil }
        let client = try cluster.connect(by: .sasl)
        #expect(throws: TestError.self) { try logIn(client, token(by: .second)) }
        #expect(client.connection.closeReason == TokenLogins.unknownReason)
        #expect(try produce(connect()) == .none)
    }

    @Test func aWithdrawnKeyEndsItsConnections() throws {
        let client = try connect()
        for provider in providers { provider.document = SigningKey.set(.second) }
        #expect(try logIn(cluster.connect(by: .sasl), token(by: .second)).errorCode == .none)
        #expect(client.connection.closeReason == "the provider has withdrawn the key of the token")
    }

    @Test func theLeaderSeesTheGroupsOfAForwardedRequest() throws {
        let follower = (try cluster.elect() + 1) % 3
        #expect(throws: TestError.self) { try connect(to: follower, groups: []).create("t2") }
        try connect(to: follower).create("t2")
        #expect(try produce(connect(groups: ["other"])) == .topicAuthorizationFailed)
    }

    @Test(arguments: ["User:oauth:ann", "Group:team"]) func aDenyRuleClosesTheConnections(_ name: String) throws {
        let client = try connect(to: (try cluster.elect() + 1) % 3)
        #expect(try addRule(for: ByteString(name), on: nil) == .none)
        cluster.run(milliseconds: 200)
        #expect(client.connection.closeReason == "an ACL has locked out user oauth:ann")
        #expect(try addRule(for: "Group:*", on: nil) == .invalidRequest)
    }

    @Test func nobodyCanGiveTheUserOfATokenAPassword() throws {
        let upsertion = AlterUserScramCredentialsRequest.Upsertion.with {
            ($0.name, $0.mechanism, $0.iterations) = ("oauth:ann", 1, 4096)
            ($0.salt, $0.saltedPassword) = (ByteSlice(utf8: "salt"), ByteSlice([UInt8](repeating: 1, count: 32)))
        }
        let response: AlterUserScramCredentialsResponse = try cluster.connect().call(
            AlterUserScramCredentialsRequest.with { $0.upsertions = [upsertion] })
        #expect(response.results[0].errorCode == .unacceptableCredential)
    }
}
