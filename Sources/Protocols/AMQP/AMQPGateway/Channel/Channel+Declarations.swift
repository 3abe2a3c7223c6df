import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords

/// Methods of the classes `exchange` and `queue`. The leader checks their permissions.
extension Channel {
    func handleDeclaration(_ method: AMQPMethod) throws(AMQPError) {
        switch method {
        case .exchangeDeclare(let name, let type, let options, let arguments):
            try declareExchange(name, type, options, arguments)
        case .exchangeDelete(let name, let ifUnused, let noWait):
            request(.deleteExchange(named(name), ifUnused: ifUnused), reply(.exchangeDeleteOk, noWait))
        case .exchangeBind(let destination, let source, let key, let noWait, let arguments):
            request(.bind(try binding(.exchange, destination, source, key, arguments)), reply(.exchangeBindOk, noWait))
        case .exchangeUnbind(let destination, let source, let key, let noWait, let arguments):
            let binding = try binding(.exchange, destination, source, key, arguments)
            request(.unbind(binding), reply(.exchangeUnbindOk, noWait))
        case .queueDeclare(let name, let options, let arguments): try declareQueue(name, options, arguments)
        case .queueBind(let queue, let exchange, let key, let noWait, let arguments):
            request(.bind(try binding(.queue, queue, exchange, key, arguments)), reply(.queueBindOk, noWait))
        case .queueUnbind(let queue, let exchange, let key, let arguments):
            request(.unbind(try binding(.queue, queue, exchange, key, arguments)), reply(.queueUnbindOk, false))
        case .queuePurge(let name, let noWait):
            let queue = named(try queueName(name))
            request(.purge(queue)) { [self] in if !noWait { send(.queuePurgeOk(messages: $0.messages)) } }
        case .queueDelete(let name, let ifUnused, let ifEmpty, let noWait):
            let queue = named(try queueName(name))
            deferredCancels = []
            request(.deleteQueue(queue, ifUnused: ifUnused, ifEmpty: ifEmpty)) { [self] response in
                if !noWait { send(.queueDeleteOk(messages: response.messages)) }
                for tag in deferredCancels.take() ?? [] { notifyCancel(tag) }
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
        if options.contains(.passive) { return request(.inspectExchange(named(name)), done) }
        let declaration = try session.rules.exchange(name, type: type, options: options, arguments: arguments)
        request(.declareExchange(declaration), done)
    }

    private func declareQueue(_ given: ByteString, _ options: QueueOptions, _ arguments: FieldTable) throws(AMQPError) {
        let isPassive = options.contains(.passive)
        let name = given.isEmpty && isPassive ? lastQueue ?? given : given
        let done = { [self] (name: ByteString, messages: UInt32, consumers: UInt32) in
            lastQueue = name
            if options.contains(.noWait) { return }
            send(.queueDeclareOk(name: name, messages: messages, consumers: consumers))
        }
        if name == Self.replyQueue { return done(name, 0, 1) }
        if name.hasPrefix(Self.replyQueue) {
            // A server tests in this way whether the client that it should answer is still there.
            return queues.request(
                .inspectQueue(named(QueueName.replyQueue(forKey: name))),
                awaitResult { result throws(AMQPError) in
                    guard case .failure(let refusal) = result, refusal.kind != .locked else { return done(name, 0, 1) }
                    throw isPassive ? AMQPError(refusal) : .reservedName(Self.replyQueue)
                })
        }
        if isPassive { return request(.inspectQueue(named(name))) { done(name, $0.messages, $0.consumers) } }
        let declaration = try session.rules.queue(name, options: options, arguments: arguments)
        if options.contains(.exclusive) { session.lastExclusiveQueue = declaration.name.name }
        request(.declareQueue(declaration, isExclusive: options.contains(.exclusive))) {
            done(declaration.name.name, $0.messages, $0.consumers)
        }
    }

    private func binding(
        _ target: BindingRequest.Target, _ given: ByteString, _ source: ByteString, _ key: ByteString,
        _ arguments: FieldTable
    ) throws(AMQPError) -> BindingRequest {
        let destination = target == .queue ? try queueName(given) : given
        return try session.rules.binding(
            from: source, to: target, named: destination, key: given.isEmpty && key.isEmpty ? destination : key,
            arguments: arguments)
    }

    // MARK: Names

    func named(_ name: ByteString) -> QueueName { QueueName(host: host, name: name) }

    func queueName(_ given: ByteString) throws(AMQPError) -> ByteString {
        guard given.isEmpty else { return given }
        guard let lastQueue else { throw AMQPError(.notFound, "no previously declared queue") }
        return lastQueue
    }
}

extension AMQPMethod {
    /// The method without CR and LF in its names.
    var withoutLineEnds: AMQPMethod {
        func clean(_ name: ByteString) -> ByteString { name.withoutLineEnds }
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
