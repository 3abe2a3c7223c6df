import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import Synchronization

/// Threads that read records for clients. One tries each job on the page cache alone. It passes the jobs that need the
/// disk on to the others, so a consumer whose records are cached never waits for a replay.
final class RecordReaders: Sendable {
    private static let coldThreads = 3

    private let disk: SystemDisk
    private let cached: WorkerPool
    private let cold: WorkerPool
    private let indexes: WorkerPool

    init(_ disk: SystemDisk) throws(SystemError) {
        self.disk = disk
        cached = try WorkerPool("record-reader", threads: 1)
        cold = try WorkerPool("cold-reader", threads: Self.coldThreads)
        indexes = try WorkerPool("index-reader", threads: 1)
    }

    /// Calls `done` with the result of the job's last run, on one of the threads.
    func run<Value>(
        _ job: @escaping @Sendable (any FileReader) -> Value, then done: @escaping @Sendable (Value) -> Void
    ) {
        cached.push { [disk, cold] in
            let cache = PageCache(disk)
            let value = job(cache)
            if cache.hasMissed { cold.push { done(job(disk)) } } else { done(value) }
        }
    }

    /// Runs a search in the indexes. Cached consumers need those, too, so it does not queue behind replays.
    func search(
        _ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void,
        then done: @escaping @Sendable (DiskError?) -> Void
    ) {
        indexes.push { [disk] in
            do throws(DiskError) { try job(disk) } catch { return done(error) }
            done(nil)
        }
    }

    func shutDown() {
        indexes.shutDown()
        cached.shutDown()
        cold.shutDown()
    }
}

/// Reads that never wait for the disk. The first one that would have to fails, and so do all after it.
private final class PageCache: FileReader {
    private static let miss = diskFailure("read", "the page cache", EAGAIN)

    private let disk: SystemDisk
    private let missed = Atomic<Bool>(false)

    init(_ disk: SystemDisk) { self.disk = disk }

    var hasMissed: Bool { missed.load(ordering: .relaxed) }

    func size(_ file: DiskFile) throws(DiskError) -> UInt64 { try disk.size(file) }

    /// Any other problem counts as a miss, too. The blocking read then reports it.
    func read(_ file: DiskFile, offset: UInt64, count: Int) throws(DiskError) -> ByteSlice {
        if hasMissed { throw Self.miss }
        missed.store(true, ordering: .relaxed)
        let open = try disk.openFile(file, "read")
        defer { withExtendedLifetime(open) {} }
        let storage = ByteStorage(capacity: count)
        guard holdfast_pread_cached(open.descriptor, storage.base, count, offset) == count else {
            // The disk can begin while the job waits for a thread.
            holdfast_prefetch(open.descriptor, offset, UInt64(max(count, 1)))
            throw Self.miss
        }
        missed.store(false, ordering: .relaxed)
        return ByteSlice(storage: storage, lower: 0, count: count)
    }
}
