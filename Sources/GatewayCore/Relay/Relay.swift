import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Serves clients whose protocol cannot redirect them to the leader, such as AMQP. Their sessions run on the leader,
/// and the other nodes relay their bytes over the peer links. A relayed connection ends if the peer link breaks, the
/// leader's term ends, or a relay message arrives out of order.
final class Relay: RelayReceiver {
    /// Time that a paused session has to read the last bytes of a client that has closed its connection.
    static let lingerTime = Duration.seconds(30)
    static let leaderChanged = "the leader has changed"
    /// Maximum number of buffered bytes that sessions read in one turn of the event loop, so that the turn stays short.
    private static let bytesPerTurn = 2 << 20

    unowned let hub: GatewayHub
    private var links: [RelayLink] = []
    private var openedStreams: UInt32 = 0
    /// Clients of this node that wait for a leader, oldest first.
    private var waiting: [ProxiedClient] = []
    /// Whether a leader may have appeared since `waiting` was last checked. A refused client retries at the next tick.
    private var mayFindLeader = false
    private var due = Deque<RelayedConnection>()
    private var bytesInTurn = 0
    /// Connections that the client has closed, each with the deadline for its session to read the remaining input.
    private var lingering: [(connection: RelayedConnection, deadline: Instant)] = []
    /// Term in which this node, as leader, accepted its streams; nil once those streams are closed.
    private var servedTerm: UInt64?

    init(_ hub: GatewayHub) { self.hub = hub }

    func link(to peer: NodeID) -> RelayLink {
        if let link = links.first(where: { $0.peer == peer }) { return link }
        links.append(RelayLink(to: peer, of: hub.node))
        return links[links.count - 1]
    }

    /// Number of this node's clients whose bytes go to another node.
    var clientCount: Int { links.reduce(0) { $0 + $1.streams.values.count { $0.end is ProxiedClient } } }

    // MARK: Clients of this node

    func route(_ client: ProxiedClient) {
        let replica = hub.replica
        // Before the cluster level (format version) for queues, the leader may lack a relay. Open a local session,
        // which refuses the client.
        if acceptsClients || replica.level < .queues { return client.openLocally() }
        guard let leader = replica.leaderID, !replica.isLeader, hub.node.connectedPeers.contains(leader) else {
            return keepWaiting(client)
        }
        // The stream id contains the node id, because both nodes may open streams while leadership changes.
        openedStreams &+= 1
        client.openStream(over: link(to: leader), number: UInt64(replica.node.rawValue) << 32 | UInt64(openedStreams))
    }

    func keepWaiting(_ client: ProxiedClient) { waiting.append(client) }

    func isConnectedToLeader(_ stream: RelayStream) -> Bool {
        stream.term == hub.replica.term && stream.link?.peer == hub.replica.leaderID
    }

    private var acceptsClients: Bool { hub.replica.leader != nil && !hub.replica.isTransferringLeadership }

    private func routeWaiting() {
        let clients = waiting
        waiting = []
        for client in clients where client.isWaiting {
            if client.deadline <= hub.now { client.timeOut() } else { route(client) }
        }
    }

    /// Asks the leader to close the sessions of this node's clients in an orderly way.
    func announceStop() {
        for link in links where !link.streams.isEmpty { link.send(.stopping) }
    }

    // MARK: Clients of other nodes

    private func accept(_ number: UInt64, term: UInt64, _ client: RelayedIdentity, over link: RelayLink) {
        closeStreamsOfEndedTerm()
        guard acceptsClients, term == hub.replica.term, link.streams[number] == nil,
            let gateway = hub.gateways.first(where: { $0.protocolID == client.protocolID })
        else { return link.send(.close(stream: number, isAbort: true, reason: "this node does not lead")) }
        servedTerm = term
        let connection = RelayedConnection(self, host: client.host)
        connection.stream = RelayStream(
            number: number, term: term, credit: RelayStream.window, on: link, end: connection)
        connection.stream?.admit(.first)
        link.send(.credit(stream: number, count: UInt32(RelayStream.window)))
        let listener = ClientListener(name: client.listener, usesTLS: client.usesTLS, needsLogin: client.needsLogin)
        connection.link = hub.open(connection, by: listener, of: gateway, user: client.user)
        connection.link?.summary.node = link.peer
    }

