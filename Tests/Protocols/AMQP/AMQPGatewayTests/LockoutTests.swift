import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// A thief has Ann's password, and a connection to a node that is cut off while the operator locks her out.
struct LockoutTests {
    enum Role: CaseIterable { case user, superUser, withoutAuthorization }

    private func play(
        as role: Role = .superUser, before: ByteSlice = .empty, lockout: AccessCommand? = .endLogins(user: "ann"),
        cutMilliseconds: Int = 1_000, _ attack: ByteSlice
    ) throws -> [String] {
        let cluster = try AMQPCluster(
            count: 3,
            clients: {
                $0.access.isEnforced = role != .withoutAuthorization
                $0.access.superUsers = role == .superUser ? [.user("a"), .user("ann")] : [.user("a")]
            })
        let salt = ByteSlice(utf8: "salt")
        let salted = Digest.sha256.pbkdf2(ByteSlice(utf8: "secret"), salt: salt, iterations: 4096)
        let credential = ScramCredential(.sha256, salt: salt, iterations: 4096, saltedPassword: salted)
        cluster.apply(.access(.setCredential(user: "ann", .sha256, credential)))
        let rule = AclRule(principal: .user("ann"), host: "*", operation: .all, isDenial: false)
        cluster.apply(.access(.add([AclBinding(resource: AclResource(type: .topic, name: "q"), rule: rule)])))
        let admin = try cluster.connect(declaring: "q", user: "a")
        try admin.call(.publish("old"))
        cluster.nodes.run(milliseconds: 500)

        let follower = try #require(cluster.nodes.members.first { $0 !== cluster.leader })
        let thief = cluster.dial(follower, needsAuthentication: true)
        try thief.call(.login("PLAIN", "\0ann\0secret"), .opening(), before)
        cluster.setLinks(of: follower, up: false)
        if let lockout { cluster.apply(.access(lockout)) }
        thief.send(attack)
        cluster.nodes.run(milliseconds: cutMilliseconds)
        cluster.setLinks(of: follower, up: true)
        cluster.nodes.run(milliseconds: 5_000)
        // A spool would give its message up after a channel error.
        let isRefused = try thief.replies().contains { if case .channelClose = $0.method { true } else { false } }
        #expect(!isRefused)
        thief.disconnect()
        cluster.nodes.run(milliseconds: 1_000)
        return try admin.drain()
    }

    /// After a long cut, a new session takes over the publishes.
    @Test(arguments: Role.allCases, [1_000, 40_000]) func keptPublishesAreDiscarded(role: Role, cut: Int) throws {
        #expect(try play(as: role, lockout: nil, cutMilliseconds: cut, .publish("new")) == ["old", "new"])
        #expect(try play(as: role, cutMilliseconds: cut, .publish("new")) == ["old"])
    }

    @Test func aDeletedUserIsLockedOutDespiteItsRules() throws {
        #expect(try play(as: .user, lockout: .setCredential(user: "ann", .sha256, nil), .publish("new")) == ["old"])
    }

    @Test func keptRequestsAndAcksRemoveNoMessage() throws {
        let attacks: [(before: ByteSlice, attack: ByteSlice)] = [
            (.empty, .methods(.queuePurge(name: "q"))), (.empty, .methods(.get(queue: "q", noAck: true))),
            (.empty, .consume("q", .noAck)), (.get, .ack(1)),
            (.joined([.methods(.txSelect), .get]), .joined([.ack(1), .methods(.txCommit)])),
        ]
        for (number, (before, attack)) in attacks.enumerated() {
            #expect(try play(before: before, lockout: nil, attack) == [], "\(number)")
            #expect(try play(before: before, attack) == ["old"], "\(number)")
        }
    }
}
