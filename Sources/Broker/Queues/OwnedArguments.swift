import HoldfastBytes
import HoldfastRecords

/// Arguments of a queue or an exchange, and the user who has declared it.
///
/// The log stores the user as an extra, last argument `hf.owner`. Older builds ignore this argument, so the stored
/// format stays compatible. Clients may not set it.
struct OwnedArguments: Equatable, Sendable, BinaryCodable {
    static let ownerName: ByteString = "hf.owner"

    var packed: PackedTable
    var owner: ByteString

    init(_ table: FieldTable, owner: ByteString) {
        packed = PackedTable(table)
        self.owner = owner
    }

    func encode(into writer: inout ByteWriter) {
        packed.encode(into: &writer, adding: owner.isEmpty ? nil : .init(name: Self.ownerName, value: .text(owner)))
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        var table = try FieldTable(from: &reader)
        let owner = table.fields.last.flatMap { $0.name == Self.ownerName ? $0.value.text : nil } ?? ""
        if !owner.isEmpty { table.fields.removeLast() }
        self.init(table, owner: owner)
    }
}

extension FieldTable {
    /// Returns a client's arguments with each name only once. Throws if a name has two different values: otherwise one
    /// value could be validated, and the other value used.
    package func withoutDuplicates() throws(InvalidArgumentError) -> FieldTable {
        var known: [ByteString: FieldValue] = [:]
        var result = FieldTable()
        for field in fields {
            if field.name == OwnedArguments.ownerName {
                throw field.invalid(expected: "another name; the broker uses this one")
            }
            guard let earlier = known.updateValue(field.value, forKey: field.name) else {
                result.fields.append(field)
                continue
            }
            if earlier != field.value { throw field.invalid(expected: "one value, but it is given with two") }
        }
        return result
    }
}
