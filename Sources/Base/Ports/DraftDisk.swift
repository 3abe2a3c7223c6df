import HoldfastBytes

/// A `Disk` for files that are useless until all of them are complete. `sync`, `syncDirectory` and `close` may return
/// before they have run. So a crash before `finish` returns can leave any part of the changes, in any order.
package protocol DraftDisk: Disk {
    /// The disk that has the files.
    var base: any Disk { get }
    /// Waits until all earlier calls have run. Throws if one of them has failed.
    func finish() throws(DiskError)
}

extension DraftDisk {
    package var cacheIdentity: UInt64 { base.cacheIdentity }

    package func list(_ directory: String) throws(DiskError) -> [DirectoryEntry] { try base.list(directory) }
    package func open(_ path: String, _ mode: OpenMode) throws(DiskError) -> DiskFile { try base.open(path, mode) }
    /// Always nil: a pending call may still use the old id.
    package func renumber(_ file: DiskFile) -> DiskFile? { nil }
    package func size(_ file: DiskFile) throws(DiskError) -> UInt64 { try base.size(file) }
    package func creationTime(_ file: DiskFile) -> UInt64 { base.creationTime(file) }

    package func read(_ file: DiskFile, offset: UInt64, count: Int) throws(DiskError) -> ByteSlice {
        try base.read(file, offset: offset, count: count)
    }

    package func write(_ file: DiskFile, offset: UInt64, _ pieces: [ByteSlice]) throws(DiskError) {
        try base.write(file, offset: offset, pieces)
    }

    package func preallocate(_ file: DiskFile, size: UInt64) throws(DiskError) {
        try base.preallocate(file, size: size)
    }

    package func createDirectory(_ path: String) throws(DiskError) { try base.createDirectory(path) }
    package func rename(_ from: String, to: String) throws(DiskError) { try base.rename(from, to: to) }
    package func remove(_ path: String) throws(DiskError) { try base.remove(path) }
    package func space() throws(DiskError) -> DiskSpace { try base.space() }
    /// Does nothing: no node runs from a draft.
    package func keep(_ path: String) {}
    package func missingFiles() -> [DiskFile] { [] }
}
