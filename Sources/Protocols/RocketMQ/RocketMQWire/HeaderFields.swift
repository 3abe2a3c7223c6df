import HoldfastBytes

/// The named values of a header, which RocketMQ calls `extFields`. Each value is text. If a name occurs twice, its
/// first value counts. A literal makes fields: `["topic": name, "queueId": 3]`.
package struct HeaderFields: Equatable, Sendable, ExpressibleByDictionaryLiteral {
    /// Maximum number of fields in a received header. A lookup may read all fields before the one that it finds.
    static let maximumCount = 128

    /// The fields in the layout of the binary header: name length (u16), name, value length (u32), value.
    let bytes: ByteSlice

    init(bytes: ByteSlice) { self.bytes = bytes }

    init(validating bytes: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(bytes)
        var count = 0
        while !reader.isAtEnd {
            count += 1
            guard count <= Self.maximumCount else { throw .badValue("the number of fields", Int64(count)) }
            try reader.skip(Int(try reader.uint16()))
            try reader.skip(Int(try reader.int32()))
        }
        self.bytes = bytes
    }

    package init(dictionaryLiteral elements: (StaticString, any FieldValue)...) {
        var writer = ByteWriter(capacity: elements.count * 32)
        for (name, value) in elements { writer.field(name, value) }
        bytes = writer.finish()
    }

    /// These fields, and then those of `other`.
    package func appending(_ other: HeaderFields) -> HeaderFields {
        var writer = ByteWriter(capacity: bytes.count + other.bytes.count)
        writer.bytes(bytes)
        writer.bytes(other.bytes)
        return HeaderFields(bytes: writer.finish())
    }

    /// Positions of the name and the value of the field that begins at `position`.
    @inline(__always)
    static func field(at position: Int, in bytes: UnsafeRawBufferPointer) -> (name: Range<Int>, value: Range<Int>) {
        // The lengths were checked when the fields were made.
        let nameEnd = position &+ 2 &+ Int(bytes.loadUnaligned(fromByteOffset: position, as: UInt16.self).bigEndian)
        let valueEnd = nameEnd &+ 4 &+ Int(bytes.loadUnaligned(fromByteOffset: nameEnd, as: UInt32.self).bigEndian)
        return (Range(uncheckedBounds: (position &+ 2, nameEnd)), Range(uncheckedBounds: (nameEnd &+ 4, valueEnd)))
    }

    /// The raw value of a field; nil if the header has no such field.
    package subscript(name: StaticString) -> ByteSlice? {
        bytes.withUnsafeBytes { Self.value(of: name, in: $0, from: 0) }.map { bytes.slice($0.lowerBound, $0.count) }
    }

    /// Position of the value of the first field with this name that begins at `start` or later.
    @inline(__always)
    static func value(of name: StaticString, in bytes: UnsafeRawBufferPointer, from start: Int) -> Range<Int>? {
        var position = start
        while position < bytes.count {
            let (key, value) = field(at: position, in: bytes)
            if bytes.part(key).equals(name) { return value }
            position = value.upperBound
        }
        return nil
    }

    /// All fields, in the order of the header.
    package var all: [(name: ByteString, value: ByteSlice)] {
        var fields: [(name: ByteString, value: ByteSlice)] = []
        var position = 0
        while position < bytes.count {
            let (name, value) = bytes.withUnsafeBytes { Self.field(at: position, in: $0) }
            let key = ByteString(bytes.slice(name.lowerBound, name.count))
            fields.append((key, bytes.slice(value.lowerBound, value.count)))
            position = value.upperBound
        }
        return fields
    }

    /// The value of a field; nil if the header has no such field. Throws if the value is not a `Value`.
    package func optional<Value: FieldValue>(
        _ name: StaticString, as type: Value.Type = Value.self
    ) throws(RocketMQError) -> Value? {
        try Value.read(self[name], of: name)
    }

    /// The value of a field. Throws if the header has no such field, or if the value is not a `Value`.
    package func required<Value: FieldValue>(
        _ name: StaticString, as type: Value.Type = Value.self
    ) throws(RocketMQError) -> Value {
        guard let value: Value = try optional(name) else { throw .missing(field: name) }
        return value
    }
}

