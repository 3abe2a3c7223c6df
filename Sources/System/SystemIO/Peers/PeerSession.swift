import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts

/// Connection between two nodes, from the start of its handshake to its end. For the event-loop thread only.
final class PeerSession: ConnectionHandler {
    let connection: Connection
    private(set) var phase: Phase
    var authentication: PeerAuthentication
    private var activity = LinkActivity()
    private(set) var scheduler = LaneScheduler()
    private var turn = TurnSize()
    /// Value of TCP_NOTSENT_LOWAT; 0 until it is set.
    private var kernelBytes = 0
    /// Nil on the links of an empty node. They have no fragments, and their frames may begin with any byte.
    private var fragments: FragmentAssembler?
    private weak var links: PeerLinks?
    private var deadline: TimerID?

    enum Phase: Equatable {
        /// This node has accepted the connection. The other side has not authenticated yet.
        case accepted
        /// This node has opened the connection. The other side has not authenticated yet.
        case dialled(NodeID)
        case up(NodeID)
        /// An empty node has authenticated. The connection replaces no link, and stays under the limits for strangers.
        case answering(NodeID)
        /// The handshake was refused or has failed. Further input is ignored.
        case over

        fileprivate var isAuthenticated: Bool {
            switch self {
            case .up, .answering: true
            case .accepted, .dialled, .over: false
            }
        }
    }

    /// Creates a session and starts its handshake timer. `peer` is the node that was dialled; nil for an accepted
    /// connection. `certifiedName` is the common name in the peer's certificate; nil without TLS.
    init(_ connection: Connection, to peer: NodeID?, certifiedName: String?, _ links: PeerLinks) {
        self.connection = connection
        self.links = links
        phase = peer.map { .dialled($0) } ?? .accepted
        let random = SystemEntropy().bytes(PeerHandshake.nonceSize - PeerHandshake.processIDSize)
        authentication = PeerAuthentication(
            links.settings, nonce: ByteSlice(links.processID.array + random.array), certifiedName: certifiedName)
        connection.handler = self
        startDeadline(links)
    }

    private func startDeadline(_ links: PeerLinks) {
        deadline = links.loop.schedule(after: links.settings.handshakeTimeout) { [weak self] in
            self?.deadline = nil
            self?.fail("handshake timed out")
        }
    }

    private func cancelDeadline() {
        if let deadline { connection.loop.cancel(deadline) }
        deadline = nil
    }

    private func sendFrame(_ body: ByteSlice) {
        connection.send([PeerLinks.prefix(body.count), body])
    }

    private func fail(_ reason: String) {
        links?.handshakeFailed(self, reason)
        phase = .over
        connection.close(.closedLocally(reason))
    }

    /// Refuses a handshake: reports the reason, sends it to the other node, and closes the connection.
    private func refuse(_ reason: String) {
        links?.handshakeFailed(self, reason)
        phase = .over
        sendFrame(PeerHandshake.refusal(reason).encode())
        cancelDeadline()
        connection.closeAfterFlush()
    }

    // MARK: Lanes

    /// Number of bytes that the operating system has not taken yet.
    var queuedBytes: Int { connection.queuedBytes + scheduler.queuedBytes }

    /// Sends a frame of `size` bytes. The connection holds one turn and the control frames; the rest waits in its lane.
    func send(_ pieces: [ByteSlice], size: Int, in lane: PeerLane) {
        if lane != .control { updateTurn() }
        guard scheduler.hold(pieces, size: size, in: lane, room: turn.bytes - connection.queuedBytes) else {
            connection.send(PeerLinks.prefix(size))
            return connection.send(pieces)
        }
        if connection.queuedBytes == 0 { connection.send(nextOutput(for: connection)) }
    }

