import HoldfastBytes

/// The properties of a message, as they are on the wire: name, byte 1, value, byte 2, and so on. Iteration skips an
/// entry without a name or without byte 1. The list is never longer than `maximumBytes`.
package struct PropertyList: Equatable, Sendable, Sequence {
    /// Clients read the length as a signed 16-bit number.
    package static let maximumBytes = Int(Int16.max)

    package let bytes: ByteSlice

    package init() { bytes = .empty }

    package init(_ bytes: ByteSlice) throws(RocketMQError) {
        guard bytes.count <= Self.maximumBytes else {
            throw RocketMQError(
                .messageIllegal, "the properties are \(bytes.count) bytes; the limit is \(Self.maximumBytes)")
        }
        self.bytes = bytes
    }

    fileprivate init(unchecked bytes: ByteSlice) { self.bytes = bytes }

    /// The value of a property. If the name occurs twice, the last value counts, as in the clients.
    package subscript(name: StaticString) -> ByteSlice? {
        var found: ByteSlice?
        for property in self where property.name.equals(name) { found = property.value }
        return found
    }

    package func makeIterator() -> Iterator { Iterator(bytes: bytes) }

    package struct Iterator: IteratorProtocol {
        fileprivate let bytes: ByteSlice
        fileprivate var position = 0

        package mutating func next() -> (name: ByteSlice, value: ByteSlice)? {
            let buffer = bytes.unsafeBytes
            while position < buffer.count {
                let start = position
                let separator = buffer.position(of: 1, or: 2, from: start)
                let end = buffer.position(of: 2, or: 2, from: separator)
                position = end + 1
                if separator > start, separator < end {
                    return (bytes.slice(start, separator - start), bytes.slice(separator + 1, end - separator - 1))
                }
            }
            return nil
        }
    }
}

extension PropertyList: FieldValue {
    package init?(field: ByteSlice) {
        guard field.count <= Self.maximumBytes else { return nil }
        bytes = field
    }

    package func writeField(into writer: inout ByteWriter) { writer.bytes(bytes) }
}

/// Makes a `PropertyList`.
package struct PropertyWriter {
    private var writer = ByteWriter()

    package init() {}

    /// Adds a property. Returns false and adds nothing if the list would become too long, if the name is empty, or if
    /// the name or the value contains a separator. A separator would let a value forge another property.
    @discardableResult package mutating func add(_ name: ByteString, _ value: some FieldValue) -> Bool {
        let start = writer.count
        writer.text(name)
        writer.uint8(1)
        value.writeField(into: &writer)
        writer.uint8(2)
        let isValid =
            !name.isEmpty && writer.count <= PropertyList.maximumBytes
            && writer.withWrittenBytes { $0[start...].count { $0 == 1 || $0 == 2 } } == 2
        if !isValid { writer.count = start }
        return isValid
    }

    /// Returns the list. The writer is empty afterwards.
    package mutating func finish() -> PropertyList { PropertyList(unchecked: writer.finish()) }
}
