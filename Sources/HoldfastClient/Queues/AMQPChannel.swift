import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords

/// A method from a node, with its content if it has any.
package struct AMQPReply: Sendable {
    package let method: AMQPMethod
    package fileprivate(set) var properties = ByteSlice.empty
    package fileprivate(set) var body = ByteSlice.empty
}

/// One channel of an `AMQPConnection`. It ends at its first error.
package final class AMQPChannel {
    package let connection: AMQPConnection
    /// Receives the methods that answer no call: deliveries, returns, confirms and the end of a consumer.
    package var onEvent: ((AMQPReply) -> Void)?
    /// Runs when the channel fails, after its calls have failed.
    var onFailure: ((HoldfastError) -> Void)?
    /// Reason with which the node has closed only this channel.
    package private(set) var refusal: CloseReply?
    private(set) var failure: HoldfastError?
    /// Error for a message that is too large for this client.
    private(set) var sizeError: HoldfastError?
    private let number: UInt16
    private var calls = Deque<(timer: ClientTimer, completion: Completion<AMQPReply>)>()
    private var isClosing = false
    /// Method whose content is arriving, and the size of its body once that is known.
    private var incoming: (reply: AMQPReply, size: Int?)?
    private var parts = ByteWriter(capacity: 0)

    init(_ number: UInt16, of connection: AMQPConnection) {
        self.number = number
        self.connection = connection
    }

    /// Sends a method that has no reply.
    func send(_ method: AMQPMethod, content: QueueMessage? = nil) {
        if failure == nil, !isClosing { connection.send(method, content: content, on: number) }
    }

    package func publish(_ message: QueueMessage, isMandatory: Bool) {
        send(.publish(exchange: message.exchange, key: message.routingKey, isMandatory: isMandatory), content: message)
    }

    /// Sends a method that has a reply. If the channel has failed, `completion` runs at once.
    package func call(_ method: AMQPMethod, _ completion: @escaping Completion<AMQPReply>) {
        if let failure { return completion(.failure(failure)) }
        let limit = connection.engine.requestTimeout
        let timer = connection.engine.after(limit) { [connection] in
            let problem = "\(connection.address) did not respond within \(limit.wholeMilliseconds) ms"
            connection.onFailure(connection.blockage ?? .lost(problem))
        }
        calls.append((timer, completion))
        send(method)
    }

    /// Closes the channel, which returns its unacked messages. Success means that its acks are committed.
    package func close(_ completion: @escaping Completion<AMQPReply> = { _ in }) {
        onEvent = nil
        onFailure = nil
        call(.channelClose(CloseReply()), completion)
        isClosing = true
    }

    func end(_ error: HoldfastError) {
        guard failure == nil else { return }
        failure = error
        onEvent = nil
        for call in calls.takeAll() {
            call.timer.cancel()
            call.completion(.failure(error))
        }
        onFailure.take()?(error)
    }

    /// Handles a frame. An error ends the connection.
    func onFrame(_ frame: AMQPFrame) throws {
        switch (frame.kind, incoming) {
        case (.method, nil): try onMethod(AMQPMethod(frame.payload))
        case (.header, (var reply, nil)?):
            let header = try ContentHeader(frame.payload)
            guard header.bodySize <= connection.engine.settings.maximumResponseBytes else {
                let problem = "a message is \(header.bodySize) bytes; see maximumResponseBytes"
                sizeError = HoldfastError(.unsupported, problem)
                throw HoldfastError.lost(problem)
            }
            reply.properties = header.properties
            incoming = (reply, Int(header.bodySize))
            if header.bodySize == 0 { try dispatch(reply) }
        case (.body, (var reply, let size?)?) where parts.count + frame.payload.count <= size:
            if frame.payload.count < size { parts.bytes(frame.payload) }
            guard frame.payload.count == size || parts.count == size else { return }
            reply.body = parts.count == 0 ? frame.payload : parts.finish()
            try dispatch(reply)
        default: throw AMQPError(.unexpectedFrame, "type \(frame.kind.rawValue) on channel \(number)")
        }
    }

    private func onMethod(_ method: AMQPMethod) throws {
        switch method {
        case .deliver, .getOk, .returned: incoming = (AMQPReply(method: method), nil)
        case .channelClose(let reply):
            connection.send(.channelCloseOk, on: number)
            // If both sides close at the same time, the number stays in use until the node's `close-ok`.
            if !isClosing { connection.release(channel: number) }
            refusal = reply
            let codes: [ReplyCode?: HoldfastError.Code] = [.accessRefused: .notAuthorized, .notFound: .notFound]
            end(HoldfastError(codes[ReplyCode(rawValue: reply.code)] ?? .refused, reply.text.description))
        case .channelCloseOk:
            connection.release(channel: number)
            if failure == nil { try dispatch(AMQPReply(method: method)) }
            end(.lost("the channel is closed"))
        default: try dispatch(AMQPReply(method: method))
        }
    }

    private func dispatch(_ reply: AMQPReply) throws {
        incoming = nil
        switch reply.method {
        case .deliver, .returned, .ack, .nack, .cancel: onEvent?(reply)
        default:
            guard let call = calls.popFirst() else { throw AMQPError(.unexpectedFrame, "a reply without a request") }
            call.timer.cancel()
            call.completion(.success(reply))
        }
    }
}
