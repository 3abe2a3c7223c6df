import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRecords
import Testing

struct RightsTests {
    private let cluster: AMQPCluster
    private let admin: AMQPClient

    /// The queue "q" has one message, and is bound to the exchange "e". The user "ann" may do everything.
    init() throws {
        cluster = try AMQPCluster(clients: { ($0.access.isEnforced, $0.access.superUsers) = (true, [.user("a")]) })
        admin = try cluster.connect(declaring: "q", user: "a")
        try admin.call(
            .methods(
                .exchangeDeclare(name: "e", type: "direct"), .queueBind(queue: "q", exchange: "e", key: "q"),
                .exchangeBind(destination: "e", source: "amq.topic", key: "q")), .publish("old"))
        cluster.apply(.access(.add([Self.rule(.all, "*")])))
    }

    private static func rule(_ operation: AclOperation, _ name: ByteString, isDenial: Bool = false) -> AclBinding {
        AclBinding(
            resource: AclResource(type: .topic, name: name),
            rule: AclRule(principal: .user("ann"), host: "*", operation: operation, isDenial: isDenial))
    }

    @Test func aUserWhoIsDeniedDeleteRemovesNoMessage() throws {
        cluster.apply(.access(.add([Self.rule(.delete, "*", isDenial: true)])))
        let attempts: [AMQPMethod] = [
            .queuePurge(name: "q"), .queueDelete(name: "q", ifUnused: false, ifEmpty: false),
            .exchangeDelete(name: "e", ifUnused: false), .queueUnbind(queue: "q", exchange: "e", key: "q"),
            .exchangeUnbind(destination: "e", source: "amq.topic", key: "q"), .get(queue: "q", noAck: true),
            .get(queue: "q", noAck: false), .consume(queue: "q", consumer: "c", options: .noAck),
        ]
        for method in attempts {
            #expect(try cluster.connect(user: "ann").ending(after: .methods(method)) == "channel 403", "\(method)")
        }
        try cluster.connect(user: "ann").call(.publish("new", by: "amq.topic"))
        #expect(try admin.drain() == ["old", "new"])
    }

    @Test func aMereReaderHasItsOwnExclusiveQueue() throws {
        cluster.apply(.access(.add([Self.rule(.delete, "*", isDenial: true)])))
        let reader = try cluster.connect(user: "ann")
        try reader.declare("copy", .exclusive)
        try reader.call(.methods(.queueBind(queue: "copy", exchange: "e", key: "q")), .consume("copy", .noAck))
        try admin.call(.publish("new", by: "e"))
        #expect(try reader.replies().delivered == ["new"])
        let end = ByteSlice.methods(
            .queueUnbind(queue: "copy", exchange: "e", key: "q"), .queuePurge(name: "copy"),
            .queueDelete(name: "copy", ifUnused: false, ifEmpty: false))
        #expect(try reader.ending(after: end) == "open")
    }

    @Test(arguments: [AclOperation.read, .delete]) func aNewDenialEndsARunningConsumer(operation: AclOperation) throws {
        try admin.declare("r")
        // These sessions take the check through several turns.
        let others = (0..<300).map { _ in cluster.dial() }
        let client = try cluster.connect(user: "ann")
        let second = ByteSlice.methods(.channelOpen, .consume(queue: "r", consumer: "r", options: .noAck), on: 2)
        #expect(try client.call(.consume(), second).delivered == ["old"])
        cluster.apply(.access(.add([Self.rule(operation, "q", isDenial: true)])))
        #expect(try client.ending(after: .empty) == "channel 403")
        try admin.call(.publish("new"), .publish("other", to: "r"))
        #expect(try client.replies().delivered == ["other"])
        #expect(try admin.drain() == ["old", "new"])
        #expect(others.allSatisfy { $0.socket.closeReason == nil })
    }

    @Test func aRemovedRuleEndsARunningConsumer() throws {
        let client = try cluster.connect(user: "ann")
        try client.call(.consume())
        cluster.apply(.access(.remove([Self.rule(.all, "*")])))
        #expect(try client.ending(after: .empty) == "channel 403")
    }
}
