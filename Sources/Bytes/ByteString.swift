/// A name or text that is compared byte by byte, and owns its memory. `String` treats two encodings of "é" as equal,
/// and cannot hold invalid UTF-8.
package struct ByteString: Hashable, Comparable, Sendable, ExpressibleByStringLiteral, CustomStringConvertible {
    package var bytes: [UInt8]

    @inlinable package init(_ bytes: [UInt8]) { self.bytes = bytes }
    package init(_ slice: ByteSlice) { bytes = slice.isEmpty ? [] : slice.array }
    package init(_ text: String) { bytes = Array(text.utf8) }
    package init(stringLiteral text: String) { self.init(text) }

    @inlinable package var isEmpty: Bool { bytes.isEmpty }
    @inlinable package var count: Int { bytes.count }

    /// The bytes as UTF-8 text. Invalid bytes become U+FFFD.
    package var description: String { String(decoding: bytes, as: UTF8.self) }

    package func hasPrefix(_ prefix: ByteString) -> Bool { bytes.starts(with: prefix.bytes) }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(count)
        bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
    }

    /// Negative if this text sorts before `other`, 0 if both are equal, and otherwise positive.
    package func compare(_ other: ByteString) -> Int {
        bytes.withUnsafeBytes { own in
            other.bytes.withUnsafeBytes { theirs in
                let common = min(own.count, theirs.count)
                var position = 0
                while position + 8 <= common,
                    own.loadUnaligned(fromByteOffset: position, as: UInt64.self)
                        == theirs.loadUnaligned(fromByteOffset: position, as: UInt64.self)
                { position += 8 }
                while position < common, own[position] == theirs[position] { position += 1 }
                return position < common ? Int(own[position]) - Int(theirs[position]) : own.count - theirs.count
            }
        }
    }

    package static func < (left: ByteString, right: ByteString) -> Bool { left.compare(right) < 0 }
}

extension ByteReader {
    /// Reads a string with a length prefix (u8).
    package mutating func shortString() throws(DecodeError) -> ByteString {
        let count = Int(try uint8())
        return count == 0 ? ByteString([]) : ByteString(try bytes(count))
    }

    /// Like `shortString`, but keeps `text` if it has the same bytes. That saves an allocation.
    package mutating func shortString(replacing text: inout ByteString) throws(DecodeError) {
        let count = Int(try uint8())
        try require(count)
        let found = UnsafeRawBufferPointer(rebasing: slice.unsafeBytes[position..<position + count])
        if count != text.count || !text.bytes.elementsEqual(found) { text = ByteString(Array(found)) }
        position += count
    }

    /// Reads a string with a length prefix (u32).
    package mutating func longString() throws(DecodeError) -> ByteString { ByteString(try bytes(Int(try uint32()))) }
}

extension ByteWriter {
    /// Writes a string with a length prefix (u8). A string of more than 255 bytes is truncated.
    package mutating func shortString(_ text: ByteString) {
        let count = min(text.count, 255)
        uint8(UInt8(count))
        text.bytes.withUnsafeBytes { bytes(UnsafeRawBufferPointer(rebasing: $0[..<count])) }
    }

    /// Writes a string with a length prefix (u32).
    package mutating func longString(_ text: ByteString) {
        uint32(UInt32(text.count))
        bytes(text.bytes)
    }
}
