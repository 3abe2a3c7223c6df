import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Ends the leadership of a node whose disk hangs, and measures for how long writes have waited for a commit.
///
/// The leader first appends a no-op as a probe of the other disks. If they are slow too, it stays: an election needs
/// several syncs within a timeout, so the cluster might get no new leader.
final class StallMonitor {
    /// The other disks must store the probe this many times faster than the stall has lasted.
    private static let speedFactor = 4
    private static let maximumDoublings = 3
    private static let backoffTime = Duration.minutes(5)

    private var probe: (index: UInt64, deadline: Int)?
    /// Each resignation doubles the stall that this node tolerates, until the tick `end`. Slow reads on all nodes would
    /// otherwise move leadership at every read.
    private var backoff = (doublings: 0, end: 0)
    /// Applied index at the last tick in which it has risen, or in which nothing has waited.
    private var progress = (index: UInt64(0), tick: 0)

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let transfer: LeadershipTransfer

    init(context: ReplicaContext, storage: Storage, consensus: Consensus, transfer: LeadershipTransfer) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.transfer = transfer
    }

    /// Time for which writes have waited while no entry was applied. A failover does not reset it.
    var commitWait: Duration { context.time(ofTicks: context.ticks - progress.tick) }

    private var otherVoters: [MemberID] { consensus.raft.membership.voters.filter { $0 != context.node.rawValue } }

    func tick(leader: RaftLeader?, isCongested: Bool, applied: UInt64) {
        let isWaiting = applied < storage.log.lastIndex || consensus.isLeader && (leader == nil || isCongested)
        if !isWaiting || applied != progress.index { progress = (applied, context.ticks) }
        if context.ticks >= backoff.end { backoff.doublings = 0 }
        guard consensus.isLeader, storage.isStalled, !otherVoters.isEmpty, consensus.raft.transferTarget == nil,
            storage.stalledTicks > context.settings.raft.maximumLagTicks << backoff.doublings
        else {
            probe = nil
            return
        }
        if let probe, context.ticks <= probe.deadline { return resignIfReplaceable(probe: probe.index) }
        // A leader that is not ready uses the first entry of its term.
        leader?.appendNoop()
        probe = (storage.log.lastIndex, context.ticks + storage.stalledTicks / Self.speedFactor)
    }

    private func resignIfReplaceable(probe index: UInt64) {
        let working = otherVoters.filter { voter in
            guard consensus.raft.answers(voter), let progress = consensus.raft.progress(of: voter) else { return false }
            // A voter may lack the probe because this node cannot read the entries or the snapshot before it.
            let awaitsEntries = progress.inflight.appends == 0 && progress.next <= index
            return progress.matched >= index || progress.state == .snapshot || awaitsEntries && storage.areReadsStalled
        }
        let successor = working.first {
            consensus.raft.hasCaughtUp($0) && consensus.raft.progress(of: $0)?.matched ?? 0 >= index
        }
        if working.count >= Quorum.size(voters: consensus.raft.membership.voters.count) {
            transfer.stepDown()
        } else {
            // The successor needs this node's vote, which must be written.
            guard !storage.areWritesStalled, let successor, transfer.begin(to: NodeID(successor)) == .started
            else { return }
        }
        backoff = (min(backoff.doublings + 1, Self.maximumDoublings), context.tick(in: Self.backoffTime))
        context.report(.resignedForStalledDisk)
    }
}
