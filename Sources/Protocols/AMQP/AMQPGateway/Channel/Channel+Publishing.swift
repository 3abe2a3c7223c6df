import HoldfastAMQPMessages
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords

/// A message between `basic.publish` and its last body frame.
struct IncomingMessage {
    let exchange: ByteString
    let key: ByteString
    let isMandatory: Bool
    /// Encoded properties; nil until the header frame has arrived.
    var properties: ByteSlice?
    var bodySize = 0
    /// Parts of a body that comes in several frames.
    var parts: ByteWriter?

    var heldBytes: Int { bodySize + (properties?.count ?? 0) }
}

extension Channel {
    static let replyQueue = QueueName.replyPrefix
    static let publishID = AMQPMethod.publish(exchange: "", key: "").id

    /// Handles a frame that follows `basic.publish`.
    func continueMessage(_ frame: AMQPFrame) throws(AMQPError) {
        session.currentMethod = Self.publishID
        if incoming?.properties == nil { return try takeHeader(frame) }
        guard frame.kind == .body else {
            throw AMQPError(.unexpectedFrame, "expected content body, got non content body frame instead")
        }
        let size = incoming?.bodySize ?? 0
        let received = (incoming?.parts?.count ?? 0) + frame.payload.count
        guard received <= size else {
            throw AMQPError(.frameError, "content body of \(received) bytes is longer than the declared \(size)")
        }
        if frame.payload.count == size { return try finishMessage(body: frame.payload) }
        if incoming?.parts == nil { incoming?.parts = ByteWriter(capacity: size) }
        incoming?.parts?.bytes(frame.payload)
        if received == size, let body = incoming?.parts?.finish() { try finishMessage(body: body) }
    }

    private func takeHeader(_ frame: AMQPFrame) throws(AMQPError) {
        guard frame.kind == .header else { throw Self.expectedHeader(got: "non content header frame") }
        let header: ContentHeader
        do { header = try ContentHeader(frame.payload) } catch {
            throw AMQPError(.frameError, "cannot decode a content header: \(error)")
        }
        guard header.classID == ContentHeader.basicClass else {
            throw Self.expectedHeader(got: "one for class \(header.classID)")
        }
        try gateway.checkBodySize(header.bodySize)
        let bytes = Int(header.bodySize) + header.properties.count
        guard session.mayHold(bytes, frame) else { return }
        try session.hold(bytes)
        incoming?.properties = header.properties
        incoming?.bodySize = Int(header.bodySize)
        if header.bodySize == 0 { try finishMessage(body: .empty) } else { session.lend(to: self) }
    }

    private static func expectedHeader(got: String) -> AMQPError {
        AMQPError(.unexpectedFrame, "expected content header for class 60, got \(got) instead")
    }

    func detachContent() {
        if let properties = incoming?.properties { incoming?.properties = properties.detached() }
    }

    @discardableResult func dropIncoming() -> IncomingMessage? {
        guard let message = incoming.take() else { return nil }
        session.heldBytes -= message.heldBytes
        return message
    }

    private func finishMessage(body: ByteSlice) throws(AMQPError) {
        guard let head = dropIncoming(), let bytes = head.properties else { return }
        var routable = RoutableMessage(
            QueueMessage(exchange: head.exchange, routingKey: head.key, properties: bytes, body: body))
        if isUnconfirmed, !Self.isReply(routable.message), try !awaitsReply(bytes) {
            session.link.note(
                .noConfirms, at: head.exchange.isEmpty ? .queue(named(head.key)) : .exchange(named(head.exchange)))
        }
        guard MessageProperties.areOpaque(bytes), transaction == nil, !gateway.settings.isSpool,
            !Self.isReply(routable.message)
        else { return try publishDecoding(routable.message, isMandatory: head.isMandatory) }
        do { routable.attributes = try MessageAttributes(bytes) } catch { throw Self.undecodable(error) }
        gateway.countPublished(routable.message)
        queues.publish(routable, beginPublish(isMandatory: head.isMandatory))
    }

    /// Whether a message is a request whose reply goes to an exclusive queue. Its caller notices a loss by a timeout.
    private func awaitsReply(_ properties: ByteSlice) throws(AMQPError) -> Bool {
        guard replyAddress != nil || session.lastExclusiveQueue != nil, MessageProperties.haveReplyTo(properties),
            let name = try Self.decode(properties).replyTo
        else { return false }
        // This node may not have applied the latest declaration yet.
        return name == Self.replyQueue || name == session.lastExclusiveQueue || session.link.isExclusive(named(name))
    }

