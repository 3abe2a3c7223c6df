import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueueSessions

/// One AMQP connection. It handles the frames of each channel in order. A channel that waits delays no other.
final class AMQPSession: ClientSession, QueueSessionDelegate {
    enum Phase {
        case awaitsHeader, awaitsStartOk, awaitsTuneOk, awaitsOpen
        case open
        /// Only `connection.close`, `connection.close-ok` and publishes without confirms are still handled.
        case closing
        /// Input is only counted. The client has a moment to read the last frames and to close its socket.
        case closed
    }

    /// Maximum unhandled input of a waiting session, in bytes. At this size the link stops reading from the socket.
    private static let readAhead = 128 << 10
    /// Time that a client has to close its socket, after the server's last frame.
    private static let closingMilliseconds = 1000

    let gateway: AMQPGateway
    let link: ClientLink
    /// Maximum number of bytes that a client may send before it has logged in.
    let bytesBeforeLogin: Int
    var phase = Phase.awaitsHeader
    var parameters = ConnectionParameters()
    /// Handshake with a client of AMQP 1.0; nil for other clients. The phase stays `awaitsHeader` meanwhile.
    var refusal: Version1Refusal?
    /// Session through which the channels use the queues; nil before `connection.open`, and after the connection ends.
    var queueSession: QueueSession?
    /// Whether the client waits for `connection.close-ok`.
    private var awaitsCloseOk = false
    var channels: [UInt16: Channel] = [:]
    /// Channel of the last frame, to save a lookup.
    var recentChannel: Channel?
    var input: FrameSplitter
    var inputState = InputState()
    var output = FrameWriter()
    var unwritten = UnwrittenDeliveries()
    /// Numbers of the channels that had no confirms or transactions when the connection began to close.
    var unconfirmedChannels: Set<UInt16> = []
    /// Whether a publish without a confirm has arrived after the connection began to close.
    var hasLatePublishes = false
    /// Value of `ClientSummary.receivedBytes` up to which a closing connection accepts publishes even if `queueSession`
    /// has no capacity. Beyond it, such a connection is aborted.
    var drainEnd = 0
    var heartbeats = Heartbeats()
    /// Time until the link is closed, in milliseconds; nil while the connection is open.
    var timeLeft: Int?
    /// `AMQPMethod.id` of the method that is being handled; 0 if none is.
    var currentMethod: UInt32 = 0
    /// Name of the exclusive queue that the connection has declared last.
    var lastExclusiveQueue: ByteString?
    /// Memory that counts against `AMQPSettings.maximumHeldBytesPerConnection`.
    var heldBytes = 0 {
        didSet {
            gateway.metrics.heldBytes += heldBytes - oldValue
            link.quotaUsage.add(heldBytes - oldValue, of: .amqpMemory)
        }
    }
    private(set) var closeReason = ""

    init(_ gateway: AMQPGateway, _ link: ClientLink) {
        self.gateway = gateway
        self.link = link
        bytesBeforeLogin = 8 << 10 + (link.hub.tokens == nil ? 0 : JSONWebToken.maximumBytes)
        input = FrameSplitter(maximumFrame: bytesBeforeLogin)
        timeLeft = link.hub.settings.access.loginMilliseconds
        link.pausesWhenCongested = false
        link.verifiesRefusals = false
    }

    // MARK: ClientSession

    func receive(_ chunk: ByteSlice) {
        heartbeats.hasReceived = true
        guard phase != .closed else { return onDropped(chunk) }
        if hasLatePublishes, link.summary.receivedBytes > drainEnd, queueSession?.hasCapacity != true {
            // Backpressure would only fill the sockets' buffers with messages that the close then loses.
            onReadAfterClose(chunk)
            return link.abort(reason: closeReason)
        }
        if link.isAbandoned, retriesPublishes {
            link.hub.countLateRequest()
            transition(to: .closed, reason: "the client disconnected while its frames were pending; they were dropped")
            return closeLink()
        }
        unwritten.settle(on: link)
        input.append(chunk)
        proceed()
    }

