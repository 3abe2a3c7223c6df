#if Gzip
    import HoldfastBytes
    import HoldfastCZlib
    import HoldfastRecords

    /// The gzip format (RFC 1952), with one or more members.
    enum Gzip {
        /// zlib's argument `windowBits`: the largest window (15), plus 16 to select the gzip header and trailer.
        private static let windowBits: Int32 = 31

        /// Decompresses blocks that have no header. Throws unless they are what their type promises.
        static func decompress(_ blocks: DeflateBlocks, into output: inout Output) throws(CompressionError) {
            var starts: [Int] = []
            var streams: Int = 0
            try decompress(ByteSlice(blocks.bytes.array + DeflateBlocks.end), windowBits: -15, into: &output) {
                if $1 { streams += 1 } else { starts = [$0] }
            }
            guard streams == 1, starts == [8 * blocks.bytes.count] else { throw .damaged(.gzip) }
        }

        /// - Parameter onBoundary: gets the position after a header or a block in bits, and whether the stream's last
        ///   block ends there.
        static func decompress(
            _ body: ByteSlice, windowBits: Int32 = windowBits, into output: inout Output,
            onBoundary: (_ bit: Int, _ isEnd: Bool) -> Void = { _, _ in }
        ) throws(CompressionError) {
            var stream = z_stream()
            let size = Int32(MemoryLayout<z_stream>.size)
            guard inflateInit2_(&stream, windowBits, ZLIB_VERSION, size) == Z_OK else { throw .damaged(.gzip) }
            defer { inflateEnd(&stream) }
            let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Compression.chunkBytes, alignment: 16)
            defer { buffer.deallocate() }
            defer { withExtendedLifetime(body) {} }
            let source = body.unsafeBytes.assumingMemoryBound(to: UInt8.self).baseAddress
            stream.next_in = UnsafeMutablePointer(mutating: source)
            stream.avail_in = UInt32(body.count)
            while true {
                stream.next_out = buffer.assumingMemoryBound(to: UInt8.self).baseAddress
                stream.avail_out = UInt32(buffer.count)
                let code = inflate(&stream, Z_BLOCK)
                let count = buffer.count - Int(stream.avail_out)
                try output.append(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
                let isBoundary = code == Z_OK && stream.data_type & 128 != 0
                if isBoundary {
                    let bit = 8 * (body.count - Int(stream.avail_in)) - Int(stream.data_type & 63)
                    onBoundary(bit, stream.data_type & 64 != 0)
                }
                // After the last block of a stream without a trailer, zlib needs no further input.
                if windowBits < 0, isBoundary, stream.data_type & 64 != 0, stream.avail_in == 0 { return }
                if code == Z_STREAM_END {
                    if stream.avail_in == 0 { return }
                    guard inflateReset(&stream) == Z_OK else { throw .damaged(.gzip) }
                } else if code != Z_OK || (count == 0 && stream.avail_in == 0 && !isBoundary) {
                    throw .damaged(.gzip)
                }
            }
        }

        static func compress(
            _ body: ByteSlice, windowBits: Int32 = windowBits, level: Int32 = Z_DEFAULT_COMPRESSION,
            flush: Int32 = Z_FINISH
        ) throws(CompressionError) -> ByteSlice {
            var stream = z_stream()
            let size = Int32(MemoryLayout<z_stream>.size)
            guard
                deflateInit2_(
                    &stream, level, Z_DEFLATED, windowBits, 8, Z_DEFAULT_STRATEGY, ZLIB_VERSION, size)
                    == Z_OK
            else { throw .damaged(.gzip) }
            defer { deflateEnd(&stream) }
            defer { withExtendedLifetime(body) {} }
            // The bound does not include the empty block of a flush.
            let capacity = Int(deflateBound(&stream, UInt(body.count))) + 16
            return try Compression.makeBuffer(.gzip, capacity: capacity) { buffer in
                stream.next_in = UnsafeMutablePointer(
                    mutating: body.unsafeBytes.assumingMemoryBound(to: UInt8.self).baseAddress)
                stream.avail_in = UInt32(body.count)
                stream.next_out = buffer.assumingMemoryBound(to: UInt8.self).baseAddress
                stream.avail_out = UInt32(buffer.count)
                let isDone = deflate(&stream, flush) == (flush == Z_FINISH ? Z_STREAM_END : Z_OK)
                return isDone && stream.avail_out > 0 ? buffer.count - Int(stream.avail_out) : nil
            }
        }
    }
#endif
