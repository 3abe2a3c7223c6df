/// A name or text that is compared, sorted and hashed byte by byte, and owns its memory.
///
/// Every name that a client chooses has this type. `String` treats two encodings of "é" as equal, cuts between visible
/// letters, and cannot hold invalid UTF-8. It also needs quadratic time to compare a long run of accents.
package struct ByteString: Sendable {
    /// The same bytes can be in either case, and no operation shows the difference.
    private enum Storage {
        /// Only the UTF-8 of the string is ever read. Literals and texts of up to 15 bytes need no allocation.
        case text(String)
        case array([UInt8])
    }

    private static let maximumInlineBytes = 15

    private let storage: Storage

    package init() { storage = .text("") }
    package init(_ bytes: [UInt8]) { storage = .array(bytes) }
    package init(_ bytes: some Sequence<UInt8>) { self.init(Array(bytes)) }
    package init(_ slice: ByteSlice) { self = slice.withUnsafeBytes { ByteString(copying: $0) } }
    package init(_ text: String) { storage = .text(text) }

    package init(copying bytes: UnsafeRawBufferPointer) {
        storage = Self.inlineText(bytes).map { .text($0) } ?? .array(Array(bytes))
    }

    /// A `String` of up to 15 ASCII bytes; nil for other bytes. Where `inlineKey` knows the layout of such a string,
    /// this fills in its two words, and so saves the check for UTF-8. The marks 0xe0 stand for "inline" and "ASCII".
    @inline(__always) private static func inlineText(_ bytes: UnsafeRawBufferPointer) -> String? {
        guard bytes.count <= maximumInlineBytes else { return nil }
        var first: UInt64 = 0
        var second: UInt64 = 0
        for (position, byte) in bytes.enumerated() {
            if position < 8 { first |= UInt64(byte) &<< (8 &* position) }
            if position >= 8 { second |= UInt64(byte) &<< (8 &* position &- 64) }
        }
        guard (first | second) & 0x8080_8080_8080_8080 == 0 else { return nil }
        #if _pointerBitWidth(_64) && _endian(little) && !os(Android)
            return unsafeBitCast((first, second | UInt64(0xe0 | bytes.count) << 56), to: String.self)
        #else
            return String(decoding: bytes, as: UTF8.self)
        #endif
    }

    /// The bytes as an array. This may allocate, so code for each message uses `withUnsafeBytes`.
    package var bytes: [UInt8] {
        switch storage {
        case .text(let text): Array(text.utf8)
        case .array(let bytes): bytes
        }
    }

    package func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        switch storage {
        case .text(var text): return text.withUTF8 { body(UnsafeRawBufferPointer($0)) }
        case .array(let bytes): return bytes.withUnsafeBytes(body)
        }
    }

    /// The bytes as a `String`; nil if they are not UTF-8.
    package var validText: String? {
        switch storage {
        case .text(let text): text
        case .array(let bytes): String(validating: bytes, as: UTF8.self)
        }
    }
}

extension ByteString: RandomAccessCollection {
    package var startIndex: Int { 0 }
    package var endIndex: Int { count }
    package var isEmpty: Bool { count == 0 }

    package var count: Int {
        switch storage {
        case .text(let text): text.utf8.count
        case .array(let bytes): bytes.count
        }
    }

    package subscript(position: Int) -> UInt8 {
        switch storage {
        case .text(let text): text.utf8[text.utf8.index(text.startIndex, offsetBy: position)]
        case .array(let bytes): bytes[position]
        }
    }
}

extension ByteString: Hashable, Comparable {
    package func hash(into hasher: inout Hasher) {
        hasher.combine(count)
        withUnsafeBytes { hasher.combine(bytes: $0) }
    }

    /// Two numbers that sort like the bytes, if a `String` of up to 15 bytes has them in its own two words. Such a
    /// string has zeros after its bytes, and then one byte with a mark (0x20) and the count. This saves the copy that
    /// `withUTF8` makes.
    @inline(__always) var inlineKey: (UInt64, UInt64)? {
        #if _pointerBitWidth(_64) && _endian(little) && !os(Android)
            guard case .text(let text) = storage else { return nil }
            let (first, second) = unsafeBitCast(text, to: (UInt64, UInt64).self)
            return second & (0x20 << 56) == 0 ? nil : (first.byteSwapped, second.byteSwapped & ~0xf0)
        #else
            return nil
        #endif
    }

