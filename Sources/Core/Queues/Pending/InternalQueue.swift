import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// The leader's view of one internal queue. Its messages take no memory of their own.
final class InternalQueue {
    let key: PartitionKey
    /// Messages that are neither settled, nor in an entry of this leader that settles them.
    var ready: OffsetRanges
    /// Offset up to which messages were added to `ready`.
    private(set) var end: Int64

    /// Makes the view. This leader must not have settled any of the queue's messages yet.
    init(_ key: PartitionKey, _ broker: Broker) {
        let partition = broker.partition(key)
        self.key = key
        end = partition?.endOffset ?? 0
        let stored = (partition?.logStartOffset ?? 0)..<end
        ready = (broker.queue(ofTopic: key.topic)?.settled ?? OffsetRanges()).complement(in: stored)
    }

    /// Adds the messages of newly applied entries.
    func refresh(_ broker: Broker) {
        guard let applied = broker.partition(key)?.endOffset, applied > end else { return }
        ready.insert(end..<applied)
        end = applied
    }
}

/// A record of an internal queue, without the header that has its envelope.
struct PendingMessage {
    let record: Record
    let envelope: PendingEnvelope

    /// Whether the message is due, and has been refused.
    var isPostponed: Bool { if case .age(_, let refusals) = envelope.event { refusals > 0 } else { false } }
}

/// Reads the records of internal queues, and keeps those of its last read. It has one read under way at most.
final class InternalReader {
    enum LookUp {
        case message(PendingMessage)
        /// The offset has no record, because a repair of the log has left it out.
        case gap
        /// The record cannot be decoded.
        case invalid
        /// The log cannot be read now.
        case failed
        /// A read is under way. `onRead` is called at its end.
        case pending
    }

    private struct Window {
        let key: PartitionKey
        let offsets: Range<Int64>
        /// The decoded records; nil if the read has failed.
        var records: [Record]?
        /// Offsets of the batches that cannot be decoded.
        var invalid = OffsetRanges()
    }

    private let context: QueueContext
    private let maximumBytes: Int
    private let onRead: () -> Void
    private var window: Window?
    private let log: CommittedReader

    /// Creates a reader whose reads have about `maximumBytes`, but at least one batch.
    init(_ context: QueueContext, maximumBytes: Int, onRead: @escaping () -> Void) {
        self.context = context
        self.maximumBytes = maximumBytes
        self.onRead = onRead
        log = CommittedReader(context.replica.reader, permits: 1)
    }

    var isReading: Bool { !log.hasFreePermit }
    /// Approximate memory of the kept records, in bytes.
    var byteCount: Int { log.cachedBytes }

    func has(_ offset: Int64, of queue: InternalQueue) -> Bool {
        window?.key == queue.key && window?.offsets.contains(offset) == true
    }

    func evict() {
        window = nil
        log.cachedBytes = 0
    }

    /// Finds the message at an offset that is ready.
    func lookUp(_ offset: Int64, in queue: InternalQueue) -> LookUp {
        context.charge(Steps.message)
        if !isReading, !has(offset, of: queue) { read(queue.key, from: offset, to: queue.end) }
        guard !isReading, let window else { return .pending }
        guard let records = window.records else {
            evict()
            return .failed
        }
        let position = records.lowerBound { $0.offset < offset }
        guard position < records.count, records[position].offset == offset else {
            return window.invalid.contains(offset) ? .invalid : .gap
        }
        var record = records[position]
        guard var envelope = PendingEnvelope(removingFrom: &record.headers) else { return .invalid }
        // Each move to another internal queue gives the record a new timestamp.
        if envelope.acknowledgedAt == 0 { envelope.acknowledgedAt = record.timestamp }
        return .message(PendingMessage(record: record, envelope: envelope))
    }

    private func read(_ key: PartitionKey, from offset: Int64, to end: Int64) {
        evict()
        log.takePermit()
        log.read(key, from: offset, to: end, maximumBytes: maximumBytes, hidesAborted: false) { [self] read, isLate in
            guard context.isOpen else { return }
            log.returnPermit()
            window = read.flatMap { decode($0, of: key) } ?? Window(key: key, offsets: offset..<offset + 1)
            if isLate { onRead() }
        }
    }

    /// Decodes the batches. Only nodes write them, so none is compressed.
    private func decode(_ batches: CommittedBatches, of key: PartitionKey) -> Window? {
        var records = [Record]()
        var invalid = OffsetRanges()
        var bytes = 0
        for batch in batches.all where batches.isVisible(batch) {
            do {
                records += try RecordBatch.allRecords(of: batch.bytes)
            } catch {
                invalid.insert(batch.header.baseOffset..<max(batch.header.baseOffset, batch.header.lastOffset &+ 1))
            }
            bytes += batch.bytes.count
        }
        let headers = records.reduce(0) { $0 + $1.headers.count }
        context.charge(Steps.copying(bytes) + 2 * (records.count + headers))
        log.cachedBytes = bytes + 128 * records.count + 48 * headers
        if batches.offsets.isEmpty { return nil }
        let start = batches.all.reduce(batches.offsets.lowerBound) { min($0, $1.header.baseOffset) }
        return Window(key: key, offsets: start..<batches.offsets.upperBound, records: records, invalid: invalid)
    }
}
