import Glibc
import HoldfastCSystem
import HoldfastPorts
import Synchronization

/// An open file. Its descriptor closes with the last reference.
final class OpenFile: Sendable {
    let descriptor: Int32
    /// Path relative to the disk's root, for messages.
    let path: String
    /// Whether parts of the file were ever queued for a socket. Such a file must not be overwritten, because sendfile
    /// uses its pages without a copy and does not report when it has finished with them.
    let hasQueuedRanges = Atomic<Bool>(false)
    let hasUnsyncedWrites = Atomic<Bool>(false)
    /// Value of `SystemDisk.Table.uses` at the last use.
    let lastUse = Atomic<UInt64>(0)

    init(descriptor: Int32, path: String) {
        self.descriptor = descriptor
        self.path = path
    }

    deinit { holdfast_close(descriptor) }

    var hasName: Bool { holdfast_has_name(descriptor) == 1 }

    func failure(_ operation: String, _ code: Int) -> DiskError {
        diskFailure(operation, path, Int32(truncatingIfNeeded: -code))
    }

    func checkOffset(_ operation: String, _ offset: UInt64, _ count: Int) throws(DiskError) {
        let (end, overflow) = offset.addingReportingOverflow(UInt64(max(count, 0)))
        if overflow || end > UInt64(Int64.max) { throw failure(operation, -Int(EINVAL)) }
    }
}

func diskFailure(_ operation: String, _ path: String, _ errno: Int32) -> DiskError {
    DiskError(operation: operation, path: path, errno: errno, reason: systemErrorText(errno))
}