    func onDropped(_ chunk: ByteSlice) {
        input.append(chunk)
        if phase == .closed { drainInput() }
    }

    func onReadAfterClose(_ chunk: ByteSlice) {
        if phase != .closed { transition(to: .closed, reason: closeReason) }
        onDropped(chunk)
    }

    /// Whether the client learns the outcome of each publish, and so retries the open ones on its next connection.
    /// Dropping only some channels' frames is not safe: an ack could outlive the publish before it.
    private var retriesPublishes: Bool {
        !channels.isEmpty && channels.values.allSatisfy { $0.isConfirming || $0.transaction != nil }
    }

    func sendReady() {
        guard output.count > 0 else { return }
        heartbeats.hasSent = true
        if link.hasFetchRateQuota { _ = link.chargeFetch(output.count) }
        var pieces: [StoredBytes] = []
        output.finish { pieces.append(.memory($0)) }
        link.send(pieces)
    }

    func onSent() {
        updateCredit()
        if inputState.hasWaitEnded { proceed() }
    }

    var backlog: SessionBacklog {
        let isFull = (inputState.isWaiting || inputState.isStalled || inputState.isFull) && hasEnoughInput
        return SessionBacklog(isEmpty: !inputState.isWaiting, isFull: isFull, bytes: output.count)
    }

    var needsTimeForInput: Bool { phase == .open && !inputState.isBlocked && inputState.heldBytes > 0 }

    /// Whether the link of a paused session must stop reading.
    private var hasEnoughInput: Bool {
        // If the link read on and found EOF, the buffered frames would be dropped. So stop until they are handled.
        let hasPendingFrames = phase == .open && !inputState.isBlocked && input.bufferedBytes > 0
        return hasPendingFrames || input.bufferedBytes >= (link.mustLogIn ? bytesBeforeLogin : Self.readAhead)
    }

    func onDismissed(reason: String) { fail(AMQPError(.connectionForced, reason)) }

    /// A client that publishes without confirms cannot tell which messages to send again. So its connection waits for
    /// `SessionTimeouts.close`, and a short outage loses nothing.
    func onOutage(reason: String) -> Bool {
        if mayPublishUnconfirmed { return true }
        if let queueSession, queueSession.awaitsLeader {
            queueSession.lose(reason)
        } else {
            onDismissed(reason: reason)
        }
        return true
    }

    /// Whether a channel has published without confirms, or has no confirms, transactions or consumers yet. A channel
    /// whose next method is `channel.close` does not count: the drain stores its publishes.
    private var mayPublishUnconfirmed: Bool {
        channels.values.contains {
            !$0.isCloseNext && ($0.queues.isUnconfirmed || $0.isUnconfirmed && $0.consumerBytes == 0)
        }
    }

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

    /// Room for deliveries, in bytes. It shrinks when the user's clients together have much unread output. Otherwise
    /// `GatewayHub` would close slow consumers to free memory.
    var deliveryCapacity: Int {
        guard phase == .open, !link.isMuted, link.isOpen, hasMemoryForDeliveries else { return 0 }
        return max((link.isOutputMemoryLow ? 16 << 10 : 1 << 20) - unsentBytes, 0)
    }

    func updateCredit() {
        unwritten.settle(on: link)
        queueSession?.updateCredit()
        link.awaitsDrain = link.queuedBytes > 0
    }

    // MARK: Memory

    /// Whether the connections of the client's user hold more than its memory quota.
    var isOverQuota: Bool { link.quotaUsage.room(for: .amqpMemory) < 0 }

    var hasMemoryForDeliveries: Bool { heldBytes < gateway.settings.maximumHeldBytesPerConnection / 4 * 3 }

