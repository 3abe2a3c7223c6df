import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Records that the cluster has refused, batched for the spool's dead-letter topic. Each record keeps its key, value,
/// headers and timestamp, and gets extra headers with its destination and the reason for the refusal.
struct DeadLetters: Sendable {
    private static let batchBytes = 1 << 20

    private(set) var batches: [ByteSlice] = []
    private(set) var count = 0
    private(set) var lastReason: String?

    /// Adds the undelivered records of `chunk`. A batch that cannot be decoded becomes the value of a single record.
    mutating func add(_ chunk: Chunk, of source: SpoolPartition, reason: String) throws {
        let (records, codec): ([Record], CompressionCodec?)
        do {
            records = try chunk.records()
            codec = try RecordBatchHeader(chunk.bytes).codec
        } catch {
            let offset = chunk.offsets.lowerBound
            let whole = Record(offset: offset, timestamp: -1, key: nil, value: chunk.bytes, headers: [])
            return try add(
                [whole], of: source, reason: "\(reason); the value is a batch that cannot be decoded: \(error)")
        }
        let kept = codec.flatMap { $0 == .none ? nil : $0 } ?? .gzip
        try add(records.filter { $0.offset >= source.start }, of: source, reason: reason, kept)
    }

    /// Adds records. The batches are compressed, so that dead letters take no more space than their records did.
    mutating func add(_ records: [Record], of source: SpoolPartition, reason: String, _ codec: CompressionCodec = .gzip)
        throws
    {
        func header(_ name: ByteString, _ value: ByteString) -> RecordHeader {
            RecordHeader(name: "hf.spool.\(name)", value: ByteSlice(value))
        }
        let shared = [
            header("reason", ByteString(reason)), header("topic", source.topic),
            header("partition", "\(source.key.partition)"),
        ]
        var builder = RecordBatchBuilder()
        for (position, record) in records.enumerated() {
            let headers = record.headers + shared + [header("offset", "\(record.offset)")]
            builder.append(key: record.key, value: record.value, headers: headers, timestamp: record.timestamp)
            guard builder.byteCount >= Self.batchBytes || position == records.count - 1 else { continue }
            batches.append(try RecordBatch.compress(builder.finish(), codec))
            builder = RecordBatchBuilder()
        }
        count += records.count
        lastReason = "\(source.topic): \(reason)"
    }
}
