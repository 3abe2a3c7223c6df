import HoldfastBytes

/// Estimates how many bytes of each log segment are still needed. `Broker.addLiveBytes` adds the partitions.
///
/// Each queue counts for its share of a shared batch. That is too little if other queues have settled the batch. So a
/// segment counts for at least the bytes that any one partition needs in it.
package struct LiveBytes {
    private struct Segment {
        var shares: Int64 = 0
        var largestPartition: Int64 = 0
        /// Part of `shares` whose groups begin in an earlier segment.
        var movedEarlier: Int64 = 0
        /// Shares in later segments of the groups that begin here.
        var movedAlong: Int64 = 0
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

    package var bySegment: [Int64] { segments.map { max($0.shares, $0.largestPartition) } }

    /// Like `bySegment`, but a group counts in full for its first segment: it keeps that one until all of it has moved.
    package var toEmptyBySegment: [Int64] {
        zip(bySegment, segments).map { ($0 - $1.movedEarlier).saturatingAdding($1.movedAlong) }
    }

    /// Adds `count` bytes of a group. All groups of one partition must be added in a row.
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
            segment.shares = segment.shares.saturatingAdding(bytes - saved)
            segment.current = (key, bytes.saturatingAdding(segment.current.key == key ? segment.current.bytes : 0))
            segment.largestPartition = max(segment.largestPartition, segment.current.bytes)
            segments[number] = segment
            if number > first {
                segments[number].movedEarlier = segments[number].movedEarlier.saturatingAdding(bytes - saved)
                segments[first].movedAlong = segments[first].movedAlong.saturatingAdding(bytes - saved)
            }
            number = number + 1
            added = added + bytes
        }
    }
}
