import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Moves batches to the end of the log, without changing them. Batches of a queue whose messages are all settled are
/// skipped without being read.
final class Relocation: RewriteTask {
    private let rewriter: Rewriter
    private unowned let replica: Replica
    /// Finds the batches of a partition to be moved next; nil if there are none.
    private let next: (Broker, PartitionKey) -> Broker.RelocationRange?
    private var keys: ArraySlice<PartitionKey>
    /// Partitions to check again when the proposal is applied: they may have more batches to move.
    private var later: [PartitionKey] = []
    private var step = ReplacementStep()
    private var reader: RangeReader?
    private var generation: UInt64 = 0
    /// Offsets in the current partition whose queue messages are settled, and need not be moved. The set cannot become
    /// wrong, because settling is final.
    private var disposable = OffsetRanges()
    private var part: ReplacementStep.OpenPart?
    private var movedBytes = 0

    /// Creates a task that moves all live batches out of the entries up to `end`, so that their segments can be
    /// deleted. It leaves the queues in `sharing` to `SharedRelocation`.
    static func emptyingSegments(
        through end: UInt64, except sharing: Set<PartitionKey>, _ rewriter: Rewriter, _ replica: Replica
    ) -> Relocation {
        let broker = replica.broker
        let keys = broker.storedTopicNumbers.flatMap { broker.partitions(ofTopic: $0, within: end) }
        return Relocation(rewriter: rewriter, replica: replica, keys: keys.filter { !sharing.contains($0) }) {
            $0.movable($1, within: end)
        }
    }

    /// Creates a task that defragments partitions: it moves their scattered runs of batches together.
    static func merging(_ keys: [PartitionKey], rewriter: Rewriter, replica: Replica) -> Relocation {
        Relocation(rewriter: rewriter, replica: replica, keys: keys) { $0.mergeable($1) }
    }

    private init(
        rewriter: Rewriter, replica: Replica, keys: [PartitionKey],
        _ next: @escaping (Broker, PartitionKey) -> Broker.RelocationRange?
    ) {
        self.rewriter = rewriter
        self.replica = replica
        self.keys = keys[...]
        self.next = next
    }

    func proceed() {
        while reader == nil {
            if isFull { return propose() }
            if keys.isEmpty, !step.isEmpty { return propose() }
            if keys.isEmpty {
                keys = later[...]
                later = []
            }
            guard let key = keys.first else { return finish() }
            guard let movable = next(replica.broker, key) else {
                keys.removeFirst()
                continue
            }
            generation = movable.generation
            disposable = replica.broker.disposable(in: key)
            reader = RangeReader(replica.reader, key, from: movable.from, to: movable.end)
        }
        if rewriter.mayRead() { read() }
    }

    private var isFull: Bool { step.isFull || step.byteCount >= replica.settings.rewriteStepBytes }

    private func read() {
        guard let reader else { return }
        let epoch = rewriter.epoch
        let start = reader.offset
        // A pack may have taken the batches meanwhile. A move must not wait for the bucket.
        if replica.broker.partition(reader.key)?.pack(holding: start) != nil { return skipPartition() }
        let limit = min(reader.end, start + RangeReader.maximumSpan)
        reader.skip(to: min(disposable.firstAbsent(from: start), limit))
        guard reader.offset < limit else {
            // Continue asynchronously, as after a read. A direct call would recurse once for each partition.
            return replica.compute({ [RewrittenRow(emptyBefore: limit)] }) { [self] rows in
                if rewriter.epoch == epoch { take(rows, from: start, to: limit, lastIndex: 0) }
            }
        }
        let bytes = min(replica.settings.rewriteStepBytes, disposable.isEmpty ? .max : PartitionIndex.mergedBytes)
        reader.next(maximumBytes: bytes) { [self] stretch in
            guard rewriter.epoch == epoch else { return }
            guard let stretch else { return skipPartition() }
            rewriter.charge(stretch.byteCount)
            replica.compute({ [disposable] in stretch.rows(from: start, without: disposable) }) { [self] rows in
                guard rewriter.epoch == epoch else { return }
                guard let rows, !rows.isEmpty else { return skipPartition() }
                take(rows, from: start, to: stretch.nextOffset, lastIndex: stretch.lastIndex)
            }
        }
    }

    private func take(_ rows: [RewrittenRow], from start: Int64, to end: Int64, lastIndex: UInt64) {
        guard let reader else { return }
        var part = self.part ?? .init(key: reader.key, generation: generation, baseOffset: start)
        for row in rows { part.append(row) }
        part.nextOffset = end
        part.storedIndex = max(part.storedIndex, lastIndex)
        self.part = part
        if part.exceedsOffsetLimit || part.rows.last?.nextOffset != part.nextOffset { return skipPartition() }
        let isEnd = reader.offset >= reader.end
        if isEnd || part.reachesOffsetLimit || step.byteCount + part.byteCount >= replica.settings.rewriteStepBytes {
            step.close(part)
            self.part = nil
            self.reader = nil
            later.append(reader.key)
            keys = keys.dropFirst()
        }
        proceed()
    }

    /// Skips the current partition until the next scan, because its batches were deleted or cannot be read now.
    private func skipPartition() {
        part = nil
        reader = nil
        keys = keys.dropFirst()
        proceed()
    }

    private func propose() {
        movedBytes += step.byteCount
        rewriter.propose(&step)
    }

    private func finish() {
        if movedBytes > 0 { replica.context.report(.rewritten(bytes: movedBytes)) }
        rewriter.finish()
    }

    func replaced(refused: [PartitionKey]) {
        let gone = Set(refused)
        later.removeAll { gone.contains($0) }
        proceed()
    }
}

extension RangeReader.Stretch {
    /// Rows for the batches that end at or after `start`, without the batches that have only `disposable` offsets. If
    /// the last batch is dropped, an empty batch replaces it. Nil if a batch is malformed.
    func rows(from start: Int64, without disposable: OffsetRanges) -> [RewrittenRow]? {
        var isLastLeftOut = false
        var rows: [RewrittenRow] = []
        let isReadable = forEachBatch { batch, header in
            if header.lastOffset < start { return }
            isLastLeftOut = disposable.firstAbsent(from: max(header.baseOffset, start)) > header.lastOffset
            if isLastLeftOut { return }
            rows.add(
                RewrittenRow(
                    pieces: [batch], byteCount: batch.count, nextOffset: header.lastOffset + 1,
                    maxTimestamp: header.maxTimestamp))
        }
        if isLastLeftOut { rows.add(RewrittenRow(emptyBefore: nextOffset)) }
        return isReadable ? rows : nil
    }
}

extension RewrittenRow {
    init(emptyBefore nextOffset: Int64) {
        let batch = RecordBatch.empty(before: nextOffset)
        self.init(pieces: [batch], byteCount: batch.count, nextOffset: nextOffset, maxTimestamp: -1)
    }
}
