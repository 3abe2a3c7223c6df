import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import Synchronization

/// Asynchronous disk of a node, with these threads:
/// - The log writer runs batches of operations (group commit).
/// - The deleter deletes the files that the log writer has discarded.
/// - The reader serves the reads of replication and repair, and short lookups.
/// - The `RecordReaders` serve the reads of clients.
/// - Background threads of low priority run long file jobs, and the computations of each `ComputeLane`.
///
/// For the event-loop thread only. After a batch has failed, no further batch is executed or completed. Reads and jobs
/// continue.
package final class SystemDiskQueue: DiskQueue {
    package var deliver: ((DiskCompletion) -> Void)?
    /// Called if a discarded file cannot be deleted.
    package var onDeletionFailed: ((DiskError) -> Void)?
    package let metrics = DiskMetrics()
    package private(set) var pendingBatches = 0

    let disk: SystemDisk
    private unowned let loop: EventLoop
    /// Whether the log writer must be woken after the event loop has handled all events.
    private var isWakeDue = false
    private let batches = WorkQueue<DiskBatch>()
    private let reads = WorkQueue<ReadWork>()
    private let jobs = WorkQueue<Job>()
    private let computations = WorkQueue<Job>()
    private let messageWork = WorkQueue<Job>()
    private var completions: Mailbox<DiskCompletion>
    private let recordReaders: RecordReaders
    private var deletionFailures: Mailbox<DiskError>
    private var threads: [WorkerThread] = []
    private let readers: Readers = Readers()
    /// Time until which a client counts as a reader of this node.
    private var isReadUntil: Instant = .zero

    private final class Readers: Sendable {
        /// Whether clients will probably read what is written now.
        let areExpected: Atomic<Bool> = Atomic(true)
    }

    private enum ReadWork: Sendable {
        case read(DiskFile, offset: UInt64, count: Int, token: UInt64)
        case job(Job)
    }

    private struct Job: Sendable {
        let token: UInt64
        let run: @Sendable (any Disk) throws(DiskError) -> Void
    }

    package init(loop: EventLoop, disk: SystemDisk) throws(SystemError) {
        self.disk = disk
        self.loop = loop
        // The handlers need `self`, which is not initialised yet. They reach it through `reference`, set below.
        let reference = WeakOwner()
        completions = loop.makeMailbox { reference.owner?.received($0) }
        recordReaders = try RecordReaders(disk)
        deletionFailures = loop.makeMailbox { for failure in $0 { reference.owner?.onDeletionFailed?(failure) } }
        reference.owner = self
        do throws(SystemError) {
            try startThreads()
        } catch {
            shutDown()
            throw error
        }
    }

    private final class WeakOwner {
        weak var owner: SystemDiskQueue?
    }

    deinit { shutDown() }

    /// Finishes all queued work and ends the threads. The event loop still delivers the last results.
    package func shutDown() {
        batches.close()
        reads.close()
        jobs.close()
        computations.close()
        messageWork.close()
        for thread in threads { thread.join() }
        threads = []
        recordReaders.shutDown()
    }

    /// Call this regularly. Large appends stay in the page cache only on a leader, and for some minutes after a client
    /// has read from the disk.
    package func expectReaders(isLeader: Bool) {
        readers.areExpected.store(isLeader || loop.now < isReadUntil, ordering: .relaxed)
    }

    private func onClientRead() { isReadUntil = loop.now + .seconds(300) }

    package func submit(_ operations: [DiskOperation], token: UInt64) {
        pendingBatches += 1
        batches.add(DiskBatch(token: token, operations: operations))
        guard !isWakeDue else { return }
        isWakeDue = true
        loop.flushAtTurnEnd(self)
    }

    package func read(_ file: DiskFile, offset: UInt64, count: Int, token: UInt64) {
        reads.push(.read(file, offset: offset, count: count, token: token))
    }

    package func lookUp(_ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void, token: UInt64) {
        reads.push(.job(Job(token: token, run: job)))
    }

    package func lookUpForClient(_ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void, token: UInt64) {
        recordReaders.search(job) { [completions] in completions.post(.job(token: token, $0)) }
    }

    package func readRecords(_ file: DiskFile, offset: UInt64, count: Int, token: UInt64) {
        onClientRead()
        recordReaders.run({ Self.read(file, offset: offset, count: count, token: token, from: $0) }) {
            [completions] in completions.post($0)
        }
    }

    package func readRecords(_ job: @escaping @Sendable (any FileReader) -> Void, token: UInt64) {
        onClientRead()
        recordReaders.run(job) { [completions] in completions.post(.job(token: token, nil)) }
    }

    package func run(_ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void, token: UInt64) {
        jobs.push(Job(token: token, run: job))
    }

    package func compute(_ job: @escaping @Sendable () -> Void, in lane: ComputeLane, token: UInt64) {
        (lane == .messages ? messageWork : computations).push(Job(token: token, run: { _ in job() }))
    }

    private func received(_ messages: [DiskCompletion]) {
        for message in messages {
            switch message {
            case .finished, .failed: pendingBatches -= 1
            case .read, .readFailed, .job, .rewritten: break
            }
            deliver?(message)
        }
    }
}