/// A type that the value of a header field can have.
package protocol FieldValue {
    /// Reads the text of a field; nil if the text is not a value of this type.
    init?(field: ByteSlice)
    /// Like `init(field:)`. A type that keeps no slice reads `text`, and so saves the reference that `slice` makes.
    static func parse(_ text: UnsafeRawBufferPointer, slice: () -> ByteSlice) -> Self?
    func writeField(into writer: inout ByteWriter)
}

extension FieldValue {
    @inline(__always) package static func parse(_ text: UnsafeRawBufferPointer, slice: () -> ByteSlice) -> Self? {
        Self(field: slice())
    }

    /// Reads the raw value of the field `name`; nil if the header has none.
    @inline(__always) static func read(_ raw: ByteSlice?, of name: StaticString) throws(RocketMQError) -> Self? {
        guard let raw else { return nil }
        if let value = Self(field: raw) { return value }
        // Some clients send an empty text where they have no value.
        if raw.isEmpty { return nil }
        throw .invalid(field: name, raw)
    }
}

extension RocketMQError {
    @inline(never) static func missing(field name: StaticString) -> Self {
        .malformed("the header field \(name) is missing")
    }

    @inline(never) static func invalid(field name: StaticString, _ raw: ByteSlice) -> Self {
        .malformed("the header field \(name) cannot be \"\(raw.slice(0, min(raw.count, 40)).text)\"")
    }
}

extension FieldValue where Self: FixedWidthInteger & SignedInteger {
    package init?(field: ByteSlice) {
        guard let value = field.decimal else { return nil }
        self.init(exactly: value)
    }

    @inline(__always) package static func parse(_ text: UnsafeRawBufferPointer, slice: () -> ByteSlice) -> Self? {
        text.decimal.flatMap { Self(exactly: $0) }
    }

    package func writeField(into writer: inout ByteWriter) { writer.decimal(Int64(self)) }
}

extension Int: FieldValue {}
extension Int32: FieldValue {}
extension Int64: FieldValue {}

extension Bool: FieldValue {
    /// C++ clients write "1" and "0".
    package init?(field: ByteSlice) {
        self = field.equals("true") || field.equals("1")
        guard self || field.equals("false") || field.equals("0") else { return nil }
    }

    package func writeField(into writer: inout ByteWriter) { writer.literal(self ? "true" : "false") }
}

extension String: FieldValue {
    package init?(field: ByteSlice) {
        self = field.text
        if field.withUnsafeBytes({ $0.isASCII }) { return }
        // Decoding has replaced invalid bytes, so two different names could become one.
        guard withUTF8({ text in field.withUnsafeBytes { $0.elementsEqual(text) } }) else { return nil }
    }

    package func writeField(into writer: inout ByteWriter) { writer.text(self) }
}

extension ByteString: FieldValue {
    /// Fails unless the field is UTF-8, which clients need to read a name in a response.
    package init?(field: ByteSlice) {
        guard let text = String(field: field) else { return nil }
        self.init(text)
    }

    @inline(__always) package static func parse(_ text: UnsafeRawBufferPointer, slice: () -> ByteSlice) -> Self? {
        // A short name needs no allocation.
        text.count < 16 && text.isASCII ? ByteString(copying: text) : ByteString(field: slice())
    }

    package func writeField(into writer: inout ByteWriter) { writer.text(self) }
}

extension ByteSlice: FieldValue {
    package init?(field: ByteSlice) { self = field }
    package func writeField(into writer: inout ByteWriter) { writer.bytes(self) }
}

extension ByteWriter {
    @inline(never) mutating func field(_ name: StaticString, _ value: some FieldValue) {
        counted(by: UInt16.self) { $0.literal(name) }
        counted(by: UInt32.self) { value.writeField(into: &$0) }
    }
}