    /// Counts a publish that waits for its outcome, and returns its options.
    private func beginPublish(isMandatory: Bool) -> PublishOptions {
        var options: PublishOptions = isMandatory ? .mandatory : []
        if confirmed != nil { options.insert(.confirmed) }
        if isUnconfirmed { queues.isUnconfirmed = true } else { openPublishes += 1 }
        return options
    }

    /// Publishes a message to which further rules apply: of its properties, of a transaction, a spool or a reply.
    @inline(never) private func publishDecoding(_ message: QueueMessage, isMandatory: Bool) throws(AMQPError) {
        var message = message
        var properties = try Self.decode(message.properties)
        if let claimed = properties.userID { try session.rules.checkUserID(claimed) }
        let asksForReply = properties.replyTo == Self.replyQueue
        if asksForReply {
            guard let replyAddress else { throw .noReplyConsumer }
            properties.replyTo = replyAddress.key
            message.properties = properties.encode()
            guard message.properties.count <= session.maximumPropertyBytes else {
                throw AMQPError(.preconditionFailed, "the properties do not fit into a frame with the reply address")
            }
        }
        gateway.countPublished(message)
        if transaction != nil { try countMessage(message, properties) }
        let options = beginPublish(isMandatory: isMandatory)
        if gateway.settings.isSpool {
            queues.publish(Outbox.record(of: message, isMandatory ? .mandatory : .publish), options)
        } else if let reply = Self.reply(message, properties) {
            if properties.headers?["CC"] != nil || properties.headers?["BCC"] != nil {
                session.reportUnsupported("a direct reply is not copied to the keys in its headers CC and BCC")
            }
            // A reply needs no permission. If it came back, a user without permissions would learn a key that it can
            // write to.
            queues.publish(
                reply, asksForReply && !session.link.permissions.areUnlimited ? .reply : options.union(.reply))
        } else {
            queues.publish(try AMQPProperties.prepare(message, properties), options)
        }
    }

    static func decode(_ properties: ByteSlice) throws(AMQPError) -> MessageProperties {
        do { return try MessageProperties(properties) } catch { throw undecodable(error) }
    }

    private static func undecodable(_ error: DecodeError) -> AMQPError {
        AMQPError(.frameError, "cannot decode the properties of a message: \(error)")
    }

    private static func isReply(_ message: QueueMessage) -> Bool {
        message.exchange.isEmpty && message.routingKey.hasPrefix(replyQueue)
    }

    /// The message, addressed to the queue of its receiver; nil if it is no direct reply.
    static func reply(_ message: QueueMessage, _ properties: MessageProperties) -> RoutableMessage? {
        guard isReply(message) else { return nil }
        var message = message
        message.routingKey = QueueName.replyQueue(forKey: message.routingKey)
        if properties.headers?["BCC"] != nil {
            var visible = properties
            visible.headers?["BCC"] = nil
            message.properties = visible.encode()
        }
        var reply = RoutableMessage(message)
        reply.attributes = properties.attributes
        return reply
    }
}

extension Channel: QueueChannelDelegate {
    var isConfirming: Bool { confirmed != nil && state != .closed }
    var reachesClient: Bool { takesDeliveries && session.link.isOpen }

    func onDiscarded(_ count: Int) {
        if isUnconfirmed { session.link.hub.metrics.discardedUnconfirmed += UInt64(count) }
    }

    func onPublished(_ count: Int, _ result: PublishResult) {
        gateway.count(count, with: result)
        if result == .refused { onDiscarded(count) }
        guard let before = confirmed, state != .closed else { return }
        let last = before + UInt64(count)
        confirmed = last
        openPublishes = max(openPublishes - count, 0)
        if result == .accepted { return send(.ack(tag: last, multiple: count > 1)) }
        for tag in before + 1...last { send(.nack(tag: tag, multiple: false, requeue: false)) }
    }

    func onUnrouted(_ publish: (message: RoutableMessage, options: PublishOptions)) {
        let isReturned = publish.options.contains(.mandatory) && state != .closed
        gateway.countUnrouted(isReturned: isReturned)
        guard isReturned else { return }
        let code = ReplyCode.noRoute
        let message = publish.message.message
        let text = ByteString(code.name)
        send(.returned(code: code.rawValue, text: text, exchange: message.exchange, key: message.routingKey))
        session.output.content(properties: message.properties, body: message.body, channel: number)
    }

    func onFailed(_ refusal: QueueRefusal, inCommit: Bool) {
        if state == .open { fail(AMQPError(refusal), method: inCommit ? AMQPMethod.txCommit.id : Self.publishID) }
    }
}
