import HoldfastPorts

/// Preallocated or recycled file that is ready to become a segment.
struct SpareFile {
    let file: DiskFile
    let name: String
}

/// Pool of files for new segments, so that an append never waits until a file is created.
struct SpareFiles {
    /// Whether consumers may have read from the file of a removed segment.
    enum FileUse {
        /// The entries were never committed, so no consumer has read them. Writes to the file may still be pending.
        case unshared
        /// Parts of the file may have been sent to consumers. No writes to the file are pending.
        case shared
    }

    private let disk: any Disk
    private let directory: String
    private let capacity: Int
    /// Preallocated size of a file, in bytes.
    private let fileSize: UInt64
    private(set) var ready: [SpareFile] = []
    /// Highest number in the name of a spare file so far.
    private var lastNumber: UInt64 = 0
    private(set) var isPreparing = false
    /// Number of files whose preparation has begun.
    private(set) var begunCount: UInt64 = 0
    /// True after preparing a file has failed, probably on a full disk, and after `release`, until `retry` is called.
    private var isPaused = false

    init(_ disk: any Disk, directory: String, settings: LogStoreSettings) {
        self.disk = disk
        self.directory = directory
        capacity = settings.spareSegments
        fileSize = settings.segmentBytes
    }

    private var isFull: Bool { ready.count >= capacity }
    private func path(_ name: String) -> String { directory + "/" + name }

    private mutating func nextName() -> String {
        lastNumber += 1
        return FileNames.spare(lastNumber)
    }

    /// Opens the spare files that recovery has found. Blocking. Returns the names of the files that are too small or
    /// not needed.
    mutating func adopt(_ files: [DirectoryEntry]) throws(LogStoreError) -> [String] {
        var unused: [String] = []
        for entry in files {
            lastNumber = max(lastNumber, FileNames.number(of: entry.name, suffix: FileNames.spareSuffix) ?? 0)
            if entry.size >= fileSize && !isFull {
                let file = try wrapDiskError { () throws(DiskError) in try disk.open(path(entry.name), .readWrite) }
                ready.append(SpareFile(file: file, name: entry.name))
            } else {
                unused.append(entry.name)
            }
        }
        return unused
    }

    mutating func take() -> SpareFile? { ready.popLast() }

    /// Takes a file for deletion, and prepares no other until `retry` is called.
    mutating func release() -> SpareFile? {
        guard let spare = take() else { return nil }
        isPaused = true
        return spare
    }

    // MARK: Preparing new files

    /// Job that prepares another file; nil if none is needed now. Call `onPrepared` when it has ended.
    mutating func takeJob() -> MaintenanceJob? {
        if isFull || isPreparing || isPaused { return nil }
        isPreparing = true
        begunCount += 1
        let name = nextName()
        let path = path(name)
        let directory = directory
        let size = fileSize
        let result = JobResult<DiskFile>()
        return MaintenanceJob(kind: .spare(name: name, result)) { (disk: any Disk) throws(DiskError) in
            result.value = try SpareFiles.create(disk, path: path, directory: directory, size: size)
        }
    }

    private static func create(
        _ disk: any Disk, path: String, directory: String, size: UInt64
    ) throws(DiskError) -> DiskFile {
        let file = try disk.open(path, .createNew)
        do throws(DiskError) {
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

    /// Adds a prepared file to the pool, or removes it if the pool is full by now. `file` is nil if the job failed.
    mutating func onPrepared(_ file: DiskFile?, name: String) -> [DiskOperation] {
        isPreparing = false
        guard let file else {
            isPaused = true
            return []
        }
        if isFull { return [.close(file), .remove(path(name)), .syncDirectory(directory)] }
        ready.append(SpareFile(file: file, name: name))
        return []
    }

    mutating func retry() { isPaused = false }

    // MARK: Recycling segments

    /// Recycles the files of removed segments until the pool is full. Removes the other files, and all index files.
    mutating func recycleOrRemove(_ dropped: [Segment], _ use: FileUse) -> [DiskOperation] {
        var operations: [DiskOperation] = []
        for segment in dropped {
            // A damaged index file may exist although the segment counts as having none.
            operations.append(.remove(path(FileNames.segmentIndex(segment.first))))
            operations.append(.remove(path(FileNames.offsetIndex(segment.first))))
            // A segment outgrows its size while no spare file is ready. A recycled file would keep that space for ever.
            if !isFull, segment.end <= fileSize, let spare = recycle(segment, as: use, operations: &operations) {
                ready.append(spare)
            } else {
                operations.append(.close(segment.file))
                operations.append(.remove(path(segment.name)))
            }
        }
        if !operations.isEmpty { operations.append(.syncDirectory(directory)) }
        return operations
    }

    /// Turns a segment's file into a spare file, without adding it to the pool. Nil if the segment is damaged, or if
    /// the kernel was asked to send parts of the file to consumers: a pending `sendfile` could then deliver the new
    /// contents.
    mutating func recycle(_ segment: Segment, as use: FileUse, operations: inout [DiskOperation]) -> SpareFile? {
        guard !segment.isDamaged else { return nil }
        var file = segment.file
        if use == .shared {
            guard let renumbered = disk.renumber(file) else { return nil }
            file = renumbered
        }
        let spare = SpareFile(file: file, name: nextName())
        operations.append(.rename(from: path(segment.name), to: path(spare.name)))
        return spare
    }
}
