import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import Synchronization

/// Real disk: files below one root directory. Callable from any thread. Ids of closed files are not used again, so that
/// a late use fails instead of reaching another file.
package final class SystemDisk: Disk {
    package let root: String
    package let cacheIdentity: UInt64
    let rootDescriptor: Int32
    let table = Mutex(Table())

    struct Table {
        var files: [Int64: OpenFile] = [:]
        /// Open files that are not in `files`, because they have no descriptor now.
        var parked: [Int64: ParkedFile] = [:]
        /// Number of uses of files so far.
        var uses: UInt64 = 0
        var nextID: Int64 = 1
        var live = LiveFiles()
        /// See `keepCompanions`. The value is nil for a file that has never existed.
        var companions: [String: OpenFile?] = [:]
    }

    /// Opens the root directory. With `creating`, creates a missing directory. With `exclusive`, locks the directory
    /// for this object's lifetime, and fails if another process or `SystemDisk` holds the lock.
    package init(root: String, creating: Bool = true, exclusive: Bool = true) throws(DiskError) {
        self.root = root
        cacheIdentity = BootIdentity.current
        let made = creating ? holdfast_mkdir(root) : 0
        if made < 0 && made != -EEXIST { throw diskFailure("creating", root, -made) }
        if creating && made == 0 { try Self.syncParent(of: root) }
        rootDescriptor = holdfast_open_directory(root)
        if rootDescriptor < 0 { throw diskFailure("opening", root, -rootDescriptor) }
        guard exclusive else { return }
        let locked = holdfast_lock_exclusive(rootDescriptor)
        if locked == -EWOULDBLOCK {
            throw DiskError(
                operation: "locking", path: root, errno: EWOULDBLOCK,
                reason: "another process is using it")
        }
        if locked < 0 { throw diskFailure("locking", root, -locked) }
    }

    /// Syncs the parent directory. Otherwise a loss of power could remove the new directory, with all files in it.
    static func syncParent(of root: String) throws(DiskError) {
        let parent = holdfast_open_directory(root + "/..")
        if parent < 0 { throw diskFailure("opening the parent directory", root, -parent) }
        let result = holdfast_fsync(parent)
        holdfast_close(parent)
        if result < 0 { throw diskFailure("fsync of the parent directory", root, -result) }
    }

    deinit {
        if rootDescriptor >= 0 { holdfast_close(rootDescriptor) }
    }

    func absolute(_ path: String) -> String { path.isEmpty || path == "." ? root : root + "/" + path }

    // MARK: Files

    package func open(_ path: String, _ mode: OpenMode) throws(DiskError) -> DiskFile {
        let flag =
            switch mode {
            case .readOnly: HOLDFAST_OPEN_READ
            case .readWrite: HOLDFAST_OPEN_READ_WRITE
            case .createNew: HOLDFAST_OPEN_CREATE_NEW
            }
        let descriptor = holdfast_open(absolute(path), flag)
        if descriptor < 0 { throw diskFailure("open", path, -descriptor) }
        let file = OpenFile(descriptor: descriptor, path: path)
        let opened = table.withLock { table in
            let id = table.nextID
            table.nextID += 1
            table.files[id] = file
            return DiskFile(id: id)
        }
        if mode != .readOnly {
            track(opened, at: path)
            parkIdleSegments()
        }
        return opened
    }

    package func close(_ file: DiskFile) {
        // Releasing the `OpenFile` may close its descriptor. Do that outside the lock, so that no other thread waits.
        _ = table.withLock { table in
            table.live.onClosed(file)
            return (table.files.removeValue(forKey: file.id), table.parked.removeValue(forKey: file.id))
        }
    }

    package func renumber(_ file: DiskFile) -> DiskFile? {
        table.withLock { table in
            if let parked = table.parked[file.id] {
                guard !parked.hasQueuedRanges, let path = table.live.path(of: file),
                    !parked.isMissing(at: absolute(path))
                else { return nil }
            } else {
                guard let open = table.files[file.id], !open.hasQueuedRanges.load(ordering: .acquiring), open.hasName
                else { return nil }
            }
            let id = table.nextID
            table.nextID += 1
            table.files[id] = table.files.removeValue(forKey: file.id)
            table.parked[id] = table.parked.removeValue(forKey: file.id)
            table.live.onRenumbered(file, to: DiskFile(id: id))
            return DiskFile(id: id)
        }
    }

    /// Returns the file for `sendfile`. From then on, `renumber` refuses to let it be overwritten.
    func openForSending(_ file: DiskFile) throws(DiskError) -> OpenFile {
        let open = try openFile(file, "sendfile")
        open.hasQueuedRanges.store(true, ordering: .releasing)
        // This fails if `renumber` has come before the flag.
        _ = try openFile(file, "sendfile")
        return open
    }

    package func size(_ file: DiskFile) throws(DiskError) -> UInt64 {
        try reading(file, "size", { open throws(DiskError) in try open.fileSize() }, orMapping: { UInt64($0.size) })
    }

    package func creationTime(_ file: DiskFile) -> UInt64 {
        let (open, parked) = table.withLock { ($0.files[file.id], $0.parked[file.id]) }
        return open.map { holdfast_creation_time($0.descriptor) } ?? parked?.creationTime ?? 0
    }

    package func read(_ file: DiskFile, offset: UInt64, count: Int) throws(DiskError) -> ByteSlice {
        try reading(
            file, "read", { open throws(DiskError) in try open.read(offset: offset, count: count) },
            orMapping: { parked throws(DiskError) in try parked.read(offset: offset, count: count) })
    }

    package func prefetch(_ file: DiskFile, _ range: Range<UInt64>) {
        guard let open = table.withLock({ $0.files[file.id] }), !range.isEmpty else { return }
        withExtendedLifetime(open) { holdfast_prefetch(open.descriptor, range.lowerBound, UInt64(range.count)) }
    }

    /// Uses the mapping of a parked file that cannot be opened again, for example because it was deleted.
    private func reading<Value>(
        _ file: DiskFile, _ operation: String, _ body: (OpenFile) throws(DiskError) -> Value,
        orMapping: (ParkedFile) throws(DiskError) -> Value
    ) throws(DiskError) -> Value {
        var open: OpenFile
        do {
            open = try openFile(file, operation)
        } catch {
            if let parked = table.withLock({ $0.parked[file.id] }) { return try orMapping(parked) }
            // The log writer may have rewritten the file meanwhile.
            open = try openFile(file, operation)
        }
        return try body(open)
    }

    package func write(_ file: DiskFile, offset: UInt64, _ pieces: [ByteSlice]) throws(DiskError) {
        try openFile(file, "write").write(offset: offset, pieces)
    }

    package func preallocate(_ file: DiskFile, size: UInt64) throws(DiskError) {
        try openFile(file, "preallocate").preallocate(size: size)
    }

    package func sync(_ file: DiskFile) throws(DiskError) {
        try openFile(file, "fdatasync").flush()
    }
}
