import Broker
import Bytes
import Records

/// Messages of one queue in memory: all of an exclusive queue, or those that were last read from the log.
struct QueueReader {
    /// Messages of an exclusive queue, by offset, until they are settled.
    var own: [Int64: StoredMessage] = [:]
    /// Two windows, so that returned messages and dead letters do not displace the ones that are delivered next.
    private var recent: MessageWindow?
    private var other: MessageWindow?
    var isReading = false
    /// Whether the last read has gone to the disk or to another thread, so that its caller has had to stop.
    var isAwaited = false

    var windowBytes: Int { (recent?.byteCount ?? 0) + (other?.byteCount ?? 0) }

    /// Looks into the windows; nil if neither has the offset.
    mutating func find(_ offset: Int64) -> MessageLookUp? {
        if recent?.offsets.contains(offset) != true {
            guard other?.offsets.contains(offset) == true else { return nil }
            (recent, other) = (other, recent)
        }
        return recent?.lookUp(offset)
    }

    mutating func add(_ window: MessageWindow) { (recent, other) = (window, recent) }

    mutating func dropWindows() { (recent, other) = (nil, nil) }
}

extension QueueDesk {
    /// Size of one read, in bytes, and the largest number of places in the log that it may need.
    private static let readBytes = 256 << 10
    private static let readRanges = 64

    /// Finds a message that is ready, held or about to be dead-lettered. Reads it from the log if necessary.
    func lookUp(_ offset: Int64, in queue: LiveQueue) -> MessageLookUp {
        guard let key = queue.key else {
            return queue.reader.own[offset].map { .message($0) } ?? .gap(offset..<offset + 1)
        }
        if let found = queue.reader.find(offset) { return found }
        guard let start = replica.broker.partition(key)?.logStartOffset, !queue.reader.isReading else {
            return .pending
        }
        if offset < start { return .gap(offset..<start) }
        (queue.reader.isReading, queue.reader.isAwaited) = (true, false)
        read(queue, key, from: offset)
        queue.reader.isAwaited = queue.reader.isReading
        return queue.reader.find(offset) ?? .pending
    }

    private func read(_ queue: LiveQueue, _ key: PartitionKey, from offset: Int64) {
        let limit = queue.dispatch.end
        let aborted = replica.broker.partition(key)?.transactions.aborted(from: offset, before: limit) ?? []
        let reader = RangeReader(replica, key, from: offset, to: limit)
        reader.needsOnlyRecords = true
        reader.next(maximumBytes: Self.readBytes, maximumRanges: Self.readRanges) { [weak self] stretch in
            guard let self, isOpen else { return }
            var batches: [(ByteSlice, RecordBatchHeader)] = []
            guard let stretch, stretch.forEachBatch({ batches.append(($0, $1)) }) else {
                // The entry is being repaired or was moved. The next attempt comes later.
                queue.reader.isReading = false
                return schedule(queue, afterMilliseconds: Self.retryMilliseconds)
            }
            let source = MessageWindow.Source(
                queue: queue.name.name, offsets: offset..<stretch.nextOffset, batches: batches, aborted: aborted)
            guard source.isCompressed else { return keep(MessageWindow(source), for: queue) }
            replica.compute({ MessageWindow(source) }) { [weak self] in self?.keep($0, for: queue) }
        }
    }

    private func keep(_ window: MessageWindow, for queue: LiveQueue) {
        queue.reader.isReading = false
        guard isOpen, !queue.isGone else { return }
        while windowBytes > replica.settings.queueReadAheadBytes, !readers.isEmpty {
            let oldest = readers.removeFirst()
            oldest.isAmongReaders = false
            dropWindows(of: oldest)
        }
        windowBytes -= queue.reader.windowBytes
        queue.reader.add(window)
        windowBytes += queue.reader.windowBytes
        if !queue.isAmongReaders { readers.append(queue) }
        queue.isAmongReaders = true
        if queue.reader.isAwaited { markDue(queue) }
    }

    func dropWindows(of queue: LiveQueue) {
        windowBytes -= queue.reader.windowBytes
        queue.reader.dropWindows()
    }
}
