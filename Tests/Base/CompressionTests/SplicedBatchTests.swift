import HoldfastBytes
import HoldfastRecords
import Testing

@testable import HoldfastCompression

struct SplicedBatchTests {
    private func text(_ count: Int, variety: UInt64) -> ByteSlice {
        var state = UInt64(count)
        return ByteSlice(
            (0..<count).map { _ in
                state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                return UInt8((state >> 40) % variety)
            })
    }

    private func batch(_ values: [ByteSlice]) -> ByteSlice {
        var builder = RecordBatchBuilder()
        for value in values { builder.append(key: ByteSlice(utf8: "key"), value: value, timestamp: 5) }
        return builder.finish()
    }

    /// The streams end at all bit positions. The long ones have several blocks, which are stored ones if random.
    @Test func everyGzipReaderGetsTheRecordsAndEachValueComesBackCompressed() throws {
        let values = (1...40).map { text($0, variety: 3) } + [text(70_000, variety: 256), text(150_000, variety: 16)]
        var compressed: [Int: DeflateBlocks] = [:]
        for (position, value) in values.enumerated() {
            let isGzip = position % 3 == 0
            let stream = try isGzip ? Compression.compress(value, .gzip) : Zlib.compress(value)
            let (plain, blocks) = try DeflateBlocks.decompress(stream, isGzip: isGzip, limit: 1 << 20)
            try #require(plain == value && blocks != nil)
            compressed[position] = position == 7 ? try DeflateBlocks.compress(value) : blocks
        }
        let plain = batch(values + [text(70_000, variety: 2)])
        let stored = try SplicedBatch.make(plain, values: compressed)
        let header = try RecordBatch.validateFirst(stored)
        #expect(try Compression.records(of: stored, header) == plain.dropFirst(RecordBatchHeader.size))
        let spliced = try #require(SplicedBatch(stored, header))
        var records = RecordIterator(header: header, body: spliced.body)
        for value in values {
            let stream = try #require(try records.next()?.value.flatMap(spliced.zlibStream))
            #expect(try DeflateBlocks.decompress(stream, limit: 1 << 20).plain == value)
        }
        #expect(try records.next()?.value.map(spliced.zlibStream) == .some(nil))
    }

    @Test func aBodyWithSeveralStreamsHasNoBlocks() throws {
        let stream = try Zlib.compress(ByteSlice(utf8: "twice")).array
        let found = try DeflateBlocks.decompress(ByteSlice(stream + stream), limit: 100)
        #expect(found.plain == ByteSlice(utf8: "twicetwice") && found.blocks == nil)
    }

    @Test func aChangedBatchIsNoLongerTakenApartOrStillHasItsRecords() throws {
        let value = text(300, variety: 2)
        let stored = try SplicedBatch.make(batch([value]), values: [0: DeflateBlocks.compress(value)])
        let header = try RecordBatchHeader(stored)
        let body = try Compression.records(of: stored, header)
        for position in RecordBatchHeader.size..<stored.count {
            var bytes = stored.array
            bytes[position] ^= 1 << (position % 8)
            #expect(SplicedBatch(ByteSlice(bytes), header)?.body ?? body == body)
        }
    }
}
