import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

/// A deny rule arrives after a client has sent its method, and before the method takes effect.
struct DenialDuringWaitTests {
    enum Request: CaseIterable {
        case declareQueue, declareDeadLetters, declareExchange, bind, unbind, purge, delete, deleteExchange
        case get, consume, copy, blindCopy

        static let publishes: [Self] = [.copy, .blindCopy]

        var method: AMQPMethod {
            let dead: FieldTable = ["x-dead-letter-exchange": .text("e")]
            return switch self {
            case .declareQueue: .queueDeclare(name: "new")
            case .declareDeadLetters: .queueDeclare(name: "new", arguments: dead)
            case .declareExchange: .exchangeDeclare(name: "new", type: "direct")
            case .bind: .queueBind(queue: "q", exchange: "e", key: "new")
            case .unbind: .queueUnbind(queue: "q", exchange: "e", key: "q")
            case .purge: .queuePurge(name: "q")
            case .delete: .queueDelete(name: "q", ifUnused: false, ifEmpty: false)
            case .deleteExchange: .exchangeDelete(name: "e", ifUnused: false)
            case .get: .get(queue: "q", noAck: true)
            case .consume: .consume(queue: "q", consumer: "c", options: .noAck)
            case .copy, .blindCopy: .publish(exchange: "", key: "side")
            }
        }

        var input: ByteSlice {
            guard Self.publishes.contains(self) else { return .methods(method) }
            let header: ByteString = self == .copy ? "CC" : "BCC"
            return .publish("copied", to: "side") { $0.headers = [header: .array([.text("q")])] }
        }

        /// The resource on which the request loses its permission.
        var denied: (kind: String, name: ByteString) {
            switch self {
            case .declareQueue: ("queue", "new")
            case .declareExchange: ("exchange", "new")
            case .declareDeadLetters, .bind, .deleteExchange: ("exchange", "e")
            case .unbind, .purge, .delete, .get, .consume, .copy, .blindCopy: ("queue", "q")
            }
        }
    }

    private final class Trail {
        var events: [String] = []
    }

    private let cluster: AMQPCluster
    private let node: Machine
    private let admin: AMQPClient
    private let client: AMQPClient
    /// The audit events of "ann" on all nodes.
    private let trail = Trail()

    /// The queue "q" has one message, and is bound to the exchange "e". The user "ann" may do everything. Both clients
    /// are at followers.
    init() throws {
        let cluster = try AMQPCluster(
            count: 3, clients: { ($0.access.isEnforced, $0.access.superUsers) = (true, [.user("a")]) })
        let followers = cluster.nodes.members.filter { $0 !== cluster.leader }
        (self.cluster, node) = (cluster, followers[0])
        cluster.apply(Self.rule("*", isDenial: false))
        admin = try cluster.connect(to: followers[1], declaring: "q", "side", user: "a")
        client = try cluster.connect(to: followers[0], user: "ann")
        try admin.call(
            .methods(.exchangeDeclare(name: "e", type: "direct"), .queueBind(queue: "q", exchange: "e", key: "q")),
            .publish("old"))
        for hub in cluster.nodes.members.compactMap(\.gateways) {
            hub.authorizer.onAudit = { [trail] in
                if $0.user == "ann" { trail.events.append($0.kind == .change ? $0.action : "refused") }
            }
        }
    }

    private static func rule(_ name: ByteString, isDenial: Bool = true) -> Command {
        let rule = AclRule(principal: .user("ann"), host: "*", operation: .all, isDenial: isDenial)
        return .access(.add([AclBinding(resource: AclResource(type: .topic, name: name), rule: rule)]))
    }

    /// Expects that the channel is closed because of `request`, and that the request has had no effect.
    private func expectRefusal(of request: Request, in method: AMQPMethod? = nil, at other: AMQPClient? = nil) throws {
        let (kind, name) = request.denied
        let error = AMQPError(.accessRefused, "access to \(kind) '\(name)' in vhost '/' refused for user 'ann'")
        try (other ?? client).expect([.channelClose(CloseReply(error, method: (method ?? request.method).id))])
        try admin.call(.publish("bound", by: "e"), .publish("unbound", to: "new", by: "e"))
        #expect(try admin.drain() == ["old", "bound"] && admin.drain("side") == [])
        let broker = try #require(cluster.nodes.leader?.node).replica.broker
        let new = QueueName(host: "/", name: "new")
        #expect(broker.number(ofQueue: new) == nil && broker.routing[new] == nil)
    }

