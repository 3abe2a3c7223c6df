import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Reads a partition's stored batches in order, from memory or the disk. Each read returns a *stretch* of limited size.
package final class RangeReader {
    /// Consecutive batches of the partition. The last one may end after `nextOffset`.
    package struct Stretch: Sendable {
        let ranges: [StoredRange]
        let bytes: [ByteSlice]
        package let nextOffset: Int64

        var baseOffset: Int64 { ranges[0].baseOffset }
        /// Largest log index of the entries that have the batches.
        var lastIndex: UInt64 { ranges.reduce(0) { max($0, $1.index) } }
        var byteCount: Int { ranges.reduce(0) { $0 + $1.length } }
    }

    /// Maximum number of offsets that one read of several ranges may span, because `ProduceItem` counts offsets in 32
    /// bits.
    static let maximumSpan: Int64 = 1 << 30

    private let cursor: PartitionCursor
    let end: Int64

    package init(_ reader: PartitionReader, _ key: PartitionKey, from offset: Int64, to end: Int64) {
        cursor = PartitionCursor(reader, key, at: offset)
        self.end = end
    }

    var key: PartitionKey { cursor.key }
    /// The next offset to be read.
    var offset: Int64 { cursor.offset }

    /// Continues at an earlier offset. The next read may return batches again that the caller has seen before.
    func goBack(to offset: Int64) {
        guard offset <= self.offset else { fatalError("RangeReader: \(key) is at \(self.offset), back to \(offset)") }
        cursor.offset = offset
    }

    /// Continues at a later offset. The next read may still return some batches before it.
    func skip(to offset: Int64) { cursor.offset = max(cursor.offset, offset) }

    /// Reads about `maximumBytes`, but at least one range. The read ends before `limit`, which must be the end of a
    /// batch. `respond` gets nil if the batches are deleted or unreadable now.
    package func next(
        maximumBytes: Int, maximumRanges: Int = .max, before limit: Int64 = .max,
        _ respond: @escaping (Stretch?) -> Void
    ) {
        let end = min(end, limit)
        cursor.locate(before: end, maximumBytes: maximumBytes) { [self] location in
            guard case .found(let ranges) = location else { return respond(nil) }
            let last = ranges[0].baseOffset + Self.maximumSpan
            let wanted = ranges.prefix(maximumRanges).prefix { $0.nextOffset <= last || $0 == ranges[0] }
            read(Array(wanted), before: end, respond)
        }
    }

    private func read(_ ranges: [StoredRange], before end: Int64, _ respond: @escaping (Stretch?) -> Void) {
        cursor.read(ranges) { [self] bytes in
            guard let bytes else { return respond(nil) }
            cursor.offset = min(ranges[ranges.count - 1].nextOffset, end)
            respond(Stretch(ranges: ranges, bytes: bytes, nextOffset: cursor.offset))
        }
    }
}

extension RangeReader.Stretch {
    /// Calls `body` for each batch that begins before `nextOffset`. Returns false if a batch is malformed.
    package func forEachBatch(_ body: (ByteSlice, RecordBatchHeader) -> Void) -> Bool {
        for piece in bytes {
            var rest = piece
            while !rest.isEmpty {
                do throws(RecordError) {
                    let header = try RecordBatch.framedHeader(rest)
                    if header.baseOffset < nextOffset { body(rest.slice(0, header.totalLength), header) }
                    rest = rest.dropFirst(header.totalLength)
                } catch {
                    return false
                }
            }
        }
        return true
    }
}
