import HoldfastBytes
import HoldfastRecords

extension FieldTable {
    /// A table with a value of every type.
    package static let sample: FieldTable = [
        "t": .bool(true), "b": .int8(-2), "B": .uint8(200), "s": .int16(-3), "u": .uint16(60_000), "I": .int32(-4),
        "i": .uint32(.max), "l": .int64(.min), "f": .float(bits: 0x7fc0_0001), "d": .double(bits: 1 << 63),
        "D": .decimal(scale: 2, value: 314), "S": .text("é"), "x": .bytes(ByteString([0xff, 0])), "T": .timestamp(9),
        "A": .array([.void, .array([]), .int8(1)]), "F": .table(["": .text("")]), "V": .void,
    ]

    /// A table with `depth` levels of tables or arrays, itself included.
    package static func nested(depth: Int, inArrays: Bool = false) -> FieldTable {
        var value = FieldValue.void
        for _ in 1..<depth { value = inArrays ? .array([value]) : .table(["": value]) }
        return ["": value]
    }

    package var encoded: ByteSlice {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.finish()
    }

    package init(_ bytes: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
        try reader.requireEnd()
    }

    /// The encoded table with only the first `count` bytes of its fields, and a size that says so.
    package func cut(after count: Int) -> ByteSlice {
        var writer = ByteWriter()
        writer.uint32(UInt32(count))
        writer.bytes(encoded.slice(4, count))
        return writer.finish()
    }

    /// Sizes for `cut` that end inside a field.
    package var cutsInsideFields: [Int] {
        var start = FieldTable()
        let whole = fields.map { field in
            defer { start.fields.append(field) }
            return start.encoded.count - 4
        }
        return (0..<encoded.count - 4).filter { !whole.contains($0) }
    }
}

extension MessageProperties {
    /// All fourteen properties.
    package static var sample: MessageProperties {
        var all = MessageProperties()
        (all.contentType, all.contentEncoding, all.headers) = ("a", "b", ["k": .int8(7)])
        (all.deliveryMode, all.priority, all.correlationID, all.replyTo) = (2, 3, "c", "d")
        (all.expiration, all.messageID, all.timestamp, all.type) = ("9", "e", 5, "f")
        (all.userID, all.appID, all.clusterID) = ("g", "h", "i")
        return all
    }
}
