import HoldfastPorts

/// Schedules the work on the index files of sealed segments. It writes segment indexes (`.idx`), one at a time. It
/// removes outdated segment indexes and offset indexes (`.rows`).
struct IndexFiles {
    private let directory: String
    private var isWriting = false
    private var isRemoving = false
    /// Paths of index files to remove: they are damaged, or their segments changed while they were being written.
    private var outdated: [String] = []
    /// First indexes of the segments whose segment index could not be written. They are skipped until a retry.
    private var failed: Set<UInt64> = []

    init(directory: String) { self.directory = directory }

    private func path(_ name: String) -> String { directory + "/" + name }

    // MARK: Writing

    /// Oldest segment that needs a segment index; nil if there is none, or while one is being written. All entries of
    /// the segment must be durable, or the job might read entries that are not written yet.
    func nextToIndex(of sealed: ArraySlice<Segment>, flushed: UInt64) -> Segment? {
        if isWriting { return nil }
        return sealed.first {
            !$0.hasSegmentIndex && !$0.isDamaged && $0.last <= flushed && $0.count > 0 && !failed.contains($0.first)
        }
    }

    /// Job that writes the segment index of `segment`. Call `onWriteDone` when it has ended.
    mutating func takeWriteJob(for segment: Segment, state: LogState) -> MaintenanceJob {
        isWriting = true
        let result = JobResult<DamagedRange>()
        let header = segment.header
        let last = segment.last
        let directory = directory
        let kind = MaintenanceJob.Kind.segmentIndex(first: segment.first, last: last, result)
        let records = exchange(&segment.appended, with: [])
        let isComplete = records.count == segment.count
        return MaintenanceJob(kind: kind) { (disk: any Disk) throws(DiskError) in
            if isComplete { return try SegmentIndex.write(records, to: disk, directory: directory, header: header) }
            result.value = try SegmentIndex.build(disk, directory: directory, header: header, last: last, state: state)
        }
    }

    /// Records the end of the index job for the segment with first index `first`. `segment` is nil if the segment has
    /// changed meanwhile; the new index file is then removed.
    mutating func onWriteDone(_ segment: Segment?, first: UInt64, isWritten: Bool) {
        isWriting = false
        if let segment {
            if isWritten { segment.hasSegmentIndex = true } else { failed.insert(first) }
        } else if isWritten {
            scheduleRemoval(of: path(FileNames.segmentIndex(first)))
        }
    }

    mutating func retry(_ segment: Segment) { failed.remove(segment.first) }
    mutating func retryAll() { failed.removeAll() }

    // MARK: Removing

    var hasOutdatedFiles: Bool { !outdated.isEmpty || isRemoving }

    mutating func scheduleRemoval(of path: String) { outdated.append(path) }

    /// Job that removes the outdated files; nil if there are none, or while such a job runs. Until it has ended,
    /// `LogStore.mayWriteIndexes` is false. Otherwise a late removal could delete a new file with the same name.
    mutating func takeRemovalJob() -> MaintenanceJob? {
        if outdated.isEmpty || isRemoving { return nil }
        let paths = outdated
        let directory = directory
        outdated = []
        isRemoving = true
        return MaintenanceJob(kind: .removal(paths)) { (disk: any Disk) throws(DiskError) in
            for path in paths { try disk.removeIfPresent(path) }
            try disk.syncDirectory(directory)
        }
    }

    mutating func onRemovalDone() { isRemoving = false }

    /// Operations that remove the index files of `segment`. The caller syncs the directory.
    func removals(of segment: Segment) -> [DiskOperation] {
        var removals: [DiskOperation] = []
        if segment.hasSegmentIndex { removals.append(.remove(path(FileNames.segmentIndex(segment.first)))) }
        if segment.hasOffsetIndex { removals.append(.remove(path(FileNames.offsetIndex(segment.first)))) }
        return removals
    }
}