    /// Charges `bytes` of memory to the connection. Throws if that would exceed the connection's limit.
    func hold(_ bytes: Int) throws(AMQPError) {
        try requireMemory(bytes)
        heldBytes += bytes
    }

    func requireMemory(_ bytes: Int) throws(AMQPError) {
        let limit = gateway.settings.maximumHeldBytesPerConnection
        guard heldBytes + bytes <= limit else {
            throw AMQPError(
                .resourceError, "unfinished messages, transactions, consumers and deliveries exceed \(limit) bytes",
                isUnsupported: true)
        }
    }

    // MARK: Closing

    /// Tells the operator that the client needs a feature that Holdfast lacks, or exceeds one of its limits.
    func reportUnsupported(_ reason: String) {
        gateway.onWarning?(link.client.host, reason)
        link.note(.refused, reason: reason)
    }

    /// Closes the connection with an error. `canRead` is false if the input cannot be split into frames any more.
    func fail(_ error: AMQPError, canRead: Bool = true) {
        if phase != .closing, phase != .closed {
            let isClientError = error.code != .connectionForced
            if isClientError {
                gateway.metrics.connectionErrors += 1
                gateway.onWarning?(link.client.host, error.description)
                if error.isUnsupported { link.note(.refused, reason: error.description) }
            }
            if !isClientError, phase != .open { return abandonHandshake(reason: error.description) }
            if phase == .awaitsStartOk, error.code == .accessRefused, !parameters.supportsAuthenticationFailure {
                transition(to: .closed, reason: error.description)
                return closeLink()
            }
            let method = isClientError ? currentMethod : 0
            if phase != .awaitsHeader { send(.connectionClose(CloseReply(error, method: method))) }
            transition(to: .closing, reason: error.description, keepsPublishes: !isClientError)
        }
        if !canRead { transition(to: .closed, reason: closeReason) }
    }

    /// Replies to `connection.close` once all acks and publishes are committed and the auto-deletions are done.
    func closeForClient() {
        awaitsCloseOk = queueSession != nil
        transition(
            to: .closed, reason: "the client did not close its socket after connection.close", keepsPublishes: false)
        if awaitsCloseOk { timeLeft = nil } else { send(.connectionCloseOk) }
    }

    func onEnded(failure: String?, abandoned: Int) {
        let error = failure.map { AMQPError(.connectionForced, $0 + "; connect to another node") }
        if let failure {
            gateway.metrics.lostSessions += 1
            gateway.metrics.abandoned += UInt64(abandoned)
            gateway.onSessionLost?(link.client.host, failure, abandoned)
        }
        if awaitsCloseOk {
            timeLeft = Self.closingMilliseconds
            send(error.map { .connectionClose(CloseReply($0, method: 0)) } ?? .connectionCloseOk)
        } else if let error {
            fail(error)
        }
    }

    func closeLink() { link.close(reason: closeReason) }

    /// Begins a closing phase, and releases the resources of the connection. `reason` is for the log, in case the
    /// server closes the socket. With `keepsPublishes`, unhandled publishes without confirms are still stored, and the
    /// session may drain until the phase is `closed`.
    func transition(to next: Phase, reason: String, keepsPublishes: Bool = true) {
        let wasOpen = phase == .open
        phase = next
        closeReason = reason
        timeLeft = Self.closingMilliseconds
        settleDeliveries()
        if wasOpen { beginDrain(keepsPublishes: keepsPublishes) }
        if next == .closed { drainInput() }
        lend(to: nil)
        inputState.reset()
        link.markDirty()
        for (_, channel) in channels.sorted(by: { $0.key < $1.key }) {
            if next == .closing, keepsPublishes, channel.needsDrain { continue }
            channel.end()
            remove(channel)
        }
        if wasOpen { gateway.metrics.connections -= 1 }
        guard channels.isEmpty else { return }
        unwritten = UnwrittenDeliveries()
        queueSession.take()?.close()
    }
}
