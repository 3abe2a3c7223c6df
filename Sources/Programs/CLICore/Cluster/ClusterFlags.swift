import HoldfastClient

extension Flag {
    /// Flags of every command that uses a cluster. One of the addresses is enough.
    package static let cluster = clusterFlags(
        [
            Flag("bootstrap", "HOST:PORT,...", "Kafka addresses of one or more nodes", default: PortKind.kafka.local),
            Flag(
                "admin", "HOST:PORT,...", "admin addresses, with or instead of --bootstrap; https://HOST:PORT for TLS"),
            Flag("amqp", "HOST:PORT,...", "AMQP addresses, if the advertised ones are unreachable"),
        ] + access + [
            Flag("key-file", "FILE", "a node's cluster.key, to authorize admin requests without --login"),
            Flag("token-file", "FILE", "file with a token from 'holdfast token', instead of --key-file"),
            Flag("timeout", "SECONDS", "time limit, such as 5 or 2m"),
            Flag("timeout-ms", "MS", "time limit in milliseconds"),
        ])

    private static let access = [
        Flag("context", "NAME", "context saved with 'holdfast context add'"),
        Flag(switch: "tls", "connect with TLS; implied by the other TLS flags"),
        Flag("tls-ca", "FILE", "trusted CA certificates, PEM [the system's trust store]"),
        Flag(switch: "tls-insecure", "skip certificate verification; for testing only"),
        Flag("client-certificate", "FILE", "client certificate for mutual TLS, PEM"),
        Flag("client-key", "FILE", "private key of the client certificate, PEM, if in a separate file"),
        Flag("login", "USER", "authenticate as this user, with HOLDFAST_PASSWORD or --password-file"),
        Flag("password-file", "FILE", "read the password from the first line of this file"),
        Flag("oauth-token-file", "FILE", "authenticate with the OAuth token in this file, instead of --login"),
        Flag(
            "sasl-mechanism", SASLCredentials.Mechanism.withPassword.map(\.name).joined(separator: "|"),
            "SASL mechanism for Kafka ports", default: SASLCredentials.Mechanism.scramSHA512.name),
    ]

    /// Flags for the source of an import: TLS and authentication, with the prefix "from-".
    static let sourceAccess = access.filter { $0.name != "context" }.map { flag in
        let name = "from-" + flag.name
        let help =
            flag.name == "login"
            ? "user of the source, with \(ClusterSelection.sourcePasswordVariable) or --from-password-file"
            : "like --\(flag.name), for the source"
        return flag.placeholder.map { Flag(name, $0, help, default: flag.defaultValue) } ?? Flag(switch: name, help)
    }

    /// Cluster flags for `holdfast spool`. It has no default addresses, and `--timeout` limits one request.
    package static let spoolCluster: [Flag] =
        [
            Flag("bootstrap", "HOST:PORT,...", "Kafka addresses of one or more nodes", alias: "to"),
            Flag("timeout", "SECONDS", "request timeout, after which the spool reconnects [10]"),
        ] + clusterFlags(access)

    private static func clusterFlags(_ flags: [Flag]) -> [Flag] {
        flags.map { flag in
            var flag = flag
            flag.isClusterFlag = true
            return flag
        }
    }
}

extension SASLCredentials.Mechanism {
    /// The mechanisms for `--login`.
    static let withPassword = allCases.filter { $0 != .oauthBearer }
}
