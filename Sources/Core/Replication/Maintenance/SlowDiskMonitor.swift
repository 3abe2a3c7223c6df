import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Transfers leadership if this node's disk is much slower than those of a majority.
///
/// Followers can commit entries without the leader's disk, so the limit for uncommitted bytes does not bound the
/// leader's backlog. A follower's backlog is bounded by `RaftSettings.maximumInflightBytes`.
final class SlowDiskMonitor {
    /// Time for which a leader's disk may be slow before leadership is transferred. A quarter of this time applies if
    /// the backlog of unflushed bytes already blocks clients.
    private static let slowDiskMilliseconds = 2_000
    private static let transferBackoff = Duration.seconds(10)

    private var latency = DiskLatencyTracker()
    /// Earliest tick for the next leadership transfer.
    private var nextTransferTick = 0

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let appender: LogAppender
    private let transfer: LeadershipTransfer
    private let diskSpace: DiskSpaceMonitor

    init(
        context: ReplicaContext, storage: Storage, consensus: Consensus, appender: LogAppender,
        transfer: LeadershipTransfer, diskSpace: DiskSpaceMonitor
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.appender = appender
        self.transfer = transfer
        self.diskSpace = diskSpace
    }

    func onRoleChange() { latency = DiskLatencyTracker() }

    func tick() {
        guard consensus.isLeader else { return evictUnapplied() }
        let majority = consensus.raft.flushedIndex(copies: Quorum.size(voters: consensus.raft.membership.voters.count))
        latency.tick(
            milliseconds: context.settings.tickMilliseconds, last: storage.log.lastIndex,
            own: consensus.raft.flushedIndex, majority: majority)
        let isBacklogFull = appender.unflushedBytes > context.settings.maximumUnflushedBytes
        guard latency.slowMilliseconds >= Self.slowDiskMilliseconds / (isBacklogFull ? 4 : 1),
            context.ticks >= nextTransferTick, consensus.raft.transferTarget == nil,
            let successor = voter(having: majority)
        else { return }
        nextTransferTick = context.tick(in: Self.transferBackoff)
        context.report(.transferringForSlowDisk(to: successor, unflushedBytes: appender.unflushedBytes))
        transfer.begin(to: successor)
    }

    /// A successor that has free disk space, and has flushed entry `index`; nil if there is none.
    private func voter(having index: UInt64) -> NodeID? {
        let successor = consensus.raft.successor { voter in
            !diskSpace.isLow(NodeID(voter)) && consensus.raft.progress(of: voter)?.matched ?? 0 >= index
        }
        return successor.map { NodeID($0) }
    }

    /// Drops flushed entries from memory on a follower that cannot apply them now, for example during a repair.
    private func evictUnapplied() {
        let flushed = min(consensus.raft.flushedIndex, storage.log.flushedIndex)
        storage.cache.evict(
            through: max(flushed, 1) - 1, downTo: context.settings.cacheBytes + context.settings.maximumUnflushedBytes)
    }
}
