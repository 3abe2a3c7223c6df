import HoldfastBytes

extension TransactionDirectory {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.list(transactions)
        if snapshot.writer.has(.first) { evicted.encode(into: &snapshot) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init()
        for transaction in try reader.read() as [Transaction] {
            guard slot(named: transaction.name) == nil, slot(producer: transaction.producer.id) == nil else {
                throw .badValue("duplicate transaction", Int64(transactions.count))
            }
            insert(transaction)
        }
        if reader.has(.first) { evicted = try EvictedTransactions(from: &reader) }
    }
}

extension Transaction.Phase: BinaryCodable {}

extension Transaction: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(
            name, owner, producer, previous, timeoutMilliseconds, phase, partitions, groups, startIndex,
            startedAt, updatedAt)
        writer.write(committedTopics)
        writer.write(commitIndex, since: .first)
        writer.write(hasUsedOffsets, since: .first)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.read()
        owner = try reader.read()
        producer = try reader.read()
        previous = try reader.read()
        timeoutMilliseconds = try reader.read()
        phase = try reader.read()
        partitions = try reader.read()
        groups = try reader.read()
        startIndex = try reader.read()
        startedAt = try reader.read()
        updatedAt = try reader.read()
        committedTopics = try reader.read()
        commitIndex = try reader.read(since: .first, else: 0)
        hasUsedOffsets = try reader.read(since: .first, else: !groups.isEmpty)
        if !partitions.isAscending(<) || !groups.isAscending({ $0.group < $1.group }) {
            throw .badValue("order in a transaction", 0)
        }
        sumGroupBytes()
    }
}

extension Transaction.GroupOffsets: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(group, offsets) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        group = try reader.read()
        offsets = try reader.read()
        if !offsets.isSorted { throw .badValue("order of offsets", 0) }
    }
}
