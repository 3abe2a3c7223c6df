import HoldfastKafkaWire

/// Clients that a quota applies to (KIP-55): all clients of a user, all with a certain client id, or only those of a
/// user that have a certain client id. A client without a login or a certificate counts as the user `ANONYMOUS`.
public struct QuotaOwner: Hashable, Sendable {
    public enum Name: Hashable, Sendable {
        case named(String)
        /// Kafka's default quota: it applies to every name without a quota of its own, to each name separately.
        case anyOther
    }

    /// User that the quota applies to; nil for all users.
    public let user: Name?
    /// Client id that the quota applies to; nil for all client ids.
    public let client: Name?

    public init(user: Name? = nil, client: Name? = nil) {
        self.user = user
        self.client = client
    }
}

/// A limit for the clients of `owner`. It applies to each node separately.
public struct Quota: Equatable, Sendable {
    public let owner: QuotaOwner
    /// Kafka's name for the quota: "producer_byte_rate" or "consumer_byte_rate" (bytes per second), or
    /// "request_percentage" (percentage of a node's time that requests may take).
    public let name: String
    public let value: Double
}

extension HoldfastAdmin {
    /// All quotas, sorted by owner and name.
    public func listQuotas() throws(HoldfastError) -> [Quota] {
        try withController("listing the quotas") { () throws(RequestError) in
            let response = try self.cluster.exchange(
                DescribeClientQuotasRequest(components: []), DescribeClientQuotasResponse.self, .controller)
            if response.errorCode.isError {
                throw ClusterClient.failure(response.errorCode, "the quotas", response.errorMessage)
            }
            return (response.entries ?? []).flatMap { entry in
                let owner = QuotaOwner(entry.entity)
                return entry.values.map { Quota(owner: owner, name: $0.key, value: Double(bitPattern: $0.valueBits)) }
            }.sorted { ($0.owner.order, $0.name) < ($1.owner.order, $1.name) }
        }
    }

    /// Changes the named quotas of one owner; other quotas keep their values. Either all changes succeed or none.
    /// - Parameter changes: names and values, see `Quota.name`. A nil value removes the quota.
    public func setQuotas(
        of owner: QuotaOwner, _ changes: [(name: String, value: Double?)]
    ) throws(HoldfastError) {
        let request = AlterClientQuotasRequest(entries: [
            .init(entity: owner.parts, operations: changes.map {
                .init(key: $0.name, valueBits: ($0.value ?? 0).bitPattern, remove: $0.value == nil)
            })
        ])
        // This flag is never read: the request is idempotent, so a retry after a lost response is harmless.
        var mayHaveExecuted = false
        try cluster.retrying("setting quotas") { attempt throws(RequestError) in
            let response = try self.sendToController(request, AlterClientQuotasResponse.self, attempt, &mayHaveExecuted)
            guard let result = response.entries.first else { throw .failed(.malformed("no outcome for the quotas")) }
            try Self.check(result.errorCode, "the quotas", result.errorMessage, &mayHaveExecuted)
        }
    }
}

extension QuotaOwner {
    init(_ parts: [KafkaQuotaEntity]) {
        let name = { (type: String) -> Name? in
            parts.first { $0.entityType == type }.map { $0.entityName.map { .named($0) } ?? .anyOther }
        }
        self.init(user: name("user"), client: name("client-id"))
    }

    var parts: [KafkaQuotaEntity] {
        [("user", user), ("client-id", client)].compactMap { type, name in
            switch name {
            case nil: nil
            case .anyOther: KafkaQuotaEntity(entityType: type, entityName: nil)
            case .named(let name): KafkaQuotaEntity(entityType: type, entityName: name)
            }
        }
    }

    /// Sort key: by user, then by client id. In both, nil comes first, then `anyOther`, then the names.
    var order: String { [user, client].map(Self.order).joined(separator: "\u{0}") }

    private static func order(_ name: Name?) -> String {
        switch name {
        case nil: "0"
        case .anyOther: "1"
        case .named(let name): "2" + name
        }
    }
}
