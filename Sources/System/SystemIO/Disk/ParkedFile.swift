import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import Synchronization

/// An open file without a descriptor. A memory mapping keeps the file in existence instead, so that it can still be
/// rewritten if another program deletes it. Only then is the mapping read; until then it takes no memory.
final class ParkedFile: Sendable {
    /// Number of bytes that fit into any pipe.
    private static let pipeBytes = 4096
    /// The pipe for `read`. It exists before the first file is parked, so a read needs no free descriptor.
    private static let shared = Pipe()

    private final class Pipe: Sendable {
        let ends = Mutex<[Int32]>([-1, -1])
    }

    let path: String
    let size: Int
    let creationTime: UInt64
    /// See `OpenFile.hasQueuedRanges`.
    let hasQueuedRanges: Bool
    private let device: dev_t
    private let inode: ino_t
    private let address: UInt

    /// Fails if the file cannot be mapped.
    init?(_ file: OpenFile) {
        defer { withExtendedLifetime(file) {} }
        var status = stat()
        guard Self.shared.ends.withLock({ $0[0] >= 0 || pipe(&$0) == 0 }), fstat(file.descriptor, &status) == 0,
            let mapping = mmap(nil, status.st_size, PROT_READ, MAP_SHARED, file.descriptor, 0), mapping != MAP_FAILED
        else { return nil }
        path = file.path
        size = status.st_size
        creationTime = holdfast_creation_time(file.descriptor)
        hasQueuedRanges = file.hasQueuedRanges.load(ordering: .acquiring)
        device = status.st_dev
        inode = status.st_ino
        address = UInt(bitPattern: mapping)
    }

    deinit { munmap(UnsafeMutableRawPointer(bitPattern: address), size) }

    private func isSame(_ status: stat) -> Bool { status.st_dev == device && status.st_ino == inode }

    /// Whether `absolutePath` leads to no file, or to another one.
    func isMissing(at absolutePath: String) -> Bool {
        var status = stat()
        return stat(absolutePath, &status) == 0 ? !isSame(status) : errno == ENOENT || errno == ENOTDIR
    }

    /// Opens the file again. Another file in its place counts as a missing one.
    func open(_ path: String, at absolutePath: String) throws(DiskError) -> OpenFile {
        let descriptor = holdfast_open(absolutePath, HOLDFAST_OPEN_READ_WRITE)
        if descriptor < 0 { throw diskFailure("open", path, descriptor == -ENOTDIR ? ENOENT : -descriptor) }
        let file = OpenFile(descriptor: descriptor, path: path)
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw diskFailure("open", path, errno) }
        guard isSame(status) else { throw diskFailure("open", path, ENOENT) }
        file.hasQueuedRanges.store(hasQueuedRanges, ordering: .releasing)
        return file
    }

    /// Copies through a pipe, so that an unreadable page gives an error. A direct access would terminate the process.
    func read(offset: UInt64, count: Int) throws(DiskError) -> ByteSlice {
        let start = Int(min(offset, UInt64(size)))
        let storage = ByteStorage(capacity: min(max(count, 0), size - start))
        defer { withExtendedLifetime(self) {} }
        for done in stride(from: 0, to: storage.capacity, by: Self.pipeBytes) {
            let length = min(storage.capacity - done, Self.pipeBytes)
            let isCopied = Self.shared.ends.withLock { ends in
                let written = write(ends[1], UnsafeRawPointer(bitPattern: address + UInt(start + done)), length)
                return written > 0 && Glibc.read(ends[0], storage.base + done, written) == length
            }
            guard isCopied else { throw diskFailure("read", path, EIO) }
        }
        return ByteSlice(storage: storage, lower: 0, count: storage.capacity)
    }
}
