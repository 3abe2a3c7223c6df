import HoldfastBytes
import HoldfastRecords

/// Makes a `RemoteSegment` and its object from the stored batches of a partition. It copies them, so that it keeps no
/// log entry in memory.
package struct RemoteSegmentBuilder: Sendable {
    package let key: PartitionKey
    package let baseOffset: Int64
    private let rowBytes: Int
    private var rows: [RemoteSegmentIndex.Row] = []
    /// The batches of each row.
    private var pieces: [ByteSlice] = []

    /// A row of the index has at most `rowBytes`, or one larger batch.
    package init(_ key: PartitionKey, from offset: Int64, rowBytes: Int = PartitionIndex.mergedBytes) {
        self.key = key
        self.rowBytes = rowBytes
        baseOffset = offset
    }

    /// Offset after the last batch so far.
    package var endOffset: Int64 { rows.last?.nextOffset ?? baseOffset }
    /// Size of the batches so far, in bytes.
    package var byteCount: Int { rows.last?.end ?? 0 }

    /// Adds the next batches, except for those that end before `endOffset`. Each element of `stored` has whole batches.
    /// If the function throws, the builder must not be used any more.
    package mutating func add(_ stored: [ByteSlice]) throws(RecordError) {
        var open: [ByteSlice] = []
        var length = 0
        var next = endOffset
        var maxTimestamp = Int64.min
        for var rest in stored {
            while !rest.isEmpty {
                let header = try RecordBatch.framedHeader(rest)
                let batch = rest.slice(0, header.totalLength)
                rest = rest.dropFirst(batch.count)
                if header.lastOffset < next { continue }
                if length > 0, length + batch.count > rowBytes {
                    addRow(open, length: length, next: next, maxTimestamp: maxTimestamp)
                    open = []
                    length = 0
                    maxTimestamp = .min
                }
                open.append(batch)
                length += batch.count
                next = header.lastOffset.saturatingAdding(1)
                maxTimestamp = max(maxTimestamp, header.maxTimestamp)
            }
        }
        if length > 0 { addRow(open, length: length, next: next, maxTimestamp: maxTimestamp) }
    }

    private mutating func addRow(_ batches: [ByteSlice], length: Int, next: Int64, maxTimestamp: Int64) {
        var writer = ByteWriter(capacity: length)
        for batch in batches { writer.bytes(batch) }
        let bytes = writer.finish()
        let row = RemoteSegmentIndex.Row(
            position: byteCount, length: length, baseOffset: endOffset, nextOffset: next, maxTimestamp: maxTimestamp,
            checksum: CRC32C.checksum(bytes))
        rows.append(row)
        pieces.append(bytes)
    }

    /// Returns the remote segment and the bytes of its object; nil without batches, or with 4 GiB of them.
    /// For `storedIndex`, see `RemoteSegment.storedIndex`.
    package func finish(as id: RemoteSegmentID, storedIndex: UInt64) -> (segment: RemoteSegment, pieces: [ByteSlice])? {
        guard !rows.isEmpty, byteCount <= UInt32.max else { return nil }
        let index = RemoteSegmentIndex(key: key, rows: rows)
        let bytes = index.encoded()
        return index.remoteSegment(id, bytes, storedIndex: storedIndex).map { ($0, pieces + [bytes]) }
    }
}