    @Test(.slow, arguments: Request.allCases) func aDenialStopsARequestThatWaitsForALeader(_ request: Request) throws {
        cluster.setLinks(of: node, up: false)
        #expect(try client.call(request.input).isEmpty)
        cluster.apply(Self.rule(request.denied.name))
        cluster.setLinks(of: node, up: true)
        cluster.nodes.run(milliseconds: 1_000)
        try expectRefusal(of: request)
        #expect(trail.events == ["refused"])
    }

    /// The leader takes the request before it has applied the rule. The request then waits for a later entry.
    @Test(.slow, arguments: Request.allCases.filter { !Request.publishes.contains($0) })
    func aDenialStopsARequestThatWaitsForEarlierWork(_ request: Request) throws {
        let busy = try cluster.connect(declaring: "busy", user: "a")
        let local = try cluster.connect(user: "ann")
        cluster.propose(Self.rule(request.denied.name))
        busy.send(.publish("earlier", to: "busy"))
        cluster.turn()
        local.send(request.input)
        cluster.turn()
        #expect(trail.events.isEmpty)
        try expectRefusal(of: request, at: local)
        #expect(trail.events == ["refused"])
    }

    /// A new leader withholds the queue until the session of the dead leader's client has ended.
    @Test(.slow, arguments: [Request.purge, .delete, .get, .consume])
    func aDenialStopsARequestThatWaitsForItsQueue(_ request: Request) throws {
        try cluster.connect(user: "a").call(.get)
        try cluster.killLeader()
        #expect(try client.call(request.input).isEmpty)
        cluster.apply(Self.rule("q"), at: cluster.nodes.leader)
        cluster.nodes.run(milliseconds: 6_000)
        try expectRefusal(of: request)
    }

    @Test(.slow, arguments: Request.publishes) func aDenialStopsTheCopiesOfAnOpenTransaction(_ request: Request) throws
    {
        try client.expect([.txSelectOk], for: .methods(.txSelect), request.input)
        cluster.apply(Self.rule("q"))
        client.send(.methods(.txCommit))
        try expectRefusal(of: request, in: .txCommit)
    }

    @Test func aDenialStopsATransactionThatReachesAQueueByAnAlternateExchange() throws {
        let detour = AMQPMethod.exchangeDeclare(name: "d", type: "direct", arguments: ["alternate-exchange": .text("")])
        try admin.call(.methods(detour))
        try client.expect([.txSelectOk], for: .methods(.txSelect), .publish("forwarded", by: "d"))
        cluster.apply(Self.rule("q"))
        client.send(.methods(.txCommit))
        try expectRefusal(of: .copy, in: .txCommit)
    }

    /// The removal has taken effect, but its response is lost.
    @Test(.slow, arguments: [Request.purge, .delete]) func aDenialHidesNoRemoval(_ request: Request) throws {
        let hub = cluster.gateway.hub
        let number = try #require(hub.broker.number(ofQueue: QueueName(host: "/", name: "q")))
        client.send(request.input)
        while hub.broker.size(ofTopic: number).records > 0, cluster.nodes.step() {}
        cluster.setLinks(of: node, up: false)
        cluster.apply(Self.rule("q"))
        try client.expect([])
        cluster.setLinks(of: node, up: true)
        cluster.nodes.run(milliseconds: 1_000)
        try client.expect([request == .purge ? .queuePurgeOk(messages: 1) : .queueDeleteOk(messages: 1)])
        #expect(trail.events == [request == .purge ? "purge queue" : "delete queue"])
    }

    @Test(.slow) func eachAllowedChangeIsLoggedOnce() throws {
        let requests: [Request] = [
            .declareQueue, .declareQueue, .declareExchange, .declareExchange, .bind, .unbind, .copy, .get, .purge,
            .delete, .deleteExchange,
        ]
        for request in requests { #expect(try client.ending(after: request.input) == "open") }
        #expect(
            trail.events == [
                "declare queue", "declare exchange", "bind", "unbind", "purge queue", "delete queue", "delete exchange",
            ])
    }
}
