import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Finds entries in the log's files for all readers, and passes the unreadable ones on for repair.
///
/// An entry's *position* is its place in a segment file. The newest positions are in memory; older positions are read
/// from index files.
package final class EntryLocator {
    /// Callback that waits for entry positions to be loaded. `isFound` is false if the positions cannot be read now.
    package typealias PositionWaiter = (_ isFound: Bool) -> Void

    /// Called with the index of an entry that may be damaged.
    var onSuspect: (UInt64) -> Void = { _ in }
    /// Callbacks that wait until all entry positions of a segment are loaded, keyed by the segment's file.
    private var positionWaiters: [DiskFile: [PositionWaiter]] = [:]

    private let context: ReplicaContext
    private let storage: Storage

    init(_ context: ReplicaContext, _ storage: Storage) {
        self.context = context
        self.storage = storage
    }

    /// Forgets the reads that wait. Called when a simulated process has exited.
    func abandon() { positionWaiters = [:] }

    // MARK: Damage

    package func suspect(_ index: UInt64) { onSuspect(index) }

    package func suspect(_ run: EntryRun) {
        for offset in 0..<UInt64(run.count) { onSuspect(run.start.index + offset) }
    }

    /// Reports that an index file of the segment that begins with entry `first` will be written again.
    package func reportDamagedIndex(first: UInt64) {
        context.metrics.rewrittenFiles += 1
        context.report(.indexDamaged(first: first))
    }

    // MARK: Entry positions

    /// Loads the positions of the entries `indexes`, then calls `body`; at once if the positions are in memory. The log
    /// may change while they are loaded. See `LogStore.positionLookup` for `followingBytes`.
    package func withPositions(of indexes: [UInt64], followingBytes: Int = 0, _ body: @escaping PositionWaiter) {
        guard let job = storage.log.positionLookup(of: indexes, followingBytes: followingBytes) else {
            return body(true)
        }
        let retry: PositionWaiter = { [unowned self] isFound in
            isFound ? withPositions(of: indexes, followingBytes: followingBytes, body) : body(false)
        }
        storage.lookUp(job.read) { [unowned self] result in
            storage.record(result.failure, of: .entryPositions)
            if let failure = result.failure { context.report(.jobFailed(failure)) }
            guard let found = result.value else { return body(false) }
            if let segment = found.unindexed { return restorePositions(of: segment, then: retry) }
            storage.log.onPositionsRead(found)
            retry(true)
        }
    }

    /// Loads all entry positions of `segment` back into memory, then calls `waiter`. Concurrent callers share one job.
    func restorePositions(of segment: ReleasedSegment, then waiter: @escaping PositionWaiter) {
        positionWaiters[segment.file, default: []].append(waiter)
        guard positionWaiters[segment.file]?.count == 1 else { return }
        storage.run(segment.readPositions, as: .entryPositions, reportsFailure: false) { [unowned self] result in
            let isFound = positionsRead(result, of: segment)
            for waiter in positionWaiters.removeValue(forKey: segment.file) ?? [] { waiter(isFound) }
        }
    }

    private func positionsRead(_ result: Result<ReleasedSegment.Positions, DiskError>, of segment: ReleasedSegment)
        -> Bool
    {
        guard case .notNeeded = storage.processRestart else { return false }
        // If the segment was deleted during the read, a failure of the read is harmless.
        guard storage.log.releasedSegment(of: segment.first)?.file == segment.file else { return true }
        switch result.map({ storage.log.restore($0, of: segment) }) {
        case .success(.done): return true
        case .success(.segmentIndexDamaged):
            reportDamagedIndex(first: segment.first)
            return true
        case .success(.needsRecovery(let operations)):
            storage.restartProcess(.damageWithoutIndex(first: segment.first), after: operations)
        case .failure(let failure): storage.report(failure, of: .entryPositions)
        }
        return false
    }
}
