import Broker
import Bytes
import Compression
import Records

/// Checks that compressed records for a compacted topic have keys. `Replica.admit` checks uncompressed records.
/// The event loop must not run this. All clients share one thread for it, so the amount per request is limited.
struct CompressedKeys {
    /// Largest decompressed size of a batch, in bytes.
    private static let maximumBatch = 16 << 20
    /// Maximum decompressed size of all batches in one request, in bytes.
    private static let maximumRequest = 64 << 20

    /// Decompressed bytes that are still allowed for this request.
    private var left = Self.maximumRequest

    /// Error if compressed records are unreadable or lack keys. Batches above `maximumBytes` are left to `admit`.
    mutating func refusal(of field: ByteSlice, maximumBytes: Int) -> BrokerError? {
        var rest = field
        do {
            while !rest.isEmpty {
                let header = try RecordBatch.validateFirst(rest)
                if header.totalLength > maximumBytes { return nil }
                let unkeyed = try positionsWithoutKey(rest, header)
                if !unkeyed.isEmpty { return .keyMissing(at: unkeyed) }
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

    private mutating func positionsWithoutKey(_ batch: ByteSlice, _ header: RecordBatchHeader) throws -> [Int32] {
        guard let codec = header.codec, codec != .none else { return [] }
        let limit = min(Self.maximumBatch, left)
        // Charge the full limit first: a failed decompression costs time, too.
        left -= limit
        let body = try Compression.records(of: batch, header, limit: limit)
        left += limit - body.count
        var records = RecordIterator(header: header, body: body, skipsHeaders: true)
        return try records.positionsWithoutKey()
    }
}
