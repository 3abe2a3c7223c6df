import HoldfastBytes

extension TransactionDirectory {
    func encode(into snapshot: inout SnapshotWriter) { snapshot.list(transactions) }

    /// Writes the previous producer id of each transactional id; -1 if it has none. Clusters below
    /// `ClusterLevel.transactionsV2` omit this list: there, the previous and the current producer id are always equal.
    func encodePreviousIDs(into snapshot: inout SnapshotWriter) {
        snapshot.list(transactions.map { $0.previous?.id ?? -1 })
    }

    mutating func restorePreviousIDs(from reader: inout ByteReader) throws(DecodeError) {
        let ids: [Int64] = try reader.read()
        guard ids.count == transactions.count else { throw .badValue("previous producer ids", Int64(ids.count)) }
        for (slot, id) in ids.enumerated() {
            guard (id >= 0) == (transactions[slot].previous != nil), id >= -1 else {
                throw .badValue("previous producer id", id)
            }
            update(slot) { $0.previous?.id = id }
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init()
        for transaction in try reader.read() as [Transaction] {
            guard slot(named: transaction.name) == nil, slot(producer: transaction.producer.id) == nil else {
                throw .badValue("repeated transaction", Int64(transactions.count))
            }
            insert(transaction)
        }
    }
}

extension Transaction.Phase: BinaryCodable {}

extension Transaction: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(
            name, producer, previous?.epoch ?? -1, timeoutMilliseconds, phase, partitions, groups, startIndex,
            startedAt, updatedAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.read()
        producer = try reader.read()
        let previousEpoch: Int16 = try reader.read()
        if previousEpoch < -1 { throw .badValue("previous epoch", Int64(previousEpoch)) }
        previous = previousEpoch < 0 ? nil : ProducerIdentity(id: producer.id, epoch: previousEpoch)
        timeoutMilliseconds = try reader.read()
        phase = try reader.read()
        partitions = try reader.read()
        groups = try reader.read()
        startIndex = try reader.read()
        startedAt = try reader.read()
        updatedAt = try reader.read()
        if !partitions.isAscending(<) || !groups.isAscending({ $0.group < $1.group }) {
            throw .badValue("order in a transaction", 0)
        }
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
