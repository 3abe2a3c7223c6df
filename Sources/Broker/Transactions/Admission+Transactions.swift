import Bytes
import Records

extension Admission {
    /// True if the end of the producer's transaction is in the log, but not applied yet.
    package func isEnding(_ producer: Int64) -> Bool { ending.contains { $0.producer == producer } }

    /// Returns an error if a batch does not fit its producer's transaction. If this partition is in an open transaction
    /// of the producer, only transactional batches are allowed; otherwise, only other batches are.
    func refusal(of header: RecordBatchHeader, _ key: PartitionKey, _ broker: Broker) -> BrokerError? {
        if !header.hasProducer { return nil }
        let producer = ProducerIdentity(id: header.producerId, epoch: header.producerEpoch)
        if header.isTransactional {
            if let refusal = broker.state.transactions.refusal(of: producer, in: key) { return refusal }
            return isEnding(producer.id) ? .invalidTransactionState : nil
        }
        guard let transaction = broker.transaction(ofProducer: producer.id), transaction.isOngoing else { return nil }
        return transaction.contains(key) ? .transactionMismatch : nil
    }

    /// Makes the payload of a log entry that ends a transaction: first the command for `Broker.apply`, then a marker
    /// for each partition. Call `seal` before this function, so that admitted batches get an earlier entry. The
    /// transaction must be open and belong to `end.producer`, and its end must not be in the log yet.
    package mutating func endTransaction(
        _ end: TransactionEnd, index: UInt64, broker: Broker, now: Int64
    ) -> [ByteSlice] {
        guard openTails.isEmpty && index > lastSealed else {
            fatalError("Admission: entry \(index) after \(lastSealed)")
        }
        advanceClock(now, broker)
        var end = end
        var marked: [Int] = []
        var payload: [ByteSlice] = [.empty]
        let partitions = broker.transaction(named: end.name)?.partitions ?? []
        for key in partitions {
            guard let partition = broker.partition(key) else { continue }
            let tail = openTail(key)
            if !tails[tail].isCurrent { tails[tail].endOffset = partition.endOffset }
            tails[tail].isCurrent = true
            let marker = RecordBatch.marker(
                commits: end.commits, producerId: end.producer.id, producerEpoch: end.producer.epoch,
                baseOffset: tails[tail].endOffset, leaderEpoch: leaderEpoch, timestamp: clock)
            end.table.items.append(
                ProduceItem(
                    key: key, baseOffset: tails[tail].endOffset, recordCount: 1, position: 0,
                    length: UInt32(marker.count), maxTimestamp: clock, producerId: end.producer.id,
                    producerEpoch: end.producer.epoch,
                    flags: ProduceItem.markerFlag | ProduceItem.transactionalFlag))
            payload.append(marker)
            tails[tail].endOffset += 1
            tails[tail].onSealed(index)
            marked.append(tail)
        }
        end.table.place(after: end.encode().count - end.table.prefixLength)
        payload[0] = end.encode()
        sealed.append(Sealed(index: index, tails: marked))
        ending.append(Ending(producer: end.producer.id, index: index))
        lastSealed = index
        return payload
    }
}
