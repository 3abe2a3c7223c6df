import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Disk threads of a simulated node: log writer, reader and jobs. Queued work waits until `runNext` or a similar call
/// runs it.
package final class SimulatedDiskQueue: DiskQueue {
    private struct Batch {
        let operations: [DiskOperation]
        let token: UInt64
    }

    private enum Read {
        case bytes(DiskFile, offset: UInt64, count: Int, token: UInt64)
        case job(Job)
    }

    private struct Job {
        let work: @Sendable (any Disk) throws(DiskError) -> Void
        let token: UInt64
    }

    package let disk: SimulatedDisk
    package var deliver: ((DiskCompletion) -> Void)?
    private var batches: [Batch] = []
    private var reads: [Read] = []
    private var jobs: [Job] = []
    package var onWork: ((DiskThread) -> Void)?
    /// First failed write or sync. Every later batch fails with the same error.
    package private(set) var failure: DiskError?

    package init(_ disk: SimulatedDisk) { self.disk = disk }

    package var pendingBatches: Int { batches.count }
    package var pendingReads: Int { reads.count }
    package var pendingJobs: Int { jobs.count }
    package var isIdle: Bool { batches.isEmpty && reads.isEmpty && jobs.isEmpty }

    package func submit(_ operations: [DiskOperation], token: UInt64) {
        batches.append(Batch(operations: operations, token: token))
        onWork?(.writer)
    }

    package func read(_ file: DiskFile, offset: UInt64, count: Int, token: UInt64) {
        reads.append(.bytes(file, offset: offset, count: count, token: token))
        onWork?(.reader)
    }

    package func lookUp(_ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void, token: UInt64) {
        reads.append(.job(Job(work: job, token: token)))
        onWork?(.reader)
    }

    package func run(_ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void, token: UInt64) {
        jobs.append(Job(work: job, token: token))
        onWork?(.jobs)
    }

    /// Queues a computation with the reads, because the simulation does not model how long computations take.
    package func compute(_ job: @escaping @Sendable () -> Void, in lane: ComputeLane, token: UInt64) {
        lookUp({ _ in job() }, token: token)
    }

    /// Runs the first batch, else the first read, else the first job. Returns false if there was nothing to run.
    @discardableResult package func runNext() -> Bool { runNextBatch() || runNextRead() || runNextJob() }

    /// Runs all work, also work that is added meanwhile. Stops the program after `limit` steps, to end endless loops.
    package func runAll(limit: Int = 1_000_000) {
        var steps = 0
        while runNext() {
            steps += 1
            guard steps < limit else { fatalError("SimulatedDiskQueue: endless loop, stopped after \(limit) steps") }
        }
    }

    @discardableResult package func runNextBatch() -> Bool {
        guard let next = batches.first, rewriteMissingFiles(before: next) else { return false }
        let batch = batches.removeFirst()
        do throws(DiskError) {
            if let failure { throw failure }
            for operation in batch.operations { try operation.run(on: disk) }
            deliver?(.finished(token: batch.token))
        } catch {
            failure = error
            deliver?(.failed(token: batch.token, error))
        }
        return true
    }

    /// Rewrites the missing files if a real log writer could notice them in `batch`. Returns false if that fails.
    private func rewriteMissingFiles(before batch: Batch) -> Bool {
        let missing = disk.missingFiles()
        if missing.isEmpty { return true }
        let isNoticed = batch.operations.contains { operation in
            switch operation {
            case .sync(let file): missing.contains(file)
            case .rename, .rewriteMissingFiles: true
            default: false
            }
        }
        guard isNoticed else { return true }
        var paths: [String] = []
        var failure: DiskError?
        do { try disk.rewriteMissingFiles(&paths) } catch { failure = error }
        deliver?(.rewritten(paths, failure))
        return failure == nil
    }

    @discardableResult package func runNextRead() -> Bool {
        guard !reads.isEmpty else { return false }
        switch reads.removeFirst() {
        case .bytes(let file, let offset, let count, let token):
            do throws(DiskError) {
                deliver?(.read(token: token, try disk.read(file, offset: offset, count: count)))
            } catch {
                deliver?(.readFailed(token: token, error))
            }
        case .job(let job): run(job)
        }
        return true
    }

    @discardableResult package func runNextJob() -> Bool {
        guard !jobs.isEmpty else { return false }
        run(jobs.removeFirst())
        return true
    }

    private func run(_ job: Job) {
        do throws(DiskError) {
            try job.work(disk)
            deliver?(.job(token: job.token, nil))
        } catch {
            deliver?(.job(token: job.token, error))
        }
    }

    /// Drops all work without a completion, as a process exit does.
    package func dropAll() {
        batches.removeAll()
        reads.removeAll()
        jobs.removeAll()
    }
}

/// The simulated reader serves clients, too.
extension SimulatedDiskQueue {
    package func lookUpForClient(_ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void, token: UInt64) {
        lookUp(job, token: token)
    }

    package func readRecords(_ file: DiskFile, offset: UInt64, count: Int, token: UInt64) {
        read(file, offset: offset, count: count, token: token)
    }

    package func readRecords(_ job: @escaping @Sendable (any FileReader) -> Void, token: UInt64) {
        lookUp({ job($0) }, token: token)
    }
}
