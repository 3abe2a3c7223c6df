#if Gzip
    import HoldfastBytes
    import HoldfastCZlib
    import HoldfastRecords

    /// The zlib format (RFC 1950) and its library's checksum. RocketMQ's clients use both for the bodies of messages.
    package enum Zlib {
        /// zlib's argument `windowBits`: the largest window, with the zlib header and trailer.
        private static let windowBits: Int32 = 15

        package static func compress(_ body: ByteSlice) throws(CompressionError) -> ByteSlice {
            try Gzip.compress(body, windowBits: windowBits)
        }

        /// CRC-32 with the polynomial of IEEE 802.3. Record batches and the log use another one, `CRC32C`.
        package static func crc32(_ bytes: ByteSlice) -> UInt32 {
            bytes.withUnsafeBytes { UInt32(crc32_z(0, $0.assumingMemoryBound(to: UInt8.self).baseAddress, $0.count)) }
        }
    }
#endif
