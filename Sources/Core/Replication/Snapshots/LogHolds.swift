import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Followers and backups that still have to copy old entries. Each *holds* the segments from its next entry on, so
/// that they stay although nothing in them is live.
///
/// A hold ends when these segments exceed `maximumHeldBytes` plus the size of a snapshot. The follower or backup then
/// continues from a newer state, and has less to copy. The allowance for the snapshot lets a follower fetch one while
/// clients write. The continuous backup has a hold without this limit, as long as the disk has room.
package final class LogHolds {
    /// Last entry of the segments that this node, as a leader, has chosen to empty. An unreachable follower cannot hold
    /// them.
    package var emptiedThrough: UInt64 = 0
    /// Returns the first entry that each running backup still needs.
    package var backupStarts: () -> [UInt64] = { [] }
    /// Returns the last entry that the continuous backup has uploaded; nil without one.
    package var bucketMark: () -> UInt64? = { nil }
    /// Returns whether some user's disk quota is nearly used up.
    package var isQuotaUsedUp: () -> Bool = { false }

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let diskSpace: DiskSpaceMonitor

    init(context: ReplicaContext, storage: Storage, consensus: Consensus, diskSpace: DiskSpaceMonitor) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.diskSpace = diskSpace
    }

    /// Range of each hold: the log cannot be deleted through an entry in it. `segments` are the sealed segments.
    ///
    /// A follower that lacks entries up to `damaged` holds nothing, because it cannot get them from this node.
    ///
    /// With `forMoves`, the caller wants to know which segments are not worth emptying (moving their live records to
    /// the end of the log), because a hold would keep them anyway. Once a disk quota is nearly used up, the continuous
    /// backup's hold is left out: its segments stay on disk, but count as free space for the quotas when emptied.
    package func ranges(
        in segments: [(last: UInt64, bytes: UInt64)], withUnreachable: Bool, damaged: UInt64 = 0, forMoves: Bool = false
    ) -> [Range<UInt64>] {
        let isShort = diskSpace.isLow(context.node) || diskSpace.areWritesBlocked
        var starts = isShort ? [] : backupStarts().filter { $0 >= storage.log.firstIndex }
        if consensus.isLeader {
            // An unreachable follower may not return before the disk is low.
            let withUnreachable = withUnreachable && segments.reduce(0) { $0 + $1.bytes } / 3 <= diskSpace.headroom
            starts += consensus.otherMembers.compactMap {
                firstHeld(by: $0.rawValue, isShort: isShort, withUnreachable: withUnreachable, damaged: damaged)
            }
        }
        let limit = context.settings.maximumHeldBytes + (storage.log.newestSnapshot?.fileSize ?? 0)
        var holds = starts.map { (start: $0, limit: limit) }
        let ignoresBucket = isShort || forMoves && isQuotaUsedUp()
        if !ignoresBucket, let hold = holdForBucket(damaged: damaged) { holds.append(hold) }
        return holds.map { start, limit in
            var bytes: UInt64 = 0
            for segment in segments where segment.last >= start {
                bytes += segment.bytes
                if bytes > limit { return start..<segment.last }
            }
            return start..<UInt64.max
        }
    }

    /// The continuous backup's hold on the entries that it has not uploaded yet; nil without such a backup. Followers
    /// keep these entries, too, because any of them may become leader.
    ///
    /// The hold ends well before it could block producers. Its limit is nine times the free space, so a tenth of the
    /// space that it could use stays free: live records may have to be moved before anything can be deleted. When space
    /// is tight, the limit is two segments, so that an upload that keeps up misses no entries even on a small disk.
    private func holdForBucket(damaged: UInt64) -> (start: UInt64, limit: UInt64)? {
        guard let mark = bucketMark() else { return nil }
        let segment = context.settings.log.segmentBytes
        let free = diskSpace.lastReading?.space.free ?? .max
        let isTight = free < max(2 * diskSpace.watermark, 4 * segment)
        return (max(mark + 1, storage.log.firstIndex, damaged + 1), isTight ? 2 * segment : 9 * min(free, 1 << 60))
    }

    /// Records the obsolete segments that stay because of a hold.
    func onHeld(_ segments: [(last: UInt64, bytes: UInt64)]) {
        context.metrics.heldBytes = segments.reduce(0) { $0 + $1.bytes }
        let mark = bucketMark()
        diskSpace.bytesForBucket = segments.reduce(0) { $0 + ($1.last > mark ?? .max ? $1.bytes : 0) }
    }

    /// First entry that a follower holds; nil if it holds none. While space is short, a follower that is behind holds
    /// none: it must not stop producers. The same holds if its own disk is low, which only a snapshot may free.
    private func firstHeld(by member: MemberID, isShort: Bool, withUnreachable: Bool, damaged: UInt64) -> UInt64? {
        guard let matched = consensus.raft.progress(of: member)?.matched, matched >= damaged,
            !(isShort || diskSpace.isLow(NodeID(member))) || consensus.raft.hasCaughtUp(member)
        else { return nil }
        let first = storage.log.firstIndex
        if consensus.raft.answers(member) || consensus.raft.awaitsFirstReply(of: member) {
            return max(matched + 1, first)
        }
        let isNear = consensus.raft.lastPosition.index - matched <= context.settings.maximumFollowerLagEntries
        return withUnreachable && isNear && matched + 1 >= first && matched >= emptiedThrough ? matched + 1 : nil
    }
}
