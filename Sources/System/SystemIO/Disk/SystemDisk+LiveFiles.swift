import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import Synchronization

/// Path and inode of a live file. Checking them takes one system call, which is cheap enough for each commit.
struct FileLocation {
    let file: DiskFile
    fileprivate let path: String
    fileprivate var inode = holdfast_inode()

    var isUnchanged: Bool { holdfast_leads_to(path, inode) == 1 }
}

extension SystemDisk: RewritableDisk {
    /// Place at which `file` should be; nil if it is not live, or if the kernel does not report its inode.
    func location(of file: DiskFile) -> FileLocation? {
        guard case (let open?, let path?) = table.withLock({ ($0.files[file.id], $0.live.path(of: file)) })
        else { return nil }
        var location = FileLocation(file: file, path: absolute(path))
        return withExtendedLifetime(open) { holdfast_inode_of(open.descriptor, &location.inode) } == 0 ? location : nil
    }

    package func keep(_ path: String) throws(DiskError) { track(try open(path, .readOnly), at: path, isKept: true) }

    /// Names small files in the root that others may replace, such as the cluster key. Their last contents are
    /// written again only together with missing live files.
    package func keepCompanions(_ names: [String]) {
        table.withLock { for name in names { $0.companions[name] = .some(nil) } }
        reopenCompanions()
    }

    private func reopenCompanions() {
        for name in table.withLock({ Array($0.companions.keys) }) {
            let descriptor = holdfast_open(absolute(name), HOLDFAST_OPEN_READ)
            guard descriptor >= 0 else { continue }
            let file = OpenFile(descriptor: descriptor, path: name)
            _ = table.withLock { $0.companions.updateValue(file, forKey: name) }
        }
    }

    func track(_ file: DiskFile, at path: String, isKept: Bool = false) {
        forget(path)
        table.withLock { $0.live.add(file, at: path, isKept: isKept) }
    }

    func forget(_ path: String) {
        for file in table.withLock({ $0.live.forget(path) }) { close(file) }
    }

    package func missingFiles() -> [DiskFile] {
        reopenCompanions()
        parkIdleSegments()
        return table.withLock { $0.live.all }.filter { missingPath(of: $0) != nil }
    }

    package func missingPath(of file: DiskFile) -> String? {
        let (open, parked, path) = table.withLock { ($0.files[file.id], $0.parked[file.id], $0.live.path(of: file)) }
        defer { withExtendedLifetime(open) {} }
        guard let path else { return nil }
        let name = absolute(path)
        guard open.map({ holdfast_is_at($0.descriptor, name) == 0 }) ?? parked?.isMissing(at: name) ?? false else {
            return nil
        }
        // Another thread may have renamed or removed the file meanwhile.
        return table.withLock { $0.live.path(of: file) } == path ? path : nil
    }

    package func prepareDirectories(for paths: [String]) throws(DiskError) {
        if holdfast_is_at(rootDescriptor, root) == 0 { try replaceRoot() }
        let live = table.withLock { $0.live }
        let inUse = Set(live.all.compactMap(live.path)).subtracting(paths).map(Self.directory)
        for directory in Set(paths.map(Self.directory)).subtracting(inUse + [""]) {
            // Files of another log must neither be overwritten nor be mixed with this one.
            if paths.contains(where: { Self.directory(of: $0) == directory && exists($0) }) {
                let result = holdfast_rename(absolute(directory), absolute("\(directory).replaced-\(time(nil))"))
                if result < 0 { throw diskFailure("moving aside", directory, -result) }
            }
            try createDirectory(directory)
        }
        for case (let name, let file?) in table.withLock({ $0.companions }) where !exists(name) {
            let temporary = name + ".rewritten.tmp"
            try removeIfPresent(temporary)
            let copy = try open(temporary, .createNew)
            defer { close(copy) }
            try write(copy, offset: 0, [try file.read(offset: 0, count: Int(try file.fileSize()))])
            try sync(copy)
            try rename(temporary, to: name)
        }
        try syncDirectory("")
    }

    private func exists(_ path: String) -> Bool { access(absolute(path), F_OK) == 0 }

    /// Creates and locks the root again. Refuses another file system: if the volume was unmounted, its return would
    /// hide all later writes.
    private func replaceRoot() throws(DiskError) {
        let made = holdfast_mkdir(root)
        if made < 0 && made != -EEXIST { throw diskFailure("creating", root, -made) }
        let descriptor = holdfast_open_directory(root)
        if descriptor < 0 { throw diskFailure("opening", root, -descriptor) }
        defer { holdfast_close(descriptor) }
        var old = stat()
        var new = stat()
        guard fstat(rootDescriptor, &old) == 0, fstat(descriptor, &new) == 0, old.st_dev == new.st_dev else {
            if made == 0 { _ = holdfast_remove(root) }
            throw DiskError(operation: "opening", path: root, errno: EXDEV, reason: "it is on another file system now")
        }
        try Self.syncParent(of: root)
        var result = holdfast_lock_exclusive(descriptor)
        if result >= 0 {
            try markRootAsAbandoned()
            result = holdfast_redirect(rootDescriptor, descriptor)
        }
        if result < 0 { throw diskFailure("locking", root, -result) }
    }

    /// Marks a root that was only moved or unmounted. Its files would look current, but lack all later writes.
    private func markRootAsAbandoned() throws(DiskError) {
        let isMarked = mkdirat(rootDescriptor, Self.abandonedMark, 0o700) == 0 || errno == EEXIST
        if !isMarked, errno == ENOENT { return }
        guard isMarked, fsync(rootDescriptor) == 0 else { throw diskFailure("marking the former", root, errno) }
    }

    private static let abandonedMark = "abandoned"

    /// Throws if a running node has left this directory, and has gone on in another one.
    package func requireNotAbandoned() throws(DiskError) {
        guard exists(Self.abandonedMark) else { return }
        let reason = """
            it was moved or unmounted while the node was running. The newer data is at the former path, or under the \
            mount point. Use that, or remove '\(Self.abandonedMark)' here to discard it
            """
        throw DiskError(operation: "opening", path: root, errno: ESTALE, reason: reason)
    }

    package func substitute(
        _ copy: DiskFile, at temporary: String, for file: DiskFile, at path: String
    ) throws(DiskError) {
        let new = try openFile(copy, "rewriting")
        let renamed = holdfast_rename(absolute(temporary), absolute(path))
        if renamed < 0 { throw diskFailure("rewriting", path, -renamed) }
        let (old, parked) = table.withLock { table in
            let parked = table.parked.removeValue(forKey: file.id)
            if parked != nil { table.files[file.id] = new }
            return (table.use(file), parked)
        }
        defer { withExtendedLifetime((old, parked, new)) {} }
        guard let old, parked == nil else { return }
        let result = holdfast_redirect(old.descriptor, new.descriptor)
        if result < 0 { throw diskFailure("rewriting", path, -result) }
    }
}
