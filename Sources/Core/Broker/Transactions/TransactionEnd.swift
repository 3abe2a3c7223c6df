import HoldfastBytes

/// Ends a transaction. Layout: a `ProduceTable` with one row for each marker, the fields below, the markers.
package struct TransactionEnd: Equatable, Sendable {
    /// Owner and epoch of the transactional id after the transaction has ended.
    package enum Next: Equatable, Sendable {
        /// The producer keeps the transactional id, with the same epoch.
        case keep
        /// The producer keeps the transactional id, with the next epoch (KIP-890). It may retry with its old epoch. An
        /// abort of this kind needs no open transaction.
        case bump
        /// A new producer gets the transactional id, or the producer with the identity `expected` gets its next epoch.
        case initialize(timeoutMilliseconds: Int32, expected: ProducerIdentity?)
    }

    /// Origin of the decision. A new instance of the producer counts as the producer.
    package enum Initiator: UInt8, Sendable, BinaryCodable {
        case producer, timeout, administrator
    }

    package let name: ByteString
    package let producer: ProducerIdentity
    package let commits: Bool
    package let next: Next
    package let initiator: Initiator
    /// One row for each marker. `Admission.endTransaction` adds these rows.
    package internal(set) var table = ProduceTable(items: [])

    package init(
        name: ByteString, producer: ProducerIdentity, commits: Bool, next: Next, initiator: Initiator = .producer
    ) {
        self.name = name
        self.producer = producer
        self.commits = commits
        self.next = next
        self.initiator = initiator
    }

    /// An abort against the producer's will. The new epoch fences its late batches and its commit.
    package init(aborting open: Transaction, by initiator: Initiator) {
        self.init(name: open.name, producer: open.producer, commits: false, next: .bump, initiator: initiator)
    }

    /// Epoch that follows the producer's. It stays the same if none is left.
    var nextEpoch: Int16 { Int16(clamping: Int(producer.epoch) + 1) }

    /// Encodes everything before the first marker.
    func encode() -> ByteSlice {
        var tail = ByteWriter(capacity: 64, level: table.level)
        tail.write(name, producer, commits, next)
        tail.write(initiator, since: .first)
        return table.encode(.transactionEnd, tail: tail.finish())
    }

    /// Decodes the command. Reads only the part of `payload` before the first marker.
    init(payload: ByteSlice, at level: ClusterLevel) throws(DecodeError) {
        let (table, tail) = try ProduceTable.decode(payload, at: level)
        var reader = ByteReader(tail, level: level)
        name = try reader.read()
        producer = try reader.read()
        commits = try reader.read()
        next = try reader.read()
        initiator = try reader.read(since: .first, else: .producer)
        try reader.requireEnd()
        self.table = table
    }
}

extension TransactionEnd.Next: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .keep: writer.uint8(0)
        case .bump: writer.uint8(1)
        case .initialize(let timeout, let expected): writer.write(2 as UInt8, timeout, expected)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.uint8() {
        case 0: self = .keep
        case 1: self = .bump
        case 2: self = .initialize(timeoutMilliseconds: try reader.read(), expected: try reader.read())
        case let other: throw .badValue("next of a transaction", Int64(other))
        }
    }
}
