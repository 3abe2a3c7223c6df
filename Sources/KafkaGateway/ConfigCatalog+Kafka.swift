import HoldfastBroker

/// Definitions of the settings that Kafka's tools can read and change. Each list is sorted by name.
extension ConfigCatalog {
    /// All settings of topics, including those without effect here.
    package static let all = (ofTopics + unusedOfTopics).sorted { $0.name < $1.name }

    /// Broker settings that can change while the cluster runs. They apply to all nodes.
    static let ofBrokers: [ConfigDefinition] = {
        let defaults = brokerNames.compactMap { name, topicName in
            all.definition(of: topicName).map {
                ConfigDefinition(
                    name: name, type: $0.type, defaultValue: $0.defaultValue, rule: $0.rule,
                    documentation: $0.documentation)
            }
        }
        return (defaults + unusedOfBrokers).sorted { $0.name < $1.name }
    }()

    /// Settings that can differ between consumer groups (KIP-848). A node's configuration file has their defaults.
    static let ofGroups: [ConfigDefinition] = [
        ConfigDefinition(
            name: "consumer.heartbeat.interval.ms", type: .int, defaultValue: "5000", rule: .integer(10...600_000),
            documentation: "Interval between the heartbeats of a member."),
        ConfigDefinition(
            name: "consumer.session.timeout.ms", type: .int, defaultValue: "45000", rule: .integer(100...1_800_000),
            documentation: "Time without a heartbeat after which a member is removed."),
    ]

    /// Error if the topic setting `name` cannot have `value`; nil if it can.
    static func refusal(of name: String, value: String) -> BrokerError? { all.refusal(of: name, value: value) }

    /// Broker setting with the default for a topic setting, such as `log.retention.ms` for `retention.ms`; nil if none.
    static func brokerName(of topicName: String) -> String? { brokerNames.first { $0.topic == topicName }?.broker }

    private static func unused(
        _ name: String, _ type: ConfigType, _ defaultValue: String, _ rule: ConfigRule, _ reason: String
    ) -> ConfigDefinition {
        ConfigDefinition(
            name: name, type: type, defaultValue: defaultValue, rule: rule, documentation: "Kept for tools. \(reason)")
    }

    private static let unusedOfTopics: [ConfigDefinition] = {
        let storedAsSent = "Batches are stored as the producer compressed them."
        let flush = "When a record is flushed, holdfast.flush says."
        let notThrottled = "Followers are never slowed down."
        let localOnly = "Records stay on the nodes' disks."
        let sharedLog = "Segments belong to the log that all topics share."
        let gzipLevels = ["-1"] + (1...9).map { "\($0)" }
        let codecs = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]
        return [
            unused("compression.gzip.level", .int, "-1", .oneOf(gzipLevels), storedAsSent),
            unused("compression.lz4.level", .int, "9", .integer(1...17), storedAsSent),
            unused("compression.type", .string, "producer", .oneOf(codecs), storedAsSent),
            unused("compression.zstd.level", .int, "3", .integer(-131_072...22), storedAsSent),
            unused(
                "file.delete.delay.ms", .long, "60000", .integer(0...Int64.max),
                "Files belong to the shared log and are removed by its own rules."),
            unused("flush.messages", .long, "9223372036854775807", .integer(1...Int64.max), flush),
            unused("flush.ms", .long, "9223372036854775807", .integer(0...Int64.max), flush),
            unused("follower.replication.throttled.replicas", .list, "", .replicas, notThrottled),
            unused(
                "index.interval.bytes", .int, "4096", .integer(0...2_147_483_647),
                "The index has an entry for each run of batches in the log."),
            unused("leader.replication.throttled.replicas", .list, "", .replicas, notThrottled),
            unused("local.retention.bytes", .long, "-2", .integer(-2...Int64.max), localOnly),
            unused("local.retention.ms", .long, "-2", .integer(-2...Int64.max), localOnly),
            unused(
                "message.downconversion.enable", .boolean, "true", .boolean,
                "Clients get records in the format they are stored in."),
            unused(
                "message.format.version", .string, "3.0-IV1", .version, "Records are stored in the newest format."),
            unused(
                "message.timestamp.difference.max.ms", .long, "9223372036854775807", .integer(0...Int64.max),
                "message.timestamp.before.max.ms and message.timestamp.after.max.ms decide."),
            unused("preallocate", .boolean, "false", .boolean, "Log files are always preallocated."),
            unused("remote.log.copy.disable", .boolean, "false", .boolean, localOnly),
            unused("remote.log.delete.on.disable", .boolean, "false", .boolean, localOnly),
            unused("remote.storage.enable", .boolean, "false", .boolean, localOnly),
            unused("segment.index.bytes", .int, "10485760", .integer(4...2_147_483_647), sharedLog),
            unused("segment.jitter.ms", .long, "0", .integer(0...Int64.max), sharedLog),
            ConfigDefinition(
                name: "unclean.leader.election.enable", type: .boolean, defaultValue: "false",
                rule: .oneOf(["false"]),
                documentation: "Always false: a node that lacks acknowledged records cannot become leader."),
        ]
    }()

    /// Broker settings that have no effect here. They are accepted, because tools change them on running Kafka brokers.
    private static let unusedOfBrokers: [ConfigDefinition] = {
        let ownThreads = "The number of threads is fixed."
        let notThrottled = "Followers are never slowed down."
        let settings = [
            ("background.threads", "10", ownThreads), ("log.cleaner.threads", "1", ownThreads),
            ("num.io.threads", "8", ownThreads), ("num.network.threads", "3", ownThreads),
            ("num.recovery.threads.per.data.dir", "2", ownThreads), ("num.replica.fetchers", "1", ownThreads),
            ("follower.replication.throttled.rate", "9223372036854775807", notThrottled),
            ("leader.replication.throttled.rate", "9223372036854775807", notThrottled),
            ("replica.alter.log.dirs.io.max.bytes.per.second", "9223372036854775807", "A node has one directory."),
            ("sasl.kerberos.min.time.before.relogin", "60000", "There is no login by Kerberos."),
        ]
        return settings.map { unused($0.0, .long, $0.1, .integer(0...Int64.max), $0.2) }
    }()
}

extension ConfigType {
    /// Number that stands for this type in Kafka's protocol (KIP-569).
    var kafkaNumber: Int8 {
        switch self {
        case .boolean: 1
        case .string: 2
        case .int: 3
        case .long: 5
        case .double: 6
        case .list: 7
        }
    }
}

extension AclResource {
    /// Name of the only resource of type `cluster`.
    static let clusterName = "kafka-cluster"
}

extension QuotaKind {
    /// Name of this kind of quota in Kafka's protocol (KIP-546).
    var name: String {
        switch self {
        case .producerByteRate: "producer_byte_rate"
        case .consumerByteRate: "consumer_byte_rate"
        case .requestPercentage: "request_percentage"
        }
    }
}
