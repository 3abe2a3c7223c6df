import HoldfastAccess
import HoldfastBroker
import HoldfastBytes

/// Behaviour of a client that can lose messages.
package struct ClientRisk: Hashable {
    package enum Kind {
        case acksZero, leaderAcks, noConfirms, oneway, autoAck, lateAcks
        case refusedVersion, refused, tooManyItems, internalTopic
    }

    package enum Target: Hashable {
        case topic(ByteString)
        case queue(QueueName)
        case exchange(QueueName)
    }

    package let kind: Kind
    /// Queue of a consumer, or destination of a producer; nil if it is unknown, or stands for many.
    package let target: Target?
    /// Reason for the first refusal; nil for the other kinds.
    package let reason: ByteString?

    /// Whether the target is a queue that is temporary or gone.
    package func targetsTemporaryQueue(in broker: Broker) -> Bool {
        guard case .queue(let name) = target else { return false }
        return broker.number(ofQueue: name).flatMap(broker.queue(ofTopic:))?.isTemporary ?? true
    }

}

extension GatewayHub {
    /// Whether the target leads only to temporary queues, which promise nothing. The answer can change: this node may
    /// not know a new queue or binding yet. So harmless risks are recorded, too, and judged when they are reported.
    package func isHarmless(_ risk: ClientRisk) -> Bool {
        guard case .exchange(let name) = risk.target else { return risk.targetsTemporaryQueue(in: broker) }
        return audiences.audience(of: name, in: broker).audience != .lasting
    }
}

/// One risk of all connections that have the same client name, user and host.
package struct RiskyClient: Hashable {
    package let risk: ClientRisk
    package let name: ByteString
    package let user: ByteString
    package let host: ByteString
}

/// Risks of recently closed connections. Many publishers connect for only one message.
package struct RecentRisks {
    package static let lifetime = RecentLosses.lifetime
    private static let maximumCount = 256

    /// Entries, oldest first.
    private var entries: [(client: RiskyClient, closedAt: Instant, wasHarmless: Bool)] = []
    private var evictedAt: Instant?

    package func clients(now: Instant) -> [RiskyClient] {
        entries.filter { now - $0.closedAt < Self.lifetime }.map(\.client)
    }

    /// Whether a risk that matters was evicted within `lifetime`.
    package func isCut(now: Instant) -> Bool { evictedAt.map { now - $0 < Self.lifetime } ?? false }

    /// Adds a client. In a full list it replaces an entry that was harmless. Without one, it replaces an entry of
    /// its own user and host, so that it cannot hide others.
    mutating func add(_ client: RiskyClient, isHarmless: Bool, now: Instant) {
        entries.removeAll { $0.client == client || now - $0.closedAt >= Self.lifetime }
        if entries.count == Self.maximumCount {
            let harmless = entries.firstIndex { $0.wasHarmless }
            if harmless == nil {
                if isHarmless { return }
                evictedAt = now
            }
            let own = entries.firstIndex { $0.client.user == client.user && $0.client.host == client.host }
            entries.remove(at: harmless ?? own ?? 0)
        }
        entries.append((client, now, isHarmless))
    }
}

extension ClientLink {
    private static var maximumRisks: Int { 16 }
    private static var maximumReasonBytes: Int { 400 }

    package var riskyClients: [RiskyClient] {
        summary.risks.map { RiskyClient(risk: $0, name: summary.name ?? "", user: client.user, host: client.host) }
    }

    /// Whether a queue exists and is exclusive. The answer only decides about a risk, and never reaches the client.
    package func isExclusive(_ queue: QueueName) -> Bool {
        hub.broker.number(ofQueue: queue).flatMap(hub.broker.queue(ofTopic:))?.session != nil
    }

    /// Records a risk, once for each target. In a full list, a risk without a target stands for all further ones.
    package func note(
        _ kind: ClientRisk.Kind, at target: @autoclosure () -> ClientRisk.Target? = nil, reason: String? = nil
    ) {
        if mustLogIn || summary.risks.contains(where: { $0.kind == kind && $0.target == nil }) { return }
        let target = target()
        if summary.risks.contains(where: { $0.kind == kind && $0.target == target }) { return }
        add(ClientRisk(kind: kind, target: target, reason: reason.map { Self.clipped($0) }))
    }

    private static func clipped(_ reason: String) -> ByteString { ByteString(reason).clipped(to: maximumReasonBytes) }

    private func add(_ risk: ClientRisk) {
        guard risk.target != nil, summary.risks.count >= Self.maximumRisks else { return summary.risks.append(risk) }
        if let harmless = summary.risks.firstIndex(where: hub.isHarmless) {
            summary.risks.remove(at: harmless)
            summary.risks.append(risk)
        } else if !hub.isHarmless(risk) {
            summary.risks.append(ClientRisk(kind: risk.kind, target: nil, reason: nil))
        }
    }
}
