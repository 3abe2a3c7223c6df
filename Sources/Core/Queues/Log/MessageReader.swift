import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// The messages of one queue that were last read from the log.
struct ReadCache {
    fileprivate enum State {
        case idle
        /// A download, a read from the disk, or decoding on another thread is under way.
        case reading
        /// The batches are read, and wait until the queue has the work budget to decode them.
        case read(CommittedBatches)
        case decoded(MessageWindow)
    }

    /// The most recently used window of decoded messages.
    private var recent: MessageWindow?
    /// A second window, so that reading requeued messages or dead letters does not evict the next deliveries.
    private var other: MessageWindow?
    /// In a queue with priorities: the parts of earlier windows that are kept for deliveries of lower priorities.
    fileprivate var ranked = RankedWindows()
    fileprivate var state = State.idle
    /// Whether the queue has one of the `MessageReader.permits`.
    fileprivate var hasPermit = false
    /// Whether the queue waits for a permit.
    fileprivate var awaitsPermit = false
    /// Whether the queue is in `MessageReader.evictionOrder`.
    fileprivate var isEvictable = false
    /// Whether the queue is in `MessageReader.rankingOrder`.
    fileprivate var isRanking = false
    /// Offset and timestamp of the oldest unsettled message, as last read for a report.
    fileprivate var oldest: (offset: Int64, time: Int64)?

    var isReading: Bool { if case .idle = state { awaitsPermit } else { true } }
    fileprivate var byteCount: Int { (recent?.byteCount ?? 0) + (other?.byteCount ?? 0) + ranked.byteCount }

    /// Looks up an offset in the two cached windows; nil if neither has the offset.
    fileprivate mutating func find(_ offset: Int64) -> MessageLookUp? {
        if recent?.offsets.contains(offset) != true {
            guard other?.offsets.contains(offset) == true else { return nil }
            (recent, other) = (other, recent)
        }
        return recent?.lookUp(offset)
    }

    /// Returns the window in which `find` has just found an offset, but each window only once.
    fileprivate mutating func takeUnranked() -> MessageWindow? {
        guard recent?.isRanked == false else { return nil }
        recent?.isRanked = true
        return recent
    }

    /// Adds a window in place of the less recently used one. A window that has the offset `kept` is not evicted.
    fileprivate mutating func add(_ window: MessageWindow, keeping kept: Int64?) {
        if let kept { _ = find(kept) }
        other = recent
        recent = window
    }

    fileprivate mutating func dropWindows() {
        recent = nil
        other = nil
        if !ranked.isEmpty { ranked = RankedWindows() }
    }
}

/// Caches the messages of all queues, and lets the queues take turns at slow reads.
final class MessageReader {
    /// Maximum number of concurrent slow reads: those that need the disk or another thread. A read holds its permit
    /// until its messages are cached, because until then its memory is not counted in `cachedBytes`.
    static let permits = 16

    private let context: QueueContext
    private let scheduler: QueueScheduler
    let records: CommittedReader
    /// Queues that wait for a permit.
    private var waiting = Deque<LeaderQueue>()
    /// Queues that may have cached messages, in the order in which they were first cached.
    private var evictionOrder = Deque<LeaderQueue>()
    /// Queues that may have `RankedWindows`, in the order in which they began to rank.
    private var rankingOrder = Deque<LeaderQueue>()
    /// Length of the longer order after the last `prune`. `evictionOrder` also has the cursors of streams.
    private var prunedCount = 0

    init(_ context: QueueContext, _ scheduler: QueueScheduler) {
        self.context = context
        self.scheduler = scheduler
        records = CommittedReader(
            context.replica.reader, permits: Self.permits, memoryLimit: context.settings.queueReadAheadBytes)
    }

