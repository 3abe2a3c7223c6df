import HoldfastBytes

extension Broker {
    /// State of a partition; nil if there is no such partition. Release the result before `apply`, to avoid a
    /// copy-on-write.
    package func partition(_ key: PartitionKey) -> PartitionState? {
        guard let slot = directory.slot(key.topic), Int(key.partition) < directory.topics[slot].partitions.count else {
            return nil
        }
        return directory.topics[slot].partitions[Int(key.partition)]
    }

    /// Finds the batches from `offset` on in the log, and appends their locations to `ranges`. The first range may
    /// begin before `offset`: `RecordBatch.window` drops the earlier batches.
    ///
    /// Together, the ranges have at most `maximumBytes`. The first range is added in any case: it has up to 128 KiB, or
    /// one larger batch. No range begins at or after `limit`. If `limit` is the last stable offset, no range ends after
    /// it.
    ///
    /// If the result is `.sealed`, the offset index for `offset` is on disk: read it, and call `OffsetIndex.locate`.
    /// If it is `.remote`, the batches are in the bucket.
    package func locate(
        _ key: PartitionKey, from offset: Int64, before limit: Int64 = .max, maximumBytes: Int,
        into ranges: inout [StoredRange]
    ) -> LocateResult {
        guard let slot = directory.slot(key.topic), Int(key.partition) < directory.topics[slot].partitions.count else {
            return .unknownPartition
        }
        return directory.topics[slot].partitions[Int(key.partition)].locate(
            from: offset, before: limit, maximumBytes: maximumBytes, into: &ranges)
    }

    /// Log index of the oldest entry with batches that a partition needs; nil if none. Scans all partitions.
    package var lowestLiveIndex: UInt64? {
        directory.topics.lazy.compactMap { topic in topic.partitions.lazy.compactMap(\.lowestLiveIndex).min() }.min()
    }

    /// Finds the records that may be stored in the log entries `indexes`, which must be ascending. Each result has a
    /// range of offsets, and the range of log entries that store them. The results for one partition are ascending.
    package func records(near indexes: [UInt64]) -> [(records: PartitionOffsets, entries: ClosedRange<UInt64>)] {
        records { group in
            let location = indexes.lowerBound { $0 < group.firstIndex }
            return location < indexes.count && indexes[location] <= group.lastIndex
        }
    }

    /// Finds the records that may be stored in log entries before `index`.
    package func records(before index: UInt64) -> [(records: PartitionOffsets, entries: ClosedRange<UInt64>)] {
        records { $0.firstIndex < index }
    }

    private func records(
        where isWanted: (PartitionState.BatchGroup) -> Bool
    ) -> [(records: PartitionOffsets, entries: ClosedRange<UInt64>)] {
        var found: [(records: PartitionOffsets, entries: ClosedRange<UInt64>)] = []
        for topic in directory.topics {
            for (number, partition) in topic.partitions.enumerated() {
                let key = PartitionKey(topic: topic.number, partition: UInt32(number))
                var next = partition.localStartOffset
                partition.forEachBatchGroup { group in
                    let start = max(next, group.baseOffset)
                    next = max(start, group.endOffset)
                    if start < next, isWanted(group) {
                        found.append((PartitionOffsets(key, start..<next), group.firstIndex...group.lastIndex))
                    }
                    return true
                }
            }
        }
        return found
    }

    /// Removes the offset index for log entries up to `index` from memory, and keeps a summary (`IndexCheckpoint`).
    /// That part of the offset index must be on disk. Partitions merge the summaries that exceed `limit`.
    package mutating func seal(through index: UInt64, limit: CheckpointLimit = .unlimited) {
        state.directory.seal(through: index, limit: limit)
    }

    package var lowestUnsealedIndex: UInt64? {
        directory.unsealed.lazy.compactMap { partition($0)?.lowestIndexInMemory }.min()
    }

    /// Last log entry whose offset index is only on disk; 0 if there is none.
    package var highestSealedIndex: UInt64 {
        var highest: UInt64 = 0
        for partition in directory.topics.lazy.flatMap(\.partitions) {
            for number in 0..<partition.runCount {
                highest = max(highest, partition.run(number).checkpoints.last?.lastIndex ?? 0)
            }
        }
        return highest
    }

    /// Size of all offset indexes in memory: the number of rows, and the number of `IndexCheckpoint` summaries.
    package var indexSize: (rows: Int, checkpoints: Int) {
        var size = (rows: 0, checkpoints: 0)
        for topic in directory.topics {
            for partition in topic.partitions {
                for number in 0..<partition.runCount {
                    size.rows += partition.run(number).itemCount
                    size.checkpoints += partition.run(number).checkpoints.count
                }
            }
        }
        return size
    }
}
