import HoldfastPorts
import Synchronization

/// Deletes files on its own thread, because freeing the blocks of a large file is slow and must not delay appends.
final class FileDeleter: Sendable {
    private let disk: SystemDisk
    private let paths = WorkQueue<String>()
    private let count = Atomic<UInt64>(0)

    init(disk: SystemDisk) { self.disk = disk }

    /// Renames the file and queues its deletion, so that the old name can be reused at once. The new name ends in
    /// `.tmp`, so the next start removes the file after a crash. A missing file is not an error.
    func discard(_ path: String) throws(DiskError) {
        let unique = "\(path).\(count.add(1, ordering: .relaxed).newValue)" + DiskOperation.discardedSuffix
        do {
            try disk.rename(path, to: unique)
            paths.push(unique)
        } catch {
            // A full disk may have no space for the new name, but it can still remove the file.
            try disk.removeIfPresent(path)
        }
    }

    /// Deletes the queued files until `close` is called. Blocks.
    func run(onFailure: (DiskError) -> Void) {
        while let taken = paths.takeAll() {
            for path in taken {
                do {
                    try disk.removeIfPresent(path)
                } catch {
                    onFailure(error)
                }
            }
        }
    }

    func close() { paths.close() }
}
