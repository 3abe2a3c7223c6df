import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Consecutive entries for one read: location of the first entry, number of entries, and their total size in bytes.
package typealias EntryRun = (start: EntryLocation, count: Int, byteCount: Int)

/// The log on disk, its newest entries in memory, and the disk work that is in progress. No method blocks: each one
/// submits work, and calls `completed` on the event loop when it is done.
package final class Storage {
    /// Time after which a background job that has not ended is a problem.
    private static let maximumJobTime = Duration.seconds(30)

    package let log: LogStore
    package internal(set) var cache: EntryCache
    /// Progress of a repair that rewrites the log or the snapshot on disk, after which the process exits and starts
    /// again.
    var processRestart = ProcessRestart.notNeeded
    /// Replacement of the log by an empty one, after the leader has sent a snapshot. The process keeps running. The
    /// reset waits for a spare file, and for all writes in progress.
    var pendingLogReset: LogReset?

    private let disk: any DiskQueue
    private let context: ReplicaContext
    private var work = DiskWork()
    private var writes = StallTimer()
    private var reads = StallTimer()
    private var jobs = StallTimer()
    private var computations = StallTimer()
    /// Kinds of the unfinished calls of `run`. The first one is running.
    private var queuedJobs = Deque<BackgroundJob>()
    private var jobHealth = JobHealth()

    init(log: LogStore, cache: EntryCache, disk: any DiskQueue, context: ReplicaContext) {
        self.log = log
        self.cache = cache
        self.disk = disk
        self.context = context
    }

    /// Whether a received snapshot is about to reset the log.
    package var awaitsReset: Bool { pendingLogReset != nil }
    /// Whether no write is in progress.
    var isIdle: Bool { work.isIdle }

    // MARK: Health

    /// Whether writes are pending, and the disk has finished none for `RaftSettings.maximumLagTicks`. This works even
    /// if the log is idle, because `ReportExchange` periodically writes a new boot epoch.
    package var areWritesStalled: Bool {
        writes.stalledTicks(at: context.ticks) > context.settings.raft.maximumLagTicks
    }
    var areReadsStalled: Bool { reads.stalledTicks(at: context.ticks) > context.settings.raft.maximumLagTicks }
    var isStalled: Bool { areWritesStalled || areReadsStalled }
    var stalledTicks: Int { max(writes.stalledTicks(at: context.ticks), reads.stalledTicks(at: context.ticks)) }

    var problems: [DiskProblem] {
        let time = { [context] (timer: StallTimer) in context.time(ofTicks: timer.stalledTicks(at: context.ticks)) }
        var found: [DiskProblem] = []
        if areWritesStalled { found.append(.writesStalled(time(writes))) }
        if areReadsStalled { found.append(.readsStalled(time(reads))) }
        if let job = queuedJobs.first, time(jobs) >= Self.maximumJobTime { found.append(.jobStalled(job, time(jobs))) }
        if time(computations) >= Self.maximumJobTime { found.append(.jobStalled(.computation, time(computations))) }
        for job in BackgroundJob.allCases {
            if let failure = jobHealth.lastingFailure(of: job, now: uptime) { found.append(.jobFails(job, failure)) }
        }
        return found
    }

    private var uptime: Duration { context.time(ofTicks: context.ticks) }

    /// Counts the outcome of a job for `problems`. `failure` is nil after a success.
    package func record(_ failure: DiskError?, of job: BackgroundJob) {
        guard let failure else { return jobHealth.onSuccess(of: job) }
        context.metrics.failedJobs += 1
        jobHealth.onFailure(failure, of: job, now: uptime)
    }

    /// Counts and logs the failure of a job.
    package func report(_ failure: DiskError, of job: BackgroundJob) {
        record(failure, of: job)
        context.report(.jobFailed(failure))
    }

    // MARK: Writing

    /// Runs `operations` after all earlier ones.
    func submit(_ operations: [DiskOperation], then completed: @escaping () -> Void = {}) {
        let token = work.addBatch(completed)
        writes.onSubmitted(token, at: context.ticks)
        disk.submit(operations, token: token)
    }

    /// Runs `operations`, then stops the node with `fault`. The node ignores all messages meanwhile.
    func restartProcess(_ fault: NodeError, after operations: [DiskOperation], replacesLog: Bool = false) {
        processRestart = .writing(replacesLog: replacesLog || processRestart.hasReplacedLog)
        submit(operations + [.rewriteMissingFiles]) { [context] in context.stop(fault) }
    }

    // MARK: Reading

    /// Finds consecutive entries from `first` on that can be read from the disk; nil if `first` is damaged or deleted.
    /// Only flushed entries are read: for others, the disk may still return older bytes.
    package func coldRun(from first: UInt64, through last: UInt64, maximumBytes: Int) -> EntryRun? {
        guard first <= log.flushedIndex || first > log.lastIndex else {
            fatalError("entry \(first) is neither in memory nor flushed, the log is flushed to \(log.flushedIndex)")
        }
        return log.readableRun(from: first, through: min(last, log.flushedIndex), maximumBytes: maximumBytes)
    }

    /// Reads `count` bytes of a file. The result is nil if the read fails.
    package func readBytes(_ file: DiskFile, offset: UInt64, count: Int, then completed: @escaping (ByteSlice?) -> Void)
    {
        disk.read(file, offset: offset, count: count, token: addRead(completed))
    }

    /// Like `readBytes`, for a client. See `DiskQueue.readRecords`.
    package func readRecords(_ file: DiskFile, offset: UInt64, count: Int, then done: @escaping (ByteSlice?) -> Void) {
        disk.readRecords(file, offset: offset, count: count, token: addRead(done))
    }

    private func addRead(_ done: @escaping (ByteSlice?) -> Void) -> UInt64 {
        let token = work.addRead(done)
        reads.onSubmitted(token, at: context.ticks)
        return token
    }

    /// Runs a job that reads for a client. It may run twice, and its last result counts.
    package func readRecords<Value: Sendable>(
        _ job: @escaping @Sendable (any FileReader) -> Value, then done: @escaping (Result<Value, DiskError>) -> Void
    ) {
        let result = JobResult<Value>()
        disk.readRecords({ result.value = job($0) }, token: addJob(timedBy: \.reads) { done(result.outcome($0)) })
    }

    /// Reads one entry. The result is nil if the entry cannot be read or is damaged.
    package func readEntry(_ location: EntryLocation, then completed: @escaping (LogEntry?) -> Void) {
        readBytes(location.file, offset: location.headerOffset, count: location.byteCount) { bytes in
            completed(bytes.flatMap { LogStore.decodeStored($0, at: location) })
        }
    }

    /// Reads consecutive entries. The result is nil if one cannot be read. Otherwise check it with `LogStore.holds`:
    /// the log may have changed during the read.
    package func readEntries(_ run: EntryRun, then completed: @escaping ([LogEntry]?) -> Void) {
        readBytes(run.start.file, offset: run.start.headerOffset, count: run.byteCount) { bytes in
            completed(bytes.flatMap { LogStore.decodeStoredRun($0, from: run.start, count: run.count) })
        }
    }

    // MARK: Jobs

    /// Runs a long blocking job on a background thread. A failure is not reported if it only means that the job's
    /// segment was deleted meanwhile.
    package func run<Value: Sendable>(
        _ job: @escaping @Sendable (any Disk) throws(DiskError) -> Value, as kind: BackgroundJob,
        reportsFailure: Bool = true, then completed: @escaping (Result<Value, DiskError>) -> Void
    ) {
        let result = JobResult<Value>()
        queuedJobs.append(kind)
        let token = addJob(timedBy: \.jobs) { [unowned self] failure in
            queuedJobs.removeFirst()
            if failure == nil { record(nil, of: kind) }
            if let failure, reportsFailure, !(failure.isMissing && log.isDeletedSegment(failure.path)) {
                report(failure, of: kind)
            }
            completed(result.outcome(failure))
        }
        disk.run({ (disk: any Disk) throws(DiskError) in result.value = try job(disk) }, token: token)
    }

    package func run<Value>(
        _ job: SnapshotJob<Value>, as kind: BackgroundJob, then completed: @escaping (Result<Value, DiskError>) -> Void
    ) {
        run(job.work, as: kind) { result in
            completed(
                result.map { _ in
                    guard let value = job.result else { fatalError("a snapshot job succeeded without a result") }
                    return value
                })
        }
    }

    /// Runs a short blocking job on a reader thread. Unlike `run`, it reports no event if the job fails.
    package func lookUp<Value: Sendable>(
        _ job: @escaping @Sendable (any Disk) throws(DiskError) -> Value, isForClient: Bool = false,
        then completed: @escaping (Result<Value, DiskError>) -> Void
    ) {
        let result = JobResult<Value>()
        let token = addJob(timedBy: \.reads) { completed(result.outcome($0)) }
        let run = { @Sendable (disk: any Disk) throws(DiskError) in result.value = try job(disk) }
        if isForClient { disk.lookUpForClient(run, token: token) } else { disk.lookUp(run, token: token) }
    }

    /// Returns the token of a new job.
    private func addJob(
        timedBy timer: ReferenceWritableKeyPath<Storage, StallTimer>, _ done: @escaping (DiskError?) -> Void
    ) -> UInt64 {
        let token = work.nextToken
        self[keyPath: timer].onSubmitted(token, at: context.ticks)
        return work.addJob { [unowned self] failure in
            self[keyPath: timer].onFinished(token, at: context.ticks)
            done(failure)
        }
    }

    /// Runs `job` on another thread. It may compute for long, but not use the disk.
    package func compute<Value: Sendable>(
        in lane: ComputeLane = .general, _ job: @escaping @Sendable () -> Value, _ completed: @escaping (Value) -> Void
    ) {
        let result = JobResult<Value>()
        let token = addJob(timedBy: \.computations) { _ in
            guard let value = result.value else { fatalError("a computation ended without a result") }
            completed(value)
        }
        disk.compute({ result.value = job() }, in: lane, token: token)
    }

    // MARK: Completions

    func onBatchFinished(_ token: UInt64) {
        writes.onFinished(token, at: context.ticks)
        work.endBatch(token)()
    }

    func onRead(_ token: UInt64, _ bytes: ByteSlice?) {
        reads.onFinished(token, at: context.ticks)
        work.endRead(token)?(bytes)
    }

    func onJobEnded(_ token: UInt64, _ failure: DiskError?) { work.endJob(token)?(failure) }

    /// Forgets the work that is in progress. Called when a simulated process has exited.
    func abandon() { work = DiskWork() }
}

extension JobResult {
    fileprivate func outcome(_ failure: DiskError?) -> Result<Value, DiskError> {
        if let failure { return .failure(failure) }
        guard let value else { fatalError("a job succeeded without a result") }
        return .success(value)
    }
}

extension Result {
    package var failure: Failure? { if case .failure(let failure) = self { failure } else { nil } }
    package var value: Success? { if case .success(let value) = self { value } else { nil } }
}
