import HoldfastAccess
import HoldfastNode

/// A node's port for one of Kafka's security protocols. The raw value names the port in the node's `Advertisement`.
package enum KafkaListener: String, CaseIterable, Sendable {
    case plain = "kafka"
    case ssl = "kafka-ssl"
    case sasl = "kafka-sasl"
    case saslSSL = "kafka-sasl-ssl"

    package var usesTLS: Bool { self == .ssl || self == .saslSSL }
    package var needsAuthentication: Bool { self == .sasl || self == .saslSSL }

    package var listener: ClientListener {
        ClientListener(name: rawValue, usesTLS: usesTLS, needsAuthentication: needsAuthentication)
    }

    var securityProtocol: String {
        switch self {
        case .plain: "PLAINTEXT"
        case .ssl: "SSL"
        case .sasl: "SASL_PLAINTEXT"
        case .saslSSL: "SASL_SSL"
        }
    }

    /// Kafka's name of a listener: "SSL" for "kafka-ssl", "OUTSIDE" for "kafka-ssl:outside"; nil for other protocols.
    static func kafkaName(of listener: String) -> String? {
        let parts = listener.split(separator: ":")
        guard let kind = KafkaListener(rawValue: String(parts.first ?? "")) else { return nil }
        return parts.count > 1 ? parts[1].uppercased() : kind.securityProtocol
    }

    /// Value of Kafka's setting `listeners`: "PLAINTEXT://HOST:PORT,SSL://HOST:PORT".
    static func text(of listeners: [ListenerAddress]) -> String {
        listeners.compactMap { address in
            kafkaName(of: address.listener).map { "\($0)://\(address.endpoint)" }
        }.joined(separator: ",")
    }
}
