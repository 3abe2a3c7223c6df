import HoldfastBroker
import HoldfastBytes
import HoldfastNamePatterns
import HoldfastNode
import HoldfastRecords

/// Finds the policies of queues and exchanges. The work for one name is limited, however many policies there are.
final class PolicyMatcher {
    /// Result of a search among policies.
    enum Match: Equatable {
        case none
        case found(Policy)
        /// The patterns need too many steps for this name, so no policy applies. The leader refuses new policies and
        /// queues that would cause this.
        case tooCostly

        var policy: Policy? { if case .found(let policy) = self { policy } else { nil } }
    }

    /// Policies in the order of their precedence. The pattern is nil if this build cannot compile it.
    typealias List = [(policy: Policy, pattern: SearchPattern?)]

    private static let stepsPerName = 100_000
    private static let maximumCachedExchanges = 10_000
    /// Beginning of the names of the queues for direct replies. In RabbitMQ they are no queues, and have no policy.
    private static let replyPrefix: ByteString = "amq.rabbitmq.reply-to"

    private let context: QueueContext
    private let searcher = SearchPattern.Searcher()
    private var patterns: [ByteString: SearchPattern] = [:]
    private var listOfHost: [ByteString: List] = [:]
    private var alternates: [QueueName: ByteString?] = [:]
    /// Value of `VirtualHostTable.policiesChangedAt` for which the caches hold.
    private(set) var version: UInt64
    /// Highest `min-insync-replicas` of all policies; nil if none has that key.
    private(set) var highestMinimumCopies: Int?

    init(_ context: QueueContext) {
        self.context = context
        version = context.broker.policiesChangedAt
        findHighestMinimumCopies()
    }

    func onApplied() {
        guard case let index = context.broker.policiesChangedAt, index != version else { return }
        version = index
        listOfHost = [:]
        alternates = [:]
        findHighestMinimumCopies()
    }

    private func findHighestMinimumCopies() {
        highestMinimumCopies = context.broker.virtualHosts.all.flatMap { $0.policies.compactMap(\.minimumCopies) }.max()
    }

    func compile(_ policies: [Policy]) -> List {
        if patterns.count > 2 * max(context.broker.virtualHosts.policyCount, policies.count) { patterns = [:] }
        context.charge(2 * policies.count)
        return policies.map { policy in
            let key = ByteString(policy.pattern)
            if patterns[key] == nil,
                case .success(let new) = Result(catching: { try SearchPattern(policy.pattern.description) })
            {
                context.charge(Steps.request + key.count)
                patterns[key] = new
            }
            return (policy, patterns[key])
        }
    }

    /// The current policies of a virtual host.
    func list(of host: ByteString) -> List {
        if let known = listOfHost[host] { return known }
        guard let policies = context.broker.virtualHosts[host]?.policies, !policies.isEmpty else { return [] }
        let list = compile(policies)
        listOfHost[host] = list
        return list
    }

    /// Searches for the policy of a queue of `type`; for nil, of an exchange. Adds the cost to `steps`.
    func match(_ name: QueueName, _ type: QueueType?, in list: List, steps: inout Int) -> Match {
        var budget = Self.stepsPerName
        defer { steps += (Self.stepsPerName - budget + list.count) / 2 }
        for (policy, pattern) in list where policy.covers(type) {
            guard let pattern, let isFound = searcher.search(for: pattern, in: name.name.bytes, budget: &budget) else {
                return .tooCostly
            }
            if isFound { return .found(policy) }
        }
        return .none
    }

    /// Searches for the policy of a queue. The queues that Holdfast makes for itself have none.
    func match(_ queue: QueueDeclaration, in list: List, steps: inout Int) -> Match {
        guard !list.isEmpty, !queue.name.name.hasPrefix(Self.replyPrefix), !queue.name.belongsToForwarder
        else { return .none }
        let arguments = queue.arguments
        steps += Steps.queue + Steps.decoding(bytes: queue.argumentBytes)
        if context.broker.isFallbackQueue(queue.name, arguments) { return .none }
        return match(queue.name, QueueType(arguments), in: list, steps: &steps)
    }

    /// Searches among the current policies, and charges the work to this turn of the event loop.
    func match(_ queue: QueueDeclaration) -> Match {
        var steps = 0
        defer { context.charge(steps) }
        return match(queue, in: list(of: queue.name.host), steps: &steps)
    }

    func alternate(of exchange: QueueName, steps: inout Int) -> ByteString? {
        if version == 0 { return nil }
        if let known = alternates[exchange] { return known }
        if alternates.count >= Self.maximumCachedExchanges { alternates = [:] }
        let found = match(exchange, nil, in: list(of: exchange.host), steps: &steps).policy?.alternateExchange
        alternates[exchange] = .some(found)
        return found
    }
}

/// The policy of a `LeaderQueue`, and the `PolicyMatcher.version` at which it was found.
struct AppliedPolicy {
    /// Settings from the queue's arguments and the policy.
    var settings: QueueSettings
    var match = PolicyMatcher.Match.none
    var version: UInt64 = 0
}

extension QueueDeclaration {
    func settings(under policy: Policy?) -> QueueSettings {
        QueueSettings(policy?.merged(into: arguments) ?? arguments)
    }
}
