import HoldfastBytes
import HoldfastCompression
import HoldfastRecords

/// Records that wait for their batch, in one buffer of their own. A `NewRecord` has several parts in memory, and each
/// may keep a whole receive buffer alive.
struct EncodedRecords {
    /// For each record: timestamp (i64), size of the content (u32), content as in a batch.
    private let bytes: ByteSlice
    /// Compressed value of the only record; nil if there is none, or if there are several records.
    let compressedValue: DeflateBlocks?

    /// Encodes `records`. `size` is the sum of their `maximumSize`.
    init(_ records: [NewRecord], size: Int) {
        var writer = ByteWriter(capacity: size)
        for record in records {
            writer.int64(record.timestamp)
            writer.uint32(0)
            let start = writer.count
            writer.recordContent(key: record.key, value: record.value, headers: record.headers)
            writer.patch(UInt32(writer.count - start), at: start - 4)
        }
        bytes = writer.finish()
        compressedValue = records.count == 1 ? records[0].compressedValue : nil
    }

    func append(to builder: inout RecordBatchBuilder) {
        var position = 0
        while position < bytes.count {
            let content = bytes.slice(position + 12, Int(bytes.uint32(at: position + 8)))
            builder.append(content: content, timestamp: bytes.int64(at: position))
            position += 12 + content.count
        }
    }
}
