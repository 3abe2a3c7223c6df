import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastRecords

/// Checks the records of one request. Records for a compacted topic must have keys, records for a queue must be valid
/// messages, and timestamps must be within the topic's limits. Only small requests may be inspected on the event
/// loop. All other requests share one worker thread, so the decompressed size per request is limited.
///
/// A batch whose header understates its largest timestamp is corrected in place. Searches by time would miss it.
struct RecordInspector {
    /// Maximum decompressed size of a batch, in bytes.
    private static let maximumBatchBytes = 16 << 20
    /// Maximum decompressed size of all batches in one request, in bytes.
    private static let maximumRequestBytes = 64 << 20

    /// Decompressed bytes that are still allowed for this request.
    private var remainingBytes: Int

    /// Maximum number of message ids in one request. The event loop looks all of them up in one turn.
    private static let maximumIDs = 1 << 17
    private var remainingIDs = Self.maximumIDs

    /// Maximum number of records that an error names.
    private static let maximumReported = 1_000
    /// Range that contains the present time, in milliseconds since 1970.
    private let now: ClosedRange<Int64>

    init(now: ClosedRange<Int64>, limit: Int = maximumRequestBytes) {
        self.now = now
        remainingBytes = limit
    }

    /// Returns the first error in `batches`; nil if there is none. Adds the batches to `ids`.
    mutating func error(in batches: ByteSlice, _ rules: RecordRules, ids: inout ProducedIDs?) -> BrokerError? {
        var rest = batches
        do {
            while !rest.isEmpty {
                var header = try RecordBatch.validateFirst(rest)
                if header.totalLength > rules.maximumBytes {
                    return .messageTooLarge(size: header.totalLength, limit: rules.maximumBytes)
                }
                let body = try body(of: rest, header)
                var latest = header.maxTimestamp
                if let found = try firstError(in: body, header, rules, latest: &latest) { return found }
                if rules.timestamps != nil, latest > header.maxTimestamp {
                    RecordBatch.stamp(maxTimestamp: latest, in: rest.slice(0, header.totalLength))
                    header = try RecordBatchHeader(rest)
                }
                try ids?.add(rest.slice(0, header.totalLength), header, body: body)
                if let count = ids?.count, count > remainingIDs {
                    return count > Self.maximumIDs ? .tooManyIDs(limit: Self.maximumIDs) : .entryFull
                }
                rest = rest.dropFirst(header.totalLength)
            }
            remainingIDs -= ids?.count ?? 0
            return nil
        } catch let error as RecordError {
            return .invalidBatch(error)
        } catch CompressionError.tooLarge(let limit) {
            // If earlier batches have used up the request's limit, `entryFull` makes the client try again.
            return limit < Self.maximumBatchBytes ? .entryFull : .messageTooLarge(size: limit + 1, limit: limit)
        } catch {
            return .unreadableRecords
        }
    }

    /// Returns the first error in the records. Raises `latest` to the largest timestamp that it reads.
    private func firstError(
        in body: ByteSlice, _ header: RecordBatchHeader, _ rules: RecordRules, latest: inout Int64
    ) throws -> BrokerError? {
        let isQueue = rules.maximumBody != nil
        guard isQueue || rules.needsKeys || rules.timestamps != nil else { return nil }
        var records = RecordIterator(header: header, body: body, skipsHeaders: !isQueue)
        if isQueue { records.maximumHeaderBytes = QueueMessage.maximumHeaderBytes }
        var withoutKey: [Int32] = []
        var badTimestamps: [Int32] = []
        var firstBadTimestamp: Int64?
        var position: Int32 = 0
        while let record = try records.next() {
            defer { position += 1 }
            latest = max(latest, record.timestamp)
            if records.headerBytes > records.maximumHeaderBytes {
                return .headersTooLarge(size: records.headerBytes, limit: records.maximumHeaderBytes)
            }
            if let size = record.value?.count, let limit = rules.maximumBody, size > limit {
                return .messageTooLarge(size: size, limit: limit)
            }
            if rules.needsKeys, record.key == nil, withoutKey.count < Self.maximumReported {
                withoutKey.append(position)
            }
            if rules.timestamps?.refusal(of: record.timestamp, at: now) != nil,
                badTimestamps.count < Self.maximumReported
            {
                firstBadTimestamp = firstBadTimestamp ?? record.timestamp
                badTimestamps.append(position)
            }
        }
        if let firstBadTimestamp {
            return rules.timestamps?.refusal(of: firstBadTimestamp, at: now, positions: badTimestamps)
        }
        return withoutKey.isEmpty ? nil : .keyMissing(at: withoutKey)
    }

    private mutating func body(of batch: ByteSlice, _ header: RecordBatchHeader) throws -> ByteSlice {
        guard header.codec != CompressionCodec.none else { return try Compression.records(of: batch, header) }
        let limit = min(Self.maximumBatchBytes, remainingBytes)
        // Charge the full limit first: a failed decompression costs time, too.
        remainingBytes -= limit
        let body = try Compression.records(of: batch, header, limit: limit)
        remainingBytes += limit - body.count
        return body
    }
}
