import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRecords
import Testing

/// Each method with another user's ids. The switch has a case for each method, so a new method needs an entry.
/// `PermissionTests` sends each method without the permission, and after a denial.
struct ForeignIDTests {
    private enum Entry {
        /// The method carries no id, or only the names on which it needs a permission.
        case noID
        /// Inputs, each with the way in which its replies must end.
        case attacks([(input: ByteSlice, ending: String)])
    }

    private let cluster: AMQPCluster
    private let shop: AMQPClient
    private let replyKey: ByteString

    /// The user "shop" holds the delivery 1 of its consumer "shop". It has an exclusive queue, and waits for a reply.
    init() throws {
        cluster = try AMQPCluster(clients: { $0.access.isEnforced = true })
        Self.allow("shop", AclResource(type: .topic, name: "*"), in: cluster)
        Self.allow("eve", AclResource(type: .topic, name: "eve", isPrefix: true), in: cluster)
        shop = try Self.connect("shop", to: cluster)
        for queue in ["shop", "requests"] { try shop.declare(queue) }
        try shop.declare("private", .exclusive)
        try shop.call(.methods(.queueBind(queue: "private", exchange: "amq.direct", key: "k")))
        try shop.call(.consume("shop"), .publish("held", to: "shop"), .publish("kept", to: "private"))
        let replies = QueueName.replyPrefix
        try shop.call(.consume(replies, .noAck), .publish("request", to: "requests") { $0.replyTo = replies })
        let request = try shop.call(.methods(.get(queue: "requests", noAck: true))).last
        replyKey = try #require(request?.properties.replyTo)
        try cluster.connect(user: "eve").declare("eve")
    }

    private static func allow(_ user: ByteString, _ resource: AclResource, in cluster: AMQPCluster) {
        let rule = AclRule(principal: .user(user), host: "*", operation: .all, isDenial: false)
        cluster.apply(.access(.add([AclBinding(resource: resource, rule: rule)])))
    }

    /// All connections have the same name, and use the same channel number.
    private static func connect(_ user: ByteString, to cluster: AMQPCluster) throws -> AMQPClient {
        let client = cluster.dial(user: user)
        try #require(try client.call(.login(product: "till"), .opening()).last?.method == .channelOpenOk)
        return client
    }

    /// `locked` is the refusal for a queue of another connection.
    private func entry(_ method: AMQPMethod, locked: String) -> Entry {
        let replyQueue = QueueName.replyQueue(forKey: replyKey)
        func onQueues(_ make: (ByteString) -> AMQPMethod) -> Entry {
            .attacks(["private", replyQueue].map { (.methods(make($0)), locked) })
        }
        switch method {
        // The attacker's connection has the victim's name, and ends.
        case .connectionStartOk: return .attacks([(.methods(.connectionClose(CloseReply()), on: 0), "open")])
        case .channelClose: return .attacks([(.methods(.channelClose(CloseReply())), "open")])
        case .ack: return .attacks([(.ack(1), "channel 406"), (.ack(0, multiple: true), "open")])
        case .nack: return .attacks([(.methods(.nack(tag: 1, multiple: true, requeue: false)), "channel 406")])
        case .reject: return .attacks([(.methods(.reject(tag: 1, requeue: false)), "channel 406")])
        case .cancel: return .attacks([(.methods(.cancel(consumer: "shop")), "open")])
        case .cancelOk: return .attacks([(.methods(.cancelOk(consumer: "shop")), "open")])
        case .consume:
            return .attacks([
                (.methods(.consume(queue: "eve", consumer: "shop"), .cancel(consumer: "shop")), "open"),
                (.consume("private"), locked), (.consume(replyQueue, .noAck), locked),
            ])
        case .get: return onQueues { .get(queue: $0, noAck: true) }
        case .queuePurge: return onQueues { .queuePurge(name: $0) }
        case .queueDelete: return onQueues { .queueDelete(name: $0, ifUnused: false, ifEmpty: false) }
        case .queueBind: return onQueues { .queueBind(queue: $0, exchange: "amq.direct", key: "k") }
        case .queueUnbind: return onQueues { .queueUnbind(queue: $0, exchange: "amq.direct", key: "k") }
        case .queueDeclare:
            return .attacks([
                (.methods(.queueDeclare(name: "private", options: .exclusive)), locked),
                (.methods(.queueDeclare(name: "private", options: .passive)), locked),
                (.methods(.queueDeclare(name: replyQueue, options: .passive)), "channel 404"),
            ])
        // Only the reader of a request learns its reply key. Others can learn the name of the key's queue.
        case .publish:
            return .attacks([
                (.publish("forged", to: replyQueue), "open"),
                (.publish("forged", to: "eve") { $0.headers = ["CC": .array([.text(replyQueue)])] }, "channel 403"),
                (.publish("forged", to: "eve") { $0.userID = "shop" }, "channel 406"),
            ])
        case .connectionSecureOk, .connectionTuneOk, .connectionOpen, .connectionClose, .connectionCloseOk,
            .updateSecret, .channelOpen, .channelFlow, .channelFlowOk, .channelCloseOk, .accessRequest,
            .exchangeDeclare, .exchangeDelete, .exchangeBind, .exchangeUnbind, .qos, .recover, .recoverAsync,
            .confirmSelect, .txSelect, .txCommit, .txRollback:
            return .noID
        // Only the server sends these.
        case .connectionStart, .connectionSecure, .connectionTune, .connectionOpenOk, .connectionBlocked,
            .connectionUnblocked, .updateSecretOk, .channelOpenOk, .accessRequestOk, .exchangeDeclareOk,
            .exchangeDeleteOk, .exchangeBindOk, .exchangeUnbindOk, .queueDeclareOk, .queueBindOk, .queuePurgeOk,
            .queueDeleteOk, .queueUnbindOk, .qosOk, .consumeOk, .returned, .deliver, .getOk, .getEmpty, .recoverOk,
            .confirmSelectOk, .txSelectOk, .txCommitOk, .txRollbackOk:
            return .noID
        }
    }

    /// With `hasAllNames`, the attacker has permissions on the victim's names, too. Only the ids protect the victim
    /// then.
    @Test(arguments: [false, true]) func noMethodReachesAnotherUserByItsIDs(hasAllNames: Bool) throws {
        if hasAllNames { Self.allow("eve", AclResource(type: .topic, name: "*"), in: cluster) }
        var count = 0
        for method in PermissionTests.allMethods {
            guard case .attacks(let attacks) = entry(method, locked: hasAllNames ? "channel 405" : "channel 403") else {
                continue
            }
            count += 1
            for (input, ending) in attacks {
                #expect(try Self.connect("eve", to: cluster).ending(after: input) == ending, "\(method)")
                #expect(try shop.replies().isEmpty, "\(method)")
            }
        }
        #expect(count >= 15)
        #expect(try shop.call(.methods(.reject(tag: 1, requeue: true))).delivered == ["held"])
        #expect(try shop.call(.publish("reply", to: replyKey)).delivered == ["reply"])
        #expect(try shop.call(.publish("bound", to: "k", by: "amq.direct")).isEmpty)
        #expect(try shop.drain("private") == ["kept", "bound"])
    }
}
