import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastQueueSessions

/// One end of an ordered connection between a node and the leader of one term. Between two nodes, a `RelayStream`
/// carries the messages, each after its length (u32). On the leader itself, they are passed without a copy.
/// A pipe never calls its owner: `LeaderProxy` polls it at the end of each turn of the event loop.
final class ProxyPipe: SessionPipe {
    /// Appends have their own pipe, so that calls do not wait behind large batches or a congested log.
    enum Lane: String {
        case calls, appends
        /// Carries the `QueueSessions`.
        case queues

        /// Flow control window: the bytes that one side may send before the other side has consumed them. It is small,
        /// because small messages queue behind these bytes. `RelayStream` widens it on links with a long round trip.
        var window: Int { self == .queues ? 1 << 20 : 256 << 10 }
    }

    private static let statusInterval = Duration.milliseconds(250)
    /// Time without input after which a pipe closes. It is shorter than the deadlines of clients' writes, so that a
    /// write can still take a new pipe.
    private static let silenceLimit = Duration.milliseconds(1500)
    /// Size in bytes from which a payload is sent without a copy.
    private static let copyThresholdBytes = 4 << 10

    let peer: NodeID
    let term: UInt64
    let window: Int
    private let lane: Lane
    private unowned let proxy: LeaderProxy
    private var stream: RelayStream?
    /// Other end of the pipe, if both ends are on this node. `onFinished` breaks the cycle. A weak reference would slow
    /// down the reference counting of both ends.
    private var twin: ProxyPipe?
    private(set) var isOpen = true
    /// Whether the leader has accepted the pipe.
    private(set) var isEstablished = true
    /// Last status of the other end, and the time of its arrival.
    private(set) var peerStatus: (value: ProxyStatus, arrival: Instant)?
    /// Lower bound of the time by which the other end's monotonic clock is ahead; nil until its first status. A
    /// deadline plus this offset passes at the other end no later than the deadline passes here.
    private(set) var clockOffset: Duration?
    private var inbox = Deque<ProxyMessage>()
    /// The inbox of the lane `queues`. A `SessionMessage` is much cheaper to move than a `ProxyMessage`.
    private var sessionInbox = Deque<SessionMessage>()
    private var inboxBytes = 0
    /// Bytes of a frame that has not arrived completely.
    private var partial = ByteWriter(capacity: 0)
    /// Size that `partial` must reach before a frame can be decoded, in bytes.
    private var neededBytes = 4
    /// Output that `flush` passes to the stream. The bytes of `writer` follow it.
    private var output: [ByteSlice] = []
    private var writer = ByteWriter(capacity: 0)
    private var outputBytes = 0
    private var lastInput: Instant
    private var nextStatus = Instant.zero

    private init(_ lane: Lane, to peer: NodeID, _ proxy: LeaderProxy) {
        window = lane.window
        self.lane = lane
        self.peer = peer
        self.proxy = proxy
        term = proxy.replica.term
        lastInput = proxy.clock.now
    }

    /// Opens a pipe to the leader, which may be this node. `count` is the number of pipes opened before.
    static func open(_ lane: Lane, to leader: NodeID, count: UInt32, _ proxy: LeaderProxy) -> ProxyPipe {
        let pipe = ProxyPipe(lane, to: leader, proxy)
        let node = proxy.replica.node
        if leader == node {
            let twin = ProxyPipe(lane, to: node, proxy)
            twin.twin = pipe
            pipe.twin = twin
            pipe.clockOffset = .zero
            proxy.server.add(twin, lane)
            return pipe
        }
        let number = UInt64(node.rawValue) << 32 | UInt64(count)
        let link = proxy.relay.link(to: leader)
        pipe.stream = RelayStream(number: number, credit: 0, on: link, end: pipe)
        pipe.isEstablished = false
        link.send(.open(stream: number, term: pipe.term, lane: lane.rawValue))
        return pipe
    }

    /// Accepts a stream that another node has opened.
    static func accept(_ lane: Lane, _ number: UInt64, over link: RelayLink, _ proxy: LeaderProxy) -> ProxyPipe {
        let pipe = ProxyPipe(lane, to: link.peer, proxy)
        pipe.stream = RelayStream(number: number, credit: RelayStream.maximumWindow, on: link, end: pipe)
        pipe.stream?.admit(.first)
        link.send(.credit(stream: number, count: UInt32(RelayStream.maximumWindow)))
        pipe.send(.status(proxy.status))
        return pipe
    }

    /// Closes both ends, and drops the messages that are not sent yet.
    func close() {
        stream?.abort(reason: "the proxy closed the stream")
        twin?.onFinished()
        onFinished()
    }

    // MARK: Sending

    /// Size of the messages that wait for the other end, in bytes.
    var backlogBytes: Int { twin?.inboxBytes ?? outputBytes + (stream?.queuedBytes ?? 0) }
    var hasRoom: Bool { isOpen && isEstablished && backlogBytes < window }

    func send(_ message: ProxyMessage) {
        if isOpen { proxy.markDue() }
        write(message)
    }

