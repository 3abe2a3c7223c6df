import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRecords

/// Moves the batches of queues that have shared batches to the end of the log.
///
/// Queues can share a batch only within one log entry. `Relocation` takes one partition after the other, and would
/// store a copy for each queue. This task takes the batches of all its queues in log order, by a k-way merge.
final class SharedRelocation: RewriteTask {
    /// Cursor over the offsets that are moved out of one run (`MovedRun`) of a queue.
    private final class Cursor: Comparable {
        let key: PartitionKey
        /// Position among the cursors of the queue.
        let number: Int
        var offset: Int64
        var end: Int64
        /// Locations of the next batches. In the heap, it is empty only if all remaining offsets are settled.
        var ranges: ArraySlice<StoredRange> = []

        init(_ range: Broker.RelocationRange, number: Int) {
            key = range.key
            self.number = number
            offset = range.from
            end = range.end
        }

        /// Place of the next batch in the log. Unshared batches come first in an entry: they wait for no other queue.
        var place: (index: UInt64, position: Int) {
            ranges.first.map { ($0.index, $0.isShared ? $0.position : 0) } ?? (0, 0)
        }

        static func == (left: Cursor, right: Cursor) -> Bool { left === right }
        static func < (left: Cursor, right: Cursor) -> Bool {
            left.place == right.place ? (left.number, left.key) < (right.number, right.key) : left.place < right.place
        }
    }

    /// Maximum number of locations that a cursor keeps. It keeps no offset index: there may be thousands of cursors.
    private static let rangesPerCursor = 32
    /// Work in one turn of the event loop. One unit is an operation on a cursor, or 1 KiB of batches.
    private static let workPerTurn = 1_000

    private let rewriter: Rewriter
    private unowned let replica: Replica
    private let epoch: UInt64
    private let find: (Broker, PartitionKey) -> [Broker.RelocationRange]
    /// Last log entry whose batches are moved.
    private let lastIndex: UInt64
    /// Queues that have no cursors yet.
    private var keys: [PartitionKey]
    private var unlocated: [Cursor] = []
    private var heap = Heap<Cursor>()
    /// Cursors that are at the batch to be moved next.
    private var group: [Cursor] = []
    /// The batches at which `group` is, once they are read.
    private var groupBytes: ByteSlice?
    /// Parts of the next replacement. A queue has at most one.
    private var parts: [PartitionKey: (cursor: Cursor, part: ReplacementStep.OpenPart)] = [:]
    /// Approximate size of the next replacement, in bytes.
    private var byteCount = 0
    private var reachesOffsetLimit = false
    /// Queues that are left for the next scan.
    private var skipped: Set<PartitionKey> = []
    private var work = 0
    private var movedBytes = 0
    private var sharedCount: UInt32 = 0

    /// Creates a task that moves the live batches of `keys` out of the entries up to `end`.
    static func emptyingSegments(
        through end: UInt64, of keys: [PartitionKey], _ rewriter: Rewriter, _ replica: Replica
    ) -> SharedRelocation {
        // All queues stop at the same entry. Otherwise some would move a shared batch, and others would keep it.
        let last = keys.reduce(end) { max($0, replica.broker.lastIndexToMove($1, within: end)) }
        return SharedRelocation(rewriter: rewriter, replica: replica, keys: keys, through: last) {
            $0.movableRuns($1, within: last)
        }
    }

    /// Creates a task that defragments queues: it merges two runs of each.
    static func merging(_ keys: [PartitionKey], rewriter: Rewriter, replica: Replica) -> SharedRelocation {
        let bytes = replica.settings.replication.log.segmentBytes
        return SharedRelocation(rewriter: rewriter, replica: replica, keys: keys, through: .max) {
            $0.mergeable($1, segmentBytes: bytes).map { [$0] } ?? []
        }
    }

    private init(
        rewriter: Rewriter, replica: Replica, keys: [PartitionKey], through lastIndex: UInt64,
        _ find: @escaping (Broker, PartitionKey) -> [Broker.RelocationRange]
    ) {
        self.rewriter = rewriter
        self.replica = replica
        epoch = rewriter.epoch
        self.keys = keys
        self.lastIndex = lastIndex
        self.find = find
    }

    func proceed() { StepLoop.run { [self] in step($0) } }

    private func step(_ loop: StepLoop) {
        guard rewriter.epoch == epoch, rewriter.mayRead() else { return }
        work += 1
        if work > Self.workPerTurn {
            work = 0
            return replica.compute({ true }) { _ in loop.next() }
        }
        if let key = keys.popLast() {
            unlocated += find(replica.broker, key).enumerated().map { Cursor($1, number: $0) }
            return loop.next()
        }
        if let cursor = unlocated.popLast() { return locate(cursor, loop) }
        if group.isEmpty { takeGroup() }
        if group.isEmpty, parts.isEmpty { return finish() }
        let changesRun = group.contains { cursor in parts[cursor.key].map { $0.cursor !== cursor } ?? false }
        let isFull = byteCount >= rewriter.stepBytes || reachesOffsetLimit
        if group.isEmpty || changesRun || isFull { propose(loop) } else { moveGroup(loop) }
    }

    // MARK: Finding the next batch

    /// First offset of a queue that the log has; nil if the queue is deleted or skipped. A stream may have remote
    /// segments.
    private func localStart(of key: PartitionKey) -> Int64? {
        skipped.contains(key) ? nil : replica.broker.partition(key)?.localStartOffset
    }

    /// Offset of the cursor's next message that must be kept.
    private func firstLive(of cursor: Cursor) -> Int64 {
        guard let start = localStart(of: cursor.key) else { return .max }
        return replica.broker.disposable(in: cursor.key).firstAbsent(from: max(cursor.offset, start))
    }

