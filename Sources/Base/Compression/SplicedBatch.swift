#if Gzip
    import HoldfastBytes
    import HoldfastRecords

    /// A gzip batch that contains values exactly as their producer has compressed them. Every Kafka client can read it,
    /// and RocketMQ's consumers get the values back without another compression.
    ///
    /// The body is one gzip member (RFC 1952). Its deflate stream has *parts*: the `DeflateBlocks` of the values, and
    /// stored blocks with the bytes between them. The header's extra field "HF" lists the parts' sizes, as u32 each.
    package struct SplicedBatch: Sendable {
        /// The gzip header up to the size of the extra field.
        private static let header: ByteSlice = ByteSlice([0x1f, 0x8b, 8, 4, 0, 0, 0, 0, 0, 0xff])
        private static let fieldID: UInt16 = 0x4846
        /// Offset of the list of sizes.
        private static let listStart: Int = 16
        /// Maximum number of compressed values, so that their list fits into the extra field.
        private static let maximumValues: Int = 8_000
        private static let maximumStoredBytes: Int = 0xffff

        /// The decompressed records.
        package let body: ByteSlice
        /// The parts, by the range of `body` that each contains.
        private let parts: [Range<Int>: DeflateBlocks]

        /// Compresses a plain batch. `values` has the blocks of some values, by the position of their record.
        package static func make(_ batch: ByteSlice, values: [Int: DeflateBlocks]) throws(RecordError) -> ByteSlice {
            let fields = try RecordBatch.framedHeader(batch)
            let plain = batch.dropFirst(RecordBatchHeader.size)
            var records = RecordIterator(header: fields, body: plain, skipsHeaders: true)
            var parts: [ByteSlice] = []
            var done: Int = 0
            while parts.count < 2 * maximumValues, let record = try records.next() {
                guard let blocks = values[Int(record.offset - fields.baseOffset)], let value = record.value else {
                    continue
                }
                let start = value.lower - plain.lower
                parts += [stored(plain.slice(done, start - done)), blocks.bytes]
                done = start + value.count
            }
            parts.append(stored(plain.dropFirst(done)))
            var writer = ByteWriter(capacity: parts.reduce(32) { $0 + 4 + $1.count })
            writer.bytes(header)
            writer.uint16(UInt16(4 + 4 * parts.count).byteSwapped)
            writer.uint16(fieldID)
            writer.uint16(UInt16(4 * parts.count).byteSwapped)
            for part in parts { writer.uint32(UInt32(part.count)) }
            for part in parts { writer.bytes(part) }
            writer.bytes(DeflateBlocks.end)
            writer.uint32(Zlib.crc32(plain).byteSwapped)
            writer.uint32(UInt32(plain.count).byteSwapped)
            return RecordBatch.changing(
                batch, body: writer.finish(), .gzip, recordCount: fields.recordCount, maxTimestamp: fields.maxTimestamp)
        }

        private static func stored(_ bytes: ByteSlice) -> ByteSlice {
            var writer = ByteWriter(capacity: bytes.count + 5)
            for start in stride(from: 0, to: bytes.count, by: maximumStoredBytes) {
                let count = UInt16(min(bytes.count - start, maximumStoredBytes))
                writer.uint8(0)
                writer.uint16(count.byteSwapped)
                writer.uint16(~count.byteSwapped)
                writer.bytes(bytes.slice(start, Int(count)))
            }
            return writer.finish()
        }

        /// Decompresses a stored batch; nil unless it has this form. A client may have imitated the form, so each part
        /// must decompress by itself, and the whole must have the checksum of the member.
        package init?(_ batch: ByteSlice, _ fields: RecordBatchHeader) {
            let member = batch.slice(RecordBatchHeader.size, fields.totalLength - RecordBatchHeader.size)
            guard fields.codec == .gzip, member.count > Self.listStart, member.slice(0, 10) == Self.header,
                member.uint16(at: 12) == Self.fieldID, case let size = Int(member.uint16(at: 14).byteSwapped),
                size % 4 == 0, Int(member.uint16(at: 10).byteSwapped) == size + 4
            else { return nil }
            var output = Output(.gzip, limit: Compression.maximumBytes)
            var parts: [Range<Int>: DeflateBlocks] = [:]
            var reader = ByteReader(member.dropFirst(Self.listStart))
            do {
                var sizes = ByteReader(try reader.bytes(size))
                while !sizes.isAtEnd {
                    let blocks = DeflateBlocks(bytes: try reader.bytes(Int(try sizes.uint32())))
                    let start = output.writer.count
                    try Gzip.decompress(blocks, into: &output)
                    parts[start..<output.writer.count] = blocks
                }
                body = output.writer.finish()
                guard try reader.bytes(2).array == DeflateBlocks.end,
                    try reader.uint32().byteSwapped == Zlib.crc32(body), reader.remaining == 4
                else { return nil }
            } catch {
                return nil
            }
            self.parts = parts
        }

        /// Returns a slice of `body` in the zlib format; nil unless it is a value that was stored compressed.
        package func zlibStream(of value: ByteSlice) -> ByteSlice? {
            let start = value.lower - body.lower
            guard value.storage === body.storage, let blocks = parts[start..<start + value.count] else { return nil }
            return blocks.zlibStream(of: value)
        }
    }
#endif
