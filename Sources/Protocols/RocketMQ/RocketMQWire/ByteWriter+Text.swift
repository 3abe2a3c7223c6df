import HoldfastBytes

/// Writes the parts of a header without making a `String`. A header has many parts of a few bytes, so a call or a
/// reservation for each byte would take most of the time.
extension ByteWriter {

    /// Writes the bytes of `body` behind their number, which it returns. The caller checks that the number fits.
    @inline(__always) @discardableResult mutating func counted<Length: FixedWidthInteger, Failure>(
        by: Length.Type, _ body: (inout ByteWriter) throws(Failure) -> Void
    ) throws(Failure) -> Int {
        integer(Length.zero)
        let start = count
        try body(&self)
        patch(Length(truncatingIfNeeded: count - start), at: start - MemoryLayout<Length>.size)
        return count - start
    }

    @inline(__always) mutating func literal(_ text: StaticString) {
        write(atMost: text.utf8CodeUnitCount) { $0.literal(text) }
    }

    mutating func decimal(_ value: Int64) { write(atMost: OutputRawSpan.maximumDecimalBytes) { $0.decimal(value) } }

    /// Writes `value` with upper-case hexadecimal digits, two for each of its bytes.
    mutating func hexadecimal(_ value: some FixedWidthInteger & UnsignedInteger) {
        write(atMost: value.bitWidth / 4) { digits in
            for position in (0..<value.bitWidth / 4).reversed() {
                let digit = UInt8(truncatingIfNeeded: value &>> (4 * position)) & 15
                digits.append(digit &+ (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "A") - 10))
            }
        }
    }

    /// Writes a JSON string.
    @inline(__always) mutating func quoted(_ text: UnsafeRawBufferPointer) {
        literal("\"")
        var position = 0
        while true {
            write(atMost: text.count - position) { output in
                while output.byteCount < output.capacity {
                    let byte = text[position &+ output.byteCount]
                    if byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") { break }
                    output.append(byte)
                }
                position += output.byteCount
            }
            if position == text.count { return literal("\"") }
            literal("\\u00")
            hexadecimal(text[position])
            position += 1
        }
    }
}

extension UInt64 {
    /// A number whose lowest set bit is in the lowest byte that is `mark` or `other`; 0 if there is no such byte.
    @inline(__always) func matches(of mark: UInt8, or other: UInt8) -> UInt64 { matches(of: mark) | matches(of: other) }

    @inline(__always) private func matches(of mark: UInt8) -> UInt64 {
        let ones: UInt64 = 0x0101_0101_0101_0101
        // The mark becomes zero. The subtraction then sets its top bit, and sets that of no lower byte.
        let others = self ^ (ones &* UInt64(mark))
        return (others &- ones) & ~others & (ones &<< 7)
    }
}

extension UnsafeRawBufferPointer {
    @inline(__always) var isASCII: Bool {
        var position = 0
        while position < count, self[position] < 0x80 { position &+= 1 }
        return position == count
    }

    /// The bytes in `range`, which must lie inside this buffer.
    @inline(__always) func part(_ range: Range<Int>) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(
            start: baseAddress.unsafelyUnwrapped + range.lowerBound, count: range.upperBound &- range.lowerBound)
    }

    /// The eight bytes from `position` on, with the first one lowest. Bytes behind the end are 0.
    @inline(__always) func chunk(at position: Int) -> UInt64 {
        if position &+ 8 <= count {
            return UInt64(littleEndian: loadUnaligned(fromByteOffset: position, as: UInt64.self))
        }
        var chunk: UInt64 = 0
        var index = count
        while index > position {
            index &-= 1
            chunk = chunk &<< 8 | UInt64(self[index])
        }
        return chunk
    }

    /// Position of the next byte that is `mark` or `other`; `count` if there is none. Neither may be 0.
    @inline(__always) func position(of mark: UInt8, or other: UInt8, from start: Int) -> Int {
        var position = start
        while position < count {
            let matches = chunk(at: position).matches(of: mark, or: other)
            if matches != 0 { return position &+ matches.trailingZeroBitCount &>> 3 }
            position &+= 8
        }
        return count
    }

    @inlinable @inline(__always) package func equals(_ text: StaticString) -> Bool {
        guard count == text.utf8CodeUnitCount else { return false }
        var position = 0
        while position < count, self[position] == text.utf8Start[position] { position &+= 1 }
        return position == count
    }

    /// The bytes as a decimal integer; nil if they are something else, or if the number does not fit.
    @inline(__always) var decimal: Int64? {
        let isNegative = count > 0 && self[0] == UInt8(ascii: "-")
        var position = isNegative ? 1 : 0
        // A number of 19 digits fits into `UInt64`.
        guard count > position, count &- position <= 19 else { return nil }
        var magnitude: UInt64 = 0
        while position < count {
            let digit = self[position] &- UInt8(ascii: "0")
            guard digit < 10 else { return nil }
            magnitude = magnitude &* 10 &+ UInt64(digit)
            position &+= 1
        }
        if !isNegative { return Int64(exactly: magnitude) }
        return magnitude <= Int64.min.magnitude ? Int64(truncatingIfNeeded: 0 &- magnitude) : nil
    }
}

extension ByteSlice {
    /// True if the bytes are those of `text`.
    @inlinable @inline(__always) package func equals(_ text: StaticString) -> Bool {
        count == text.utf8CodeUnitCount && withUnsafeBytes { $0.equals(text) }
    }

    /// The bytes as a decimal integer; nil if they are something else, or if the number does not fit.
    @inline(__always) package var decimal: Int64? { withUnsafeBytes { $0.decimal } }
}
