import HoldfastBytes
import HoldfastBlockingClient
import HoldfastSystemIO

/// Addresses, TLS and login for the cluster that a command uses. Each value comes from a flag, an environment variable,
/// a cluster saved with `holdfast context`, or the default, in this order.
package struct ClusterSelection {
    package enum Port: String {
        case kafka = "bootstrap"
        case admin

        /// Addresses of the cluster that `cluster/up` starts on this machine.
        var local: String {
            switch self {
            case .kafka: "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"
            case .admin: "127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083"
            }
        }
    }

    static let passwordVariable = "HOLDFAST_PASSWORD"

    /// Environment variable for a flag: HOLDFAST_TLS_CA for "tls-ca".
    package static func variable(_ flag: String) -> String {
        "HOLDFAST_" + String(flag.uppercased().map { $0 == "-" ? "_" : $0 })
    }

    /// Environment variables for all commands that use a cluster. `holdfast serve` has its own variables.
    package static var variables: Set<String> {
        Set((Flag.kafkaCluster + Flag.adminCluster).map { variable($0.name) } + [passwordVariable])
    }

    private let arguments: Arguments
    private let port: Port
    private let environment: [String: String]
    /// Saved cluster that the command uses; nil if a flag or a variable has the addresses instead.
    private let context: Context?
    /// True if `--context` or HOLDFAST_CONTEXT names the context, which then overrides the environment variables.
    private let isContextExplicit: Bool

    /// Selects the cluster. If a flag or an environment variable gives the addresses, the saved cluster is ignored
    /// unless the user names it explicitly. This keeps a saved password from being sent to another cluster.
    package init(
        _ arguments: Arguments, _ port: Port, environment: [String: String] = Environment.variables,
        contexts: () throws(CommandError) -> ContextFile = ContextFile.read
    ) throws(CommandError) {
        self.arguments = arguments
        self.port = port
        self.environment = environment.filter { !$0.value.isEmpty }
        let isGiven = arguments.has(port.rawValue)
        let inEnvironment = self.environment[Self.variable("context")]
        let named = arguments.given("context") ?? (isGiven ? nil : inEnvironment)
        isContextExplicit = named != nil
        if let named {
            context = try contexts().context(named)
        } else if isGiven || self.environment[Self.variable(port.rawValue)] != nil {
            context = nil
        } else {
            context = try contexts().chosenContext
        }
    }

    /// Value of a cluster flag; nil if it is given nowhere and the default applies.
    private func value(_ name: String) -> String? {
        let variable = environment[Self.variable(name)]
        let own = context?.values[name]
        return arguments.given(name) ?? (isContextExplicit ? own ?? variable : variable ?? own)
    }

    private func isOn(_ name: String) throws(CommandError) -> Bool {
        switch value(name) {
        case nil, "false": return false
        case "true": return true
        case let other?: throw .usage("\(Self.variable(name)) '\(other)' is neither true nor false")
        }
    }

    // MARK: Addresses

    package func addresses() throws(CommandError) -> [Address] {
        let (text, source) = try addressList()
        if port == .admin { return try Arguments.adminAddresses(text, source).map(\.address) }
        return try Arguments.addresses(text, source)
    }

    /// Admin ports. Only a TLS flag on the command line implies HTTPS: a saved one may be meant for the Kafka ports.
    package func adminAddresses() throws(CommandError) -> [AdminAddress] {
        let (text, source) = try addressList()
        let prefersTLS = arguments.has("tls-ca") || arguments.has("tls-insecure")
        let list = try Arguments.adminAddresses(text, source, prefersTLS: prefersTLS)
        let context = try list.contains(where: \.usesTLS) ? adminTLS() : nil
        return list.map { AdminAddress(host: $0.host, port: $0.port, tls: $1 ? context : nil) }
    }

    private func adminTLS() throws(CommandError) -> TLSContext {
        let verifies = try !isOn("tls-insecure")
        do {
            return try TLSContext(authorities: value("tls-ca"), certificate: nil, key: nil, verifiesServer: verifies)
        } catch {
            throw .failed(error.description)
        }
    }

    private func addressList() throws(CommandError) -> (text: String, source: String) {
        let name = port.rawValue
        if arguments.has(name) { return (try arguments.text(name), "--\(name)") }
        if let context {
            guard let text = context.values[name] else {
                throw .usage("context '\(context.name)' has no \(name) addresses; give --\(name)")
            }
            return (text, "context '\(context.name)'")
        }
        let variable = Self.variable(name)
        return (environment[variable] ?? port.local, variable)
    }

    /// Sentence that says where the addresses come from; nil if they are on the command line.
    private var origin: String? {
        let name = port.rawValue
        let variable = Self.variable(name)
        if arguments.has(name) { return nil }
        if let context { return "The addresses are those of context '\(context.name)'." }
        if let text = environment[variable] { return "\(variable) is \(text)." }
        return "No cluster was named, so the command tried the default addresses on this machine.\n"
            + "Start a local cluster with 'cluster/up', or name a cluster with --\(name) HOST:PORT,\n"
            + "\(variable) or 'holdfast context use'."
    }

    /// Error for admin ports that cannot be reached. It also says where their addresses come from.
    func unreachable(_ reason: String) -> CommandError { .failed(reason + (origin.map { "\n" + $0 } ?? "")) }

    // MARK: Admin ports

    /// Token for the admin ports; nil if none is found. It comes from a token file or a key file, or else from the key
    /// of the local cluster that `cluster/up` has started.
    package func adminToken() throws(CommandError) -> AdminToken? {
        if arguments.has("key-file"), arguments.has("token-file") {
            throw .usage("give --key-file or --token-file, not both")
        }
        let flags = (arguments.given("token-file"), arguments.given("key-file"))
        let variables = (environment[Self.variable("token-file")], environment[Self.variable("key-file")])
        let saved = (context?.values["token-file"], context?.values["key-file"])
        for (tokenFile, keyFile) in isContextExplicit ? [flags, saved, variables] : [flags, variables, saved] {
            if let tokenFile { return try KeyFile.readToken(tokenFile) }
            if let keyFile { return AdminToken(.admin, key: try KeyFile.read(keyFile)) }
        }
        guard let file = KeyFile.ofLocalCluster(at: try addresses(), environment: environment) else { return nil }
        return AdminToken(.admin, key: try KeyFile.read(file))
    }

    // MARK: Kafka clients

    func clientSettings() throws(CommandError) -> ClientSettings {
        var settings = ClientSettings()
        settings.clientID = "holdfast-cli"
        settings.tls = try tls()
        settings.login = try login()
        settings.onRetry = { Progress.note($0) }
        if let limit = try timeoutMilliseconds() {
            settings.operationTimeoutMilliseconds = limit
            settings.reachTimeoutMilliseconds = limit
            settings.requestTimeoutMilliseconds = min(limit, settings.requestTimeoutMilliseconds)
        }
        return settings
    }

    /// Value of `--timeout` or `--timeout-ms`; nil if neither is given, so that the command's own default applies.
    package func timeoutMilliseconds() throws(CommandError) -> Int? {
        guard let text = value("timeout-ms") else {
            return try value("timeout").map { text throws(CommandError) in try Self.milliseconds(text) }
        }
        guard let milliseconds = Int(text), (1...3_600_000).contains(milliseconds) else {
            throw .usage("--timeout-ms '\(text)' is not a number from 1 to 3600000")
        }
        return milliseconds
    }

    private static func milliseconds(_ text: String) throws(CommandError) -> Int {
        guard let seconds = Double(text), seconds >= 0.001, seconds <= 3600 else {
            throw .usage("--timeout '\(text)' is not a number of seconds, such as 5 or 0.5")
        }
        return Int(seconds * Duration.seconds(1).fractional(.milliseconds))
    }

    /// TLS settings; nil if no TLS flag is given. Every TLS flag turns TLS on, not only `--tls`.
    private func tls() throws(CommandError) -> TLSSettings? {
        var tls = TLSSettings()
        tls.authorities = value("tls-ca")
        tls.certificate = value("client-certificate")
        tls.key = value("client-key")
        tls.verifiesBrokers = try !isOn("tls-insecure")
        return try isOn("tls") || tls != TLSSettings() ? tls : nil
    }

    private func login() throws(CommandError) -> LoginSettings? {
        guard let user = value("login") else { return nil }
        let name = value("sasl-mechanism") ?? LoginSettings.Mechanism.scramSHA512.rawValue
        guard let mechanism = LoginSettings.Mechanism(rawValue: name) else {
            let names = LoginSettings.Mechanism.allCases.map(\.rawValue).joined(separator: ", ")
            throw .usage("--sasl-mechanism '\(name)' is not one of \(names)")
        }
        return LoginSettings(user: user, password: try password(of: user), mechanism: mechanism)
    }

    /// Password for `user`. The saved cluster's password is used only if it belongs to the same user.
    private func password(of user: String) throws(CommandError) -> String {
        if let file = arguments.given("password-file") { return try Password.read(file: file) }
        let own = context?.values["login"] == user ? context : nil
        if isContextExplicit, let password = try own?.password() { return password }
        if let file = environment[Self.variable("password-file")] { return try Password.read(file: file) }
        if let password = environment[Self.passwordVariable] { return password }
        if let password = try own?.password() { return password }
        if let password = Password.prompt("password of \(user): ") { return password }
        throw .usage(
            "there is no password for '\(user)': set \(Self.passwordVariable), or name a file with --password-file")
    }

    /// Next step for the user after a connection error or a timeout; nil if there is none.
    func advice(on error: HoldfastError) throws(CommandError) -> String? {
        switch error {
        case .unreachable: return origin
        case .untrusted:
            return "If your own authority signed the brokers' certificates, name its certificate with --tls-ca FILE."
        case .tlsMismatch:
            return try tls() == nil
                ? "Add --tls to connect with TLS."
                : "Check the TLS flags: the port may have no TLS, or require --client-certificate."
        case .timedOut: return "'holdfast status --admin HOST:PORT,...' shows which nodes run and which one leads."
        case .refused, .malformed, .unsupported, .invalidArgument: return nil
        }
    }
}
