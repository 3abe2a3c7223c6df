#if Gzip
    import HoldfastBytes
    import HoldfastCZlib
    import HoldfastRecords

    /// Compressed bytes that can stand anywhere in a deflate stream (RFC 1951). The blocks refer to nothing before
    /// them, none is marked as the last, and they end at a byte boundary.
    package struct DeflateBlocks: Equatable, Sendable {
        /// Last block of a stream, without content.
        static let end: [UInt8] = [3, 0]

        package let bytes: ByteSlice

        init(bytes: ByteSlice) { self.bytes = bytes }

        /// Decompresses a body in the zlib format or, with `isGzip`, in the gzip format. Also returns its blocks,
        /// unless it has several streams.
        package static func decompress(_ body: ByteSlice, isGzip: Bool = false, limit: Int) throws(CompressionError)
            -> (plain: ByteSlice, blocks: DeflateBlocks?)
        {
            var output = Output(.gzip, limit: limit)
            var first: Int?
            var last: Int = 0
            var ends: [Int] = []
            try Gzip.decompress(body, windowBits: isGzip ? 31 : 15, into: &output) { bit, isEnd in
                first = first ?? bit
                if isEnd { ends.append(bit) } else { last = bit }
            }
            guard let first, ends.count == 1 else { return (output.writer.finish(), nil) }
            let end = ends[0]
            var blocks = body.slice(first / 8, (end + 7) / 8 - first / 8).array
            blocks[(last - first) / 8] &= ~(1 << (last % 8))
            if end % 8 > 0 { blocks[blocks.count - 1] &= (1 << (end % 8)) - 1 }
            // An empty stored block leads to a byte boundary. Its header is three zero bits.
            if end % 8 == 0 || end % 8 > 5 { blocks.append(0) }
            return (output.writer.finish(), DeflateBlocks(bytes: ByteSlice(blocks + [0, 0, 0xff, 0xff])))
        }

        /// Compresses `plain` at zlib's fastest level.
        package static func compress(_ plain: ByteSlice) throws(CompressionError) -> DeflateBlocks {
            DeflateBlocks(bytes: try Gzip.compress(plain, windowBits: -15, level: Z_BEST_SPEED, flush: Z_SYNC_FLUSH))
        }

        /// Returns the blocks in the zlib format (RFC 1950). `plain` is their content.
        func zlibStream(of plain: ByteSlice) -> ByteSlice {
            var writer = ByteWriter(capacity: bytes.count + 8)
            writer.uint16(0x789c)
            writer.bytes(bytes)
            writer.bytes(Self.end)
            writer.uint32(
                plain.withUnsafeBytes {
                    UInt32(adler32_z(1, $0.assumingMemoryBound(to: UInt8.self).baseAddress, $0.count))
                })
            return writer.finish()
        }
    }
#endif
