import HoldfastBytes
import HoldfastRecords

extension Admission {
    /// True if the end of the producer's transaction is in the log, but not applied yet.
    package func isEnding(_ producer: Int64) -> Bool { transactions.isEnding(producer) }

    /// True if batches that are not applied yet add partitions to transactions.
    package var opensTransactions: Bool { transactions.hasJoins }

    /// True if the transaction is open, or if admitted batches will open it.
    package func isOpen(_ transaction: Transaction) -> Bool {
        transaction.isOngoing || !transactions.partitions(joinedBy: transaction.producer.id).isEmpty
    }

    /// Records a command that the leader has proposed at `index`, and that may affect later batches.
    package mutating func onProposed(_ command: Command, index: UInt64) {
        switch command {
        case .transactions(.initialize(let name, _, _)): transactions.renew(name, index: index)
        case .transactions(.expire): transactions.renew(nil, index: index)
        case .transactions(.evict(let names, _)): for name in names { transactions.renew(name, index: index) }
        default: break
        }
    }

    /// Throws if a batch of an idempotent producer does not fit the producer's transaction. The batch must be
    /// transactional exactly if this partition is in the producer's open transaction. With `mayJoin`, a transactional
    /// batch may add its partition to the transaction (KIP-890). Returns true if the batch adds its partition.
    func checkTransaction(
        of header: RecordBatchHeader, _ key: PartitionKey, _ broker: Broker, mayJoin: Bool
    ) throws(BrokerError) -> Bool {
        let producer = ProducerIdentity(id: header.producerId, epoch: header.producerEpoch)
        guard header.isTransactional else {
            guard let transaction = broker.transaction(ofProducer: producer.id) else { return false }
            if transaction.isOngoing, transaction.contains(key) { throw .transactionMismatch }
            return false
        }
        let refusal = broker.state.transactions.refusal(of: producer, in: key)
        if let end = transactions.end(of: producer.id) {
            // The batch gets the error that it would get after the end. Kafka Streams survives only a wrong epoch.
            throw end.next == .keep
                ? refusal ?? .invalidTransactionState : .invalidProducerEpoch(current: end.nextEpoch)
        }
        guard let refusal else { return false }
        guard mayJoin, refusal == .invalidTransactionState,
            let transaction = broker.transaction(ofProducer: producer.id)
        else { throw refusal }
        // Check everything here. If `apply` refused the batch, all later batches of the partition would have wrong
        // offsets.
        if !isOpen(transaction), transactions.isRenewing(transaction.name) { throw .concurrentTransactions }
        let count = transaction.partitions.count + transactions.partitions(joinedBy: producer.id).count
        if count >= Transaction.Limits.partitions, !transactions.hasJoined(key, of: producer.id) {
            throw .transactionTooLarge
        }
        return true
    }

    /// Creates the payload of a log entry that ends a transaction: first the command for `Broker.apply`, then a marker
    /// for each partition. Call `seal` first, so that the batches in the open entry come earlier in the log.
    /// `end.producer` must own the transaction, and the log must not contain its end yet.
    package mutating func endTransaction(
        _ end: TransactionEnd, index: UInt64, broker: Broker, now: Int64
    ) -> [ByteSlice] {
        guard openPartitions.isEmpty && index > lastSealed else {
            fatalError("Admission: entry \(index) after \(lastSealed)")
        }
        advanceClock(now, broker)
        var end = end
        var marked: [Int] = []
        var payload: [ByteSlice] = [.empty]
        var transaction = broker.transaction(named: end.name)
        transaction?.join(transactions.partitions(joinedBy: end.producer.id), index: index, now: clock)
        for key in transaction?.partitions ?? [] {
            guard let partition = broker.partition(key) else { continue }
            let pendingIndex = makePending(key)
            if !pending[pendingIndex].isCurrent { pending[pendingIndex].endOffset = partition.endOffset }
            pending[pendingIndex].isCurrent = true
            let marker = RecordBatch.marker(
                commits: end.commits, producerId: end.producer.id, producerEpoch: end.producer.epoch,
                baseOffset: pending[pendingIndex].endOffset, leaderEpoch: leaderEpoch, timestamp: clock)
            end.table.items.append(
                ProduceItem(
                    key: key, baseOffset: pending[pendingIndex].endOffset, recordCount: 1, position: 0,
                    length: UInt32(marker.count), maxTimestamp: clock, producerId: end.producer.id,
                    producerEpoch: end.producer.epoch,
                    flags: ProduceItem.markerFlag | ProduceItem.transactionalFlag,
                    headerChecksum: RecordBatch.headerChecksum(of: marker)))
            payload.append(marker)
            pending[pendingIndex].endOffset += 1
            pending[pendingIndex].onSealed(index)
            marked.append(pendingIndex)
        }
        end.table.level = broker.level
        end.table.assignPositions(after: end.encode().count - end.table.prefixLength)
        payload[0] = end.encode()
        sealed.append(Sealed(index: index, pendingIndexes: marked))
        transactions.add(end, index: index)
        lastSealed = index
        return payload
    }
}
