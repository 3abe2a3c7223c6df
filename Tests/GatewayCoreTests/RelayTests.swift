import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastSimulator
import Testing

@testable import HoldfastGatewayCore

/// Gateway whose sessions keep what they receive. The tests send through the sessions' links.
private final class PipeGateway: Gateway {
    private(set) var sessions: [PipeSession] = []

    var descriptor: GatewayDescriptor { GatewayDescriptor(name: "pipe", placement: .leader) }
    var protocolID: ProtocolID { ProtocolID(rawValue: 201) }
    var listeners: [ClientListener] { [] }

    func makeSession(_ link: ClientLink) -> any ClientSession {
        sessions.append(PipeSession(link))
        return sessions[sessions.count - 1]
    }

    func onApplied(_ changes: BrokerChanges) {}
    func onRoleChange() {}
    func tick() {}
    func endTurn() {}
    func abandon() {}
}

private final class PipeSession: ClientSession {
    let link: ClientLink
    private(set) var received: [UInt8] = []
    private(set) var hasEnded = false
    var isFull = false { didSet { link.markDirty() } }

    init(_ link: ClientLink) { self.link = link }

    func send(_ bytes: [UInt8]) { link.send([.memory(ByteSlice(bytes))]) }
    func receive(_ frame: ByteSlice) { received += frame.array }
    func sendReady() {}
    func onSent() {}
    var backlog: SessionBacklog { SessionBacklog(isFull: isFull) }
    func onEnd() { hasEnded = true }
    func onDismissed(reason: String) { send(Array(reason.utf8)) }
}

private final class PipeSocket: ClientConnection {
    var input: (any ClientInput)?
    private(set) var received: [UInt8] = []
    private(set) var isReading = true
    private(set) var closeReason: String?
    /// Whether the client reads nothing, so that sent bytes stay in the queue.
    var isStuck = false
    private(set) var queuedBytes = 0
    var clientHost: String { "10.0.0.1" }

    func send(_ pieces: [StoredBytes]) {
        for case .memory(let slice) in pieces {
            received += slice.array
            if isStuck { queuedBytes += slice.count }
        }
    }

    func setReading(_ enabled: Bool) { isReading = enabled }
    func close(reason: String) { closeReason = reason }
    func write(_ bytes: [UInt8]) { input?.receive(ByteSlice(bytes)) }

    func drain() {
        (isStuck, queuedBytes) = (false, 0)
        input?.drained()
    }
}

private final class RelayNodes {
    let cluster: SimulatedCluster
    private let gateways = [PipeGateway(), PipeGateway(), PipeGateway()]
    /// First leader, and one of its followers.
    let leader: Machine
    let follower: Machine

    init(level: ClusterLevel = .queues) throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 << 10
        settings.levels = .first...level
        let cluster = try SimulatedCluster(count: 3, seed: 5, settings: settings)
        for (member, gateway) in zip(cluster.members, gateways) { member.serve().gateways.add(gateway) }
        #expect(cluster.run(until: { cluster.leader != nil }))
        cluster.run(milliseconds: 100)
        let leader = try #require(cluster.leader)
        follower = try #require(cluster.members.first { $0 !== leader })
        (self.cluster, self.leader) = (cluster, leader)
    }

    func gateway(of machine: Machine) -> PipeGateway { gateways[Int(machine.id.rawValue) - 1] }
    var allSessions: [PipeSession] { gateways.flatMap(\.sessions) }

    func connect(to machine: Machine, by listener: ClientListener = ClientListener(name: "pipe")) -> PipeSocket {
        let socket = PipeSocket()
        socket.input = machine.gateways?.openOnLeader(socket, by: listener, of: gateway(of: machine), user: "CN=a")
        return socket
    }

    func relayed() throws -> (socket: PipeSocket, session: PipeSession) {
        let socket = connect(to: follower)
        settle()
        return (socket, try #require(gateway(of: leader).sessions.last))
    }

    func settle() { cluster.settle() }
}

struct RelayTests {
    private static let window = RelayStream.window

    /// Bytes in which a piece that is lost, repeated or out of order shows.
    private func pattern(_ count: Int) -> [UInt8] {
        Array([[UInt8]](repeating: Array(0...250), count: count / 251 + 1).joined().prefix(count))
    }

    @Test func theLeaderServesItsOwnClientsAtOnce() throws {
        let nodes = try RelayNodes()
        let socket = nodes.connect(to: nodes.leader)
        socket.write([1])
        let session = try #require(nodes.gateway(of: nodes.leader).sessions.first)
        #expect(session.received == [1])
        socket.input?.connectionEnded()
        #expect(session.hasEnded)
    }

