import HoldfastBroker
import HoldfastBytes
import HoldfastCompaction
import HoldfastRecords

/// Compacts one partition (`cleanup.policy=compact`) in two passes. Records are processed on another thread.
/// 1. Record the last offset of each key among the records written since the last compaction.
/// 2. Read the partition up to the last record of the first pass, and keep only the last record of each key in new
///    batches.
///
/// While writes are blocked, a trial of the second pass comes first. It writes nothing, and finds out whether the
/// result fits the reserve and is much smaller.
final class Cleaning: RewriteTask {
    /// Maximum size of the result while writes are blocked, as a percentage of the input.
    static let blockedKeptPercent = 75

    private let rewriter: Rewriter
    private unowned let replica: Replica
    private let plan: Broker.CleaningPlan
    private let keys = KeyMap()
    private var reader: RangeReader
    private var isBuildingKeyMap = true
    private var generation: UInt64
    private var step = ReplacementStep()
    private var part: ReplacementStep.OpenPart?
    private var lastBatch: CleanedBatches.Batch?
    private var hasTombstones = false
    private var hasUnreadable = false
    private var isFinished = false
    /// Bytes that the result may have, and the bytes that the trial has read and kept; nil if no trial is needed.
    private var trial: (room: Int64, read: Int, kept: Int)?

    init(rewriter: Rewriter, replica: Replica, plan: Broker.CleaningPlan, room: Int64?) {
        trial = room.map { ($0, 0, 0) }
        self.rewriter = rewriter
        self.replica = replica
        self.plan = plan
        generation = plan.generation
        reader = RangeReader(replica.reader, plan.key, from: max(plan.dirtyFrom, plan.from), to: plan.end)
    }

    func proceed() {
        if isBuildingKeyMap && reader.offset >= reader.end { beginReplacing(to: reader.offset) }
        if rewriter.mayRead() { read() }
    }

    /// Begins the second pass, up to offset `end`: the keys of all records before it are in the key map.
    private func beginReplacing(to end: Int64) {
        isBuildingKeyMap = false
        reader = RangeReader(replica.reader, plan.key, from: plan.from, to: end)
    }

    private func read() {
        let epoch = rewriter.epoch
        let start = reader.offset
        // The topic may have changed from compaction to remote segments meanwhile.
        if replica.broker.partition(plan.key)?.remoteSegment(holding: start) != nil { return rewriter.finish() }
        reader.next(maximumBytes: replica.settings.rewriteStepBytes) { [self] stretch in
            guard rewriter.epoch == epoch else { return }
            guard let stretch else { return rewriter.finish() }
            rewriter.charge(stretch.byteCount)
            let rules = rules(for: stretch, from: start)
            isBuildingKeyMap ? addKeys(stretch, rules, from: start, epoch) : clean(stretch, rules, from: start, epoch)
        }
    }

    private func rules(for stretch: RangeReader.Stretch, from start: Int64) -> CleaningRules {
        let partition = replica.broker.partition(plan.key)
        let aborted = partition?.transactions.aborted(from: start, before: stretch.nextOffset) ?? []
        // The last committed record stays, because clients may wait for it (see `CleaningRules.lastOffset`).
        return CleaningRules(
            tombstonesBefore: plan.tombstonesBefore,
            aborted: aborted.map { .init(producer: $0.producer, first: $0.firstOffset, last: $0.lastOffset) },
            lastOffset: (partition?.lastStableOffset ?? plan.end) - 1)
    }

    private func addKeys(_ stretch: RangeReader.Stretch, _ rules: CleaningRules, from start: Int64, _ epoch: UInt64) {
        let keys = keys
        let limit = replica.settings.cleaningKeyBytes
        replica.compute({ stretch.addKeys(from: start, in: keys, limit: limit, rules) }) { [self] mappedEnd in
            guard rewriter.epoch == epoch else { return }
            guard let mappedEnd, mappedEnd > start else { return rewriter.finish() }
            // If the key map is full, only the records that it covers can be compacted now.
            if mappedEnd < stretch.nextOffset || keys.byteCount > limit { beginReplacing(to: mappedEnd) }
            proceed()
        }
    }

    private func clean(_ stretch: RangeReader.Stretch, _ rules: CleaningRules, from start: Int64, _ epoch: UInt64) {
        let keys = keys
        let limit = trial == nil ? replica.settings.rewriteStepBytes : Int.max
        let cleaner = BatchCleaner(keys, rules, hasUnreadable: hasUnreadable)
        replica.compute({ CleanedBatches(stretch, from: start, limit: limit, cleaner) }) { [self] cleaned in
            guard rewriter.epoch == epoch else { return }
            guard let cleaned else { return rewriter.finish() }
            trial == nil ? take(cleaned, stretch, from: start) : measure(cleaned, stretch)
        }
    }

    private func measure(_ cleaned: CleanedBatches, _ stretch: RangeReader.Stretch) {
        trial?.read += stretch.byteCount
        trial?.kept += cleaned.rows.reduce(0) { $0 + $1.byteCount }
        guard let (room, read, kept) = trial, kept <= room else { return rewriter.finish(oversized: plan.key) }
        if reader.offset >= reader.end {
            guard kept * 100 <= read * Self.blockedKeptPercent else { return rewriter.finish() }
            trial = nil
            beginReplacing(to: reader.end)
        }
        proceed()
    }

