import HoldfastBroker
import HoldfastBytes

/// Settings of the task that moves old records to the bucket. They have no effect on a node without an `ObjectStore`.
package struct TieringSettings: Sendable {
    /// A partition gets a pack once about so many bytes are due. While writes are blocked, a sixteenth is enough.
    package var minimumPackBytes = 16 << 20
    /// Size at which a pack ends, in bytes. A pack may exceed it by one row of the offset index. At most 1 GiB counts.
    package var maximumPackBytes = 32 << 20
    /// Maximum size of a row of a pack's index, in bytes. A larger batch has a row of its own.
    package var rowBytes = PartitionIndex.mergedBytes
    /// Maximum number of packs that the leader has in memory.
    package var packsInFlight = 3
    /// Interval between two searches for records that are due. A failed request is first repeated after this time.
    package var checkInterval = Duration.seconds(1)

    package init() {}
}
