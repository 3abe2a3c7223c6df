import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

@testable import HoldfastRocketMQGateway

extension RemotingCommand {
    /// This request with a signature. `unsigned` has fields that the client adds afterwards.
    fileprivate func signed(
        _ user: ByteString = "ann", secret: String = "secret", in language: Language = .java,
        unsigned: HeaderFields = [:]
    ) -> RemotingCommand {
        var command = self
        (command.language, command.fields) = (language, fields.appending(["AccessKey": user]))
        let signature = Digest.sha1.authenticate(command.signedContent(), key: ByteSlice(utf8: secret))
        command.fields = command.fields.appending(["Signature": Base64.encode(signature)]).appending(unsigned)
        return command
    }
}

struct SignatureTests {
    private let cluster: RocketMQCluster

    /// The users "ann" and "bob" have keys. Only "ann" may write the topic "t".
    init() throws {
        cluster = try RocketMQCluster(count: 1, clients: { $0.access.isEnforced = true })
        for user in ["ann", "bob"] {
            try cluster.apply(.access(.setAccessKey(user: ByteString(user), secret: ByteSlice(utf8: "secret"))))
        }
        try cluster.allow("ann", .write, .topic, "t")
    }

    private func connect(from host: ByteString = "10.0.0.1") throws -> RocketMQClient {
        try cluster.connect(from: host, needsAuthentication: true)
    }

    @Test func theLogNamesTheReasonOfARefusal() throws {
        var log = ""
        let gateway = try #require(cluster.hub.gateways.compactMap { $0 as? RocketMQGateway }.first)
        gateway.onWarning = { _, fields in log += fields.map(\.1).joined(separator: " ") }
        try connect().call(.send("a").signed("bob"))
        try connect().call(.send("b"))
        #expect(Set(log.split(separator: " ")).isSuperset(of: ["User:bob", "'write'", "signed"]))
    }

    @Test func eachRequestRunsAsTheUserWhoHasSignedIt() throws {
        let client = try connect()
        #expect(try client.code(.send("a").signed()) == .success)
        #expect(try client.code(.send("b").signed("bob")) == .noPermission)
        #expect(try client.code(.send("c").signed(in: .go, unsigned: ["SecurityToken": "x"])) == .success)
        let sendBack = RemotingCommand(.consumerSendMessageBack).signed(in: .cpp, unsigned: ["originTopic": "t"])
        let search = RemotingCommand(.queryMessage).signed(unsigned: ["_UNIQUE_KEY_QUERY": true])
        for request in [sendBack, search] { try client.call(request) }
        cluster.run(milliseconds: 11_000)
        #expect(try cluster.bodies() == ["a", "c"] && client.closeReason == nil)
    }

    @Test func aWrongSignatureEndsEvenAProvenConnection() throws {
        var altered = RemotingCommand.send("m").signed()
        altered.body = ByteSlice(utf8: "other")
        let requests: [RemotingCommand] = [
            .send("m"), .send("m").signed(secret: "guess"), .send("m").signed("nobody", secret: "no such user"),
            altered, .send("m").signed(unsigned: ["originTopic": "t"]),
        ]
        for request in requests {
            let client = try connect()
            try client.call(.route("t").signed())
            #expect(try client.code(request) == .noPermission && client.code(.send("m").signed()) == .noPermission)
            cluster.run(milliseconds: 200)
            #expect(client.closeReason != nil)
        }
        #expect(try cluster.bodies().isEmpty && cluster.leader.rocketMQ?.metrics.refusedSignatures == 5)
    }

