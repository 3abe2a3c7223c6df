import HoldfastBytes

package struct PartitionState: Sendable {
    package internal(set) var logStartOffset: Int64 = 0
    /// Offset for the next record. It is also Kafka's high watermark, because only committed entries are applied.
    package internal(set) var endOffset: Int64 = 0
    /// Offset after the last committed record. Only markers and records of aborted or open transactions follow it.
    package internal(set) var committedEnd: Int64 = 0
    package internal(set) var leaderEpochs = LeaderEpochs()
    package internal(set) var producers = ProducerTable()
    package internal(set) var transactions = PartitionTransactions()
    /// Hash of all rows ever added to the offset index. It is equal on all nodes, whatever part of the index is loaded.
    var offsetIndexDigest = StateDigest()
    /// Offset index of the partition's last run (see `MovedRun`), to which new batches are appended.
    var index = PartitionIndex()
    /// Earlier parts of the partition, whose batches were copied to later log entries by a move or a compaction.
    var moved: [MovedRun] = []
    /// Counter that grows with each `Replacement`. A replacement is refused if the counter has changed since the leader
    /// read the old batches.
    package internal(set) var generation: UInt64 = 0
    /// Log indexes at which moved records were first stored. Retention and compaction measure a record's age from that
    /// entry, not from the move.
    var storedBefore = StorageMarks()
    package internal(set) var cleaning = CleaningState()
    /// Whether deduplication or an import may have left consecutive batches without records. Fetches then need an
    /// `BatchFilter`.
    package internal(set) var hasEmptyBatches = false
    /// The remote segments with the offsets from the log start to the local start, ascending and without gaps. The
    /// first one may also have deleted records.
    package internal(set) var remoteSegments: [RemoteSegment] = []
    /// Size of the batches in `remoteSegments`, in bytes.
    package internal(set) var remoteByteCount: Int64 = 0
    /// Nil unless the partition was imported.
    package internal(set) var importState: ImportState?
    /// True if this partition is in `TopicDirectory.unsealed`, because part of its offset index may be in memory.
    var isInUnsealedList = false

    init() {}

    /// Size of the batches in the log, in bytes. It may differ between nodes: some deleted or remote batches still
    /// count (`PartitionIndex.byteCount`).
    package var byteCount: Int64 { moved.reduce(index.byteCount) { $0 + $1.index.byteCount } }

    /// Log index of the oldest entry with batches that this partition still needs; nil if it has no batches.
    package var lowestLiveIndex: UInt64? {
        moved.reduce(index.lowestIndex) { lowest, run in
            run.index.lowestIndex.map { min($0, lowest ?? $0) } ?? lowest
        }
    }

    /// Log index of the oldest entry whose offset index is in memory; nil if the partition's whole index is on disk.
    var lowestIndexInMemory: UInt64? {
        moved.reduce(index.first?.index) { lowest, run in
            run.index.first.map { min($0.index, lowest ?? $0.index) } ?? lowest
        }
    }

    /// Offset from which the log has only one copy of each batch, because none was ever moved or compacted.
    package var unreplacedStart: Int64 {
        generation == 0 ? 0 : max(storedBefore.marks.last?.endOffset ?? 0, localStartOffset)
    }

    /// Replaces the offset index for log entries up to `entry` by checkpoints.
    mutating func seal(through entry: UInt64, limit: CheckpointLimit) {
        for run in moved.indices { moved[run].index.seal(through: entry, limit: limit) }
        index.seal(through: entry, limit: limit)
    }

    /// Finds the first batches that may have a record at or after `offset` with this timestamp or a later one.
    package func search(reaching timestamp: Int64, from offset: Int64) -> TimeSearch {
        if let segment = remoteSegment(reaching: timestamp, from: offset) {
            return .remote(segment, from: max(offset, logStartOffset, segment.baseOffset))
        }
        let offset = max(offset, localStartOffset)
        for number in run(holding: offset)..<runCount {
            // The first `IndexCheckpoint` of a run may also cover batches that were replaced since. The previous run
            // now has those offsets, so the search begins where the previous run ends.
            let start = number == 0 ? offset : max(offset, runEnd(number - 1))
            let found = run(number).search(reaching: timestamp, from: start, end: runEnd(number))
            if found != .none { return found }
        }
        return .none
    }

    /// Largest timestamp in the partition, or the largest below `limit` if given. It may come from a deleted record. To
    /// find the next smaller timestamp, pass the result as `limit`.
    package func maxTimestamp(below limit: Int64? = nil) -> Int64? {
        let remote = remoteSegments.lazy.map(\.maxTimestamp).filter { timestamp in limit.map { timestamp < $0 } ?? true
        }.max()
        return ((0..<runCount).map { run($0).maxTimestamp(below: limit) } + [remote]).compactMap { $0 }.max()
    }

    /// Finds where a leader epoch ends in this partition. See `LeaderEpochs.end(of:current:end:)`.
    package func endOffset(ofEpoch requested: Int32, currentEpoch: Int32) -> EpochEnd? {
        leaderEpochs.end(of: requested, current: currentEpoch, end: endOffset)
    }

    /// Smallest offset of a record in an open transaction; the end offset if no transaction is open.
    package var lastStableOffset: Int64 { readableEnd(isReadCommitted: true) }

    /// Offset after the last record that a reader may get now.
    package func readableEnd(isReadCommitted: Bool) -> Int64 {
        let first = transactions.open.first { isReadCommitted || $0.isForwarded }
        return first.map { max($0.firstOffset, logStartOffset) } ?? endOffset
    }

    func locate(
        from offset: Int64, before limit: Int64, maximumBytes: Int, into ranges: inout [StoredRange]
    ) -> LocateResult {
        if offset < logStartOffset || offset > endOffset {
            return .outOfRange(logStart: logStartOffset, end: endOffset)
        }
        if offset >= min(limit, endOffset) { return .atEnd }
        if !remoteSegments.isEmpty, let segment = remoteSegment(holding: offset) { return .remote(segment) }
        let number = run(holding: offset)
        let end = runEnd(number)
        let offsetIndex = run(number)
        if let location = offsetIndex.sealedLocation(of: offset) { return .sealed(location) }
        offsetIndex.locate(from: offset, before: limit, end: end, maximumBytes: maximumBytes, into: &ranges)
        return number < moved.count && end < limit && ranges.last?.nextOffset == end ? .foundPart : .found
    }

    /// Deletes records before `offset` (-1: all records). Returns the log start offset; nil if `offset` is invalid.
    mutating func trim(before offset: Int64) -> Int64? {
        let target = offset == -1 ? endOffset : offset
        if target < 0 || target > endOffset { return nil }
        if target > logStartOffset {
            logStartOffset = target
            if !remoteSegments.isEmpty { trimRemoteSegments(before: target) }
            if remoteSegments.isEmpty { trimIndexes(before: target) }
            cleaning.trim(before: target)
            leaderEpochs.trim(before: target)
            transactions.trim(before: target)
        }
        return logStartOffset
    }

    /// Removes the records before `offset` from the offset indexes.
    mutating func trimIndexes(before offset: Int64) {
        moved.removeFirst(run(holding: offset))
        if !moved.isEmpty { moved[0].index.trim(before: offset, end: moved[0].endOffset) }
        index.trim(before: offset, end: endOffset)
        storedBefore.trim(before: offset)
    }

    /// Appends the batches that `item` describes. Returns an error if they are refused.
    mutating func append(
        _ item: ProduceItem, index entryIndex: UInt64, epoch: Int32, now: Int64
    ) -> BrokerError? {
        if item.flags & ProduceItem.startsPartitionFlag != 0, endOffset == 0 {
            logStartOffset = item.baseOffset
            endOffset = item.baseOffset
            committedEnd = item.baseOffset
        }
        if item.baseOffset != endOffset { return .offsetMismatch(expected: item.baseOffset, found: endOffset) }
        if item.isIdempotent, let refusal = updateProducerState(of: item, index: entryIndex, now: now) {
            return refusal
        }
        if item.isTransactional { transactions.record(item.producerId, at: endOffset) }
        take(item, index: entryIndex, epoch: epoch)
        if item.flags & ProduceItem.gapFlag != 0 {
            if max(committedEnd, logStartOffset) < item.baseOffset { hasEmptyBatches = true }
            transactions.recordMarkers(at: item.offsets)
        } else if !item.isTransactional {
            committedEnd = endOffset
        }
        return nil
    }

    /// Appends the marker that ends a transaction. A marker with a wrong offset is a bug, and is ignored. The
    /// transaction then stays open: read-committed consumers have to wait, but never get aborted records.
    mutating func appendMarker(_ item: ProduceItem, index entryIndex: UInt64, epoch: Int32, commits: Bool) {
        guard item.baseOffset == endOffset else { return }
        if commits, transactions.open.contains(where: { $0.producer == item.producerId }) {
            let last = producers.state(of: item.producerId).map { $0.batch($0.count - 1) }
            let end = last.map { $0.baseOffset.saturatingAdding(Int64($0.recordCount)) }
            committedEnd = max(committedEnd, end ?? endOffset)
        }
        transactions.end(item.producerId, commits: commits, at: endOffset)
        take(item, index: entryIndex, epoch: epoch)
    }

    private mutating func take(_ item: ProduceItem, index entryIndex: UInt64, epoch: Int32) {
        leaderEpochs.record(epoch, from: endOffset)
        let row = PartitionIndex.Item(item, index: entryIndex)
        offsetIndexDigest.add(row)
        index.append(row, merges: !item.isTransactional)
        endOffset += Int64(item.recordCount)
    }

    /// Checks the sequence of the batch as the leader did, and remembers the batch. If the partition has forgotten the
    /// producer since the leader's check, any sequence is accepted.
    private mutating func updateProducerState(of item: ProduceItem, index: UInt64, now: Int64) -> BrokerError? {
        let count = Int32(truncatingIfNeeded: item.recordCount)
        let batch = ProducerState.Batch(item)
        let isNewProducer = item.flags & ProduceItem.startsProducerFlag != 0
        guard !isNewProducer, var state = producers.state(of: item.producerId) else {
            producers.put(
                ProducerState(id: item.producerId, epoch: item.producerEpoch, batch: batch, index: index, at: now))
            return nil
        }
        let result = state.checkSequence(
            epoch: item.producerEpoch, firstSequence: item.baseSequence, recordCount: count)
        switch result {
        case .next: break
        case .duplicate: return .duplicateSequence
        case .refused(let error): return error
        }
        state.append(batch, epoch: item.producerEpoch, index: index, at: now)
        producers.put(state)
        return nil
    }
}

extension ProducerState.Batch {
    /// Creates the batch from its table row. The producer must be idempotent, so that the record count fits an `Int32`.
    init(_ item: ProduceItem) {
        self.init(
            baseOffset: item.baseOffset,
            appendTime: item.flags & ProduceItem.logAppendTimeFlag != 0 ? item.maxTimestamp : -1,
            firstSequence: item.baseSequence, recordCount: Int32(truncatingIfNeeded: item.recordCount))
    }
}
