import HoldfastBytes

package enum RecordCommand: Equatable, Sendable {
    /// Appends batches, which follow the command in the log entry.
    case produce(ProduceTable)
    /// Deletes the records before this offset, or all records of the partition if it is -1.
    case delete(PartitionKey, before: Int64)
    /// Replaces stored batches by new batches, which follow the command in the log entry.
    case replace(Replacement)
}

extension RecordCommand {
    enum Kind: UInt8 {
        case delete = 7
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .produce(let table): writer.bytes(table.encode())
        case .replace(let replacement): writer.bytes(replacement.encode())
        case .delete(let key, let offset): writer.command(Kind.delete, key, offset)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        self = .delete(try reader.read(), before: try reader.read())
    }
}
