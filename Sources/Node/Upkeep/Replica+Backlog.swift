import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Entries that wait for this node's disk.
struct WriteBacklog {
    /// Approximate memory for an entry and its disk operations, without the payload, in bytes.
    private static let entryOverhead = 512

    var bytes = 0
    var pace = DiskPace()
    /// Tick from which leadership may be handed over again because of a slow disk.
    var nextHandOver = 0

    static func bytes(of entries: [LogEntry]) -> Int { entries.reduce(0) { $0 + $1.payloadLength + entryOverhead } }
}

/// Followers can commit entries without the leader's disk, so the limit for uncommitted bytes does not bound the
/// leader's backlog. A follower's backlog is bounded by `RaftSettings.maximumInflightBytes`.
extension Replica {
    /// Time for which a leader's disk may be slow. A quarter of it is enough if clients already wait for the disk.
    private static let slowDiskMilliseconds = 2_000
    private static let slowDiskPauseMilliseconds = 10_000

    /// Memory for the entries that wait for this node's disk, in bytes.
    package var unflushedBytes: Int { backlog.bytes }

    var isBacklogFull: Bool { backlog.bytes > settings.maximumUnflushedBytes && isLeader }

    func tickBacklog() {
        guard isLeader else { return evictUnapplied() }
        let majority = raft.flushedIndex(copies: Quorum.size(voters: raft.membership.voters.count))
        backlog.pace.tick(
            milliseconds: settings.tickMilliseconds, last: log.lastIndex, own: raft.flushedIndex, majority: majority)
        guard backlog.pace.slowMilliseconds >= Self.slowDiskMilliseconds / (isBacklogFull ? 4 : 1),
            ticks >= backlog.nextHandOver, raft.transferTarget == nil, let successor = voter(having: majority)
        else { return }
        backlog.nextHandOver = tick(in: Self.slowDiskPauseMilliseconds)
        onEvent?(.handingOverForSlowDisk(to: successor, unflushedBytes: backlog.bytes))
        transferLeadership(to: successor)
    }

    /// Another voter that answers, has room on its disk, and has flushed entry `index`; nil if there is none.
    private func voter(having index: UInt64) -> NodeID? {
        raft.membership.voters.map { NodeID($0) }.first { voter in
            voter != node && raft.isInTouch(voter.rawValue) && !room.isLow(voter)
                && raft.progress(of: voter.rawValue)?.matched ?? 0 >= index
        }
    }

    /// Drops flushed entries from memory on a follower that cannot apply them now, for example during a repair.
    private func evictUnapplied() {
        let flushed = min(raft.flushedIndex, log.flushedIndex)
        cache.evict(through: max(flushed, 1) - 1, downTo: settings.cacheBytes + settings.maximumUnflushedBytes)
    }
}