    /// Locates the next batches of a cursor, and puts it into the heap unless it is at its end.
    private func locate(_ cursor: Cursor, _ loop: StepLoop) {
        guard let start = localStart(of: cursor.key).map({ max($0, cursor.offset) }), start < cursor.end else {
            return loop.next()
        }
        let offset = min(firstLive(of: cursor), start.saturatingAdding(RangeReader.maximumSpan))
        guard offset < cursor.end else {
            heap.insert(cursor)
            return loop.next()
        }
        let reader = PartitionCursor(replica.reader, cursor.key, at: offset)
        reader.locate(before: cursor.end, maximumBytes: PartitionIndex.mergedBytes) { [self] location in
            if case .found(let ranges) = location {
                work += ranges.count / Self.rangesPerCursor
                cursor.ranges = ranges.prefix(Self.rangesPerCursor).filter { $0.index <= lastIndex }[...]
                if cursor.ranges.isEmpty { cursor.end = ranges[0].baseOffset }
                if cursor.offset < cursor.end { heap.insert(cursor) }
            } else if localStart(of: cursor.key) ?? .max > offset {
                unlocated.append(cursor)
            } else {
                stop()
            }
            loop.next()
        }
    }

    private func takeGroup() {
        guard let first = heap.popMin() else { return }
        group = [first]
        while first.ranges.first?.isShared == true, let next = heap.min, next.place == first.place {
            heap.popMin()
            group.append(next)
        }
    }

    /// Leaves the remaining batches of all queues for the next scan, because one batch cannot be read now. If some
    /// queues continued without the others, the batches that they share would be stored twice.
    private func stop() {
        unlocated = []
        heap = Heap()
        group = []
    }

    // MARK: Moving

    private func moveGroup(_ loop: StepLoop) {
        work += group.count
        let areLive = group.map { cursor in cursor.ranges.first.map { firstLive(of: cursor) < $0.nextOffset } ?? false }
        let liveCount = areLive.count { $0 }
        let bytes = groupBytes.take()
        if liveCount > 0, let range = group[0].ranges.first {
            guard bytes != nil else { return read(range, loop) }
            rewriter.charge(range.length)
            work = work + range.length >> 10
            byteCount = byteCount + range.length
        }
        if liveCount > 1 { sharedCount &+= 1 }
        for (cursor, isLive) in zip(group, areLive) {
            advance(cursor, keeping: isLive ? bytes : nil, isShared: liveCount > 1)
            if cursor.ranges.isEmpty { unlocated.append(cursor) } else { heap.insert(cursor) }
        }
        group = []
        loop.next()
    }

    private func read(_ range: StoredRange, _ loop: StepLoop) {
        replica.reader.entries.read(range) { [self] bytes in
            groupBytes = bytes
            if bytes == nil { stop() }
            loop.next()
        }
    }

    /// Adds the cursor's next range to the part of its queue. `bytes` is nil if the range has no message to keep.
    private func advance(_ cursor: Cursor, keeping bytes: ByteSlice?, isShared: Bool) {
        let key = cursor.key
        let range = cursor.ranges.popFirst()
        let next = min(range?.nextOffset ?? .max, cursor.end)
        defer { cursor.offset = next }
        guard let start = localStart(of: key), next > start, let generation = replica.broker.partition(key)?.generation
        else { return }
        // The row of a shared batch has all offsets of the batch, even those before the log start.
        let base = cursor.offset > start ? cursor.offset : isShared ? min(range?.baseOffset ?? start, start) : start
        if parts[key] == nil || bytes != nil {
            byteCount += ProduceItem.encodedSize
            rewriter.charge(ProduceItem.encodedSize)
        }
        var part = parts.removeValue(forKey: key)?.part ?? .init(key: key, generation: generation, baseOffset: base)
        var isValid = true
        if let range, let bytes {
            if isShared, range.baseOffset >= part.nextOffset, range.nextOffset == next {
                part.append(shared: bytes, of: range, number: sharedCount)
            } else {
                let stretch = RangeReader.Stretch(ranges: [range], bytes: [range.batches(in: bytes)], nextOffset: next)
                let rows = stretch.rows(from: max(cursor.offset, start), without: replica.broker.disposable(in: key))
                for row in rows ?? [] { part.append(row) }
                isValid = rows?.last?.nextOffset == next
            }
            part.storedIndex = max(part.storedIndex, range.index)
        }
        part.nextOffset = next
        if part.reachesOffsetLimit { reachesOffsetLimit = true }
        if isValid, !part.exceedsOffsetLimit { parts[key] = (cursor, part) } else { skipped.insert(key) }
    }

    private func propose(_ loop: StepLoop) {
        var step = ReplacementStep()
        for var part in parts.values.map(\.part).sorted(by: { $0.key < $1.key }) {
            guard let start = localStart(of: part.key), part.nextOffset > start else { continue }
            part.fill(upTo: part.nextOffset)
            step.close(part)
        }
        byteCount = 0
        reachesOffsetLimit = false
        guard !step.isEmpty else {
            parts = [:]
            return loop.next()
        }
        movedBytes += step.byteCount
        rewriter.propose(&step)
    }

    func replaced(refused: [PartitionKey]) {
        // A queue goes on if its part was refused only because consumers have settled all of it meanwhile.
        for key in refused where parts[key]?.part.nextOffset ?? 0 > localStart(of: key) ?? 0 { skipped.insert(key) }
        parts = [:]
        proceed()
    }

    private func finish() {
        if movedBytes > 0 { replica.context.report(.rewritten(bytes: movedBytes)) }
        rewriter.finish()
    }
}
