import HoldfastAccess
import HoldfastPorts
import HoldfastSystemIO

extension SettingValues {
    /// These values, with the defaults that follow from other settings. `peer` is this node's address in `peers`.
    func withDerivedDefaults(peer: Address?) throws(ConfigurationError) -> SettingValues {
        var values = self
        let host = try listenHost()
        let at = { (port: UInt16) in Address(host: host ?? "127.0.0.1", port: port).description }
        if try boolean("require-tls") {
            values = values.withDefaults([
                "plain-listener": "false", "sasl-ssl-port-offset": "1", "amqp-listen": "off",
                "amqp-tls-listen": at(5671), "rocketmq-listen": "off", "admin-tls": "true",
            ])
        }
        if host != nil {
            values = values.withDefaults([
                "kafka-listen": at(9092), "amqp-listen": at(5672), "admin-listen": at(8081),
                "peer-listen": at(peer?.port ?? 7001),
            ])
        }
        let kafka = try values.address("kafka-listen")
        // A loopback address would send clients on other machines to themselves.
        if !kafka.isReachable, let peer, !isLoopbackAddress(peer.host) {
            values = values.withDefaults(["kafka-advertise": Address(host: peer.host, port: kafka.port).description])
        }
        if isGiven("peer-tls-ca"), !isGiven("peer-tls-certificate"), !isGiven("peer-tls-key"),
            let certificate = try optionalText("tls-certificate")
        {
            values = values.withDefaults(["peer-tls-certificate": certificate, "peer-tls-key": try text("tls-key")])
        }
        return values
    }

    private func listenHost() throws(ConfigurationError) -> String? {
        guard let text = try optionalText("listen-host") else { return nil }
        guard let host = Address("\(text):1")?.host, !host.contains(":") || isAddressLiteral(host) else {
            throw ConfigurationError("listen-host '\(text)' is not a host name or an IP address without a port")
        }
        return host
    }
}

extension Configuration {
    /// Throws if any port would accept a connection without TLS.
    func checkThatAllPortsRequireTLS() throws(ConfigurationError) {
        let plain =
            access.listeners.filter { !$0.listener.usesTLS }.map(\.address)
            + management.ports.filter { $0.tls == nil }.map(\.address)
            + (trust.adminFiles == nil ? [adminListen] : [])
        if let address = plain.first {
            throw ConfigurationError(
                "require-tls is true, but another setting opens \(address) without TLS; remove it, or set it to off")
        }
        guard trust.peerFiles != nil || peers.count == 1 && isLoopbackAddress(peerListen.host) else {
            throw ConfigurationError("require-tls is true, so the links between nodes need TLS, too; set peer-tls-ca")
        }
    }
}
