import HoldfastBroker
import HoldfastBytes
import HoldfastCompaction
import HoldfastRecords

/// Compacts one partition (`cleanup.policy=compact`) in two passes. Records are processed on another thread.
/// 1. Record the last offset of each key among the records written since the last compaction.
/// 2. Read the partition up to the last record of the first pass, and keep only the last record of each key in new
///    batches.
///
/// While a low disk blocks writes, the second pass starts with a *trial*: a dry run that only measures how much would
/// be freed. If writes become blocked during the second pass, the trial covers the rest of it. A result that does not
/// fit into the reserved disk space is written in steps (see `Rewriter.cleaningLimit`).
final class Cleaning: RewriteTask {
    private struct Trial {
        /// Offset at which the second pass goes on afterwards.
        let start: Int64
        var readBytes: Int64 = 0
        var keptBytes: Int64 = 0
        /// Part of `keptBytes` that a later compaction may remove.
        var tombstoneBytes: Int64 = 0
    }

    private let rewriter: Rewriter
    private unowned let replica: Replica
    private var plan: Broker.CleaningPlan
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
    /// Progress of the trial; nil unless it is running.
    private var trial: Trial?
    private var needsTrial = true
    /// Upper bound for the size of the batches that are still to be written, in bytes.
    private var remainingBytes: Int64

    init(rewriter: Rewriter, replica: Replica, plan: Broker.CleaningPlan) {
        self.rewriter = rewriter
        self.replica = replica
        self.plan = plan
        generation = plan.generation
        remainingBytes = replica.broker.partition(plan.key)?.byteCount ?? 0
        reader = RangeReader(replica.reader, plan.key, from: max(plan.dirtyFrom, plan.from), to: plan.end)
    }

    func proceed() {
        if isBuildingKeyMap, reader.offset >= reader.end, !includeNewerHalf() { endKeyMap(at: reader.offset) }
        if isWriting, needsTrial, rewriter.isDiskLow {
            dropOpenPart(orGoBackTo: reader.offset)
            trial = Trial(start: reader.offset)
            needsTrial = false
        }
        if reader.offset >= limit(from: reader.offset) { return pause(at: reader.offset) }
        if rewriter.mayRead() { read() }
    }

    /// Whether the compaction includes *active* records, because space is short. These are the newest records, which
    /// Kafka would not compact yet.
    var isEarly: Bool { plan.scope != .regular }

    /// Extends the first pass to all active records if their older half has hardly any duplicate keys. Rewriting only
    /// that half might free nothing, and would use up the time until the disk is full. Returns false if the pass ends
    /// here.
    private func includeNewerHalf() -> Bool {
        let offsets = plan.end - max(plan.dirtyFrom, plan.from)
        guard plan.scope == .olderHalf, Int64(keys.count) * 100 / SpacePlanner.shortLivePercent > offsets,
            let whole = replica.broker.cleaning(of: plan.key, at: plan.time, scope: .all), whole.end > plan.end
        else { return false }
        reader = RangeReader(replica.reader, plan.key, from: plan.end, to: whole.end)
        plan = whole
        return true
    }

    /// Begins the second pass, up to offset `end`: the keys of all records before it are in the key map.
    private func endKeyMap(at end: Int64) {
        isBuildingKeyMap = false
        reader = RangeReader(replica.reader, plan.key, from: plan.from, to: end)
    }

    private var isWriting: Bool { !isBuildingKeyMap && trial == nil }

    /// Offset before which a read from `offset` must end.
    private func limit(from offset: Int64) -> Int64 {
        isWriting ? rewriter.cleaningLimit(in: plan.key, from: offset, remainingBytes: remainingBytes) : .max
    }

    private func pause(at offset: Int64) {
        dropOpenPart(orGoBackTo: offset)
        rewriter.pause(self)
    }

    /// Goes back to the beginning of the unfinished part, if there is one. It is read again later.
    private func dropOpenPart(orGoBackTo offset: Int64) {
        reader.goBack(to: part.take()?.baseOffset ?? offset)
        lastBatch = nil
    }

    private func read() {
        let epoch = rewriter.epoch
        let start = reader.offset
        // The topic may have changed from compaction to remote segments meanwhile.
        if replica.broker.partition(plan.key)?.remoteSegment(holding: start) != nil { return rewriter.finish() }
        let bytes = isWriting ? rewriter.stepBytes : replica.settings.rewriteStepBytes
        reader.next(maximumBytes: bytes, before: limit(from: start)) { [self] stretch in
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
            if mappedEnd < stretch.nextOffset || keys.byteCount > limit { endKeyMap(at: mappedEnd) }
            proceed()
        }
    }

