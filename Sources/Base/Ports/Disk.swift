import HoldfastBytes

/// Id of an open file. It is valid only for the `Disk` that has opened the file.
package struct DiskFile: Hashable, Sendable {
    package let id: Int64
    package init(id: Int64) { self.id = id }
}

package struct DiskError: Error, Equatable, Sendable, CustomStringConvertible {
    package let operation: String
    package let path: String
    package let errno: Int32
    /// The operating system's text for `errno`.
    package let reason: String

    package init(operation: String, path: String, errno: Int32, reason: String) {
        self.operation = operation
        self.path = path
        self.errno = errno
        self.reason = reason
    }

    /// The device cannot read the data (`EIO`).
    var isUnreadable: Bool { errno == 5 }

    /// The file does not exist (`ENOENT`).
    package var isMissing: Bool { errno == 2 }

    /// The system or the process has too many open files (`ENFILE`, `EMFILE`).
    package var lacksDescriptors: Bool { errno == 23 || errno == 24 }

    /// The disk is full (`ENOSPC`), or the quota of the file system is used up (`EDQUOT`).
    package var isOutOfSpace: Bool { errno == 28 || errno == 122 }

    /// The file exists already (`EEXIST`).
    package var alreadyExists: Bool { errno == 17 }

    package var description: String { "\(operation) of \(path) failed: \(reason) (errno \(errno))" }
}

package struct DirectoryEntry: Equatable, Sendable {
    package let name: String
    /// Size in bytes; 0 for a directory.
    package let size: UInt64
    package let isDirectory: Bool

    package init(name: String, size: UInt64, isDirectory: Bool) {
        self.name = name
        self.size = size
        self.isDirectory = isDirectory
    }
}

package enum OpenMode: Sendable {
    case readOnly
    /// The file must exist.
    case readWrite
    /// The file must not exist yet.
    case createNew
}

/// Blocking reads of open files.
package protocol FileReader: Sendable {
    func size(_ file: DiskFile) throws(DiskError) -> UInt64
    /// Reads `count` bytes, or fewer if the file ends earlier.
    func read(_ file: DiskFile, offset: UInt64, count: Int) throws(DiskError) -> ByteSlice
    /// Announces a read, so that the disk can work on several at once. It is only a hint, and does not wait.
    func prefetch(_ file: DiskFile, _ range: Range<UInt64>)
}

extension FileReader {
    package func prefetch(_ file: DiskFile, _ range: Range<UInt64>) {}
}

/// Blocking calls for files below one root directory. The event loop must use `DiskQueue` instead. A write survives a
/// crash of the machine only after `sync`. A new, renamed or removed file also needs `syncDirectory`.
package protocol Disk: AnyObject, FileReader {
    /// Id of the machine's current boot; never 0. A new id means that writes without a sync may have been lost.
    var cacheIdentity: UInt64 { get }
    /// Returns the entries of `directory`, sorted by name.
    func list(_ directory: String) throws(DiskError) -> [DirectoryEntry]
    func open(_ path: String, _ mode: OpenMode) throws(DiskError) -> DiskFile
    func close(_ file: DiskFile)
    /// Gives an open file a new id before the file is reused, so that holders of the old id cannot read the new
    /// contents. Call it on the event loop, after all operations with the old id have finished. Never blocks.
    ///
    /// Returns nil if the file must not be reused: it was removed, or a pending `sendfile` could still send its new
    /// contents to a client.
    func renumber(_ file: DiskFile) -> DiskFile?
    /// Time at which the file was created, in nanoseconds; 0 if the file system does not store it. A copy of the file
    /// has a different creation time, which reveals a restored backup.
    func creationTime(_ file: DiskFile) -> UInt64
    /// Returns a function that waits for the first `count` bytes of a file, or for all of a shorter one. The disk may
    /// read them before that function is called, so the file must not change meanwhile.
    func startRead(_ path: String, count: Int) -> () throws -> ByteSlice
    func write(_ file: DiskFile, offset: UInt64, _ pieces: [ByteSlice]) throws(DiskError)
    /// Reserves disk space for at least `size` bytes. Bytes that were never written are read as zeros.
    func preallocate(_ file: DiskFile, size: UInt64) throws(DiskError)
    func sync(_ file: DiskFile) throws(DiskError)
    func createDirectory(_ path: String) throws(DiskError)
    func rename(_ from: String, to: String) throws(DiskError)
    func remove(_ path: String) throws(DiskError)
    func syncDirectory(_ path: String) throws(DiskError)
    func space() throws(DiskError) -> DiskSpace
    /// Makes a finished file one of the `LiveFiles`, until this disk removes or replaces it.
    func keep(_ path: String) throws(DiskError)
    /// Live files that another program has deleted, renamed or replaced, in any order. See `RewritableDisk`.
    func missingFiles() -> [DiskFile]
}

