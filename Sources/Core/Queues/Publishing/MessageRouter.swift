import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Finds the queues for a message, and checks the permissions and routing limits. It does not store the message.
final class MessageRouter {
    struct Targets {
        var queues: [QueueID] = []
        /// Value for `Publication.namedQueues`.
        var named: [QueueID] = []
        /// Whether a queue was left out for lack of permissions.
        var isDenied = false
        /// Exchanges that keep the message for `delay` milliseconds.
        var delaying: [QueueName] = []
        var delay: Int64 = 0
        /// Whether the message must wait for the end of an import.
        var isInImport = false
    }

    /// Limit of `excessiveWork`, in entries of the maximum size.
    private static let entriesOfOwnWork = 8

    private let context: QueueContext
    private let registry: QueueRegistry

    init(_ context: QueueContext, _ registry: QueueRegistry) {
        self.context = context
        self.registry = registry
    }

    /// Routes a message that a client publishes.
    func route(
        _ given: RoutableMessage, host: ByteString, by publisher: (any Publisher)?, sender: Principal?,
        isMandatory: Bool
    ) throws(QueueError) -> Publication {
        guard let found = try targets(of: given, host: host, by: publisher) else {
            throw .tooCostlyToRoute(maximumQueues: context.settings.maximumQueuesPerMessage)
        }
        if found.isInImport { throw .exchangeInImport }
        var stored = history(of: given, by: publisher, host: host, for: found.queues)
        if found.queues.isEmpty, publisher != nil, !given.message.exchange.isEmpty {
            // A redrive may route the message again. Its keys must then not reach queues through the default exchange,
            // because the publisher's permissions for those are unknown.
            var history = history(of: given, by: nil, host: host)
            history.keysAreDenied = true
            stored = history.encode()
        }
        var delayed: DelayedCopies?
        if !found.delaying.isEmpty {
            delayed = try DelayedCopies(
                found.delaying, delay: found.delay, of: sender, isMandatory: isMandatory && found.queues.isEmpty,
                history(of: given, by: publisher, host: host), context)
        }
        let publication = Publication(
            given.message, given.attributes, key: given.recordKey, to: found.queues, named: found.named,
            history: stored, delayed: delayed)
        let limit = context.settings.maximumQueueEntryBytes
        if publication.byteCount > limit { throw .copiesTooLarge(bytes: publication.byteCount, limit: limit) }
        if let error = excessiveWork(for: publication) { throw error }
        return publication
    }

    private func targets(of given: RoutableMessage, host: ByteString, by publisher: (any Publisher)?)
        throws(QueueError) -> Targets?
    {
        func isAllowed(_ queue: QueueName) -> Bool { publisher?.mayWrite(to: queue) ?? true }
        let name = QueueName(host: host, name: given.message.exchange)
        if name.name.isEmpty {
            if context.broker.isImporting(exchange: name) { throw .exchangeInImport }
            // One key needs no array.
            return given.hasFurtherKeys
                ? targets(named: given.allKeys, host: host, isAllowed: isAllowed)
                : targets(named: CollectionOfOne(given.message.routingKey), host: host, isAllowed: isAllowed)
        }
        let exchange = try registry.existing(exchange: name)
        if exchange.isInternal { throw .internalExchange(name) }
        if context.broker.isImporting(exchange: name) { throw .exchangeInImport }
        return targets(
            of: exchange, keys: given.allKeys, properties: context.properties(of: given.message), host: host,
            isAllowed: isAllowed)
    }

    /// Error for a message that would make the leader read or write too much by itself; otherwise nil. Each queue
    /// measures, expires and dead-letters a shared message separately. `copies` counts those that exist already.
    func excessiveWork(for publication: Publication, copies: Int = 1) -> QueueError? {
        let limit = context.settings.maximumQueueEntryBytes * Self.entriesOfOwnWork
        guard publication.chargedBytes * copies > limit else { return nil }
        let queues = publication.queues.count {
            publication.lifetime != nil || registry.queue($0)?.readsByItself == true
        }
        let bytes = publication.size * copies * queues
        return bytes > limit ? .tooCostlyToKeep(bytes: bytes, limit: limit) : nil
    }