    @Test func aFollowerPassesOnIdentityAndBytes() throws {
        let nodes = try RelayNodes()
        let listener = ClientListener(name: "safe", usesTLS: true, needsLogin: true)
        let socket = nodes.connect(to: nodes.follower, by: listener)
        socket.write([1, 2])
        nodes.settle()
        let session = try #require(nodes.gateway(of: nodes.leader).sessions.first)
        #expect(session.link.client == ClientIdentity(principal: "User:CN=a", host: "10.0.0.1", listener: listener))
        #expect(session.link.mustLogIn && session.received == [1, 2] && socket.isReading)
        session.send([3])
        nodes.settle()
        #expect(socket.received == [3] && nodes.follower.gateways?.relayedCount == 1)
    }

    @Test func belowLevelThreeNothingIsRelayed() throws {
        let nodes = try RelayNodes(level: .quotas)
        _ = nodes.connect(to: nodes.follower)
        nodes.settle()
        #expect(nodes.gateway(of: nodes.follower).sessions.count == 1 && nodes.allSessions.count == 1)
    }

    @Test func aClientThatDoesNotReadGetsOneWindow() throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        let bytes = pattern(3 * Self.window)
        socket.isStuck = true
        session.send(bytes)
        session.link.markDirty()
        nodes.settle()
        #expect(socket.received.count == Self.window && nodes.leader.gateways?.unreadBytes == 2 * Self.window)
        socket.drain()
        nodes.settle()
        #expect(socket.received == bytes && nodes.leader.gateways?.unreadBytes == 0)
    }

    @Test func aSessionThatDoesNotReadStopsTheSocketAndGetsAllBeforeTheEnd() throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        session.isFull = true
        let bytes = pattern(2 * Self.window)
        socket.write(bytes)
        nodes.settle()
        #expect(!socket.isReading && session.received.count == RelayLink.chunkBytes)
        socket.input?.connectionEnded()
        nodes.cluster.run(milliseconds: 100)
        #expect(!session.hasEnded)
        session.isFull = false
        nodes.settle()
        #expect(session.received == bytes && session.hasEnded && nodes.follower.gateways?.relayedCount == 0)
    }

    @Test(arguments: [2, 2 * window]) func aClosedClientIsForgottenIfItsSessionNeverReads(count: Int) throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        session.isFull = true
        socket.write([0])
        socket.write(pattern(count))
        socket.input?.connectionEnded()
        #expect(nodes.cluster.run(until: { session.hasEnded }, limit: 31_000))
        #expect(session.received == [0] && nodes.follower.gateways?.relayedCount == 0)
    }

    @Test func allStreamsShareOneBudgetAndTakeTurns() throws {
        let nodes = try RelayNodes()
        let clients = try (0..<12).map { _ in try nodes.relayed() }
        let bytes = pattern(Self.window)
        for client in clients {
            client.session.send(bytes)
            client.session.link.markDirty()
        }
        nodes.leader.endTurn()
        #expect(nodes.leader.gateways?.unreadBytes == 12 * Self.window - RelayLink.budget)
        while clients[11].socket.received.isEmpty, nodes.cluster.step() {}
        #expect(clients[8].socket.received.count == RelayLink.chunkBytes)
        nodes.settle()
        #expect(clients.allSatisfy { $0.socket.received == bytes })
    }

    @Test func bytesWaitWhileTheLinkIsFull() throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        let transport = try #require(nodes.leader.node?.transport as? SimulatedTransport)
        transport.maximumClientFrame = 0
        session.send([1])
        session.link.close(reason: "done")
        nodes.cluster.run(milliseconds: 100)
        #expect(socket.received.isEmpty && socket.closeReason == nil)
        transport.maximumClientFrame = .max
        nodes.cluster.run(milliseconds: 10)
        #expect(socket.received == [1] && socket.closeReason == "done" && session.hasEnded)
    }

    @Test func aBrokenLinkEndsBothSides() throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        nodes.cluster.network.setLink(nodes.leader.id, nodes.follower.id, up: false)
        nodes.settle()
        #expect(session.hasEnded && socket.closeReason == "the link to node \(nodes.leader.id) has broken")
    }

    /// Orders of three frames in which the second one is overtaken, lost or preceded by a repetition.
    private static let wrongOrders = [[0, 2, 1], [0, 2], [0, 0, 1, 2]]

    @Test(arguments: wrongOrders, [false, true])
    func aSessionGetsNothingAfterAFrameOutOfOrder(order: [Int], isThirdAClose: Bool) throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        let other = try nodes.relayed()
        socket.write([1])
        socket.write([2])
        if isThirdAClose { socket.input?.connectionEnded() } else { socket.write([3]) }
        try #require(nodes.cluster.network.framesInFlight == 3)
        nodes.cluster.network.rearrange(order)
        other.socket.write([4])
        nodes.settle()
        #expect(session.received == [1] && session.hasEnded && nodes.follower.gateways?.relayedCount == 1)
        #expect(socket.closeReason == (isThirdAClose ? nil : RelayStream.outOfOrder))
        #expect(other.session.received == [4] && !other.session.hasEnded)
    }

    @Test(arguments: wrongOrders) func aClientGetsNothingAfterAFrameOutOfOrder(order: [Int]) throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        for byte: UInt8 in 1...3 {
            session.send([byte])
            nodes.leader.endTurn()
        }
        try #require(nodes.cluster.network.framesInFlight == 3)
        nodes.cluster.network.rearrange(order)
        nodes.settle()
        #expect(socket.received == [1] && socket.closeReason == RelayStream.outOfOrder && session.hasEnded)
    }

    @Test func aRepeatedOpenLeavesNoSessionBehind() throws {
        let nodes = try RelayNodes()
        let socket = nodes.connect(to: nodes.follower)
        nodes.cluster.network.rearrange([0, 0])
        nodes.settle()
        #expect(nodes.allSessions.map(\.hasEnded) == [true] && socket.closeReason == RelayStream.outOfOrder)
    }

    @Test func messagesWithoutPositionsAreTakenAsTheyCome() throws {
        let nodes = try RelayNodes()
        let (_, session) = try nodes.relayed()
        let stream = UInt64(nodes.follower.id.rawValue) << 32 | 1
        for byte: UInt8 in 1...2 {
            nodes.follower.node?.send(.bytes(stream: stream, [ByteSlice([byte])]), at: .unknown, to: nodes.leader.id)
        }
        nodes.settle()
        #expect(session.received == [1, 2] && !session.hasEnded)
    }

    @Test func positionsBeginAgainAtOne() { #expect(RelayPosition(rawValue: .max).next == .first) }

    @Test func theOldLeaderHasTheLastWord() throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        nodes.leader.node?.replica.transferLeadership(to: nodes.follower.id)
        #expect(nodes.cluster.run(until: { socket.closeReason != nil }))
        #expect(socket.received == Array(Relay.leaderChanged.utf8) && session.hasEnded)
    }

    @Test func aFollowerDoesNotWaitLongForTheLastWord() throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        try #require(nodes.leader.node?.transport as? SimulatedTransport).maximumClientFrame = 0
        nodes.leader.node?.replica.transferLeadership(to: nodes.follower.id)
        #expect(nodes.cluster.run(until: { socket.closeReason != nil && session.hasEnded }, limit: 400))
        #expect(socket.received.isEmpty)
    }

    @Test func aStoppingFollowerHasItsClientsTold() throws {
        let nodes = try RelayNodes()
        let (socket, session) = try nodes.relayed()
        let other = nodes.connect(to: nodes.leader)
        nodes.follower.gateways?.dismissClients(of: nodes.gateway(of: nodes.follower))
        nodes.settle()
        #expect(socket.received == Array("node \(nodes.follower.id) stops".utf8) && socket.closeReason != nil)
        #expect(session.hasEnded && other.closeReason == nil)
    }

    @Test func clientsThatMissTheOldLeaderGetTheNewOne() throws {
        let nodes = try RelayNodes()
        let survivors = nodes.cluster.members.filter { $0 !== nodes.leader }
        var sockets = survivors.map { nodes.connect(to: $0) }
        nodes.cluster.crash(nodes.leader, losesPower: false)
        sockets += survivors.map { nodes.connect(to: $0) }
        for socket in sockets { socket.write([7]) }
        #expect(nodes.cluster.run(until: { nodes.cluster.leader != nil }))
        nodes.cluster.run(milliseconds: 10)
        #expect(nodes.allSessions.map(\.received) == [[7], [7], [7], [7]])
        #expect(sockets.allSatisfy { $0.closeReason == nil && $0.isReading })
    }

    @Test func withoutALeaderAClientWaitsFiveSeconds() throws {
        let nodes = try RelayNodes()
        for member in nodes.cluster.members where member !== nodes.follower {
            nodes.cluster.crash(member, losesPower: false)
        }
        let socket = nodes.connect(to: nodes.follower)
        nodes.cluster.run(milliseconds: 4990)
        #expect(socket.closeReason == nil)
        nodes.cluster.run(milliseconds: 10)
        #expect(socket.closeReason == "no leader for 5 s")
    }
}
