import HoldfastBytes
import HoldfastPorts

/// Result of a check of the state file and the snapshot in use. `ScrubJob` checks the segments.
package struct OtherDamage: Sendable {
    package let isStateDamaged: Bool
    /// Snapshot in use, if its file is damaged or gone.
    package let snapshot: SnapshotMetadata?
}

/// Checks of the state file, the snapshot and the index files (sidecars), which this node can restore without peers.
extension LogStore {
    /// Checks the state file and the snapshot in use. A state file that is being written may look damaged. It is then
    /// written once more, which does no harm.
    package func otherScrubJob() -> SnapshotJob<OtherDamage> {
        let statePath = path(FileNames.state)
        let snapshot = newestSnapshot
        let group = settings.group
        return SnapshotJob { (disk: any Disk) throws(DiskFailure) in
            let file = try disk.open(statePath, .readOnly)
            defer { disk.close(file) }
            var isStateDamaged = false
            for offset in LogState.slotOffsets {
                let slot = LogState.decode(try disk.salvage(file, offset: offset, count: LogState.slotSize).bytes)
                isStateDamaged = isStateDamaged || slot == nil
            }
            var damaged: SnapshotMetadata?
            if let snapshot {
                do throws(DiskFailure) {
                    let content = try SnapshotFile.read(disk, path: snapshot.path, group: group, keepsState: false)
                    if case .damaged = content { damaged = snapshot }
                } catch {
                    guard error.isMissing else { throw error }
                    damaged = snapshot
                }
            }
            return OtherDamage(isStateDamaged: isStateDamaged, snapshot: damaged)
        }
    }

    package static func isSidecarIntact(_ disk: any Disk, of segment: StoredSegment) throws(DiskFailure) -> Bool {
        try segment.sidecar.readAll(disk) != nil
    }

    package func rewriteState() -> [DiskOperation] { saveState() }
}
