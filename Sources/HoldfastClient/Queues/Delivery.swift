import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords

/// The messages of a queue, inside `Queue.consume` or `Queue.take`. If several tasks loop, each message goes to one.
public struct Deliveries: AsyncSequence, AsyncIteratorProtocol, Sendable {
    /// A received message.
    public typealias Element = Delivery

    let buffer: DeliveryBuffer

    /// Returns the sequence itself, so all loops share its messages.
    public func makeAsyncIterator() -> Self { self }

    /// Waits for the next message; nil at the end.
    /// - Throws: `notFound` if the queue is deleted, or another error that has ended the subscription.
    public func next(isolation: isolated (any Actor)? = #isolation) async throws(HoldfastError) -> Delivery? {
        try await buffer.next()
    }
}

/// A received message. It stays in its queue until it is acknowledged or rejected; only the first such call counts.
public struct Delivery: Sendable {
    /// The message with its properties.
    public let message: Message
    /// Exchange and routing key with which the message was published.
    public let exchange: String, routingKey: String
    /// Whether a consumer may have got the message before.
    public let isRedelivered: Bool
    /// Number of failed deliveries before this one.
    let failures: Int
    let tag: DeliveryBuffer.Tag
    private let buffer: DeliveryBuffer

    init(_ reply: AMQPReply, _ tag: DeliveryBuffer.Tag, _ buffer: DeliveryBuffer) throws(HoldfastError) {
        self.tag = tag
        self.buffer = buffer
        switch reply.method {
        case .deliver(_, _, let redelivered, let source, let key), .getOk(_, let redelivered, let source, let key, _):
            isRedelivered = redelivered
            exchange = source.description
            routingKey = key.description
        default: fatalError("a delivery has the method \(reply.method)")
        }
        do {
            let properties = try MessageProperties(reply.properties)
            message = Message(reply.body, properties)
            // The header of a first delivery comes from the publisher, who may have copied it from another message.
            failures = isRedelivered ? max(Int(properties.headers?["x-delivery-count"]?.integer ?? 0), 0) : 0
        } catch {
            throw .malformed("the properties of a message in queue '\(buffer.queue)': \(error)")
        }
    }

    /// Body of `message`.
    public var body: Payload { message.body }
    /// Headers of `message`.
    public var headers: [Header] { message.headers }

    /// Removes the message from its queue. Throws `deliveryLost` if its connection or its scope has ended.
    ///
    /// AMQP does not confirm an ack. So the message also comes again if the connection fails just after this call.
    nonisolated(nonsending) public func ack() async throws(HoldfastError) { try settle(.ack) }

    /// Counts a failed delivery. Without `requeue`, the message goes to the dead-letter exchange, or is dropped.
    /// - Throws: `deliveryLost` if the delivery's connection or scope has ended.
    nonisolated(nonsending) public func reject(requeue: Bool) async throws(HoldfastError) {
        try settle(.reject(requeue: requeue))
    }

    /// Returns the message to its queue without counting a failed delivery.
    /// - Throws: `deliveryLost` if the delivery's connection or scope has ended.
    nonisolated(nonsending) public func release() async throws(HoldfastError) { try settle(.release) }

    private func settle(_ settlement: SubscriptionMachine.Settlement) throws(HoldfastError) {
        if buffer.settle(tag, settlement) { return }
        let problem = "the connection or the scope of the delivery has ended"
        throw HoldfastError(.deliveryLost, "\(problem); queue '\(buffer.queue)' will redeliver the message")
    }
}
