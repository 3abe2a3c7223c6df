import HoldfastBytes

/// A `FieldTable` in its encoded form, for tables that stay in memory. A decoded table takes up to 30 times the memory.
package struct PackedTable: Comparable, Sendable {
    /// The encoded fields, without the size before them.
    private let content: ByteString

    /// Encodes `table`, which must be within the decoder's limits on depth and size. Any decoded table meets them.
    package init(_ table: FieldTable) {
        guard !table.isEmpty else {
            content = ByteString([])
            return
        }
        var writer = ByteWriter()
        table.encode(into: &writer)
        content = ByteString(writer.finish().dropFirst(4))
    }

    /// Size of the encoded fields, in bytes.
    package var byteCount: Int { content.count }

    /// The decoded table. Each access decodes it again.
    package var table: FieldTable {
        if content.isEmpty { return FieldTable() }
        var writer = ByteWriter(capacity: 4 + content.count)
        writer.longString(content)
        var reader = ByteReader(writer.finish())
        do {
            return try FieldTable(from: &reader)
        } catch {
            fatalError("PackedTable: \(content.count) bytes do not decode: \(error)")
        }
    }

    /// Writes the same bytes as `FieldTable.encode`. `last`, if given, is appended as an extra field.
    package func encode(into writer: inout ByteWriter, adding last: FieldTable.Field? = nil) {
        writer.container { writer in
            writer.bytes(content.bytes)
            guard let last else { return }
            writer.shortString(last.name)
            last.value.encode(into: &writer)
        }
    }

    package static func < (left: Self, right: Self) -> Bool { left.content < right.content }
}
