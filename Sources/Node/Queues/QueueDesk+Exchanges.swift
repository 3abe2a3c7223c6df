import Broker
import Bytes
import Records

/// Declares and deletes exchanges and bindings.
extension QueueDesk {
    func existing(exchange name: QueueName) throws(QueueRefusal) -> Exchange {
        if name.name.isEmpty { throw .defaultExchange }
        guard let exchange = replica.broker.routing[name] else { throw QueueRefusal(missing: "exchange", name) }
        return exchange
    }

    /// Makes the exchange, or checks that the existing one is the same.
    package func declare(_ new: ExchangeDeclaration, _ answer: @escaping QueueAnswer<Void>) {
        let name = new.name
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            if name.name.isEmpty { throw .defaultExchange }
            try Self.requireSmall(new.arguments)
            if let fault = new.fault { throw QueueRefusal(fault, of: "exchange", name) }
            guard let old = desk.replica.broker.routing[name]?.declaration else {
                if name.name.hasPrefix("amq.") {
                    throw QueueRefusal(.forbidden, "exchange name '\(name.name)' contains reserved prefix 'amq.*'")
                }
                return desk.propose(.routing(.declare(new)), changing: name, answer)
            }
            let check = Equivalence(kind: "exchange", name: name)
            try check.require("type", new.type.name, old.type.name)
            try check.require("durable", new.isDurable, old.isDurable)
            try check.require("auto_delete", new.isAutoDelete, old.isAutoDelete)
            try check.require("internal", new.isInternal, old.isInternal)
            try check.require([ExchangeDeclaration.alternateArgument], new.arguments, old.arguments)
            answer(.success(()))
        }
    }

    /// Answers a passive declaration.
    package func inspect(exchange name: QueueName, _ answer: @escaping QueueAnswer<Void>) {
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            _ = try desk.existing(exchange: name)
            answer(.success(()))
        }
    }

    /// Deletes an exchange with all bindings from and to it. A missing exchange is no error.
    package func delete(exchange name: QueueName, ifUnused: Bool, _ answer: @escaping QueueAnswer<Void>) {
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            if name.name.isEmpty { throw .defaultExchange }
            if name.name.hasPrefix("amq.") {
                throw QueueRefusal(.forbidden, "deletion of system \(name.words("exchange")) not allowed")
            }
            guard let exchange = desk.replica.broker.routing[name] else { return answer(.success(())) }
            if ifUnused, desk.isBound(exchange) { throw QueueRefusal(.conflict, "\(name.words("exchange")) in use") }
            desk.deleteExchange(name, ifUnused: ifUnused, answer)
        }
    }

    private func isBound(_ exchange: Exchange) -> Bool {
        !exchange.bindings.all.isEmpty || !router.transientBindings(of: exchange.declaration.name).isEmpty
    }

    private func deleteExchange(_ name: QueueName, ifUnused: Bool, _ answer: @escaping QueueAnswer<Void>) {
        let sources = replica.broker.routing.autoDeleteSources(of: .exchange(name.name), near: name)
        propose(.routing(.delete(name, ifUnused: ifUnused)), changing: name) { [self] result in
            if case .success = result {
                router.unbindAll(name, to: nil)
                deleteUnbound(sources)
            }
            answer(result)
        }
    }

    /// Deletes those of `names` that are auto-delete exchanges without bindings. Each must have just lost a binding.
    func deleteUnbound(_ names: [QueueName]) {
        for name in names where !changing.contains(name) {
            guard let exchange = replica.broker.routing[name], exchange.declaration.isAutoDelete, !isBound(exchange)
            else { continue }
            deleteExchange(name, ifUnused: true) { _ in }
        }
    }

    // MARK: Bindings

    package func bind(_ request: BindingRequest, by client: QueueClient, _ answer: @escaping QueueAnswer<Void>) {
        let source = request.source
        perform(on: [source, source.sibling(request.destination)], answer) { desk throws(QueueRefusal) in
            try Self.requireSmall(request.arguments)
            let exchange = try desk.existing(exchange: source)
            let (binding, exclusive) = try desk.binding(for: request, by: client)
            if exchange.declaration.type == .headers, let fault = binding.headersFault {
                throw QueueRefusal(fault, of: "exchange", source)
            }
            if exchange.bindings.contains(binding) { return answer(.success(())) }
            guard let exclusive else { return desk.propose(.routing(.bind(source: source, binding)), answer) }
            guard desk.router.transientCount < RoutingTable.maximumBindings else {
                throw QueueRefusal(.conflict, "the limit of \(RoutingTable.maximumBindings) bindings is reached")
            }
            desk.router.bind(source, binding)
            exclusive.sources.insert(source)
            answer(.success(()))
        }
    }

    /// Removes a binding. It is no error if the binding, its exchange or its destination is missing.
    package func unbind(_ request: BindingRequest, by client: QueueClient, _ answer: @escaping QueueAnswer<Void>) {
        let source = request.source
        let unbound: QueueAnswer<Void> = { result in
            if case .failure(let refusal) = result, refusal.kind != .notFound { return answer(result) }
            answer(.success(()))
        }
        perform(on: [source, source.sibling(request.destination)], unbound) { desk throws(QueueRefusal) in
            let exchange = try desk.existing(exchange: source)
            let (binding, exclusive) = try desk.binding(for: request, by: client)
            guard exchange.bindings.contains(binding) else {
                if exclusive != nil, desk.router.unbind(source, binding) { desk.deleteUnbound([source]) }
                return answer(.success(()))
            }
            desk.propose(.routing(.unbind(source: source, binding))) { result in
                desk.deleteUnbound([source])
                answer(result)
            }
        }
    }

    /// Also returns the destination if it is an exclusive queue, whose bindings are not in the log.
    private func binding(
        for request: BindingRequest, by client: QueueClient
    ) throws(QueueRefusal) -> (Binding, exclusive: LiveQueue?) {
        let name = request.source.sibling(request.destination)
        guard request.target == .queue else {
            _ = try existing(exchange: name)
            return (Binding(key: request.key, destination: .exchange(name.name), arguments: request.arguments), nil)
        }
        let queue = try existing(queue: name, for: client)
        let binding = Binding(key: request.key, destination: .queue(queue.id), arguments: request.arguments)
        return (binding, queue.owner == nil ? nil : queue)
    }
}
