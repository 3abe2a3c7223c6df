import HoldfastClient
import HoldfastSystemIO

extension ClusterSelection {
    /// Settings for the source of an import. They come only from its own flags and its own password variable, so the
    /// source never gets the credentials of the destination.
    static func source(_ arguments: Arguments) throws(CommandError) -> ClientSettings {
        let ports = try PortKind.kafka.ports(try arguments.text("from"), "--from")
        var settings = ClientSettings(bootstrap: ports.map(\.address.description))
        settings.clientID = "holdfast-import"
        var tls = TLSSettings(
            authorities: arguments.given("from-tls-ca"), certificate: arguments.given("from-client-certificate"),
            key: arguments.given("from-client-key"))
        tls.verifiesBrokers = !arguments.has("from-tls-insecure")
        if arguments.has("from-tls") || ports.contains(where: \.usesTLS) || tls != TLSSettings() { settings.tls = tls }
        if let limit = try ClusterSelection(arguments).timeoutMilliseconds() {
            settings.operationTimeout = .milliseconds(limit)
        }
        try arguments.allowOne(of: "from-login", "from-oauth-token-file")
        if let file = arguments.given("from-oauth-token-file") {
            settings.credentials = try oauthCredentials(file: file)
        }
        guard let user = arguments.given("from-login") else { return settings }
        let mechanism = try arguments.choice(
            "from-sasl-mechanism", among: SASLCredentials.Mechanism.withPassword.map { ($0.name, $0) })
        guard
            let password = try arguments.given("from-password-file").map(Password.read)
                ?? Environment.variables[sourcePasswordVariable]
                ?? Password.prompt("password of \(user) at the source: ")
        else {
            throw .usage(
                "there is no password for '\(user)': set \(sourcePasswordVariable), or give --from-password-file")
        }
        settings.credentials = SASLCredentials(user: user, mechanism: mechanism) { password }
        return settings
    }
}
