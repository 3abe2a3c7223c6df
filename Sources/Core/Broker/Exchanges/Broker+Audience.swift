import HoldfastBytes

/// The queues that an exchange can reach with any routing key.
package enum Audience: Sendable {
    case none
    /// All of the queues are temporary.
    case temporary
    /// At least one queue outlasts its clients, or there are too many bindings to tell.
    case lasting
}

/// Remembers the audiences of exchanges until the bindings change, because publishers can ask for each message.
package struct AudienceCache {
    private static let maximumCount = 4_096

    private var audiences: [QueueName: Audience] = [:]
    /// Value of `RoutingTable.changedAt` for which `audiences` holds.
    private var changedAt: UInt64 = 0

    package init() {}

    /// Also returns the number of bindings that were visited.
    package mutating func audience(of exchange: QueueName, in broker: Broker) -> (audience: Audience, steps: Int) {
        if changedAt != broker.routing.changedAt || audiences.count >= Self.maximumCount { audiences = [:] }
        changedAt = broker.routing.changedAt
        if let known = audiences[exchange] { return (known, 0) }
        let found = broker.audience(of: exchange)
        audiences[exchange] = found.audience
        return found
    }
}

extension Broker {
    /// Maximum number of bindings that `audience` visits.
    private static let maximumAudienceBindings = 1_000

    /// Follows the bindings and the argument `alternate-exchange` of an exchange. Also returns the number of bindings
    /// that were visited. The default exchange counts as lasting.
    fileprivate func audience(of exchange: QueueName) -> (audience: Audience, steps: Int) {
        var audience = Audience.none
        var steps = 0
        var visited: Set<ByteString> = []
        var pending = [exchange.name]
        while let name = pending.popLast() {
            if name.isEmpty { return (.lasting, steps) }
            guard visited.insert(name).inserted else { continue }
            if let alternate = routing[exchange.sibling(name)]?.alternate { pending.append(alternate) }
            steps += 1
            for row in routing.bindings.scan(from: exchange.sibling(name)).prefix(Self.maximumAudienceBindings) {
                steps += 1
                switch row?.binding.destination {
                case .exchange(let next): pending.append(next)
                case .queue(let id) where queue(ofTopic: UInt32(id))?.isTemporary == false: return (.lasting, steps)
                case .queue: audience = .temporary
                case nil: break
                }
            }
            if steps > Self.maximumAudienceBindings { return (.lasting, steps) }
        }
        return (audience, steps)
    }
}
