import HoldfastBytes
import HoldfastRecords

/// Definitions of all topic settings. Some of them get their default from a setting of the brokers (`brokerNames`).
package enum ConfigCatalog {
    /// Name of the setting that gives a topic a second broker name in RocketMQ's routes.
    package static let secondBrokerName: ByteString = "holdfast.second.broker.name"
    /// Name of the setting with which retention waits for the groups of a topic.
    package static let keepUnreadName: ByteString = "holdfast.retention.keep.unread"
    /// Name of the setting with which a topic keeps its old records in the bucket (KIP-405).
    package static let remoteStorageName: ByteString = "remote.storage.enable"
    static let deleteOnDisableName: ByteString = "remote.log.delete.on.disable"
    /// Names of all settings for old records in the bucket. A stream takes them, too.
    package static let tieringNames: [ByteString] = [
        "local.retention.bytes", "local.retention.ms", "remote.log.copy.disable", deleteOnDisableName,
        remoteStorageName,
    ]

    /// All settings of topics, sorted by name.
    package static let ofTopics: [ConfigDefinition] = [
        ConfigDefinition(
            name: "cleanup.policy", type: .list, defaultValue: "delete", rule: .listOf(["delete", "compact"]),
            documentation: "What happens to old records: deleted by retention, the last of each key kept, both, or "
                + "nothing, if it is empty."),
        ConfigDefinition(
            name: "delete.retention.ms", type: .long, defaultValue: "86400000", rule: .integer(0...Int64.max),
            documentation: "How long delete markers of a compacted topic are kept."),
        ConfigDefinition(
            name: "flush.messages", type: .long, defaultValue: "9223372036854775807", rule: .integer(1...Int64.max),
            documentation: "Any value but the default overrules holdfast.flush=async, so each record is flushed."),
        ConfigDefinition(
            name: "flush.ms", type: .long, defaultValue: "9223372036854775807", rule: .integer(0...Int64.max),
            documentation: "A value below 10 overrules holdfast.flush=async, so each record is flushed."),
        ConfigDefinition(
            name: "holdfast.acks.leader", type: .string, defaultValue: "deny", rule: .oneOf(["deny", "allow"]),
            documentation: "Whether acks=1 is answered once the leader alone has a record on disk, which a change of "
                + "leader may lose; without it, acks=1 waits for the majority."),
        ConfigDefinition(
            name: DedupSettings.idName, type: .string, defaultValue: "", rule: .shortText,
            documentation: "Header or property that has a message's id for deduplication. If empty: message-id, or "
                + "else UNIQ_KEY."),
        ConfigDefinition(
            name: DedupSettings.windowName, type: .long, defaultValue: "0",
            rule: .integer(0...MessageProperties.maximumLifetime),
            documentation: "Time in milliseconds in which a message with a known id is acknowledged, but not stored "
                + "again; 0 turns deduplication off."),
        ConfigDefinition(
            name: "holdfast.flush", type: .string, defaultValue: "sync", rule: .oneOf(["sync", "async"]),
            documentation: "Whether a record is acknowledged once a majority has it on disk, or in memory and up to "
                + "10 ms later on disk; async loses records if a majority of the machines crashes at once."),
        ConfigDefinition(
            name: SubscriptionSettings.messageTypeName, type: .string, defaultValue: "normal",
            rule: .oneOf(["normal", "fifo"]),
            documentation: "With fifo, RocketMQ's gRPC and POP consumers get the messages of each partition in order. "
                + "Only such a topic takes the FIFO messages of gRPC producers."),
        ConfigDefinition(
            name: keepUnreadName, type: .string, defaultValue: "false", rule: .oneOf(["false", "true"]),
            documentation: "Whether retention keeps a record until all groups of the topic have read it. A group that "
                + "has stopped can then fill the disks. A compacted topic refuses it."),
        ConfigDefinition(
            name: secondBrokerName, type: .string, defaultValue: "false", rule: .oneOf(["false", "true"]),
            documentation: "Whether RocketMQ's producers get each partition at a second node, too. They retry there "
                + "at once, but keys lose their order. A FIFO topic ignores it."),
        ConfigDefinition(
            name: "local.retention.bytes", type: .long, defaultValue: "-2", rule: .integer(-2...Int64.max),
            documentation: "With remote.storage.enable: bytes of a partition on the nodes' disks above which its "
                + "oldest records move to the bucket; -1 for no limit, -2 for retention.bytes."),
        ConfigDefinition(
            name: "local.retention.ms", type: .long, defaultValue: "-2", rule: .integer(-2...Int64.max),
            documentation: "With remote.storage.enable: age in milliseconds above which records move to the bucket; "
                + "-1 for no limit, -2 for retention.ms."),
        ConfigDefinition(
            name: "max.compaction.lag.ms", type: .long, defaultValue: "9223372036854775807",
            rule: .integer(1...Int64.max),
            documentation: "The longest a record of a compacted topic stays uncompacted."),
        ConfigDefinition(
            name: "max.message.bytes", type: .int, defaultValue: "1048588", rule: .integer(0...2_147_483_647),
            documentation: "Largest record batch accepted, in bytes, after compression."),
        ConfigDefinition(
            name: "message.timestamp.after.max.ms", type: .long, defaultValue: "3600000", rule: .integer(0...Int64.max),
            documentation: "How far a producer's timestamp may lie ahead of now, in milliseconds."),
        ConfigDefinition(
            name: "message.timestamp.before.max.ms", type: .long, defaultValue: "9223372036854775807",
            rule: .integer(0...Int64.max),
            documentation: "How far a producer's timestamp may lie behind now, in milliseconds."),
        ConfigDefinition(
            name: "message.timestamp.type", type: .string, defaultValue: "CreateTime",
            rule: .oneOf(["CreateTime", "LogAppendTime"]),
            documentation: "Whether records carry the producer's time or the time the leader took them."),
        ConfigDefinition(
            name: "min.cleanable.dirty.ratio", type: .double, defaultValue: "0.5", rule: .ratio,
            documentation: "Share of uncompacted records at which a compacted topic is cleaned."),
        ConfigDefinition(
            name: "min.compaction.lag.ms", type: .long, defaultValue: "0", rule: .integer(0...Int64.max),
            documentation: "The shortest a record of a compacted topic stays uncompacted."),
        ConfigDefinition(
            name: "min.insync.replicas", type: .int, defaultValue: "1", rule: .integer(1...2_147_483_647),
            documentation: "Nodes that have a record on disk before acks=all or a confirm; at least a majority."),
        ConfigDefinition(
            name: "remote.log.copy.disable", type: .boolean, defaultValue: "false", rule: .boolean,
            documentation: "Whether no more records move to the bucket. Those that are there stay readable."),
        ConfigDefinition(
            name: deleteOnDisableName, type: .boolean, defaultValue: "false", rule: .boolean,
            documentation: "Whether remote.storage.enable may be turned off, which deletes the records in the bucket."),
        ConfigDefinition(
            name: remoteStorageName, type: .boolean, defaultValue: "false", rule: .boolean,
            documentation: "Whether records move to the bucket after their local retention. The bucket is then their "
                + "only copy. Queues other than streams, compacted topics and clusters without a bucket refuse it."),
        ConfigDefinition(
            name: "retention.bytes", type: .long, defaultValue: "-1", rule: .integer(-1...Int64.max),
            documentation: "Bytes of a partition above which its oldest records go; -1 for no limit."),
        ConfigDefinition(
            name: "retention.ms", type: .long, defaultValue: "604800000", rule: .integer(-1...Int64.max),
            documentation: "Age in milliseconds above which records go; -1 for no limit."),
        ConfigDefinition(
            name: "segment.bytes", type: .int, defaultValue: "1073741824", rule: .integer(14...2_147_483_647),
            documentation: "Compaction does not wait for segment.ms if so many bytes of the partition follow. "
                + "Otherwise kept for tools: all topics share the segments of one log."),
        ConfigDefinition(
            name: "segment.ms", type: .long, defaultValue: "10000", rule: .integer(1...Int64.max),
            documentation: "How long compaction leaves a partition's newest records alone, in milliseconds. "
                + "Otherwise kept for tools: all topics share the segments of one log."),
    ]

    /// Pairs of setting names. The value of the broker setting is the default for the topic setting.
    package static let brokerNames: [(broker: ByteString, topic: ByteString)] = [
        ("compression.gzip.level", "compression.gzip.level"), ("compression.lz4.level", "compression.lz4.level"),
        ("compression.type", "compression.type"), ("compression.zstd.level", "compression.zstd.level"),
        ("log.cleaner.delete.retention.ms", "delete.retention.ms"),
        ("log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms"),
        ("log.cleaner.min.cleanable.ratio", "min.cleanable.dirty.ratio"),
        ("log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms"), ("log.cleanup.policy", "cleanup.policy"),
        ("log.flush.interval.messages", "flush.messages"), ("log.flush.interval.ms", "flush.ms"),
        ("log.index.interval.bytes", "index.interval.bytes"), ("log.index.size.max.bytes", "segment.index.bytes"),
        ("log.local.retention.bytes", "local.retention.bytes"), ("log.local.retention.ms", "local.retention.ms"),
        ("log.message.timestamp.after.max.ms", "message.timestamp.after.max.ms"),
        ("log.message.timestamp.before.max.ms", "message.timestamp.before.max.ms"),
        ("log.message.timestamp.type", "message.timestamp.type"), ("log.preallocate", "preallocate"),
        ("log.retention.bytes", "retention.bytes"), ("log.retention.ms", "retention.ms"),
        ("log.roll.jitter.ms", "segment.jitter.ms"), ("log.roll.ms", "segment.ms"),
        ("log.segment.bytes", "segment.bytes"), ("log.segment.delete.delay.ms", "file.delete.delay.ms"),
        ("message.max.bytes", "max.message.bytes"), ("min.insync.replicas", "min.insync.replicas"),
        ("unclean.leader.election.enable", "unclean.leader.election.enable"),
    ]

    /// Defaults for topics that follow from these settings of the brokers.
    static func topicDefaults(_ brokers: [ConfigEntry]) -> [ConfigEntry] {
        brokers.compactMap { entry in
            brokerNames.first { $0.broker == entry.name }.map { ConfigEntry(name: $0.topic, value: entry.value) }
        }
    }
}
