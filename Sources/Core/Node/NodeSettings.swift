import HoldfastBroker
import HoldfastBytes
import HoldfastReplication

/// Settings of one node. Sizes are in bytes.
@dynamicMemberLookup
package struct NodeSettings: Sendable {
    package var replication = ReplicationSettings()
    package var tasks = LeaderTaskSettings()
    package var backup = BackupSettings()
    package var tiering = TieringSettings()
    /// Target size of a log entry. Records begin a new entry if the current one would become larger.
    package var maximumEntryBytes = 1 << 20
    /// Maximum size of a command, and of a produce request's batches for one partition. Neither can be split across
    /// Raft messages.
    package var maximumProposalBytes = 32 << 20
    /// Number of accepted but uncommitted bytes above which the gateways stop reading from producers.
    package var maximumUncommittedBytes = 64 << 20
    /// Virtual hosts that a leader with this configuration creates, each only once. Nil lets clients use any name.
    package var virtualHosts: Set<ByteString>?
    /// Time for which a consumer may hold a message before the web UI warns of it.
    package var hungConsumerTime = Duration.minutes(2)
    /// Target for the commit latency of an entry while bulk producers are writing. See `CommitWindow`.
    package var commitTarget = Duration.milliseconds(5)
    /// Minimum size of the `CommitWindow`. A client with up to a sixteenth of it uncommitted never waits for its turn.
    package var minimumWindowBytes = 256 << 10
    /// Memory for the cache of offset index files, which map offsets to the locations of batches.
    package var offsetIndexCacheBytes = 16 << 20
    package var remoteReading = RemoteReadSettings()
    /// Maximum number of checkpoints in a partition's offset index; at least 4. Checkpoints beyond this limit are
    /// merged.
    package var maximumIndexCheckpoints = 512
    /// Maximum percentage of live bytes at which the oldest segments are rewritten while the disk has ample space.
    package var rewriteLivePercent = 25
    /// Approximate size of each log entry with moved or compacted batches.
    package var rewriteStepBytes = 1 << 20
    /// Read rate of moves and compactions in an idle cluster with ample space. See `RewriteRate`.
    package var rewriteBytesPerSecond = 16 << 20
    /// Memory for the key map of a compaction. A partition whose keys need more memory is compacted in several passes.
    package var cleaningKeyBytes = 64 << 20
    /// Maximum body size of a message that a queue client publishes. The effective limit is at most half of
    /// `maximumQueueEntryBytes`.
    package var maximumQueueMessageBytes = 16 << 20
    /// Maximum size of one log entry for queues. It bounds all routed copies of a published message together, and a
    /// queue client's whole transaction.
    package var maximumQueueEntryBytes = 32 << 20
    /// Maximum number of queues that get a copy of one message. A transaction may publish to half as many.
    package var maximumQueuesPerMessage = 10_000
    /// Maximum cost of routing one message, in steps of about 0.1 microseconds.
    package var maximumRoutingSteps = 250_000
    /// Limits of the tables that clients can fill. The node's `QuotaTable` begins with them.
    package var limits = ResourceLimits()
    /// Memory for the deduplication windows of all topics and queues. The leader's value holds on all nodes.
    package var dedupBytes: Int {
        get { limits[.deduplication] }
        set { limits[.deduplication] = newValue }
    }
    /// Memory for messages that were read from the log for the consumers of all queues.
    package var queueReadAheadBytes = 256 << 20

    /// Whether a topic's `holdfast.flush=async` takes effect. If not, every record is synced before its ack.
    package var allowsAsyncFlush = true
    /// Whether retention and compaction run. If not, a record stays until a command deletes it.
    package var appliesCleanupPolicies = true
    /// Whether the deduplication settings of topics and queues take effect.
    package var deduplicates = true
    /// Whether `DiskQuotas` limits the disk space of each user.
    package var enforcesDiskQuotas = true
    /// Whether batches get the time of their admission in place of the leader epoch. See `RecordBatch.epoch`.
    package var stampsStoreTime = false
    /// Whether virtual hosts and policies are in the log. If not, only `virtualHosts` exist, and there are no policies.
    package var storesVirtualHosts = true
    /// Whether stalled queues, and drops from a forwarder's queues, are reported to the operator.
    package var reportsQueueNotices = true
    /// Whether rejected and unroutable messages are kept while there is room (`SpareMessages`).
    package var keepsSpareMessages = true

    package init() {}

    /// Shorthand for the properties of `replication`. Key paths are slow, so avoid it in code that runs for each
    /// message.
    package subscript<Value>(dynamicMember path: WritableKeyPath<ReplicationSettings, Value>) -> Value {
        get { replication[keyPath: path] }
        set { replication[keyPath: path] = newValue }
    }

}
