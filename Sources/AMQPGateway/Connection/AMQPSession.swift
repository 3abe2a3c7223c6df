import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues

/// One AMQP connection. It handles frames in order, and pauses while it waits for a result from the queue manager.
final class AMQPSession: ClientSession {
    enum Phase {
        case awaitsHeader, awaitsStartOk, awaitsTuneOk, awaitsOpen
        case open
        /// The channels have ended. Only `connection.close` and `connection.close-ok` are still handled.
        case closing
        /// Input is dropped. The client has a moment to read the last frames and to close its socket.
        case closed
    }

    /// Maximum number of bytes that a client may send before it has logged in.
    static let bytesBeforeLogin = 8 << 10
    /// Maximum unhandled input of a waiting session, in bytes. At this size the link stops reading from the socket.
    private static let readAhead = 128 << 10
    /// Time that a client has to close its socket, after the server's last frame.
    private static let closingMilliseconds = 1000

    let gateway: AMQPGateway
    let link: ClientLink
    var phase = Phase.awaitsHeader
    var parameters = ConnectionParameters()
    /// The connection's session with the queue manager; nil until the connection is open.
    var queueSession: QueueSession?
    /// Tracks the auto-deletions of queues and exchanges that start when this connection or one of its consumers ends.
    let cascade = Cascade()
    var channels: [UInt16: Channel] = [:]
    /// Channel of the last frame, to save a lookup.
    var recentChannel: Channel?
    var input = FrameSplitter(maximumFrame: AMQPSession.bytesBeforeLogin)
    var inputState = InputState()
    var output = FrameWriter()
    var heartbeats = Heartbeats()
    /// Time until the link is closed, in milliseconds; nil while the connection is open.
    var timeLeft: Int?
    /// `AMQPMethod.id` of the method that is being handled; 0 if none is.
    var currentMethod: UInt32 = 0
    /// Channels with new publishes whose confirms are not yet scheduled.
    var confirming: [Channel] = []
    /// Consumers that are blocked because of the connection's socket, quota or memory.
    var blockedConsumers: [Consumer] = []
    /// Memory that counts against `AMQPSettings.maximumHeldBytesPerConnection`.
    var heldBytes = 0 { didSet { gateway.metrics.heldBytes += heldBytes - oldValue } }
    private var closeReason = ""

    init(_ gateway: AMQPGateway, _ link: ClientLink) {
        self.gateway = gateway
        self.link = link
        timeLeft = link.hub.settings.access.loginMilliseconds
        link.pausesWhenCongested = false
    }

    // MARK: ClientSession

    func receive(_ chunk: ByteSlice) {
        heartbeats.hasReceived = true
        guard phase != .closed else { return }
        input.append(chunk)
        proceed()
    }

    func sendReady() {
        guard output.count > 0 else { return }
        heartbeats.hasSent = true
        if link.hasFetchQuota { _ = link.chargeFetch(output.count) }
        link.send(output.finish().map(StoredBytes.memory))
    }

    func onSent() {
        wakeBlockedConsumers()
        if inputState.hasWaitEnded { proceed() }
    }

    var backlog: SessionBacklog {
        let limit = link.mustLogIn ? Self.bytesBeforeLogin : Self.readAhead
        let isFull = (inputState.isWaiting || inputState.isStalled) && input.bufferedBytes >= limit
        return SessionBacklog(isEmpty: !inputState.isWaiting, isFull: isFull, bytes: output.count)
    }

    func onDismissed(reason: String) { fail(AMQPError(.connectionForced, reason)) }

    func onEnd() {
        transition(to: .closed, reason: "")
        _ = output.finish()
    }

    // MARK: Output

    func send(_ method: AMQPMethod, on channel: UInt16 = 0) {
        output.method(method, channel: channel)
        link.markDirty()
    }

    /// Maximum size of a message's properties, in bytes. They must fit into one frame.
    var maximumPropertyBytes: Int { output.maximumFrame - AMQPFrame.overhead - ContentHeader.fixedSize }

