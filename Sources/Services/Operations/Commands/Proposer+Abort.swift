import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Aborts of Kafka transactions by an operator, on the leader. As after a timeout, the producer's epoch grows. That
/// fences its late batches and its commit.
extension Proposer {
    /// Aborts the transaction that has begun at the log index `startIndex`. `completion` gets nil on success.
    package func abortTransaction(
        named name: ByteString, startIndex: UInt64, for permissions: Permissions,
        completion: @escaping (OperationError?) -> Void
    ) {
        execute(
            { [unowned self] () throws(OperationError) in
                guard let found = replica.broker.transaction(named: name), found.startIndex == startIndex else {
                    throw .refused(.invalidTransactionState)
                }
                return try planAbort(of: found)
            }, for: permissions, completion: completion)
    }

    /// Aborts the whole transaction of a producer, if it has records in this partition.
    package func abortTransaction(
        of producer: ProducerIdentity, inTopic topic: ByteString, partition: Int32, for permissions: Permissions,
        completion: @escaping (OperationError?) -> Void
    ) {
        execute(
            { [unowned self] () throws(OperationError) in
                guard let number = replica.broker.topicNumber(named: topic), let index = UInt32(exactly: partition),
                    let state = replica.broker.partition(PartitionKey(topic: number, partition: index))
                else { throw .refused(.unknownPartition) }
                guard let found = replica.broker.transaction(ofProducer: producer.id),
                    state.transactions.open.contains(where: { $0.producer == producer.id })
                else { throw .refused(.invalidTransactionState) }
                guard found.producer == producer else {
                    throw .refused(.invalidProducerEpoch(current: found.producer.epoch))
                }
                return try planAbort(of: found)
            }, for: permissions, completion: completion)
    }

    /// An end that is in the log already would come first, and this abort could then hit the next transaction.
    private func planAbort(of transaction: Transaction) throws(OperationError) -> Command {
        guard transaction.isOngoing, replica.leader?.isEndingTransaction(of: transaction.producer.id) != true else {
            throw .refused(.invalidTransactionState)
        }
        return .transactions(.end(TransactionEnd(aborting: transaction, by: .administrator)))
    }
}
