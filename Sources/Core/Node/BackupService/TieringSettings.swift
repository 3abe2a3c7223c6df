import HoldfastBroker
import HoldfastBytes

/// Settings of the task that moves records to tiered storage. They have no effect on a node without an `ObjectStore`.
package struct TieringSettings: Sendable {
    /// A partition gets a remote segment once about so many bytes are due. While writes are blocked, a sixteenth is
    /// enough.
    package var minimumSegmentBytes = 16 << 20
    /// Size at which a remote segment ends, in bytes. A segment may exceed it by one row of the offset index. At most
    /// 1 GiB counts.
    package var maximumSegmentBytes = 32 << 20
    /// Maximum size of a row of a remote segment's index, in bytes. A larger batch has a row of its own.
    package var rowBytes = PartitionIndex.mergedBytes
    /// Maximum number of remote segments that the leader has in memory.
    package var segmentsInFlight = 3
    /// Interval between two searches for records that are due. A failed request is first retried after this time.
    package var checkInterval = Duration.seconds(1)

    package init() {}
}
