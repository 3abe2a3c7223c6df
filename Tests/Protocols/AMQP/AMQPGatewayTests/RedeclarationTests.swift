import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// A follower's client consumes from the auto-delete queue `q`, which is bound to the auto-delete exchange `news`.
struct RedeclarationTests {
    private static let exchange = ByteSlice.methods(
        .exchangeDeclare(name: "news", type: "fanout", options: .autoDelete, arguments: [:]))
    private static let queue = ByteSlice.methods(.queueDeclare(name: "q", options: .autoDelete))

    private let cluster: AMQPCluster
    /// The consumer's node, and the other follower.
    private let victim: Machine
    private let survivor: Machine
    private let old: AMQPClient
    /// A client of `survivor`.
    private let new: AMQPClient

    init() throws {
        let cluster = try AMQPCluster(count: 5)
        let followers = cluster.nodes.members.filter { $0 !== cluster.leader }
        (self.cluster, victim, survivor) = (cluster, followers[0], followers[1])
        (old, new) = (try cluster.connect(to: followers[0]), try cluster.connect(to: followers[1]))
        try old.call(Self.exchange)
        try old.declare("q", .autoDelete)
        try old.call(.methods(.queueBind(queue: "q", exchange: "news", key: "")), .consume())
    }

    private var hasQueue: Bool { survivor.node?.replica.broker.number(ofQueue: QueueName(host: "/", name: "q")) != nil }
    private var hasExchange: Bool { survivor.node?.replica.broker.routing[QueueName(host: "/", name: "news")] != nil }

    private func killNode() { cluster.nodes.crash(victim, losesPower: false) }

    @Test(.slow, arguments: [false, true]) func aDeclaredQueueStaysUntilItsNextConsumerEnds(changesLeader: Bool) throws
    {
        killNode()
        try new.call(Self.queue)
        try new.call(.publish("job"))
        if changesLeader { try cluster.killLeader() }
        cluster.nodes.run(milliseconds: changesLeader ? 62_000 : 6_000)
        #expect(try new.call(.consume("q", .noAck)).delivered == ["job"])
        try new.call(.methods(.cancel(consumer: "q")))
        cluster.nodes.run(milliseconds: 200)
        #expect(!hasQueue && !hasExchange)
    }

    @Test(.slow, arguments: [false, true]) func aDeclaredExchangeOutlivesTheOldSessionsQueue(changesLeader: Bool) throws
    {
        killNode()
        try new.call(Self.exchange)
        if changesLeader { try cluster.killLeader() }
        cluster.nodes.run(milliseconds: changesLeader ? 62_000 : 6_000)
        #expect(!hasQueue && hasExchange)
    }

    @Test(.slow) func aDeclaredExchangeOutlivesTheOldSessionsExclusiveQueue() throws {
        try old.declare("own", .exclusive)
        try old.call(.methods(.queueBind(queue: "own", exchange: "news", key: ""), .cancel(consumer: "q")))
        killNode()
        cluster.nodes.run(milliseconds: 2_000)
        try new.call(Self.exchange, .methods(.queueDeclare(name: "own", options: .exclusive)))
        cluster.nodes.run(milliseconds: 4_000)
        #expect(try new.ending(after: .methods(.queueBind(queue: "own", exchange: "news", key: ""))) == "open")
    }

    @Test(.slow) func aCutOffNodesLateCloseDeletesNothingThatWasDeclaredSince() throws {
        cluster.setLinks(of: victim, up: false)
        old.disconnect()
        try new.call(Self.queue)
        cluster.nodes.run(milliseconds: 500)
        cluster.setLinks(of: victim, up: true)
        cluster.nodes.run(milliseconds: 6_000)
        #expect(hasQueue)
    }

    @Test(.slow, arguments: [false, true]) func aDeclarationBeforeTheConsumersEndKeepsNothing(nodeDies: Bool) throws {
        try new.call(Self.exchange)
        try new.call(Self.queue)
        if nodeDies {
            cluster.nodes.run(milliseconds: 1_000)
            killNode()
        } else {
            old.disconnect()
        }
        cluster.nodes.run(milliseconds: 6_000)
        #expect(!hasQueue && !hasExchange)
    }
}
