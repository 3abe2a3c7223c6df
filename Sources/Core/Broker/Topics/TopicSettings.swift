import HoldfastBytes
import HoldfastRecords

/// Effective settings of a topic: its overrides, and the defaults for all other settings.
package struct TopicSettings: Hashable, Sendable {
    /// Whether the topic stores the messages of a queue.
    package internal(set) var isQueue = false
    /// Whether that queue is internal or exclusive, so that no client sees its topic.
    package internal(set) var isHidden = false
    package private(set) var maximumMessageBytes = 1_048_588
    package private(set) var usesLogAppendTime = false
    package private(set) var timestampLimits = TimestampLimits()
    package static let defaultRetentionMilliseconds: Int64 = 604_800_000

    /// `retention.ms`; -1 for no limit.
    package private(set) var retentionMilliseconds = defaultRetentionMilliseconds
    /// True if neither the topic nor the cluster sets `retention.ms`.
    private(set) var hasBuiltInRetention = true
    /// `retention.bytes`; -1 for no limit.
    package private(set) var retentionBytes: Int64 = -1
    /// True if retention spares the records that a group has not read (`holdfast.retention.keep.unread`).
    package private(set) var keepsUnread = false
    /// True if the topic may have remote segments (`remote.storage.enable`).
    package private(set) var storesRemotely = false
    /// `remote.log.copy.disable`.
    private var isCopyDisabled = false
    /// `local.retention.ms` and `local.retention.bytes`; -1 for no limit, -2 for the limit of the whole retention.
    private var localRetentionMilliseconds: Int64 = -2
    private var localRetentionBytes: Int64 = -2
    package private(set) var minimumInsyncReplicas = 1
    /// True if `acks=1` is acknowledged once the leader alone has the record on disk (`holdfast.acks.leader=allow`).
    package private(set) var allowsLeaderAcks = false
    /// True if records are acknowledged once a majority has them in memory, not on disk (`holdfast.flush=async`).
    package private(set) var usesAsyncFlush = false
    /// True if RocketMQ's groups read the topic in order by default (`holdfast.message.type=fifo`).
    package private(set) var isFIFO = false
    /// True while the topic accepts only imported records (`holdfast.import`).
    package private(set) var isImporting = false
    /// True if `cleanup.policy` contains "delete".
    package private(set) var deletesOldRecords = true
    /// True if `cleanup.policy` contains "compact".
    package private(set) var compacts = false
    /// `min.compaction.lag.ms`.
    package private(set) var minimumCompactionLag: Int64 = 0
    /// `max.compaction.lag.ms`.
    package private(set) var maximumCompactionLag = Int64.max
    /// `segment.ms`. In Kafka, a new segment begins after this time. Here all topics share the segments of one log, and
    /// the setting only delays compaction.
    private(set) var segmentMilliseconds: Int64 = 604_800_000
    private(set) var segmentBytes: Int64 = 1 << 30
    package private(set) var deleteRetention: Int64 = 86_400_000
    /// `min.cleanable.dirty.ratio` in millionths, because the replicated state has no floating-point numbers.
    package private(set) var minimumDirtyMillionths = 500_000

    /// Time in milliseconds for which new records are not compacted, unless `segmentBytes` of newer data follow in the
    /// partition, or disk space is short. These records stand for Kafka's active segment.
    var activeMilliseconds: Int64 { min(segmentMilliseconds, maximumCompactionLag) }

    /// Whether the topic gets new remote segments.
    package var makesRemoteSegments: Bool { storesRemotely && !isCopyDisabled }
    /// Whether a local limit moves records to remote segments before retention deletes them.
    package var hasLocalLimit: Bool { localMilliseconds != nil || localBytes != nil }
    /// Age at which records move to remote segments, in milliseconds; nil if their age moves none.
    var localMilliseconds: Int64? { localLimit(localRetentionMilliseconds, of: retentionMilliseconds) }
    /// Size of a partition's local records above which the oldest move to remote segments, in bytes; nil for no limit.
    var localBytes: Int64? { localLimit(localRetentionBytes, of: retentionBytes) }

    /// Takes the values of `ConfigCatalog.tieringNames` from `other`.
    mutating func copyTiering(from other: TopicSettings) {
        storesRemotely = other.storesRemotely
        isCopyDisabled = other.isCopyDisabled
        localRetentionMilliseconds = other.localRetentionMilliseconds
        localRetentionBytes = other.localRetentionBytes
    }

    /// Effective local limit, given the overall retention limit `whole`. Nil if there is none, or if retention deletes
    /// the records no later than they would move to a remote segment.
    private func localLimit(_ local: Int64, of whole: Int64) -> Int64? {
        let limit = local == -2 ? whole : local
        let isDeletedFirst = deletesOldRecords && !keepsUnread && whole >= 0 && whole <= limit
        return limit < 0 || isDeletedFirst ? nil : limit
    }

    /// Whether retention or compaction may remove a record that the settings `old` keep.
    func removesMore(than old: TopicSettings) -> Bool {
        func isLower(_ limit: KeyPath<TopicSettings, Int64>) -> Bool {
            self[keyPath: limit] >= 0 && (old[keyPath: limit] < 0 || self[keyPath: limit] < old[keyPath: limit])
        }
        return deletesOldRecords && !old.deletesOldRecords || compacts && !old.compacts
            || isLower(\.retentionMilliseconds) || isLower(\.retentionBytes) || isLower(\.minimumCompactionLag)
            || isLower(\.deleteRetention) || old.keepsUnread && !keepsUnread || old.storesRemotely && !storesRemotely
    }

    /// Parses the settings. Invalid values are ignored, because a node of another version may have accepted them.
    init(_ overrides: [ConfigEntry], defaults: [ConfigEntry] = []) {
        for entry in defaults + overrides
        where ConfigCatalog.ofTopics.refusal(of: entry.name, value: entry.value) == nil { set(entry) }
        guard usesAsyncFlush else { return }
        func limit(_ name: ByteString) -> Int64 {
            (defaults + overrides).last { $0.name == name }.flatMap { Int64($0.value) } ?? .max
        }
        // An asynchronous flush happens within 10 ms, regardless of the number of records. So it is turned off if
        // `flush.messages` or `flush.ms` demands more.
        usesAsyncFlush = limit("flush.messages") == .max && limit("flush.ms") >= 10
    }

    /// Converts a decimal fraction from 0 to 1 into millionths. Digits after the sixth are ignored.
    private static func millionths(_ ratio: ByteString) -> Int {
        let digits = ratio.compactMap { $0 == UInt8(ascii: ".") ? nil : Int($0) - Int(UInt8(ascii: "0")) }
        return (0..<7).reduce(0) { value, position in value * 10 + (position < digits.count ? digits[position] : 0) }
    }

    private mutating func set(_ entry: ConfigEntry) {
        let value = entry.value
        switch entry.name {
        case "max.message.bytes": maximumMessageBytes = Int(value) ?? maximumMessageBytes
        case "message.timestamp.type": usesLogAppendTime = value == "LogAppendTime"
        case "message.timestamp.after.max.ms": timestampLimits.after = Int64(value) ?? timestampLimits.after
        case "message.timestamp.before.max.ms": timestampLimits.before = Int64(value) ?? timestampLimits.before
        case "retention.ms":
            retentionMilliseconds = Int64(value) ?? retentionMilliseconds
            hasBuiltInRetention = false
        case "retention.bytes": retentionBytes = max(Int64(value) ?? retentionBytes, -1)
        case ConfigCatalog.keepUnreadName: keepsUnread = value == "true"
        case ConfigCatalog.remoteStorageName: storesRemotely = value == "true"
        case "remote.log.copy.disable": isCopyDisabled = value == "true"
        case "local.retention.ms": localRetentionMilliseconds = Int64(value) ?? localRetentionMilliseconds
        case "local.retention.bytes": localRetentionBytes = Int64(value) ?? localRetentionBytes
        case "cleanup.policy":
            let policies = value.split(separator: ",").map(\.trimmed)
            deletesOldRecords = policies.contains("delete")
            compacts = policies.contains("compact")
        case "min.compaction.lag.ms": minimumCompactionLag = Int64(value) ?? minimumCompactionLag
        case "max.compaction.lag.ms": maximumCompactionLag = Int64(value) ?? maximumCompactionLag
        case "segment.bytes": segmentBytes = Int64(value) ?? segmentBytes
        case "segment.ms": segmentMilliseconds = Int64(value) ?? segmentMilliseconds
        case "delete.retention.ms": deleteRetention = Int64(value) ?? deleteRetention
        case "min.cleanable.dirty.ratio": minimumDirtyMillionths = Self.millionths(value)
        case "min.insync.replicas": minimumInsyncReplicas = Int(value) ?? minimumInsyncReplicas
        case "holdfast.acks.leader": allowsLeaderAcks = value == "allow"
        case ImportMark.settingName: isImporting = ImportMark(value)?.isFinished == false
        case "holdfast.flush": usesAsyncFlush = value == "async"
        case SubscriptionSettings.messageTypeName: isFIFO = entry == SubscriptionSettings.fifoTopic
        default: break
        }
    }
}
