import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

/// Methods of the classes `exchange` and `queue`. AMQPConnections.md lists the rights that they need.
extension Channel {
    func handleDeclaration(_ method: AMQPMethod) throws(AMQPError) {
        switch method {
        case .exchangeDeclare(let name, let type, let options, let arguments):
            try declareExchange(name, type, options, arguments)
        case .exchangeDelete(let name, let ifUnused, let noWait):
            try require(.delete, .exchange, name)
            request(.deleteExchange(named(name), ifUnused: ifUnused), reply(.exchangeDeleteOk, noWait))
        case .exchangeBind(let destination, let source, let key, let noWait, let arguments):
            request(.bind(try binding(.exchange, destination, source, key, arguments)), reply(.exchangeBindOk, noWait))
        case .exchangeUnbind(let destination, let source, let key, let noWait, let arguments):
            let binding = try binding(.exchange, destination, source, key, arguments)
            try requireNoDenialOfDelete(.exchange, binding.destination)
            request(.unbind(binding), reply(.exchangeUnbindOk, noWait))
        case .queueDeclare(let name, let options, let arguments): try declareQueue(name, options, arguments)
        case .queueBind(let queue, let exchange, let key, let noWait, let arguments):
            request(.bind(try binding(.queue, queue, exchange, key, arguments)), reply(.queueBindOk, noWait))
        case .queueUnbind(let queue, let exchange, let key, let arguments):
            let binding = try binding(.queue, queue, exchange, key, arguments)
            authorize(.noDenialOfDelete, on: named(binding.destination)) { [self] in
                request(.unbind(binding), reply(.queueUnbindOk, false))
            }
        case .queuePurge(let name, let noWait):
            let queue = named(try queueName(name))
            authorize(.purge, on: queue) { [self] in
                request(.purge(queue)) { [self] in if !noWait { send(.queuePurgeOk(messages: $0.messages)) } }
            }
        case .queueDelete(let name, let ifUnused, let ifEmpty, let noWait):
            let queue = named(try queueName(name))
            deferredCancels = []
            authorize(.delete, on: queue) { [self] in
                request(.deleteQueue(queue, ifUnused: ifUnused, ifEmpty: ifEmpty)) { [self] response in
                    if !noWait { send(.queueDeleteOk(messages: response.messages)) }
                    for tag in deferredCancels.take() ?? [] { notifyCancel(tag) }
                }
            }
        default: throw AMQPError(.commandInvalid, "unimplemented method")
        }
    }

    private func reply(_ method: AMQPMethod, _ noWait: Bool) -> (QueueResponse) -> Void {
        { [self] _ in if !noWait { send(method) } }
    }

    private func declareExchange(
        _ name: ByteString, _ type: ByteString, _ options: ExchangeOptions, _ arguments: FieldTable
    ) throws(AMQPError) {
        let done = reply(.exchangeDeclareOk, options.contains(.noWait))
        if options.contains(.passive) {
            if !name.isEmpty { try require(.inspect, .exchange, name) }
            return request(.inspectExchange(named(name)), done)
        }
        guard let type = ExchangeType.allCases.first(where: { ByteString($0.name) == type }) else {
            throw AMQPError(.preconditionFailed, "unknown exchange type '\(type)'")
        }
        try require(.declare, .exchange, name)
        if let alternate = arguments["alternate-exchange"]?.text,
            !session.link.rights.allowRepeating(alternate: alternate, of: named(name))
        {
            try require(.read, .exchange, name)
            try require(.write, .exchange, alternate)
        }
        let declaration = ExchangeDeclaration(
            name: named(name), type: type, isDurable: options.contains(.durable),
            isAutoDelete: options.contains(.autoDelete), isInternal: options.contains(.isInternal),
            arguments: try checked(arguments, of: .exchange(named(name))), owner: owner)
        request(.declareExchange(declaration), done)
    }

