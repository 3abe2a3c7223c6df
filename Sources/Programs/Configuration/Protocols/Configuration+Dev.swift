import HoldfastAccess
import HoldfastOperations
import HoldfastSystemIO

extension Configuration {
    /// Configures the single node of `holdfast dev`. The settings in `given` win over its defaults.
    /// - Parameter host: Name by which other machines reach the node; nil for loopback.
    package static func dev(
        _ given: SettingValues, data: String, host: String?
    ) throws(ConfigurationError) -> Configuration {
        let interface = host == nil ? "127.0.0.1" : "0.0.0.0"
        var values = given.withDefaults([
            "data": data, "node-id": "1", "peers": "1=127.0.0.1:1", "kafka-listen": "\(interface):9092",
            "amqp-listen": "\(interface):5672", "rocketmq-listen": "\(interface):9876",
            "admin-listen": "\(interface):8081", "group-rebalance-delay-ms": "0", "election-ms": "50",
            "heartbeat-ms": "10", "log-level": "warn", "allow-volatile-data": "true",
        ])
        let kafka = try values.address("kafka-listen")
        let advertised = Address(host: host ?? (kafka.isReachable ? kafka.host : "127.0.0.1"), port: kafka.port)
        values = values.withDefaults(["kafka-advertise": advertised.description])
        if try !Configuration(values).checksClients {
            // Clients reach a container from the address of a bridge, not from loopback.
            values = values.withDefaults(["amqp-remote-guests": "true", "rocketmq-remote-guests": "true"])
            let told = try values.address("kafka-advertise")
            if !kafka.isReachable, told.port != kafka.port, told.host == "localhost" || told.host == "127.0.0.1" {
                // The port is published under another number. Commands in the container are told that number, too.
                values = values.withDefaults(["listeners": "kafka:inside=127.0.0.1:\(told.port)"])
            }
        }
        var configuration = try Configuration(values)
        guard configuration.peers.count == 1 else {
            throw ConfigurationError("peers lists other nodes; use 'holdfast serve' for a cluster")
        }
        configuration.peerListen = Address(host: "127.0.0.1", port: 0)
        configuration.stopsAtHangup = true
        configuration.showsMessagesToAll = !kafka.isReachable
        if try values.text("amqp-listen") != "off" {
            configuration.management.moveDefaultPort(to: try values.address("amqp-listen").host)
        }
        return configuration
    }

    /// Whether clients are authenticated or authorised on any listener.
    package var checksClients: Bool { access.checksClients }

    /// Name of each listener and of the web UI, with the address at which clients reach it.
    package var publicAddresses: [(name: String, address: String)] {
        let host = access.protocols.compactMap { $0.advertisedHost }.first
        let reachable = { (own: Address) in own.isReachable ? own : Address(host: host ?? own.host, port: own.port) }
        let name = { (port: ListenerConfiguration) in port.listener.name + (port.role.map { " " + $0 } ?? "") }
        return access.listeners.map { (name($0), "\(reachable($0.advertised ?? $0.address))") }
            + [("web UI", "\(trust.adminFiles == nil ? "http" : "https")://\(reachable(adminListen))/")]
    }
}
