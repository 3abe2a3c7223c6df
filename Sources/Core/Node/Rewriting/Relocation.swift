import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRecords

/// Moves batches to the end of the log, without changing them. Batches of a queue whose messages are all settled are
/// skipped without being read.
///
/// Small partitions are read at the same time, because each read takes several turns of the event loop.
final class Relocation: RewriteTask {
    /// Progress in one partition.
    private final class Move {
        let reader: RangeReader
        /// Offsets whose queue messages are settled, and need not be moved. The set cannot become wrong, because
        /// settling is final.
        let disposable: OffsetRanges
        var part: ReplacementStep.OpenPart
        var isReading = false

        init(_ range: Broker.RelocationRange, _ replica: Replica) {
            reader = RangeReader(replica.reader, range.key, from: range.from, to: range.end)
            disposable = replica.broker.disposable(in: range.key)
            part = .init(key: range.key, generation: range.generation, baseOffset: range.from)
        }
    }

    /// Maximum number of partitions that are read at the same time.
    private static let maximumMoves = 64

    private let rewriter: Rewriter
    private unowned let replica: Replica
    /// Finds the batches of a partition to be moved next; nil if there are none.
    private let next: (Broker, PartitionKey) -> Broker.RelocationRange?
    private var keys: ArraySlice<PartitionKey>
    /// Partitions to check again when the proposal is applied: they may have more batches to move.
    private var later: [PartitionKey] = []
    private var step = ReplacementStep()
    private var moves: [Move] = []
    /// True while `proceed` starts reads. A read may end at once.
    private var isStarting = false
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
        let bytes = replica.settings.replication.log.segmentBytes
        return Relocation(rewriter: rewriter, replica: replica, keys: keys) { $0.mergeable($1, segmentBytes: bytes) }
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
        if isStarting { return }
        repeat {
            while moves.isEmpty {
                if isFull || keys.isEmpty && !step.isEmpty { return propose() }
                if keys.isEmpty { keys = exchange(&later, with: [])[...] }
                if keys.isEmpty { return finish() }
                beginMoves()
            }
            isStarting = true
            for move in moves where !move.isReading && rewriter.mayRead() { read(move) }
            isStarting = false
        } while moves.isEmpty
    }

    private var isFull: Bool { step.isFull || step.byteCount >= rewriter.stepBytes }

    /// Starts to move the next partition, and further ones as long as they all fit completely into the current step
    /// (one log entry).
    private func beginMoves() {
        var room = Int64(rewriter.stepBytes - step.byteCount)
        while moves.count < min(Self.maximumMoves, step.freeParts), let key = keys.first {
            if let range = next(replica.broker, key) {
                room -= replica.broker.partition(key)?.byteCount ?? 0
                if room < 0, !moves.isEmpty { return }
                moves.append(Move(range, replica))
            }
            keys.removeFirst()
        }
    }

    private func read(_ move: Move) {
        let epoch = rewriter.epoch
        let reader = move.reader
        let disposable = move.disposable
        let start = reader.offset
        move.isReading = true
        // A remote segment may have taken the batches meanwhile. A move must not wait for the bucket.
        if replica.broker.partition(reader.key)?.remoteSegment(holding: start) != nil { return end(move) }
        let limit = min(reader.end, start + RangeReader.maximumSpan)
        reader.skip(to: min(disposable.firstAbsent(from: start), limit))
        guard reader.offset < limit else {
            // Continue asynchronously, as after a read, so that a turn of the event loop stays short.
            return replica.compute({ [RewrittenRow(emptyBefore: limit)] }) { [self] rows in
                if rewriter.epoch == epoch { add(rows, to: move, upTo: limit, lastIndex: 0) }
            }
        }
        let bytes = min(rewriter.stepBytes, disposable.isEmpty ? .max : PartitionIndex.mergedBytes)
        reader.next(maximumBytes: bytes) { [self] stretch in
            guard rewriter.epoch == epoch else { return }
            guard let stretch else { return end(move) }
            rewriter.charge(stretch.byteCount)
            replica.compute({ stretch.rows(from: start, without: disposable) }) { [self] rows in
                guard rewriter.epoch == epoch else { return }
                guard let rows, !rows.isEmpty else { return end(move) }
                add(rows, to: move, upTo: stretch.nextOffset, lastIndex: stretch.lastIndex)
            }
        }
    }

    private func add(_ rows: [RewrittenRow], to move: Move, upTo offset: Int64, lastIndex: UInt64) {
        let fits = move.part.rows.isEmpty || move.part.canReach(offset)
        if fits {
            for row in rows { move.part.append(row) }
            move.part.nextOffset = offset
            move.part.storedIndex = max(move.part.storedIndex, lastIndex)
        }
        move.isReading = false
        let part = move.part
        if part.exceedsOffsetLimit || part.rows.last?.nextOffset != part.nextOffset { return end(move) }
        guard
            !fits || move.reader.offset >= move.reader.end || part.reachesOffsetLimit
                || step.byteCount + part.byteCount >= rewriter.stepBytes
        else { return proceed() }
        step.close(part)
        later.append(part.key)
        end(move)
    }

    /// Stops reading a partition. If its part was not added to `step`, its batches were deleted or cannot be read now,
    /// and the partition is left for the next scan.
    private func end(_ move: Move) {
        moves.removeAll { $0 === move }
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
