/// Base64 for URLs, without padding (RFC 4648, section 5).
package enum Base64URL {
    private static let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)
    /// Six bits for each character of the alphabet; nil for other bytes.
    private static let values: [UInt32?] = (0...UInt8.max).map { alphabet.firstIndex(of: $0).map(UInt32.init) }

    package static func encode(_ bytes: ByteSlice) -> ByteString {
        var text: [UInt8] = []
        var bits: UInt32 = 0
        var count: UInt32 = 0
        for byte in bytes.array {
            bits = bits << 8 | UInt32(byte)
            count += 8
            while count >= 6 {
                count -= 6
                text.append(alphabet[Int(bits >> count & 63)])
            }
        }
        if count > 0 { text.append(alphabet[Int(bits << (6 - count) & 63)]) }
        return ByteString(text)
    }

    /// Decodes `text`; nil unless `encode` could have made it. So no two texts give the same bytes.
    package static func decode(_ text: ByteString) -> ByteSlice? {
        let values = values
        var bytes: [UInt8] = []
        var bits: UInt32 = 0
        var count: UInt32 = 0
        for character in text.bytes {
            guard let value = values[Int(character)] else { return nil }
            bits = bits << 6 | value
            count += 6
            guard count >= 8 else { continue }
            count -= 8
            bytes.append(UInt8(truncatingIfNeeded: bits >> count))
        }
        return count < 6 && bits & (1 << count - 1) == 0 ? ByteSlice(bytes) : nil
    }
}
