import HoldfastBytes
import HoldfastRecords

/// Definitions of all topic settings. Some of them get their default from a setting of the brokers (`brokerNames`).
package enum ConfigCatalog {
    /// Name of the setting that gives a topic a second broker name in RocketMQ's routes.
    package static let secondBrokerName: ByteString = "holdfast.second.broker.name"
    /// Name of the setting with which retention waits for the groups of a topic.
    package static let keepUnreadName: ByteString = "holdfast.retention.keep.unread"
    /// Name of the setting that enables tiered storage for a topic (KIP-405).
    package static let remoteStorageName: ByteString = "remote.storage.enable"
    static let deleteOnDisableName: ByteString = "remote.log.delete.on.disable"
    /// Names of all settings for tiered storage. A stream takes them, too.
    package static let tieringNames: [ByteString] = [
        "local.retention.bytes", "local.retention.ms", "remote.log.copy.disable", deleteOnDisableName,
        remoteStorageName,
    ]

    /// All settings of topics, sorted by name.
    package static let ofTopics: [ConfigDefinition] = [
        ConfigDefinition(
            name: "cleanup.policy", type: .list, defaultValue: "delete", rule: .listOf(["delete", "compact"]),
            level: .first,
            documentation: """
                How old records are removed: delete applies retention, and compact keeps the latest record of each \
                key. Both can be combined; an empty value disables both.
                """),
        ConfigDefinition(
            name: "delete.retention.ms", type: .long, defaultValue: "86400000", rule: .integer(0...Int64.max),
            level: .first,
            documentation: """
                Minimum time that a compacted topic keeps tombstones. They are kept at most twice as long.
                """),
        ConfigDefinition(
            name: "flush.messages", type: .long, defaultValue: "9223372036854775807", rule: .integer(1...Int64.max),
            level: .first,
            documentation: "Any non-default value overrides holdfast.flush=async, so every record is flushed."),
        ConfigDefinition(
            name: "flush.ms", type: .long, defaultValue: "9223372036854775807", rule: .integer(0...Int64.max),
            level: .first,
            documentation: "A value below 10 overrides holdfast.flush=async, so every record is flushed."),
        ConfigDefinition(
            name: "holdfast.acks.leader", type: .string, defaultValue: "deny", rule: .oneOf(["deny", "allow"]),
            level: .first,
            documentation: """
                With allow, acks=1 is acknowledged once the leader has the record on disk, so a failover can lose it. \
                With deny, acks=1 waits for a majority.
                """),
        ConfigDefinition(
            name: DedupSettings.idName, type: .string, defaultValue: "", rule: .shortText, level: .first,
            documentation: """
                Header or property that holds the message id for deduplication. If empty, message-id is used, or else \
                UNIQ_KEY.
                """),
        ConfigDefinition(
            name: DedupSettings.windowName, type: .long, defaultValue: "0",
            rule: .integer(0...MessageProperties.maximumLifetime), level: .first,
            documentation: """
                Deduplication window of a topic or queue. Within it, a duplicate is acknowledged but not stored. 0 \
                disables deduplication.
                """),
        ConfigDefinition(
            name: "holdfast.flush", type: .string, defaultValue: "sync", rule: .oneOf(["sync", "async"]), level: .first,
            documentation: """
                With sync, a record is acknowledged once a majority has it on disk. With async, it is acknowledged \
                from memory and flushed within 10 ms, so it can be lost if a majority of the hosts crash at the same \
                time.
                """),
        ConfigDefinition(
            name: ImportMark.settingName, type: .string, defaultValue: "", rule: .shortText, level: .first,
            documentation: """
                Source and state of an imported topic, set by 'holdfast import kafka'. While it begins with \
                'copying', the topic is read-only. Changing it requires ClusterAction on the cluster.
                """),
        ConfigDefinition(
            name: ImportMark.failureName, type: .string, defaultValue: "", rule: .shortText, level: .second,
            documentation: """
                Difference that 'holdfast import kafka' has found between the topic and its source. It cannot be \
                removed while the topic is being imported.
                """),
        ConfigDefinition(
            name: SubscriptionSettings.messageTypeName, type: .string, defaultValue: "normal",
            rule: .oneOf(["normal", "fifo"]), level: .first,
            documentation: """
                With fifo, RocketMQ gRPC and POP consumers receive each partition in order. Only fifo topics accept \
                FIFO messages from gRPC producers.
                """),
        ConfigDefinition(
            name: keepUnreadName, type: .string, defaultValue: "false", rule: .oneOf(["false", "true"]), level: .first,
            documentation: """
                Whether retention keeps a record until all groups have read it. A group that has never committed does \
                not count, and a stopped group can fill the disks. Not allowed on compacted topics.
                """),
        ConfigDefinition(
            name: secondBrokerName, type: .string, defaultValue: "false", rule: .oneOf(["false", "true"]),
            level: .first,
            documentation: """
                Whether RocketMQ routes also list each partition on a second node. Producers retry there immediately, \
                but ordering by key is lost. Ignored for FIFO topics.
                """),
        ConfigDefinition(
            name: "local.retention.bytes", type: .long, defaultValue: "-2", rule: .integer(-2...Int64.max),
            level: .first,
            documentation: """
                Local size of a partition above which its oldest records move to tiered storage; -1 for no limit, -2 \
                to use retention.bytes. Requires remote.storage.enable.
                """),
        ConfigDefinition(
            name: "local.retention.ms", type: .long, defaultValue: "-2", rule: .integer(-2...Int64.max), level: .first,
            documentation: """
                Age at which records move to tiered storage; -1 for no limit, -2 to use retention.ms. Requires \
                remote.storage.enable.
                """),
        ConfigDefinition(
            name: "max.compaction.lag.ms", type: .long, defaultValue: "9223372036854775807",
            rule: .integer(1...Int64.max), level: .first,
            documentation: "Maximum time that a record in a compacted topic remains uncompacted."),
        ConfigDefinition(
            name: "max.message.bytes", type: .int, defaultValue: "1048588", rule: .integer(0...2_147_483_647),
            level: .first,
            documentation: "Maximum size of a record batch, after compression."),
        ConfigDefinition(
            name: "message.timestamp.after.max.ms", type: .long, defaultValue: "3600000", rule: .integer(0...Int64.max),
            level: .first,
            documentation: "Records with a timestamp further in the future than this are rejected."),
        ConfigDefinition(
            name: "message.timestamp.before.max.ms", type: .long, defaultValue: "9223372036854775807",
            rule: .integer(0...Int64.max), level: .first,
            documentation: "Records with a timestamp further in the past than this are rejected."),
        ConfigDefinition(
            name: "message.timestamp.type", type: .string, defaultValue: "CreateTime",
            rule: .oneOf(["CreateTime", "LogAppendTime"]), level: .first,
            documentation: "Whether timestamps are set by the producer (CreateTime) or the leader (LogAppendTime)."),
        ConfigDefinition(
            name: "min.cleanable.dirty.ratio", type: .double, defaultValue: "0.5", rule: .ratio, level: .first,
            documentation: "Fraction of uncompacted records above which a partition is compacted."),
        ConfigDefinition(
            name: "min.compaction.lag.ms", type: .long, defaultValue: "0", rule: .integer(0...Int64.max), level: .first,
            documentation: "Minimum time that a record in a compacted topic remains uncompacted."),
        ConfigDefinition(
            name: "min.insync.replicas", type: .int, defaultValue: "1", rule: .integer(1...2_147_483_647),
            level: .first,
            documentation: """
                Number of nodes that must have a record on disk before acks=all, a publisher confirm or a RocketMQ \
                send succeeds: at least a majority, and at most all voters. Queues use the value of their policy or \
                the cluster.
                """),
        ConfigDefinition(
            name: "remote.log.copy.disable", type: .boolean, defaultValue: "false", rule: .boolean, level: .first,
            documentation: "Stops moving records to tiered storage. Records that are already there remain readable."),
        ConfigDefinition(
            name: deleteOnDisableName, type: .boolean, defaultValue: "false", rule: .boolean, level: .first,
            documentation: "Allows turning off remote.storage.enable, which deletes the records in tiered storage."),
        ConfigDefinition(
            name: remoteStorageName, type: .boolean, defaultValue: "false", rule: .boolean, level: .first,
            documentation: """
                Enables tiered storage: records move to the bucket after their local retention, and the bucket then \
                has the only copy. Requires object-store. Not allowed on compacted topics, or on queues other than \
                streams.
                """),
        ConfigDefinition(
            name: "retention.bytes", type: .long, defaultValue: "-1", rule: .integer(Int64.min...Int64.max),
            level: .first,
            documentation: "Size of a partition above which its oldest records are deleted; -1 for no limit."),
        ConfigDefinition(
            name: "retention.ms", type: .long, defaultValue: "604800000", rule: .integer(-1...Int64.max), level: .first,
            documentation: "Age at which records are deleted; -1 for no limit. Unless set, unread records are spared."),
        ConfigDefinition(
            name: "segment.bytes", type: .int, defaultValue: "1073741824", rule: .integer(14...2_147_483_647),
            level: .first,
            documentation: """
                Compaction does not wait for segment.ms once this many newer bytes are in the partition. Does not \
                affect log segments, which all topics share.
                """),
        ConfigDefinition(
            name: "segment.ms", type: .long, defaultValue: "604800000", rule: .integer(1...Int64.max), level: .first,
            documentation: """
                How long the newest records of a partition are exempt from compaction, unless disk space is short. \
                Does not affect log segments, which all topics share.
                """),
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
        ("log.remote.copy.lag.bytes", "remote.copy.lag.bytes"), ("log.remote.copy.lag.ms", "remote.copy.lag.ms"),
        ("log.retention.bytes", "retention.bytes"), ("log.retention.ms", "retention.ms"),
        ("log.roll.jitter.ms", "segment.jitter.ms"), ("log.roll.ms", "segment.ms"),
        ("log.segment.bytes", "segment.bytes"), ("log.segment.delete.delay.ms", "file.delete.delay.ms"),
        ("max.decompressed.message.bytes", "max.decompressed.message.bytes"),
        ("message.max.bytes", "max.message.bytes"), ("min.insync.replicas", "min.insync.replicas"),
        ("unclean.leader.election.enable", "unclean.leader.election.enable"),
    ]

    /// Defaults for topics that follow from these settings of the brokers.
    static func topicDefaults(_ brokers: [ConfigEntry]) -> [ConfigEntry] {
        brokers.compactMap { entry in
            topicName(ofBrokerSetting: entry.name).map { ConfigEntry(name: $0, value: entry.value) }
        }
    }

    static func topicName(ofBrokerSetting name: ByteString) -> ByteString? {
        brokerNames.first { $0.broker == name }?.topic
    }
}
