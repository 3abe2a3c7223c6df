import HoldfastBytes

/// Writes the text of a header into memory that `ByteWriter.write(atMost:_:)` has reserved.
extension OutputRawSpan {
    /// Maximum length of a decimal `Int64`, with its sign.
    static var maximumDecimalBytes: Int { 20 }

    @inline(__always) mutating func literal(_ text: StaticString) {
        append(contentsOf: UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    /// Appends the lowest `count` bytes of `chunk`, the lowest one first. This needs room for all eight.
    @inline(__always) mutating func append(_ count: Int, of chunk: UInt64) {
        append(chunk.littleEndian, as: UInt64.self)
        removeLast(8 &- count)
    }

    @inline(__always) mutating func decimal(_ value: Int64) {
        if value < 0 { literal("-") }
        // Eight digits fit into one chunk.
        let base: UInt64 = 100_000_000
        if value.magnitude < base { return digits(value.magnitude, atLeast: 1) }
        let high = value.magnitude / base
        if high >= base { digits(high / base, atLeast: 1) }
        digits(high % base, atLeast: high >= base ? 8 : 1)
        digits(value.magnitude % base, atLeast: 8)
    }

    @inline(__always) private mutating func digits(_ value: UInt64, atLeast width: Int) {
        var rest = UInt32(truncatingIfNeeded: value)
        var chunk: UInt64 = 0
        var count = 0
        repeat {
            chunk = chunk &<< 8 | UInt64(rest % 10)
            rest /= 10
            count &+= 1
        } while rest > 0 || count < width
        append(count, of: chunk | 0x3030_3030_3030_3030)
    }

    /// Writes eight upper-case hexadecimal digits.
    @inline(__always) mutating func hexadecimal(_ value: UInt32) {
        // Each four bits move into a byte of their own.
        var digits = UInt64(value)
        digits = (digits | digits &<< 16) & 0x0000_ffff_0000_ffff
        digits = (digits | digits &<< 8) & 0x00ff_00ff_00ff_00ff
        digits = (digits | digits &<< 4) & 0x0f0f_0f0f_0f0f_0f0f
        // ASCII has seven characters between "9" and "A".
        let letters = ((digits &+ 0x0606_0606_0606_0606) &>> 4) & 0x0101_0101_0101_0101
        integer(digits &+ 0x3030_3030_3030_3030 &+ letters &* 7)
    }
}
