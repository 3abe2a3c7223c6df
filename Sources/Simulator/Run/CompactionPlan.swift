import HoldfastNode
import HoldfastRecords
import HoldfastSimulatedIO

/// Random parameters of a run's compacted topic.
package struct CompactionPlan: Sendable {
    package let seed: UInt64
    package var partitions: Int
    /// Number of keys. Writers choose low keys more often.
    package var keys: Int
    package var writers: Int
    package var tombstonesPerMille: Int
    package var transactionalPerMille: Int
    package var codec: CompressionCodec
    /// Mean time between two batches of a writer, in microseconds.
    package var writeInterval: UInt64
    /// Mean time between two scans of the topic, in microseconds.
    package var readInterval: UInt64
    /// Whether a client sometimes deletes the first records of a partition (DeleteRecords, KIP-107).
    package var deletesRecords: Bool
    package var dirtyRatio: String
    package var minimumLagMilliseconds: Int
    /// `delete.retention.ms`: 0, short, or longer than any jump of a clock.
    package var deleteRetentionMilliseconds: Int
    /// Memory limit for a compaction's key table, in bytes. Half of the runs have a low limit: some keys may not fit.
    package var cleaningKeyBytes: Int

    private static let longRetention = 8_640_000_000

    /// Draws the plan for a seed. Returns nil if the seed's run has no compacted topic.
    package init?(seed: UInt64) {
        var random = SimulationRandom(seed: seed ^ 0x636f_6d70_6163_74)
        guard random.chance(perMille: 350) else { return nil }
        self.seed = random.next()
        partitions = 1 + random.below(2)
        keys = 2 + random.below(15)
        writers = 1 + random.below(2)
        tombstonesPerMille = random.pick([0, 150, 400])
        transactionalPerMille = random.pick([0, 300, 700])
        codec = random.pick([.none, .none, .gzip, .snappy, .lz4, .zstd])
        writeInterval = random.between(20_000...150_000)
        readInterval = random.between(100_000...800_000)
        deletesRecords = random.chance(perMille: 300)
        dirtyRatio = random.pick(["0", "0.2", "0.5"])
        minimumLagMilliseconds = random.pick([0, 0, 400])
        deleteRetentionMilliseconds = random.pick([0, 1_000, Self.longRetention])
        cleaningKeyBytes = random.pick([64 << 20, 4_100 + random.below(300)])
    }

    package var keepsTombstones: Bool { deleteRetentionMilliseconds == Self.longRetention }

    var topicSettings: [(name: String, value: String)] {
        [
            ("cleanup.policy", deletesRecords ? "compact,delete" : "compact"), ("retention.ms", "-1"),
            ("min.cleanable.dirty.ratio", dirtyRatio), ("min.compaction.lag.ms", "\(minimumLagMilliseconds)"),
            // Makes even the newest records eligible for compaction, because a run is too short to wait for them.
            ("segment.ms", "1"),
            ("delete.retention.ms", "\(deleteRetentionMilliseconds)"),
        ]
    }

    func configure(_ settings: inout NodeSettings) { settings.cleaningKeyBytes = cleaningKeyBytes }
}
