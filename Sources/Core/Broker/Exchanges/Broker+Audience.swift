import HoldfastBytes

/// The queues that an exchange can reach with any routing key.
package enum Audience: Sendable {
    case none
    /// All of the queues are temporary.
    case temporary
    /// At least one queue outlasts its clients, or there are too many bindings to tell.
    case lasting
}

extension Broker {
    /// Maximum number of bindings that `audience` visits.
    private static let maximumAudienceBindings = 1_000

    /// Follows the bindings and the argument `alternate-exchange` of an exchange. Also returns the number of bindings
    /// that were visited. The default exchange counts as lasting.
    package func audience(of exchange: QueueName) -> (audience: Audience, steps: Int) {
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
