import Glibc
import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO

/// Keeps each object as a file below one directory. Requests run one after another.
final class DirectoryWorker: ObjectWorker {
    private let disk: SystemDisk
    private let jobs = WorkQueue<ObjectJob>()

    init(disk: SystemDisk) { self.disk = disk }

    func submit(_ job: ObjectJob) { jobs.push(job) }

    func stop() { jobs.close() }

    func run() {
        var directory = ObjectDirectory(disk: disk)
        while let taken = jobs.takeAll() {
            for job in taken {
                do {
                    job.finish(.success(try directory.perform(job.request)))
                } catch {
                    var kind = ObjectStoreError.Kind.refused
                    if case .get = job.request, error.isMissing { kind = .notFound }
                    job.finish(.failure(ObjectStoreError(kind, kind == .notFound ? "it does not exist" : "\(error)")))
                }
            }
        }
    }
}

struct ObjectDirectory {
    /// Beginning of the name of a file that is being written. Such files are in the root.
    private static let partial = ".partial-"

    let disk: any ObjectDisk
    private var hasRemovedLeftovers = false
    /// The names after the last page. Without them, each page would read the whole tree again.
    private var unlisted: (prefix: String, after: String?, names: ArraySlice<String>)?

    init(disk: any ObjectDisk) { self.disk = disk }

    mutating func perform(_ request: ObjectRequest) throws(DiskError) -> ObjectAnswer {
        switch request {
        case .get(let name, let offset, let count): return .bytes(try read(name, offset: offset, count: count))
        case .list(let prefix, let after): return .page(try page(prefix: prefix, after: after?.name))
        case .put(let name, let pieces):
            unlisted = nil
            if !hasRemovedLeftovers { try removeLeftovers() }
            try write(name, pieces)
        case .delete(let name): try remove(name)
        case .versioning, .lifecycle: return .keepsVersions(false)
        }
        return .done
    }

    /// The directories that contain `name`, from the root down.
    private func parents(of name: String) -> [String] {
        let bytes = Array(name.utf8)
        return [""]
            + bytes.indices.filter { bytes[$0] == UInt8(ascii: "/") }.map {
                String(decoding: bytes[..<$0], as: UTF8.self)
            }
    }

    private func write(_ name: String, _ pieces: [ByteSlice]) throws(DiskError) {
        let temporary = Self.partial + String(SystemEntropy().next(), radix: 16)
        let file = try disk.open(temporary, .createNew)
        defer { disk.close(file) }
        let parents = parents(of: name)
        do {
            try disk.write(file, offset: 0, pieces)
            try disk.sync(file)
            for parent in parents.dropFirst() { try createIfMissing(parent) }
            try disk.rename(temporary, to: name)
        } catch {
            try disk.removeIfPresent(temporary)
            throw error
        }
        // A process that has crashed may have created a directory without a sync.
        for parent in parents.reversed() { try disk.syncDirectory(parent) }
    }

    private func createIfMissing(_ directory: String) throws(DiskError) {
        do {
            try disk.createDirectory(directory)
        } catch {
            guard error.alreadyExists else { throw error }
        }
    }

    /// Removes the partial files of processes that have crashed. A younger file may belong to one that runs.
    private mutating func removeLeftovers() throws(DiskError) {
        let limit = SystemClock.wallMilliseconds - Duration.hours(1).wholeMilliseconds
        for entry in try disk.list("") where entry.name.hasPrefix(Self.partial) {
            guard let file = try disk.object(entry.name), file.modifiedMs < limit else { continue }
            try disk.removeIfPresent(entry.name)
        }
        hasRemovedLeftovers = true
    }

    private func read(_ name: String, offset: UInt64, count: Int) throws(DiskError) -> ByteSlice {
        let file = try disk.open(name, .readOnly)
        defer { disk.close(file) }
        let size = try disk.size(file)
        guard offset < size else { return .empty }
        let length = min(count, Int(clamping: size - offset))
        guard length <= ObjectRequest.maximumBytes else {
            throw DiskError(operation: "read", path: name, errno: EFBIG, reason: "the file is too large")
        }
        // Unreadable blocks become zeros. Checksums reveal them, and the rest of the object can still be used.
        return try disk.salvage(file, offset: offset, count: length).bytes
    }

    /// Removes a file, and the directories that it leaves empty.
    private func remove(_ name: String) throws(DiskError) {
        try disk.removeIfPresent(name)
        for parent in parents(of: name).reversed() {
            if !parent.isEmpty, disk.removeIfEmpty(parent) { continue }
            return try disk.syncDirectory(parent)
        }
    }

    private mutating func page(prefix: String, after: String?) throws(DiskError) -> ObjectPage {
        var rest: ArraySlice<String>
        if let unlisted, after != nil, unlisted.after == after, unlisted.prefix == prefix {
            rest = unlisted.names
        } else {
            let start = ByteString(after ?? "")
            rest = try names(in: "", prefix: ByteString(prefix)).filter { start < $0 }.sorted(by: <)
                .map(\.description)[...]
        }
        var objects: [StoredObject] = []
        while objects.count < ObjectPage.maximumCount, let name = rest.popFirst() {
            if let object = try disk.object(name) { objects.append(object) }
        }
        unlisted = rest.isEmpty ? nil : (prefix, objects.last?.name, rest)
        return ObjectPage(objects: objects, isTruncated: !rest.isEmpty)
    }

    /// Paths of the files below `directory`, which is empty or ends with a slash.
    private func names(in directory: String, prefix: ByteString) throws(DiskError) -> [ByteString] {
        let entries: [DirectoryEntry]
        do {
            entries = try disk.list(String(decoding: directory.utf8.dropLast(), as: UTF8.self))
        } catch {
            guard error.isMissing, !directory.isEmpty else { throw error }
            return []
        }
        var found: [ByteString] = []
        // Only root may read lost+found, which the root of a volume has.
        for entry in entries where !entry.name.hasPrefix(Self.partial) && entry.name != "lost+found" {
            let path = ByteString(directory + entry.name + (entry.isDirectory ? "/" : ""))
            guard path.hasPrefix(prefix) || entry.isDirectory && prefix.hasPrefix(path) else { continue }
            found += entry.isDirectory ? try names(in: path.description, prefix: prefix) : [path]
        }
        return found
    }
}

/// A disk with the two further calls that an `ObjectDirectory` needs.
protocol ObjectDisk: Disk {
    /// Nil if the file has been removed.
    func object(_ name: String) throws(DiskError) -> StoredObject?
    /// Removes a directory if it is empty. Returns whether it is gone.
    func removeIfEmpty(_ directory: String) -> Bool
}

extension SystemDisk: ObjectDisk {
    func removeIfEmpty(_ directory: String) -> Bool { rmdir(root + "/" + directory) == 0 || errno == ENOENT }

    func object(_ name: String) throws(DiskError) -> StoredObject? {
        var status = stat()
        guard stat(root + "/" + name, &status) == 0 else {
            let number = errno
            if number == ENOENT { return nil }
            throw DiskError(operation: "size", path: name, errno: number, reason: SystemError("", errno: number).reason)
        }
        let time = Duration.seconds(status.st_mtim.tv_sec) + .nanoseconds(status.st_mtim.tv_nsec)
        return StoredObject(name: name, size: UInt64(clamping: status.st_size), modifiedMs: time.wholeMilliseconds)
    }
}
