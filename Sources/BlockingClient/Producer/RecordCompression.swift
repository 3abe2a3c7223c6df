import HoldfastBytes
import HoldfastCompression
import HoldfastRecords

/// Compression of record batches, on the network and on the brokers' disks.
public enum RecordCompression: String, CaseIterable, Sendable {
    case none, gzip, snappy, lz4, zstd

    private var codec: CompressionCodec {
        switch self {
        case .none: .none
        case .gzip: .gzip
        case .snappy: .snappy
        case .lz4: .lz4
        case .zstd: .zstd
        }
    }

    /// Compresses a batch that is not yet compressed.
    func apply(to batch: ByteSlice) throws(HoldfastError) -> ByteSlice {
        if self == .none { return batch }
        let header: RecordBatchHeader
        let body: ByteSlice
        do {
            header = try RecordBatch.framedHeader(batch)
            body = try Compression.compress(batch.dropFirst(RecordBatchHeader.size), codec)
        } catch {
            throw .invalidArgument("a batch cannot be compressed with \(self): \(error)")
        }
        return RecordBatch.changing(
            batch, body: body, codec, recordCount: header.recordCount, maxTimestamp: header.maxTimestamp)
    }
}
