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
        func reply(_ call: DispatchedRequest, _ errors: [ApiError?]) {
            var response = ConfigAlterationResponse<Kind>()
            response.responses = zip(alterations, errors).map { alteration, error in
                .with(error: error) {
                    $0.resourceType = alteration.resource.type
                    $0.resourceName = alteration.resource.name
                }
            }
            call.respond(response)
        }
        runOnLeader(header, frame: frame, timeoutMs: nil) { [self] call in
            alter(alterations, validateOnly: request.validateOnly, for: call) { reply(call, $0) }
        } refusal: { call in
            reply(call, alterations.map { _ in call.reason })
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
