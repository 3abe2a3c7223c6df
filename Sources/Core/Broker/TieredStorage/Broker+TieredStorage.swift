import HoldfastBytes

/// Records that have passed their local retention, and belong into a remote segment.
package struct RemoteSegmentPlan: Equatable, Sendable {
    package let key: PartitionKey
    package let generation: UInt64
    /// Never empty, and never beyond the last stable offset.
    package let offsets: Range<Int64>
    /// Log index of the oldest entry that the records keep on the disks.
    package let firstIndex: UInt64
}

/// Use of the bucket for tiered storage.
package struct RemoteUsage: Equatable, Sendable {
    /// Number of topics with `remote.storage.enable`.
    package var topics = 0
    package var remoteSegments = 0
    /// Size of the batches in the remote segments, in bytes.
    package var bytes: Int64 = 0

    package init() {}

    fileprivate mutating func add(_ topic: Topic) {
        guard topic.settings.storesRemotely else { return }
        topics += 1
        for partition in topic.partitions {
            remoteSegments += partition.remoteSegments.count
            bytes += partition.remoteByteCount
        }
    }
}

extension Broker {
    /// Use of the bucket by all topics. Scans all topics.
    package var remoteUsage: RemoteUsage { directory.topics.reduce(into: RemoteUsage()) { $0.add($1) } }

    package func remoteUsage(ofTopic number: UInt32) -> RemoteUsage {
        var usage = RemoteUsage()
        if let slot = directory.slot(number) { usage.add(directory.topics[slot]) }
        return usage
    }

    /// The remote segments of each partition that has any, by the topics' names. Scans all topics, but copies no
    /// segment.
    package var remoteSegmentsByPartition: [[RemoteSegment]] {
        topicNumbers.compactMap(directory.slot).filter { directory.topics[$0].settings.storesRemotely }
            .flatMap { directory.topics[$0].partitions.map(\.remoteSegments).filter { !$0.isEmpty } }
    }

    /// Plans a remote segment with the records from `offset` or the local start on. `time` is in milliseconds since
    /// 1970. Returns nil unless about `bytes.lowerBound` are due. The plan ends once it has `bytes.upperBound`.
    ///
    /// Records are due in the groups in which retention deletes them. They are due if the later groups have
    /// `local.retention.bytes`, or if their timestamps or their entries are older than `local.retention.ms`.
    package func remoteSegmentPlan(
        for key: PartitionKey, from offset: Int64 = 0, at time: Int64, bytes: ClosedRange<Int64>
    )
        -> RemoteSegmentPlan?
    {
        let settings = settings(ofTopic: key.topic)
        guard settings.makesRemoteSegments, let partition = partition(key), partition.byteCount >= bytes.lowerBound
        else {
            return nil
        }
        let oldest = settings.localMilliseconds.map { max(time, 0) - $0 } ?? -1
        let oldIndex = oldest < 0 ? 0 : state.lastIndex(storedBy: oldest)
        let localBytes = settings.localBytes ?? .max
        let start = max(offset, partition.localStartOffset)
        let stable = partition.lastStableOffset
        var end = start
        var kept = partition.byteCount
        var due: Int64 = 0
        var firstIndex = UInt64.max
        partition.forEachBatchGroup { group in
            kept -= group.byteCount
            if group.endOffset <= end { return true }
            let stored = partition.storedBefore.index(before: group.endOffset) ?? group.lastIndex
            let isOld = stored <= oldIndex || group.maxTimestamp >= 0 && group.maxTimestamp < oldest
            guard isOld || kept >= localBytes, end < stable else { return false }
            due += group.bytes(from: end, before: stable)
            end = min(group.endOffset, stable)
            firstIndex = min(firstIndex, group.firstIndex)
            return due < bytes.upperBound
        }
        guard end > start, due >= bytes.lowerBound else { return nil }
        return RemoteSegmentPlan(
            key: key, generation: partition.generation, offsets: start..<end, firstIndex: firstIndex)
    }
}
