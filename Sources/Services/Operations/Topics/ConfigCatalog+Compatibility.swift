import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

/// Topic settings that exist only because Kafka's tools set them. All protocols and the admin API accept them.
extension ConfigCatalog {
    /// All settings of topics, including those without effect here, sorted by name.
    package static let all = (ofTopics + [spread] + unusedOfTopics).sorted { $0.name < $1.name }

    /// The state machine only stores this setting, so it is not in `ofTopics`.
    private static let spread = ConfigDefinition(
        name: ConfigEntry.spreadMark.name, type: .string, defaultValue: "false",
        rule: .oneOf(["false", ConfigEntry.spreadMark.value, ConfigEntry.conflictMark.value]), level: .first,
        documentation: """
            Whether new RocketMQ groups start at the oldest message. A shard sets it when another shard has the same \
            topic, and sets 'conflict' if that breaks FIFO ordering or deduplication. Creating a topic with an \
            explicit false fails if another shard has it.
            """)

    /// Defines a setting that is accepted and stored, but has no effect. `reason` tells users why.
    package static func unused(
        _ name: ByteString, _ type: ConfigType, _ defaultValue: ByteString, _ rule: ConfigRule, _ reason: String
    ) -> ConfigDefinition {
        ConfigDefinition(
            name: name, type: type, defaultValue: defaultValue, rule: rule, level: .first,
            documentation: "Kept for tools. \(reason)")
    }

    /// Defines a setting that accepts only its default, because another value would promise what Holdfast does not do.
    private static func fixed(
        _ name: ByteString, _ type: ConfigType, _ value: ByteString, reason: String
    ) -> ConfigDefinition {
        ConfigDefinition(
            name: name, type: type, defaultValue: value, rule: .only(value, reason: reason), level: .first,
            documentation: "Always \(value), because \(reason).")
    }

    private static let unusedOfTopics: [ConfigDefinition] = {
        let storedAsSent = "Batches are stored as the producer compressed them."
        let notThrottled = "Replication is never throttled."
        let sharedLog = "Segments belong to the log that all topics share."
        let movedOnce = "Records move to tiered storage when their local retention ends."
        let gzipLevels: [ByteString] = ["-1"] + (1...9).map { "\($0)" }
        let codecs: [ByteString] = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]
        return [
            unused("compression.gzip.level", .int, "-1", .oneOf(gzipLevels), storedAsSent),
            unused("compression.lz4.level", .int, "9", .integer(1...17), storedAsSent),
            unused("compression.type", .string, "producer", .oneOf(codecs), storedAsSent),
            unused("compression.zstd.level", .int, "3", .integer(-131_072...22), storedAsSent),
            unused(
                "errors.deadletterqueue.group.enable", .boolean, "false", .boolean,
                "Each share group has its own dead-letter topic."),
            unused(
                "file.delete.delay.ms", .long, "60000", .integer(0...Int64.max),
                "Files belong to the shared log and are removed by its own rules."),
            unused("follower.replication.throttled.replicas", .list, "", .replicas, notThrottled),
            unused(
                "index.interval.bytes", .int, "4096", .integer(0...2_147_483_647),
                "The index has an entry for each run of batches in the log."),
            unused("leader.replication.throttled.replicas", .list, "", .replicas, notThrottled),
            unused(
                "max.decompressed.message.bytes", .int, "2147483639", .integer(1...2_147_483_639),
                "A node always limits the memory that it uses for decompression."),
            unused(
                "message.downconversion.enable", .boolean, "true", .boolean,
                "Clients get records in the format they are stored in."),
            unused(
                "message.format.version", .string, "3.0-IV1", .version, "Records are stored in the newest format."),
            fixed(
                "message.timestamp.difference.max.ms", .long, "9223372036854775807",
                reason: "message.timestamp.before.max.ms and message.timestamp.after.max.ms have replaced it"),
            unused("preallocate", .boolean, "false", .boolean, "Log files are always preallocated."),
            unused("remote.copy.lag.bytes", .long, "-1", .integer(-1...Int64.max), movedOnce),
            unused("remote.copy.lag.ms", .long, "0", .integer(-1...Int64.max), movedOnce),
            unused("segment.index.bytes", .int, "10485760", .integer(4...2_147_483_647), sharedLog),
            unused("segment.jitter.ms", .long, "0", .integer(0...Int64.max), sharedLog),
            unused(
                "unclean.leader.election.enable", .boolean, "false", .boolean,
                "A node that lacks acknowledged records never becomes leader."),
        ]
    }()
}
