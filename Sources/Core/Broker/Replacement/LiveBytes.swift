import HoldfastBytes

/// Estimates how many bytes of each log segment are still needed, so that nearly empty segments can be rewritten.
/// `Broker.addLiveBytes` adds the partitions, one `BatchGroup` (consecutive batches of one partition) at a time.
///
/// A batch that is routed to several queues is stored once. If it has 300 bytes and three queues, each queue counts
/// 100. After two queues have acked it, the sum is 100, although all 300 bytes are still needed. So a segment counts at
/// least the full size of what any single partition needs from it.
package struct LiveBytes {
    private struct Segment {
        /// Bytes of all partitions, with each shared batch divided among its queues.
        var apportioned: Int64 = 0
        /// Bytes of the partition that needs the most from this segment, with shared batches at their full size.
        var largestPartition: Int64 = 0
        /// Part of `apportioned` that belongs to batch groups that start in an earlier segment.
        var fromEarlierGroups: Int64 = 0
        /// Bytes that the batch groups that start in this segment have in later segments.
        var inLaterSegments: Int64 = 0
        /// Partition that was added last, and its bytes in this segment.
        var current: (key: PartitionKey?, bytes: Int64) = (nil, 0)
    }

    private let lastIndexes: [UInt64]
    private var segments: [Segment]
    /// Queues that have shared batches, in any segment.
    package private(set) var sharingQueues: [PartitionKey] = []

    /// `lastIndexes` has the last log index of each segment, ascending.
    package init(lastIndexes: [UInt64]) {
        self.lastIndexes = lastIndexes
        segments = Array(repeating: Segment(), count: lastIndexes.count)
    }

    /// Estimated live bytes of each segment.
    package var bySegment: [Int64] { segments.map { max($0.apportioned, $0.largestPartition) } }

    /// Bytes that must be moved before each segment can be deleted. A batch group keeps its first segment until the
    /// whole group has moved. So a group with 1 MB in segment 4 and 3 MB in segment 5 counts 4 MB for segment 4, and
    /// none for 5.
    package var toEmptyBySegment: [Int64] {
        zip(bySegment, segments).map { ($0 - $1.fromEarlierGroups).saturatingAdding($1.inLaterSegments) }
    }

    /// Adds `count` bytes of a batch group. All groups of one partition must be added before those of the next.
    mutating func add(_ count: Int64, of group: PartitionState.BatchGroup, in key: PartitionKey) {
        if group.savedBytes > 0, sharingQueues.last != key { sharingQueues.append(key) }
        // The segments get the bytes in proportion to the group's log entries in each, rounded up.
        let entries = Int128(group.lastIndex - group.firstIndex + 1)
        var number = lastIndexes.lowerBound { $0 < group.firstIndex }
        var added = Int64(0)
        let first = number
        while number < segments.count, added < count {
            let covered = Int128(min(lastIndexes[number], group.lastIndex) - group.firstIndex + 1)
            let bytes = Int64((Int128(count) * covered + entries - 1) / entries) - added
            let saved = Int64(Int128(bytes) * Int128(group.savedBytes) / Int128(max(group.byteCount, 1)))
            var segment = segments[number]
            segment.apportioned = segment.apportioned.saturatingAdding(bytes - saved)
            segment.current = (key, bytes.saturatingAdding(segment.current.key == key ? segment.current.bytes : 0))
            segment.largestPartition = max(segment.largestPartition, segment.current.bytes)
            segments[number] = segment
            if number > first {
                segments[number].fromEarlierGroups = segments[number].fromEarlierGroups.saturatingAdding(bytes - saved)
                segments[first].inLaterSegments = segments[first].inLaterSegments.saturatingAdding(bytes - saved)
            }
            number = number + 1
            added = added + bytes
        }
    }
}
