import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueueSessions
import HoldfastQueues

/// One channel from `channel.open` to its end. A channel that is opened again with the same number is a new object, so
/// late callbacks for the old channel cannot affect the new channel.
final class Channel {
    enum State {
        case open
        /// The channel has ended, but its `close` or `close-ok` waits for a Raft commit. Confirms are still sent.
        case ending
        /// The server has sent `channel.close`, or the channel is gone. Nothing more is sent.
        case closed
    }

    /// Memory charged to the connection for each channel, in bytes.
    static let cost = 1024
    /// Time after the server's `channel.close` from which a further publish closes the connection.
    private static let closeTimeout = Duration.seconds(5)

    let number: UInt16
    let session: AMQPSession
    let queueSession: QueueSession
    /// This channel's part of `queueSession`. Publishes, acks and requests to the queues go through it.
    let queues: QueueChannel
    let host: ByteString
    private(set) var state = State.open
    /// Time at which the server has sent `channel.close`.
    private var closedAt = Instant.zero
    /// Number of requests that wait for the leader.
    private var openRequests = 0
    /// This channel's part of `InputState.requestBytes`.
    private var requestBytes = 0
    /// Whether the first held frame is a method that waits until the channel `mayRespond`.
    var awaitsOutcomes = false
    /// Whether the channel still stores publishes while its connection closes.
    var isDraining = false
    /// Whether the client has sent `channel.close`, and at most publishes and acks wait before it.
    var isCloseNext = false
    var takesDeliveries = true
    /// Last queue declared on this channel. An empty queue name in a method refers to this queue.
    var lastQueue: ByteString?

    var incoming: IncomingMessage?
    /// Number of publishes that have their ack or nack; nil until `confirm.select`.
    var confirmed: UInt64?
    /// Number of publishes that wait for their ack or nack, or for the end of the transaction.
    var openPublishes = 0
    /// Open transaction; nil until `tx.select`.
    var transaction: Transaction?

    var consumers: [ByteString: ChannelConsumer] = [:]
    /// Tags of the consumers that have lost their queue during this channel's `queue.delete`; nil at other times. As in
    /// RabbitMQ, `basic.cancel` is sent after `delete-ok`: py-amqp treats an earlier cancel as a failed deletion.
    var deferredCancels: [ByteString]?
    /// Secret key and exclusive queue for this channel's direct replies; nil if it does not consume them.
    var replyAddress: (key: ByteString, queue: ByteString)?
    /// Memory that is charged to the connection for consumers and unacked deliveries, in bytes.
    var consumerBytes = 0
    /// Limit for the unacked deliveries of each new consumer; 0 if there is none.
    var consumerPrefetch: UInt16 = 0

    init(_ number: UInt16, of session: AMQPSession, _ queueSession: QueueSession) {
        self.number = number
        self.session = session
        self.queueSession = queueSession
        queues = queueSession.addChannel()
        host = session.parameters.host
        queues.delegate = self
    }

    var gateway: AMQPGateway { session.gateway }
    /// User who owns what this channel declares.
    var owner: ByteString { ByteString(session.link.client.user) }
    /// Whether the client does not learn the outcome of its publishes, and so never retries them.
    var isUnconfirmed: Bool { confirmed == nil && transaction == nil }
    var allowsAcksToOvertake: Bool { state == .open && transaction == nil && incoming == nil }
    var hasOpenRequests: Bool { openRequests > 0 }
    /// Whether the session must hold the channel's frames.
    var isWaiting: Bool { openRequests > 0 || awaitsOutcomes }
    /// Whether the session may handle the channel's first held frame.
    var mayResume: Bool { openRequests == 0 && (!awaitsOutcomes || mayRespond) }
    /// Whether all earlier publishes have their outcome. No response may overtake a returned message, or the error of a
    /// publish.
    private var mayRespond: Bool { !queues.awaitsOutcomes && !session.isBacklogged }

    func send(_ method: AMQPMethod) { session.send(method, on: number) }

    func handle(_ frame: AMQPFrame) throws(AMQPError) {
        if incoming != nil { return try continueMessage(frame) }
        guard frame.kind == .method else {
            if state == .open { throw .expectedMethod }
            return
        }
        let method = try AMQPMethod(frame.payload)
        session.currentMethod = method.id
        guard state == .open else { return handleWhileClosed(method) }
        switch method {
        case .publish(let exchange, let key, let isMandatory, let isImmediate):
            if isImmediate { throw AMQPError(.notImplemented, "immediate=true") }
            guard session.mayStore(frame) else { return }
            incoming = IncomingMessage(exchange: exchange, key: key, isMandatory: isMandatory)
        case .ack(let tag, let multiple): try settle(tag, multiple: multiple, .ack)
        case .nack(let tag, let multiple, let requeue):
            try settle(tag, multiple: multiple, requeue ? .requeue : .reject)
        case .reject(let tag, let requeue): try settle(tag, multiple: false, requeue ? .fail : .reject)
        case .txCommit: try commit()
        default:
            guard mayRespond else {
                awaitsOutcomes = true
                return session.inputState.hold(frame.detached(), asFirst: true)
            }
            switch method {
            case .get, .consume:
                if session.link.mustAwaitRateQuota(.consumerByteRate) { return session.postpone(frame) }
            case .channelClose: guard session.mayClose([self], by: frame) else { return }
            default: break
            }
            let method = method.withoutLineEnds
            if gateway.settings.isSpool, try handleInSpool(method, frame) { return }
            try handleRare(method)
            if hasOpenRequests { setRequestBytes(frame.payload.count) }
        }
    }

