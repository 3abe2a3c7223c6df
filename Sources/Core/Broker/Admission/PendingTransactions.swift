import HoldfastBytes

/// Changes of transactions that the leader has accepted (`Admission`), but not applied yet.
struct PendingTransactions: Sendable {
    /// A partition that a batch adds to the transaction of its producer.
    private struct Join {
        let producer: Int64
        let key: PartitionKey
        /// Log index of the entry with the batch; `PendingPartition.openEntry` while that entry is being filled.
        var index = PendingPartition.openEntry
    }

    /// Ends of transactions in unapplied log entries, each with the index of its entry.
    private var ending: [(end: TransactionEnd, index: UInt64)] = []
    /// Transactional ids whose producer may be fenced by an unapplied log entry, each with the index of that entry. A
    /// nil name stands for any id.
    private var renewing: [(name: ByteString?, index: UInt64)] = []
    /// Partitions that are being added to transactions, in log order.
    private var joins: [Join] = []
    /// The partitions of `joins` by producer, sorted.
    private var joined: [Int64: [PartitionKey]] = [:]

    var hasJoins: Bool { !joins.isEmpty }

    func end(of producer: Int64) -> TransactionEnd? { ending.first { $0.end.producer.id == producer }?.end }
    func isEnding(_ producer: Int64) -> Bool { end(of: producer) != nil }
    /// Whether the unapplied end of the producer's transaction is a commit; nil if there is no such end.
    func endCommits(_ producer: Int64) -> Bool? { end(of: producer)?.commits }
    func isRenewing(_ name: ByteString) -> Bool { renewing.contains { $0.name ?? name == name } }
    func partitions(joinedBy producer: Int64) -> [PartitionKey] { joined[producer] ?? [] }

    func hasJoined(_ key: PartitionKey, of producer: Int64) -> Bool {
        let keys = partitions(joinedBy: producer)
        let position = keys.lowerBound { $0 < key }
        return position < keys.count && keys[position] == key
    }

    mutating func add(_ end: TransactionEnd, index: UInt64) { ending.append((end, index)) }
    mutating func renew(_ name: ByteString?, index: UInt64) { renewing.append((name, index)) }

    mutating func join(_ key: PartitionKey, of producer: Int64) {
        if hasJoined(key, of: producer) { return }
        let position = partitions(joinedBy: producer).lowerBound { $0 < key }
        joined[producer, default: []].insert(key, at: position)
        joins.append(Join(producer: producer, key: key))
    }

    mutating func onSealed(_ index: UInt64) {
        for position in joins.lowerBound({ $0.index < index })..<joins.count { joins[position].index = index }
    }

    mutating func onApplied(through index: UInt64) {
        ending.removeAll { $0.index <= index }
        renewing.removeAll { $0.index <= index }
        let done = joins.lowerBound { $0.index <= index }
        for join in joins[..<done].reversed() {
            let position = partitions(joinedBy: join.producer).lowerBound { $0 < join.key }
            joined[join.producer]?.remove(at: position)
            if joined[join.producer]?.isEmpty == true { joined[join.producer] = nil }
        }
        joins.removeFirst(done)
    }
}
