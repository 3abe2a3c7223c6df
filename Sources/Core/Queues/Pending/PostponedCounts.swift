import HoldfastBroker
import HoldfastRecords

/// Counts the due messages that wait in delay queues for certain queues; see `PendingEnvelope.fullQueues`. A message
/// of an earlier leader counts once this leader has read it.
struct PostponedCounts {
    private var counts: [QueueID: Int64] = [:]
    /// For each delay queue, the offset from which its messages are this leader's.
    private var ownStart: [UInt32: Int64] = [:]
    /// For each delay queue, the offset below which the messages of earlier leaders are counted.
    private var readEnd: [UInt32: Int64] = [:]

    subscript(queue: QueueID) -> Int64 { counts[queue] ?? 0 }

    /// Counts a message that this leader adds to the delay queue `key`.
    mutating func onAdded(_ envelope: PendingEnvelope, to key: PartitionKey, _ context: QueueContext) {
        guard !envelope.fullQueues.isEmpty else { return }
        if ownStart[key.topic] == nil { ownStart[key.topic] = context.proposedEndOffset(of: key) ?? 0 }
        add(1, for: envelope)
    }

    /// Counts a message of an earlier leader. The first reads of a delay queue's messages must be in their order.
    mutating func onRead(_ message: PendingMessage, in key: PartitionKey) {
        guard !message.envelope.fullQueues.isEmpty, !isCounted(message, in: key) else { return }
        readEnd[key.topic] = message.record.offset + 1
        add(1, for: message.envelope)
    }

    mutating func onSettled(_ message: PendingMessage, in key: PartitionKey) {
        if !message.envelope.fullQueues.isEmpty, isCounted(message, in: key) { add(-1, for: message.envelope) }
    }

    private func isCounted(_ message: PendingMessage, in key: PartitionKey) -> Bool {
        let offset = message.record.offset
        return offset < (readEnd[key.topic] ?? 0) || offset >= (ownStart[key.topic] ?? .max)
    }

    private mutating func add(_ change: Int64, for envelope: PendingEnvelope) {
        for queue in envelope.fullQueues {
            let count = self[queue] + change
            counts[queue] = count > 0 ? count : nil
        }
    }
}
