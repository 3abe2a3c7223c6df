import HoldfastBytes
import HoldfastRecords

/// Pending records of one partition: in the open batch, in closed batches that wait, and in batches in flight.
struct ProducerPartition {
    /// The batch that takes new records.
    struct Open {
        var builder: RecordBatchBuilder
        var tickets: [UInt64] = []
        let createdAt: Instant
    }

    /// Index in the producer's `topics`.
    let topic: Int
    let number: Int32
    var open: Open?
    /// Closed batches that are not in flight, in the order in which they must be stored.
    var waiting = Deque<ProducerBatch>()
    /// Sent batches without a response, in the order of sending.
    var inFlight = Deque<ProducerBatch>()
    var nextSequence: Int32 = 0
    /// After a failure, no batch is sent before this time.
    var retryAt = Instant.zero
    /// Number of failed attempts since the last success.
    var failures = 0
    /// True if a failed batch has left a gap in the sequence numbers. The broker refuses all batches after the gap.
    var hasGap = false

    init(topic: Int, number: Int32) {
        self.topic = topic
        self.number = number
    }

    /// Moves the open batch to `waiting`. `position` is the index of this partition in the producer's `partitions`.
    mutating func closeOpen(position: Int) {
        guard var closing = open else { return }
        open = nil
        waiting.append(ProducerBatch(
            partition: position, bytes: closing.builder.finish(), tickets: closing.tickets,
            createdAt: closing.createdAt))
    }

    /// Removes a batch from `inFlight`, after its response has arrived or its connection has failed.
    mutating func removeInFlight(of batch: ProducerBatch) {
        if inFlight.first === batch {
            _ = inFlight.popFirst()
        } else {
            inFlight.removeAll { $0 === batch }
        }
    }

    /// Puts a batch back into `waiting`, before the batches with later records.
    mutating func requeue(_ batch: ProducerBatch) {
        let all = Array(waiting)
        let index = all.firstIndex { $0.tickets[0] > batch.tickets[0] } ?? all.count
        waiting = Deque(all[..<index] + [batch] + all[index...])
    }

    func isFirst(_ batch: ProducerBatch) -> Bool {
        let isEarlier = { (other: ProducerBatch) in other.tickets[0] < batch.tickets[0] }
        return !inFlight.contains(where: isEarlier) && !waiting.contains(where: isEarlier)
    }

    /// Removes and returns the first waiting batch whose earlier attempt had an unknown outcome; nil if there is none.
    mutating func takeIndeterminate() -> ProducerBatch? {
        guard waiting.contains(where: \.mayBeStored) else { return nil }
        var all = Array(waiting)
        guard let index = all.firstIndex(where: \.mayBeStored) else { return nil }
        let taken = all.remove(at: index)
        waiting = Deque(all)
        return taken
    }

    /// Returns the sequence number that is `count` records after `first`. Sequence numbers wrap to 0 after 2^31 - 1.
    static func sequence(_ first: Int32, after count: Int) -> Int32 {
        Int32(truncatingIfNeeded: (Int(first) + count) & 0x7fff_ffff)
    }
}