    @Test func guessesAreSlowAndDelayNoOtherUserOrHost() throws {
        let guessers = try (0..<20).map { _ in try connect() }
        for client in guessers { client.post(.route("t").signed(secret: "guess")) }
        let (late, bob, remote) = (try connect(), try connect(), try connect(from: "10.0.0.2"))
        let opaque = late.post(.route("t").signed())
        for (client, user) in [(bob, "bob"), (remote, "ann")] {
            let response = try client.response(
                to: client.post(.route("TBW102").signed(ByteString(user))), withinMilliseconds: 0)
            #expect(response.responseCode == .success)
        }
        cluster.run(milliseconds: 950)
        #expect(try guessers.flatMap { try $0.take() }.count == 10)
        #expect(try late.response(to: opaque).responseCode == .success)
    }

    @Test(arguments: ["new", nil]) func aChangedKeyEndsItsConnections(secret: String?) throws {
        let (both, bob) = (try connect(), try connect())
        for (client, user) in [(both, "ann"), (both, "bob"), (bob, "bob")] {
            try client.call(.route("t").signed(ByteString(user)))
        }
        try cluster.apply(.access(.setAccessKey(user: "ann", secret: secret.map { ByteSlice(utf8: $0) })))
        #expect(both.closeReason != nil && bob.closeReason == nil)
        #expect(try connect().code(.route("t").signed()) == .noPermission)
        #expect(try connect().code(.route("t").signed(secret: "new")) == (secret == nil ? .noPermission : .success))
    }

    /// The node is cut off during the change. It has entries to copy first, so it reaches the leader before it
    /// learns of the change.
    @Test(arguments: [false, true]) func aCutOffNodeDiscardsTheRequestsOfAChangedKey(isChanged: Bool) throws {
        let cluster = try RocketMQCluster(
            rocketMQ: { $0.sendTimeout = .seconds(10) }, clients: { $0.access.isEnforced = true })
        try cluster.apply(.access(.setAccessKey(user: "ann", secret: ByteSlice(utf8: "secret"))))
        for type in [AclResourceType.topic, .group] { try cluster.allow("ann", .all, type, "*") }
        try cluster.createTopic("other")
        let thief = try cluster.connect(needsAuthentication: true)
        try #require(try thief.code(.send("old").signed()) == .success)
        cluster.isolate(cluster.followers[0])
        thief.post(.send("new").signed())
        thief.post(.commit(1).signed())
        for _ in 0..<5 { try cluster.append(kafka: .batch([String(repeating: "x", count: 20_000)]), to: "other") }
        if isChanged { try cluster.apply(.access(.setAccessKey(user: "ann", secret: ByteSlice(utf8: "new")))) }
        cluster.isolate(cluster.followers[0], false)
        cluster.run(milliseconds: 6_000)
        let stored = try cluster.hub.broker.partition(cluster.key())?.endOffset
        #expect(stored == (isChanged ? 1 : 2))
        #expect(try cluster.committedOffset == (isChanged ? nil : 1))
    }

    @Test func theQuotaOfTheUserPausesItsConnection() throws {
        let entity = RateQuotaEntity(user: .named("ann"), client: nil)
        let change = RateQuotaChange(kind: .producerByteRate, bits: 100.0.bitPattern)
        try cluster.apply(.rateQuotas(.set(entity, changes: [change])))
        let client = try connect()
        #expect(try client.code(.send(String(repeating: "x", count: 1100)).signed()) == .success)
        cluster.run(milliseconds: 900)
        #expect(!client.isReading)
        cluster.run(milliseconds: 200)
        #expect(client.isReading)
    }

    @Test func aPendingPullKeepsThePermissionsOfItsSigner() throws {
        let cluster = try RocketMQCluster(count: 1, clients: { $0.access.isEnforced = true })
        try cluster.allow("reader", .read, .topic, "t")
        try cluster.allow("reader", .read, .group, "g")
        try cluster.allow("writer", .write, .topic, "t")
        let client = try cluster.connect(user: "reader")
        let pull = client.post(.pull(from: 0, waits: true))
        client.link?.acceptLogin(of: "writer")
        #expect(try client.code(.send("m")) == .success && client.response(to: pull).code == 0)
    }
}
