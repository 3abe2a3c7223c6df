/// Difference between the stored CRC-32C of some bytes and their present one.
///
/// A CRC is linear, so the difference (the *syndrome*) depends only on the wrong bits and their distance from the end.
/// Running the CRC backwards from the syndrome therefore finds a single wrong byte. It never misses one, but it finds
/// one by chance in 255 of 2^32 other mismatches, for each byte of the length.
struct ChecksumMismatch {
    /// Maximum length, in bytes, at which any wrong byte is searched; the chance of a false match is then 1.6 %. In
    /// longer data, only a single flipped bit is searched.
    static let byteSearchLimit = 256 << 10
    private static let polynomial: UInt32 = 0x82F6_3B78
    /// Result of eight backward steps of the CRC register, for each value of its highest byte.
    private static let backwardSteps: [UInt32] = (0..<256).map { (byte: UInt32) in
        (0..<8).reduce(byte << 24) { value, _ in value >> 31 == 1 ? (value ^ polynomial) << 1 | 1 : value << 1 }
    }

    let stored: UInt32
    let computed: UInt32
    /// Number of bytes that the checksum covers.
    let length: Int

    /// Whether one wrong byte in the data explains the mismatch.
    var isOneWrongByte: Bool {
        guard stored != computed else { return false }
        let steps = Self.backwardSteps
        var value = stored ^ computed
        for _ in 0..<length {
            value = value << 8 ^ steps[Int(value >> 24)]
            if value < 256, length <= Self.byteSearchLimit || value.nonzeroBitCount == 1 { return true }
        }
        return false
    }
}
