import HoldfastBytes
import HoldfastKafkaWire

/// Clients that a rate quota applies to (KIP-55): all clients of a user, all with a certain client id, or only those of
/// a user that have a certain client id. A client without a login or a certificate counts as the user `ANONYMOUS`.
public struct RateQuotaOwner: Hashable, Sendable {
    /// A user name or a client id, or the default for all others.
    public struct Name: Hashable, Sendable {
        /// The name; nil for `anyOther`.
        public let text: String?

        /// Exactly this user or client id.
        public static func named(_ text: String) -> Self { Self(text: text) }
        /// Kafka's default quota: it applies to every name without a quota of its own, to each name separately.
        public static let anyOther = Self(text: nil)
    }

    /// User that the quota applies to; nil for all users.
    public let user: Name?
    /// Client id that the quota applies to; nil for all client ids.
    public let client: Name?

    /// Makes an owner. Give a user, a client id, or both.
    public init(user: Name? = nil, client: Name? = nil) {
        self.user = user
        self.client = client
    }
}

/// A limit for the clients of `owner`. It applies to each node separately.
public struct RateQuota: Equatable, Sendable {
    /// Clients that share the limit.
    public let owner: RateQuotaOwner
    /// Kafka's name for the quota: "producer_byte_rate" or "consumer_byte_rate" (bytes per second), or
    /// "request_percentage" (percentage of a node's time that requests may take).
    public let name: String
    /// The limit, in the unit that `name` implies.
    public let value: Double
}

extension RateQuotaOwner {
    init(_ parts: [KafkaQuotaEntity]) {
        let name = { (type: String) -> Name? in
            parts.first { $0.entityType == ByteString(type) }.map { Name(text: $0.entityName?.description) }
        }
        self.init(user: name("user"), client: name("client-id"))
    }

    var parts: [KafkaQuotaEntity] {
        [("user", user), ("client-id", client)].compactMap { type, name in
            name.map { KafkaQuotaEntity(entityType: ByteString(type), entityName: $0.text.map { ByteString($0) }) }
        }
    }

    /// Sort key: by user, then by client id. In both, nil comes first, then `anyOther`, then the names.
    var order: ByteString { ByteString([user, client].map(Self.order).joined(separator: "\u{0}")) }

    private static func order(_ name: Name?) -> String {
        name.map { $0.text.map { "2" + $0 } ?? "1" } ?? "0"
    }
}
