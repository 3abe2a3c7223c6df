import HoldfastAccess
import HoldfastAdminCore
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastListeners
import HoldfastMonitoring
import HoldfastNode
import HoldfastReports
import HoldfastSystemIO

/// Names the node's cluster and ports before any login, so that the command line needs only one address.
package struct PortDirectory {
    package static let path: ByteString = "/ports"

    private let cluster: String
    private let outage: Outage?
    private var ports: [(name: String, document: Report<PortFields>)] = []

    package init(_ context: AdminContext) {
        cluster = "\(context.hub.node.identity.cluster)"
        outage = context.hub.outage
        let own = context.configuration
        ports = [("admin", [\.port: Int(own.adminListen.port), \.tls: own.trust.adminFiles != nil])]
        for gateway in context.hub.gateways where gateway is KafkaGateway || gateway.descriptor.name == "amqp" {
            ports += context.listeners.configurations(of: gateway).map { port in
                let document: Report<PortFields> = [
                    \.port: Int(port.address.port), \.advertised: port.advertised?.description,
                    \.tls: port.listener.usesTLS, \.authentication: port.listener.needsAuthentication,
                ]
                return (gateway.descriptor.name, document)
            }
        }
    }

    package func document(without name: String? = nil) -> Report<PortListFields> {
        let rows = ports.filter { $0.name != name }.map { ([\.protocol: $0.name] as Report<PortFields>) + $0.document }
        let list: Report<PortListFields> = [\.cluster: cluster, \.ports: rows]
        return outage.map { list + [\.outage: $0.description] } ?? list
    }

    /// Lets the Kafka ports name the others. They leave out their own kind, which would reveal internal host names.
    package func publish(in hub: GatewayHub) {
        for case let gateway as KafkaGateway in hub.gateways {
            gateway.portDirectory = document(without: gateway.descriptor.name).jsonValue.encoded
        }
    }
}