    /// Negative if this text sorts before `other`, 0 if both are equal, and otherwise positive.
    package func compare(_ other: ByteString) -> Int {
        withUnsafeBytes { own in other.withUnsafeBytes { Self.compare(own, $0) } }
    }

    package static func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
        let common = Swift.min(left.count, right.count)
        var position = 0
        while position + 8 <= common,
            left.loadUnaligned(fromByteOffset: position, as: UInt64.self)
                == right.loadUnaligned(fromByteOffset: position, as: UInt64.self)
        { position += 8 }
        while position < common, left[position] == right[position] { position += 1 }
        return position < common ? Int(left[position]) - Int(right[position]) : left.count - right.count
    }

    package static func == (left: ByteString, right: ByteString) -> Bool {
        if let left = left.inlineKey, let right = right.inlineKey { return left == right }
        return left.count == right.count && left.compare(right) == 0
    }

    package static func < (left: ByteString, right: ByteString) -> Bool {
        if let left = left.inlineKey, let right = right.inlineKey { return left < right }
        return left.compare(right) < 0
    }
}

extension ByteString: CustomStringConvertible, CustomDebugStringConvertible {
    /// The bytes as text for people. Each byte that is not UTF-8 becomes `\xNN`.
    package var description: String { validText ?? String(escapingInvalid: bytes) }
    package var debugDescription: String { description.debugDescription }
}

extension ByteString: ExpressibleByStringInterpolation {
    /// Joins the parts of a literal. A `ByteString` keeps its exact bytes; other values add their description.
    package struct StringInterpolation: StringInterpolationProtocol {
        fileprivate var text = ""
        /// All parts so far, once one of them was not UTF-8; `text` is then unused.
        fileprivate var bytes: [UInt8]?

        package init(literalCapacity: Int, interpolationCount: Int) {}

        package mutating func appendLiteral(_ literal: String) {
            if bytes == nil { text += literal } else { bytes? += literal.utf8 }
        }

        package mutating func appendInterpolation(_ part: ByteString) {
            if let valid = part.validText { return appendLiteral(valid) }
            bytes = (bytes ?? Array(text.utf8)) + part.bytes
        }

        package mutating func appendInterpolation(_ value: some CustomStringConvertible) {
            appendLiteral(value.description)
        }
    }

    package init(stringLiteral text: String) { self.init(text) }

    package init(stringInterpolation parts: StringInterpolation) {
        storage = parts.bytes.map { .array($0) } ?? .text(parts.text)
    }
}

extension ByteSlice {
    package init(_ text: ByteString) { self = text.withUnsafeBytes { ByteSlice($0) } }
}

extension ByteReader {
    /// Reads a string with a length prefix (u8).
    package mutating func shortString() throws(DecodeError) -> ByteString {
        let count = Int(try uint8())
        try skip(count)
        return ByteString(copying: UnsafeRawBufferPointer(rebasing: slice.unsafeBytes[position - count..<position]))
    }

    /// Reads `count` bytes that must be UTF-8, as a name.
    package mutating func name(_ count: Int) throws(DecodeError) -> ByteString { ByteString(try text(count)) }

    /// Like `shortString`, but keeps `text` if it has the same bytes. That saves an allocation.
    package mutating func shortString(replacing text: inout ByteString) throws(DecodeError) {
        let count = Int(try uint8())
        try require(count)
        let found = UnsafeRawBufferPointer(rebasing: slice.unsafeBytes[position..<position + count])
        if !text.withUnsafeBytes({ $0.elementsEqual(found) }) { text = ByteString(copying: found) }
        position += count
    }

    /// Reads a string with a length prefix (u32).
    package mutating func longString() throws(DecodeError) -> ByteString { ByteString(try bytes(Int(try uint32()))) }
}

extension ByteWriter {
    /// Writes the bytes without their length.
    package mutating func text(_ text: ByteString) { text.withUnsafeBytes { bytes($0) } }

    /// Writes a string with a length prefix (u8). A string of more than 255 bytes is truncated.
    package mutating func shortString(_ text: ByteString) {
        let count = min(text.count, 255)
        uint8(UInt8(count))
        if count == 0 { return }
        text.withUnsafeBytes { bytes(UnsafeRawBufferPointer(rebasing: $0[..<count])) }
    }

    /// Writes a string with a length prefix (u32).
    package mutating func longString(_ text: ByteString) {
        uint32(UInt32(text.count))
        self.text(text)
    }
}
