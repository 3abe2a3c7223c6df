import HoldfastBytes

/// Byte layouts: a flag is u8 0 or 1. A text is its length, then that many bytes of UTF-8. The length is u8 for a short
/// text, and u32 for a long one.
extension ByteReader {
    mutating func flag() throws(DecodeError) -> Bool {
        let value = try uint8()
        guard value <= 1 else { throw .badValue("flag", Int64(value)) }
        return value == 1
    }

    mutating func shortText() throws(DecodeError) -> String { try text(Int(try uint8())) }
    mutating func longText() throws(DecodeError) -> String { try text(Int(try uint32())) }
}

extension ByteWriter {
    mutating func shortText(_ text: String) {
        uint8(UInt8(text.utf8.count))
        self.text(text)
    }

    mutating func longText(_ text: String) {
        uint32(UInt32(text.utf8.count))
        self.text(text)
    }
}
