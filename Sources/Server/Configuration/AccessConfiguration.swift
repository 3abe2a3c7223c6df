import HoldfastGatewayCore
import HoldfastSystemIO

/// Settings of the client protocols, and of the access control that they share.
struct AccessConfiguration: Sendable {
    /// Settings of each protocol, in the order of `Protocols.all`.
    let protocols: [any ProtocolConfiguration]
    /// Certificate and key files; nil if only named listeners use TLS, or none.
    let tlsFiles: TLSFiles?
    let settings: AccessSettings
    /// Whether clients are authenticated or authorised on any listener.
    let checksClients: Bool
    /// Path of the file with the first users, permissions and queues.
    let definitionsFile: String?
    let firstUser: FirstUser?

    init(_ values: SettingValues) throws(ConfigurationError) {
        settings = try Self.settings(values)
        firstUser = try values.firstUserText.map(FirstUser.init)
        definitionsFile = try values.optionalText("definitions-file")
        var protocols: [any ProtocolConfiguration] = []
        let named = try NamedListener.all(in: values)
        var checksClients = settings.isEnforced || named.contains { $0.needsLogin == true }
        for type in Protocols.all {
            let own = named.filter { $0.protocolName == type.name }
            let configuration = try type.init(values, named: own, checksClients: checksClients)
            checksClients = checksClients || configuration.checksClients
            protocols.append(configuration)
        }
        let usesTLS = protocols.contains { $0.listeners.contains { $0.listener.usesTLS && $0.tlsFiles == nil } }
        let tlsFiles = try usesTLS ? Self.tlsFiles(values) : nil
        self.protocols = protocols
        self.tlsFiles = tlsFiles
        self.checksClients =
            checksClients || tlsFiles?.clientAuthorities != nil
            || named.contains { $0.tlsFiles?.clientAuthorities != nil }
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
