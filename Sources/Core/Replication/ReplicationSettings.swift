import HoldfastBytes
import HoldfastLogStore
import HoldfastRaft

/// Settings of a `RaftReplica`. Sizes are in bytes.
package struct ReplicationSettings: Sendable {
    package var advertisement = Advertisement()
    /// Nodes that the setting `peers` names. They may have become members after a copy of this node's data was made.
    package var peers: [MemberID] = []
    /// Maximum time for which a node waits for the first reports of the other voters, before it votes.
    package var startupWait = Duration.zero
    /// Cluster levels that this node supports. Only tests of upgrades set another range.
    package var levels = ClusterLevel.supported
    package var raft = RaftSettings()
    package var log = LogStoreSettings()
    package var tickMilliseconds = 10
    /// Memory for the newest entries, from which consumers at the end of the log and followers are served.
    package var cacheBytes = 64 << 20
    /// Number of unflushed bytes on the leader above which the gateways stop reading from producers.
    package var maximumUnflushedBytes = 96 << 20
    /// Payload bytes applied between two snapshots. After a large snapshot, the interval is longer: see
    /// `SnapshotSchedule`.
    package var snapshotIntervalBytes = 256 << 20
    /// Number of applied entries that also triggers a snapshot, if it is reached before `snapshotIntervalBytes`.
    package var snapshotIntervalEntries = 200_000
    package var snapshotChunkBytes = 1 << 20
    /// Maximum lag of an unreachable follower, in entries, for which the leader keeps old segments. A follower with a
    /// larger lag may need a snapshot.
    package var maximumFollowerLagEntries: UInt64 = 1_000_000
    /// Maximum size of the old segments that stay only for a follower or a backup. See `LogHolds`.
    package var maximumHeldBytes: UInt64 = 512 << 20
    /// Maximum size of one read from the log's files, to send or apply entries that memory no longer holds.
    package var coldReadBytes = 4 << 20
    /// Number of bytes that the scrubber checks every `scrubInterval`.
    package var scrubBytes = 4 << 20
    package var scrubInterval = Duration.seconds(1)
    /// Interval at which replicas compare the chain checksums of their logs.
    package var chainInterval = Duration.seconds(5)
    /// Interval at which members compare their states, if those are small. All nodes need the same value. See
    /// `StateComparison`.
    package var comparisonInterval = Duration.seconds(2)
    /// Interval at which a running node begins a new boot epoch (see `BootEpochs`). Peers can detect a restored copy of
    /// the node's data if the copy is older than this interval.
    package var bootEpochRenewalInterval = Duration.seconds(10)
    /// Interval at which nodes ask the voters for their time, and report their free space.
    package var clockInterval = Duration.seconds(1)
    /// Interval at which a node reads the free space of its disk; zero for never.
    package var spaceInterval = Duration.milliseconds(250)
    /// Low watermark of free disk space: below it, records are refused. With 0, a full disk stops the node instead.
    package var minimumFreeBytes: UInt64 = 0
    /// Whether a large snapshot raises the watermark above `minimumFreeBytes`. See `DiskSpaceMonitor.watermark`.
    package var watermarkFollowsSnapshots = false
    /// Maximum size of the log's files: the node treats its disk as if it had this size. 0 means no limit.
    package var maximumLogBytes: UInt64 = 0
    /// Maximum size of one reply with copies of damaged entries.
    package var maximumRepairBytes = 32 << 20
    /// Interval at which the leader scans for old segments with few live batches, and for partitions to compact.
    package var rewriteCheckInterval = Duration.seconds(15)
    /// Work budget for one turn of the event loop, in steps of about 0.1 microseconds. Each kind of queue work gets
    /// this budget, and so does applying entries on a node that does not lead.
    package var stepsPerTurn = 100_000
    /// Budget for applying entries on the leader in one turn of the event loop, in the same steps.
    package var leaderApplySteps = 500_000
    /// Whether this node can never have peers. It then waits for none, and treats lost committed entries as damage.
    package var isStandalone = false
    /// Interval at which a changed state gets a snapshot, however few entries were applied; nil for never.
    package var periodicSnapshotInterval: Duration?
    /// Whether the node searches harder for space to reclaim as its disk fills. See `DiskSpaceMonitor.headroom`.
    package var reclaimsSpaceEarly = true

    package init() {}

    /// Number of whole ticks in `time`.
    package func ticks(in time: Duration) -> Int { Int(time.wholeMilliseconds) / tickMilliseconds }

    /// `raft`, with the values that follow from the other settings.
    var completeRaft: RaftSettings {
        var complete = raft
        complete.peers = peers
        complete.silenceTicks = ticks(in: .seconds(3))
        complete.startupTicks = ticks(in: startupWait)
        // New members need up to five seconds to connect.
        complete.peerWaitTicks = isStandalone ? 0 : ticks(in: .seconds(7))
        return complete
    }
}