    private func clean(_ stretch: RangeReader.Stretch, _ rules: CleaningRules, from start: Int64, _ epoch: UInt64) {
        let keys = keys
        let limit = trial == nil ? rewriter.stepBytes : Int.max
        let cleaner = BatchCleaner(keys, rules, hasUnreadable: hasUnreadable)
        replica.compute({ CleanedBatches(stretch, from: start, limit: limit, cleaner) }) { [self] cleaned in
            guard rewriter.epoch == epoch else { return }
            guard let cleaned else { return rewriter.finish() }
            trial == nil ? take(cleaned, stretch, from: start) : measure(cleaned, stretch)
        }
    }

    private func measure(_ cleaned: CleanedBatches, _ stretch: RangeReader.Stretch) {
        trial?.readBytes += Int64(stretch.byteCount)
        trial?.keptBytes += cleaned.rows.reduce(0) { $0 + Int64($1.byteCount) }
        trial?.tombstoneBytes += Int64(cleaned.tombstoneBytes)
        guard reader.offset >= reader.end, let result = trial.take() else { return proceed() }
        // The gain may come only with the next compaction: when the tombstones have expired, or when the key map gets
        // beyond this range.
        let lastingBytes = result.keptBytes - result.tombstoneBytes
        guard lastingBytes * 100 <= result.readBytes * SpacePlanner.shortLivePercent || reader.end < plan.end else {
            return rewriter.finish()
        }
        rewriter.onTrialPassed(plan.key)
        remainingBytes = result.keptBytes
        reader.goBack(to: result.start)
        proceed()
    }

    private func take(_ cleaned: CleanedBatches, _ stretch: RangeReader.Stretch, from start: Int64) {
        // Writes may have been blocked during the read.
        let limit = limit(from: start)
        if cleaned.nextOffset > limit { return pause(at: start) }
        if let part, !part.canReach(cleaned.nextOffset) {
            reader.goBack(to: start)
            return propose(part)
        }
        var part = self.part ?? .init(key: plan.key, generation: generation, baseOffset: start)
        for row in cleaned.rows { part.append(row) }
        part.nextOffset = cleaned.nextOffset
        if plan.activeBytes > 0 { part.lastRemovedEarly = max(part.lastRemovedEarly, cleaned.lastRemoved) }
        part.storedIndex = max(part.storedIndex, stretch.lastIndex)
        reader.goBack(to: cleaned.nextOffset)
        hasTombstones = hasTombstones || cleaned.tombstoneBytes > 0
        hasUnreadable = cleaned.hasUnreadable
        lastBatch = cleaned.lastBatch ?? lastBatch
        self.part = part
        isFinished = reader.offset >= reader.end
        if part.exceedsOffsetLimit { return rewriter.finish() }
        let isFull = part.reachesOffsetLimit || part.byteCount >= rewriter.stepBytes
        isFinished || isFull || reader.offset == limit ? propose(part) : proceed()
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
        remainingBytes -= Int64(part.byteCount)
        rewriter.propose(&step)
    }

    func replaced(refused: [PartitionKey]) {
        if isFinished, refused.isEmpty { replica.context.report(.cleaned(plan.key, through: reader.end)) }
        // The topic's settings may have changed, so that it is no longer compacted.
        if isFinished || !refused.isEmpty || !replica.broker.isCompacted(topic: plan.key.topic) {
            return rewriter.finish()
        }
        generation += 1
        rewriter.isMoveOverdue ? rewriter.pause(self) : proceed()
    }

    /// First log entry that no move may empty during a pause. The next part must still begin where a run begins.
    var firstPinned: UInt64? { replica.broker.partition(plan.key)?.firstIndex(ofRunHolding: reader.offset) }

    /// Ends a pause, in which other runs of the partition may have moved. Returns false if the compaction cannot go on.
    func prepareToResume() -> Bool {
        guard let partition = replica.broker.partition(plan.key) else { return false }
        generation = partition.generation
        return replica.broker.isCompacted(topic: plan.key.topic) && reader.offset >= partition.localStartOffset
    }
}

/// Result of compacting the batches of one read.
struct CleanedBatches: Sendable {
    struct Batch: Sendable {
        let bytes: ByteSlice
        let nextOffset: Int64
    }

    private(set) var rows: [RewrittenRow] = []
    private(set) var tombstoneBytes = 0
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
        tombstoneBytes = cleaner.tombstoneBytes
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