    /// Like `send`, but does not schedule another `LeaderProxy.serveRound`. Use it only inside a round that will still
    /// flush or read the message.
    func write(_ message: ProxyMessage) {
        guard isOpen else { return }
        if let twin { return twin.enqueue(message) }
        guard supports(message.level) else {
            fatalError("a proxy message of level \(message.level) is sent at level \(level)")
        }
        let start = writer.count
        let payload = message.payload ?? .empty
        writer.uint32(0)
        writer.beginMessage(at: level)
        message.encodeHead(into: &writer)
        writer.patch(UInt32(writer.count - start - 4 + payload.count), at: start)
        outputBytes += message.size
        if payload.count < Self.copyThresholdBytes { return writer.bytes(payload) }
        output += [writer.finish(), payload]
    }

    func write(_ message: SessionMessage) {
        if let twin { twin.enqueue(ofSessions: message) } else { write(ProxyMessage.session(message)) }
    }

    var level: ClusterLevel { proxy.level }

    func supports(_ level: ClusterLevel) -> Bool { proxy.supports(level) }

    func markDue() { proxy.markDue() }

    /// Passes the output to the stream, and lets the other end send more if all its messages are handled.
    func flush() {
        if !hasInput { stream?.release() }
        guard outputBytes > 0 else { return }
        let pieces = output + [writer.finish()]
        output = []
        outputBytes = 0
        stream?.send(pieces)
    }

    /// Sends this node's status if it is due, and closes a pipe whose other end is silent.
    func keepAlive(now: Instant, isStatusUrgent: Bool = false) {
        guard stream != nil else { return }
        // The other end may have used up its credit while messages wait here.
        if hasInput { lastInput = now }
        // On a slow link, the other end's status may wait for seconds behind the data of other pipes.
        if isEstablished, let busy = stream?.link?.lastBusy { lastInput = max(lastInput, busy) }
        if now - lastInput >= Self.silenceLimit { return close() }
        guard now >= nextStatus || isStatusUrgent, hasRoom else { return }
        nextStatus = now + Self.statusInterval
        send(.status(proxy.status))
    }

    // MARK: Receiving

    /// Time of the last sign of life from the other end.
    var lastHeard: Instant { peer == proxy.replica.node ? proxy.clock.now : peerStatus?.arrival ?? .zero }
    var hasInput: Bool { inboxBytes > 0 }
    var first: ProxyMessage? { inbox.first }

    func next() -> ProxyMessage? {
        guard let message = inbox.popFirst() else { return nil }
        inboxBytes -= message.size
        guard inbox.isEmpty == (inboxBytes == 0) else { fatalError("\(inbox.count) messages have \(inboxBytes) bytes") }
        return message
    }

    func nextOfSessions() -> SessionMessage? {
        guard let message = sessionInbox.popFirst() else { return nil }
        inboxBytes -= ProxyMessage.size(of: message)
        guard sessionInbox.isEmpty == (inboxBytes == 0) else {
            fatalError("\(sessionInbox.count) messages have \(inboxBytes) bytes")
        }
        return message
    }

    /// A message on the wrong lane closes the pipe.
    private func enqueue(_ message: ProxyMessage) {
        switch message {
        case .status(let status): onStatus(status, arrival: proxy.clock.inputTime)
        case .session(let message): enqueue(ofSessions: message)
        default:
            guard lane != .queues else { return close() }
            inbox.append(message)
            inboxBytes += message.size
        }
    }

    private func enqueue(ofSessions message: SessionMessage) {
        guard lane == .queues else { return close() }
        inboxBytes += ProxyMessage.size(of: message)
        sessionInbox.append(message)
    }

    private func onStatus(_ status: ProxyStatus, arrival: Instant) {
        // Transit time makes `offset` too low, so the largest value is the best estimate. The old estimate is lowered
        // by 1 % of the time since the last status, because the two clocks may run at different speeds.
        let offset = status.time - arrival
        let age = arrival - (peerStatus?.arrival ?? arrival)
        clockOffset = clockOffset.map { max($0 - age / 100, offset) } ?? offset
        peerStatus = (status, arrival)
    }

    func onBytes(_ bytes: ByteSlice) {
        lastInput = proxy.clock.now
        partial.bytes(bytes)
        guard partial.count >= neededBytes else { return }
        do { try decode(partial.finish()) } catch { close() }
    }

    private func decode(_ bytes: ByteSlice) throws(DecodeError) {
        var rest = bytes
        neededBytes = 4
        while isOpen, rest.count >= neededBytes {
            var reader = ByteReader(rest)
            let length = Int(try reader.uint32())
            if length > 2 * ProxyMessage.maximumPayloadBytes { throw .badLength(position: 0, length: Int64(length)) }
            if reader.remaining < length {
                neededBytes += length
                partial.reserve(neededBytes + RelayLink.chunkBytes)
            } else {
                enqueue(try ProxyMessage(decoding: try reader.bytes(length)))
                rest = rest.dropFirst(4 + length)
            }
        }
        partial.bytes(rest)
    }

    func onCredit() { isEstablished = true }

    func onFinished() {
        isOpen = false
        stream = nil
        twin = nil
        proxy.markDue()
    }
}
