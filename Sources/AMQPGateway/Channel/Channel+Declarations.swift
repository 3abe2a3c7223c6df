import HoldfastAMQPWire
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
            callManager(
                { manager.delete(exchange: named(name), ifUnused: ifUnused, $0) }, reply(.exchangeDeleteOk, noWait))
        case .exchangeBind(let destination, let source, let key, let noWait, let arguments):
            let request = try binding(.exchange, destination, source, key, arguments)
            callManager({ manager.bind(request, by: client, $0) }, reply(.exchangeBindOk, noWait))
        case .exchangeUnbind(let destination, let source, let key, let noWait, let arguments):
            let request = try binding(.exchange, destination, source, key, arguments)
            try requireNoDenialOfDelete(.exchange, request.destination)
            callManager({ manager.unbind(request, by: client, $0) }, reply(.exchangeUnbindOk, noWait))
        case .queueDeclare(let name, let options, let arguments): try declareQueue(name, options, arguments)
        case .queueBind(let queue, let exchange, let key, let noWait, let arguments):
            let request = try binding(.queue, queue, exchange, key, arguments)
            callManager({ manager.bind(request, by: client, $0) }, reply(.queueBindOk, noWait))
        case .queueUnbind(let queue, let exchange, let key, let arguments):
            let request = try binding(.queue, queue, exchange, key, arguments)
            try requireNoDenialOfDelete(.queue, request.destination)
            callManager({ manager.unbind(request, by: client, $0) }, reply(.queueUnbindOk, false))
        case .queuePurge(let name, let noWait):
            let queue = try queueToEmpty(name)
            callManager({ manager.purge(queue: queue, by: client, $0) }) { [self] count in
                if !noWait { send(.queuePurgeOk(messages: UInt32(clamping: count))) }
            }
        case .queueDelete(let name, let ifUnused, let ifEmpty, let noWait):
            let queue = try queueToEmpty(name)
            deferredCancels = []
            callManager({ manager.delete(queue: queue, ifUnused: ifUnused, ifEmpty: ifEmpty, by: client, $0) }) {
                [self] count in
                if !noWait { send(.queueDeleteOk(messages: UInt32(clamping: count))) }
                for tag in deferredCancels.take() ?? [] { notifyCancel(tag) }
            }
        default: throw AMQPError(.commandInvalid, "unimplemented method")
        }
    }

    private func reply(_ method: AMQPMethod, _ noWait: Bool) -> (()) -> Void {
        { [self] _ in if !noWait { send(method) } }
    }

    private func declareExchange(
        _ name: ByteString, _ type: ByteString, _ options: ExchangeOptions, _ arguments: FieldTable
    ) throws(AMQPError) {
        let done = reply(.exchangeDeclareOk, options.contains(.noWait))
        if options.contains(.passive) {
            if !name.isEmpty { try requireAnyRight(.exchange, name) }
            return callManager({ manager.inspect(exchange: named(name), $0) }, done)
        }
        guard let type = ExchangeType.allCases.first(where: { ByteString($0.name) == type }) else {
            throw AMQPError(.preconditionFailed, "unknown exchange type '\(type)'")
        }
        try require(.create, .exchange, name)
        if let alternate = arguments["alternate-exchange"]?.text {
            try require(.read, .exchange, name)
            try require(.write, .exchange, alternate)
        }
        let declaration = ExchangeDeclaration(
            name: named(name), type: type, isDurable: options.contains(.durable),
            isAutoDelete: options.contains(.autoDelete), isInternal: options.contains(.isInternal),
            arguments: arguments, owner: owner)
        callManager({ manager.declare(declaration, $0) }, done)
    }

    private func declareQueue(_ given: ByteString, _ options: QueueOptions, _ arguments: FieldTable) throws(AMQPError) {
        let isPassive = options.contains(.passive)
        let name = given.isEmpty ? isPassive ? lastQueue ?? given : gateway.newName("amq.gen-") : given
        let done = { [self] (messages: Int, consumers: Int) in
            lastQueue = name
            if options.contains(.noWait) { return }
            send(.queueDeclareOk(name: name, messages: UInt32(clamping: messages), consumers: UInt32(consumers)))
        }
        if name == Self.replyQueue || replyConsumer(name) != nil { return done(0, 1) }
        if isPassive {
            try requireAnyRight(.queue, name)
            return callManager({ manager.inspect(queue: named(name), by: client, $0) }) { done($0.ready, $0.consumers) }
        }
        if given.hasPrefix("amq.") {
            throw AMQPError(.accessRefused, "queue name '\(name)' contains reserved prefix 'amq.*'")
        }
        try require(.create, .queue, name)
        // Declaring a queue may replace an empty topic of the same name, so no rule may deny deleting that topic.
        let broker = session.gateway.hub.replica.broker
        if let topic = broker.topicNumber(named: named(name).topicName), broker.isQueue(topic: topic) == false {
            try requireNoDenialOfDelete(.queue, name)
        }
        try requireDeadLetterRights(name, arguments.withTexts)
        let declaration = QueueDeclaration(
            name: named(name), isDurable: options.contains(.durable), isAutoDelete: options.contains(.autoDelete),
            arguments: arguments, owner: owner)
        // The connection may end before its exclusive queue is created. `undo` then disconnects again to delete the
        // queue.
        callManager(
            { manager.declare(declaration, isExclusive: options.contains(.exclusive), by: client, $0) },
            undo: { [self] _ in manager.disconnect(client) }, { done($0.ready, $0.consumers) })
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
            key: given.isEmpty && key.isEmpty ? destination : key, arguments: arguments)
    }

    // MARK: Names and rights

    func named(_ name: ByteString) -> QueueName { QueueName(host: host, name: name) }

    func queueName(_ given: ByteString) throws(AMQPError) -> ByteString {
        guard given.isEmpty else { return given }
        guard let lastQueue else { throw AMQPError(.notFound, "no previously declared queue") }
        return lastQueue
    }

    /// Throws unless the client may perform `operation` on the queue or exchange. Access rules treat both as topics,
    /// and name the default exchange "amq.default".
    func require(_ operation: AclOperation, _ kind: BindingRequest.Target, _ given: ByteString) throws(AMQPError) {
        let link = session.link
        if link.rights.areUnlimited { return }
        let name = given.isEmpty ? "amq.default" : given
        guard link.rights.mustRefuse(operation, .topic, named(name).topicName) else { return }
        let resource = "\(kind == .queue ? "queue" : "exchange") '\(name)' in vhost '\(host)'"
        throw AMQPError(.accessRefused, "access to \(resource) refused for user '\(link.client.user)'")
    }

    /// Throws unless the client may create or describe the resource. The rights to read and to write imply describe.
    private func requireAnyRight(_ kind: BindingRequest.Target, _ name: ByteString) throws(AMQPError) {
        if !session.link.rights.allow(.create, .topic, named(name).topicName) { try require(.describe, kind, name) }
    }

    /// Throws unless the client may read the queue and write to its dead-letter target. Otherwise a client could write
    /// to any queue by letting its own messages expire.
    ///
    /// The queue manager adds two checks: it refuses an argument that has two values, and it rechecks the rights for
    /// each message that is dead-lettered through the default exchange.
    private func requireDeadLetterRights(_ name: ByteString, _ arguments: FieldTable) throws(AMQPError) {
        guard let exchange = arguments["x-dead-letter-exchange"]?.text else { return }
        try require(.read, .queue, name)
        if exchange.isEmpty, let key = arguments["x-dead-letter-routing-key"]?.text {
            try require(.write, .queue, key)
        } else {
            try require(.write, .exchange, exchange)
        }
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
