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
    /// The source's settings when this process has found the topic.
    let settings: SourceSettings
    private(set) var rules = PartitionCheck.Rules()
    /// Empty once the copying has ended.
    var partitions: [CopiedPartition] = []

    /// `isRedpanda`: Redpanda leaves a gap before each transaction. Elsewhere, only compaction leaves gaps.
    init(
        name: String, sourceID: KafkaUUID, copy: (name: String, id: KafkaUUID), mark: ImportMark,
        settings: SourceSettings, isRedpanda: Bool
    ) {
        self.name = name
        self.sourceID = sourceID
        self.copy = copy
        self.mark = mark
        self.settings = settings
        rules.mayHideTombstones = !isRedpanda
        rules.hasFences = isRedpanda
    }

    /// Notes settings that the source's topic has, or once had. Turning compaction off does not undo it.
    func note(_ settings: SourceSettings) {
        if settings.isCompacted { rules.isCompacted = true }
        if settings.removesTombstones { rules.mayHideTombstones = true }
    }

    func stop() { for partition in exchange(&partitions, with: []) { partition.step = .stopped } }
}

/// Progress in one partition. The destination has both checkpoints: its end, and the end of the verified records.
final class CopiedPartition {
    enum Step {
        /// Look up where the destination ends. The copying begins here, and returns here after a failed append.
        case findEnd
        /// Look up where the source begins: the destination is empty, or the source lacks `position`.
        case findStart
        /// Look up where the source ends, because it keeps refusing a `position` that it has not deleted.
        case findSourceEnd
        case fetch
        case stopped
    }

    let topic: CopiedTopic
    let key: TopicPartition
    /// The same partition in the destination.
    let copyKey: TopicPartition
    /// The source's log start offset, last stable offset and high watermark, from the last fetch.
    var source: (start: Int64, stableEnd: Int64, end: Int64)?
    /// Start of the destination; -1 if unknown.
    var copiedStart: Int64 = -1
    /// End of the destination, as far as it is acknowledged.
    var copiedEnd: Int64 = 0

    /// Whether the source has once sent no records although it has some, as after a slow read from tiered storage.
    var isSlow = false

    // MARK: Copying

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
    /// Number of the last fetch that had records. Partitions with lower numbers come first in the next fetch.
    var turn = 0
    var failures = 0
    /// Number of fetches in a row for which `position` was beyond the source's end.
    var overruns = 0
    var retryAt = Instant.zero
    /// Error that the copier is retrying.
    var delay: HoldfastError?

    // MARK: Verification

    /// `Importer.loadCheckpoints` replaces this value before the copying begins.
    var check = PartitionCheck(verifiedEnd: 0, epoch: -1, secret: SipHash(low: 0, high: 0), maximumKeys: 1)
    /// Value of `check.verifiedEnd` that the destination has stored.
    var storedEnd: Int64 = 0
    /// Epoch of the source's leader at the last round; nil before the first one.
    var leaderEpoch: Int32?
    /// Whether that leader has yet to confirm `check.anchor`.
    var needsValidation = true
    /// Epoch of the last leader that did not confirm it.
    var divergedUnder: Int32?
    /// Error that the verification is retrying.
    var checkDelay: HoldfastError?

    init(_ topic: CopiedTopic, _ number: Int32) {
        self.topic = topic
        key = TopicPartition(topic: topic.name, partition: number)
        copyKey = TopicPartition(topic: topic.copy.name, partition: number)
    }

    /// Offset below which the cutover has nothing left to do; nil before the first round.
    var doneEnd: Int64? { leaderEpoch == nil ? nil : min(storedEnd, check.doneEnd) }

    /// Number of the source's offsets that are not yet copied and verified; nil if unknown.
    var lag: Int64? {
        guard let source, let doneEnd else { return nil }
        let copiedOffsets = max(source.end - max(doneEnd, source.start), 0)
        return doneEnd < source.end ? max(copiedOffsets, 1) : 0
    }
}
