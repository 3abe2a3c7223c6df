import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Downloads objects, and prefetches the next ones. Given a directory, it caches a *copy* of each part there, so that
/// the part is downloaded only once, even if the command is run again. The copies take at most half of the free disk
/// space, because the entries since a base backup may be many times larger than the disk. A `CopyMeter` may stop the
/// caching earlier.
///
/// A copy cannot be stale, because objects are never overwritten with other bytes. A crash may leave it incomplete, so
/// `BackupReader` verifies it.
final class Downloads {
    /// Maximum number of objects that are being fetched, or wait in memory.
    private static let window = 8
    /// Maximum number of bytes of each such object. A larger one is fetched again when it is needed, so only one
    /// large object is in memory. The sizes in a list cannot replace this limit: a store may lie.
    static let windowObjectBytes = 2 * BackupSettings().partBytes
    private static let suffix = ".part"
    /// Space that a file may take beyond its size, in bytes.
    private static let blockBytes = 4096

    let store: any BlockingStore
    /// Whether each copy is removed when it is read, and no new one is made.
    var isLastReading = false
    /// Nil if all parts get a copy.
    var meter: CopyMeter?
    private let disk: (any Disk)?
    /// File names of the copies. The value is true if an earlier run has made the copy.
    private var copies: [ByteString: Bool] = [:]
    /// Space that is left for new copies, in bytes.
    private var room = 0
    private var open: [(name: String, isCopy: Bool, wait: BlockingStore.Download)] = []

    init(_ store: any BlockingStore, copies disk: (any Disk)?) throws {
        self.store = store
        self.disk = disk
        guard let disk else { return }
        let files = try disk.list("").filter { Self.isCopy($0.name) }
        for file in files { copies[ByteString(file.name)] = true }
        room = (Int(clamping: try disk.space().free) - files.reduce(0) { $0 + Int($1.size) }) / 2
    }

    /// Returns an object; nil if it does not exist. `upcoming` are the objects that will be read next.
    func read(_ name: String, before upcoming: some Swift.Sequence<String>, isKept: Bool = false) throws -> ByteSlice? {
        let wanted = [name] + upcoming.prefix(Self.window - 1)
        open = wanted.map { name in
            let isCopy = copies[Self.file(of: name)] != nil
            return open.first { $0.name == name && $0.isCopy == isCopy }
                ?? (name, isCopy, start(name, count: Self.windowObjectBytes))
        }
        let askedAt = meter?.now() ?? .zero
        var bytes: ByteSlice
        do {
            bytes = try open.removeFirst().wait()
            if bytes.count >= Self.windowObjectBytes { bytes = try start(name, count: .max)() }
        } catch let error as ObjectStoreError where error.kind == .notFound {
            return nil
        }
        let file = Self.file(of: name)
        if copies[file] != nil {
            if isLastReading { try remove(file) }
        } else if let disk, isKept, !isLastReading, bytes.count + Self.blockBytes <= room, meter?.wantsCopies != false {
            let arrivedAt = meter?.now() ?? .zero
            try write(bytes, as: file, to: disk)
            let writtenAt = meter?.now() ?? .zero
            meter?.add(bytes: bytes.count, waiting: arrivedAt - askedAt, writing: writtenAt - arrivedAt)
        }
        return bytes
    }

    private func write(_ bytes: ByteSlice, as file: ByteString, to disk: any Disk) throws {
        let handle = try disk.open(file.description, .createNew)
        defer { disk.close(handle) }
        try disk.write(handle, offset: 0, [bytes])
        if meter != nil, bytes.count >= CopyMeter.syncedBytes { try disk.sync(handle) }
        copies[file] = false
        room -= bytes.count + Self.blockBytes
    }

    /// Begins to read an object from its copy, or else from the store.
    private func start(_ name: String, count: Int) -> BlockingStore.Download {
        let file = Self.file(of: name)
        guard let disk, copies[file] != nil else { return store.startDownload(name, count: count) }
        return disk.startRead(file.description, count: count)
    }

    /// Removes the copy of a damaged object if an earlier run has made it: that run may have ended while it wrote the
    /// copy. Returns whether there was such a copy.
    func removeEarlierCopy(of name: String) throws -> Bool {
        guard copies[Self.file(of: name)] == true else { return false }
        try remove(Self.file(of: name))
        return true
    }

    func removeCopies() throws {
        for file in copies.keys.sorted() { try remove(file) }
    }

    private func remove(_ file: ByteString) throws {
        try disk?.removeIfPresent(file.description)
        copies[file] = nil
    }

    private static func file(of name: String) -> ByteString { ByteString(name + suffix).replacing("/", with: ".") }

    /// Whether a file has the name of a copy. The directory may have other files.
    private static func isCopy(_ file: String) -> Bool {
        file.hasSuffix(suffix) && file.dropFirst(16).hasPrefix(".parts.")
    }
}
