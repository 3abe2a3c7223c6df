import HoldfastBroker

/// Setting of `holdfast serve`: a flag `--name`, a line `name = value` in the configuration file, and an environment
/// variable HOLDFAST_NAME. Flags take precedence over the environment, and the environment over the file.
package struct Setting: Sendable {
    package let name: String
    package let placeholder: String
    package let help: String
    package let defaultValue: String?

    package var flag: String { "--\(name)" }
    package var environmentName: String {
        "HOLDFAST_" + String(name.uppercased().map { $0 == "-" ? "_" : $0 })
    }

    package static let all: [Setting] = [
        Setting("data", "DIR", "data directory, made by `holdfast format`"),
        Setting("node-id", "N", "this node's number; must be the one the directory was formatted with"),
        Setting("kafka-listen", "HOST:PORT", "address for Kafka clients", "127.0.0.1:9092"),
        Setting("kafka-advertise", "HOST:PORT", "address that Kafka clients are told (default: kafka-listen)"),
        Setting("rack", "NAME", "rack or zone of this machine, told to Kafka clients"),
        Setting("first-broker-id", "N", "Kafka's broker id of node 1; node 2 has the next one", "1"),
        Setting("plain-listener", "true|false", "listen on kafka-listen itself, without TLS and logins", "true"),
        Setting("ssl-port-offset", "N", "also listen with TLS, on port kafka-listen + N"),
        Setting("sasl-port-offset", "N", "also listen for logins without TLS, on port kafka-listen + N"),
        Setting("sasl-ssl-port-offset", "N", "also listen for logins with TLS, on port kafka-listen + N"),
        Setting("secure-host", "HOST", "host of the TLS and login ports (default: that of kafka-listen)"),
        Setting("amqp-listen", "HOST:PORT|off", "address for RabbitMQ clients", "127.0.0.1:5672"),
        Setting("amqp-tls-listen", "HOST:PORT|off", "address for RabbitMQ clients with TLS", "off"),
        Setting(
            "amqp-login", "true|false",
            "check the passwords of RabbitMQ clients (default: true if Kafka clients are checked)"),
        Setting("amqp-remote-guests", "true|false", "without amqp-login, serve other machines, too", "false"),
        Setting("amqp-vhosts", "NAME;...|*", "virtual hosts that RabbitMQ clients may open", "/"),
        Setting("amqp-max-message-bytes", "BYTES", "largest body of a RabbitMQ client's message", "16777216"),
        Setting("tls-certificate", "FILE", "the node's certificate and the intermediate ones, PEM"),
        Setting("tls-key", "FILE", "key of the node's certificate, PEM"),
        Setting("tls-client-ca", "FILE", "clients need a certificate signed by one of these authorities, PEM"),
        Setting("authorization", "true|false", "clients may do only what ACLs allow", "false"),
        Setting("allow-without-acl", "true|false", "clients may use everything that no ACL mentions", "false"),
        Setting("super-users", "User:NAME;...", "users who may do everything"),
        Setting("peer-listen", "HOST:PORT", "address for the other nodes", "127.0.0.1:7001"),
        Setting("peers", "1=HOST:PORT,...", "peer addresses of the first nodes and of this one"),
        Setting("peer-tls-certificate", "FILE", "use TLS between nodes: certificate with the common name node-N, PEM"),
        Setting("peer-tls-key", "FILE", "key of that certificate, PEM"),
        Setting("peer-tls-ca", "FILE", "authorities that sign the certificates of the nodes, PEM"),
        Setting("admin-listen", "HOST:PORT", "address for /metrics, /health and /status", "127.0.0.1:8081"),
        Setting("admin-hosts", "NAME,...", "further host names by which the admin port is reached"),
        Setting("admin-open-reads", "true|false", "GET requests need no token; /health never needs one", "true"),
        Setting("metrics-max-queues", "N", "most queues with series of their own in /metrics", "1000"),
        Setting("metrics-max-topics", "N", "most topics with series of their own in /metrics", "1000"),
        Setting("metrics-max-groups", "N", "most groups with series of their own in /metrics", "1000"),
        Setting("auto-create-topics", "true|false", "create a topic when a client first asks for it", "true"),
        Setting("default-partitions", "N", "partitions of a topic created without a count", "1"),
        Setting("group-rebalance-delay-ms", "MS", "time that a new group waits for more members", "3000"),
        Setting("group-min-session-ms", "MS", "shortest session timeout that a group member may request", "6000"),
        Setting("group-max-session-ms", "MS", "longest session timeout that a group member may request", "1800000"),
        Setting("group-max-size", "N", "most members of one group", "10000"),
        Setting("group-consumer-session-ms", "MS", "session timeout in the consumer protocol (KIP-848)", "45000"),
        Setting("group-consumer-heartbeat-ms", "MS", "heartbeat interval in the consumer protocol (KIP-848)", "5000"),
        Setting("offset-retention-minutes", "N", "minutes that a group without members keeps its offsets", "10080"),
        Setting("offset-metadata-max-bytes", "BYTES", "longest text that a client may store with an offset", "4096"),
        Setting("transaction-max-timeout-ms", "MS", "longest timeout that a producer may request", "900000"),
        Setting("transactional-id-expiration-ms", "MS", "time that an idle transactional id is kept", "604800000"),
        Setting("producer-id-expiration-ms", "MS", "time that an idle idempotent producer is kept", "86400000"),
        Setting(
            "offsets-topic", "true|false", "also write committed offsets to __consumer_offsets, for tools that read it",
            "false"),
        Setting("rewrite-check-ms", "MS", "interval between checks for topics to compact and sparse files", "15000"),
        Setting("retention-check-ms", "MS", "interval between checks for records that are too old", "300000"),
        Setting("max-request-bytes", "BYTES", "largest Kafka request", "104857600"),
        Setting(
            "arriving-request-bytes", "BYTES", "memory for arriving requests over 128 KB, all clients together",
            "268435456"),
        Setting("max-connections", "N", "connections on the plain ports together, and on each other port", "10000"),
        Setting("max-connections-per-host", "N", "client connections from one address (default: max-connections / 2)"),
        Setting("connections-max-idle-ms", "MS", "time after which a silent client is disconnected", "600000"),
        Setting("unread-answer-bytes", "BYTES", "answers that are not read yet, all clients together", "268435456"),
        Setting("segment-bytes", "BYTES", "size of one log file", "134217728"),
        Setting(
            "min-free-bytes", "BYTES",
            "free disk space below which no records are taken, 0 for no limit (default: twice segment-bytes)"),
        Setting("cache-bytes", "BYTES", "newest log entries kept in memory", "67108864"),
        Setting("snapshot-bytes", "BYTES", "log bytes between two snapshots of the state", "268435456"),
        Setting(
            "max-cluster-level", "N", "behave like an older build, which supports no higher cluster level",
            "\(ClusterLevel.supported.upperBound)"),
        Setting("election-ms", "MS", "silence after which a follower asks for votes (up to twice this)", "300"),
        Setting("heartbeat-ms", "MS", "interval of the leader's heartbeats", "50"),
        Setting("log-level", "debug|info|warn|error", "least severe log line that is printed", "info"),
    ]

    init(_ name: String, _ placeholder: String, _ help: String, _ defaultValue: String? = nil) {
        self.name = name
        self.placeholder = placeholder
        self.help = help
        self.defaultValue = defaultValue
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
