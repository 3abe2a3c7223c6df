import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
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

    let number: UInt16
    let session: AMQPSession
    let manager: QueueManager
    let client: QueueClient
    let host: ByteString
    private(set) var state = State.open
    /// Last queue declared on this channel. An empty queue name in a method refers to this queue.
    var lastQueue: ByteString?

    var incoming: IncomingMessage?
    /// State of publisher confirms; nil until `confirm.select`.
    var confirms: Confirms?
    /// Open transaction; nil until `tx.select`.
    var transaction: Transaction?

    var consumers: [ByteString: Consumer] = [:]
    /// Tags of the consumers that have lost their queue during this channel's `queue.delete`; nil at other times. As in
    /// RabbitMQ, `basic.cancel` is sent after `delete-ok`: py-amqp treats an earlier cancel as a failed deletion.
    var deferredCancels: [ByteString]?
    /// Routing key by which direct replies reach this channel; nil if it does not consume them.
    var replyKey: ByteString?
    var lastTag: UInt64 = 0
    var unacked = UnackedDeliveries()
    /// Limit for the unacked deliveries of each new consumer; 0 if there is none.
    var consumerPrefetch = 0
    let sharedPrefetch = SharedPrefetch()

    init(_ number: UInt16, of session: AMQPSession, _ queueSession: QueueSession) {
        self.number = number
        self.session = session
        (manager, client, host) = (queueSession.manager, queueSession.client, queueSession.host)
    }

    var gateway: AMQPGateway { session.gateway }
    /// User who owns what this channel declares.
    var owner: ByteString { ByteString(session.link.client.user) }
    var allowsAcksToOvertake: Bool { state == .open && transaction == nil && incoming == nil }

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
            guard transaction != nil || session.mayStore(frame) else { return }
            incoming = IncomingMessage(exchange: exchange, key: key, isMandatory: isMandatory)
        case .ack(let tag, let multiple): try settle(tag, multiple: multiple, .ack)
        case .nack(let tag, let multiple, let requeue):
            try settle(tag, multiple: multiple, requeue ? .requeue : .reject)
        case .reject(let tag, let requeue): try settle(tag, multiple: false, requeue ? .fail : .reject)
        case .txCommit: try commit(frame)
        default:
            let method = method.withoutLineEnds
            if gateway.settings.isSpool, try handleInSpool(method, frame) { return }
            try handleRare(method)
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
            confirms = confirms ?? Confirms()
            if !noWait { send(.confirmSelectOk) }
        case .txSelect:
            if confirms != nil { throw AMQPError(.preconditionFailed, "cannot switch from confirm to tx mode") }
            transaction = transaction ?? Transaction()
            send(.txSelectOk)
        case .txRollback:
            guard transaction != nil else { throw .notTransactional }
            rollBack()
            send(.txRollbackOk)
        default: try handleDeclaration(method)
        }
    }

    // MARK: Calls to the queue manager

    /// Calls the queue manager, and pauses the connection until the result arrives. Passes a successful result to
    /// `use`, or to `undo` if the channel has ended meanwhile. An error closes the channel or the connection.
    func callManager<Value>(
        _ call: (@escaping QueueReply<Value>) -> Void, undo: @escaping (Value) -> Void = { _ in },
        _ use: @escaping (Value) -> Void
    ) {
        let method = session.currentMethod
        session.scheduleConfirms()
        session.inputState.isWaiting = true
        call { [self] result in
            session.endWait()
            switch result {
            case .success(let value): if state == .open { use(value) } else { undo(value) }
            case .failure(let error): if state == .open { fail(AMQPError(error), method: method) }
            }
        }
    }

    /// Pauses the connection until all its operations are committed, including the auto-deletions that they cause. Then
    /// calls `done`.
    func whenStored(_ done: @escaping () -> Void) {
        session.scheduleConfirms()
        session.inputState.isWaiting = true
        whenAcknowledged { [session] isStored in
            session.cascade.whenDone {
                session.endWait()
                if !isStored { session.fail(.notLeading) } else if session.phase == .open { done() }
            }
        }
    }

    /// Calls `done` with true when all changes of the queues so far may be acknowledged, or with false if leadership
    /// ends first.
    func whenAcknowledged(_ done: @escaping (Bool) -> Void) {
        gateway.hub.acknowledgements.whenAcknowledged(manager, done)
    }

    // MARK: Closing

    /// Closes the channel for a channel-level error, or the whole connection for a connection-level error.
    func fail(_ error: AMQPError, method: UInt32) {
        guard error.code.isSoft else { return session.fail(error) }
        gateway.metrics.channelErrors += 1
        close(with: .channelClose(CloseReply(error, method: method)))
    }

    /// Closes the channel for an error that no method of the client caused. Unlike `fail`, it does not wait for a
    /// commit, because the connection may already be waiting for the queue manager.
    func interrupt(_ error: AMQPError) {
        gateway.metrics.channelErrors += 1
        end()
        send(.channelClose(CloseReply(error, method: 0)))
    }

    /// Ends the channel, and sends `last` only after a Raft commit. By then earlier publishes are confirmed and acks
    /// are final. The commit also keeps a deposed leader from reporting an error based on stale state.
    private func close(with last: AMQPMethod) {
        end()
        state = .ending
        whenStored { [self] in
            state = .closed
            send(last)
            if case .channelCloseOk = last { session.remove(self) }
        }
    }

    /// Handles a method after the server's `channel.close`. Ignores everything except `close` and `close-ok`.
    private func handleWhileClosed(_ method: AMQPMethod) {
        switch method {
        case .channelClose:
            send(.channelCloseOk)
            session.remove(self)
        case .channelCloseOk: session.remove(self)
        default: break
        }
    }

    /// Releases all resources of the channel. Unacked messages are requeued.
    func end() {
        state = .closed
        for (_, consumer) in consumers.sorted(by: { $0.key < $1.key }) { consumer.cancel() }
        dropIncoming()
        rollBack()
        settleAll(.fail)
    }
}
