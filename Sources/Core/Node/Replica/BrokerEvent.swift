import HoldfastBroker
import HoldfastBytes

/// Events of the broker's background work that the server logs for the operator, besides each `ReplicaEvent`.
package enum BrokerEvent {
    /// This leader has compacted a partition up to this offset.
    case cleaned(PartitionKey, through: Int64)
    /// This leader has moved this many bytes of batches to the end of the log, so that old segments can be deleted.
    case rewritten(bytes: Int)
    /// Batches of these partitions were not moved or compacted, because they were deleted or replaced meanwhile.
    case replacementRefused([PartitionKey])
    /// This leader is aborting `count` transactions because of their timeouts. `first` is the id of one of them.
    case transactionsTimedOut(first: ByteString, count: Int)
    case backup(BackupEvent)
}

/// Counters since the process started, besides the `ReplicaMetrics`.
package struct BrokerMetrics: Sendable {
    /// Bytes of batches that were read from the log's files, and compared with their checksums.
    package var verifiedBytes: UInt64 = 0
    /// Number of entries that were read whole, because batches in them did not match their checksums.
    package var rereadEntries: UInt64 = 0
    /// Bytes of batches that were moved to the end of the log, either unchanged or compacted.
    package var rewrittenBytes: UInt64 = 0
    /// Bytes that this node, as the leader, has not written, because queues share new batches.
    package var sharedBytes: UInt64 = 0
    package var indexesWritten: UInt64 = 0
    package var indexLookUps: UInt64 = 0
    package var outcomeQueries: UInt64 = 0
    /// Transactions that this node, as the leader, has aborted because they took too long.
    package var timedOutTransactions: UInt64 = 0
    /// Idle transactional ids that this node, as the leader, has expired early because of their owner's limit.
    package var evictedTransactionalIDs: UInt64 = 0
}