    func nextOutput(for connection: Connection) -> [ByteSlice] {
        guard !scheduler.isEmpty else { return [] }
        updateTurn()
        var output: [ByteSlice] = []
        for pieces in scheduler.takeTurn(limit: turn.bytes) {
            output.append(PeerLinks.prefix(pieces.reduce(0) { $0 + $1.count }))
            output += pieces
        }
        return output
    }

    private func updateTurn() {
        turn.update(sent: connection.bytesSent, now: connection.loop.now)
        guard turn.kernelBytes != kernelBytes else { return }
        kernelBytes = turn.kernelBytes
        let result = holdfast_set_unsent_limit(connection.descriptor, Int32(kernelBytes))
        if result < 0 { links?.logMissingOption("limit for unsent bytes", errno: -result) }
    }

    private func receive(_ input: ByteSlice, from peer: NodeID) {
        do throws(DecodeError) {
            let arrival = try fragments?.receive(input)
            switch arrival ?? .frame(input) {
            case .frame(let frame): links?.received(.frame(from: peer, frame), from: peer)
            case .part(let lane): links?.received(.contact(peer, lane), from: peer)
            }
        } catch {
            connection.close(.closedLocally("malformed fragment: \(error)"))
        }
    }

    func connectionReceivedPart(_ connection: Connection) {
        if case .up(let peer) = phase { links?.received(.contact(peer, nil), from: peer) }
    }

    // MARK: Activity

    /// Whether bytes have arrived recently.
    var isReachable: Bool { activity.isReachable(received: connection.bytesReceived) }

    /// Sends a keepalive frame if the link is idle. Call it every `LinkActivity.checkInterval`.
    func checkActivity() {
        let isIdle = activity.check(received: connection.bytesReceived, sent: connection.bytesSent)
        if isIdle, connection.isOpen, connection.queuedBytes == 0 { sendFrame(LinkActivity.keepalive) }
    }

    // MARK: ConnectionHandler

    func connection(_ connection: Connection, received frame: ByteSlice) {
        if frame.count == 1, frame == LinkActivity.keepalive, phase.isAuthenticated { return }
        switch phase {
        case .up(let peer): receive(frame, from: peer)
        case .answering(let peer):
            if connection.queuedBytes == 0, let answer = links?.onInquiry?(frame, peer) { sendFrame(answer) }
        case .accepted, .dialled: perform(authentication.receive(frame))
        case .over: break
        }
    }

    func connectionClosed(_ connection: Connection, reason: CloseReason) {
        cancelDeadline()
        links?.sessionClosed(self, reason)
        phase = .over
    }

    func connectionDrained(_ connection: Connection) {}

    // MARK: Handshake

    /// Sends the first frame on a connection that this node has opened.
    func call(_ peer: NodeID) { perform(authentication.call(peer)) }

    private func perform(_ step: PeerAuthentication.Step) {
        switch step {
        case .send(let frame): sendFrame(frame.encode())
        case .refuse(let reason): refuse(reason)
        case .fail(let reason): fail(reason)
        case .refused(let reason):
            links?.refused(self, reason)
            phase = .over
            connection.close(.closedLocally("refused by the peer"))
        case .proven(let peer, let welcome?) where authentication.isInquiry:
            sendFrame(welcome.encode())
            cancelDeadline()
            phase = .answering(peer)
        case .proven(let peer, let welcome):
            if let reason = links?.refuseSecondProcess(self, as: peer) {
                return welcome == nil ? fail(reason) : refuse(reason)
            }
            if let welcome {
                if let reason = links?.reasonToRefuse(peer) { return refuse(reason) }
                sendFrame(welcome.encode())
            }
            establish(peer)
        }
    }

    private func establish(_ peer: NodeID) {
        guard let links else { return }
        cancelDeadline()
        phase = .up(peer)
        connection.maximumFrame = links.settings.maximumFrame
        if links.settings.clusterID != PeerLinksSettings.noCluster {
            fragments = FragmentAssembler(maximumFrame: links.settings.maximumFrame)
        }
        links.sessionUp(self, peer)
    }
}
