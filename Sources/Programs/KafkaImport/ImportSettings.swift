import HoldfastBytes
import HoldfastClient

/// Selection of the topics and groups that an `Importer` copies.
package struct ImportSettings {
    package var topics = NameSelection()
    package var groups = NameSelection()
    /// Whether the import goes on after the source has deleted records, or tombstones, that were not copied yet.
    package var acceptsDeletions = false
    /// Text before the names of the copied topics and groups. The simulator sets it to import within its one cluster.
    package var prefix = ""
    /// Shortest pause between two searches for new topics, partitions and group offsets.
    package var refreshInterval = Duration.seconds(3)
    /// Time for which the source must not change before the cutover.
    package var quietTime = Duration.seconds(2)
    /// Number of `UnmatchedKeys` that the verification keeps in memory. Each takes about 50 bytes.
    package var maximumKeys = 1 << 20

    package init() {}

    /// The same partition in the destination.
    func copyKey(of key: TopicPartition) -> TopicPartition {
        TopicPartition(topic: prefix + key.topic, partition: key.partition)
    }
}

/// Something that the user of an import must know.
package enum ImportEvent: Equatable {
    /// The import has created a topic, or added partitions to it.
    case prepared(topic: String, partitions: Int)
    case warning(String)
    /// A topic or a group is not being copied. The others go on.
    case failure(String)
}

/// Reasons why an import cannot go on, or why the cutover is refused.
package struct ImportError: Error, CustomStringConvertible {
    package let reasons: [String]

    init(_ reasons: [String]) { self.reasons = reasons }

    package var description: String { reasons.joined(separator: "\n") }
}

package struct ImportProgress: Equatable {
    /// Numbers of the topics and partitions that are being copied.
    package var topics = 0, partitions = 0
    /// Records and bytes that this process has copied.
    package var records: Int64 = 0, bytes: Int64 = 0
    /// Number of the source's offsets that are not yet copied and verified; nil until it is known for each partition.
    package var lag: Int64?
    /// Whether all that the source had a few seconds ago is copied and verified.
    package var keepsUp = false
    /// Number of the errors because of which topics or groups are not being copied.
    package var failures = 0
    /// Latest error that the import is retrying; nil if there is none.
    package var delay: String?
}

/// Result of a cutover.
package struct ImportOutcome: Equatable {
    /// Number of the topics that were opened.
    package var topics = 0
    /// Number of the groups whose offsets were copied.
    package var groups = 0
    /// Opened topics that have keys which the source has deleted. The user has accepted that.
    package var topicsWithDeletedKeys: [String] = []
}
