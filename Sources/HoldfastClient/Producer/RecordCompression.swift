import HoldfastBytes
import HoldfastCompression
import HoldfastRecords

/// Compression of record batches, on the network and on the brokers' disks. Each codec has a package trait.
public struct RecordCompression: Hashable, CaseIterable, Sendable {
    /// Kafka's name of the codec.
    public let name: String
    private let codec: CompressionCodec

    /// No compression.
    public static let none = Self(name: "none", codec: .none)
    /// gzip, with the trait `Gzip`.
    public static let gzip = Self(name: "gzip", codec: .gzip)
    /// Snappy, with the trait `Snappy`.
    public static let snappy = Self(name: "snappy", codec: .snappy)
    /// LZ4, with the trait `LZ4`.
    public static let lz4 = Self(name: "lz4", codec: .lz4)
    /// Zstandard, with the trait `Zstandard`.
    public static let zstd = Self(name: "zstd", codec: .zstd)
    /// All codecs, including those whose trait is turned off.
    public static let allCases = [none, gzip, snappy, lz4, zstd]

    /// Compresses a batch that is not yet compressed.
    func apply(to batch: ByteSlice) throws(HoldfastError) -> ByteSlice {
        if codec == .none { return batch }
        do {
            let header = try RecordBatch.framedHeader(batch)
            let body = try Compression.compress(batch.dropFirst(RecordBatchHeader.size), codec)
            return RecordBatch.changing(
                batch, body: body, codec, recordCount: header.recordCount, maxTimestamp: header.maxTimestamp)
        } catch {
            throw HoldfastError(.unsupported, "a batch cannot be compressed with \(name): \(error)")
        }
    }
}
