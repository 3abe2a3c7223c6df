import HoldfastBroker
import HoldfastLogStore

/// Detects when nothing was written to the log for a second.
struct Idleness {
    private static let milliseconds = 1_000

    private var ticks = 0
    private var lastIndex: UInt64 = 0

    /// Called in each tick. Returns true once in each idle period.
    mutating func tick(isWriting: Bool, lastIndex index: UInt64, milliseconds: Int) -> Bool {
        if isWriting || index != lastIndex {
            ticks = 0
            lastIndex = index
            return false
        }
        ticks += 1
        return ticks == Self.milliseconds / milliseconds
    }
}

extension Replica {
    private static let retryMilliseconds = 10_000
    private static let releaseMilliseconds = 200
    private static let spoolSnapshotMilliseconds = 60_000

    func tickUpkeep() {
        if isDue(every: Self.retryMilliseconds) {
            // Most background jobs fail because the disk is full. It may have room by now.
            log.retryMaintenance()
            rows.forgetFailures()
            backups.expire(at: ticks)
        }
        if isDue(every: settings.rewriteCheckMilliseconds) { deleteFirstSegment() }
        // A spool has no peer to repair its entries. After a snapshot, it no longer needs the delivered ones.
        if settings.isSpool, isDue(every: Self.spoolSnapshotMilliseconds), log.newestSnapshot?.index != appliedIndex {
            snapshots.hasten()
            takeSnapshotIfDue()
        }
        if isDue(every: Self.releaseMilliseconds) { releaseSlots() }
        let isIdle = idleness.tick(
            isWriting: !diskWork.isIdle, lastIndex: log.lastIndex, milliseconds: settings.tickMilliseconds)
        if isIdle { saveFlushedMark() }
    }

    /// Deletes the first segment if no partition needs records from it. A snapshot must cover it first. If none does,
    /// one is taken now: on an idle node, the next regular one would never become due.
    private func deleteFirstSegment() {
        guard let end = log.sealedSegments(through: appliedIndex).first?.last,
            broker.lowestLiveIndex.map({ $0 > end }) ?? true
        else { return }
        if let snapshot = log.newestSnapshot, snapshot.index >= end { return deleteObsoleteSegments() }
        snapshots.hasten()
        takeSnapshotIfDue()
    }

    /// Writes to disk that the last entries of the log are durable. Without this, the next start could mistake damage
    /// in them for a write that a crash interrupted, and cut off committed entries.
    package func saveFlushedMark() {
        guard fault == nil else { return }
        let operations = log.saveFlushedMark()
        if !operations.isEmpty { submit(operations) }
    }
}
