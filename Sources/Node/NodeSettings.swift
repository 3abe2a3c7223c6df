import HoldfastBroker
import HoldfastLogStore
import HoldfastRaft

/// Settings of one node. Sizes are in bytes, times in the unit of their names.
package struct NodeSettings: Sendable {
    package var advertisement = Advertisement()
    /// Cluster levels that this node supports. With fewer than all, it behaves like an older build.
    package var levels = ClusterLevel.supported
    package var raft = RaftSettings()
    package var log = LogStoreSettings()
    package var tasks = LeaderTaskSettings()
    package var tickMilliseconds = 10
    /// Target size of a log entry. Records begin a new entry if the current one would become larger.
    package var maximumEntryBytes = 1 << 20
    /// Maximum size of a command, and of a produce request's batches for one partition. Each must fit into one message.
    package var maximumProposalBytes = 32 << 20
    /// Memory for the newest entries, from which consumers at the end of the log and followers are served.
    package var cacheBytes = 64 << 20
    /// Number of accepted but uncommitted bytes above which the gateways stop reading from producers.
    package var maximumUncommittedBytes = 64 << 20
    /// Number of bytes that wait for a leader's disk above which the gateways stop reading from producers.
    package var maximumUnflushedBytes = 96 << 20
    /// Payload bytes and entries applied between two snapshots; whichever limit is reached first counts.
    /// After a large snapshot, the interval is longer: see `SnapshotSchedule`.
    package var snapshotIntervalBytes = 256 << 20
    package var snapshotIntervalEntries = 200_000
    /// Maximum lag, in entries, of a follower for which segments are kept. Other followers get a snapshot instead.
    package var maximumFollowerLagEntries: UInt64 = 1_000_000
    /// Maximum size of one read from the log's files, to send or apply entries that memory no longer holds.
    package var coldReadBytes = 4 << 20
    /// Memory for the cache of offset index files, which map offsets to the locations of batches.
    package var offsetIndexCacheBytes = 16 << 20
    /// Maximum number of index checkpoints per partition; at least 4. Above it, some are merged.
    package var maximumIndexCheckpoints = 512
    /// Number of bytes that the scrubber checks every `scrubMilliseconds`.
    package var scrubBytes = 4 << 20
    package var scrubMilliseconds = 1_000
    /// Interval at which replicas compare the chain checksums of their logs.
    package var chainMilliseconds = 5_000
    /// Interval at which a running node takes a new boot epoch. Peers detect any copy of its data that is older than
    /// this.
    package var bootEpochRenewalMilliseconds = 10_000
    /// Interval at which followers send their time to the leader, and nodes report their free space.
    package var clockMilliseconds = 1_000
    /// Interval at which a node reads the free space of its disk; 0 for never.
    package var spaceMilliseconds = 250
    /// Low watermark of free disk space: below it, records are refused. With 0, a full disk stops the node instead.
    package var minimumFreeBytes: UInt64 = 0
    /// Maximum size of the log's files: the node treats its disk as if it had this size. 0 means no limit.
    package var maximumLogBytes: UInt64 = 0
    /// Whether this node is the store of a spool. It then never has peers. It fsyncs every record and keeps it until a
    /// command deletes it, whatever its topic's settings say about flushing, retention and compaction.
    package var isSpool = false
    /// Maximum size of one answer with copies of damaged entries.
    package var maximumRepairBytes = 32 << 20
    /// Interval at which the leader scans for old segments with few live batches, and for partitions to compact.
    package var rewriteCheckMilliseconds = 15_000
    /// Maximum percentage of live bytes at which the oldest segments are rewritten, so that they can be deleted.
    package var rewriteLivePercent = 25
    /// Approximate size of each log entry with moved or compacted batches.
    package var rewriteStepBytes = 1 << 20
    package var rewriteBytesPerSecond = 16 << 20
    /// Memory for the record keys of a partition that is compacted. If they need more, several passes are made.
    package var cleaningKeyBytes = 64 << 20
    /// Maximum body size of a message that a queue client publishes. Half of `maximumQueueEntryBytes` is a limit, too.
    package var maximumQueueMessageBytes = 16 << 20
    /// Maximum size of all copies of one published message, and of one transaction of a queue client.
    package var maximumQueueEntryBytes = 32 << 20
    /// Maximum number of queues that get a copy of one message. A transaction may publish to half as many.
    package var maximumQueuesPerMessage = 10_000
    /// Budget of one turn of the event loop for each kind of work on queues, and for applying entries on a node that
    /// takes no requests. A step is about a tenth of a microsecond.
    package var stepsPerTurn = 100_000
    /// Maximum cost of routing one message, in steps.
    package var maximumRoutingSteps = 250_000
    /// Memory for the declarations of all queues in the log. One user gets at most half of it (`SharedUsage`).
    package var queueStateBytes = 512 << 20
    /// Memory for all exchanges and bindings in the log, and as much again for the bindings of exclusive queues. One
    /// user gets at most half of it.
    package var routingStateBytes = 256 << 20
    /// Memory for consumer groups and their committed offsets (`Broker.memoryLimitError`).
    package var groupStateBytes = 256 << 20
    /// Memory for all exclusive queues and their messages. One user gets at most half of it, one connection a quarter.
    package var exclusiveQueueBytes = 512 << 20
    /// Memory for messages that were read from the log for the consumers of all queues.
    package var queueReadAheadBytes = 256 << 20
    package var snapshotChunkBytes = 1 << 20

    package init() {}
}
