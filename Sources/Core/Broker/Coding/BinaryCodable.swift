import HoldfastBytes

/// A value in commands, snapshots and calls between nodes. Numbers are big-endian. Texts, bytes and lists begin with
/// their count (u32).
package protocol BinaryCodable {
    func encode(into writer: inout ByteWriter)
    init(from reader: inout ByteReader) throws(DecodeError)
}

extension ByteWriter {
    package mutating func write<each Value: BinaryCodable>(_ value: repeat each Value) {
        repeat (each value).encode(into: &self)
    }

    /// Writes a field that the level `since` has added. A lower level leaves it out.
    package mutating func write(_ value: some BinaryCodable, since: ClusterLevel) {
        if has(since) { value.encode(into: &self) }
    }
}

extension ByteReader {
    package mutating func read<Value: BinaryCodable>() throws(DecodeError) -> Value { try Value(from: &self) }

    /// Reads a field that the level `since` has added. For a lower level, returns `absent`.
    package mutating func read<Value: BinaryCodable>(since: ClusterLevel, else absent: Value) throws(DecodeError)
        -> Value
    {
        has(since) ? try Value(from: &self) : absent
    }

    /// Reads a number (i64) that is not negative.
    mutating func nonNegative() throws(DecodeError) -> Int64 {
        let value = try int64()
        guard value >= 0 else { throw .badValue("non-negative number", value) }
        return value
    }
}

extension BinaryCodable where Self: FixedWidthInteger {
    package func encode(into writer: inout ByteWriter) { writer.integer(self) }
    package init(from reader: inout ByteReader) throws(DecodeError) { self = try reader.integer(Self.self) }
}

extension UInt8: BinaryCodable {}
extension UInt16: BinaryCodable {}
extension UInt32: BinaryCodable {}
extension UInt64: BinaryCodable {}
extension Int16: BinaryCodable {}
extension Int32: BinaryCodable {}
extension Int64: BinaryCodable {}

extension BinaryCodable where Self: RawRepresentable<UInt8> {
    package func encode(into writer: inout ByteWriter) { writer.uint8(rawValue) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let raw = try reader.uint8()
        guard let value = Self(rawValue: raw) else { throw .badValue("\(Self.self)", Int64(raw)) }
        self = value
    }
}

extension ClusterLevel: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.uint16(rawValue) }
    package init(from reader: inout ByteReader) throws(DecodeError) { self = try reader.knownLevel() }
}

extension Bool: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.uint8(self ? 1 : 0) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let value = try reader.uint8()
        if value > 1 { throw .badValue("flag", Int64(value)) }
        self = value == 1
    }
}

extension Optional: BinaryCodable where Wrapped: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(self != nil)
        self?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self = try reader.read() as Bool ? try Wrapped(from: &reader) : nil
    }
}

extension String: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.uint32(UInt32(utf8.count))
        writer.text(self)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) { self = try reader.text(Int(try reader.uint32())) }
}

extension ByteString: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.longString(self) }

    package init(from reader: inout ByteReader) throws(DecodeError) { self = try reader.longString() }
}

extension ByteSlice: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.uint32(UInt32(count))
        writer.bytes(self)
    }

    /// Decodes the bytes into a copy. A slice would keep the whole log entry in memory.
    package init(from reader: inout ByteReader) throws(DecodeError) {
        self = try reader.bytes(Int(try reader.uint32())).detached()
    }
}

extension Array: BinaryCodable where Element: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.uint32(UInt32(count))
        for element in self { element.encode(into: &writer) }
    }

    /// Decodes a list. It reserves no memory in advance, because a damaged count could be huge.
    package init(from reader: inout ByteReader) throws(DecodeError) {
        self = []
        for _ in 0..<(try reader.uint32()) { append(try Element(from: &reader)) }
    }
}

extension Array {
    func isAscending(_ precedes: (Element, Element) -> Bool) -> Bool { zip(self, dropFirst()).allSatisfy(precedes) }
}
