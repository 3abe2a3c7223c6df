import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords

/// A queue in the client's virtual host. `Holdfast.declareQueue` and `Holdfast.queue` return one.
public struct Queue: Sendable {
    /// Name of the queue in its virtual host.
    public let name: String
    let queues: QueueClients
    /// Method that declares the queue again after a reconnection.
    var declaration: AMQPMethod?

    var wireName: ByteString {
        get throws(HoldfastError) {
            if name.isEmpty { throw HoldfastError(.invalidArgument, "the queue's name is empty") }
            return try shortString(name, "the queue's name")
        }
    }

    /// Name of the queue for producers, transactions and access rules.
    public var topic: String {
        func escaped(_ text: String) -> String {
            text.utf8.reduce(into: "") { result, byte in
                switch Unicode.Scalar(byte) {
                case "a"..."z", "A"..."Z", "0"..."9", ".", "_", "-": result.unicodeScalars.append(Unicode.Scalar(byte))
                default: result += (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
                }
            }
        }
        let host = queues.runtime.engine.settings.virtualHost
        return host == "/" ? escaped(name) : "\(escaped(host))/\(escaped(name))"
    }

    // MARK: Sending

    /// Stores a message in the queue. It goes to the Kafka port by an idempotent producer, so retries add no copies.
    ///
    /// If the queue is full, the call waits for space until `ClientSettings.operationTimeout`.
    /// - Throws: `notFound` if the queue does not exist, or `timedOut`. See `HoldfastError.mayBeStored`.
    nonisolated(nonsending) public func send(_ message: Message) async throws(HoldfastError) {
        var message = message
        queues.runtime.engine.settings.interceptor?.willSend(headers: &message.headers, to: name)
        let encoded = try message.encoded(exchange: "", routingKey: wireName.description)
        var headers = message.headers
        if message.hasProperties {
            let envelope = RecordHeader(name: QueueMessage.envelopeHeader, value: encoded.envelope)
            headers = ([envelope] + PlainHeaders(of: encoded, key: nil).all).map {
                Header($0.name.description, $0.value.map { Payload(sharing: $0) })
            }
        }
        try await queues.producers.send(ProducerRecord(topic: topic, value: message.body, headers: headers))
    }

    /// Stores a body with headers in the queue.
    /// - Throws: the same errors as sending a `Message`.
    nonisolated(nonsending) public func send(
        _ body: some PayloadConvertible, headers: [Header] = []
    ) async throws(HoldfastError) {
        try await send(Message(body, headers: headers))
    }

    // MARK: Receiving

    /// Subscribes, and runs `body`. Its loop goes on over reconnections, and ends normally at a shutdown.
    ///
    /// When `body` ends, all unsettled messages return to the queue. Those that it has seen count as failed deliveries,
    /// unless the task is cancelled or the client shuts down. After a crash, the prefetched ones count, too.
    /// - Parameter prefetch: maximum number of unsettled messages, from 1 to 65,535. It bounds the client's memory.
    /// - Throws: the error of `body`, `notFound` if the queue does not exist, or `invalidArgument` for a wrong
    ///   `prefetch`.
    nonisolated(nonsending) public func consume<Value>(
        prefetch: Int = 20, _ body: nonisolated(nonsending) (Deliveries) async throws -> Value
    ) async throws -> Value {
        guard let count = UInt16(exactly: prefetch), count > 0 else {
            throw HoldfastError(.invalidArgument, "prefetch is \(prefetch); it must be from 1 to 65535")
        }
        return try await receive(prefetch: count, body).value
    }

    /// Like `consume`, but takes a message only when the loop asks for it. The loop ends when no message is ready.
    ///
    /// If the call returns, all acks are committed. If a connection has failed, so that an ack may be lost, it throws
    /// `deliveryLost`.
    nonisolated(nonsending) public func take<Value>(
        _ body: nonisolated(nonsending) (Deliveries) async throws -> Value
    ) async throws -> Value {
        let (value, isCommitted) = try await receive(prefetch: nil, body)
        if isCommitted { return value }
        throw HoldfastError(.deliveryLost, "a connection was closed; queue '\(name)' may deliver some messages again")
    }

    nonisolated(nonsending) func receive<Value>(
        prefetch: UInt16?, startsWithOne: Bool = false,
        _ body: nonisolated(nonsending) (Deliveries) async throws -> Value
    ) async throws -> (value: Value, isCommitted: Bool) {
        defer { extendLifetime(queues) }
        let machine = try SubscriptionMachine(
            queues.amqp, queue: wireName, declaration: declaration, prefetch: prefetch, startsWithOne: startsWithOne)
        let buffer = DeliveryBuffer(queues.runtime, machine)
        do {
            try await queues.runtime.call { buffer.open($0) }
            let value = try await body(Deliveries(buffer: buffer))
            return (value, await buffer.close(releasing: queues.runtime.isInterrupted))
        } catch {
            let isUnfinished = buffer.hasHeld
            let isCommitted = await buffer.close(releasing: queues.runtime.isInterrupted)
            if isUnfinished, let value: Value = queues.runtime.normalEnd(after: error) { return (value, isCommitted) }
            throw error
        }
    }

    // MARK: Administration

    /// Numbers of the ready messages and of the consumers.
    /// - Throws: `notFound` if the queue does not exist.
    public func counts() async throws(HoldfastError) -> (messages: Int, consumers: Int) {
        let reply = try await queues.call("finding queue '\(name)'", .queueDeclare(name: wireName, options: .passive))
        guard case .queueDeclareOk(_, let messages, let consumers) = reply else { throw .malformed("no counts") }
        return (Int(messages), Int(consumers))
    }

    /// Routes the matching messages of `exchange` to this queue.
    /// - Throws: `notFound` if the queue or the exchange does not exist.
    public func bind(
        to exchange: String, routingKey: String = "", arguments: [String: Argument] = [:]
    ) async throws(HoldfastError) {
        try await queues.call(
            "binding queue '\(name)'",
            .queueBind(
                queue: wireName, exchange: shortString(exchange, "the exchange's name"),
                key: shortString(routingKey, "the routing key"), arguments: FieldTable(arguments: arguments)))
    }

    /// Removes the binding with this key and these arguments. A missing binding is not an error.
    /// - Throws: `notAuthorized` unless the user may change the binding.
    public func unbind(
        from exchange: String, routingKey: String = "", arguments: [String: Argument] = [:]
    ) async throws(HoldfastError) {
        try await queues.call(
            "unbinding queue '\(name)'",
            .queueUnbind(
                queue: wireName, exchange: shortString(exchange, "the exchange's name"),
                key: shortString(routingKey, "the routing key"), arguments: FieldTable(arguments: arguments)))
    }

    /// Deletes the queue with its messages. The loops of its consumers throw `notFound`.
    /// - Throws: `refused` if `onlyIfEmpty` is true and the queue has messages.
    public func delete(onlyIfEmpty: Bool = false) async throws(HoldfastError) {
        let method = AMQPMethod.queueDelete(name: try wireName, ifUnused: false, ifEmpty: onlyIfEmpty)
        try await queues.call("deleting queue '\(name)'", method)
    }
}
