import HoldfastBytes
import HoldfastRecords

/// Records of one partition that are sent together. The batch takes records until it is closed.
final class ProducerBatch {
    private var builder: RecordBatchBuilder?
    /// The closed batch, without compression.
    private(set) var bytes = ByteSlice.empty
    private(set) var tokens: [SendToken] = []
    /// Time at which the first record was accepted.
    let createdAt: Instant
    /// Sequence number of the first record; nil until the first attempt. Retries keep the number.
    var baseSequence: Int32?
    var attempts = 0
    /// True if the outcome of an attempt is unknown: the records may be stored.
    var mayBeStored = false
    /// Connection on which the batch is in flight.
    var connection: BrokerConnection?

    init(capacity: Int, createdAt: Instant) {
        (builder, self.createdAt) = (RecordBatchBuilder(capacity: capacity), createdAt)
    }

    var isOpen: Bool { builder != nil }
    var size: Int { builder?.byteCount ?? bytes.count }

    func append(_ key: ByteSlice?, _ value: ByteSlice?, _ headers: [RecordHeader], _ time: Int64, _ token: SendToken) {
        builder?.append(key: key, value: value, headers: headers, timestamp: time)
        tokens.append(token)
    }

    func close() {
        if var closing = builder.take() { bytes = closing.finish() }
    }

    /// Divides the batch into two. Every record keeps its sequence number.
    func halves() throws(RecordError) -> [ProducerBatch] {
        let records = try RecordBatch.allRecords(of: bytes)
        return [0..<records.count / 2, records.count / 2..<records.count].map { range in
            let part = ProducerBatch(capacity: bytes.count / 2, createdAt: createdAt)
            for (record, token) in zip(records[range], tokens[range]) {
                part.append(record.key, record.value, record.headers, record.timestamp, token)
            }
            part.close()
            part.attempts = attempts
            part.baseSequence = baseSequence.map { ProducerPartition.sequence($0, after: range.lowerBound) }
            return part
        }
    }
}
