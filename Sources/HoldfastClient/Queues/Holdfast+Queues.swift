import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords

extension Holdfast {
    /// Returns an existing queue, without a request.
    public func queue(_ name: String) -> Queue { Queue(name: name, queues: queues) }

    /// Creates a durable quorum queue, unless it exists. Throws `refused` if it exists with other arguments.
    /// - Parameters:
    ///   - deliveryLimit: number of times that a failed message is delivered again; nil means 20, and -1 no limit.
    ///     Then the message moves to the dead-letter exchange, or else to the queue `dlq.<name>`.
    ///   - arguments: RabbitMQ's arguments, such as `x-message-ttl`.
    @discardableResult
    public func declareQueue(
        _ name: String, deliveryLimit: Int? = nil, arguments: [String: Argument] = [:]
    ) async throws(HoldfastError) -> Queue {
        var queue = queue(name)
        var table = try FieldTable(arguments: arguments)
        if table["x-queue-type"] == nil { table["x-queue-type"] = .text("quorum") }
        if let deliveryLimit { table["x-delivery-limit"] = .int64(Int64(deliveryLimit)) }
        let method = AMQPMethod.queueDeclare(name: try queue.wireName, options: .durable, arguments: table)
        try await queues.call("declaring queue '\(name)'", method)
        queue.declaration = method
        return queue
    }

    /// Creates a durable exchange, unless it exists. Throws `refused` if it exists with another type.
    public func declareExchange(
        _ name: String, type: ExchangeType, arguments: [String: Argument] = [:]
    ) async throws(HoldfastError) {
        try await queues.call(
            "declaring exchange '\(name)'",
            .exchangeDeclare(
                name: shortString(name, "the exchange's name"), type: shortString(type.name, "the exchange's type"),
                options: .durable, arguments: FieldTable(arguments: arguments)))
    }

    /// Deletes an exchange with its bindings.
    /// - Throws: `notAuthorized` unless the user may delete it.
    public func deleteExchange(_ name: String) async throws(HoldfastError) {
        let method = AMQPMethod.exchangeDelete(name: try shortString(name, "the exchange's name"), ifUnused: false)
        try await queues.call("deleting exchange '\(name)'", method)
    }

    /// Publishes a message, and waits until all its queues have stored it.
    ///
    /// The client retries the message after a failed connection, which can add a copy. A message without an id gets a
    /// random one. The exchange "" routes to the queue whose name is the routing key.
    /// - Parameter isMandatory: whether a message that reaches no queue throws `unroutable`, or is dropped.
    /// - Throws: `notFound` if the exchange does not exist, `unroutable`, or `timedOut`. See
    ///   `HoldfastError.mayBeStored`.
    nonisolated(nonsending) public func publish(
        _ message: Message, exchange: String, routingKey: String = "", isMandatory: Bool = true
    ) async throws(HoldfastError) {
        try await publish(all: [message], exchange: exchange, routingKey: routingKey, isMandatory: isMandatory)[0].get()
    }

    /// Publishes a body with headers, and waits until all its queues have stored it.
    /// - Throws: the same errors as publishing a `Message`.
    nonisolated(nonsending) public func publish(
        _ body: some PayloadConvertible, headers: [Header] = [], exchange: String, routingKey: String = "",
        isMandatory: Bool = true
    ) async throws(HoldfastError) {
        let message = Message(body, headers: headers)
        try await publish(message, exchange: exchange, routingKey: routingKey, isMandatory: isMandatory)
    }

    /// Publishes messages in order, without waiting in between. Returns the outcome of each.
    /// - Throws: `invalidArgument` if a message cannot be encoded, `cancelled` or `shutDown`. Other errors are
    ///   outcomes.
    nonisolated(nonsending) public func publish(
        all messages: [Message], exchange: String, routingKey: String = "", isMandatory: Bool = true
    ) async throws(HoldfastError) -> [Result<Void, HoldfastError>] {
        try await publish(routed: messages.map { ($0, routingKey) }, exchange: exchange, isMandatory: isMandatory)
    }

    /// Like `publish(all:)`, with a routing key for each message.
    nonisolated(nonsending) package func publish(
        routed messages: [(message: Message, routingKey: String)], exchange: String, isMandatory: Bool = true
    ) async throws(HoldfastError) -> [Result<Void, HoldfastError>] {
        if messages.isEmpty { return [] }
        let interceptor = runtime.engine.settings.interceptor
        let encoded = try messages.map { given throws(HoldfastError) in
            var message = given.message
            let routingKey = given.routingKey
            interceptor?.willSend(headers: &message.headers, to: exchange.isEmpty ? routingKey : exchange)
            message.id = message.id ?? queues.nextMessageID()
            return try message.encoded(exchange: exchange, routingKey: routingKey)
        }
        return try await runtime.call(mayBeStored: true) { [publisher = queues.publisher] call in
            var results = [Result<Void, HoldfastError>](repeating: .success(()), count: encoded.count)
            var remaining = encoded.count
            let entries = encoded.enumerated().map { index, message in
                publisher.publish(message, isMandatory: isMandatory) { result in
                    results[index] = result
                    remaining = remaining - 1
                    if remaining == 0 { call.finish(.success(results)) }
                }
            }
            call.onCancel = { for entry in entries { publisher.finish(entry, .cancelled) } }
        }
    }
}

/// Rule by which an exchange matches messages with bindings.
public struct ExchangeType: Hashable, Sendable {
    /// AMQP's name of the type.
    public let name: String

    /// A type by its name, such as "x-consistent-hash".
    public init(_ name: String) { self.name = name }

    /// AMQP's standard types. They match by an equal routing key, always, by a key pattern, and by headers.
    public static let direct = Self("direct"), fanout = Self("fanout"), topic = Self("topic"), headers = Self("headers")
}

/// The state machines that all queues of a client share. Each connects when it is first used.
final class QueueClients: Sendable {
    let runtime: ClientRuntime
    /// Connection for declarations and consumers.
    let amqp: AMQPClient
    let publisher: PublisherMachine
    let producers: QueueProducers
    private let idPrefix = String(UInt128.random(in: 0 ... .max), radix: 36)
    private let idCount = Locked(0)

    init(_ runtime: ClientRuntime) {
        self.runtime = runtime
        producers = QueueProducers(runtime)
        amqp = AMQPClient(runtime.engine)
        publisher = PublisherMachine(runtime.engine)
        runtime.post { [publisher, engine = runtime.engine] in engine.add(publisher) }
    }

    func nextMessageID() -> String { "\(idPrefix)-\(idCount.withLock { exchange(&$0, with: $0 + 1) })" }

    @discardableResult
    func call(_ operation: String, _ method: AMQPMethod) async throws(HoldfastError) -> AMQPMethod {
        try await runtime.call(mayBeStored: true) { [amqp] (call: Call<AMQPReply>) in
            let loop = amqp.call(operation, method, call.complete)
            call.onCancel = { [weak loop] in loop?.cancel() }
        }.method
    }
}
