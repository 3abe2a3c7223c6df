import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Settings and I/O of a `RaftReplica`.
package struct ReplicaEnvironment {
    let settings: ReplicationSettings
    /// Blocking access to the disk, for start-up only.
    let disk: any Disk
    let queue: any DiskQueue
    let transport: any Transport
    let clock: any Clock
    let entropy: any Entropy
    /// Checks of the files whose contents the state machine defines.
    package var formats = OwnerFormats()
    /// See `EntryCache.init`.
    package var isShortLived: (ByteSlice) -> Bool = { _ in false }
    /// Time for which this node keeps backups, which it tells its peers; nil if it has no bucket.
    package var backupKeepTime: Duration?

    package init(
        settings: ReplicationSettings, disk: any Disk, queue: any DiskQueue, transport: any Transport, clock: any Clock,
        entropy: any Entropy
    ) {
        self.settings = settings
        self.disk = disk
        self.queue = queue
        self.transport = transport
        self.clock = clock
        self.entropy = entropy
    }
}
