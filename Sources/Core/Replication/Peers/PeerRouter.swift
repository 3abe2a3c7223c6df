import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// Decodes the frames from other nodes, and passes each to the replica, the relay, or a handler of forwarded requests.
package final class PeerRouter {
    /// Called with true when a peer has connected, and with false when its process is known to have exited.
    package var onLiveness: (NodeID, _ isRunning: Bool) -> Void = { _, _ in }
    /// Peers with a link, except those of another cluster.
    private var linkedPeers: Set<NodeID> = []
    var forwards: PendingForwards
    private var forwardHandlers: [ProtocolID: ForwardHandler] = [:]
    package weak var relay: (any RelayReceiver)?
    package var onPeerEvent: ((PeerEvent) -> Void)?
    package private(set) var rejectedFrames: UInt64 = 0
    /// Peers for which a `.refusedTerm` event was already reported, so that it is reported only once per connection.
    private var peersWithRefusedTerm: Set<NodeID> = []

    private let replica: RaftReplica
    private let transport: any Transport

    package init(_ replica: RaftReplica, _ transport: any Transport) {
        self.replica = replica
        self.transport = transport
        forwards = PendingForwards(first: replica.context.entropy.next())
        transport.deliver = { [unowned self] in onTransport($0) }
    }

    /// Peers with which this node can exchange requests.
    package var connectedPeers: Set<NodeID> {
        replica.consensus.raft.excludedPeers.isEmpty
            ? linkedPeers : linkedPeers.subtracting(replica.consensus.raft.excludedPeers.map { NodeID($0) })
    }

    /// Fails the forwarded requests whose deadline has passed.
    package func tick() { for respond in forwards.takeExpired(now: replica.context.clock.now) { respond(nil) } }

    /// Drops all forwarded requests without a response. Called when a simulated process has exited.
    package func abandon() { _ = forwards.takeExpired(now: .distantFuture) }

    private func onTransport(_ event: TransportEvent) {
        switch event {
        case .connected(let peer):
            linkedPeers.insert(peer)
            onLiveness(peer, true)
            onPeerEvent?(.connected(peer))
            replica.onConnected(peer)
        case .disconnected(let peer):
            linkedPeers.remove(peer)
            peersWithRefusedTerm.remove(peer)
            onPeerEvent?(.disconnected(peer))
            for respond in forwards.takeAll(of: peer) { respond(nil) }
            relay?.onDisconnected(peer)
            replica.onDisconnected(peer)
        case .stopped(let peer):
            replica.consensus.raft.onProbed(peer.rawValue)
            onLiveness(peer, false)
        case .contact(let peer, let lane):
            if !replica.consensus.isForeign(peer) { replica.onContact(with: peer, in: lane) }
        case .frame(let peer, let bytes):
            if replica.consensus.isForeign(peer) { return }
            onFrame(bytes, from: peer)
            if !replica.consensus.members.otherClusterPeers.isEmpty {
                linkedPeers.subtract(replica.consensus.members.otherClusterPeers)
            }
        }
    }

    private func onFrame(_ bytes: ByteSlice, from peer: NodeID) {
        let decoded: (group: GroupID, frame: PeerFrame)
        do {
            decoded = try PeerFrame.decode(bytes)
        } catch {
            rejectedFrames += 1
            onPeerEvent?(.rejectedFrame(peer, error))
            return
        }
        if replica.consensus.isExcluded(peer), !decoded.frame.crossesGenerations { return }
        let term = decoded.frame.term
        guard !RaftMessage.isTooFar(term, aheadOf: replica.consensus.raft.term) else {
            rejectedFrames += 1
            if peersWithRefusedTerm.insert(peer).inserted { onPeerEvent?(.refusedTerm(peer, term)) }
            return
        }
        switch decoded.frame {
        case .forward(let protocolID, let id, let request): serveForwarded(id: id, request, on: protocolID, from: peer)
        case .forwardReply(let id, let reply): forwards.take(id: id, from: peer)?(reply)
        case .relay(let position, let message): relay?.receive(message, at: position, from: peer)
        default:
            guard decoded.group == replica.context.group else {
                rejectedFrames += 1
                onPeerEvent?(.unknownGroup(peer, decoded.group))
                return
            }
            replica.onFrame(decoded.frame, from: peer)
        }
    }

    /// Sets the handler for the requests of the protocol `protocolID` that other nodes forward to this node.
    package func serve(_ protocolID: ProtocolID, _ handler: @escaping ForwardHandler) {
        forwardHandlers[protocolID] = handler
    }

    private func serveForwarded(id: UInt64, _ request: ByteSlice, on protocolID: ProtocolID, from peer: NodeID) {
        guard let handler = forwardHandlers[protocolID] else {
            return replica.consensus.send(.forwardReply(id: id, reply: .empty), to: peer)
        }
        handler(request) { [weak self] reply in
            guard let self else { return }
            let sent = transport.hasCapacity(for: reply.count, to: peer) ? reply : .empty
            replica.consensus.send(.forwardReply(id: id, reply: sent), to: peer)
        }
    }

    /// Forwards a request to another node. `respond` gets the reply, or nil if the link breaks or `deadline` passes
    /// first. The peer may still have executed the request.
    /// - Returns: false if the peer is not connected, or if too many bytes are queued for it.
    package func forward(
        _ request: ByteSlice, to peer: NodeID, on protocolID: ProtocolID, deadline: Instant,
        _ respond: @escaping (ByteSlice?) -> Void
    ) -> Bool {
        guard peer != replica.context.node, connectedPeers.contains(peer),
            transport.hasCapacity(for: request.count, to: peer)
        else { return false }
        let id = forwards.add(peer: peer, deadline: deadline, respond)
        replica.consensus.send(.forward(protocolID, id: id, request: request), to: peer)
        return true
    }

    /// Tells the other nodes that this node will stop soon, so that they send no more clients to it. It still serves.
    package func beginLeaving() {
        replica.consensus.members.isLeaving = true
        replica.consensus.perform(connectedPeers.sorted().map { replica.consensus.members.hello(to: $0) })
    }

    /// Sends a message, or drops it if the link is down. The relay itself limits the bytes on the link.
    package func send(_ message: RelayMessage, at position: RelayPosition, to peer: NodeID) {
        replica.consensus.send(.relay(position: position, message), to: peer)
    }
}

/// Protocol of a request that a node forwards to the leader.
package struct ProtocolID: RawRepresentable, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }
}

/// Handles one request that another node has forwarded. An empty reply ends the client's connection.
package typealias ForwardHandler = (_ request: ByteSlice, _ respond: @escaping (ByteSlice) -> Void) -> Void

package enum PeerEvent {
    case connected(NodeID)
    case disconnected(NodeID)
    case rejectedFrame(NodeID, DecodeError)
    /// The peer's term is more than 2^32 ahead of this node's. Frames with such a term are dropped.
    case refusedTerm(NodeID, UInt64)
    case unknownGroup(NodeID, GroupID)
}
