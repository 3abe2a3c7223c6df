import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts

extension KafkaGateway {
    /// Versions of the APIs, and of the features (KIP-584).
    func apiVersions(for request: ApiVersionsRequest) -> ApiVersionsResponse {
        var response = ApiVersionsResponse.served
        let features: [(name: ByteString, version: Int16)] = [
            ("group.version", 1), ("transaction.version", 2), ("share.version", 1),
        ]
        response.supportedFeatures = features.map { .init(name: $0.name, minVersion: 1, maxVersion: $0.version) }
        response.finalizedFeatures = features.map {
            .init(name: $0.name, maxVersionLevel: $0.version, minVersionLevel: $0.version)
        }
        response.finalizedFeaturesEpoch = 1
        // Holdfast's own clients check the cluster before they log in, and no other request is allowed by then.
        if request.clientSoftwareName == "holdfast" {
            let facts: [ByteString] = ["holdfast.cluster=\(node.identity.cluster)", "holdfast.ports=\(portDirectory)"]
            response.supportedFeatures += facts.map { .init(name: $0, minVersion: 1, maxVersion: 1) }
        }
        return response
    }
}
