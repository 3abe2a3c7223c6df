import HoldfastBroker
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts

extension KafkaGateway {
    /// Versions of the APIs, and the features that the cluster level (format version) enables (KIP-584).
    func apiVersions(for request: ApiVersionsRequest) -> ApiVersionsResponse {
        var response = ApiVersionsResponse.served
        // A node that has applied nothing does not know the level yet.
        let level = replica.appliedIndex > 0 ? broker.level : .first
        // DescribeGroups is forwarded to the leader, which may be an older build without version 6.
        let describeGroups = response.apiKeys.firstIndex { $0.apiKey == ApiKey.describeGroups.rawValue }
        if level < .transactionsV2, let describeGroups { response.apiKeys[describeGroups].maxVersion = 5 }
        let features: [(name: String, supported: Int16, finalized: Int16)] = [
            ("group.version", 1, 1), ("transaction.version", 2, level >= .transactionsV2 ? 2 : 1),
            ("share.version", 1, level >= .subscriptions ? 1 : 0),
        ]
        response.supportedFeatures = features.map { .init(name: $0.name, minVersion: 1, maxVersion: $0.supported) }
        response.finalizedFeatures = features.filter { $0.finalized > 0 }.map {
            .init(name: $0.name, maxVersionLevel: $0.finalized, minVersionLevel: $0.finalized)
        }
        response.finalizedFeaturesEpoch = Int64(level.rawValue)
        // Holdfast's own clients check the cluster before they log in, and no other request is allowed by then.
        if request.clientSoftwareName == "holdfast" {
            let facts = ["holdfast.cluster=\(node.identity.cluster)", "holdfast.ports=\(portDirectory)"]
            response.supportedFeatures += facts.map { .init(name: $0, minVersion: 1, maxVersion: 1) }
        }
        return response
    }
}
