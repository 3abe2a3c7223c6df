import HoldfastBytes

/// All transactional ids. Loops run over arrays, never over dictionaries, whose order would differ between nodes.
struct TransactionDirectory: Sendable {
    /// Transactions in no fixed order: a removal moves the last element into the free slot.
    private(set) var transactions: [Transaction] = []
    /// Transactional ids with open transactions, sorted.
    private(set) var ongoing: [ByteString] = []
    private(set) var idle = IdleTransactions()
    var evicted = EvictedTransactions()
    private var slotOfName: [ByteString: Int] = [:]
    private var slotOfProducer: [Int64: Int] = [:]
    /// Memory of the transactions, in bytes.
    private(set) var usage = Tally<Principal>()
    /// For each group, the number of open transactions that have an offset of each partition.
    private(set) var unstable: [ByteString: Tally<PartitionKey>] = [:]

    func slot(named name: ByteString) -> Int? { slotOfName[name] }
    func slot(producer id: Int64) -> Int? { slotOfProducer[id] }

    subscript(slot: Int) -> Transaction { transactions[slot] }

    /// Changes a transaction and updates the lookup tables.
    mutating func update<Result>(_ slot: Int, _ change: (inout Transaction) -> Result) -> Result {
        let before = (producer: transactions[slot].producer.id, isOngoing: transactions[slot].isOngoing)
        let charge = (transactions[slot].owner, transactions[slot].memoryBytes)
        idle.remove(.init(transactions[slot]), of: transactions[slot].owner)
        let result = change(&transactions[slot])
        idle.insert(.init(transactions[slot]), of: transactions[slot].owner)
        usage.replace(charge, by: (transactions[slot].owner, transactions[slot].memoryBytes))
        let producer = transactions[slot].producer.id
        if producer != before.producer {
            slotOfProducer[before.producer] = nil
            slotOfProducer[producer] = slot
        }
        if transactions[slot].isOngoing != before.isOngoing { list(transactions[slot]) }
        return result
    }

    /// Calls `change` on the transaction if `producer` owns the transactional id. `change` may refuse with an error.
    mutating func change(
        _ name: ByteString, of producer: ProducerIdentity, _ change: (inout Transaction) -> BrokerError?
    ) -> ApplyResult {
        guard let slot = slotOfName[name] else { return .refused(.unknownTransaction) }
        let refusal = transactions[slot].refusal(of: producer) ?? update(slot, change)
        return refusal.map { .refused($0) } ?? .done
    }

    /// Keeps offsets of a group until the transaction ends.
    mutating func add(
        _ offsets: [CommittedOffset], group: ByteString, to name: ByteString, _ producer: ProducerIdentity
    ) -> ApplyResult {
        var added: [PartitionKey] = []
        let result = change(name, of: producer) { transaction in
            let old = transaction.position(ofGroup: group).map { transaction.groups[$0].offsets } ?? []
            if let refusal = transaction.add(offsets, group: group) { return refusal }
            added = offsets.map(\.key).filter { old.offset(of: $0) == nil }.uniqued { $0 }
            return nil
        }
        countUnstable(added, of: group, sign: 1)
        return result
    }

    /// Ends a transaction with `phase`, and drops its partitions and offsets.
    mutating func end(_ slot: Int, _ phase: Transaction.Phase, at now: Int64) {
        countUnstable(at: slot, sign: -1)
        update(slot) { $0.clear(phase, at: now) }
    }

    private mutating func countUnstable(at slot: Int, sign: Int) {
        guard transactions[slot].isOngoing else { return }
        for part in transactions[slot].groups { countUnstable(part.offsets.map(\.key), of: part.group, sign: sign) }
    }

    private mutating func countUnstable(_ keys: [PartitionKey], of group: ByteString, sign: Int) {
        var counts = unstable.removeValue(forKey: group) ?? Tally()
        for key in keys { counts.add(sign, to: key) }
        if counts.total != 0 { unstable[group] = counts }
    }

