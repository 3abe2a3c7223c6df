import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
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

    init(exchange: ByteString, key: ByteString, isMandatory: Bool) {
        self.exchange = exchange
        self.key = key
        self.isMandatory = isMandatory
    }

    var heldBytes: Int { bodySize + (properties?.count ?? 0) }
}

extension Channel {
    /// Pseudo-queue for direct replies (RabbitMQ's "Direct Reply-to").
    static let replyQueue: ByteString = "amq.rabbitmq.reply-to"
    private static let publishID = AMQPMethod.publish(exchange: "", key: "").id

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
        let limit = manager.maximumMessageBytes
        guard header.bodySize <= UInt64(limit) else {
            throw AMQPError(
                .preconditionFailed, "message size \(header.bodySize) is larger than configured max size \(limit)")
        }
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
        var message = QueueMessage(exchange: head.exchange, routingKey: head.key, properties: bytes, body: body)
        var properties = try Self.decode(bytes)
        try checkPublisher(message, properties)
        if properties.replyTo == Self.replyQueue {
            guard let replyKey else { throw AMQPError(.preconditionFailed, "fast reply consumer does not exist") }
            properties.replyTo = replyKey
            message.properties = properties.encode()
            guard message.properties.count <= session.maximumPropertyBytes else {
                throw AMQPError(.preconditionFailed, "the properties do not fit into a frame with the reply address")
            }
        }
        gateway.metrics.published += 1
        gateway.metrics.publishedBytes += UInt64(body.count)
        _ = session.link.chargeProduce(body.count + bytes.count, hasResponse: false)
        if transaction != nil { return try keep(message, properties, isMandatory: head.isMandatory) }
        var isTaken = true
        if let publication = try route(message, properties, isMandatory: head.isMandatory) {
            isTaken = manager.publish(publication)
        } else {
            replyOrReturn(message, isMandatory: head.isMandatory)
        }
        if !isTaken { gateway.metrics.refused += 1 }
        if confirms?.add(isTaken: isTaken) == true { session.confirming.append(self) }
    }

    static func decode(_ properties: ByteSlice) throws(AMQPError) -> MessageProperties {
        do { return try MessageProperties(properties) } catch {
            throw AMQPError(.frameError, "cannot decode the properties of a message: \(error)")
        }
    }

    /// Checks the `user-id` property and the client's right to publish. The default exchange reaches every queue, so
    /// publishing to it requires the right to write to each target queue.
    private func checkPublisher(_ message: QueueMessage, _ properties: MessageProperties) throws(AMQPError) {
        if let claimed = properties.userID, claimed != session.parameters.user {
            throw AMQPError(
                .preconditionFailed,
                "user_id property set to '\(claimed)' but authenticated user was '\(session.parameters.user)'")
        }
        if session.link.rights.areUnlimited || Self.isReply(message) { return }
        guard message.exchange.isEmpty else { return try require(.write, .exchange, message.exchange) }
        try require(.write, .queue, message.routingKey)
        for field in properties.headers?.fields ?? [] where field.name == "CC" || field.name == "BCC" {
            // A key over 255 bytes cannot name a queue, so it needs no check.
            for key in field.value.array?.compactMap(\.text) ?? [] where key.count <= 255 {
                try require(.write, .queue, key)
            }
        }
    }

    /// Finds the queues for a message. Returns nil if no queue gets it.
    func route(
        _ message: QueueMessage, _ properties: MessageProperties, isMandatory: Bool
    ) throws(AMQPError) -> Publication? {
        if gateway.settings.isSpool { return try publication(of: message, isMandatory ? .mandatory : .publish) }
        if Self.isReply(message) { return nil }
        let routable = try AMQPProperties.prepare(message, properties, for: manager)
        do {
            let isLimited = !session.link.rights.areUnlimited || session.link.hasProduceQuota
            let publication = try manager.route(routable, host: host, by: isLimited ? self : nil)
            if publication.queues.count > 1, session.link.hasProduceQuota {
                // The quota counts stored bytes, so charge the copies for the other queues. The first is already
                // charged.
                _ = session.link.chargeProduce(publication.byteCount - publication.size, hasResponse: false)
                session.inputState.framesUntilCheck = 0
            }
            return publication.queues.isEmpty ? nil : publication
        } catch {
            throw AMQPError(error)
        }
    }

    /// Handles a message that no queue gets: it is a direct reply, or unroutable.
    func replyOrReturn(_ message: QueueMessage, isMandatory: Bool) {
        if Self.isReply(message), let consumer = replyConsumer(message.routingKey) { return consumer.reply(message) }
        gateway.metrics.unroutable += 1
        guard isMandatory else {
            let isReply = Self.isReply(message)
            let name = named(isReply ? Self.replyQueue : message.exchange)
            return manager.countDrop(isReply ? .replyLost : .unroutable, at: name)
        }
        let code = ReplyCode.noRoute
        let text = ByteString(code.name)
        send(.returned(code: code.rawValue, text: text, exchange: message.exchange, key: message.routingKey))
        session.output.content(properties: message.properties, body: message.body, channel: number)
    }

    private static func isReply(_ message: QueueMessage) -> Bool {
        message.exchange.isEmpty && message.routingKey.hasPrefix(replyQueue)
    }

    func replyConsumer(_ key: ByteString) -> Consumer? {
        gateway.replyConsumers[key].flatMap { $0.channel.host == host ? $0 : nil }
    }

    /// Sends the confirms for all publishes since the last call, once these publishes are committed.
    func scheduleConfirms() {
        guard let replies = confirms?.takeReplies() else { return }
        whenAcknowledged { [self] isStored in
            guard isStored, state != .closed else { return }
            for reply in replies { send(reply) }
        }
    }
}

extension Channel: Publisher {
    var payer: ByteString? { session.link.hasProduceQuota ? owner : nil }

    func mayWrite(to queue: QueueName) -> Bool {
        session.link.rights.areUnlimited || session.link.rights.allow(.write, .topic, queue.topicName)
    }
}