    private func declareQueue(_ given: ByteString, _ options: QueueOptions, _ arguments: FieldTable) throws(AMQPError) {
        let isPassive = options.contains(.passive)
        let name = given.isEmpty ? isPassive ? lastQueue ?? given : gateway.newName("amq.gen-") : given
        let done = { [self] (messages: UInt32, consumers: UInt32) in
            lastQueue = name
            if options.contains(.noWait) { return }
            send(.queueDeclareOk(name: name, messages: messages, consumers: consumers))
        }
        if name == Self.replyQueue { return done(0, 1) }
        if name.hasPrefix(Self.replyQueue) {
            // A server tests in this way whether the client that it should answer is still there.
            return queues.request(
                .inspectQueue(named(QueueName.replyQueue(forKey: name))),
                awaitResult { result throws(AMQPError) in
                    guard case .failure(let refusal) = result, refusal.kind != .locked else { return done(0, 1) }
                    throw isPassive ? AMQPError(refusal) : .reservedName(Self.replyQueue)
                })
        }
        if isPassive {
            try require(.inspect, .queue, name)
            return request(.inspectQueue(named(name))) { done($0.messages, $0.consumers) }
        }
        if given.hasPrefix("amq.") { throw .reservedName(name) }
        try require(.declare, .queue, name)
        // Declaring a queue may replace an empty topic of the same name, so no rule may deny deleting that topic.
        let broker = session.gateway.hub.replica.broker
        if let topic = broker.topicNumber(named: named(name).topicName), broker.isQueue(topic: topic) == false {
            try requireNoDenialOfDelete(.queue, name)
        }
        // Rights and policies depend on this argument.
        if arguments["x-dlq-source"] != nil, broker.number(ofQueue: named(name)) == nil {
            throw AMQPError(.accessRefused, "only the broker creates queues with the argument 'x-dlq-source'")
        }
        try requireDeadLetterRights(name, arguments.withTexts)
        let declaration = QueueDeclaration(
            name: named(name), isDurable: options.contains(.durable), isAutoDelete: options.contains(.autoDelete),
            arguments: try checked(arguments, of: .queue(named(name))), owner: owner)
        request(.declareQueue(declaration, isExclusive: options.contains(.exclusive))) {
            done($0.messages, $0.consumers)
        }
    }

    private func binding(
        _ target: BindingRequest.Target, _ given: ByteString, _ source: ByteString, _ key: ByteString,
        _ arguments: FieldTable
    ) throws(AMQPError) -> BindingRequest {
        let destination = target == .queue ? try queueName(given) : given
        try require(.write, target, destination)
        try require(.read, .exchange, source)
        return BindingRequest(
            source: named(source), target: target, destination: destination,
            key: given.isEmpty && key.isEmpty ? destination : key,
            arguments: try checked(arguments, of: .exchange(named(source))))
    }

    /// Refuses invalid arguments on this node. Large ones would take much of the leader's memory while they wait.
    private func checked(_ arguments: FieldTable, of resource: QueueResource) throws(AMQPError) -> FieldTable {
        do { return try arguments.validated(for: resource) } catch {
            throw AMQPError(QueueRefusal(error.kind, AMQPProperties.text(for: error)))
        }
    }

    /// Adds a change to the audit trail. Applications declare their queues and exchanges at each start, so only new
    /// ones are logged. An exclusive queue is a part of its connection.
    func audit(_ request: QueueRequest) {
        let (rights, hub) = (session.link.rights, gateway.hub)
        func add(_ action: String, _ binding: BindingRequest) {
            let target = named(binding.destination).label(isExchange: binding.target == .exchange)
            rights.auditChange(action, target, "exchange=\(binding.source.name.escaped) key=\(binding.key.escaped)")
        }
        switch request {
        case .declareQueue(let queue, isExclusive: false) where hub.broker.number(ofQueue: queue.name) == nil:
            rights.auditChange("declare queue", queue.name.label())
        case .declareExchange(let exchange) where hub.broker.routing[exchange.name] == nil:
            rights.auditChange("declare exchange", exchange.name.label(isExchange: true))
        case .purge(let name): rights.auditChange("purge queue", name.label())
        case .deleteQueue(let name, _, _): rights.auditChange("delete queue", name.label())
        case .deleteExchange(let name, _): rights.auditChange("delete exchange", name.label(isExchange: true))
        case .bind(let binding): add("bind", binding)
        case .unbind(let binding): add("unbind", binding)
        default: break
        }
    }

