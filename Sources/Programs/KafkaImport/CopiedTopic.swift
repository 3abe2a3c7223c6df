import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// A topic that exists on both sides, and is being copied.
final class CopiedTopic {
    let name: String
    let sourceID: KafkaUUID
    /// Name and id of the topic in the destination.
    let copy: (name: String, id: KafkaUUID)
    let mark: ImportMark
    /// The source's `delete.retention.ms` if it has compacted the topic during this import; otherwise nil.
    private(set) var tombstoneMilliseconds: Int64?
    /// Empty once the copying has ended.
    var partitions: [CopiedPartition] = []

    /// Names of the source's settings that `update` reads.
    static let settingNames: [ByteString] = ["cleanup.policy", "delete.retention.ms"]

    init(name: String, sourceID: KafkaUUID, copy: (name: String, id: KafkaUUID), mark: ImportMark) {
        self.name = name
        self.sourceID = sourceID
        self.copy = copy
        self.mark = mark
    }

    func update(_ settings: [DescribeConfigsResponse.Config]) {
        let value = { (name: ByteString) in settings.first { $0.name == name }?.value ?? "" }
        guard value("cleanup.policy").split(separator: ",").contains(where: { $0.trimmed == "compact" }) else { return }
        tombstoneMilliseconds = Int64(value("delete.retention.ms")) ?? 0
    }

    func stop() { for partition in exchange(&partitions, with: []) { partition.step = .stopped } }
}

/// Progress in one partition. The end of the destination is the only checkpoint, so a restart needs no saved state.
final class CopiedPartition {
    enum Step {
        /// Look up where the destination ends. The copying begins here, and returns here after a failed append.
        case findEnd
        /// Look up where the source begins: the destination is empty, or the source lacks `position`.
        case findStart
        case fetch
        case stopped
    }

    let topic: CopiedTopic
    let key: TopicPartition
    /// The same partition in the destination.
    let copyKey: TopicPartition
    var step = Step.findEnd
    /// Counter that grows with each return to `findEnd`. Responses to earlier requests are ignored.
    var generation = 0
    /// Next offset to fetch. All earlier records are stored, or on their way to the destination.
    var position: Int64 = 0
    /// The source's log start offset, if the source has deleted the record at `position` and the user has allowed that
    /// with `--accept-deletions`. Fetches continue from there.
    var skipsTo: Int64 = 0
    /// Whether the destination has never had records, and none are on their way.
    var isEmpty = true
    /// End of the destination, as far as it is acknowledged.
    var copiedEnd: Int64 = 0
    /// The source's log start offset and last stable offset, from the last fetch.
    var sourceRange: (start: Int64, end: Int64)?
    /// Leader epoch of the last fetched batch; -1 if unknown. With it, the source reports a truncation (KIP-595).
    var lastEpoch: Int32 = -1
    /// Largest timestamp of the last copied batch; nil if unknown.
    var lastTimestamp: Int64?
    /// Time at which this process has last seen the end of the source, or has begun with an empty destination.
    var caughtUpAt: Instant?
    /// Number of the last fetch that had records. Partitions with lower numbers come first in the next fetch.
    var turn = 0
    var failures = 0
    /// Number of fetches in a row for which `position` was beyond the source's end.
    var overruns = 0
    var retryAt = Instant.zero
    /// Error that is being retried.
    var delay: HoldfastError?

    init(_ topic: CopiedTopic, _ number: Int32) {
        self.topic = topic
        key = TopicPartition(topic: topic.name, partition: number)
        copyKey = TopicPartition(topic: topic.copy.name, partition: number)
    }

    /// Number of committed offsets that only the source has; nil before the first fetch.
    var lag: Int64? { sourceRange.map { max($0.end - max(copiedEnd, $0.start), 0) } }
}
