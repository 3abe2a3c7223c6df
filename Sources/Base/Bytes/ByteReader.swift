/// Reads big-endian fields from a slice. Every read is checked: invalid data throws an error, and never traps.
@usableFromInline package struct ByteReader: Sendable {
    @usableFromInline package let slice: ByteSlice
    @usableFromInline package var position: Int
    /// Number of list elements that may still be read, in all lists together. A decoder sets this limit to save
    /// memory: a list element of one byte can take a hundred bytes in memory.
    package var remainingElements = Int.max
    /// Cluster level at which the bytes were written; nil for a format without levels.
    package var level: ClusterLevel?

    @inlinable package init(_ slice: ByteSlice) {
        self.slice = slice
        position = 0
    }

    @inlinable package var remaining: Int { slice.count - position }
    @inlinable package var isAtEnd: Bool { position == slice.count }

    @inlinable package mutating func integer<Integer: FixedWidthInteger>(
        _ type: Integer.Type
    ) throws(DecodeError) -> Integer {
        let width = MemoryLayout<Integer>.size
        try require(width)
        let value = slice.load(position, as: type)
        position += width
        return value
    }

    @inlinable package mutating func uint8() throws(DecodeError) -> UInt8 { try integer(UInt8.self) }
    @inlinable package mutating func int8() throws(DecodeError) -> Int8 { try integer(Int8.self) }
    @inlinable package mutating func int16() throws(DecodeError) -> Int16 { try integer(Int16.self) }
    @inlinable package mutating func uint16() throws(DecodeError) -> UInt16 { try integer(UInt16.self) }
    @inlinable package mutating func int32() throws(DecodeError) -> Int32 { try integer(Int32.self) }
    @inlinable package mutating func uint32() throws(DecodeError) -> UInt32 { try integer(UInt32.self) }
    @inlinable package mutating func int64() throws(DecodeError) -> Int64 { try integer(Int64.self) }
    @inlinable package mutating func uint64() throws(DecodeError) -> UInt64 { try integer(UInt64.self) }

    /// Reads a base-128 integer, least significant group first. It must fit into `UInt64`.
    @inlinable package mutating func unsignedVarint() throws(DecodeError) -> UInt64 {
        let start = position
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while true {
            let byte = try uint8()
            if shift == 63 && byte > 1 { throw .badVarint(position: start) }
            value |= UInt64(byte & 0x7f) << shift
            if byte & 0x80 == 0 { return value }
            shift += 7
            if shift > 63 { throw .badVarint(position: start) }
        }
    }

    /// Reads a zigzag-encoded base-128 integer.
    @inlinable package mutating func varint() throws(DecodeError) -> Int64 {
        let raw = try unsignedVarint()
        return Int64(bitPattern: raw >> 1) ^ -Int64(bitPattern: raw & 1)
    }

    /// Reads `count` bytes. The returned slice refers to them, without a copy.
    @inlinable package mutating func bytes(_ count: Int) throws(DecodeError) -> ByteSlice {
        guard count >= 0 else { throw .badLength(position: position, length: Int64(count)) }
        try require(count)
        defer { position += count }
        return slice.slice(position, count)
    }

    @inlinable package mutating func skip(_ count: Int) throws(DecodeError) {
        guard count >= 0 else { throw .badLength(position: position, length: Int64(count)) }
        try require(count)
        position += count
    }

    /// Reads `count` bytes of UTF-8.
    @inlinable package mutating func text(_ count: Int) throws(DecodeError) -> String {
        let start = position
        let raw = try bytes(count)
        // Most texts are ASCII, and this is much faster than the general check.
        if raw.withUnsafeBytes({ $0.allSatisfy { $0 < 0x80 } }) {
            return raw.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
        }
        guard let text = raw.withUnsafeBytes({ String(validating: $0, as: UTF8.self) }) else {
            throw .badText(position: start)
        }
        return text
    }

    /// Checks that `count` elements of at least `minimumSize` bytes can follow. Call this before allocating memory.
    @inlinable package func requireElements(_ count: Int, minimumSize: Int) throws(DecodeError) {
        guard count >= 0, count <= remaining / max(minimumSize, 1) else {
            throw .badLength(position: position, length: Int64(count))
        }
    }

    @inlinable package func requireEnd() throws(DecodeError) {
        if remaining != 0 { throw .trailing(position: position, count: remaining) }
    }

    @inlinable package func require(_ needed: Int) throws(DecodeError) {
        if needed > remaining { throw .truncated(position: position, needed: needed, available: remaining) }
    }
}
