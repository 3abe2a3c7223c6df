import HoldfastBytes

extension Broker {
    package func transaction(named name: ByteString) -> Transaction? {
        state.transactions.slot(named: name).map { state.transactions[$0] }
    }

    package func transaction(ofProducer id: Int64) -> Transaction? {
        state.transactions.slot(producer: id).map { state.transactions[$0] }
    }

    /// Owner of a transactional id that `TransactionCommand.restore` would take back; nil if there is no such id.
    package func owner(ofEvictedTransaction name: ByteString) -> Principal? {
        guard state.transactions.slot(named: name) == nil else { return nil }
        return state.transactions.evicted[name].flatMap { state.producers.owner(of: $0.producerID) }
    }

    /// All transactional ids with their newest transactions, not sorted.
    package var allTransactions: [Transaction] { state.transactions.transactions }

    /// Transactional ids that have an open transaction, sorted.
    package var ongoingTransactions: [ByteString] { state.transactions.ongoing }

    /// True if `TransactionCommand.expire` with this time would change the state.
    package func hasExpiredTransactions(before time: Int64, in slots: SlotRange = .all) -> Bool {
        state.transactions.hasExpired(before: state.confirmed(time), in: slots)
    }

    /// Memory of the transactional ids that have an open transaction, in bytes.
    package var usageOfOpenTransactions: Tally<Principal> {
        ongoingTransactions.compactMap(transaction(named:)).reduce(into: Tally()) {
            $0.add($1.memoryBytes, to: $1.owner)
        }
    }

    /// The longest-idle transactional ids of `owner` that together free `bytes`. Nil if the first `limit` ids
    /// are not enough.
    package func idleTransactions(
        of owner: Principal, freeing bytes: Int, limit: Int, except isBusy: (Transaction) -> Bool
    )
        -> [ByteString]?
    {
        var names: [ByteString] = []
        var freed = 0
        for entry in state.transactions.idle[owner].prefix(limit) {
            guard let idle = transaction(ofProducer: entry.producer), !isBusy(idle) else { continue }
            names.append(idle.name)
            freed += idle.memoryBytes
            if freed >= bytes { return names }
        }
        return nil
    }

    /// Number of open transactions that may commit an offset of the group, by partition (KIP-447).
    package func unstableOffsets(ofGroup name: ByteString) -> Tally<PartitionKey> {
        state.transactions.unstable[name] ?? Tally()
    }
}

extension Broker {
    /// Whether the transaction's producer has used it since `time`, in milliseconds since 1970.
    package func isActive(_ transaction: Transaction, since time: Int64) -> Bool {
        transaction.updatedAt >= time
            || transaction.partitions.contains {
                partition($0)?.producers.state(of: transaction.producer.id)?.lastTimestamp ?? .min >= time
            }
    }
}
