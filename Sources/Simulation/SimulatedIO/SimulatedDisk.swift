import HoldfastBytes
import HoldfastPorts

/// Disk in memory that can lose data like a real one. A power failure may undo any write without a later `sync`, and
/// any new, renamed or removed file name without a later `syncDirectory`. Not thread-safe.
package final class SimulatedDisk: RewritableDisk, @unchecked Sendable {
    /// Planned failure of one call: the next `skip` calls of `operation` succeed, the one after them fails.
    package struct Fault: Sendable {
        package var operation: String
        package var skip: Int
        package var errno: Int32
        package var reason: String

        package init(operation: String, skip: Int = 0, errno: Int32 = 5, reason: String = "Input/output error") {
            self.operation = operation
            self.skip = skip
            self.errno = errno
            self.reason = reason
        }
    }

    package private(set) var cacheIdentity: UInt64 = 1
    /// Creation time of all files. It changes when `restore` copies single files, but not when it restores a disk
    /// image.
    private var created: UInt64 = 1
    private var tree = SimulatedDiskTree()
    private var handles: [Int64: (file: SimulatedDiskFile, path: String)] = [:]
    private var live = LiveFiles()
    /// Whether `lose` was called since the process started. No live file can be missing otherwise.
    private var hasLostFiles = false
    private var nextHandle: Int64 = 1
    private var random: SimulationRandom

    package var capacity: UInt64 = 1 << 40
    /// Free bytes that `space` reports, whatever is written; nil for the true number.
    package var reportedFreeBytes: UInt64?
    package var faults: [Fault] = []
    /// Whether `rename` may move a file to another directory. A node must not do that.
    package var allowsMoves = false
    /// Open files that are being sent to clients, so they must not be overwritten: `renumber` returns nil for them.
    package var filesBeingSent: Set<DiskFile> = []
    /// Countdown to a power failure, in calls that change the disk. With 1, the power fails during the next such call;
    /// with nil, it never fails. After the failure, all changes fail until `losePower` or `killProcess` is called.
    package var callsUntilPowerLoss: Int?
    /// Called before each call that changes the disk. If it returns true, the power fails during that call.
    package var losesPower: ((_ operation: String, _ path: String) -> Bool)?
    /// Whether the power has failed, and `losePower` was not called yet.
    package var isWithoutPower: Bool { callsUntilPowerLoss == 0 }
    /// Number of calls so far that change the disk.
    package private(set) var changeCount = 0
    /// Number of bytes that were read so far.
    package private(set) var readByteCount = 0
    /// Number of calls that failed because `capacity` was reached.
    package private(set) var noSpaceErrorCount = 0
    /// True after a write has failed because it covers only a part of an unreadable block.
    package var hasFailedPartialWrite = false
    package private(set) var firedFaults: [Fault] = []

    package init(seed: UInt64) { random = SimulationRandom(seed: seed) }

    /// Simulates a power failure. Writes and names without a sync survive or are lost, at random. All files are closed.
    @discardableResult package func losePower() -> PowerLoss {
        defer { closeAll() }
        cacheIdentity += 1
        return tree.losePower(&random)
    }

    /// Simulates a process exit on a running machine: all writes survive, all files are closed.
    package func killProcess() { closeAll() }

    /// Copies all files to a new disk, on which everything is durable and no file is open.
    package func duplicate(seed: UInt64) -> SimulatedDisk {
        let copy = SimulatedDisk(seed: seed)
        copy.tree = tree.duplicate()
        copy.capacity = capacity
        copy.created = created
        return copy
    }

    /// Replaces all files by those of `copy`. With `asImage`, the files keep the creation times that they have in
    /// `copy`.
    package func restore(_ copy: SimulatedDisk, asImage: Bool) {
        closeAll()
        tree = copy.tree.duplicate()
        cacheIdentity += 1
        created = asImage ? copy.created : cacheIdentity
    }

    private func closeAll() {
        handles.removeAll()
        live = LiveFiles()
        hasLostFiles = false
        filesBeingSent = []
        callsUntilPowerLoss = nil
        losesPower = nil
    }

    /// Paths of all files, sorted.
    package var paths: [String] { tree.paths }
    package var usedBytes: UInt64 { UInt64(tree.usedBytes) }

    // MARK: Inspection and damage

    package func contents(_ path: String) -> [UInt8]? { tree.file(path)?.contents }

    /// Number of writes and changes of size that a file has had since its last sync.
    package func unsyncedChanges(of path: String) -> Int { tree.file(path)?.pendingCount ?? 0 }

    /// Current path of an open file; nil if it was deleted.
    package func path(of file: DiskFile) -> String? {
        handles[file.id].flatMap { open in paths.first { tree.file($0) === open.file } }
    }

    /// Former path of a deleted file that is still open; nil if there is none.
    package var deletedOpenFile: String? {
        let named = Set(tree.files.map(ObjectIdentifier.init))
        return handles.values.filter { !named.contains(ObjectIdentifier($0.file)) }.map(\.path).min()
    }

    package var hasUnreadable: Bool { tree.files.contains { !$0.isReadable(0..<$0.size) } }

    /// Old bytes that the newest writes have overwritten, with their offsets.
    package func replaced(_ path: String) -> [(offset: Int, bytes: [UInt8])] { tree.file(path)?.replaced ?? [] }

    /// Changes the stored bytes without a write, as a failing device does: for example, flips a bit or removes the end.
    package func damage(_ path: String, _ change: (inout [UInt8]) -> Void) {
        guard let file = tree.file(path) else { fatalError("SimulatedDisk: no file \(path)") }
        file.damage(change)
    }

    /// Removes a file without the node's knowledge, as an operator might.
    package func lose(_ path: String) {
        tree.remove(path)
        hasLostFiles = true
    }

    package func flip(_ path: String, byte: Int, mask: UInt8) {
        damage(path) { $0[byte] ^= mask }
    }

    /// Makes a block unreadable until it is overwritten. Returns false and changes nothing if it has un-synced writes.
    @discardableResult package func loseBlock(_ number: Int, of path: String) -> Bool {
        guard let file = tree.file(path) else { fatalError("SimulatedDisk: no file \(path)") }
        return file.loseBlock(number)
    }

    // MARK: Failures

    func failure(_ operation: String, _ path: String, _ errno: Int32, _ reason: String) -> DiskError {
        DiskError(operation: operation, path: path, errno: errno, reason: reason)
    }

    private func checkFault(_ operation: String, _ path: String) throws(DiskError) {
        guard let position = faults.firstIndex(where: { $0.operation == operation }) else { return }
        if faults[position].skip > 0 {
            faults[position].skip -= 1
            return
        }
        let fault = faults.remove(at: position)
        firedFaults.append(fault)
        throw failure(operation, path, fault.errno, fault.reason)
    }

    /// Counts a call that changes the disk. Throws if the call must fail at once. Returns true if the power fails
    /// during the call.
    private func beginChange(_ operation: String, _ path: String) throws(DiskError) -> Bool {
        changeCount += 1
        if callsUntilPowerLoss == nil, losesPower?(operation, path) == true { callsUntilPowerLoss = 1 }
        guard let left = callsUntilPowerLoss else {
            try checkFault(operation, path)
            return false
        }
        if left <= 0 { throw failure(operation, path, 5, "no power") }
        callsUntilPowerLoss = left - 1
        if left > 1 { try checkFault(operation, path) }
        return left == 1
    }

    private func endChange(_ operation: String, _ path: String, isLast: Bool) throws(DiskError) {
        if isLast { throw failure(operation, path, 5, "no power") }
    }

    private func resolve(_ file: DiskFile, _ operation: String) throws(DiskError) -> (SimulatedDiskFile, String) {
        guard let found = handles[file.id] else {
            throw failure(operation, "file \(file.id)", 9, "Bad file descriptor")
        }
        return found
    }

    private func reserve(
        _ file: SimulatedDiskFile, size: Int, _ operation: String, _ path: String
    ) throws(DiskError) {
        let extra = size - file.size
        if extra <= 0 { return }
        if UInt64(tree.usedBytes + extra) > capacity {
            noSpaceErrorCount += 1
            throw failure(operation, path, 28, "No space left on device")
        }
    }

    // MARK: Disk

    package func list(_ directory: String) throws(DiskError) -> [DirectoryEntry] {
        guard let entries = tree.list(directory) else {
            throw failure("list", directory, 2, "No such file or directory")
        }
        return entries
    }

    package func open(_ path: String, _ mode: OpenMode) throws(DiskError) -> DiskFile {
        let file: SimulatedDiskFile
        switch mode {
        case .readOnly, .readWrite:
            guard let found = tree.file(path) else { throw failure("open", path, 2, "No such file or directory") }
            file = found
        case .createNew:
            let isLast = try beginChange("create", path)
            guard tree.exists(SimulatedDiskTree.parent(path)) else {
                throw failure("open", path, 2, "No such file or directory")
            }
            guard !tree.exists(path) else { throw failure("open", path, 17, "File exists") }
            file = tree.create(path)
            try endChange("create", path, isLast: isLast)
        }
        defer { nextHandle += 1 }
        handles[nextHandle] = (file, path)
        if mode != .readOnly {
            forget(path)
            live.add(DiskFile(id: nextHandle), at: path)
        }
        return DiskFile(id: nextHandle)
    }

    package func close(_ file: DiskFile) {
        handles[file.id] = nil
        live.onClosed(file)
    }

    package func renumber(_ file: DiskFile) -> DiskFile? {
        guard !filesBeingSent.contains(file), path(of: file) != nil, let found = handles.removeValue(forKey: file.id)
        else { return nil }
        defer { nextHandle += 1 }
        handles[nextHandle] = found
        live.onRenumbered(file, to: DiskFile(id: nextHandle))
        return DiskFile(id: nextHandle)
    }

    package func size(_ file: DiskFile) throws(DiskError) -> UInt64 {
        UInt64(try resolve(file, "size").0.size)
    }

    package func creationTime(_ file: DiskFile) -> UInt64 { created }

    package func read(_ file: DiskFile, offset: UInt64, count: Int) throws(DiskError) -> ByteSlice {
        let (found, path) = try resolve(file, "read")
        try checkFault("read", path)
        guard offset < UInt64(found.size) else { return .empty }
        let end = min(Int(offset) + count, found.size)
        guard found.isReadable(Int(offset)..<end) else { throw failure("read", path, 5, "Input/output error") }
        readByteCount += end - Int(offset)
        return found.read(offset: Int(offset), count: count)
    }

    package func write(_ file: DiskFile, offset: UInt64, _ pieces: [ByteSlice]) throws(DiskError) {
        let (found, path) = try resolve(file, "write")
        var bytes: [UInt8] = []
        bytes.reserveCapacity(pieces.reduce(0) { $0 + $1.count })
        for piece in pieces { piece.withUnsafeBytes { bytes.append(contentsOf: $0) } }
        let isLast: Bool
        do throws(DiskError) {
            isLast = try beginChange("write", path)
        } catch {
            // A failed write may have stored some of its first bytes.
            if !isWithoutPower { found.write(offset: Int(offset), Array(bytes.prefix(random.below(bytes.count + 1)))) }
            throw error
        }
        guard found.isWritable(Int(offset)..<Int(offset) + bytes.count) else {
            hasFailedPartialWrite = true
            throw failure("write", path, 5, "Input/output error")
        }
        try reserve(found, size: Int(offset) + bytes.count, "write", path)
        found.write(offset: Int(offset), bytes)
        try endChange("write", path, isLast: isLast)
    }

    package func preallocate(_ file: DiskFile, size: UInt64) throws(DiskError) {
        let (found, path) = try resolve(file, "preallocate")
        let isLast = try beginChange("preallocate", path)
        try reserve(found, size: Int(size), "preallocate", path)
        if found.size < Int(size) { found.resize(Int(size)) }
        try endChange("preallocate", path, isLast: isLast)
    }

    package func sync(_ file: DiskFile) throws(DiskError) {
        let (found, path) = try resolve(file, "sync")
        do throws(DiskError) {
            // After a power failure during the sync, the writes are still un-synced.
            if try beginChange("sync", path) { throw failure("sync", path, 5, "no power") }
        } catch {
            if callsUntilPowerLoss == nil { found.clearPending() }
            throw error
        }
        found.sync()
    }

    package func createDirectory(_ path: String) throws(DiskError) {
        let isLast = try beginChange("createDirectory", path)
        guard tree.exists(SimulatedDiskTree.parent(path)) else {
            throw failure("createDirectory", path, 2, "No such file or directory")
        }
        guard !tree.exists(path) else { throw failure("createDirectory", path, 17, "File exists") }
        tree.createDirectory(path)
        try endChange("createDirectory", path, isLast: isLast)
    }

    package func rename(_ from: String, to: String) throws(DiskError) {
        let isLast = try beginChange("rename", from)
        guard tree.exists(from) else { throw failure("rename", from, 2, "No such file or directory") }
        guard allowsMoves || SimulatedDiskTree.parent(from) == SimulatedDiskTree.parent(to) else {
            throw failure("rename", from, 18, "Invalid cross-device link")
        }
        tree.rename(from, to: to)
        forget(to)
        live.onRenamed(from, to: to)
        forget(from)
        try endChange("rename", from, isLast: isLast)
    }

    package func remove(_ path: String) throws(DiskError) {
        let isLast = try beginChange("remove", path)
        forget(path)
        guard tree.exists(path) else { throw failure("remove", path, 2, "No such file or directory") }
        guard tree.list(path)?.isEmpty ?? true else { throw failure("remove", path, 39, "Directory not empty") }
        tree.remove(path)
        try endChange("remove", path, isLast: isLast)
    }

    package func syncDirectory(_ path: String) throws(DiskError) {
        guard tree.exists(path) else { throw failure("syncDirectory", path, 2, "No such file or directory") }
        if try beginChange("syncDirectory", path) { throw failure("syncDirectory", path, 5, "no power") }
        tree.sync(path)
    }

    package func space() throws(DiskError) -> DiskSpace {
        let used = UInt64(tree.usedBytes)
        return DiskSpace(free: reportedFreeBytes ?? (used > capacity ? 0 : capacity - used), total: capacity)
    }

    // MARK: Live files

    private func forget(_ path: String) {
        for file in live.forget(path) { close(file) }
    }

    package func keep(_ path: String) throws(DiskError) {
        let file = try open(path, .readOnly)
        forget(path)
        live.add(file, at: path, isKept: true)
    }

    package func missingFiles() -> [DiskFile] { hasLostFiles ? live.all.filter { missingPath(of: $0) != nil } : [] }

    package func missingPath(of file: DiskFile) -> String? {
        live.path(of: file).flatMap { tree.file($0) === handles[file.id]?.file ? nil : $0 }
    }

    /// Does nothing, because `lose` removes only files.
    package func prepareDirectories(for paths: [String]) {}

    package func substitute(_ copy: DiskFile, at temporary: String, for file: DiskFile, at path: String) {
        tree.rename(temporary, to: path)
        handles[file.id] = handles[copy.id].map { ($0.file, path) }
    }
}
