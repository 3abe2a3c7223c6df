import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Detects when nothing was written to the log for a second.
struct IdleDetector {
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

/// Periodic maintenance of the log's files: prepares spare files, writes index files, deletes old segments, and saves
/// the flushed index.
final class LogMaintenance {
    /// Interval at which background jobs that have failed are tried again.
    static let retryInterval = Duration.seconds(10)
    private static let releaseInterval = Duration.milliseconds(200)

    /// Called after each background job, because the job may have prepared the spare file that a log reset waits for.
    var onJobEnded: () -> Void = {}
    private var idleDetector = IdleDetector()
    private var isDeleting = false
    private var lastRound = 0

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let machine: any StateMachine
    private let locator: EntryLocator
    private let snapshots: Snapshotter

    init(
        context: ReplicaContext, storage: Storage, consensus: Consensus, machine: any StateMachine,
        locator: EntryLocator, snapshots: Snapshotter
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.machine = machine
        self.locator = locator
        self.snapshots = snapshots
    }

    /// Starts the background jobs that prepare a spare file for the next segment, and write the indexes of sealed
    /// segments.
    func startJobs(mayPrepareSpare: Bool) {
        while let job = storage.log.takeMaintenanceJob(mayPrepareSpare: mayPrepareSpare) {
            storage.run(job.work, as: .logFiles) { [unowned self] result in
                for index in job.suspects { locator.suspect(index) }
                let cleanup = storage.log.onMaintenanceDone(job, failure: result.failure)
                if !cleanup.isEmpty { storage.submit(cleanup) }
                onJobEnded()
            }
        }
    }

    /// `round` is `DiskSpaceMonitor.round`.
    func tick(round: Int, mayReleasePositions: Bool) {
        if round != lastRound || context.isDue(every: context.settings.rewriteCheckInterval) {
            lastRound = round
            snapshots.reclaimSegments()
        }
        if context.isDue(every: Self.retryInterval), !isDeleting { retryDeletions() }
        if let interval = context.settings.periodicSnapshotInterval, context.isDue(every: interval),
            storage.log.newestSnapshot?.index != machine.appliedIndex
        {
            snapshots.requestSnapshot()
        }
        if mayReleasePositions, context.isDue(every: Self.releaseInterval),
            let snapshot = storage.log.newestSnapshot
        {
            storage.log.releasePositions(before: min(snapshot.index, consensus.raft.commitIndex, machine.appliedIndex))
        }
        let isIdle = idleDetector.tick(
            isWriting: !storage.isIdle, lastIndex: storage.log.lastIndex,
            milliseconds: context.settings.tickMilliseconds)
        if isIdle { saveFlushedMark() }
    }

    /// Retries deletions as a job, so that those that keep failing or never end raise an alarm.
    private func retryDeletions() {
        isDeleting = true
        let job = { @Sendable (disk: any Disk) throws(DiskError) in
            try disk.removeDiscarded(in: DataDirectory.groupDirectory)
        }
        storage.run(job, as: .deletion) { [unowned self] _ in isDeleting = false }
    }

    /// Writes to disk that the last entries of the log are durable. Without this, the next start could mistake damage
    /// in them for a write that a crash interrupted, and cut off committed entries.
    func saveFlushedMark() {
        guard context.fault == nil else { return }
        let operations = storage.log.saveFlushedMark()
        if !operations.isEmpty { storage.submit(operations) }
    }
}
