import Glibc
import HoldfastCSystem
import HoldfastPorts
import Synchronization

extension SystemDisk {
    package func list(_ directory: String) throws(DiskError) -> [DirectoryEntry] {
        var stream: OpaquePointer?
        let opened = holdfast_directory_open(absolute(directory), &stream)
        if opened < 0 { throw diskFailure("listing", directory, -opened) }
        defer { holdfast_directory_close(stream) }
        var entries: [DirectoryEntry] = []
        var name: UnsafePointer<CChar>?
        while true {
            let result = holdfast_directory_next(stream, &name)
            if result < 0 { throw diskFailure("listing", directory, -result) }
            guard result > 0, let name else { break }
            if let entry = try entry(named: String(cString: name), in: directory) { entries.append(entry) }
        }
        return entries.sorted { $0.name < $1.name }
    }

    /// Returns the directory entry with its size; nil if the file was removed after it was listed.
    private func entry(named name: String, in directory: String) throws(DiskError) -> DirectoryEntry? {
        var status = holdfast_file_status()
        let result = holdfast_status_at(absolute(directory) + "/" + name, &status)
        if result == -ENOENT { return nil }
        if result < 0 { throw diskFailure("size", directory + "/" + name, -result) }
        return DirectoryEntry(name: name, size: status.size, isDirectory: status.is_directory != 0)
    }

    /// Creates a directory; succeeds if it exists already.
    package func createDirectory(_ path: String) throws(DiskError) {
        let result = holdfast_mkdir(absolute(path))
        if result == -EEXIST {
            var status = holdfast_file_status()
            if holdfast_status_at(absolute(path), &status) == 0, status.is_directory != 0 { return }
        }
        if result < 0 { throw diskFailure("creating directory", path, -result) }
    }

    /// Takes all permissions from group and others, for the root and for everything below it. Symbolic links are not
    /// followed. Files of other owners stay as they are: in Kubernetes, the volume itself belongs to root.
    package func restrictToOwner() throws(DiskError) { try restrictToOwner(".", isRoot: true) }

    private func restrictToOwner(_ path: String, isRoot: Bool = false) throws(DiskError) {
        var status = stat()
        guard lstat(root + "/" + path, &status) == 0 else { throw diskFailure("reading the mode", path, errno) }
        let kind = status.st_mode & S_IFMT
        let isOwn = status.st_uid == geteuid()
        guard kind == S_IFDIR || kind == S_IFREG else { return }
        if isOwn, status.st_mode & 0o077 != 0, chmod(absolute(path), status.st_mode & 0o7700) != 0 {
            throw diskFailure("chmod", path, errno)
        }
        guard kind == S_IFDIR, isOwn || isRoot else { return }
        for entry in try list(path) { try restrictToOwner(path + "/" + entry.name) }
    }

    package func rename(_ from: String, to: String) throws(DiskError) {
        forget(to)
        let result = holdfast_rename(absolute(from), absolute(to))
        if result < 0 { throw diskFailure("rename to \(to)", from, -result) }
        table.withLock { $0.live.onRenamed(from, to: to) }
        forget(from)
    }

    /// Removes a file or an empty directory.
    package func remove(_ path: String) throws(DiskError) {
        forget(path)
        let result = holdfast_remove(absolute(path))
        if result < 0 { throw diskFailure("remove", path, -result) }
    }

    package func syncDirectory(_ path: String) throws(DiskError) {
        let descriptor = holdfast_open_directory(absolute(path))
        if descriptor < 0 { throw diskFailure("opening directory", path, -descriptor) }
        let result = holdfast_fsync(descriptor)
        holdfast_close(descriptor)
        if result < 0 { throw diskFailure("fsync of directory", path, -result) }
    }

    package func space() throws(DiskError) -> DiskSpace {
        var free: UInt64 = 0
        var total: UInt64 = 0
        let result = holdfast_disk_space(root, &free, &total)
        if result < 0 { throw diskFailure("free space", root, -result) }
        return DiskSpace(free: free, total: total)
    }
}
