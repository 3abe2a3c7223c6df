import Broker
import Bytes
import Compression
import Records

/// Looks into the records of a produce request. Compressed records for a compacted topic must have keys;
/// `Replica.admit` checks uncompressed ones. All records for a queue must be fit to become messages.
/// Only small, uncompressed requests may be inspected on the event loop. All clients share one thread for the others,
/// so the amount per request is limited.
struct RecordInspector {
    /// Largest decompressed size of a batch, in bytes.
    private static let maximumBatch = 16 << 20
    /// Maximum decompressed size of all batches in one request, in bytes.
    private static let maximumRequest = 64 << 20

    /// Decompressed bytes that are still allowed for this request.
    private var left = Self.maximumRequest

    /// Error if records are unreadable or unfit. Batches above `maximumBytes` are left to `admit`. `maximumBody` is the
    /// limit for the value of a record for a queue, in bytes; nil for a compacted topic.
    mutating func refusal(of field: ByteSlice, maximumBytes: Int, maximumBody: Int? = nil) -> BrokerError? {
        var rest = field
        do {
            while !rest.isEmpty {
                let header = try RecordBatch.validateFirst(rest)
                if header.totalLength > maximumBytes { return nil }
                if let maximumBody {
                    if let refusal = try refusalOfMessages(rest, header, maximumBody: maximumBody) { return refusal }
                } else if header.codec != CompressionCodec.none {
                    var records = RecordIterator(header: header, body: try body(of: rest, header), skipsHeaders: true)
                    let unkeyed = try records.positionsWithoutKey()
                    if !unkeyed.isEmpty { return .keyMissing(at: unkeyed) }
                }
                rest = rest.dropFirst(header.totalLength)
            }
            return nil
        } catch let error as RecordError {
            return .invalidBatch(error)
        } catch CompressionError.tooLarge(let limit) {
            // If earlier batches have used up the request's limit, `entryFull` makes the client try again.
            return limit < Self.maximumBatch ? .entryFull : .messageTooLarge(size: limit + 1, limit: limit)
        } catch {
            return .unreadableRecords
        }
    }

    private mutating func refusalOfMessages(
        _ batch: ByteSlice, _ header: RecordBatchHeader, maximumBody: Int
    ) throws -> BrokerError? {
        var records = RecordIterator(header: header, body: try body(of: batch, header))
        records.maximumHeaderBytes = QueueMessage.maximumHeaderBytes
        while let record = try records.next() {
            if records.headerBytes > records.maximumHeaderBytes {
                return .headersTooLarge(size: records.headerBytes, limit: records.maximumHeaderBytes)
            }
            if let size = record.value?.count, size > maximumBody {
                return .messageTooLarge(size: size, limit: maximumBody)
            }
        }
        return nil
    }

    private mutating func body(of batch: ByteSlice, _ header: RecordBatchHeader) throws -> ByteSlice {
        guard header.codec != CompressionCodec.none else { return try Compression.records(of: batch, header) }
        let limit = min(Self.maximumBatch, left)
        // Charge the full limit first: a failed decompression costs time, too.
        left -= limit
        let body = try Compression.records(of: batch, header, limit: limit)
        left += limit - body.count
        return body
    }
}
