import HoldfastBytes

/// Finds records that the leader should copy to the end of the log, so that old log segments can be deleted.
extension Broker {
    /// Records of a partition that can be copied to the end of the log.
    package struct RelocationRange: Equatable, Sendable {
        package let key: PartitionKey
        /// Offset of the first record to copy. It may lie inside a batch.
        package let from: Int64
        package let end: Int64
        package let generation: UInt64
    }

    /// Adds the bytes that these partitions still need. Returns the number of `BatchGroup`s scanned, as a measure of
    /// the cost.
    package func addLiveBytes(ofTopic number: UInt32, _ partitions: Range<Int>, to bytes: inout LiveBytes) -> Int {
        guard let slot = directory.slot(number) else { return 0 }
        var groupCount = 0
        let settled = directory.topics[slot].queue?.settled
        for position in directory.topics[slot].partitions.indices.clamped(to: partitions) {
            let key = PartitionKey(topic: number, partition: UInt32(position))
            directory.topics[slot].partitions[position].forEachBatchGroup { group in
                groupCount += 1
                bytes.add(group.bytes(but: settled), of: group, in: key)
                return true
            }
        }
        return groupCount
    }

    /// Partitions of the topic that still need batches from log entries up to `index`.
    package func partitions(ofTopic number: UInt32, within index: UInt64) -> [PartitionKey] {
        guard let slot = directory.slot(number) else { return [] }
        return directory.topics[slot].partitions.enumerated().compactMap { position, partition in
            guard let lowest = partition.lowestLiveIndex, lowest <= index else { return nil }
            return PartitionKey(topic: number, partition: UInt32(position))
        }
    }

    /// Finds records of the partition that are in log entries up to `index`, and can be copied; nil if there are none.
    package func movable(_ key: PartitionKey, within index: UInt64) -> RelocationRange? {
        movableRuns(key, within: index).last
    }

    /// Like `movable`, but returns the records of all runs (`MovedRun`), by ascending offsets.
    package func movableRuns(_ key: PartitionKey, within index: UInt64) -> [RelocationRange] {
        guard let state = partition(key) else { return [] }
        return (0..<state.runCount).compactMap { number in
            let start = number == 0 ? state.localStartOffset : state.moved[number - 1].endOffset
            let end = min(state.run(number).end(within: index, end: state.runEnd(number)), state.moveLimit(from: start))
            if end > start, number > 0 || state.canAddMovedRun {
                return RelocationRange(key: key, from: start, end: end, generation: state.generation)
            }
            return nil
        }
    }

    /// Last log entry whose batches must be moved before the partition stops needing the entries up to `index`. The
    /// result may be above `index`: an `IndexCheckpoint` for entries 100 to 200 keeps entry 100 live until all its
    /// batches have moved, so an `index` of 150 gives 200.
    package func lastIndexToMove(_ key: PartitionKey, within index: UInt64) -> UInt64 {
        guard let state = partition(key) else { return index }
        return (0..<state.runCount).reduce(index) { last, number in
            let checkpoints = state.run(number).checkpoints
            let count = checkpoints.lowerBound { $0.index <= index }
            return count == 0 ? last : max(last, checkpoints[count - 1].lastIndex)
        }
    }

    /// Returns those of the topic's `partitions` that are fragmented into too many runs (`MovedRun`).
    package func fragmented(ofTopic number: UInt32, _ partitions: Range<Int>, segmentBytes: UInt64) -> [PartitionKey] {
        guard let slot = directory.slot(number) else { return [] }
        return directory.topics[slot].partitions.indices.clamped(to: partitions).compactMap { position in
            let key = PartitionKey(topic: number, partition: UInt32(position))
            return mergeable(key, segmentBytes: segmentBytes) == nil ? nil : key
        }
    }

    /// Finds records to copy in order to merge two runs of the partition (`MovedRun`); nil if it has only a few runs.
    ///
    /// A merge takes disk space and frees none, so the smallest run is copied. If that is larger than a segment, the
    /// merge waits until there are many runs. It then copies only a small fraction of the partition.
    package func mergeable(_ key: PartitionKey, segmentBytes: UInt64) -> RelocationRange? {
        guard let state = partition(key), state.moved.count > MovedRun.usualCount else { return nil }
        let runs = state.moved
        guard let smallest = runs.indices.dropFirst().min(by: { runs[$0].index.byteCount < runs[$1].index.byteCount }),
            runs[smallest].index.byteCount <= segmentBytes || runs.count > MovedRun.maximum - MovedRun.usualCount
        else { return nil }
        let start = runs[smallest - 1].endOffset
        let end = min(runs[smallest].endOffset, state.moveLimit(from: start))
        return RelocationRange(key: key, from: start, end: end, generation: state.generation)
    }
}

extension PartitionState.BatchGroup {
    /// Estimates the bytes of the records that are not `settled`. The result is at least 1: even a fully settled group
    /// must be moved before its segment can be deleted.
    fileprivate func bytes(but settled: OffsetRanges?) -> Int64 {
        guard let gone = settled?.count(in: baseOffset..<endOffset), gone > 0 else { return byteCount }
        return max(bytes(from: baseOffset + gone, before: endOffset), 1)
    }
}

extension PartitionState {
    /// Offset at which a copy of the batches from `start` on must stop: the first offset of the next open transaction.
    /// That offset may become the last stable offset, where read-committed fetches end. It must not fall inside an
    /// index row, because the batches of one row are always read together.
    func moveLimit(from start: Int64) -> Int64 {
        transactions.open.first { $0.firstOffset > start }?.firstOffset ?? endOffset
    }

    /// First log entry of the run that contains `offset`; nil if the run is empty.
    package func firstIndex(ofRunHolding offset: Int64) -> UInt64? { run(run(holding: offset)).lowestIndex }

    /// Whether the partition's oldest batches may be stored again at the end of the log, by a move or a compaction.
    /// This can add a `MovedRun`, and a partition has at most `MovedRun.maximum` of them.
    var canAddMovedRun: Bool { moved.count < MovedRun.maximum }
}

extension PartitionIndex {
    /// Offset of the first batch that is stored in a log entry after `index`. Returns `end` if no batch is stored after
    /// `index`, and `Int64.min` if all batches are. All batches of an `IndexCheckpoint` count as stored in its first
    /// entry.
    fileprivate func end(within index: UInt64, end: Int64) -> Int64 {
        let sealed = checkpoints.lowerBound { $0.index <= index }
        if sealed < checkpoints.count { return sealed == 0 ? .min : checkpoints[sealed].baseOffset }
        var last = sealed > 0 ? first?.baseOffset ?? end : .min
        for chunk in chunks {
            for item in chunk.items {
                if item.index > index { return last == .min ? .min : item.baseOffset }
                last = item.baseOffset
            }
        }
        return isEmpty ? .min : end
    }
}
