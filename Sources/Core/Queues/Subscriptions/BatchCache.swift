import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRecords

/// Caches the batches of all subscriptions. It keeps aborted batches, because each subscription has its own isolation.
final class BatchCache {
    private typealias Entry = (key: PartitionKey, batch: IndexedBatch)

    /// Maximum number of concurrent reads that need the disk or another thread.
    private static let permits = 4
    /// Time for which a batch stays at least, so that its reader finds it; and at most.
    private static let lifetime = Duration.milliseconds(50)...Duration.seconds(10)

    private let context: QueueContext
    private let agenda: SubscriptionAgenda
    private let records: CommittedReader
    /// Batches, sorted by partition and offset. They do not overlap.
    private var entries = ChunkedArray<Entry>()
    private var evictionOrder = Deque<(entry: Entry, time: Instant)>()
    /// Partitions that wait for memory, or for the end of another read.
    private var blocked = Deque<SubscribedPartition>()

    init(_ context: QueueContext, _ agenda: SubscriptionAgenda) {
        self.context = context
        self.agenda = agenda
        records = CommittedReader(
            context.replica.reader, permits: Self.permits, memoryLimit: context.settings.queueReadAheadBytes / 4)
    }

    var isFull: Bool { records.isFull }

    /// Finds the batch at or after `offset`. If the result is nil, the partition is served again later.
    func batch(at offset: Int64, for partition: SubscribedPartition) -> IndexedBatch? {
        context.charge(Steps.message)
        if let batch = cached(partition.key, offset) { return batch }
        if partition.isReading { return nil }
        guard context.now >= partition.nextRead else {
            agenda.wake(partition, at: partition.nextRead)
            return nil
        }
        evict()
        partition.isReading = true
        if context.replica.reader.load(partition.key, at: offset) != .ready {
            awaitBucket(at: offset, for: partition)
        } else if isFull || !records.hasFreePermit && !records.isInMemory(partition.key, at: offset) {
            blocked.append(partition)
        } else {
            read(from: offset, for: partition)
        }
        return cached(partition.key, offset)
    }

    /// Waits without a permit, so that a slow bucket holds up no other partition.
    private func awaitBucket(at offset: Int64, for partition: SubscribedPartition) {
        context.replica.reader.whenLoaded(partition.key, at: offset) { [self] isLoaded in
            guard context.isOpen else { return }
            if !isLoaded { partition.nextRead = context.now + QueueContext.retryInterval }
            resume(partition)
        }
    }

    private func slot(_ key: PartitionKey, _ offset: Int64) -> ChunkedArray<Entry>.Index {
        entries.lowerBound { $0.key == key ? $0.batch.offsets.upperBound <= offset : $0.key < key }
    }

    private func cached(_ key: PartitionKey, _ offset: Int64) -> IndexedBatch? {
        guard let entry = entries.element(at: slot(key, offset)), entry.key == key else { return nil }
        return entry.batch.offsets.contains(offset) ? entry.batch : nil
    }

    private func read(from offset: Int64, for partition: SubscribedPartition) {
        records.takePermit()
        // Retries are scattered, so only new messages are read ahead.
        let bytes = offset < partition.next ? 0 : min(128 << 10, context.settings.replication.stepsPerTurn)
        let key = partition.key
        records.read(key, from: offset, to: .max, maximumBytes: bytes, hidesAborted: false) { [self] read, _ in
            guard context.isOpen else { return }
            guard let read else { return finishRead([], for: partition) }
            let stored = read.all.filter { $0.header.lastOffset >= offset }
            let steps = stored.reduce(0) {
                $0 + Steps.queue + Steps.copying($1.bytes.count) + Int(max($1.header.recordCount, 0))
            }
            let offsets = read.offsets
            if steps <= context.settings.replication.stepsPerTurn / 2, !stored.contains(where: \.isCompressed) {
                context.charge(steps)
                finishRead(Self.index(stored, offsets), for: partition)
            } else if records.usedPermits > Self.permits {
                records.returnPermit()
                blocked.append(partition)
            } else {
                context.replica.compute(in: .messages, { Self.index(stored, offsets) }) { [self] batches in
                    if context.isOpen { finishRead(batches, for: partition) }
                }
            }
        }
    }

    /// Decodes batches until they take 1 MiB. `offsets` are those of the read.
    private static func index(_ stored: [StoredBatch], _ offsets: Range<Int64>) -> [IndexedBatch] {
        var batches = [IndexedBatch]()
        var bytes = 0
        var start = offsets.lowerBound
        var stored = stored
        if stored.isEmpty {
            let gap = RecordBatch.empty(before: offsets.upperBound)
            if case .success(let header) = Result(catching: { try RecordBatchHeader(gap) }) {
                stored = [StoredBatch(gap, header: header)]
            }
        }
        for batch in stored where bytes < 1 << 20 && batch.header.lastOffset >= start {
            let header = batch.header
            if batches.isEmpty { start = min(start, header.baseOffset) }
            batches.append(IndexedBatch(batch, offsets: start..<header.lastOffset + 1))
            bytes = bytes + batches[batches.count - 1].memoryBytes
            start = header.lastOffset + 1
        }
        return batches
    }

    /// Ends a read. `batches` is empty if the log entry is being repaired, or its batches were moved.
    private func finishRead(_ batches: [IndexedBatch], for partition: SubscribedPartition) {
        let key = partition.key
        let now = context.now
        for batch in batches {
            var slot = slot(key, batch.offsets.lowerBound)
            while let old = entries.element(at: slot), old.key == key, old.batch.offsets.overlaps(batch.offsets) {
                slot = entries.remove(at: slot)
            }
            entries.insert((key, batch), at: slot)
            evictionOrder.append(((key, batch), now))
            records.cachedBytes += batch.memoryBytes
        }
        if batches.isEmpty { partition.nextRead = now + QueueContext.retryInterval }
        records.returnPermit()
        // A partition that has waited comes first.
        if records.hasFreePermit { blocked.popFirst().map(resume) }
        resume(partition)
    }

    private func resume(_ partition: SubscribedPartition) {
        partition.isReading = false
        agenda.markDue(partition)
    }

    private func evict() {
        let now = context.now
        for _ in 0..<4_096 {
            guard let (entry, time) = evictionOrder.first,
                now - time >= (isFull ? Self.lifetime.lowerBound : Self.lifetime.upperBound)
            else { return }
            evictionOrder.removeFirst()
            records.cachedBytes -= entry.batch.memoryBytes
            let slot = slot(entry.key, entry.batch.offsets.lowerBound)
            if entries.element(at: slot)?.batch === entry.batch { entries.remove(at: slot) }
        }
    }

    func tick() {
        evict()
        guard !isFull, records.hasFreePermit else { return }
        for _ in 0..<min(blocked.count, 64) { resume(blocked.removeFirst()) }
    }

    func close() {
        entries = ChunkedArray()
        evictionOrder = []
        blocked = []
    }
}
