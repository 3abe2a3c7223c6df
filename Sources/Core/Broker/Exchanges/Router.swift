import HoldfastBytes
import HoldfastRecords

/// Finds the queues for a message, on the leader.
package struct Router: Sendable {
    /// Result of routing.
    package struct Targets: Sendable {
        /// Queues that bindings lead to, sorted, each only once.
        package var queues: [QueueID] = []
        /// Owners of the exchanges whose alternate exchange is the default exchange, and that have passed the message
        /// to it. If there are any, the caller must also route to the queues that the routing keys name.
        package var ownersUsingDefault: [ByteString] = []
        /// Delayed exchanges that route the message after `delay` milliseconds.
        package var delaying: [QueueName] = []
        package var delay: Int64 = 0
        /// Cost of the routing. A step is about a tenth of a microsecond.
        package var steps = 0
        /// Whether routing was stopped because it needed too many steps. The lists are then incomplete.
        package var isOverBudget = false
        /// Whether the message has reached an exchange that may still lack bindings. The lists are then incomplete.
        package var isInImport = false
    }

    /// Maximum number of routing keys in `topicMatches`, the cache for topic exchanges.
    private static let maximumKeys = 10_000
    /// Maximum number of destinations in `topicMatches` and `hashedBindings` together.
    private static let maximumDestinations = 250_000

    private struct CacheKey: Hashable {
        let exchange: QueueName
        let key: ByteString
    }

    /// Queues that a command in the log is about to delete. They get no messages any more.
    package var deleting: Set<QueueID> = []
    private let maximumSteps: Int
    private var topicMatches: [CacheKey: [Binding.Destination]] = [:]
    private var hashedBindings: [BindingIndex.Endpoint: HashedBindings] = [:]
    private var cachedDestinations = 0
    /// Value of `RoutingTable.changedAt` when the caches were filled. A new value clears them.
    private var changedAt: UInt64 = 0

    /// Creates a router that spends at most `maximumSteps` on one message.
    package init(maximumSteps: Int) { self.maximumSteps = maximumSteps }

    private mutating func clearCache() {
        topicMatches = [:]
        hashedBindings = [:]
        cachedDestinations = 0
    }

    /// Follows bindings and alternate exchanges from `first`. Each exchange is visited once, so a cycle does no harm.
    /// `alternate` finds the alternate exchange of an exchange without that argument, and adds its cost to `steps`.
    /// `isImporting` is asked about each exchange after `first`.
    package mutating func route(
        from first: ExchangeDeclaration, keys: [ByteString], headers: @autoclosure () -> FieldTable?,
        properties: @autoclosure () -> RoutingProperties = .init(), _ table: RoutingTable,
        alternate: (QueueName, _ steps: inout Int) -> ByteString? = { _, _ in nil },
        isImporting: (QueueName) -> Bool = { _ in false }
    ) -> Targets {
        if changedAt != table.changedAt {
            changedAt = table.changedAt
            clearCache()
        }
        var targets = Targets()
        var search = BindingSearch(maximumSteps: maximumSteps)
        var prepared: MessageHeaders?
        var known: RoutingProperties?
        var visited: Set<ByteString> = []
        var waiting: [ByteString] = []
        var next: ExchangeDeclaration? = first
        while let exchange = next, !search.isOverBudget {
            next = nil
            defer { while next == nil, let name = waiting.popLast() { next = table[first.name.sibling(name)] } }
            if exchange.type == .delayed || exchange.typeArguments?.hashed != nil, known == nil { known = properties() }
            if exchange.type == .delayed, let delay = known?.delay, delay > 0 {
                targets.delaying.append(exchange.name)
                targets.delay = delay
                continue
            }
            if exchange.routingType == .headers || exchange.typeArguments?.hashesHeader == true, prepared == nil {
                let headers = headers()
                prepared = MessageHeaders(headers)
                search.steps += headers?.fields.count ?? 0
            }
            search.found.removeAll(keepingCapacity: true)
            find(in: exchange, keys, prepared, known, table, &search)
            if !deleting.isEmpty { search.found.removeAll(where: isDeleting) }
            if search.found.isEmpty, let name = exchange.alternate ?? alternate(exchange.name, &search.steps) {
                search.found.append(.exchange(name))
            }
            for destination in search.found {
                switch destination {
                case .queue(let id): targets.queues.append(id)
                case .exchange(let name) where name.isEmpty: targets.ownersUsingDefault.append(exchange.owner)
                case .exchange(let name):
                    search.steps += 2 * BindingSearch.lookUpSteps
                    guard name != first.name.name, visited.insert(name).inserted else { continue }
                    waiting.append(name)
                    if isImporting(first.name.sibling(name)) { targets.isInImport = true }
                }
            }
        }
        targets.steps = search.steps
        targets.isOverBudget = search.isOverBudget
        if !search.isOverBudget { targets.queues.sortUniquely() }
        return targets
    }

    private func isDeleting(_ destination: Binding.Destination) -> Bool {
        if case .queue(let id) = destination { deleting.contains(id) } else { false }
    }

    private mutating func find(
        in exchange: ExchangeDeclaration, _ keys: [ByteString], _ headers: MessageHeaders?,
        _ properties: RoutingProperties?, _ table: RoutingTable, _ search: inout BindingSearch
    ) {
        guard let source = table.bindings.endpointOfExchange[exchange.name] else { return }
        switch exchange.routingType {
        case .delayed: break
        case .fanout: table.bindings.findAll(from: source, &search)
        case .headers: table.bindings.find(headers: headers ?? .init(nil), from: source, &search)
        case .direct: for key in keys { table.bindings.find(key: key, from: source, &search) }
        case .consistentHash:
            var value = keys.first.map(FieldValue.text)
            if let arguments = exchange.typeArguments, let name = arguments.hashed {
                value = arguments.hashesHeader ? headers?.valueOfName[name] : properties?.hashable[name]
            }
            hashed(from: source, table, &search).find(hashOf: value ?? .void, &search)
        case .modulusHash: hashed(from: source, table, &search).find(modulusOf: keys, &search)
        case .topic:
            for key in keys where !search.isOverBudget {
                find(CacheKey(exchange: exchange.name, key: key), from: source, table, &search)
            }
        }
    }

    private mutating func hashed(
        from source: BindingIndex.Endpoint, _ table: RoutingTable, _ search: inout BindingSearch
    ) -> HashedBindings {
        if let known = hashedBindings[source] { return known.without(deleting, &search) }
        let bindings = HashedBindings(table.bindings, from: source, &search)
        if search.isOverBudget { return bindings }
        if hashedBindings.count >= Self.maximumKeys || cachedDestinations > Self.maximumDestinations { clearCache() }
        hashedBindings[source] = bindings
        cachedDestinations += bindings.count
        return bindings.without(deleting, &search)
    }

    private mutating func find(
        _ cacheKey: CacheKey, from source: BindingIndex.Endpoint, _ table: RoutingTable, _ search: inout BindingSearch
    ) {
        if let known = topicMatches[cacheKey] {
            search.steps += 2 + known.count
            search.found += known
            return
        }
        let before = search.found.count
        search.steps += BindingSearch.lookUpSteps
        table.bindings.find(topic: cacheKey.key, from: source, &search)
        if search.isOverBudget { return }
        if topicMatches.count >= Self.maximumKeys || cachedDestinations > Self.maximumDestinations { clearCache() }
        topicMatches[cacheKey] = Array(search.found[before...])
        cachedDestinations += search.found.count - before
    }
}

extension [QueueID] {
    /// Sorts the queues, and removes repetitions.
    package mutating func sortUniquely() {
        guard count > 1, !isAscending(<) else { return }
        sort()
        self = indices.compactMap { $0 > 0 && self[$0 - 1] == self[$0] ? nil : self[$0] }
    }
}
