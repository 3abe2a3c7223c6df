import HoldfastBytes
import HoldfastPorts

extension LogStore {
    /// Next background job; nil if there is none. Call this after opening, `append` and `onMaintenanceDone`.
    package func takeMaintenanceJob() -> MaintenanceJob? {
        if spares.count < settings.spareSegments && !maintenance.isPreparingSpare && !maintenance.isSparePaused {
            return spareJob()
        }
        return removalJob() ?? sidecarJob()
    }

    /// False while outdated index files are still to be removed, because a new one could have the same name.
    package var mayWriteIndexes: Bool { firstAfterCut == nil && maintenance.late.isEmpty && !maintenance.isRemoving }

    /// Records that `job` has ended. The returned operations remove the file that it prepared, if that is not needed
    /// any more. If the job failed, the log works without the file until `retryMaintenance` permits another attempt.
    package func onMaintenanceDone(_ job: MaintenanceJob, failure: DiskFailure?) -> [DiskOperation] {
        switch job.kind {
        case .spare(let name, let result):
            maintenance.isPreparingSpare = false
            guard failure == nil, let file = result.value else {
                maintenance.isSparePaused = true
                return []
            }
            if spares.count < settings.spareSegments {
                spares.append(SpareSegment(file: file, name: name))
                return []
            }
            return [.close(file), .remove(path(name)), .syncDirectory(directory)]
        case .sidecar(let first, let last, let result):
            maintenance.isIndexing = false
            onIndexed(first: first, last: last, isWritten: failure == nil && result.value == nil)
        case .removal: maintenance.isRemoving = false
        }
        return []
    }

    /// Permits jobs that have failed to run again. Call this now and then, for example after disk space was freed.
    package func retryMaintenance() {
        maintenance.isSparePaused = false
        maintenance.unindexable.removeAll()
    }

    private func onIndexed(first: UInt64, last: UInt64, isWritten: Bool) {
        let sealed = segments.dropLast().first { $0.first == first && $0.last == last }
        if let sealed {
            if isWritten { sealed.hasSidecar = true } else { maintenance.unindexable.insert(first) }
        } else if isWritten {
            maintenance.late.append(path(FileNames.sidecar(first)))
        }
    }

    /// Creates a job that removes outdated index files. `DiskQueue.submit` could run the removal too late, when a new
    /// index file already has the same name.
    private func removalJob() -> MaintenanceJob? {
        if maintenance.late.isEmpty || maintenance.isRemoving { return nil }
        let paths = maintenance.late
        maintenance.late = []
        maintenance.isRemoving = true
        let directory = directory
        return MaintenanceJob(kind: .removal(paths)) { (disk: any Disk) throws(DiskFailure) in
            for path in paths { try disk.removeIfPresent(path) }
            try disk.syncDirectory(directory)
        }
    }

    private func spareJob() -> MaintenanceJob {
        maintenance.isPreparingSpare = true
        let name = FileNames.spare(maintenance.takeSpareNumber())
        let path = path(name)
        let directory = directory
        let size = settings.segmentBytes
        let result = JobResult<DiskFile>()
        return MaintenanceJob(kind: .spare(name: name, result)) { (disk: any Disk) throws(DiskFailure) in
            result.value = try LogStore.createSpare(disk, path: path, directory: directory, size: size)
        }
    }

    private static func createSpare(
        _ disk: any Disk, path: String, directory: String, size: UInt64
    ) throws(DiskFailure) -> DiskFile {
        let file = try disk.open(path, .createNew)
        do throws(DiskFailure) {
            try disk.preallocate(file, size: size)
            try disk.sync(file)
            try disk.syncDirectory(directory)
            return file
        } catch {
            disk.close(file)
            try disk.removeIfPresent(path)
            throw error
        }
    }

    /// Creates a job that writes the index file (sidecar) of a sealed segment. All entries of the segment must be
    /// durable, or the job might read entries that are not written yet.
    private func sidecarJob() -> MaintenanceJob? {
        if maintenance.isIndexing || !mayWriteIndexes { return nil }
        let candidate = segments.dropLast().first {
            !$0.hasSidecar && !$0.isDamaged && $0.last <= flushedIndex && $0.count > 0
                && !maintenance.unindexable.contains($0.first)
        }
        guard let candidate else { return nil }
        maintenance.isIndexing = true
        let result = JobResult<DamagedRange>()
        let header = candidate.header
        let first = candidate.first
        let last = candidate.last
        let state = state
        let directory = directory
        let kind = MaintenanceJob.Kind.sidecar(first: first, last: last, result)
        return MaintenanceJob(kind: kind) { (disk: any Disk) throws(DiskFailure) in
            result.value = try Sidecar.build(disk, directory: directory, header: header, last: last, state: state)
        }
    }
}