    private func take(_ cleaned: CleanedBatches, _ stretch: RangeReader.Stretch, from start: Int64) {
        var part = self.part ?? .init(key: plan.key, generation: generation, baseOffset: start)
        for row in cleaned.rows { part.append(row) }
        part.nextOffset = cleaned.nextOffset
        if plan.activeBytes > 0 { part.lastRemovedEarly = max(part.lastRemovedEarly, cleaned.lastRemoved) }
        part.storedIndex = max(part.storedIndex, stretch.lastIndex)
        reader.goBack(to: cleaned.nextOffset)
        hasTombstones = hasTombstones || cleaned.hasTombstones
        hasUnreadable = cleaned.hasUnreadable
        lastBatch = cleaned.lastBatch ?? lastBatch
        self.part = part
        isFinished = reader.offset >= reader.end
        if part.exceedsOffsetLimit { return rewriter.finish() }
        if isFinished || part.reachesOffsetLimit || part.byteCount >= replica.settings.rewriteStepBytes {
            return propose(part)
        }
        proceed()
    }

    /// Proposes the compacted batches. The last batch is kept even if it has no records left, so that consumers can
    /// still advance past its offsets.
    private func propose(_ part: ReplacementStep.OpenPart) {
        var part = part
        if part.rows.last?.nextOffset != part.nextOffset, let lastBatch, lastBatch.nextOffset == part.nextOffset {
            let empty = RecordBatch.emptied(lastBatch.bytes)
            part.append(
                RewrittenRow(
                    pieces: [empty], byteCount: empty.count, nextOffset: part.nextOffset, maxTimestamp: -1))
        }
        guard part.rows.last?.nextOffset == part.nextOffset else { return rewriter.finish() }
        let time = replica.clusterClock.agreedMilliseconds
        let summary = Replacement.Cleaning(
            through: reader.end, time: time, hasTombstones: hasTombstones, removedTombstones: plan.tombstonesBefore > 0)
        step.close(part, by: isFinished ? .endOfCleaning(summary) : .cleaning)
        self.part = nil
        rewriter.propose(&step)
    }

    func replaced(refused: [PartitionKey]) {
        if isFinished, refused.isEmpty { replica.context.report(.cleaned(plan.key, through: reader.end)) }
        // The topic's settings may have changed, so that it is no longer compacted.
        if isFinished || !refused.isEmpty || !replica.broker.isCompacted(topic: plan.key.topic) {
            return rewriter.finish()
        }
        generation += 1
        if !rewriter.pause(self) { proceed() }
    }

    /// First log entry that no move may empty during a pause. The next part must still begin where a run begins.
    var firstPinned: UInt64? { replica.broker.partition(plan.key)?.firstIndex(ofRunHolding: reader.offset) }

    /// Continues after a pause, in which other runs of the partition may have moved.
    func resume() {
        guard let partition = replica.broker.partition(plan.key), replica.broker.isCompacted(topic: plan.key.topic)
        else { return rewriter.finish() }
        generation = partition.generation
        proceed()
    }
}

/// Result of compacting the batches of one read.
struct CleanedBatches: Sendable {
    struct Batch: Sendable {
        let bytes: ByteSlice
        let nextOffset: Int64
    }

    private(set) var rows: [RewrittenRow] = []
    private(set) var hasTombstones = false
    private(set) var hasUnreadable = false
    private(set) var lastRemoved: Int64 = -1
    private(set) var lastBatch: Batch?
    /// Offset up to which batches were compacted: the end of the input, or less if `limit` bytes were reached before.
    private(set) var nextOffset: Int64

    /// Compacts the batches of `stretch` that end at or after `start`. Nil if a batch is malformed.
    init?(_ stretch: RangeReader.Stretch, from start: Int64, limit: Int, _ cleaner: BatchCleaner) {
        var cleaner = cleaner
        var rows: [RewrittenRow] = []
        var last: Batch?
        var bytes = 0
        var nextOffset = stretch.nextOffset
        let isReadable = stretch.forEachBatch { batch, header in
            if header.lastOffset < start || nextOffset < stretch.nextOffset { return }
            defer { if bytes >= limit { nextOffset = header.lastOffset + 1 } }
            last = Batch(bytes: batch, nextOffset: header.lastOffset + 1)
            var kept = batch
            switch cleaner.clean(batch) {
            case .kept: break
            case .replaced(let smaller): kept = smaller
            case .removed: return
            }
            let row = RewrittenRow(
                pieces: [kept], byteCount: kept.count, nextOffset: header.lastOffset + 1,
                maxTimestamp: RecordBatchFields(kept).maxTimestamp)
            bytes += kept.count
            rows.add(row)
        }
        if !isReadable { return nil }
        self.rows = rows
        self.nextOffset = nextOffset
        lastBatch = last
        hasTombstones = cleaner.hasTombstones
        hasUnreadable = cleaner.hasUnreadable
        lastRemoved = cleaner.lastRemoved
    }
}

extension RangeReader.Stretch {
    /// Adds the keys of all batches that end at or after `start` to `keys`, until the map takes more than `limit`
    /// bytes. Returns the offset after the last added batch; nil if a batch is malformed.
    fileprivate func addKeys(from start: Int64, in keys: KeyMap, limit: Int, _ rules: CleaningRules) -> Int64? {
        var mappedEnd = start
        var isFull = false
        let isReadable = forEachBatch { batch, header in
            if isFull || header.lastOffset < start { return }
            isFull = !BatchCleaner.addKeys(of: batch, in: keys, rules)
            if isFull { return }
            mappedEnd = header.lastOffset + 1
            isFull = keys.byteCount > limit
        }
        return isReadable ? (isFull ? mappedEnd : nextOffset) : nil
    }
}
