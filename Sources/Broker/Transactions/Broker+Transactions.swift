import HoldfastBytes

extension Broker {
    package func transaction(named name: ByteString) -> Transaction? {
        state.transactions.slot(named: name).map { state.transactions[$0] }
    }

    package func transaction(ofProducer id: Int64) -> Transaction? {
        state.transactions.slot(producer: id).map { state.transactions[$0] }
    }

    /// All transactional ids with their newest transactions, not sorted.
    package var allTransactions: [Transaction] { state.transactions.transactions }

    /// Transactional ids that have an open transaction, sorted.
    package var ongoingTransactions: [ByteString] { state.transactions.ongoing }

    /// True if `TransactionCommand.expire` with this time would change the state.
    package func hasExpiredTransactions(before time: Int64, in slots: SlotRange = .all) -> Bool {
        state.transactions.hasExpired(before: state.confirmed(time), in: slots)
    }

    /// For each of `groups`, the partitions for which open transactions may commit offsets (KIP-447).
    package func unstableOffsets(of groups: Set<ByteString>) -> [ByteString: Set<PartitionKey>] {
        var found: [ByteString: Set<PartitionKey>] = [:]
        for open in ongoingTransactions {
            for part in transaction(named: open)?.groups ?? [] where groups.contains(part.group) {
                found[part.group, default: []].formUnion(part.offsets.map(\.key))
            }
        }
        return found
    }
}