    /// Returns an error if transactional batches of this producer are refused in this partition.
    func refusal(of producer: ProducerIdentity, in key: PartitionKey) -> BrokerError? {
        guard let slot = slotOfProducer[producer.id] else { return .invalidTransactionState }
        let epoch = transactions[slot].producer.epoch
        if epoch != producer.epoch { return .invalidProducerEpoch(current: epoch) }
        return transactions[slot].isOngoing && transactions[slot].contains(key) ? nil : .invalidTransactionState
    }

    /// Adds the partition to the producer's transaction (KIP-890). Does nothing if the producer's epoch is outdated.
    mutating func join(_ key: PartitionKey, of producer: ProducerIdentity, index: UInt64, now: Int64) {
        guard let slot = slotOfProducer[producer.id], transactions[slot].producer == producer else { return }
        update(slot) { $0.join(CollectionOfOne(key), index: index, now: now) }
    }

    private mutating func list(_ transaction: Transaction) {
        let position = ongoing.lowerBound { $0 < transaction.name }
        if transaction.isOngoing {
            ongoing.insert(transaction.name, at: position)
        } else {
            ongoing.remove(at: position)
        }
    }

    /// Adds a transactional id. Its name and its producer id must be unused.
    mutating func insert(_ transaction: Transaction) {
        slotOfName[transaction.name] = transactions.count
        slotOfProducer[transaction.producer.id] = transactions.count
        transactions.append(transaction)
        idle.insert(.init(transaction), of: transaction.owner)
        usage.add(transaction.memoryBytes, to: transaction.owner)
        if transaction.isOngoing { list(transaction) }
        countUnstable(at: transactions.count - 1, sign: 1)
    }

    /// Forgets transactional ids that have no open transaction and were last used before `time`.
    mutating func expire(before time: Int64, in slots: SlotRange) {
        for slot in slots.indices(below: transactions.count).reversed() where transactions[slot].isIdle(since: time) {
            remove(slot)
        }
        if slots.start == 0 { evicted.expire(before: time) }
    }

    /// Moves those of the transactional ids that have no open transaction to `evicted`. Returns true if older ids
    /// were forgotten there, because their owner had more than `limit`.
    mutating func evict(_ names: [ByteString], keeping limit: Int) -> Bool {
        var hasForgotten = false
        for name in names {
            guard let slot = slotOfName[name], !transactions[slot].isOngoing else { continue }
            let owner = ProducerRegistry.ownerNumber(of: transactions[slot].producer.id)
            evicted.insert(transactions[slot])
            remove(slot)
            if evicted.trim(owner: owner, to: limit) { hasForgotten = true }
        }
        return hasForgotten
    }

    func hasExpired(before time: Int64, in slots: SlotRange) -> Bool {
        transactions[slots.indices(below: transactions.count)].contains { $0.isIdle(since: time) }
            || slots.start == 0 && evicted.hasExpired(before: time)
    }

    /// Corrects times that a slow clock has set (`ClockCommand`): all times between `start` and `time` become `time`.
    mutating func raise(from start: Int64, to time: Int64) {
        for slot in transactions.indices where transactions[slot].updatedAt >= start {
            if transactions[slot].updatedAt < time { update(slot) { $0.updatedAt = time } }
        }
        evicted.raise(from: start, to: time)
    }

    private mutating func remove(_ slot: Int) {
        idle.remove(.init(transactions[slot]), of: transactions[slot].owner)
        slotOfName[transactions[slot].name] = nil
        slotOfProducer[transactions[slot].producer.id] = nil
        usage.add(-transactions[slot].memoryBytes, to: transactions[slot].owner)
        let last = transactions.removeLast()
        guard slot < transactions.count else { return }
        transactions[slot] = last
        slotOfName[last.name] = slot
        slotOfProducer[last.producer.id] = slot
    }
}

extension Transaction {
    fileprivate func isIdle(since time: Int64) -> Bool { !isOngoing && updatedAt < time }
}
