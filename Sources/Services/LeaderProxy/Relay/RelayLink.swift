import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// All streams on the link to one other node. They send in round-robin order and share `budget`.
final class RelayLink {
    /// Maximum number of bytes in flight in one direction, over all streams. This limits the delay of other streams.
    static let budget = 2 << 20
    /// Maximum number of bytes that a stream sends before the next one has its turn.
    static let chunkBytes = 64 << 10
    /// Number of arrived bytes that show a busy link. The statuses of idle pipes need much longer to reach it.
    private static let busyBytes = 4 << 10

    let peer: NodeID
    private unowned let node: Node
    var streams: [UInt64: RelayStream] = [:]
    /// Id of the newest stream that the peer's `LeaderProxy` has opened; 0 if there is none.
    var lastProxyStream: UInt64 = 0
    /// Streams that have both queued bytes and credit, in round-robin order.
    private var ready = Deque<RelayStream>()
    /// Bytes that were sent, and whose arrival the peer has not reported yet.
    private var bytesInFlight = 0
    /// Bytes that have arrived here and are not reported yet.
    private var unreportedBytes = 0
    /// Last time at which another `busyBytes` had arrived. A stream's status may wait behind those of other streams.
    private(set) var lastBusy = Instant.zero
    private var bytesSinceBusy = 0

    init(to peer: NodeID, of node: Node) {
        self.peer = peer
        self.node = node
    }

    /// Sends a message. The refusal of a stream is its first message, and `arrived` needs no position.
    func send(_ message: RelayMessage) {
        node.router.send(message, at: stream(of: message)?.takeSendPosition() ?? .first, to: peer)
    }

    /// Stream of a message; nil if the message concerns the whole link, or if its stream is not open on this side.
    func stream(of message: RelayMessage) -> RelayStream? { message.stream.flatMap { streams[$0] } }

    func enqueue(_ stream: RelayStream) {
        ready.append(stream)
        proceed()
    }

    /// Sends the bytes of waiting streams while the link has capacity.
    func proceed() {
        while !ready.isEmpty, bytesInFlight < Self.budget, node.transport.hasCapacity(for: Self.chunkBytes, to: peer) {
            let stream = ready.removeFirst()
            let limit = min(Self.chunkBytes, Self.budget - bytesInFlight)
            guard let (pieces, count) = stream.takeTurn(limit: limit) else { continue }
            bytesInFlight += count
            send(.bytes(stream: stream.number, pieces))
            if stream.endTurn() { ready.append(stream) }
        }
    }

    /// Counts bytes that have come from the peer, even if their stream has ended.
    func recordArrival(of count: Int) {
        bytesSinceBusy += count
        if bytesSinceBusy >= Self.busyBytes {
            lastBusy = node.clock.now
            bytesSinceBusy = 0
        }
        unreportedBytes += count
        guard unreportedBytes >= Self.budget / 4 else { return }
        send(.arrived(count: UInt32(clamping: unreportedBytes)))
        unreportedBytes = 0
    }

    func onArrived(_ count: Int) {
        bytesInFlight = max(bytesInFlight - count, 0)
        proceed()
    }

    /// Drops all streams, without notifying their endpoints or the peer.
    func abandon() {
        for stream in streams.values { stream.forget() }
        ready = []
    }
}
