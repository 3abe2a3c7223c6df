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
    /// Queue of a consumer, or the first destination of a producer; nil if it is unknown.
    package let target: Target?
    /// Reason for the first refusal; nil for the other kinds.
    package let reason: ByteString?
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
    package static let lifetime = Duration.minutes(10)
    private static let maximumCount = 256

    /// Entries, oldest first.
    private var entries: [(client: RiskyClient, closedAt: Instant)] = []

    package func clients(now: Instant) -> [RiskyClient] {
        entries.filter { now - $0.closedAt < Self.lifetime }.map(\.client)
    }

    /// Adds a client. In a full list it replaces an entry of its own user and host, so that it cannot hide others.
    mutating func add(_ client: RiskyClient, now: Instant) {
        entries.removeAll { $0.client == client || now - $0.closedAt >= Self.lifetime }
        if entries.count == Self.maximumCount {
            entries.remove(
                at: entries.firstIndex { $0.client.user == client.user && $0.client.host == client.host } ?? 0)
        }
        entries.append((client, now))
    }
}

extension ClientLink {
    private static var maximumRisks: Int { 16 }
    private static var maximumReasonBytes: Int { 400 }

    package var riskyClients: [RiskyClient] {
        summary.risks.map { RiskyClient(risk: $0, name: summary.name ?? "", user: client.user, host: client.host) }
    }

    /// Records a risk. Only a producer's first destination is kept, so that its later messages cost almost nothing.
    package func note(
        _ kind: ClientRisk.Kind, at target: @autoclosure () -> ClientRisk.Target? = nil, reason: String? = nil
    ) {
        let isKnown = summary.risks.contains { $0.kind == kind }
        if mustLogIn || isKnown && (kind != .autoAck || summary.risks.count >= Self.maximumRisks) { return }
        let risk = ClientRisk(
            kind: kind, target: target(), reason: reason.map { ByteString($0).clipped(to: Self.maximumReasonBytes) })
        if !summary.risks.contains(risk) { summary.risks.append(risk) }
    }
}
