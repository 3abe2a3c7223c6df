import HoldfastGatewayCore
import HoldfastSystemIO

/// One port for clients, and the gateway behind it.
struct ClientDoor {
    enum Kind {
        /// Requests have a length in front, at most `maximumFrame`. Each node serves its own clients.
        case kafka(maximumFrame: Int)
        /// Sessions split the bytes into frames themselves, and run on the leader.
        case amqp
    }

    let kind: Kind
    let gateway: any Gateway
    let listener: ClientListener
    let address: Address

    init(_ kind: Kind, _ gateway: any Gateway, _ listener: ClientListener, at address: Address) {
        self.kind = kind
        self.gateway = gateway
        self.listener = listener
        self.address = address
    }

    /// Whether this is the port of `kafka-listen` or of `amqp-listen`.
    var isMainPlainPort: Bool { if case .amqp = kind { !listener.usesTLS } else { listener.isPlain } }

    var connectionSettings: ConnectionSettings {
        var settings = ConnectionSettings(receive: .raw)
        settings.takesTurns = true
        if case .kafka(let maximumFrame) = kind {
            settings.receive = .frames(maximum: maximumFrame)
            settings.receiveBuffer = 128 * 1024
        }
        return settings
    }
}