    /// Encodes the `MessageHistory` that is needed if the message becomes a dead letter. Returns nil if none is needed.
    private func history(
        of given: RoutableMessage, by publisher: (any Publisher)?, host: ByteString, for targets: [QueueID]
    ) -> ByteSlice? {
        let hidden = given.hiddenKeys
        guard publisher != nil || targets.count > 1 || !hidden.isEmpty else { return nil }
        let copies = targets.count { id in
            registry.queue(id).map { $0.settings.deadLetterExchange != nil || registry.hasOldPolicy($0) } ?? false
        }
        // A policy may add a dead-letter exchange later, which then needs the hidden keys.
        guard copies > 0 || !hidden.isEmpty else { return nil }
        var history = history(of: given, by: publisher, host: host)
        history.copies = UInt32(max(copies, 1))
        return history == MessageHistory() ? nil : history.encode()
    }

    private func history(of given: RoutableMessage, by publisher: (any Publisher)?, host: ByteString) -> MessageHistory
    {
        var history = MessageHistory()
        history.hiddenKeys = given.hiddenKeys
        if let publisher {
            let keys = given.allKeys
            context.charge(Steps.request * keys.count)
            history.payer = publisher.payer ?? ""
            history.keysAreDenied = !keys.allSatisfy { publisher.mayWrite(to: QueueName(host: host, name: $0)) }
        }
        return history
    }

    /// Routes a message through `exchange`, or through the default exchange if that is nil. Returns the target queues;
    /// nil if routing exceeds its limits.
    ///
    /// The default exchange can reach every queue, so it requires permission to write to the queue. `isAllowed` checks
    /// this for the sender. If the default exchange is reached as an alternate exchange, the first exchange's owner
    /// needs the permission, too.
    func targets(
        of exchange: ExchangeDeclaration?, keys: [ByteString], properties: @autoclosure () -> (any ProtocolProperties)?,
        host: ByteString, isAllowed: (QueueName) -> Bool
    ) -> Targets? {
        guard let exchange else { return targets(named: keys, host: host, isAllowed: isAllowed) }
        let policies = registry.policies
        let route = registry.router.route(
            from: exchange, keys: keys, headers: properties()?.headers, properties: properties()?.routing ?? .init(),
            context.broker.routing, alternate: policies.alternate,
            isImporting: { context.broker.isImporting(exchange: $0) })
        guard !route.isOverBudget else {
            context.charge(route.steps)
            return nil
        }
        let owners = route.ownersUsingDefault.isEmpty ? [] : Set(route.ownersUsingDefault).sorted()
        let bound = Targets(
            queues: route.queues, delaying: route.delaying, delay: route.delay, isInImport: route.isInImport)
        return targets(
            named: owners.isEmpty ? [] : keys, host: host, owners: owners, besides: bound, steps: route.steps,
            isAllowed: isAllowed)
    }

    /// Adds the queues that the default exchange finds for `keys` to those that other exchanges have found in `steps`.
    /// `owners` are those of the exchanges that have led to the default exchange. Returns nil beyond the limits.
    private func targets(
        named keys: some Collection<ByteString>, host: ByteString, owners: [ByteString] = [],
        besides bound: consuming Targets = Targets(), steps: Int = 0, isAllowed: (QueueName) -> Bool
    ) -> Targets? {
        var found = bound
        var steps = steps
        defer { context.charge(steps) }
        for key in keys {
            steps += Steps.message + Steps.request * owners.count
            if steps > context.settings.maximumRoutingSteps { return nil }
            let name = QueueName(host: host, name: key)
            guard let id = registry.queue(named: name)?.id, !isBeingDeleted(id) else { continue }
            let mayWrite = isAllowed(name) && (owners.isEmpty || owners.contains { context.mayWrite($0, to: name) })
            if mayWrite { found.queues.append(id) } else { found.isDenied = true }
            if mayWrite, !owners.isEmpty || keys.count > 1 { found.named.append(id) }
        }
        if found.named.count > 1 { found.named.sortUniquely() }
        if found.queues.count > 1, !keys.isEmpty { found.queues.sortUniquely() }
        if found.queues.count > context.settings.maximumQueuesPerMessage { return nil }
        return found
    }

    func isBeingDeleted(_ id: QueueID) -> Bool {
        !registry.router.deleting.isEmpty && registry.router.deleting.contains(id)
    }
}

extension QueueContext {
    /// Decodes a message's properties, and charges the work. Returns nil if they are invalid.
    func properties(of message: QueueMessage) -> (any ProtocolProperties)? {
        let format = environment.format
        guard case .success(let properties) = Result(catching: { try format.init(message.properties) }) else {
            return nil
        }
        charge(Steps.coding(properties.attributes, bytes: message.properties.count))
        return properties
    }
}
