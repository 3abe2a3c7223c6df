import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastObjectStorage
import HoldfastOperations

/// Setting of `holdfast serve`: a flag `--name`, a line `name = value` in the configuration file, and an environment
/// variable HOLDFAST_NAME. Flags take precedence over the environment, and the environment over the file.
package struct Setting: Sendable {
    package let name: String
    package let placeholder: String
    package let help: String
    package let defaultValue: String?
    /// Valid values of an integer; nil for other types, or if the range depends on other settings.
    let range: ClosedRange<Int>?

    package var flag: String { "--\(name)" }
    package var environmentName: String {
        "HOLDFAST_" + String(name.uppercased().map { $0 == "-" ? "_" : $0 })
    }

    /// All settings, in the order of `--help`.
    package static let all: [Setting] = sections.flatMap { $0.settings }

    /// The settings by subject, as the reference lists them.
    static var sections: [(title: String, settings: [Setting])] {
        var list: [(title: String, settings: [Setting])] = [("Identity and peers", identity)]
        for type in Protocols.all { list.append((type.title, type.listenerSettings + type.featureSettings)) }
        list += [
            ("Connections and memory", connections), ("Security", security), ("OAuth", OAuthConfiguration.settings),
            ("Admin port and monitoring", monitoring),
            ("Storage", storage), ("Object storage", bucket), ("Backup and tiered storage", backup), ("Shards", shards),
            ("Testing", testing),
        ]
        return list
    }

    private static let mebibyte = 1 << 20
    private static let tebibyte = 1 << 40

    package static let bucket = [objectStore] + BucketSettings.options.map { Setting($0.name, $0.placeholder, $0.help) }

    private static let objectStore = Setting(
        "object-store", "s3://BUCKET/PREFIX",
        "bucket for continuous backup and tiered storage; 'off' stops the backup without an alarm")

    private static let identity: [Setting] = [
        Setting("data", "DIR", "data directory, initialized by 'holdfast format' (required)"),
        Setting(
            "node-id", "N", "id of this node, as passed to 'holdfast format'; required without id-from-hostname",
            in: 1...2_147_483_647),
        Setting("id-from-hostname", "true|false", "derive node-id from the host name: NAME-N is node N + 1", "false"),
        Setting(
            "auto-format", "true|false", "let an empty node join the cluster of its peers, or bootstrap one with them",
            "false"),
        Setting(
            "cluster-key-file", "FILE",
            "cluster key, as 32 bytes or as text (default: cluster.key in the data directory)"),
        Setting(
            "listen-host", "HOST",
            "host for the default Kafka, AMQP, admin and peer ports, such as 0.0.0.0; peers then gives the peer port"),
        Setting("peer-listen", "HOST:PORT", "address to listen on for other nodes", "127.0.0.1:7001"),
        Setting(
            "peers", "1=HOST:PORT,...",
            "peer addresses of the initial nodes and this one; overrides the addresses in the log (required)"),
        Setting(
            "election-ms", "MS", "election timeout; the actual timeout is random, up to twice this value", "300",
            in: 50...60_000),
        Setting(
            "heartbeat-ms", "MS", "interval between leader heartbeats; at most a third of election-ms", "50",
            in: 10...10_000),
    ]

    private static let connections: [Setting] = [
        NamedListener.setting,
        Setting(
            "max-connections", "N",
            """
            connection limit for the plaintext ports combined, and for each other port; reduced if the open file limit \
            is too low
            """,
            "10000", in: 1...1_000_000),
        Setting(
            "max-connections-per-host", "N",
            "connection limit per client address; raise it behind a proxy (default: max-connections / 2)",
            in: 1...1_000_000),
        Setting(
            "connections-max-idle-ms", "MS",
            "time after which an idle client is disconnected; at most 10 s before its first request", "600000",
            in: 1000...tebibyte),
        Setting(
            "max-request-bytes", "BYTES",
            "maximum size of a Kafka request, AMQP message or AMQP transaction; at most segment-bytes", "104857600",
            in: 1024...1_073_741_824),
        Setting(
            "memory-bytes", "BYTES",
            "memory available to the node; below 8GiB, the default resource limits shrink in proportion "
                + "(default: the memory of the machine or container)",
            in: MemoryBudget.minimumBytes...(1 << 50)),
        Setting(
            "receiver-threads", "N",
            "threads that receive and decrypt large requests; 0 leaves that to the event loop "
                + "(default: half of the cores, up to 8; 0 below four cores)",
            in: 0...64),
        Setting(
            "arriving-request-bytes", "BYTES",
            "total memory for incoming requests over 128 KB; gRPC clients have a separate pool of this size",
            "268435456", in: mebibyte...tebibyte),
        Setting(
            "unread-answer-bytes", "BYTES",
            "total memory for unread responses, not counting the first 64 KiB per connection", "268435456",
            in: mebibyte...tebibyte),
        Setting(
            "dedup-bytes", "BYTES",
            "memory for the message ids of all deduplication windows; the leader's value applies", "268435456",
            in: 65_536...2_147_483_648),
        Setting(
            "cache-bytes", "BYTES", "size of the cache of recent log entries; AMQP messages use at most a quarter",
            "67108864", in: 0...tebibyte),
        Setting(
            "commit-target-ms", "MS",
            "commit latency above which bulk producers are throttled; higher values trade latency for throughput", "5",
            in: 1...1000),
    ]

    private static let security: [Setting] = [
        Setting(
            "require-tls", "true|false",
            """
            allow no port without TLS; the default ports become 9093 for Kafka with SASL, 5671 for AMQP, and HTTPS for \
            admin-listen
            """, "false"),
        Setting("tls-certificate", "FILE", "certificate chain of the node, PEM"),
        Setting("tls-key", "FILE", "private key for tls-certificate, PEM"),
        Setting("tls-client-ca", "FILE", "require client certificates signed by one of these CAs, PEM"),
        Setting(
            "ssl-principal-mapping-rules", "RULE,...",
            "rules that map a certificate's subject to a user, such as RULE:CN=(.*)/$1/L", "DEFAULT"),
        Setting("authorization", "true|false", "enforce ACLs and permissions (default: true if clients authenticate)"),
        Setting("remote-guests", "true|false", "serve other machines on ports without authentication", "false"),
        Setting("allow-without-acl", "true|false", "allow access to resources that have no ACL", "false"),
        Setting("super-users", "User:NAME;...", "users who are allowed every operation"),
        Setting(
            "first-user-file", "FILE",
            "file with NAME:PASSWORD of the first administrator; turns authentication on, so keep it on all nodes"
        ),
        Setting("definitions-file", "FILE", "RabbitMQ definitions that a new cluster imports once; set on all nodes"),
        Setting(
            "peer-tls-certificate", "FILE",
            "certificate with the common name node-N, PEM (default: tls-certificate)"),
        Setting("peer-tls-key", "FILE", "private key for peer-tls-certificate, PEM (default: tls-key)"),
        Setting("peer-tls-ca", "FILE", "CAs that sign the peer certificates, PEM; enables TLS between nodes"),
    ]

    private static let monitoring: [Setting] = [
        Setting("admin-listen", "HOST:PORT", "address of the web UI, the admin API and /metrics", "127.0.0.1:8081"),
        Setting("admin-tls", "true|false", "require HTTPS on the admin port, using tls-certificate", "false"),
        Setting("admin-hosts", "NAME,...", "additional host names that the admin port accepts"),
        Setting(
            "admin-open-reads", "true|false",
            """
            allow GET requests without a token; health checks never need one (default: only local ones, and none with \
            access control)
            """),
        Setting(
            "metrics-max-queues", "N", "maximum number of queues with their own series in /metrics", "1000",
            in: 0...10_000),
        Setting(
            "metrics-max-topics", "N", "maximum number of topics with their own series in /metrics", "1000",
            in: 0...10_000),
        Setting(
            "metrics-max-groups", "N", "maximum number of groups with their own series in /metrics", "1000",
            in: 0...10_000),
        Setting(
            "loss-alarm-ms", "MS", "how long an alarm lasts after messages are lost or rejected; 0 disables it",
            "300000", in: 0...3_600_000),
        Setting(
            "transaction-alarm-ms", "MS", "age at which an open Kafka transaction raises an alarm", "120000",
            in: 100...2_147_483_647),
        Setting("log-level", "debug|info|warn|error", "minimum severity to log", "info"),
    ]

    private static let storage: [Setting] = [
        Setting("segment-bytes", "BYTES", "size of each log segment", "134217728", in: mebibyte...2_147_483_648),
        Setting(
            "min-free-bytes", "BYTES",
            """
            free disk space below which writes are rejected; at least 2.5 times segment-bytes, or 0 for no limit \
            (default: 3 times segment-bytes)
            """,
            in: 0...(1 << 60)),
        Setting(
            "max-held-bytes", "BYTES",
            "maximum size of old segments kept only for a follower or a backup (default: 4 times segment-bytes)",
            in: 0...(1 << 60)),
        Setting(
            "snapshot-bytes", "BYTES",
            "bytes written to the log between snapshots; raised to 8 times the size of the last snapshot", "268435456",
            in: mebibyte...tebibyte),
        Setting("retention-check-ms", "MS", "interval between retention checks", "300000", in: 100...86_400_000),
        Setting(
            "rewrite-check-ms", "MS", "maximum interval between checks for topics to compact and sparse segments",
            "15000", in: 100...86_400_000),
        Setting(
            "allow-volatile-data", "true|false",
            "suppress the alarm for a data directory in memory or on an overlay file system", "false"),
    ]

    private static let backup: [Setting] = [
        Setting(
            "backup-keep-hours", "N", "point-in-time recovery window; the bucket keeps all traffic of this period",
            "48", in: 1...9_000),
        Setting(
            "backup-keep-ms", "MS", "recovery window in milliseconds; overrides backup-keep-hours",
            in: 100...(1 << 35)),
        Setting(
            "backup-upload-interval-ms", "MS",
            "interval between log uploads; losing the whole cluster loses about this much data", "1000",
            in: 10...3_600_000),
        Setting(
            "base-backup-interval-ms", "MS", "interval between base backups and deletions of expired objects",
            "3600000", in: 100...86_400_000),
        Setting(
            "backup-alarm-age-ms", "MS", "continuous backup lag that raises the backup-behind alarm", "60000",
            in: 100...86_400_000),
        Setting(
            "backup-max-age-hours", "N", "age of the last backup that raises an alarm; 0 disables it", "0",
            in: 0...100_000),
        Setting(
            "remote-segment-bytes", "BYTES", "target size of a remote segment; a segment can be about twice as large",
            "16777216", in: 16_384...33_554_432),
    ]

    private static let shards: [Setting] = [
        Setting(
            "shard", "N", "shard that this node belongs to; cannot be changed after its first start", "0",
            in: ShardSettings.numbers),
        Setting(
            "shards", "N=HOST:PORT,...;...",
            "admin addresses of the other shards; non-loopback addresses require https://"),
        Setting(
            "shards-ca-file", "FILE",
            "CAs that sign the certificates of the other shards, PEM (default: the system's trust store)"),
        Setting(
            "shards-token-file", "FILE",
            """
            file with a line N=TOKEN, from 'holdfast token --scope shard', for each shard that has a different cluster \
            key
            """),
    ]

    private static let testing: [Setting] = [
        Setting(
            "unsafe-cut-file", "PATH",
            "for tests only: file in which cluster/cut lists the links to cut; requires a loopback peer-listen")
    ]

    init(
        _ name: String, _ placeholder: String, _ help: String, _ defaultValue: String? = nil,
        in range: ClosedRange<Int>? = nil
    ) {
        self.name = name
        self.placeholder = placeholder
        self.help = help
        self.defaultValue = defaultValue
        self.range = range
    }

    package static var help: String {
        let width = all.map { $0.flag.count + $0.placeholder.count + 1 }.max() ?? 0
        return all.map { setting in
            let left = "\(setting.flag) \(setting.placeholder)"
            let padding = String(repeating: " ", count: width - left.count + 2)
            let suffix = setting.defaultValue.map { " [\($0)]" } ?? ""
            return "  \(left)\(padding)\(setting.help)\(suffix)"
        }.joined(separator: "\n")
    }
}

extension Setting {
    /// Names of the settings of nodes, topics and groups.
    package static var namesOfAllKinds: [String] {
        all.map(\.name) + (ConfigCatalog.all + ConfigCatalog.ofSubscriptions).map(\.name.description)
    }
}
