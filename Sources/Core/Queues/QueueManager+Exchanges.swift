import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Requests that declare and delete exchanges and bindings.
extension QueueManager {
    /// Creates the exchange, or checks that the existing exchange has an equivalent declaration.
    package func declare(
        _ new: ExchangeDeclaration, by client: QueueClient = 0, permit: RequestPermit? = nil,
        _ reply: @escaping QueueReply<Void>
    ) {
        let name = new.name
        log.perform(on: [name], for: client, permit: permit, reply) { [self] () throws(QueueError) in
            if name.name.isEmpty { throw .defaultExchange }
            try requireVirtualHost(name.host)
            var new = new
            new.arguments = try validated(new.arguments, of: .exchange(name))
            let existing = context.broker.routing[name]
            if existing != nil { new.arguments = new.arguments.withTexts }
            if let error = new.invalidArgument { throw .invalidArgument(.exchange(name), error) }
            guard let old = existing else {
                if name.name.hasPrefix(ExchangeDeclaration.reservedPrefix) { throw .reservedName(name) }
                try requireMemory(new.memoryBytes, for: new.owner)
                return log.propose(.routing(.declare(new)), changing: name, reply)
            }
            try Self.require(new, isEquivalentTo: old)
            if old.isAutoDelete { lifecycle.redeclaredExchanges[name] = context.now }
            guard old.isAutoDelete, !context.broker.routing.redeclared.contains(name) else {
                return reply(.success(()))
            }
            // The next leader must know of the declaration, too.
            log.propose(.routing(.declare(old)), reply)
        }
    }

    static func require(_ new: ExchangeDeclaration, isEquivalentTo old: ExchangeDeclaration) throws(QueueError) {
        let check = EquivalenceCheck(resource: .exchange(new.name))
        try check.require("type", received: new.type.name, current: old.type.name)
        try check.require("durable", received: new.isDurable, current: old.isDurable)
        try check.require("auto_delete", received: new.isAutoDelete, current: old.isAutoDelete)
        try check.require("internal", received: new.isInternal, current: old.isInternal)
        try check.require([ExchangeDeclaration.alternateArgument], received: new.arguments, current: old.arguments)
    }

    /// Checks that an exchange exists (a passive declaration).
    package func inspect(
        exchange name: QueueName, by client: QueueClient = 0, permit: RequestPermit? = nil,
        _ reply: @escaping QueueReply<Void>
    ) {
        log.perform(on: [name], for: client, permit: permit, reply) { [self] () throws(QueueError) in
            _ = try registry.existing(exchange: name)
            reply(.success(()))
        }
    }

    /// Deletes an exchange with all bindings from and to it. A missing exchange is no error.
    package func delete(
        exchange name: QueueName, ifUnused: Bool, permit: RequestPermit? = nil, _ last: @escaping QueueReply<Void>
    ) {
        let (cascades, reply) = cascade(before: last)
        log.perform(on: [name], permit: permit, reply) { [self] () throws(QueueError) in
            if name.name.isEmpty { throw .defaultExchange }
            if name.name.hasPrefix(ExchangeDeclaration.reservedPrefix) { throw .standardExchange(name) }
            guard context.broker.routing[name] != nil else { return reply(.success(())) }
            if ifUnused, lifecycle.hasBindings(name) { throw .inUse(.exchange(name)) }
            lifecycle.delete(exchange: name, ifUnused: ifUnused, for: cascades, reply)
        }
    }

    func requireMemory(_ bytes: Int, for user: ByteString, besides planned: Tally<Principal> = Tally())
        throws(QueueError)
    {
        let owner = Principal(declaredBy: user)
        guard context.quotas.refusal(bytes, of: .routing, for: owner, besides: planned) != nil else { return }
        throw .outOfMemory(.routing, user: user)
    }

    // MARK: Bindings

    package func bind(
        _ request: BindingRequest, by client: QueueClient, permit: RequestPermit? = nil,
        _ reply: @escaping QueueReply<Void>
    ) {
        let source = request.source
        log.perform(on: [source, source.sibling(request.destination)], for: client, permit: permit, reply) {
            [self] () throws(QueueError) in
            try requireVirtualHost(source.host)
            let exchange = try registry.existing(exchange: source)
            let binding = try makeBinding(for: request, by: client)
            if let error = exchange.invalidArgument(of: binding) { throw .invalidArgument(.exchange(source), error) }
            if context.broker.routing.bindings.contains(binding, from: source) { return reply(.success(())) }
            let payer = context.broker.payer(for: binding, from: source) ?? ""
            try requireMemory(binding.memoryBytes, for: payer)
            lifecycle.redeclaredExchanges[source] = nil
            log.propose(.routing(.bind(source: source, binding)), reply)
        }
    }

    /// Removes a binding. It is no error if the binding, its exchange or its destination is missing.
    package func unbind(
        _ request: BindingRequest, by client: QueueClient, permit: RequestPermit? = nil,
        _ last: @escaping QueueReply<Void>
    ) {
        let (cascades, reply) = cascade(before: last)
        let source = request.source
        let unbound: QueueReply<Void> = { result in
            if case .failure(let error) = result, error.kind != .notFound { return reply(result) }
            reply(.success(()))
        }
        log.perform(on: [source, source.sibling(request.destination)], for: client, permit: permit, unbound) {
            [self] () throws(QueueError) in
            let sources = try registry.existing(exchange: source).isAutoDelete ? [source] : []
            let binding = try makeBinding(for: request, by: client)
            guard context.broker.routing.bindings.contains(binding, from: source) else { return reply(.success(())) }
            log.propose(.routing(.unbind(source: source, binding))) { [self] result in
                if isOpen { lifecycle.onUnbound(sources, for: cascades) }
                reply(result)
            }
        }
    }

    /// Validates a request, and returns its binding.
    private func makeBinding(for request: BindingRequest, by client: QueueClient) throws(QueueError) -> Binding {
        let name = request.source.sibling(request.destination)
        let arguments = try validated(request.arguments, of: .exchange(request.source))
        guard request.target == .queue else {
            _ = try registry.existing(exchange: name)
            return Binding(key: request.key, destination: .exchange(name.name), arguments: arguments)
        }
        let queue = try registry.existing(queue: name, for: client)
        return Binding(key: request.key, destination: .queue(queue.id), arguments: arguments)
    }
}
