import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// The `deliver` entry that the desk is filling. It has a part for each queue that has changed.
struct PendingQueueUpdate {
    struct Part {
        let queue: LeaderQueue
        var step: QueueUpdate.Step
        /// Messages that `step` moves, so that they can be routed again if their targets are deleted.
        /// The reason is nil for a redrive.
        var moved: [(message: ReadyMessages.Summary, reason: DeadLetterReason?)] = []
        /// Number of new messages, and the size of their bodies in bytes.
        var added: (count: Int64, bytes: Int64) = (0, 0)
        /// Priority of the new messages; nil if they have several.
        var priority: UInt8?
        fileprivate var full: [ByteSlice] = []
        fileprivate var builder: RecordBatchBuilder?
    }

    /// Size of a settled range or a move in the entry, in bytes, at most.
    static let settleBytes = 32

    var parts: [Part] = []
    /// Approximate size of the entry, in bytes.
    var byteCount = 0
    /// Whether clients wait for this entry. Otherwise it has only acknowledgements, which can wait for more.
    var isUrgent = false
    /// Timestamp of all messages in the entry, in milliseconds since 1970; nil while it has none.
    var timestamp: Int64?

    var isEmpty: Bool { parts.isEmpty }

    /// Position in `parts` of the part for a queue that is in the log. The part is added if it is missing.
    mutating func place(of queue: LeaderQueue) -> Int {
        if let place = queue.openPart { return place }
        queue.openPart = parts.count
        parts.append(Part(queue: queue, step: QueueUpdate.Step(queue: UInt32(queue.id))))
        byteCount += Self.settleBytes
        return parts.count - 1
    }

    /// Adds a copy of a message. A batch has at most 128 KiB or one message, because it stays on the disk as a whole
    /// while one of its messages is unsettled.
    mutating func append(_ publication: Publication, headers: [RecordHeader], timestamp: Int64, to queue: LeaderQueue) {
        let (place, size) = (place(of: queue), publication.size)
        if let filled = parts[place].builder?.byteCount, filled + size > PartitionIndex.mergedBytes {
            finishBatch(place)
        }
        if parts[place].builder == nil {
            let capacity = parts[place].full.isEmpty ? size : max(size, PartitionIndex.mergedBytes)
            parts[place].builder = RecordBatchBuilder(capacity: capacity, attributes: RecordBatch.logAppendTimeBit)
        }
        let body = publication.message.body
        parts[place].builder?.append(key: publication.key, value: body, headers: headers, timestamp: timestamp)
        let priority = queue.settings.priority(of: publication.priority)
        parts[place].priority = parts[place].added.count == 0 || parts[place].priority == priority ? priority : nil
        parts[place].added.count += 1
        parts[place].added.bytes += Int64(body.count)
        byteCount += size
        isUrgent = true
    }

    private mutating func finishBatch(_ place: Int) {
        if let batch = parts[place].builder?.finish() { parts[place].full.append(batch) }
        parts[place].builder = nil
    }

    /// Ends the entry. Returns its batches, and the steps that change something.
    mutating func finish() -> (batches: [QueueBatch], steps: [QueueUpdate.Step]) {
        var batches: [QueueBatch] = []
        var steps: [QueueUpdate.Step] = []
        for place in parts.indices {
            finishBatch(place)
            let step = parts[place].step
            batches += parts[place].full.map { QueueBatch(queue: step.queue, bytes: $0) }
            if step != QueueUpdate.Step(queue: step.queue) { steps.append(step) }
            parts[place].queue.openPart = nil
        }
        return (batches, steps)
    }
}