    /// Finds a message that is ready, unacked or about to be dead-lettered. Reads it from the log if necessary.
    /// `isNext` tells that a queue with priorities wants to deliver this offset, which is `ReadyMessages.next`.
    func lookUp(_ offset: Int64, in queue: LeaderQueue, isNext: Bool = false) -> MessageLookUp {
        context.charge(Steps.message)
        let key = queue.key
        if let found = find(offset, in: queue, isNext: isNext) { return found }
        guard let (start, localStart) = context.broker.partition(key).map({ ($0.logStartOffset, $0.localStartOffset) }),
            !queue.cache.isReading
        else { return .pending }
        if offset < start { return .gap(offset..<start) }
        guard !context.isBudgetSpent else {
            scheduler.markDue(queue)
            return .pending
        }
        let offsets = isNext ? offsetsToRank(around: offset, in: queue) : offset..<Int64.max
        let first = max(offsets.lowerBound, start)
        if first < localStart, context.replica.reader.load(key, at: first) != .ready {
            awaitBucket(at: first, for: queue)
            return .pending
        }
        guard records.isInMemory(key, at: first) || acquirePermit(for: queue) else { return .pending }
        if isNext { changeCache(of: queue) { $0.ranked.remove(at: offset) } }
        read(queue, key, from: first, to: min(offsets.upperBound, queue.messages.end))
        if let found = find(offset, in: queue, isNext: isNext) { return found }
        // A read that begins before the offset may also end before it. The next one begins at the offset.
        if first < offset, !queue.cache.isReading { scheduler.markDue(queue) }
        return .pending
    }

    private func find(_ offset: Int64, in queue: LeaderQueue, isNext: Bool) -> MessageLookUp? {
        guard let found = queue.cache.find(offset) else {
            guard offset >= queue.messages.start else { return nil }
            return queue.cache.ranked[offset]?.message(at: offset).map(MessageLookUp.message)
        }
        // Ranking costs nearly as much as decoding, so it may have to wait for the next turn.
        if isNext, !context.isBudgetSpent, let window = queue.cache.takeUnranked() {
            rank(window, around: offset, in: queue)
        }
        return found
    }

    /// Timestamp of the oldest unsettled message. For old log segments, the offset index gives only an estimate that
    /// may be too late. With `reads`, the message is then read, so that a later call returns the exact time. A
    /// report downloads no remote segment.
    func oldestTimestamp(of queue: LeaderQueue, reads: Bool) -> Int64? {
        let key = queue.key
        guard let (estimate, isExact) = context.broker.firstTimestamp(of: key),
            let offset = context.broker.partition(key)?.logStartOffset
        else { return nil }
        if isExact || context.broker.partition(key)?.remoteSegments.isEmpty == false { return estimate }
        if queue.cache.oldest?.offset != offset, reads, !context.isBudgetSpent, offset < queue.messages.end,
            case .message(let stored) = lookUp(offset, in: queue)
        {
            queue.cache.oldest = (offset, stored.timestamp)
        }
        return queue.cache.oldest.flatMap { $0.offset == offset ? $0.time : nil } ?? estimate
    }

    // MARK: Priorities

    /// Moves `ReadyMessages.next`, which is at `offset`, past the messages that are known to have other priorities.
    /// Returns false if it stays.
    func skipOtherPriorities(from offset: Int64, in queue: LeaderQueue) -> Bool {
        guard let window = queue.cache.ranked[offset], queue.messages.nextPriority > 0 else { return false }
        let next = window.first(withPriority: queue.messages.nextPriority, from: offset)
        guard next > offset else { return false }
        context.charge(Steps.message + Int(next - offset) / 64)
        queue.messages.skipOtherPriorities(to: next)
        return true
    }

    /// The offsets to read for the next delivery. They end at the next ranked window. A window that lacks the message
    /// is read again as a whole, so that it gets copies of the following priorities.
    private func offsetsToRank(around offset: Int64, in queue: LeaderQueue) -> Range<Int64> {
        guard let offsets = queue.cache.ranked[offset]?.offsets else {
            return offset..<queue.cache.ranked.gap(around: offset).upperBound
        }
        return (queue.messages.ready.first(from: offsets.lowerBound) ?? offset)..<offsets.upperBound
    }

