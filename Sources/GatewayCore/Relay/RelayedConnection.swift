import HoldfastBytes
import HoldfastNode

/// Stands in for the socket, on the leader, of a client that is connected to another node. Like a real socket, it never
/// calls back into its `ClientLink` during a call from that link. Such callbacks are deferred to `serve`.
final class RelayedConnection: ClientConnection, RelayEndpoint {
    /// Time that a closing connection has to send its last bytes, as on a socket.
    private static let closeTimeout = Duration.seconds(5)

    private unowned let relay: Relay
    let clientHost: String
    var stream: RelayStream?
    /// Link to the client's session, owned by the hub; nil when it has ended.
    weak var link: ClientLink?
    private var isReading = true
    /// Bytes that arrived while the link did not read. They are copied, because slices would keep whole buffers in
    /// memory.
    private var input: [UInt8] = []
    /// Whether the client sends nothing more. The link ends when it has read `input`.
    private var hasInputEnded = false
    /// Whether the link must end now.
    private var isOver = false
    private var hasDrained = false
    private var isDue = false

    init(_ relay: Relay, host: String) {
        self.relay = relay
        clientHost = host
    }

    // MARK: ClientConnection

    func send(_ pieces: [StoredBytes]) {
        stream?.send(pieces.map { piece in
            guard case .memory(let slice) = piece else { fatalError("a relayed response refers to a file: \(piece)") }
            return slice
        })
    }

    func setReading(_ enabled: Bool) {
        isReading = enabled
        if enabled, hasInputEnded || !input.isEmpty { schedule() }
    }

    func close(reason: String) {
        if hasInputEnded { return onFinished() }
        stream?.close(reason: reason, deadline: relay.hub.now + Self.closeTimeout)
    }

    func abort(reason: String) {
        stream?.abort(reason: reason)
        onFinished()
    }

    var queuedBytes: Int { stream?.queuedBytes ?? 0 }

    // MARK: RelayEndpoint

    func onBytes(_ bytes: ByteSlice) {
        guard isReading, input.isEmpty else { return bytes.withUnsafeBytes { input.append(contentsOf: $0) } }
        deliver(bytes.detached())
    }

    func onCredit() {}

    func onSent() {
        hasDrained = true
        schedule()
    }

    func onClosed(isAbort: Bool, reason: String) {
        guard !isAbort, link?.isOpen == true else { return onFinished() }
        hasInputEnded = true
        relay.linger(self)
        // The output for the client is dropped. Wake the link, which may have stopped reading because of that output.
        onSent()
    }

    func onFinished() {
        isOver = true
        schedule()
    }

    var needsTick: Bool { false }
    func tick(now: Instant) {}

    // MARK: Deferred work

    private func deliver(_ bytes: ByteSlice) {
        link?.receive(bytes)
        stream?.release(keeping: 0)
    }

    private func schedule() {
        guard !isDue, link != nil else { return }
        isDue = true
        relay.markDue(self)
    }

    /// Delivers the deferred events and input to the link. Returns the number of input bytes delivered.
    func serve() -> Int {
        isDue = false
        if hasDrained, !isOver { link?.drained() }
        hasDrained = false
        let count = isReading && !isOver ? input.count : 0
        if count > 0 {
            let bytes = ByteSlice(input)
            input = []
            deliver(bytes)
        }
        if isOver || hasInputEnded && isReading, let link {
            (self.link, stream, input) = (nil, nil, [])
            relay.hub.close(link)
        }
        return count
    }
}
