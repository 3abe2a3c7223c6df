import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastSystemIO

/// Settings of the secure Kafka ports (TLS, logins), of the AMQP ports, and of access control.
package struct AccessConfiguration: Sendable {
    struct Door: Sendable {
        let kafka: KafkaListener
        let listen: Address
        /// Address at which clients are told to connect.
        let advertised: Address
    }

    private(set) var doors: [Door] = []
    let amqp: AMQPConfiguration
    /// Certificate and key files; nil if no port uses TLS.
    let files: TLSFiles?
    let settings: AccessSettings
    /// Whether any port checks who its clients are, or what they may do.
    let checksClients: Bool

    /// `kafkaAdvertise` is the setting of that name; nil if clients are told the address that the node listens on.
    init(_ values: SettingValues, kafkaListen: Address, kafkaAdvertise: Address?) throws(ConfigurationError) {
        let listenHost = try values.optionalText("secure-host") ?? kafkaListen.host
        let advertised = kafkaAdvertise ?? Address(host: listenHost, port: kafkaListen.port)
        var names: [UInt16: String] = [:]
        for (setting, kafka) in [
            ("ssl-port-offset", KafkaListener.ssl), ("sasl-port-offset", .sasl), ("sasl-ssl-port-offset", .saslSSL),
        ] {
            guard try values.optionalText(setting) != nil else { continue }
            let highest = max(kafkaListen.port, advertised.port)
            if highest == .max { throw ConfigurationError("\(setting): there is no port above \(highest)") }
            let offset = UInt16(try values.integer(setting, in: 1...Int(UInt16.max - highest)))
            if let other = names.updateValue(setting, forKey: offset) {
                throw ConfigurationError("\(setting) and \(other) are both \(offset)")
            }
            doors.append(Door(
                kafka: kafka, listen: Address(host: listenHost, port: kafkaListen.port + offset),
                advertised: try Configuration.reachable(
                    Address(host: advertised.host, port: advertised.port + offset))))
        }
        settings = try Self.settings(values)
        let hasPlainPort = try values.boolean("plain-listener")
        let guardsClients = settings.isEnforced || !hasPlainPort || doors.contains(where: \.kafka.needsLogin)
        amqp = try AMQPConfiguration(values, guardsClients: guardsClients)
        let usesTLS = doors.contains(where: \.kafka.usesTLS) || amqp.doors.contains(where: \.listener.usesTLS)
        files = try usesTLS ? Self.files(values) : nil
        checksClients = guardsClients || files?.clientAuthorities != nil
            || amqp.doors.contains(where: \.listener.needsLogin)
    }

    private static func files(_ values: SettingValues) throws(ConfigurationError) -> TLSFiles {
        TLSFiles(
            certificate: try values.text("tls-certificate"), key: try values.text("tls-key"),
            clientAuthorities: try values.optionalText("tls-client-ca"))
    }

    private static func settings(_ values: SettingValues) throws(ConfigurationError) -> AccessSettings {
        var settings = AccessSettings()
        settings.isEnforced = try values.boolean("authorization")
        settings.allowsWithoutACL = try values.boolean("allow-without-acl")
        for principal in try values.optionalText("super-users")?.split(separator: ";") ?? [] {
            guard principal.hasPrefix("User:"), principal.count > "User:".count else {
                throw ConfigurationError("super-users: '\(principal)' is not User:NAME")
            }
            settings.superUsers.insert(String(principal))
        }
        return settings
    }
}
