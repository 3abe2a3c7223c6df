import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Refused records, as batches for the spool's topic of dead letters. Each keeps its key, value, headers and time, and
/// gets headers that say where it was to go and why it was refused.
struct DeadLetters: Sendable {
    private static let batchBytes = 1 << 20

    private(set) var batches: [ByteSlice] = []
    private(set) var count = 0
    private(set) var lastReason: String?

    /// Adds the records of `piece` from the lane's start on. A batch that does not decode becomes the value of one.
    mutating func add(_ piece: Piece, of lane: Lane, reason: String) throws {
        let (records, codec): ([Record], CompressionCodec?)
        do {
            (records, codec) = (try piece.records(), try RecordBatchHeader(piece.bytes).codec)
        } catch {
            let offset = piece.offsets.lowerBound
            let whole = Record(offset: offset, timestamp: -1, key: nil, value: piece.bytes, headers: [])
            return try add([whole], of: lane, reason: "\(reason); the value is a batch that does not decode: \(error)")
        }
        let kept = codec.flatMap { $0 == .none ? nil : $0 } ?? .gzip
        try add(records.filter { $0.offset >= lane.start }, of: lane, reason: reason, kept)
    }

    /// The batches are compressed, so that dead letters take no more space than their records did.
    mutating func add(_ records: [Record], of lane: Lane, reason: String, _ codec: CompressionCodec = .gzip) throws {
        func header(_ name: String, _ value: String) -> RecordHeader {
            RecordHeader(name: "hf.spool." + name, value: ByteSlice(utf8: value))
        }
        let shared = [
            header("reason", reason), header("topic", lane.topic), header("partition", "\(lane.key.partition)"),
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
        lastReason = "\(lane.topic): \(reason)"
    }
}