    private func sessions(on link: RelayLink) -> [ClientLink] {
        link.streams { _ in true }.compactMap { ($0.end as? RelayedConnection)?.link }
    }

    private func closeStreamsOfEndedTerm() {
        guard let term = servedTerm, term != hub.replica.term || !hub.replica.isLeader else { return }
        servedTerm = nil
        for session in links.flatMap(sessions) { session.dismiss(reason: Self.leaderChanged) }
    }

    func markDue(_ connection: RelayedConnection) { due.append(connection) }

    func linger(_ connection: RelayedConnection) { lingering.append((connection, hub.now + Self.lingerTime)) }

    // MARK: Events

    func receive(_ message: RelayMessage, at position: RelayPosition, from peer: NodeID) {
        let link = link(to: peer)
        if case .bytes(_, let pieces) = message { for piece in pieces { link.recordArrival(of: piece.count) } }
        if link.stream(of: message)?.admit(position) == false { return }
        switch message {
        case .open(let number, let term, let client) where client.protocolID == .proxy:
            hub.proxy.server.accept(number, term: term, lane: client.listener, over: link)
        case .open(let number, let term, let client): accept(number, term: term, client, over: link)
        case .bytes(let number, let pieces): for piece in pieces { link.streams[number]?.onBytes(piece) }
        case .credit(let number, let count): link.streams[number]?.onCredit(Int(count))
        case .close(let number, let isAbort, let reason):
            link.streams[number]?.onClosed(isAbort: isAbort, reason: reason)
        case .arrived(let count): link.onArrived(Int(count))
        case .stopping: for session in sessions(on: link) { session.dismiss(reason: "node \(peer) stops") }
        }
    }

    func onDisconnected(_ peer: NodeID) {
        guard let position = links.firstIndex(where: { $0.peer == peer }) else { return }
        let link = links.remove(at: position)
        for stream in link.streams(where: { _ in true }) {
            stream.onClosed(isAbort: true, reason: "the link to node \(peer) has broken")
        }
    }

    func onRoleChange() { mayFindLeader = true }

    func tick(now: Instant) {
        for link in links {
            link.proceed()
            for stream in link.streams(where: { $0.needsTick }) { stream.tick(now: now) }
        }
        lingering.removeAll { $0.connection.link == nil }
        for (connection, deadline) in lingering where deadline <= now { connection.onFinished() }
        mayFindLeader = true
    }

    /// Closes the streams of an ended term, and routes the waiting clients. Call this once at the end of an event loop
    /// turn, after the gateways have sent their last responses.
    func endTurn() {
        bytesInTurn = 0
        closeStreamsOfEndedTerm()
        if !waiting.isEmpty, mayFindLeader || acceptsClients { routeWaiting() }
        mayFindLeader = false
    }

    /// Whether `serve` has something to do in this turn.
    var isDue: Bool { !due.isEmpty && bytesInTurn < Self.bytesPerTurn }

    /// Passes the events of relayed connections on to their links.
    func serve() {
        while isDue { bytesInTurn += due.removeFirst().serve() }
        if !due.isEmpty { hub.requestTurn?() }
    }

    func abandon() {
        for link in links { link.abandon() }
        (links, waiting, due, lingering) = ([], [], [], [])
    }
}

extension GatewayHub {
    /// Serves a client whose session must run on the leader: locally if this node leads, otherwise through the relay.
    /// Without a leader, the client waits up to 5 s. `user` is the subject of the client's certificate, if it has one.
    package func openOnLeader(
        _ connection: any ClientConnection, by listener: ClientListener, of gateway: any Gateway, user: String? = nil
    ) -> any ClientInput {
        let client = ProxiedClient(connection, by: listener, of: gateway, user: user, relay: relay)
        relay.route(client)
        return client
    }

    /// Number of this node's clients whose sessions run on another node.
    package var relayedCount: Int { relay.clientCount }

    /// Closes the sessions of this node's clients of `gateway`, wherever they run, because this node stops.
    package func dismissClients(of gateway: any Gateway) {
        for link in clients(where: { $0.protocolID == gateway.protocolID }) { link.dismiss(reason: "the node stops") }
        relay.announceStop()
    }
}
