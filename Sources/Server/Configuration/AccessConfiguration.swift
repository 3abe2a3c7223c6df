import HoldfastGatewayCore
import HoldfastSystemIO

/// Settings of the client protocols, and of the access control that they share.
struct AccessConfiguration: Sendable {
    /// Settings of each protocol, in the order of `Protocols.all`.
    let protocols: [any ProtocolConfiguration]
    /// Certificate and key files; nil if no listener uses TLS.
    let tlsFiles: TLSFiles?
    let settings: AccessSettings
    /// Whether clients are authenticated or authorised on any listener.
    let checksClients: Bool
    /// Path of the file with the first users, permissions and queues.
    let definitionsFile: String?

    init(_ values: SettingValues) throws(ConfigurationError) {
        settings = try Self.settings(values)
        definitionsFile = try values.optionalText("definitions-file")
        var protocols: [any ProtocolConfiguration] = []
        var checksClients = settings.isEnforced
        for type in Protocols.all {
            let configuration = try type.init(values, checksClients: checksClients)
            checksClients = checksClients || configuration.checksClients
            protocols.append(configuration)
        }
        let usesTLS = protocols.contains { $0.listeners.contains { $0.listener.usesTLS } }
        let tlsFiles = try usesTLS ? Self.tlsFiles(values) : nil
        self.protocols = protocols
        self.tlsFiles = tlsFiles
        self.checksClients = checksClients || tlsFiles?.clientAuthorities != nil
    }

    /// Listeners of all protocols.
    var listeners: [ListenerConfiguration] { protocols.flatMap { $0.listeners } }

    static func tlsFiles(_ values: SettingValues) throws(ConfigurationError) -> TLSFiles {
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
