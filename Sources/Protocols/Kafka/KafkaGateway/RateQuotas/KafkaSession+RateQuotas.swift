import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire

extension KafkaSession {
    func alterClientQuotas(_ header: KafkaRequestHeader, _ request: AlterClientQuotasRequest, frame: ByteSlice) {
        if let error = permissions.error(.alterConfigs) { return respond(header, request.response { _ in error }) }
        runOnLeader(
            header, frame: frame, timeoutMs: nil,
            execute: { [self] call in alter(request, for: call) },
            refusal: { call in call.respond(request.response { _ in call.reason }) })
    }

    private func alter(_ request: AlterClientQuotasRequest, for call: DispatchedRequest) {
        let repeated = Self.repeated(request.entries.map { Self.sorted($0.entity) })
        planItems(request.entries) { [self] entry -> Result<Command, ApiError> in
            if repeated.contains(Self.sorted(entry.entity)) {
                return .failure(ApiError(.invalidRequest, "the request names this entity twice"))
            }
            return Result { () throws(ApiError) in
                let table = try permissions.require(.alterConfigs, for: view.rateQuotaTable)
                for part in entry.entity where part.entityType == "user" {
                    if let name = part.entityName { try refusePrefix(inUser: name) }
                }
                return try RateQuotaAlteration(entry: entry).plan(table)
            }
        } then: { [self] plans in
            submitOrValidate(plans.commands { $0 }, validateOnly: request.validateOnly, for: call) { outcomes in
                let errors = plans.errors(from: outcomes)
                call.respond(request.response { errors[$0] })
            }
        }
    }

    private static func sorted(_ entity: [KafkaQuotaEntity]) -> [KafkaQuotaEntity] {
        entity.sorted { $0.entityType < $1.entityType }
    }

    func describeClientQuotas(_ request: DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
        do throws(ApiError) {
            let table = try permissions.require(.describeConfigs, for: view.rateQuotaTable)
            let filter = try RateQuotaFilter(request)
            let entries = table.entries.filter { filter.accepts($0.entity) }.map { entry in
                DescribeClientQuotasResponse.Entry.with {
                    $0.entity = Self.parts(entry.entity)
                    $0.values = entry.values.map { .init(key: $0.kind.name, valueBits: $0.bits) }
                }
            }
            return DescribeClientQuotasResponse.with { $0.entries = entries }
        } catch {
            return DescribeClientQuotasResponse.with(error: error)
        }
    }

    private static func parts(_ entity: RateQuotaEntity) -> [KafkaQuotaEntity] {
        let parts: [(ByteString, RateQuotaEntity.Name?)] = [("user", entity.user), ("client-id", entity.client)]
        return parts.compactMap { type, name in
            switch name {
            case nil: nil
            case .standard: KafkaQuotaEntity(entityType: type, entityName: nil)
            case .named(let name): KafkaQuotaEntity(entityType: type, entityName: name)
            }
        }
    }
}

extension AlterClientQuotasRequest {
    /// Builds the response. `error` gets the position of each entry.
    func response(_ error: (Int) -> ApiError?) -> AlterClientQuotasResponse {
        let results = entries.enumerated().map { position, entry in
            AlterClientQuotasResponse.Entry.with(error: error(position)) { $0.entity = entry.entity }
        }
        return .with { $0.entries = results }
    }
}
