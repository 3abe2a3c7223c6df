import HoldfastBytes
import HoldfastCompaction
import HoldfastCompression
import HoldfastRecords
import HoldfastTestSupport

extension FuzzTarget {
    static let compressedRecords = FuzzTarget(
        "compressed-records", "compressed bodies of batches; what can be decompressed survives compression",
        budget: Budget(milliseconds: 1_000, nanosecondsPerByte: 3_000, mebibytes: 16),
        seeds: {
            let body = sampleBatch(count: 9).dropFirst(RecordBatchHeader.size)
            return try codecs.map { .joined([ByteSlice([$0.rawValue]), try Compression.compress(body, $0)]) }
        },
        run: { input in
            var choices = ByteReader(input)
            guard let codec = CompressionCodec(rawValue: UInt8(choices.choice() & 7)) else { return }
            let body = choices.part(choices.remaining).detached()
            guard let records = accepted({ try Compression.decompress(body, codec, limit: 1 << 20) }) else { return }
            require(records.count <= 1 << 20, "the limit holds")
            let again = try Compression.decompress(Compression.compress(records, codec), codec)
            require(again == records, "what is compressed is the same when it is decompressed")
        })

    static let cleanedBatches = FuzzTarget(
        "cleaned-batches", "cleaning of a compacted topic's batches, which must leave some of their records",
        budget: .decompression,
        seeds: {
            let plain = [
                sampleBatch(count: 1), sampleBatch(count: 6),
                sampleBatch(count: 4, producer: 77, epoch: 0, sequence: 0),
            ]
            let compressed = try codecs.map { codec in
                let batch = sampleBatch(count: 6)
                let body = try Compression.compress(batch.dropFirst(RecordBatchHeader.size), codec)
                return RecordBatch.changing(batch, body: body, codec, recordCount: 6, maxTimestamp: 1000)
            }
            return (plain + compressed).map { .joined([ByteSlice([3, 0, 9]), $0, plain[1]]) }
        },
        run: { input in
            var choices = ByteReader(input)
            let tombstones = Int64(choices.choice())
            let first = Int64(choices.choice())
            let aborted = CleaningRules.Aborted(producer: 77, first: first, last: first + Int64(choices.choice()))
            let rules = CleaningRules(tombstonesBefore: tombstones, aborted: [aborted], lastOffset: .max)
            let keys = KeyMap()
            let batches = framed(choices.part(choices.remaining).detached())
            for batch in batches { _ = BatchCleaner.addKeys(of: batch, in: keys, rules) }
            var cleaner = BatchCleaner(keys, rules)
            for batch in batches {
                guard case .replaced(let smaller) = cleaner.clean(batch) else { continue }
                let (before, after) = (try RecordBatch.framedHeader(batch), try RecordBatch.framedHeader(smaller))
                require(after.totalLength == smaller.count, "a cleaned batch is one batch")
                require(after.baseOffset == before.baseOffset && after.lastOffset == before.lastOffset, "offsets stay")
                require(after.recordCount > 0 && after.recordCount < before.recordCount, "some records are left")
                if case .kept = cleaner.clean(smaller) { continue }
                require(false, "what is cleaned once more is the same")
            }
        })

    private static let codecs: [CompressionCodec] = [.gzip, .snappy, .lz4, .zstd]

    /// Splits bytes into batches by their lengths alone, as the reader of the log does.
    private static func framed(_ bytes: ByteSlice) -> [ByteSlice] {
        var batches: [ByteSlice] = []
        var rest = bytes
        while !rest.isEmpty, let header = accepted({ try RecordBatch.framedHeader(rest) }) {
            batches.append(rest.slice(0, header.totalLength))
            rest = rest.dropFirst(header.totalLength)
        }
        return batches
    }
}
