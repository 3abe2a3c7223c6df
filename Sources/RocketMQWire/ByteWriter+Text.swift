import HoldfastBytes

/// Writes the parts of a header without making a `String`.
extension ByteWriter {
    mutating func literal(_ text: StaticString) {
        bytes(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    mutating func decimal(_ value: Int64) {
        if value < 0 { uint8(UInt8(ascii: "-")) }
        withUnsafeTemporaryAllocation(byteCount: 20, alignment: 1) { digits in
            var (rest, start) = (value.magnitude, digits.count)
            repeat {
                start -= 1
                digits[start] = UInt8(ascii: "0") + UInt8(rest % 10)
                rest /= 10
            } while rest > 0
            bytes(UnsafeRawBufferPointer(rebasing: digits[start...]))
        }
    }

    /// Writes `value` with upper-case hexadecimal digits, two for each of its bytes.
    mutating func hexadecimal(_ value: some FixedWidthInteger & UnsignedInteger) {
        var shift = value.bitWidth
        while shift > 0 {
            shift -= 4
            let digit = UInt8(truncatingIfNeeded: value >> shift) & 15
            uint8(digit + (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "A") - 10))
        }
    }

    /// Writes a JSON string.
    mutating func quoted(_ text: UnsafeRawBufferPointer) {
        uint8(UInt8(ascii: "\""))
        var (start, position) = (0, 0)
        while position < text.count {
            let byte = text[position]
            if byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") {
                bytes(UnsafeRawBufferPointer(rebasing: text[start..<position]))
                literal("\\u00")
                hexadecimal(byte)
                start = position + 1
            }
            position += 1
        }
        bytes(UnsafeRawBufferPointer(rebasing: text[start...]))
        uint8(UInt8(ascii: "\""))
    }
}

extension UnsafeRawBufferPointer {
    func equals(_ text: StaticString) -> Bool {
        guard count == text.utf8CodeUnitCount else { return false }
        var position = 0
        while position < count, self[position] == text.utf8Start[position] { position += 1 }
        return position == count
    }

    /// The bytes as a decimal integer; nil if they are something else, or if the number does not fit.
    var decimal: Int64? {
        let isNegative = first == UInt8(ascii: "-")
        var position = isNegative ? 1 : 0
        // A number of 19 digits fits into `UInt64`.
        guard (1...19).contains(count - position) else { return nil }
        var magnitude: UInt64 = 0
        while position < count {
            let digit = self[position] &- UInt8(ascii: "0")
            guard digit < 10 else { return nil }
            magnitude = magnitude * 10 + UInt64(digit)
            position += 1
        }
        if !isNegative { return Int64(exactly: magnitude) }
        return magnitude <= Int64.min.magnitude ? Int64(truncatingIfNeeded: 0 &- magnitude) : nil
    }
}

extension ByteSlice {
    /// True if the bytes are those of `text`.
    package func equals(_ text: StaticString) -> Bool { withUnsafeBytes { $0.equals(text) } }

    /// The bytes as a decimal integer; nil if they are something else, or if the number does not fit.
    package var decimal: Int64? { withUnsafeBytes { $0.decimal } }
}
