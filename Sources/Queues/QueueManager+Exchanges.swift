import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Declares and deletes exchanges and bindings.
extension QueueManager {
    func existing(exchange name: QueueName) throws(QueueError) -> ExchangeDeclaration {
        if name.name.isEmpty { throw .defaultExchange }
        guard let exchange = replica.broker.routing[name] else { throw QueueError(missing: "exchange", name) }
        return exchange
    }

    /// Makes the exchange, or checks that the existing one is the same.
    package func declare(_ new: ExchangeDeclaration, _ answer: @escaping QueueAnswer<Void>) {
        let name = new.name
        perform(on: [name], answer) { desk throws(QueueError) in
            if name.name.isEmpty { throw .defaultExchange }
            var new = new
            new.arguments = try desk.checked(new.arguments, of: "exchange", name)
            if desk.replica.broker.routing[name] != nil { new.arguments = new.arguments.withTexts }
            if let fault = new.fault { throw QueueError(fault, of: "exchange", name) }
            guard let old = desk.replica.broker.routing[name] else {
                if name.name.hasPrefix("amq.") {
                    throw QueueError(.forbidden, "exchange name '\(name.name)' contains reserved prefix 'amq.*'")
                }
                try desk.requireRoom(new.memoryBytes, in: desk.replica.broker.routing.usage, for: new.owner)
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
        perform(on: [name], answer) { desk throws(QueueError) in
            _ = try desk.existing(exchange: name)
            answer(.success(()))
        }
    }

    /// Deletes an exchange with all bindings from and to it. A missing exchange is no error.
    package func delete(exchange name: QueueName, ifUnused: Bool, _ last: @escaping QueueAnswer<Void>) {
        let (cascades, answer) = cascade(before: last)
        perform(on: [name], answer) { desk throws(QueueError) in
            if name.name.isEmpty { throw .defaultExchange }
            if name.name.hasPrefix("amq.") {
                throw QueueError(.forbidden, "deletion of system \(name.words("exchange")) not allowed")
            }
            guard desk.replica.broker.routing[name] != nil else { return answer(.success(())) }
            if ifUnused, desk.isBound(name) { throw QueueError(.conflict, "\(name.words("exchange")) in use") }
            desk.deleteExchange(name, ifUnused: ifUnused, for: cascades, answer)
        }
    }

    private func requireRoom(
        _ bytes: Int, in usage: SharedUsage<ByteString>, for user: ByteString
    ) throws(QueueError) {
        guard bytes > usage.room(for: user, limit: replica.settings.routingStateBytes) else { return }
        throw QueueError(usedUp: "exchanges and bindings", by: user)
    }

    var hasUnsweptBindings: Bool { replica.broker.routing.bindings.needsSweep || router.transient.needsSweep }

    private func isBound(_ name: QueueName) -> Bool {
        if hasUnsweptBindings { work.charge(replica.broker.routing.bindings.count + router.transient.count) }
        return replica.broker.routing.bindings.hasBindings(from: name) || router.transient.hasBindings(from: name)
    }

    private func deleteExchange(
        _ name: QueueName, ifUnused: Bool, for cascades: [Cascade], _ answer: @escaping QueueAnswer<Void>
    ) {
        cascades.begin()
        let sources = replica.broker.routing.bindings.autoDeleteSources(of: .exchange(name.name), near: name)
        propose(.routing(.delete(name, ifUnused: ifUnused)), changing: name) { [self] result in
            if case .success = result {
                router.remove(exchange: name)
                agenda.add(unbound: sources, for: cascades)
            }
            cascades.end()
            answer(result)
        }
    }

    /// Deletes an auto-delete exchange that has no bindings. It must have just lost one.
    func deleteIfUnbound(_ name: QueueName, for cascades: [Cascade]) {
        guard !changing.contains(name), replica.broker.routing[name]?.isAutoDelete == true else { return }
        if isBound(name) { return }
        ownCommands += 1
        deleteExchange(name, ifUnused: true, for: cascades) { [self] _ in ownCommands -= 1 }
    }

    // MARK: Bindings

    package func bind(_ request: BindingRequest, by client: QueueClient, _ answer: @escaping QueueAnswer<Void>) {
        let source = request.source
        perform(on: [source, source.sibling(request.destination)], answer) { desk throws(QueueError) in
            let exchange = try desk.existing(exchange: source)
            let (binding, exclusive) = try desk.binding(for: request, by: client)
            if exchange.type == .headers, let fault = binding.headersFault {
                throw QueueError(fault, of: "exchange", source)
            }
            if desk.replica.broker.routing.bindings.contains(binding, from: source)
                || desk.router.transient.contains(binding, from: source)
            {
                return answer(.success(()))
            }
            if let user = exclusive?.declaration.owner {
                try desk.requireRoom(binding.memoryBytes, in: desk.router.transient.usage, for: user)
                desk.router.bind(exchange, binding, payer: user)
                return answer(.success(()))
            }
            let payer = desk.replica.broker.payer(for: binding, from: source) ?? ""
            try desk.requireRoom(binding.memoryBytes, in: desk.replica.broker.routing.usage, for: payer)
            desk.propose(.routing(.bind(source: source, binding)), answer)
        }
    }

    /// Removes a binding. It is no error if the binding, its exchange or its destination is missing.
    package func unbind(_ request: BindingRequest, by client: QueueClient, _ last: @escaping QueueAnswer<Void>) {
        let (cascades, answer) = cascade(before: last)
        let source = request.source
        let unbound: QueueAnswer<Void> = { result in
            if case .failure(let refusal) = result, refusal.kind != .notFound { return answer(result) }
            answer(.success(()))
        }
        perform(on: [source, source.sibling(request.destination)], unbound) { desk throws(QueueError) in
            let sources = try desk.existing(exchange: source).isAutoDelete ? [source] : []
            let (binding, exclusive) = try desk.binding(for: request, by: client)
            guard desk.replica.broker.routing.bindings.contains(binding, from: source) else {
                if exclusive != nil, desk.router.unbind(source, binding) {
                    desk.agenda.add(unbound: sources, for: cascades)
                }
                return answer(.success(()))
            }
            desk.propose(.routing(.unbind(source: source, binding))) { result in
                if desk.isOpen { desk.agenda.add(unbound: sources, for: cascades) }
                answer(result)
            }
        }
    }

    /// Also returns the destination if it is an exclusive queue, whose bindings are not in the log.
    private func binding(
        for request: BindingRequest, by client: QueueClient
    ) throws(QueueError) -> (Binding, exclusive: LeaderQueue?) {
        let name = request.source.sibling(request.destination)
        let arguments = try checked(request.arguments, of: "exchange", request.source)
        guard request.target == .queue else {
            _ = try existing(exchange: name)
            return (Binding(key: request.key, destination: .exchange(name.name), arguments: arguments), nil)
        }
        let queue = try existing(queue: name, for: client)
        let binding = Binding(key: request.key, destination: .queue(queue.id), arguments: arguments)
        return (binding, queue.owner == nil ? nil : queue)
    }
}
