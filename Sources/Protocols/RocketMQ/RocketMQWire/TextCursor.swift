import HoldfastBytes

/// Writes into memory that `ByteWriter.write(atMost:_:)` has reserved. It does not check the room.
struct TextCursor {
    /// Maximum length of a decimal `Int64`, with its sign.
    static let maximumDecimalBytes = 20

    /// Address of the next byte.
    var next: UnsafeMutableRawPointer

    /// Writes a big-endian integer.
    @inline(__always) mutating func integer<Integer: FixedWidthInteger & BitwiseCopyable>(_ value: Integer) {
        next.storeBytes(of: value.bigEndian, as: Integer.self)
        next += MemoryLayout<Integer>.size
    }

    @inline(__always) mutating func bytes(_ source: UnsafeRawBufferPointer) {
        guard let start = source.baseAddress else { return }
        next.copyMemory(from: start, byteCount: source.count)
        next += source.count
    }

    @inline(__always) mutating func literal(_ text: StaticString) {
        bytes(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    @inline(__always) mutating func decimal(_ value: Int64) {
        if value < 0 { literal("-") }
        var rest = value.magnitude
        // The magnitude is below 10^19, so the last power fits.
        var power: UInt64 = 10
        while power <= rest {
            power &*= 10
            next += 1
        }
        var digit = next
        next += 1
        repeat {
            digit.storeBytes(of: UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10), as: UInt8.self)
            digit -= 1
            rest /= 10
        } while rest > 0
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

extension ByteWriter {
    /// Appends the bytes that `fill` writes. `fill` must touch at most `limit` bytes.
    @inline(__always)
    mutating func write<Failure>(atMost limit: Int, _ fill: (inout TextCursor) throws(Failure) -> Void) throws(Failure)
    {
        reserve(limit)
        let start = storage.base + count
        var cursor = TextCursor(next: start)
        try fill(&cursor)
        guard cursor.next - start <= limit else { fatalError("TextCursor: more bytes than reserved") }
        count &+= cursor.next - start
    }
}
