import HoldfastBytes
import HoldfastRecords

/// A closed batch: it takes no more records, and waits to be delivered.
final class ProducerBatch {
    /// Index in the producer's `partitions`.
    let partition: Int
    let bytes: ByteSlice
    /// Ids that `HoldfastProducer.send` returned for the records, in order.
    let tickets: [UInt64]
    /// Time at which the first record was accepted.
    let createdAt: Instant
    /// Sequence number of the first record; nil until the first attempt. Retries keep the number.
    var baseSequence: Int32?
    var attempts = 0
    /// True if the outcome of an attempt is unknown: the records may be stored.
    var mayBeStored = false

    init(partition: Int, bytes: ByteSlice, tickets: [UInt64], createdAt: Instant) {
        self.partition = partition
        self.bytes = bytes
        self.tickets = tickets
        self.createdAt = createdAt
    }

    /// Divides the batch into two. Every record keeps its sequence number.
    func halves(_ identity: ProducerIdentity?) throws(RecordError) -> [ProducerBatch] {
        let records = try RecordBatch.allRecords(of: bytes)
        let middle = records.count / 2
        return [0..<middle, middle..<records.count].map { range in
            let sequence = baseSequence.map { ProducerPartition.sequence($0, after: range.lowerBound) }
            var builder = RecordBatchBuilder(
                producerId: identity?.id ?? -1, producerEpoch: identity?.epoch ?? -1, baseSequence: sequence ?? -1,
                capacity: bytes.count / 2)
            for record in records[range] {
                builder.append(
                    key: record.key, value: record.value, headers: record.headers, timestamp: record.timestamp)
            }
            let part = ProducerBatch(
                partition: partition, bytes: builder.finish(), tickets: Array(tickets[range]), createdAt: createdAt)
            part.baseSequence = sequence
            return part
        }
    }
}
