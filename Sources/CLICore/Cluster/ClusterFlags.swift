import HoldfastBlockingClient

extension Flag {
    static let kafkaCluster = clusterFlags([
        Flag("bootstrap", "HOST:PORT,...", "Kafka addresses of some nodes", default: ClusterSelection.Port.kafka.local),
        context,
        Flag(switch: "tls", "connect with TLS; the other TLS flags do so, too"),
        Flag("tls-ca", "FILE", "certificates of trusted authorities, PEM [those of the operating system]"),
        Flag(switch: "tls-insecure", "accept any certificate; for tests only"),
        Flag("client-certificate", "FILE", "your certificate, PEM, if the nodes require one"),
        Flag("client-key", "FILE", "private key of your certificate, PEM, if it is in another file"),
        Flag("login", "USER", "log in (SASL); HOLDFAST_PASSWORD or --password-file has the password"),
        Flag("password-file", "FILE", "file with the password in its first line"),
        Flag(
            "sasl-mechanism", LoginSettings.Mechanism.allCases.map(\.rawValue).joined(separator: "|"),
            "login method", default: LoginSettings.Mechanism.scramSHA512.rawValue),
        Flag("timeout", "SECONDS", "give up after this time [30, or 5 if no node can be reached]"),
    ])

    /// Cluster flags for `holdfast spool`. Unlike `kafkaCluster`, there are no default addresses, and `--timeout`
    /// limits one request, not the retries.
    package static let spoolCluster = clusterFlags(
        [Flag("bootstrap", "HOST:PORT,...", "Kafka addresses of some nodes", alias: "to")])
        + kafkaCluster.filter { $0.name != "bootstrap" && $0.name != "timeout" }
        + clusterFlags([Flag("timeout", "SECONDS", "longest wait for an answer; the spool then connects again [10]")])

    /// Flags for commands that use the admin ports of a cluster.
    package static let adminCluster = clusterFlags([
        Flag(
            "admin", "HOST:PORT,...", "admin addresses of the nodes; https://HOST:PORT for TLS",
            default: ClusterSelection.Port.admin.local),
        context, adminTimeout, Flag("timeout-ms", "MS", "like --timeout, in milliseconds"),
        Flag("key-file", "FILE", "the file cluster.key in the data directory of a node; needed for changes"),
        Flag("token-file", "FILE", "file with the output of 'holdfast token', instead of --key-file"),
    ]) + kafkaCluster.filter { $0.name == "tls-ca" || $0.name == "tls-insecure" }

    private static let context = Flag("context", "NAME", "a cluster saved with 'holdfast context add'")
    private static let adminTimeout = Flag("timeout", "SECONDS", "give up after this time")

    private static func clusterFlags(_ flags: [Flag]) -> [Flag] {
        flags.map { flag in
            var flag = flag
            flag.isClusterFlag = true
            return flag
        }
    }
}
