import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

extension KafkaSession {
    /// DescribeConfigs (key 32). Requests about topics and groups go to the leader, which has the newest settings.
    /// This node serves a request about very many of them, because the response may not fit into a peer frame.
    func describeConfigs(_ header: KafkaRequestHeader, _ request: DescribeConfigsRequest, frame: ByteSlice) {
        guard request.resources.count <= Self.maximumLookups,
            request.resources.allSatisfy({ $0.resourceType != ConfigResource.broker })
        else {
            return describeConfigs(header, request, reserve(holding: 0))
        }
        runOnLeader(
            header, frame: frame, timeoutMs: nil, expecting: Self.expectedBytes, isRead: true,
            execute: { $0.session.describeConfigs(header, request, $0.ticket) }, refusal: { $0.closeConnection() })
    }

    private func describeConfigs(
        _ header: KafkaRequestHeader, _ request: DescribeConfigsRequest, _ ticket: ResponseQueue.Ticket
    ) {
        var describer = ConfigDescriber(session: self, request: request)
        fill(ticket, header, from: request.resources) { [self] resource in
            // All settings are built and compared with the keys, however few the response has.
            scans.charge(Steps.command + Steps.item * (resource.configurationKeys?.count ?? 0))
            return describer.describe(resource)
        } response: { results in
            DescribeConfigsResponse.with { $0.results = results }
        } failure: { error in
            DescribeConfigsResponse.with { $0.results = request.resources.map { ConfigDescriber.refused($0, error) } }
        }
    }
}
