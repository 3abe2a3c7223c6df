import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// All relayed connections on the link to one other node. They take turns, and share `budget`.
final class RelayLink {
    /// Most bytes of all streams that are on their way in one direction. Raft's messages wait behind no more than this.
    static let budget = 2 << 20
    /// Most bytes that a stream sends before the next one has its turn.
    static let pieceBytes = 64 << 10

    let peer: NodeID
    private unowned let node: Node
    var streams: [UInt64: RelayStream] = [:]
    /// Streams that have both bytes and credit, in the order of their turns.
    private var ready = Deque<RelayStream>()
    /// Bytes that were sent, and whose arrival the peer has not reported yet.
    private var bytesUnderWay = 0
    /// Bytes that have arrived here and are not reported yet.
    private var unreportedBytes = 0

    init(to peer: NodeID, of node: Node) {
        self.peer = peer
        self.node = node
    }

    /// Streams for which `isWanted` is true, in the order of their numbers.
    func streams(where isWanted: (RelayStream) -> Bool) -> [RelayStream] {
        streams.values.filter(isWanted).sorted { $0.number < $1.number }
    }

    func send(_ message: RelayMessage) {
        node.send(message, at: stream(of: message)?.takeSendPosition() ?? .unknown, to: peer)
    }

    /// Nil if the message concerns the whole link, or if its stream is not open on this side.
    func stream(of message: RelayMessage) -> RelayStream? { message.stream.flatMap { streams[$0] } }

    func enqueue(_ stream: RelayStream) {
        ready.append(stream)
        proceed()
    }

    /// Sends the bytes of waiting streams while the link has room.
    func proceed() {
        while !ready.isEmpty, bytesUnderWay < Self.budget, node.transport.hasRoom(for: Self.pieceBytes, to: peer) {
            let stream = ready.removeFirst()
            let limit = min(Self.pieceBytes, Self.budget - bytesUnderWay)
            guard let (pieces, count) = stream.takeTurn(limit: limit) else { continue }
            bytesUnderWay += count
            send(.bytes(stream: stream.number, pieces))
            if stream.endTurn() { ready.append(stream) }
        }
    }

    /// Counts bytes that have come from the peer, even if their stream has ended.
    func noteArrival(of count: Int) {
        unreportedBytes += count
        guard unreportedBytes >= Self.budget / 4 else { return }
        send(.arrived(count: UInt32(clamping: unreportedBytes)))
        unreportedBytes = 0
    }

    func onArrived(_ count: Int) {
        bytesUnderWay = max(bytesUnderWay - count, 0)
        proceed()
    }

    /// Forgets all streams, without telling their ends or the peer.
    func abandon() {
        for stream in streams(where: { _ in true }) { stream.forget() }
        ready = []
    }
}
