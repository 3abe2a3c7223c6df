import HoldfastBytes
import HoldfastKafkaWire

extension KafkaSession {
    /// DescribeConfigs (key 32). Requests about topics and groups go to the leader, which has the newest settings.
    func describeConfigs(_ header: KafkaRequestHeader, _ request: DescribeConfigsRequest, frame: ByteSlice) {
        if request.resources.allSatisfy({ $0.resourceType != ConfigResource.broker }) {
            return respondFromLeader(header, frame: frame) { $0.describeConfigs(request) }
        }
        respond(header, describeConfigs(request))
    }

    private func describeConfigs(_ request: DescribeConfigsRequest) -> DescribeConfigsResponse {
        let describer = ConfigDescriber(session: self, request: request)
        let results = request.resources.enumerated().map { position, resource in
            position < gateway.settings.maximumItemsPerRequest
                ? describer.describe(resource) : ConfigDescriber.refused(resource, .tooManyItems)
        }
        return DescribeConfigsResponse(results: results)
    }
}
