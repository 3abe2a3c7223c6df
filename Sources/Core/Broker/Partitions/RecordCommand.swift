import HoldfastBytes

package enum RecordCommand: Equatable, Sendable {
    /// Appends batches, which follow the command in the log entry.
    case produce(ProduceTable)
    /// Deletes the records before this offset, or all records of the partition if it is -1.
    case delete(PartitionKey, before: Int64)
    /// Deletes records for retention. Unlike `delete`, it stops at the first record that the topic keeps for a group.
    case expire(PartitionKey, before: Int64)
    /// Replaces stored batches by new batches, which follow the command in the log entry.
    case replace(Replacement)
    /// Removes message ids whose time is over from the deduplication windows.
    case expireIDs(DedupStamp)
    /// Moves the oldest local records to a remote segment, which the leader has stored and read back. `generation` is
    /// the partition's from before the leader read the batches.
    case addRemoteSegment(PartitionKey, RemoteSegment, generation: UInt64)
    /// Stores how far an import has verified its partitions.
    case checkpointImport([ImportCheckpoint])
}

extension RecordCommand {
    enum Kind: UInt8 {
        case delete = 7
        case expireIDs = 70
        case expire = 77
        case addRemoteSegment = 139
        case checkpointImport = 38
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .produce(let table): writer.bytes(table.encode())
        case .replace(let replacement): writer.bytes(replacement.encode())
        case .delete(let key, let offset): writer.command(Kind.delete, key, offset)
        case .expire(let key, let offset): writer.command(Kind.expire, key, offset)
        case .expireIDs(let stamp): writer.command(Kind.expireIDs, stamp)
        case .addRemoteSegment(let key, let segment, let generation):
            writer.command(Kind.addRemoteSegment, key, segment, generation)
        case .checkpointImport(let checkpoints): writer.command(Kind.checkpointImport, checkpoints)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        switch kind {
        case .delete: self = .delete(try reader.read(), before: try reader.read())
        case .expire: self = .expire(try reader.read(), before: try reader.nonNegative())
        case .expireIDs: self = .expireIDs(try reader.read())
        case .addRemoteSegment:
            self = .addRemoteSegment(try reader.read(), try reader.read(), generation: try reader.read())
        case .checkpointImport: self = .checkpointImport(try reader.read())
        }
    }
}