    /// Keeps the messages of lower priorities that a window has beside the next delivery, which is at `offset`.
    ///
    /// Memory is divided in proportion to size: a window with 1% of the backlog's bytes gets 1% of the memory.
    /// Otherwise the first windows would take it all, and the others would be read once for each priority.
    private func rank(_ window: MessageWindow, around offset: Int64, in queue: LeaderQueue) {
        let priority = queue.messages.nextPriority
        guard priority > 0, queue.cache.ranked[offset] == nil, !queue.cache.ranked.isFull,
            let backlogBytes = context.broker.partition(queue.key)?.byteCount
        else { return }
        let offsets = window.offsets.clamped(to: queue.cache.ranked.gap(around: offset))
        let (messages, storedBytes) = window.part(offsets)
        let limit = context.settings.queueReadAheadBytes
        let memory = max(limit / 4 * 3 - (records.cachedBytes - queue.cache.byteCount), limit / 8)
        let allowance = Int(clamping: Int128(memory) * Int128(storedBytes) / Int128(max(backlogBytes, 1)))
        context.charge(messages.count / 4)
        guard let ranked = RankedWindow(messages, offsets: offsets, below: priority, in: queue, allowance: allowance)
        else { return }
        context.charge(ranked.steps)
        let ready = queue.messages.ready
        changeCache(of: queue) { $0.ranked.insert(ranked, ready: ready) }
        if !queue.cache.isRanking { rankingOrder.append(queue) }
        queue.cache.isRanking = true
        evictRankedWindows()
    }

    /// Frees ranked windows while the memory is full. They go before all other windows, so that a queue with priorities
    /// never takes the memory that another queue needs for its next deliveries.
    private func evictRankedWindows() {
        while records.isFull, let oldest = rankingOrder.popFirst() {
            oldest.cache.isRanking = false
            changeCache(of: oldest) { $0.ranked = RankedWindows() }
        }
    }

    // MARK: Permits

    /// Takes a permit for a slow read. Returns false if the queue must wait; it is served again when a permit is free.
    private func acquirePermit(for queue: LeaderQueue) -> Bool {
        if queue.cache.hasPermit { return true }
        if records.hasFreePermit {
            records.takePermit()
            queue.cache.hasPermit = true
        } else {
            queue.cache.awaitsPermit = true
            waiting.append(queue)
        }
        return queue.cache.hasPermit
    }

    /// Releases the queue's permit, or passes it to a waiting queue. Does nothing while the queue's read is under way.
    func releasePermit(of queue: LeaderQueue) {
        guard queue.cache.hasPermit, queue.isDeleted || !queue.cache.isReading else { return }
        queue.cache.hasPermit = false
        while let next = waiting.popFirst() {
            if next.isDeleted { continue }
            next.cache.awaitsPermit = false
            next.cache.hasPermit = true
            return scheduler.markDue(next)
        }
        records.returnPermit()
    }

    // MARK: Reading

    /// Waits without a permit, so that a slow bucket holds up no other queue. Only streams have remote segments. After
    /// a failure, the stream's timer serves the cursor again.
    private func awaitBucket(at offset: Int64, for cursor: LeaderQueue) {
        releasePermit(of: cursor)
        cursor.cache.state = .reading
        context.replica.reader.whenLoaded(cursor.key, at: offset) { [self] isLoaded in
            guard context.isOpen, !cursor.isDeleted else { return }
            cursor.cache.state = .idle
            if isLoaded { scheduler.markDue(cursor) }
        }
    }

