import HoldfastBytes

package enum TransactionCommand: Equatable, Sendable {
    /// Gives a transactional id to a producer. Refused while a transaction is open. If `expected` is set, the producer
    /// has this identity already, and asks for the next epoch (KIP-360). If another user has had the transactional id,
    /// it passes to the command's author, with a new producer id.
    case initialize(name: ByteString, timeoutMilliseconds: Int32, expected: ProducerIdentity?)
    /// Adds partitions and a group to the producer's transaction. The first addition begins the transaction.
    case add(name: ByteString, producer: ProducerIdentity, partitions: [PartitionKey], group: ByteString?)
    /// Keeps offsets until the transaction ends. They are committed only if the transaction is committed.
    case addOffsets(name: ByteString, producer: ProducerIdentity, group: ByteString, offsets: [CommittedOffset])
    /// Ends a transaction. Its markers follow the command in the log entry; see `Admission.endTransaction`.
    case end(TransactionEnd)
    /// Forgets transactional ids last used before this time (milliseconds since 1970), unless a transaction is open.
    case expire(before: Int64, in: SlotRange = .all)
    /// Moves transactional ids to `EvictedTransactions`, unless a transaction is open. Their owner needs the room, and
    /// keeps at most `keeping` evicted ids.
    case evict(names: [ByteString], keeping: UInt32)
    /// Takes a transactional id back from `EvictedTransactions`. Does nothing if it is not there.
    case restore(name: ByteString)
}

extension TransactionCommand {
    enum Kind: UInt8 {
        case initialize = 15
        case add = 16
        case addOffsets = 17
        case expire = 19
        case evict = 160
        case restore = 171
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .initialize(let name, let timeout, let expected):
            writer.command(Kind.initialize, name, timeout, expected)
        case .add(let name, let producer, let partitions, let group):
            writer.command(Kind.add, name, producer, partitions, group)
        case .addOffsets(let name, let producer, let group, let offsets):
            writer.command(Kind.addOffsets, name, producer, group, offsets)
        case .end(let end): writer.bytes(end.encode())
        case .expire(let time, let slots): writer.command(Kind.expire, time, slots)
        case .evict(let names, let keeping):
            writer.command(Kind.evict, names)
            writer.write(keeping, since: .first)
        case .restore(let name): writer.command(Kind.restore, name)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        switch kind {
        case .initialize:
            self = .initialize(
                name: try reader.read(), timeoutMilliseconds: try reader.read(), expected: try reader.read())
        case .add:
            self = .add(
                name: try reader.read(), producer: try reader.read(), partitions: try reader.read(),
                group: try reader.read())
        case .addOffsets:
            self = .addOffsets(
                name: try reader.read(), producer: try reader.read(), group: try reader.read(),
                offsets: try reader.read())
        case .expire: self = .expire(before: try reader.read(), in: try reader.read())
        case .evict: self = .evict(names: try reader.read(), keeping: try reader.read(since: .first, else: 0))
        case .restore: self = .restore(name: try reader.read())
        }
    }
}
