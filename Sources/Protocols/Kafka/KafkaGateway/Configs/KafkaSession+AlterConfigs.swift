import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire

extension KafkaSession {
    func alterConfigs(_ header: KafkaRequestHeader, _ request: AlterConfigsRequest, frame: ByteSlice) {
        alter(header, request, request.resources.map(ConfigAlteration.init), frame: frame)
    }

    func incrementalAlterConfigs(
        _ header: KafkaRequestHeader, _ request: IncrementalAlterConfigsRequest, frame: ByteSlice
    ) {
        alter(header, request, request.resources.map(ConfigAlteration.init), frame: frame)
    }

    private func alter<Kind>(
        _ header: KafkaRequestHeader, _ request: ConfigAlterationRequest<Kind>, _ alterations: [ConfigAlteration],
        frame: ByteSlice
    ) {
        runOnLeader(header, frame: frame, timeoutMs: nil) { [self] call in
            alter(alterations, validateOnly: request.validateOnly, for: call) { errors in
                call.respond(request.response { errors[$0] })
            }
        } refusal: { call in
            call.respond(request.response { _ in call.reason })
        }
    }

    private func alter(
        _ alterations: [ConfigAlteration], validateOnly: Bool, for call: DispatchedRequest,
        completion: @escaping ([ApiError?]) -> Void
    ) {
        let repeated = Self.repeated(alterations.map(\.resource))
        planItems(alterations) { [self] alteration -> Result<Command, ApiError> in
            let resource = alteration.resource
            if let refusal = permissions.error(.alterConfigs, ofConfigs: resource.type, resource.name) {
                return .failure(refusal)
            }
            if repeated.contains(resource) { return .failure(.repeatedResource) }
            return Result { () throws(ApiError) in try alteration.plan(gateway, view) }
        } then: { [self] plans in
            submitOrValidate(plans.commands { $0 }, validateOnly: validateOnly, for: call) { outcomes in
                completion(plans.errors(from: outcomes))
            }
        }
    }
}

extension ConfigAlterationRequest {
    /// Builds the response. `error` gets the position of each resource.
    func response(_ error: (Int) -> ApiError?) -> ConfigAlterationResponse<Kind> {
        var response = ConfigAlterationResponse<Kind>()
        response.responses = resources.enumerated().map { position, resource in
            .with(error: error(position)) {
                $0.resourceType = resource.resourceType
                $0.resourceName = resource.resourceName
            }
        }
        return response
    }
}
