import HoldfastAMQPGateway
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastSystemIO

/// Settings of the ports for RabbitMQ clients.
struct AMQPConfiguration: Sendable {
    struct Door: Sendable {
        let setting: String
        let listener: ClientListener
        let listen: Address
        /// Whether the node runs without the port if it cannot be opened. That holds only for the default address,
        /// which another node or a RabbitMQ on the same machine may have taken.
        let isOptional: Bool
    }

    private(set) var doors: [Door] = []
    let allowsRemoteGuests: Bool
    /// Nil if every name is accepted.
    let virtualHosts: Set<ByteString>?

    /// `guardsClients` is true if the Kafka ports check who their clients are. AMQP then needs logins by default, so
    /// that it is no way around those checks.
    init(_ values: SettingValues, guardsClients: Bool) throws(ConfigurationError) {
        let needsLogin = values.isGiven("amqp-login") ? try values.boolean("amqp-login") : guardsClients
        allowsRemoteGuests = try values.boolean("amqp-remote-guests")
        let hosts = try values.text("amqp-vhosts")
        virtualHosts = hosts == "*" ? nil : Set(hosts.split(separator: ";").map { ByteString(String($0)) })
        if needsLogin, allowsRemoteGuests {
            throw ConfigurationError(
                "amqp-remote-guests is true, but AMQP clients must log in; remove it, or set amqp-login to false")
        }
        for (setting, amqp) in [("amqp-listen", AMQPListener.plain), ("amqp-tls-listen", .tls)]
        where try values.text(setting) != "off" {
            doors.append(Door(
                setting: setting, listener: amqp.listener(needsLogin: needsLogin), listen: try values.address(setting),
                isOptional: !values.isGiven(setting)))
        }
    }
}
