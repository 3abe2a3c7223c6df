import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Counts the bytes and the request time that each client uses. Quotas are per node, as in Kafka (KIP-13, KIP-124).
package final class RateQuotas {
    /// Number of buckets above which idle ones are removed. Clients that keep changing their ids would fill the memory.
    private static let maximumBuckets = 10_000

    /// Clients that share one rate quota. `user` or `client` is nil if the quota does not depend on it.
    private struct Owner: Hashable {
        let kind: RateQuotaKind
        let user: ByteString?
        let client: ByteString?
    }

    private let node: Node
    private var buckets: [Owner: RateQuotaBucket] = [:]
    /// Log index of the last quota change when `buckets` was filled. After a newer change, `buckets` is emptied.
    private var changedAt: UInt64 = 0

    init(_ node: Node) { self.node = node }

    /// The bucket that limits a client; nil if no quota applies. Only the most specific quota counts (KIP-55).
    package func bucket(_ kind: RateQuotaKind, user name: ByteString, client: ByteString) -> RateQuotaBucket? {
        let table = node.replica.broker.rateQuotas
        if changedAt != table.changedAt {
            buckets = [:]
            changedAt = table.changedAt
        }
        let user = RateQuotaEntity.Name.named(name)
        let own = RateQuotaEntity.Name.named(client)
        let order: [RateQuotaEntity] = [
            .init(user: user, client: own), .init(user: user, client: .standard), .init(user: user, client: nil),
            .init(user: .standard, client: own), .init(user: .standard, client: .standard),
            .init(user: .standard, client: nil), .init(user: nil, client: own), .init(user: nil, client: .standard),
        ]
        for entity in order {
            guard let bits = table.bits(kind, of: entity) else { continue }
            let owner = Owner(
                kind: kind, user: entity.user == nil ? nil : name, client: entity.client == nil ? nil : client)
            if let known = buckets[owner] { return known }
            let made = RateQuotaBucket(perSecond: Self.rate(kind, Double(bitPattern: bits)))
            buckets[owner] = made
            return made
        }
        return nil
    }

    /// Charges the `bytes` of messages to a user without a connection or a client id. Returns the milliseconds that the
    /// user should wait.
    @discardableResult package func charge(_ kind: RateQuotaKind, bytes: Int, to user: ByteString) -> Int {
        guard node.replica.broker.rateQuotas.changedAt > 0 else { return 0 }
        return Int(bucket(kind, user: user, client: "")?.charge(Double(bytes), now: node.clock.now) ?? 0)
    }

    package func isUsedUp(_ kind: RateQuotaKind, of user: ByteString) -> Bool { charge(kind, bytes: 0, to: user) > 0 }

    /// Converts the value of a quota to an amount per second: bytes, or nanoseconds of the event loop's time.
    private static func rate(_ kind: RateQuotaKind, _ value: Double) -> Double {
        kind == .requestPercentage ? value * (Duration.seconds(1) / 100).fractional(.nanoseconds) : value
    }

    package func removeIdle(now: Instant) {
        guard buckets.count > Self.maximumBuckets else { return }
        buckets = buckets.filter { !$0.value.isIdle(at: now) }
    }
}