    /// Bytes that wait for the socket.
    var unsentBytes: Int { output.count + link.queuedBytes }

    /// Whether this connection's consumers may get more deliveries. The limit on unsent bytes drops when the node's
    /// clients together have much unread output. Otherwise `GatewayHub` would close slow consumers to free memory.
    var acceptsDeliveries: Bool {
        let isMemoryLow = link.hub.responseBudget < link.hub.settings.maximumUnreadBytes / 2
        return unsentBytes < (isMemoryLow ? 16 << 10 : 1 << 20) && !link.isMuted && link.isOpen
            && heldBytes < gateway.settings.maximumHeldBytesPerConnection / 4 * 3
    }

    func wakeBlockedConsumers() {
        guard !blockedConsumers.isEmpty else { return }
        // The first queue may fill the socket again. So the consumer that has waited longest goes first.
        let waiting = blockedConsumers.sorted { $0.servedAt < $1.servedAt }
        blockedConsumers = []
        for consumer in waiting { consumer.unblock() }
        link.awaitsDrain = !blockedConsumers.isEmpty
    }

    // MARK: Memory

    /// Charges `bytes` of memory to the connection. Throws if that would exceed the connection's limit.
    func hold(_ bytes: Int) throws(AMQPError) {
        let limit = gateway.settings.maximumHeldBytesPerConnection
        guard heldBytes + bytes <= limit else {
            throw AMQPError(
                .resourceError, "unfinished messages, transactions, consumers and deliveries exceed \(limit) bytes")
        }
        heldBytes += bytes
    }

    // MARK: Closing

    /// Closes the connection with an error. `canRead` is false if the input cannot be split into frames any more.
    func fail(_ error: AMQPError, canRead: Bool = true) {
        if phase != .closing, phase != .closed {
            let isClientError = error.code != .connectionForced
            if isClientError {
                gateway.metrics.connectionErrors += 1
                gateway.onWarning?(link.client.host, error.description)
            }
            if phase == .awaitsStartOk, error.code == .accessRefused, !parameters.supportsLoginFailure {
                transition(to: .closed, reason: error.description)
                return closeLink()
            }
            let method = isClientError ? currentMethod : 0
            if phase != .awaitsHeader { send(.connectionClose(CloseReply(error, method: method))) }
            transition(to: .closing, reason: error.description)
        }
        if !canRead { transition(to: .closed, reason: closeReason) }
    }

    /// Replies to `connection.close` once all acks and publishes are committed and the auto-deletions are done.
    func closeForClient() {
        let manager = queueSession?.manager
        transition(to: .closed, reason: "the client did not close its socket after connection.close")
        guard let manager else { return send(.connectionCloseOk) }
        timeLeft = nil
        manager.whenStored { [self] isStored in
            cascade.whenDone { [self] in
                timeLeft = Self.closingMilliseconds
                send(isStored ? .connectionCloseOk : .connectionClose(CloseReply(.notLeading, method: 0)))
            }
        }
    }

    func closeLink() { link.close(reason: closeReason) }

    /// Begins a closing phase, and releases all resources of the connection. `reason` is for the log, in case the
    /// server closes the socket.
    func transition(to next: Phase, reason: String) {
        let wasOpen = phase == .open
        phase = next
        closeReason = reason
        timeLeft = Self.closingMilliseconds
        inputState.reset()
        if next == .closed { input = FrameSplitter(maximumFrame: 0) }
        link.markDirty()
        guard wasOpen, let queueSession else { return }
        for (_, channel) in channels.sorted(by: { $0.key < $1.key }) {
            channel.end()
            remove(channel)
        }
        confirming = []
        blockedConsumers = []
        gateway.metrics.connections -= 1
        queueSession.manager.disconnect(queueSession.client, cascade)
    }
}

/// A connection's handle for the queue manager: the manager, the client id that it assigned, and the virtual host.
struct QueueSession {
    let manager: QueueManager
    let client: QueueClient
    /// Virtual host.
    let host: ByteString
}
