import HoldfastBroker
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Refuses records before a disk is full, because a full disk would stop the node. Commands are still accepted: they
/// are small, and may free space. Acknowledged records are never deleted to make room.
extension Replica {
    private static let handOverPauseMilliseconds = 2_000
    private static let snapshotPauseMilliseconds = 5_000

    /// The last reading of this node's free space; nil before the first one.
    package var diskSpace: SpaceReport? { room.own }
    /// Whether this leader refuses records, because its own disk is low or too few voters have room.
    package var isIntakeStopped: Bool { room.isIntakeStopped }
    package func isLowOnSpace(_ member: NodeID) -> Bool { room.isLow(member) }

    func tickRoom() {
        if settings.spaceMilliseconds > 0, isDue(every: settings.spaceMilliseconds, atOnce: true) { readSpace() }
        if isDue(every: settings.clockMilliseconds, atOnce: true) { perform(room.reports(to: otherMembers)) }
        if ticks >= room.nextHandOver, let successor = room.successor(raft) {
            room.nextHandOver = tick(in: Self.handOverPauseMilliseconds)
            onEvent?(.handingOverForSpace(to: successor))
            transferLeadership(to: successor)
        }
        judgeIntake()
    }

    func judgeIntake() { if let event = room.judgeIntake(raft) { onEvent?(event) } }

    /// Size of the log's files at the last reading, in bytes; 0 unless `maximumLogBytes` is set.
    package var logBytes: UInt64 { room.logBytes }

    private func readSpace() {
        guard room.beginReading() else { return }
        let limit = settings.maximumLogBytes
        let reading = { @Sendable (disk: any Disk) throws(DiskFailure) -> (space: DiskSpace, logBytes: UInt64) in
            let space = try disk.space()
            guard limit > 0 else { return (space, 0) }
            let used = try disk.list(Node.groupDirectory).reduce(0) { $0 + $1.size }
            return (DiskSpace(free: min(space.free, limit - min(limit, used)), total: min(space.total, limit)), used)
        }
        lookUp(reading) { replica, result in
            switch result {
            case .success(let found):
                replica.room.logBytes = found.logBytes
                replica.spaceRead(found.space)
            case .failure(let failure):
                if let event = replica.room.onReadFailed(failure) { replica.onEvent?(event) }
            }
        }
    }

    private func spaceRead(_ space: DiskSpace) {
        if let event = room.onRead(space) {
            onEvent?(event)
            perform(room.reports(to: otherMembers))
        }
        if room.isLow(node) { makeRoom() }
    }

    /// Keeps `maximumLogBytes` between two readings, in which fast producers fill several segments. An entry counts
    /// twice, because it may leave as much unused at the end of the segment before it.
    func checkBound(afterAppending bytes: Int) {
        guard settings.maximumLogBytes > 0, let event = room.take(2 * UInt64(bytes)) else { return }
        onEvent?(event)
        judgeIntake()
    }

    /// Deletes the oldest segments if no partition needs them. If the newest snapshot does not cover the first segment
    /// yet, takes a new snapshot: while records are refused, there are too few new entries for a regular snapshot.
    private func makeRoom() {
        guard let end = log.sealedEnd(of: log.firstIndex) else { return }
        deleteObsoleteSegments()
        guard ticks >= room.nextSnapshot, canTakeSnapshot, end == log.sealedEnd(of: log.firstIndex),
            end > log.newestSnapshot?.index ?? 0, end <= appliedIndex, end < broker.lowestLiveIndex ?? UInt64.max
        else { return }
        room.nextSnapshot = tick(in: Self.snapshotPauseMilliseconds)
        takeSnapshot()
    }
}