    // MARK: Names and rights

    func named(_ name: ByteString) -> QueueName { QueueName(host: host, name: name) }

    func queueName(_ given: ByteString) throws(AMQPError) -> ByteString {
        guard given.isEmpty else { return given }
        guard let lastQueue else { throw AMQPError(.notFound, "no previously declared queue") }
        return lastQueue
    }

    /// Throws unless the client may perform `action` on the queue or exchange. Access rules treat both as topics,
    /// and name the default exchange "amq.default".
    func require(_ action: QueueAction, _ kind: BindingRequest.Target, _ given: ByteString) throws(AMQPError) {
        let link = session.link
        if link.rights.areUnlimited { return }
        let name = given.isEmpty ? "amq.default" : given
        guard link.rights.mustRefuse(action, on: named(name), isExchange: kind == .exchange) else { return }
        let resource = "\(kind == .queue ? "queue" : "exchange") '\(name)' in vhost '\(host)'"
        throw AMQPError(.accessRefused, "access to \(resource) refused for user '\(link.client.user)'")
    }

    /// Throws unless the client may read the queue and write to its dead-letter target. Otherwise a client could write
    /// to any queue by letting its own messages expire.
    ///
    /// The queue manager adds two checks: it refuses an argument that has two values, and it rechecks the rights for
    /// each message that is dead-lettered through the default exchange.
    private func requireDeadLetterRights(_ name: ByteString, _ arguments: FieldTable) throws(AMQPError) {
        guard let exchange = arguments["x-dead-letter-exchange"]?.text else { return }
        if session.link.rights.allowRepeating(deadLetterArguments: arguments, of: named(name)) { return }
        try require(.read, .queue, name)
        if exchange.isEmpty, let key = arguments["x-dead-letter-routing-key"]?.text {
            try require(.publishByName, .queue, key)
        } else {
            try require(.write, .exchange, exchange)
        }
    }
}

extension AMQPError {
    fileprivate static func reservedName(_ name: ByteString) -> AMQPError {
        AMQPError(.accessRefused, "queue name '\(name)' contains reserved prefix 'amq.*'")
    }
}

extension AMQPMethod {
    /// The method without CR and LF in its names. RabbitMQ removes them from these methods, and from no others.
    var withoutLineEnds: AMQPMethod {
        func clean(_ name: ByteString) -> ByteString { ByteString(name.bytes.filter { $0 != 10 && $0 != 13 }) }
        return switch self {
        case .exchangeDeclare(let name, let type, let options, let arguments):
            .exchangeDeclare(name: clean(name), type: type, options: options, arguments: arguments)
        case .exchangeDelete(let name, let ifUnused, let noWait):
            .exchangeDelete(name: clean(name), ifUnused: ifUnused, noWait: noWait)
        case .exchangeBind(let target, let source, let key, let noWait, let table):
            .exchangeBind(destination: clean(target), source: clean(source), key: key, noWait: noWait, arguments: table)
        case .exchangeUnbind(let target, let source, let key, let noWait, let table):
            .exchangeUnbind(
                destination: clean(target), source: clean(source), key: key, noWait: noWait, arguments: table)
        case .queueDeclare(let name, let options, let arguments):
            .queueDeclare(name: clean(name), options: options, arguments: arguments)
        case .queueDelete(let name, let ifUnused, let ifEmpty, let noWait):
            .queueDelete(name: clean(name), ifUnused: ifUnused, ifEmpty: ifEmpty, noWait: noWait)
        case .queueBind(let queue, let exchange, let key, let noWait, let arguments):
            .queueBind(queue: clean(queue), exchange: clean(exchange), key: key, noWait: noWait, arguments: arguments)
        case .queueUnbind(let queue, let exchange, let key, let arguments):
            .queueUnbind(queue: clean(queue), exchange: clean(exchange), key: key, arguments: arguments)
        default: self
        }
    }
}
