import HoldfastBytes
import HoldfastNode

/// Replaces the socket, on the leader, for a client of another node. Like a socket, it never calls its link from inside
/// one of the link's own calls: such work waits for `serve`.
final class RelayedConnection: ClientConnection, RelayEnd {
    /// Time that a closing connection has to send its last bytes, as on a socket.
    private static let closeTimeout = Duration.seconds(5)

    private unowned let relay: Relay
    let clientHost: String
    var stream: RelayStream?
    /// Nil when the link has ended. The hub owns it until then.
    weak var link: ClientLink?
    private var isReading = true
    /// Bytes that arrived while the link did not read. They are copied, or they would keep whole buffers in memory.
    private var input: [UInt8] = []
    /// Whether the client sends nothing more. The link ends when it has read `input`.
    private var isInputOver = false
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
        if enabled, isInputOver || !input.isEmpty { becomeDue() }
    }

    func close(reason: String) {
        if isInputOver { return onFinished() }
        stream?.close(reason: reason, deadline: relay.hub.now + Self.closeTimeout)
    }

    func abort(reason: String) {
        stream?.abort(reason: reason)
        onFinished()
    }

    var queuedBytes: Int { stream?.queuedBytes ?? 0 }

    // MARK: RelayEnd

    func onBytes(_ bytes: ByteSlice) {
        guard isReading, input.isEmpty else { return bytes.withUnsafeBytes { input.append(contentsOf: $0) } }
        deliver(bytes.detached())
    }

    func onCredit() {}

    func onSent() {
        hasDrained = true
        becomeDue()
    }

    func onClosed(isAbort: Bool, reason: String) {
        guard !isAbort, link?.isOpen == true else { return onFinished() }
        isInputOver = true
        relay.linger(self)
        // The bytes for the client are dropped. A link that has stopped reading because of them must go on.
        onSent()
    }

    func onFinished() {
        isOver = true
        becomeDue()
    }

    var needsTick: Bool { false }
    func tick(now: Instant) {}

    // MARK: Work between the link's calls

    private func deliver(_ bytes: ByteSlice) {
        link?.receive(bytes)
        stream?.release(keeping: 0)
    }

    private func becomeDue() {
        guard !isDue, link != nil else { return }
        isDue = true
        relay.markDue(self)
    }

    /// Tells the link what has happened since the last call. Returns the number of bytes that it has read.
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
        if isOver || isInputOver && isReading, let link {
            (self.link, stream, input) = (nil, nil, [])
            relay.hub.close(link)
        }
        return count
    }
}
