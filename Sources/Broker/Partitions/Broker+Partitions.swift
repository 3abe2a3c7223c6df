import HoldfastBytes

extension Broker {
    /// State of a partition; nil if there is no such partition. Do not keep the state: `apply` would have to copy it.
    package func partition(_ key: PartitionKey) -> PartitionState? {
        guard let slot = directory.slot(key.topic), Int(key.partition) < directory.topics[slot].partitions.count else {
            return nil
        }
        return directory.topics[slot].partitions[Int(key.partition)]
    }

    /// Finds the batches from `offset` on in the log, and appends their locations to `ranges`. The first range may
    /// begin before `offset`: `RecordBatch.window` cuts it.
    ///
    /// Together, the ranges have at most `maximumBytes`, but the first one is always added: it has up to 128 KiB, or
    /// one larger batch. No range begins at or after `limit`. If `limit` is the last stable offset, none ends after it.
    ///
    /// If the result is `.sealed`, the index for `offset` is on disk: read it, and call `OffsetIndex.locate`.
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

    /// Finds records that may be stored in one of the log entries `indexes`, which must be ascending. Each result names
    /// the entries with its batches. The results of a partition are ascending.
    package func records(near indexes: [UInt64]) -> [(records: PartitionOffsets, entries: ClosedRange<UInt64>)] {
        var found: [(records: PartitionOffsets, entries: ClosedRange<UInt64>)] = []
        for topic in directory.topics {
            for (number, partition) in topic.partitions.enumerated() {
                let key = PartitionKey(topic: topic.number, partition: UInt32(number))
                var next = partition.logStartOffset
                partition.forEachBatchGroup { group in
                    let (start, location) = (max(next, group.baseOffset), indexes.lowerBound { $0 < group.firstIndex })
                    next = max(start, group.endOffset)
                    if start < next, location < indexes.count, indexes[location] <= group.lastIndex {
                        found.append((PartitionOffsets(key, start..<next), group.firstIndex...group.lastIndex))
                    }
                    return true
                }
            }
        }
        return found
    }

    /// Removes the offset index for log entries up to `index` from memory. It must be on disk. A partition with more
    /// than `maximumIndexCheckpoints` checkpoints merges some of them; the minimum is 4.
    package mutating func seal(through index: UInt64, maximumIndexCheckpoints: Int = .max) {
        state.directory.seal(through: index, maximumIndexCheckpoints: maximumIndexCheckpoints)
    }

    package var lowestUnsealedIndex: UInt64? {
        directory.unsealed.lazy.compactMap { partition($0)?.lowestIndexInMemory }.min()
    }

    /// Number of offset index rows in memory (`PartitionIndex`), and of checkpoints for the rows on disk
    /// (`IndexCheckpoint`).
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
