import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire

/// Changes to the quotas of one entity: a user, a client id, or a client id of a certain user. The rules are Kafka's.
struct RateQuotaAlteration {
    private static let maximumEntities = 10_000

    let entry: AlterClientQuotasRequest.Entry

    func plan(_ table: RateQuotaTable) throws(ApiError) -> Command {
        let entity = try Self.entity(entry.entity)
        var changes: [RateQuotaChange] = []
        for operation in entry.operations {
            guard let kind = RateQuotaKind.allCases.first(where: { $0.name == operation.key }) else {
                let message = RefusedSettings.message(for: operation.key, in: RefusedSettings.ofClients)
                throw ApiError(.invalidRequest, message ?? "unknown quota '\(operation.key)'")
            }
            if changes.contains(where: { $0.kind == kind }) {
                throw ApiError(.invalidRequest, "quota '\(operation.key)' is given twice")
            }
            if !operation.remove { try check(Double(bitPattern: operation.valueBits), kind) }
            changes.append(RateQuotaChange(kind: kind, bits: operation.remove ? nil : operation.valueBits))
        }
        if table.entries.count >= Self.maximumEntities, !table.entries.contains(where: { $0.entity == entity }) {
            throw ApiError(
                .policyViolation, "the maximum of \(Self.maximumEntities) entities with rate quotas has been reached")
        }
        return .rateQuotas(.set(entity, changes: changes))
    }

    private func check(_ value: Double, _ kind: RateQuotaKind) throws(ApiError) {
        guard value > 0, value.isFinite else { throw ApiError(.invalidRequest, "\(kind.name) must be greater than 0") }
        if kind == .requestPercentage { return }
        guard value < 0x1p63, value.rounded() == value else {
            throw ApiError(.invalidRequest, "\(kind.name) must be a whole number below 2^63")
        }
    }

    static func entity(_ parts: [KafkaQuotaEntity]) throws(ApiError) -> RateQuotaEntity {
        var user: RateQuotaEntity.Name?
        var client: RateQuotaEntity.Name?
        for part in parts {
            if part.entityName?.isEmpty == true { throw ApiError(.invalidRequest, "an entity's name is empty") }
            try (part.entityType == "user" ? NameKind.principal : .client).check(part.entityName ?? "")
            let name = part.entityName.map { RateQuotaEntity.Name.named($0) } ?? .standard
            switch part.entityType {
            case "user" where user == nil: user = name
            case "client-id" where client == nil: client = name
            case "user", "client-id":
                throw ApiError(.invalidRequest, "the entity has two parts of type '\(part.entityType)'")
            default: throw ApiError(.invalidRequest, "quotas by '\(part.entityType)' are not supported")
            }
        }
        if user == nil && client == nil { throw ApiError(.invalidRequest, "the entity needs a user or a client-id") }
        return RateQuotaEntity(user: user, client: client)
    }
}

/// Filter of a DescribeClientQuotas request.
struct RateQuotaFilter {
    private enum Match {
        case name(RateQuotaEntity.Name)
        case any
    }

    private var user: Match?
    private var client: Match?
    private let isStrict: Bool
    /// Whether the filter asks for quotas by IP address. This broker has no such quotas, so the filter matches nothing.
    private var filtersByAddress = false

    init(_ request: DescribeClientQuotasRequest) throws(ApiError) {
        isStrict = request.strict
        var types: Set<ByteString> = []
        for component in request.components {
            if !types.insert(component.entityType).inserted {
                throw ApiError(.invalidRequest, "the filter has two components of type '\(component.entityType)'")
            }
            let match = try Self.match(component)
            switch component.entityType {
            case "user": user = match
            case "client-id": client = match
            case "ip": filtersByAddress = true
            default: throw ApiError(.unsupportedVersion, "quotas by '\(component.entityType)' are not supported")
            }
        }
    }

    /// Kafka's match types (KIP-546): 0 is an exact name, 1 the default entity, 2 any name.
    private static func match(_ component: DescribeClientQuotasRequest.Component) throws(ApiError) -> Match {
        switch component.matchType {
        case 0:
            guard let name = component.match else { throw ApiError(.invalidRequest, "a name to match is missing") }
            return .name(.named(name))
        case 1 where component.match == nil: return .name(.standard)
        case 2 where component.match == nil: return .any
        case 1, 2: throw ApiError(.invalidRequest, "match type \(component.matchType) takes no name to match")
        default: throw ApiError(.invalidRequest, "match type \(component.matchType) is unknown")
        }
    }

    func accepts(_ entity: RateQuotaEntity) -> Bool {
        !filtersByAddress && accepts(entity.user, user) && accepts(entity.client, client)
    }

    private func accepts(_ name: RateQuotaEntity.Name?, _ match: Match?) -> Bool {
        switch match {
        case nil: !isStrict || name == nil
        case .any: name != nil
        case .name(let wanted): name == wanted
        }
    }
}
