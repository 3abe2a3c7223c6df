import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues

/// One channel from `channel.open` to its end. A channel that is opened again with the same number is a new object, so
/// late answers for the old one cannot reach it.
final class Channel {
    enum State {
        case open
        /// The channel has ended, and its last method waits for a commit. Confirms are still sent.
        case ending
        /// The server has sent `channel.close`, or the channel is gone. Nothing more is sent.
        case closed
    }

    /// Memory that a channel counts as, in bytes.
    static let cost = 1024

    let number: UInt16
    let session: AMQPSession
    let manager: QueueManager
    let client: QueueClient
    let host: ByteString
    private(set) var state = State.open
    /// Queue that an empty name stands for.
    var lastQueue: ByteString?

    var incoming: IncomingMessage?
    /// Nil until `confirm.select`.
    var confirms: Confirms?
    /// Nil until `tx.select`.
    var transaction: Transaction?

    var consumers: [ByteString: Consumer] = [:]
    /// Tags of the consumers that have lost their queue during this channel's `queue.delete`; nil at other times.
    /// Their `basic.cancel` follows `delete-ok`, as in RabbitMQ: py-amqp would take it for a failure of the deletion.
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
        // Some of these methods walk over all consumers or deliveries of the channel.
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
        // Some clients answer the server's `basic.cancel`, although it asks for no answer.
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

    /// Makes the connection wait for the queue manager's answer, and passes it to `use`. If the connection has ended
    /// meanwhile, `undo` gets it instead.
    func ask<Value>(
        _ call: (@escaping QueueAnswer<Value>) -> Void, undo: @escaping (Value) -> Void = { _ in },
        _ use: @escaping (Value) -> Void
    ) {
        let method = session.currentMethod
        session.askForConfirms()
        session.inputState.isWaiting = true
        call { [self] result in
            session.answered()
            switch result {
            case .success(let value): if state == .open { use(value) } else { undo(value) }
            case .failure(let error): if state == .open { fail(AMQPError(error), method: method) }
            }
        }
    }

    /// Makes the connection wait until all that it has passed to the queue manager is committed, with the deletions
    /// that follow.
    func whenStored(_ done: @escaping () -> Void) {
        session.askForConfirms()
        session.inputState.isWaiting = true
        whenAcknowledged { [session] isStored in
            session.cascade.whenDone {
                session.answered()
                if !isStored { session.fail(.notLeading) } else if session.phase == .open { done() }
            }
        }
    }

    /// Like the queue manager's `whenStored`, but a spool may also wait until the cluster has the messages.
    func whenAcknowledged(_ done: @escaping (Bool) -> Void) {
        let hub = gateway.hub
        guard hub.hold != nil else { return manager.whenStored(done) }
        manager.whenStored { isStored in hub.acknowledgements.whenReleased { done(isStored) } }
    }

    // MARK: Closing

    /// Closes the channel, or the connection if the code asks for that.
    func fail(_ error: AMQPError, method: UInt32) {
        guard error.code.isSoft else { return session.fail(error) }
        gateway.metrics.channelErrors += 1
        close(with: .channelClose(CloseReply(error, method: method)))
    }

    /// Closes the channel between two methods. It waits for no commit: the connection may wait for another answer.
    func interrupt(_ error: AMQPError) {
        gateway.metrics.channelErrors += 1
        end()
        send(.channelClose(CloseReply(error, method: 0)))
    }

    /// Sends `last` after a commit. So earlier publishes are confirmed, acks are final, and a deposed leader does not
    /// deny an exchange that its successor has.
    private func close(with last: AMQPMethod) {
        end()
        state = .ending
        whenStored { [self] in
            state = .closed
            send(last)
            if case .channelCloseOk = last { session.remove(self) }
        }
    }

    /// Drops what the client has sent before it saw `channel.close`.
    private func handleWhileClosed(_ method: AMQPMethod) {
        switch method {
        case .channelClose:
            send(.channelCloseOk)
            session.remove(self)
        case .channelCloseOk: session.remove(self)
        default: break
        }
    }

    /// Releases all resources of the channel. Unacked messages return to their queues.
    func end() {
        state = .closed
        for (_, consumer) in consumers.sorted(by: { $0.key < $1.key }) { consumer.cancel() }
        dropIncoming()
        rollBack()
        settleAll(.fail)
    }
}
