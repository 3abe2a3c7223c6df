import HoldfastAMQPGateway
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastLogStore
import HoldfastNode
import HoldfastQueueSessions
import HoldfastTestGateways
import HoldfastTestSupport

/// Nodes with AMQP gateways, over simulated disks, links and clocks. They run only while a test calls a method.
final class AMQPCluster {
    let nodes: SimulatedCluster
    let leader: Machine
    let gateway: AMQPGateway

    /// Starts the nodes, and waits for a leader. Clients connect to that node, unless a test names another.
    init(
        count: Int = 1, hasBucket: Bool = false, node: (inout NodeSettings) -> Void = { _ in },
        amqp: (inout AMQPSettings) -> Void = { _ in }, clients: (inout GatewaySettings) -> Void = { _ in }
    ) throws {
        var (nodeSettings, amqpSettings, clientSettings) = (NodeSettings(), AMQPSettings(), GatewaySettings())
        nodeSettings.log.segmentBytes = 16 << 10
        node(&nodeSettings)
        amqp(&amqpSettings)
        clients(&clientSettings)
        let nodes = try SimulatedCluster(count: count, seed: 7, settings: nodeSettings, hasBucket: hasBucket)
        guard nodes.run(until: { nodes.leader != nil }), let leader = nodes.leader else {
            throw TestError("no leader was elected")
        }
        (self.nodes, self.leader) = (nodes, leader)
        for member in nodes.members { member.serve(clientSettings) { AMQPGateway($0, settings: amqpSettings) } }
        guard let amqp = leader.amqp else { throw TestError("the leader has no AMQP gateway") }
        gateway = amqp
        nodes.run(milliseconds: 50)
    }

    deinit { for member in nodes.members where member.node != nil { nodes.crash(member, losesPower: false) } }

    /// A client that has not sent anything yet. `user` is the subject of its certificate.
    func dial(
        _ machine: Machine? = nil, from host: ByteString = "127.0.0.1", needsAuthentication: Bool = false,
        user: ByteString? = nil
    ) -> AMQPClient {
        let gateway = machine?.amqp ?? gateway
        let client = AMQPClient(self, host: host)
        let listener = AMQPListener.plain.listener(needsAuthentication: needsAuthentication)
        client.socket.link = gateway.hub.open(client.socket, by: listener, of: gateway, user: user)
        return client
    }

    /// A client whose channel 1 is open. It has declared `queues`.
    func connect(
        to machine: Machine? = nil, declaring queues: String..., user: ByteString? = nil, heartbeat: UInt16 = 0
    ) throws -> AMQPClient {
        let client = dial(machine, user: user)
        try client.open(heartbeat: heartbeat)
        for queue in queues { try client.declare(queue) }
        return client
    }

    /// Runs until all work is done, also that which the queue manager puts off for a moment.
    func settle() {
        nodes.settle()
        nodes.run(milliseconds: 2 * nodes.settings.tickMilliseconds)
    }

    /// Ends a turn of the leader's event loop. Time, disks and links stand still, so nothing is committed.
    func turn() { leader.endTurn() }

    /// Proposes a command at the first leader, unless a test names another node. The cluster does not run.
    func propose(_ command: Command, at machine: Machine? = nil) {
        let hub = machine?.gateways ?? gateway.hub
        hub.submit([command], for: hub.authorizer.nodePermissions) { _ in }
    }

    func apply(_ command: Command, at machine: Machine? = nil) {
        propose(command, at: machine)
        settle()
    }

    var follower: Machine? { nodes.members.first { $0 !== leader } }

    /// Kills the leader, and waits until the sessions of the other nodes go on.
    func killLeader() throws {
        nodes.crash(leader, losesPower: false)
        settle()
        let hubs = nodes.members.compactMap(\.gateways)
        guard nodes.run(until: { hubs.allSatisfy { $0.proxy.queues.detachedCount == 0 } }) else {
            throw TestError("the sessions have found no leader")
        }
    }

    /// Cuts the leader off from all other nodes.
    func isolateLeader() { setLinks(of: leader, up: false) }

    func setLinks(of machine: Machine, up: Bool) {
        for other in nodes.members where other !== machine { nodes.network.setLink(machine.id, other.id, up: up) }
    }
}

extension Machine {
    var amqp: AMQPGateway? { gateway() }
}
