import HoldfastPorts

extension LogStore {
    /// Next background job; nil if there is none. Call this after opening, `append` and `onMaintenanceDone`.
    package func takeMaintenanceJob(mayPrepareSpare: Bool = true) -> MaintenanceJob? {
        if let job = (mayPrepareSpare ? spares.takeJob() : nil) ?? indexFiles.takeRemovalJob() { return job }
        guard mayWriteIndexes, let segment = indexFiles.nextToIndex(of: segments.dropLast(), flushed: flushedIndex)
        else { return nil }
        return indexFiles.takeWriteJob(for: segment, state: state)
    }

    /// Size of a segment without entries, in bytes.
    package static let segmentHeaderBytes = SegmentHeader.regionSize
    /// Size of an entry without a payload, in bytes.
    package static let entryHeaderBytes = EntryHeader.size

    /// Whether the file for the next segment is ready.
    package var hasSpareFile: Bool { !spares.ready.isEmpty }

    /// Whether the active segment has far outgrown its size, while the file for the next one is still being prepared.
    package var awaitsSpareFile: Bool {
        guard spares.isPreparing, !hasSpareFile, let active = segments.last else { return false }
        return active.end > settings.segmentBytes + max(settings.segmentBytes / 2, 1 << 20)
    }

    /// Preallocated space of the active segment that no entry uses yet, in bytes.
    package var bytesLeftInSegment: UInt64 {
        settings.segmentBytes - min(settings.segmentBytes, segments.last?.end ?? .max)
    }

    /// Total size of the spare files whose preparation has begun, and has ended, since the log was opened, in bytes.
    package var preparedBytes: (begun: UInt64, ended: UInt64) {
        let begun = spares.begunCount * settings.segmentBytes
        return (begun, begun - (spares.isPreparing ? settings.segmentBytes : 0))
    }

    /// Upper bound for the new disk space that appending entries of `bytes` takes.
    package func growth(byAppending bytes: UInt64) -> UInt64 {
        bytes - min(bytes, hasSpareFile ? settings.segmentBytes - Self.segmentHeaderBytes : bytesLeftInSegment)
    }

    /// Gives up a spare file, which the caller must close and remove. No other is prepared until `retryMaintenance`.
    package func releaseSpareFile() -> (file: DiskFile, path: String)? {
        spares.release().map { ($0.file, path($0.name)) }
    }

    /// Whether index files may be written now. False while a truncation or the removal of outdated index files is
    /// pending, because either could remove a new file with the same name.
    package var mayWriteIndexes: Bool { firstTruncatedIndex == nil && !indexFiles.hasOutdatedFiles }

    /// Records that `job` has ended. The returned operations remove the job's file if it is no longer needed. If the
    /// job failed, the log works without the file until `retryMaintenance` permits another attempt.
    package func onMaintenanceDone(_ job: MaintenanceJob, failure: DiskError?) -> [DiskOperation] {
        switch job.kind {
        case .spare(let name, let result): return spares.onPrepared(failure == nil ? result.value : nil, name: name)
        case .segmentIndex(let first, let last, let result):
            let segment = sealedSegment(first: first, last: last)
            indexFiles.onWriteDone(segment, first: first, isWritten: failure == nil && result.value == nil)
        case .removal: indexFiles.onRemovalDone()
        }
        return []
    }

    /// Permits failed jobs to run again. Call this periodically, or after disk space was freed.
    package func retryMaintenance() {
        spares.retry()
        indexFiles.retryAll()
    }

    /// Sealed segment with exactly the entries `first ... last`; nil if there is none, for example after a truncation.
    func sealedSegment(first: UInt64, last: UInt64) -> Segment? {
        segments.dropLast().first { $0.first == first && $0.last == last }
    }
}
