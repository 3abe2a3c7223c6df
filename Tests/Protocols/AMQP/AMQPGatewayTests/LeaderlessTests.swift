import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// Clients of a follower that is cut off.
struct LeaderlessTests {
    private let cluster: AMQPCluster
    private let follower: Machine

    init() throws {
        cluster = try AMQPCluster(count: 3)
        follower = try #require(cluster.follower)
    }

    private func closeCode(of client: AMQPClient) throws -> UInt16? {
        for case .connectionClose(let reply) in try client.replies().map(\.method) { return reply.code }
        return nil
    }

    @Test func onlyAPublisherWithoutConfirmsKeepsItsConnectionAndLosesNothing() throws {
        let shipper = try cluster.connect(to: follower, declaring: "q", "jobs")
        let (publisher, consumer) = (try cluster.connect(to: follower), try cluster.connect(to: follower))
        let idle = try cluster.connect(to: follower)
        try publisher.call(.methods(.confirmSelect(noWait: false)))
        try consumer.call(.consume("jobs"))
        try shipper.call(.publish("before"))
        cluster.setLinks(of: follower, up: false)
        publisher.send(.publish("given up"))
        cluster.nodes.run(milliseconds: 2_500)
        #expect(try [publisher, consumer, shipper].map(closeCode) == [nil, nil, nil])
        cluster.nodes.run(milliseconds: 2_000)
        #expect(try [publisher, consumer, shipper, idle].map(closeCode) == [320, 320, nil, nil])
        shipper.send(.publish("during"))
        cluster.nodes.run(milliseconds: 5_000)
        cluster.setLinks(of: follower, up: true)
        cluster.nodes.run(milliseconds: 2_000)
        #expect(try closeCode(of: shipper) == nil)
        #expect(try shipper.drain() == ["before", "during"])
    }

    @Test func aConsumerWithAnUnusedChannelKeepsItsConnection() throws {
        let worker = try cluster.connect(to: follower, declaring: "q", "jobs")
        try worker.call(.methods(.channelOpen, .consume(queue: "jobs", consumer: "jobs", options: []), on: 2))
        cluster.setLinks(of: follower, up: false)
        cluster.nodes.run(milliseconds: 7_000)
        #expect(try closeCode(of: worker) == nil)
        worker.send(.publish("first"))
        cluster.setLinks(of: follower, up: true)
        cluster.nodes.run(milliseconds: 2_000)
        #expect(try cluster.connect().drain() == ["first"])
    }

    /// A Celery worker waits for this response before it works on its new connection.
    @Test(arguments: [4_500, 7_000]) func aPublisherThatClosesItsChannelLeavesWithoutALoss(after delay: Int) throws {
        let shipper = try cluster.connect(to: follower, declaring: "q")
        cluster.setLinks(of: follower, up: false)
        shipper.send(.publish("first"))
        cluster.nodes.run(milliseconds: delay)
        shipper.send(.publish("last"), .methods(.channelClose(CloseReply())))
        cluster.nodes.run(milliseconds: 200)
        #expect(try closeCode(of: shipper) == 320)
        cluster.setLinks(of: follower, up: true)
        cluster.nodes.run(milliseconds: 2_000)
        #expect(try cluster.connect().drain() == ["first", "last"])
    }

    /// The second publish waits for the declaration, so a closing connection could not store it.
    @Test(arguments: [0, 1_500, 7_000], [false, true])
    func aPublishBetweenADeclarationAndACloseKeepsTheConnection(after delay: Int, publishesFirst: Bool) throws {
        let shipper = try cluster.connect(to: follower, declaring: "q")
        try shipper.call(.publish("before"))
        cluster.setLinks(of: follower, up: false)
        if publishesFirst { shipper.send(.publish("first")) }
        cluster.nodes.run(milliseconds: delay)
        shipper.send(
            .methods(.queueDeclare(name: "other", options: [.durable, .noWait])), .publish("last"),
            .methods(.channelClose(CloseReply())))
        cluster.nodes.run(milliseconds: 9_000 - delay)
        cluster.setLinks(of: follower, up: true)
        cluster.nodes.run(milliseconds: 2_000)
        #expect(try closeCode(of: shipper) == nil)
        #expect(try cluster.connect().drain() == (publishesFirst ? ["before", "first", "last"] : ["before", "last"]))
    }

    @Test func aConsumersFirstPublishIsStoredAlthoughItsConnectionIsClosing() throws {
        let worker = try cluster.connect(to: follower, declaring: "q", "jobs")
        try worker.call(.consume("jobs"))
        cluster.setLinks(of: follower, up: false)
        #expect(cluster.nodes.run(until: { follower.gateways?.outage != nil }))
        cluster.nodes.run(milliseconds: 200)
        #expect(try closeCode(of: worker) == 320)
        worker.send(.publish("result"))
        cluster.nodes.run(milliseconds: 2_000)
        cluster.setLinks(of: follower, up: true)
        cluster.nodes.run(milliseconds: 2_000)
        #expect(try cluster.connect().drain() == ["result"])
    }

    /// Bunny exits after a `connection.close` in the handshake.
    @Test func aHandshakeEndsWithOnlyAClosedSocket() throws {
        cluster.setLinks(of: follower, up: false)
        let client = cluster.dial(follower)
        client.send(.login(), .opening())
        cluster.nodes.run(milliseconds: 4_500)
        #expect(try closeCode(of: client) == nil && client.socket.closeReason != nil)
    }

    /// RabbitMQ's Java client takes any close before `connection.tune` for a wrong password.
    @Test(arguments: [false, true]) func aNewUserIsNeverRefused(isHealed: Bool) throws {
        cluster.setLinks(of: follower, up: false)
        let salt = ByteSlice(utf8: "salt")
        let salted = Digest.sha256.pbkdf2(ByteSlice(utf8: "secret"), salt: salt, iterations: 4096)
        let credential = ScramCredential(.sha256, salt: salt, iterations: 4096, saltedPassword: salted)
        cluster.apply(.access(.setCredential(user: "ann", .sha256, credential)))
        let client = cluster.dial(follower, needsAuthentication: true)
        try client.call(.login("PLAIN", "\0ann\0secret"))
        if isHealed { cluster.setLinks(of: follower, up: true) }
        cluster.nodes.run(milliseconds: 4_500)
        let replies = try client.replies().map(\.method)
        guard replies.count == 1, case .connectionTune = replies[0] else { throw TestError("\(replies)") }
        #expect((client.socket.closeReason == nil) == isHealed)
        #expect(client.socket.link?.mustLogIn == !isHealed)
    }
}