extension Disk {
    package func startRead(_ path: String, count: Int) -> () throws -> ByteSlice {
        { [self] in
            let file = try open(path, .readOnly)
            defer { close(file) }
            return try read(file, offset: 0, count: min(count, Int(try size(file))))
        }
    }

    /// Removes the files that `DiskOperation.remove` has discarded, if their deletion has failed or is not done yet.
    package func removeDiscarded(in directory: String) throws(DiskError) {
        for entry in try list(directory) where entry.name.hasSuffix(DiskOperation.discardedSuffix) {
            try removeIfPresent(directory + "/" + entry.name)
        }
    }

    package func removeIfPresent(_ path: String) throws(DiskError) {
        do {
            try remove(path)
        } catch {
            guard error.isMissing else { throw error }
        }
    }
}

/// One operation for the log-writer thread. Operations submitted together are a batch. Batches run in order.
package enum DiskOperation: Sendable {
    /// Suffix of a removed file whose space is not freed yet.
    package static let discardedSuffix = ".deleted" + LiveFiles.temporarySuffix

    case write(DiskFile, offset: UInt64, [ByteSlice])
    /// Writes to the page cache. All hints for a file overwrite the same bytes (`TailHint`, `TailMark`), so only the
    /// last one before each sync of the file needs to be written.
    case hint(DiskFile, offset: UInt64, [ByteSlice])
    /// Calls `Disk.reclaim`. Without this, a later write to a part of an unreadable block would fail.
    case reclaim(DiskFile, Range<UInt64>)
    /// Calls `fdatasync`. If several pending batches sync the same file, one call may serve them all.
    case sync(DiskFile)
    case rename(from: String, to: String)
    /// Removes a file. Its name disappears at once, but its space may be freed later. A missing file is no error.
    case remove(String)
    case syncDirectory(String)
    case close(DiskFile)
    /// Checks all live files, and rewrites the missing ones. The log writer also does so if a file that it syncs or
    /// renames is missing. No batch finishes until that has succeeded.
    case rewriteMissingFiles
}

/// Result of a batch, a read or a job of a `DiskQueue`. Results of batches arrive in the order of submission.
package enum DiskCompletion: Sendable {
    case finished(token: UInt64)
    /// An operation of a batch failed. The node must stop voting and acknowledging, and terminate the process.
    case failed(token: UInt64, DiskError)
    case read(token: UInt64, ByteSlice)
    case readFailed(token: UInt64, DiskError)
    /// A job has ended. The error is nil if it succeeded.
    case job(token: UInt64, DiskError?)
    /// The log writer has rewritten these missing files. With an error, others are still missing, and it tries again.
    case rewritten([String], DiskError?)
}

/// Runs disk work of a node on other threads, so that the event loop never waits for the disk.
package protocol DiskQueue: AnyObject {
    /// Runs `operations` after all earlier batches, then delivers `.finished`. Writes are durable only with a sync.
    func submit(_ operations: [DiskOperation], token: UInt64)
    /// Reads for replication or repair, on the reader thread. Reads may finish in any order.
    func read(_ file: DiskFile, offset: UInt64, count: Int, token: UInt64)
    /// Runs a short blocking job on the reader thread, for example a search in an index file. Then delivers `.job`.
    func lookUp(_ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void, token: UInt64)
    /// Like `lookUp`, on a thread that serves only the searches of clients.
    func lookUpForClient(_ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void, token: UInt64)
    /// Like `read`, for a client. Clients have their own threads, so that a replay delays no catch-up and no repair.
    /// Cached reads do not queue behind reads from the disk.
    func readRecords(_ file: DiskFile, offset: UInt64, count: Int, token: UInt64)
    /// Runs a job of several such reads, then delivers `.job`. The job may run twice: if a read would have to wait,
    /// it fails, and the job is repeated on a thread that may wait.
    func readRecords(_ job: @escaping @Sendable (any FileReader) -> Void, token: UInt64)
    /// Runs a long blocking job on a background thread, for example to write a snapshot. Then delivers `.job`.
    func run(_ job: @escaping @Sendable (any Disk) throws(DiskError) -> Void, token: UInt64)
    /// Runs a job that needs no disk, on a thread where it does not delay reads or writes. Then delivers `.job`.
    func compute(_ job: @escaping @Sendable () -> Void, in lane: ComputeLane, token: UInt64)
    /// Receives the results on the event loop. Set this once, before the first call of a function above.
    var deliver: ((DiskCompletion) -> Void)? { get set }
}

/// A queue for computations. The jobs of one lane run in order, and never wait for those of the other.
package enum ComputeLane: Sendable {
    /// Work on the path of a message, such as decompressing it for a check or a delivery.
    case messages
    /// All other work, such as searches, reports, passwords, compaction and backups.
    case general
}
