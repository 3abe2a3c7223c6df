import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Messages of one queue in memory: all of an exclusive queue, or those that were last read from the log.
struct QueueReader {
    enum State {
        case idle
        /// The disk or another thread is at work.
        case reading
        /// Batches wait until the queue has budget to decode them.
        case read(MessageWindow.Source)
        case decoded(MessageWindow)
    }

    /// Messages of an exclusive queue, by offset, until they are settled. None has an offset below `ownStart`.
    var own: [Int64: StoredMessage] = [:]
    var ownStart: Int64 = 0
    /// Two windows, so that returned messages and dead letters do not displace the ones that are delivered next.
    private var recent: MessageWindow?
    private var other: MessageWindow?
    var state = State.idle
    /// Whether the queue has one of the places for slow reads, or waits for one.
    var hasSlot = false
    var awaitsSlot = false

    var isReading: Bool { if case .idle = state { awaitsSlot } else { true } }
    var windowBytes: Int { (recent?.byteCount ?? 0) + (other?.byteCount ?? 0) }

    /// Looks into the windows; nil if neither has the offset.
    mutating func find(_ offset: Int64) -> MessageLookUp? {
        if recent?.offsets.contains(offset) != true {
            guard other?.offsets.contains(offset) == true else { return nil }
            (recent, other) = (other, recent)
        }
        return recent?.lookUp(offset)
    }

    /// Replaces the older window, unless only that one has the offset `kept`.
    mutating func add(_ window: MessageWindow, keeping kept: Int64?) {
        if let kept { _ = find(kept) }
        (recent, other) = (window, recent)
    }

    mutating func dropWindows() { (recent, other) = (nil, nil) }
}

/// Reads of all queues together.
struct ReadAhead {
    /// Maximum number of reads that wait for the disk or another thread, or for their queue's turn after that. Their
    /// memory is not in `windowBytes`.
    static let slots = 16

    var usedSlots = 0
    /// Queues that wait for a slot.
    var waiting = Deque<LeaderQueue>()
    /// Queues that may have windows, in the order in which they first got one.
    var readers = Deque<LeaderQueue>()
    var windowBytes = 0
}

extension QueueManager {
    /// Maximum number of places in the log that one read may need.
    private static let readRanges = 64

    /// Size of one read, in bytes. A turn could not decode more.
    private var readBytes: Int { min(256 << 10, 3 * replica.settings.stepsPerTurn) }

    /// Finds a message that is ready, held or about to be dead-lettered. Reads it from the log if necessary.
    func lookUp(_ offset: Int64, in queue: LeaderQueue) -> MessageLookUp {
        work.charge(Steps.message)
        guard let key = queue.key else {
            return queue.reader.own[offset].map { .message($0) } ?? .gap(offset..<offset + 1)
        }
        if let found = queue.reader.find(offset) { return found }
        guard let start = replica.broker.partition(key)?.logStartOffset, !queue.reader.isReading else {
            return .pending
        }
        if offset < start { return .gap(offset..<start) }
        guard !work.isSpent else {
            markDue(queue)
            return .pending
        }
        guard isInMemory(key, from: offset) || takeSlot(for: queue) else { return .pending }
        read(queue, key, from: offset)
        return queue.reader.find(offset) ?? .pending
    }

    private func isInMemory(_ key: PartitionKey, from offset: Int64) -> Bool {
        var ranges: [StoredRange] = []
        guard case .found = replica.reader.locate(key, from: offset, maximumBytes: 1, into: &ranges),
            let first = ranges.first
        else { return false }
        return replica.reader.isInMemory(first)
    }

    /// Returns false if the queue must wait for a slot. It is looked at again when one is free.
    private func takeSlot(for queue: LeaderQueue) -> Bool {
        if queue.reader.hasSlot { return true }
        if readAhead.usedSlots < ReadAhead.slots {
            readAhead.usedSlots += 1
            queue.reader.hasSlot = true
        } else {
            queue.reader.awaitsSlot = true
            readAhead.waiting.append(queue)
        }
        return queue.reader.hasSlot
    }

    /// Passes the slot of a queue on, unless its read is still under way.
    func releaseSlot(of queue: LeaderQueue) {
        guard queue.reader.hasSlot, queue.isGone || !queue.reader.isReading else { return }
        queue.reader.hasSlot = false
        while let next = readAhead.waiting.popFirst() {
            if next.isGone { continue }
            (next.reader.awaitsSlot, next.reader.hasSlot) = (false, true)
            return markDue(next)
        }
        readAhead.usedSlots -= 1
    }

    private func read(_ queue: LeaderQueue, _ key: PartitionKey, from offset: Int64) {
        let reader = RangeReader(replica.reader, key, from: offset, to: queue.dispatch.end)
        reader.needsOnlyRecords = true
        queue.reader.state = .reading
        var isInCall = true
        reader.next(maximumBytes: readBytes, maximumRanges: Self.readRanges) { [self] stretch in
            guard isOpen, !queue.isGone else { return }
            var batches: [(ByteSlice, RecordBatchHeader)] = []
            guard let stretch, stretch.forEachBatch({ batches.append(($0, $1)) }),
                let partition = replica.broker.partition(key)
            else {
                // The entry is being repaired, or was moved. The next attempt comes later.
                queue.reader.state = .idle
                releaseSlot(of: queue)
                return schedule(queue, afterMilliseconds: Self.retryMilliseconds)
            }
            let aborted = partition.transactions.aborted(from: offset, before: stretch.nextOffset)
            queue.reader.state = .read(
                .init(queue: queue.name.name, offsets: offset..<stretch.nextOffset, batches: batches, aborted: aborted))
            if !isInCall { markDue(queue) }
        }
        isInCall = false
        finishRead(of: queue)
    }

    /// Decodes and keeps what has been read for the queue.
    func finishRead(of queue: LeaderQueue) {
        switch queue.reader.state {
        case .idle, .reading: break
        case .decoded(let window): keep(window, for: queue)
        case .read(let source) where source.needsOtherThread:
            guard takeSlot(for: queue) else { return queue.reader.state = .idle }
            queue.reader.state = .reading
            replica.compute({ MessageWindow(source) }) { [self] window in
                guard isOpen, !queue.isGone else { return }
                queue.reader.state = .decoded(window)
                markDue(queue)
            }
        case .read(let source):
            let window = MessageWindow(source, maximumSteps: replica.settings.stepsPerTurn)
            work.charge(window.steps)
            keep(window, for: queue)
        }
    }

    private func keep(_ window: MessageWindow, for queue: LeaderQueue) {
        queue.reader.state = .idle
        releaseSlot(of: queue)
        while readAhead.windowBytes > replica.settings.queueReadAheadBytes, let oldest = readAhead.readers.popFirst() {
            oldest.isAmongReaders = false
            dropWindows(of: oldest)
        }
        readAhead.windowBytes -= queue.reader.windowBytes
        // New messages are read for their priorities. They must not displace those that are delivered next.
        queue.reader.add(window, keeping: queue.hasPriorities ? queue.dispatch.next : nil)
        readAhead.windowBytes += queue.reader.windowBytes
        if !queue.isAmongReaders { readAhead.readers.append(queue) }
        queue.isAmongReaders = true
    }

    func dropWindows(of queue: LeaderQueue) {
        readAhead.windowBytes -= queue.reader.windowBytes
        queue.reader.dropWindows()
    }
}
