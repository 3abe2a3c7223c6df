import HoldfastBytes
import HoldfastRecords

/// Reason why the broker refuses a command or a batch. A refusal is a normal result, and the same on every node.
package enum BrokerError: Error, Equatable, Sendable {
    case unknownTopic
    case unknownPartition
    case topicExists(name: ByteString)
    case invalidTopicName(ByteString, InvalidTopicNameReason)
    /// Two topic names differ only in '.' and '_'. Metrics write both characters as '_', so the names would be equal.
    case topicNameCollision(name: ByteString, existing: ByteString)
    case invalidTopicID
    case invalidPartitionCount(Int, limit: Int)
    case partitionCountNotLarger(current: Int, requested: Int)
    /// The limit of a resource is reached. With `isQuota`, only the user's quota of it is used up.
    case exhausted(Resource, limit: Int, isQuota: Bool)
    case unknownConfig(name: ByteString)
    case invalidConfig(name: ByteString, value: ByteString, expected: String)
    case duplicateConfig(name: ByteString)
    case invalidBatch(RecordError)
    case messageTooLarge(size: Int, limit: Int)
    /// The key and the headers of a record for a queue would not fit into the properties of an AMQP message.
    case headersTooLarge(size: Int, limit: Int)
    /// The batches for one partition have more message ids than the leader checks at once.
    case tooManyIDs(limit: Int)
    /// A timestamp is too far from the current time. `at` lists the positions of such records in the batch, if known.
    case timestampOutOfRange(timestamp: Int64, now: Int64, at: [Int32] = [])
    /// A produce request has several batches for one partition, and at least one of their producers is idempotent.
    case severalIdempotentBatches
    /// A transactional batch has no producer id. Or a batch is not transactional, but its producer has added the
    /// partition to an open transaction.
    case transactionMismatch
    /// A compacted topic needs keys. `at` lists the records without a key by their positions in the batch, from 0.
    case keyMissing(at: [Int32])
    /// The records of the batch must be checked, but they cannot be decompressed.
    case unreadableRecords
    /// The producer has no open transaction, or has not added this partition or group to it.
    case invalidTransactionState
    /// The transactional id is unknown, or belongs to another producer id.
    case unknownTransaction
    /// The transactional id has been given to another producer, or has a newer epoch.
    case producerFenced
    /// The previous transaction of this transactional id is still open or about to end. The client should try again.
    case concurrentTransactions
    case transactionTooLarge
    /// The batch does not have the newest epoch of its producer, which is `current`.
    case invalidProducerEpoch(current: Int16)
    /// Earlier records are missing. `expected` is the next sequence. It is nil if the missing records may have gone to
    /// another node: the partition does not know the producer, or only from an earlier leader.
    case outOfOrderSequence(expected: Int32?)
    /// The records are already stored. Their offset is no longer known, because at least five later batches followed.
    case duplicateSequence
    case offsetOutOfRange(logStart: Int64, end: Int64)
    case unknownGroup
    case groupNotEmpty
    case offsetsExhausted
    /// The cluster has reached a limit. The text names what is limited, such as "queues" or "bindings".
    case tooMany(String, limit: Int)
    /// The topic stores the messages of a queue, so it has one partition, and most of its settings are fixed.
    case topicIsQueue
    /// A FIFO topic gets no more partitions. Its message groups would move, and new messages could overtake old ones.
    case topicIsFIFO
    /// The topic is being imported, so it accepts no other records.
    case topicIsImporting
    /// Imported records are refused, because the topic is not being imported.
    case topicIsNotImporting
    /// The records include the only copy of a message that a redrive has returned to a group.
    case recordsAreRedriven
    /// The queue has reached its length limit, and refuses new messages. The client should try again.
    case queueFull
    /// A record has the id of a message in another producer's open transaction. The client should try again.
    case originalInTransaction
    /// The change needs a topic that lives in one shard, and a shard that is unreachable may already have a topic with
    /// this name. Only the leader checks this, before it proposes. The client may try again.
    case shardUnreachable(Int, topic: ByteString)
    case unknownExchange
    case exchangeInUse
    case virtualHostDeleted
    /// The client lacks a permission on a resource of this type, or has lost it while its request waited.
    case notAllowed(AclResourceType)
    case levelTooLow(needed: ClusterLevel, current: ClusterLevel)
    /// The log entry that the leader is filling has no space for the batches, or the request has too many compressed
    /// records to check. The client should try again.
    case entryFull
    /// A `Replacement` is refused: the batches have changed since the leader read them. Clients never see this error.
    case staleReplacement
    /// The offset that the leader has assigned is not the partition's next one. This is a defect in the program.
    case offsetMismatch(expected: Int64, found: Int64)
}
