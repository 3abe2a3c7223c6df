import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts

extension KafkaSession {
    /// DescribeCluster (key 60). Every node responds from its own state.
    func describeCluster(_ header: KafkaRequestHeader, _ request: DescribeClusterRequest) {
        var response = DescribeClusterResponse.with {
            $0.endpointType = request.endpointType
            $0.clusterId = "\(gateway.node.identity.cluster)"
        }
        if request.endpointType != 1 {
            response.errorCode = request.endpointType == 2 ? .mismatchedEndpointType : .unsupportedEndpointType
            response.errorMessage = "this listener has only brokers (endpoint type 1), no controllers"
            return respond(header, response)
        }
        response.controllerId = gateway.controllerID
        response.brokers = gateway.brokers(by: link.client.listener)
            .filter { $0.isOnline || request.includeFencedBrokers }
            .map { .init(brokerId: $0.id, host: $0.host, port: $0.port, rack: $0.rack, isFenced: !$0.isOnline) }
        if request.includeClusterAuthorizedOperations {
            response.clusterAuthorizedOperations = permissions.clusterOperations
        }
        respond(header, response)
    }
}