    private func handleRare(_ method: AMQPMethod) throws(AMQPError) {
        // Some of these methods visit all consumers or deliveries, so check the time budget before the next frame.
        session.inputState.framesUntilCheck = 0
        switch method {
        case .channelOpen: throw AMQPError(.channelError, "second 'channel.open' seen")
        case .channelClose: close(with: .channelCloseOk)
        case .channelFlow(let isActive):
            guard isActive else { throw AMQPError(.notImplemented, "active=false") }
            send(.channelFlowOk(isActive: true))
        case .accessRequest: send(.accessRequestOk)
        case .qos(let size, let count, let isGlobal): try limitPrefetch(size: size, count: count, isGlobal: isGlobal)
        case .consume(let queue, let tag, let options, let arguments): try consume(queue, tag, options, arguments)
        case .cancel(let tag, let noWait): cancel(tag, noWait: noWait)
        // Some clients reply to the server's `basic.cancel`, although it has the no-wait flag.
        case .cancelOk: break
        case .get(let queue, let noAck): try get(queue, acknowledges: !noAck)
        case .recoverAsync(let requeue): try recover(requeue: requeue)
        case .recover(let requeue):
            try recover(requeue: requeue)
            send(.recoverOk)
        case .confirmSelect(let noWait):
            if transaction != nil { throw AMQPError(.preconditionFailed, "cannot switch from tx to confirm mode") }
            confirmed = confirmed ?? 0
            queues.isUnconfirmed = false
            if !noWait { send(.confirmSelectOk) }
        case .txSelect:
            if isConfirming { throw AMQPError(.preconditionFailed, "cannot switch from confirm to tx mode") }
            transaction = transaction ?? Transaction()
            queues.isTransactional = true
            queues.isUnconfirmed = false
            send(.txSelectOk)
        case .txRollback:
            guard transaction != nil else { throw .notTransactional }
            queues.rollBack()
            restartTransaction()
            send(.txRollbackOk)
        default: try handleDeclaration(method)
        }
    }

    // MARK: Requests to the leader

    /// Pauses the channel until the returned closure gets the result of a request. `use` then gets the result,
    /// unless the channel has ended meanwhile. If it throws, the channel or the connection is closed.
    func awaitResult<Value>(
        _ use: @escaping (Result<Value, QueueRefusal>) throws(AMQPError) -> Void
    ) -> QueueChannel.Completion<Value> {
        let method = session.currentMethod
        openRequests += 1
        return { [self] result in
            endRequest()
            guard state == .open else { return }
            session.currentMethod = method
            defer { session.currentMethod = 0 }
            do throws(AMQPError) { try use(result) } catch { fail(error, method: method) }
        }
    }

    private func endRequest() {
        openRequests -= 1
        setRequestBytes(0)
        session.resumeLater()
    }

    private func setRequestBytes(_ bytes: Int) {
        session.inputState.requestBytes += bytes - requestBytes
        requestBytes = bytes
    }

    /// Like `awaitResult`, but a refusal closes the channel.
    func awaitValue<Value>(_ use: @escaping (Value) -> Void) -> QueueChannel.Completion<Value> {
        awaitResult { result throws(AMQPError) in use(try result.mapError { AMQPError($0) }.get()) }
    }

    func request(_ request: QueueRequest, _ use: @escaping (QueueResponse) -> Void) {
        queues.request(request, awaitValue(use))
    }

    // MARK: Closing

    /// Closes the channel for a channel-level error, or the whole connection for a connection-level error.
    func fail(_ error: AMQPError, method: UInt32) {
        guard error.code.isSoft else { return session.fail(error) }
        gateway.metrics.channelErrors += 1
        if error.isUnsupported { session.reportUnsupported(error.description) }
        close(with: .channelClose(CloseReply(error, method: method)))
    }

    /// Ends the channel, and sends `last` only after a Raft commit. By then earlier publishes are confirmed and acks
    /// are final. The commit also keeps a deposed leader from reporting an error based on stale state.
    private func close(with last: AMQPMethod) {
        session.settleDeliveries()
        end()
        state = .ending
        openRequests += 1
        queues.request(.sync) { [self] _ in
            endRequest()
            guard state == .ending else { return }
            state = .closed
            closedAt = gateway.hub.now
            send(last)
            if case .channelCloseOk = last { session.remove(self) }
        }
    }

    /// Handles a method after the server's `channel.close`. Only `close` and `close-ok` take effect.
    private func handleWhileClosed(_ method: AMQPMethod) {
        switch method {
        case .channelClose:
            send(.channelCloseOk)
            session.remove(self)
        case .channelCloseOk: session.remove(self)
        case .publish:
            onDiscarded(1)
            // A client that never reads its socket learns of the error only when a write fails.
            guard state == .closed, gateway.hub.now - closedAt >= Self.closeTimeout + session.link.delay else { return }
            let error = AMQPError(
                .connectionForced, "channel \(number) is closed, but the client is still publishing on it")
            gateway.onWarning?(session.link.client.host, error.description)
            session.fail(error)
        default: break
        }
    }

    /// Stops all output, because the connection closes. With `keepsPublishes`, a channel without confirms or
    /// transactions still stores the publishes that arrive (`isDraining`). A channel that waits for a request to the
    /// leader does not, because its publishes must not overtake that request.
    func beginDrain(keepsPublishes: Bool) {
        isDraining = keepsPublishes && state == .open && isUnconfirmed && openRequests == 0
        takesDeliveries = false
        state = .closed
    }

    /// Releases all resources of the channel. Unacked messages are requeued.
    func end() {
        state = .closed
        queues.close()
        consumers = [:]
        if dropIncoming() != nil, !session.link.isClosed { onDiscarded(1) }
        restartTransaction()
        updateConsumerBytes()
    }
}
