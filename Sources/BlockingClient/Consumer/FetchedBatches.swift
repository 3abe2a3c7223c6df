import HoldfastBytes
import HoldfastCompression
import HoldfastRecords

/// Complete record batches of one partition, as the broker has stored them: not yet checked or decompressed.
package struct FetchedBatches: Sendable {
    package let topic: String
    package let partition: Int32
    /// Offset of the first record to return. The first batch may begin with earlier records, which are skipped.
    var next: Int64
    /// Encoded batches that have not been decoded yet.
    var bytes: ByteSlice

    /// A decompressed batch, and its size in bytes.
    struct DecompressedBatch {
        var records: RecordIterator
        let size: Int
    }

    /// Removes and decompresses the next batch with application records; nil if none is left.
    /// - Parameter limit: maximum size of a batch after decompression, in bytes.
    mutating func open(checksChecksums: Bool, limit: Int) throws(HoldfastError) -> DecompressedBatch? {
        while let (header, stored) = try nextStored(checksChecksums) {
            // Control batches only mark the ends of transactions. A batch can also be empty after compaction.
            if header.isControl || header.recordCount == 0 { continue }
            let body = try decompress(stored, header, limit)
            return DecompressedBatch(records: RecordIterator(header: header, body: body), size: body.count)
        }
        return nil
    }

    /// Removes the next batch and returns its header and its records, possibly compressed. Nil if no batch is left.
    private mutating func nextStored(
        _ checksChecksums: Bool
    ) throws(HoldfastError) -> (RecordBatchHeader, ByteSlice)? {
        if bytes.isEmpty { return nil }
        do throws(RecordError) {
            let header = try RecordBatch.framedHeader(bytes)
            let batch = bytes.slice(0, header.totalLength)
            bytes = bytes.dropFirst(header.totalLength)
            if checksChecksums { try RecordBatch.validateStored(batch) }
            return (header, batch.dropFirst(RecordBatchHeader.size))
        } catch {
            throw malformed("\(error)")
        }
    }

    private func decompress(
        _ stored: ByteSlice, _ header: RecordBatchHeader, _ limit: Int
    ) throws(HoldfastError) -> ByteSlice {
        guard let codec = header.codec else {
            throw .unsupported("\(location): the records are compressed with a codec that this client does not know")
        }
        if codec == .none { return stored }
        do throws(CompressionError) {
            return try Compression.decompress(stored, codec, limit: limit)
        } catch {
            switch error {
            case .damaged: throw malformed("the \(codec) data of a batch is damaged")
            case .tooLarge:
                throw .unsupported(
                    "\(location): a batch decompresses to more than \(limit) bytes, the most that this client accepts")
            }
        }
    }

    private var location: String { "\(topic)-\(partition) from offset \(next)" }

    private func malformed(_ reason: String) -> HoldfastError { .malformed("\(location): \(reason)") }

    /// Calls `body` with every record from offset `next` on.
    package func forEachRecord(
        checksChecksums: Bool = true, limit: Int, _ body: (Record) throws(HoldfastError) -> Void
    ) throws(HoldfastError) {
        var rest = self
        while var opened = try rest.open(checksChecksums: checksChecksums, limit: limit) {
            try forEachRecord(of: &opened, body)
        }
    }

    func forEachRecord(
        of opened: inout DecompressedBatch, _ body: (Record) throws(HoldfastError) -> Void
    ) throws(HoldfastError) {
        while let record = try read(&opened.records) {
            if record.offset >= next { try body(record) }
        }
    }

    private func read(_ records: inout RecordIterator) throws(HoldfastError) -> Record? {
        do throws(RecordError) {
            return try records.next()
        } catch {
            throw malformed("\(error)")
        }
    }
}
