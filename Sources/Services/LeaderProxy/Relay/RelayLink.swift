import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// All streams on the link to one other node. They send in round-robin order and share `budget`.
final class RelayLink {
    /// Maximum number of bytes in flight in one direction, over all streams.
    static let budget = 2 * RelayStream.maximumWindow
    /// Maximum number of bytes that wait for the network. On a slow link, this limits the delay of other streams.
    private static let maximumQueuedBytes = 256 << 10
    /// Number of received bytes after which this node acknowledges them to the peer with `arrived`.
    private static let reportBytes = 128 << 10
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
    /// Last time at which another `busyBytes` had arrived. `ProxyPipe` counts this as a sign of life, because its own
    /// status messages may be queued behind the data of other streams.
    private(set) var lastBusy = Instant.zero
    private var bytesSinceBusy = 0
    private var roundTrip = RoundTripTimer()

    init(to peer: NodeID, of node: Node) {
        self.peer = peer
        self.node = node
    }

    /// Number of bytes that a gigabit link carries in one round trip.
    var bytesPerRoundTrip: Int { Int(clamping: roundTrip.shortest.wholeNanoseconds / 8) }

    /// Sends a message with its stream's next sequence position. Without an open stream, the position is `first`: that
    /// is right for the `close` that refuses a new stream, and `arrived` belongs to no stream.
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
        while !ready.isEmpty, bytesInFlight < Self.budget, node.transport.hasCapacity(for: Self.chunkBytes, to: peer),
            bytesInFlight < 2 * Self.reportBytes
                || node.transport.queuedBytes(to: peer, in: .relay) < Self.maximumQueuedBytes
        {
            let stream = ready.removeFirst()
            let limit = min(Self.chunkBytes, Self.budget - bytesInFlight)
            guard let (pieces, count) = stream.takeTurn(limit: limit) else { continue }
            bytesInFlight += count
            roundTrip.onSent(inFlight: bytesInFlight, at: node.clock.now)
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
        guard unreportedBytes >= Self.reportBytes else { return }
        send(.arrived(count: UInt32(clamping: unreportedBytes)))
        unreportedBytes = 0
    }

    func onArrived(_ count: Int) {
        bytesInFlight = max(bytesInFlight - count, 0)
        roundTrip.onArrived(count, at: node.clock.now)
        proceed()
    }

    /// Drops all streams, without notifying their endpoints or the peer.
    func abandon() {
        for stream in streams.values { stream.forget() }
        ready = []
    }
}

/// Measures the time from sending a byte to the report of its arrival, for one byte at a time. Reports come only after
/// further bytes, and bytes can wait for the network, so only the shortest recent time is the round trip.
struct RoundTripTimer {
    private static let period = Duration.seconds(1)

    /// Number of bytes whose arrival ends the current measurement, and its start.
    private var probe: (bytes: Int, start: Instant)?
    private var current: (shortest: Duration, end: Instant)?
    private var previous: Duration?

    /// Shortest time in the last two periods that had a measurement; zero before the first.
    var shortest: Duration { current.map { min($0.shortest, previous ?? $0.shortest) } ?? .zero }

    mutating func onSent(inFlight: Int, at now: Instant) { if probe == nil { probe = (inFlight, now) } }

    mutating func onArrived(_ count: Int, at now: Instant) {
        probe?.bytes -= count
        guard let (bytes, start) = probe, bytes <= 0 else { return }
        probe = nil
        if let (shortest, end) = current, now < end {
            current = (min(shortest, now - start), end)
            return
        }
        previous = current.flatMap { now < $0.end + Self.period ? $0.shortest : nil }
        current = (now - start, now + Self.period)
    }
}