// MARK: - Threads

extension SystemDiskQueue {
    private func startThreads() throws(SystemError) {
        let batches = batches
        let reads = reads
        let jobs = jobs
        let computations = computations
        let completions = completions
        let disk = disk
        let metrics = metrics
        let deleter = FileDeleter(disk: disk)
        let failures = deletionFailures
        threads.append(
            try WorkerThread("log-writer") { [readers] in
                Self.writeLog(batches, disk, metrics, deleter, readers, completions)
            })
        threads.append(
            try WorkerThread("file-deleter") { deleter.run { failures.post($0) } })
        threads.append(
            try WorkerThread("disk-reader") { Self.readFiles(reads, disk, completions) })
        threads.append(
            try WorkerThread("disk-jobs") { Self.runJobs(jobs, disk, completions) })
        threads.append(
            try WorkerThread("computations") { Self.runJobs(computations, disk, completions) })
        threads.append(
            try WorkerThread("message-work") { [messageWork] in Self.runJobs(messageWork, disk, completions) })
    }

    private static func writeLog(
        _ batches: WorkQueue<DiskBatch>, _ disk: SystemDisk, _ metrics: DiskMetrics, _ deleter: FileDeleter,
        _ readers: Readers, _ completions: Mailbox<DiskCompletion>
    ) {
        defer { deleter.close() }
        let writer = LogWriter(disk: disk, metrics: metrics, deleter: deleter)
        writer.onRewritten = { paths, failure in
            completions.post(.rewritten(paths, failure))
            return !batches.isClosed
        }
        while let taken = batches.takeAll() {
            if !writer.hasFailed { completions.post(contentsOf: writer.execute(taken)) }
            writer.freePages(unless: readers.areExpected.load(ordering: .relaxed))
        }
    }

    private static func readFiles(_ reads: WorkQueue<ReadWork>, _ disk: SystemDisk, _ done: Mailbox<DiskCompletion>) {
        while let taken = reads.takeAll() {
            for work in taken {
                switch work {
                case .read(let file, let offset, let count, let token):
                    done.post(read(file, offset: offset, count: count, token: token, from: disk))
                case .job(let job): run(job, disk, done)
                }
            }
        }
    }

    private static func read(_ file: DiskFile, offset: UInt64, count: Int, token: UInt64, from disk: any FileReader)
        -> DiskCompletion
    {
        do { return .read(token: token, try disk.read(file, offset: offset, count: count)) } catch {
            return .readFailed(token: token, error)
        }
    }

    private static func runJobs(
        _ jobs: WorkQueue<Job>, _ disk: SystemDisk, _ completions: Mailbox<DiskCompletion>
    ) {
        // If the priority cannot be lowered, the jobs still run, but compete with the event loop.
        _ = holdfast_thread_set_background()
        while let taken = jobs.takeAll() {
            for job in taken { run(job, disk, completions) }
        }
    }

    private static func run(_ job: Job, _ disk: SystemDisk, _ completions: Mailbox<DiskCompletion>) {
        do throws(DiskError) {
            try job.run(disk)
            completions.post(.job(token: job.token, nil))
        } catch {
            completions.post(.job(token: job.token, error))
        }
    }
}

extension SystemDiskQueue: TurnFlushable {
    var flushOrder: FlushOrder { .disk }

    func flushAtTurnEnd() {
        isWakeDue = false
        batches.wake()
    }
}
