import HoldfastPorts
import Synchronization

/// Deletes files on a thread of its own. Freeing the blocks of a large file takes long, and appends must not wait.
final class FileDeleter: Sendable {
    private let disk: SystemDisk
    private let paths = WorkQueue<String>()
    private let count = Atomic<UInt64>(0)

    init(disk: SystemDisk) { self.disk = disk }

    /// Gives the file a unique name and queues its deletion, so a new file with the old name is safe at once. The name
    /// ends in `.tmp`: after a crash, the next start removes such files. A file that is already gone is no error.
    func discard(_ path: String) throws(DiskError) {
        let unique = "\(path).deleted-\(count.add(1, ordering: .relaxed).newValue).tmp"
        do {
            try disk.rename(path, to: unique)
            paths.push(unique)
        } catch {
            // A full disk may have no space for the new name, but it can still remove the file.
            if !error.isMissing { try disk.removeIfPresent(path) }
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
