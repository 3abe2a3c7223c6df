import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Consecutive entries for one read: location of the first entry, number of entries, and their total size in bytes.
typealias EntryRun = (start: EntryLocation, count: Int, byteCount: Int)

extension Replica {
    // MARK: Starting work

    /// Runs `operations` after all earlier ones, then calls `completed`.
    func submit(_ operations: [DiskOperation], then completed: @escaping (Replica) -> Void = { _ in }) {
        disk.submit(operations, token: diskWork.addBatch(completed))
    }

    /// Reads `count` bytes of a file. The result is nil if the read fails.
    func readBytes(
        _ file: DiskFile, offset: UInt64, count: Int, then completed: @escaping (Replica, ByteSlice?) -> Void
    ) {
        disk.read(file, offset: offset, count: count, token: diskWork.addRead(completed))
    }

    /// Reads one entry. The result is nil if the entry cannot be read or is damaged.
    func readEntry(_ location: EntryLocation, then completed: @escaping (Replica, LogEntry?) -> Void) {
        readBytes(location.file, offset: location.headerOffset, count: location.byteCount) { replica, bytes in
            completed(replica, bytes.flatMap { LogStore.decodeStored($0, at: location) })
        }
    }

    /// Reads consecutive entries. The result is nil if one cannot be read. Otherwise check it with `LogStore.holds`:
    /// the log may have changed during the read.
    func readEntries(_ run: EntryRun, then completed: @escaping (Replica, [LogEntry]?) -> Void) {
        readBytes(run.start.file, offset: run.start.headerOffset, count: run.byteCount) { replica, bytes in
            completed(replica, bytes.flatMap { LogStore.decodeStoredRun($0, from: run.start, count: run.count) })
        }
    }

    /// Runs a long blocking job on a background thread.
    func run<Value: Sendable>(
        _ work: @escaping @Sendable (any Disk) throws(DiskFailure) -> Value, reportsFailure: Bool = true,
        then completed: @escaping (Replica, Result<Value, DiskFailure>) -> Void
    ) {
        let result = JobResult<Value>()
        let token = diskWork.addJob { replica, failure in
            if let failure, reportsFailure { replica.onEvent?(.jobFailed(failure)) }
            completed(replica, result.outcome(failure))
        }
        disk.run({ (disk: any Disk) throws(DiskFailure) in result.value = try work(disk) }, token: token)
    }

    func run<Value>(
        _ job: SnapshotJob<Value>, then completed: @escaping (Replica, Result<Value, DiskFailure>) -> Void
    ) {
        run(job.work) { replica, result in
            completed(replica, result.map { _ in
                guard let value = job.result else { fatalError("a snapshot job succeeded without a result") }
                return value
            })
        }
    }

    /// Runs a short blocking job on the reader thread. Unlike `run`, it reports no event if the job fails.
    func lookUp<Value: Sendable>(
        _ work: @escaping @Sendable (any Disk) throws(DiskFailure) -> Value,
        then completed: @escaping (Replica, Result<Value, DiskFailure>) -> Void
    ) {
        let result = JobResult<Value>()
        let token = diskWork.addJob { replica, failure in completed(replica, result.outcome(failure)) }
        disk.lookUp({ (disk: any Disk) throws(DiskFailure) in result.value = try work(disk) }, token: token)
    }

    /// Runs `work` on another thread. It may compute for long, but not use the disk.
    package func compute<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value, _ answer: @escaping (Value) -> Void
    ) {
        let result = JobResult<Value>()
        let token = diskWork.addJob { _, _ in
            guard let value = result.value else { fatalError("a computation ended without a result") }
            answer(value)
        }
        disk.compute({ result.value = work() }, token: token)
    }

    // MARK: Completions

    package func onDisk(_ completion: DiskCompletion) {
        guard fault == nil else { return }
        switch completion {
        case .finished(let token):
            endBatch(token)
            beginAnewIfPossible()
        case .failed(_, let failure): stop(.disk(failure))
        // The results belong to a log that was replaced.
        case _ where restart.hasReplacedLog: return
        case .read(let token, let bytes): diskWork.endRead(token)?(self, bytes)
        case .readFailed(let token, _): diskWork.endRead(token)?(self, nil)
        case .job(let token, let failure): diskWork.endJob(token)?(self, failure)
        }
        drain()
    }

    private func endBatch(_ token: UInt64) {
        diskWork.endBatch(token)(self)
        restartLogIfPossible()
    }

    // MARK: Maintenance

    /// Begins background jobs: they prepare a spare file for the next segment, and write index files of sealed ones.
    func maintainLog() {
        while let job = log.takeMaintenanceJob() {
            run(job.work) { replica, result in
                for index in job.suspects { replica.suspect(index) }
                let cleanup = replica.log.onMaintenanceDone(job, failure: result.failure)
                if !cleanup.isEmpty { replica.submit(cleanup) }
                replica.restartLogIfPossible()
            }
        }
        indexSegments()
    }
}

extension JobResult {
    fileprivate func outcome(_ failure: DiskFailure?) -> Result<Value, DiskFailure> {
        if let failure { return .failure(failure) }
        guard let value else { fatalError("a job succeeded without a result") }
        return .success(value)
    }
}

extension Result {
    var failure: Failure? { if case .failure(let failure) = self { failure } else { nil } }
    var value: Success? { if case .success(let value) = self { value } else { nil } }
}