    private func read(_ queue: LeaderQueue, _ key: PartitionKey, from offset: Int64, to end: Int64) {
        queue.cache.state = .reading
        // Read no more than one turn of the event loop can decode.
        let bytes = min(256 << 10, 3 * context.settings.replication.stepsPerTurn)
        records.read(key, from: offset, to: end, maximumBytes: bytes, hidesAborted: true) { [self] batches, isLate in
            guard context.isOpen, !queue.isDeleted else { return }
            guard let batches else {
                queue.cache.state = .idle
                releasePermit(of: queue)
                return scheduler.scheduleRetry(queue)
            }
            queue.cache.state = .read(batches)
            if isLate { scheduler.markDue(queue) }
        }
        finishRead(of: queue)
    }

    /// Decodes and caches what has been read for the queue.
    func finishRead(of queue: LeaderQueue) {
        switch queue.cache.state {
        case .idle, .reading: break
        case .decoded(let window): cache(window, for: queue)
        case .read(let batches) where MessageWindow.needsOtherThread(for: batches):
            guard acquirePermit(for: queue) else {
                queue.cache.state = .idle
                return
            }
            queue.cache.state = .reading
            let name = queue.name.name
            context.replica.compute(in: .messages, { MessageWindow(batches, of: name) }) { [self] window in
                guard context.isOpen, !queue.isDeleted else { return }
                queue.cache.state = .decoded(window)
                scheduler.markDue(queue)
            }
        case .read(let batches):
            let steps = context.settings.replication.stepsPerTurn
            // Lower priorities need the first messages of the batch, too.
            let lookBack = queue.cache.ranked.isEmpty ? 0 : Int64(min(steps / 100, 1_000))
            let window = MessageWindow(batches, of: queue.name.name, maximumSteps: steps, lookBack: lookBack)
            context.charge(window.steps)
            cache(window, for: queue)
        }
    }

    private func cache(_ window: MessageWindow, for queue: LeaderQueue) {
        queue.cache.state = .idle
        releasePermit(of: queue)
        evictRankedWindows()
        while records.isFull, let oldest = evictionOrder.popFirst() {
            oldest.cache.isEvictable = false
            evict(oldest)
        }
        // Reading new messages for their priorities must not evict the messages that are delivered next.
        let next = queue.hasPriorities ? queue.messages.next : nil
        changeCache(of: queue) { $0.add(window, keeping: next) }
        if !queue.cache.isEvictable { evictionOrder.append(queue) }
        queue.cache.isEvictable = true
    }

    /// Frees the cached messages of a queue.
    func evict(_ queue: LeaderQueue) { changeCache(of: queue) { $0.dropWindows() } }

    /// Changes the windows of a queue, and counts their memory.
    private func changeCache(of queue: LeaderQueue, _ change: (inout ReadCache) -> Void) {
        let before = queue.cache.byteCount
        change(&queue.cache)
        records.cachedBytes += queue.cache.byteCount - before
    }

    // MARK: Events

    func onDeleted(_ queue: LeaderQueue) {
        evict(queue)
        queue.cache.state = .idle
        releasePermit(of: queue)
    }

    /// Removes deleted queues from both orders if they are the majority. `queueCount` is the number of live queues.
    func prune(queueCount: Int) {
        guard max(evictionOrder.count, rankingOrder.count) > 2 * max(queueCount, prunedCount) else { return }
        evictionOrder.removeAll(where: \.isDeleted)
        rankingOrder.removeAll(where: \.isDeleted)
        prunedCount = max(evictionOrder.count, rankingOrder.count)
    }

    func close() {
        waiting = []
        evictionOrder = []
        rankingOrder = []
        records.reset()
    }

    /// Describes the first broken invariant; nil if all hold. `queues` must be all loaded queues.
    func checkInvariants(_ queues: some Swift.Sequence<LeaderQueue>) -> String? {
        var bytes = 0
        var permits = 0
        for queue in queues {
            bytes += queue.cache.byteCount
            if queue.cache.hasPermit { permits += 1 }
        }
        if bytes == records.cachedBytes, permits == records.usedPermits { return nil }
        return "the queues have \(bytes) bytes and \(permits) read permits, "
            + "but \(records.cachedBytes) and \(records.usedPermits) are counted"
    }
}
