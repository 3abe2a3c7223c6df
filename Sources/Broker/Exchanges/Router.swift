import Bytes
import Records

/// Finds the queues for a message, on the leader. It also has the bindings of exclusive queues, which are not in the
/// log.
package struct Router: Sendable {
    /// Result of routing.
    package struct Targets: Sendable {
        /// Queues that bindings lead to, sorted, each only once.
        package var queues: [QueueID] = []
        /// Whether the message has reached the default exchange. Its routing keys then name queues.
        package var usesDefault = false
        /// Whether routing was given up, because it needs more than `maximumSteps`. The other fields are then wrong.
        package var isGivenUp: Bool { steps > Router.maximumSteps }
        fileprivate var steps = 0
    }

    /// Most bindings and keys that are looked at for one message. One routing key never needs so many.
    package static let maximumSteps = 4 * RoutingTable.maximumBindings + RoutingTable.maximumExchanges
    /// Most routing keys for which the result of a topic exchange is remembered, and most destinations in all of them.
    private static let maximumKeys = 10_000
    private static let maximumDestinations = 1_000_000

    private struct Question: Hashable {
        let exchange: QueueName
        let key: ByteString
    }

    private var transient: [QueueName: BindingList] = [:]
    package private(set) var transientCount = 0
    private var topicMatches: [Question: [Binding.Destination]] = [:]
    private var rememberedDestinations = 0
    /// Value of `RoutingTable.changedAt` for which `topicMatches` is right.
    private var changedAt: UInt64 = 0

    package init() {}

    /// Bindings from `exchange` to exclusive queues.
    package func transientBindings(of exchange: QueueName) -> [Binding] { transient[exchange]?.all ?? [] }

    package mutating func bind(_ source: QueueName, _ binding: Binding) {
        change(source) { $0.insert(binding) }
    }

    /// Returns false if there is no such binding.
    package mutating func unbind(_ source: QueueName, _ binding: Binding) -> Bool {
        let before = transientCount
        change(source) { $0.remove(binding) }
        return transientCount < before
    }

    /// Removes the bindings from `source` to some exclusive queues, or to all of them if `queues` is nil.
    package mutating func unbindAll(_ source: QueueName, to queues: Set<QueueID>?) {
        change(source) { list in
            if let queues { list.removeAll(toQueues: queues) } else { list = BindingList() }
        }
    }

    private mutating func change(_ source: QueueName, _ body: (inout BindingList) -> Void) {
        var list = transient.removeValue(forKey: source) ?? BindingList()
        transientCount -= list.all.count
        body(&list)
        transientCount += list.all.count
        if !list.all.isEmpty { transient[source] = list }
        forgetMatches()
    }

    private mutating func forgetMatches() {
        topicMatches = [:]
        rememberedDestinations = 0
    }

    /// Follows bindings and alternate exchanges from `first`. Each exchange is visited once, so cycles end.
    package mutating func route(
        from first: Exchange, keys: [ByteString], headers: FieldTable?, _ table: RoutingTable
    ) -> Targets {
        if changedAt != table.changedAt {
            changedAt = table.changedAt
            forgetMatches()
        }
        let origin = first.declaration.name
        var targets = Targets()
        var visited: Set<ByteString> = []
        var waiting: [ByteString] = []
        var next: Exchange? = first
        while let exchange = next, !targets.isGivenUp {
            var found = destinations(of: exchange, keys, headers, steps: &targets.steps)
            if found.isEmpty, let alternate = exchange.declaration.alternate { found = [.exchange(alternate)] }
            for destination in found {
                switch destination {
                case .queue(let id): targets.queues.append(id)
                case .exchange(let name) where name.isEmpty: targets.usesDefault = true
                case .exchange(let name): if name != origin.name, visited.insert(name).inserted { waiting.append(name) }
                }
            }
            next = nil
            while next == nil, let name = waiting.popLast() { next = table[origin.sibling(name)] }
        }
        targets.queues.sortUniquely()
        return targets
    }

    private mutating func destinations(
        of exchange: Exchange, _ keys: [ByteString], _ headers: FieldTable?, steps: inout Int
    ) -> [Binding.Destination] {
        let name = exchange.declaration.name
        let exclusive = transient.isEmpty ? BindingList() : transient[name] ?? BindingList()
        func choose(_ rule: (Binding) -> Bool) -> [Binding.Destination] {
            steps += exchange.bindings.all.count + exclusive.all.count
            var chosen: [Binding.Destination] = []
            for binding in exchange.bindings.all where rule(binding) { chosen.append(binding.destination) }
            for binding in exclusive.all where rule(binding) { chosen.append(binding.destination) }
            return chosen
        }
        var found: [Binding.Destination] = []
        switch exchange.declaration.type {
        case .fanout: return choose { _ in true }
        case .headers: return choose { $0.matches(headers) }
        case .direct:
            for key in keys where steps + found.count <= Self.maximumSteps {
                for binding in exchange.bindings.with(key: key) { found.append(binding.destination) }
                for binding in exclusive.with(key: key) { found.append(binding.destination) }
            }
        case .topic:
            for key in keys where steps + found.count <= Self.maximumSteps {
                found += remembered(Question(exchange: name, key: key)) { choose { $0.matches(topic: key) } }
            }
        }
        steps += keys.count + found.count
        return found
    }

    private mutating func remembered(
        _ question: Question, _ find: () -> [Binding.Destination]
    ) -> [Binding.Destination] {
        if let known = topicMatches[question] { return known }
        if topicMatches.count >= Self.maximumKeys || rememberedDestinations > Self.maximumDestinations {
            forgetMatches()
        }
        let found = find()
        topicMatches[question] = found
        rememberedDestinations += found.count
        return found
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
