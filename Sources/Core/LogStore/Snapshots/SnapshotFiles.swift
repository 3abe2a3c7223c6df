import HoldfastBytes
import HoldfastPorts

/// Snapshot files of a log: tracks the one in use, and creates the jobs that write, send, receive and load them.
struct SnapshotFiles {
    private let directory: String
    private let group: UInt32
    /// Paths of damaged snapshot files. They are kept until an intact snapshot is in use.
    private var damaged: [String] = []
    /// Snapshot in use; nil if there is none.
    var current: SnapshotMetadata? {
        didSet { damaged = damaged.filter { $0 != current?.path } }
    }

    init(directory: String, group: UInt32) {
        self.directory = directory
        self.group = group
    }

    private func path(_ name: String) -> String { directory + "/" + name }

    /// Keeps the damaged files at `paths` until the next call of `removeUnused`.
    mutating func keepDamaged(_ paths: [String]) { damaged = paths }

    /// Removes damaged snapshots, and those of `paths` that are not in use.
    mutating func removeUnused(_ paths: [String?]) -> [DiskOperation] {
        let unused = Set(damaged + paths.compactMap(\.self)).filter { $0 != current?.path }
        damaged = []
        return unused.isEmpty ? [] : unused.sorted().map { .remove($0) } + [.syncDirectory(directory)]
    }

    /// Makes `newer` the current snapshot, and removes the previous snapshot. If `newer` is outdated, it is removed
    /// instead. `baseEpoch` is the current `LogState.baseEpoch`; a snapshot with another value predates a reset of the
    /// log.
    mutating func onWritten(_ newer: SnapshotMetadata, baseEpoch: UInt32) -> [DiskOperation] {
        let older = current
        let isUpToDate = older.map { newer.baseEpoch == baseEpoch && newer.index >= $0.index } ?? true
        if isUpToDate { current = newer }
        return removeUnused([older?.path, newer.path])
    }

    func writeJob(
        at point: LogPoint, firstNeededIndex: UInt64, baseEpoch: UInt32, membership: ByteSlice,
        state: @escaping @Sendable () -> [ByteSlice]
    ) -> SnapshotJob<SnapshotMetadata> {
        let group = group
        let directory = directory
        let finalPath = path(FileNames.snapshot(point.index))
        return SnapshotJob { (disk: any Disk) throws(DiskError) in
            let temporary = finalPath + FileNames.temporarySuffix
            return try disk.removingOnFailure(temporary) { () throws(DiskError) in
                let file = try disk.createOrReplace(temporary)
                defer { disk.close(file) }
                var metadata = try SnapshotFile.write(
                    disk, file, group: group, point: point, firstNeededIndex: firstNeededIndex, baseEpoch: baseEpoch,
                    membership: membership, state: state())
                try disk.commit(file, temporary, as: finalPath, in: directory)
                metadata.path = finalPath
                return metadata
            }
        }
    }

    func readJob(_ metadata: SnapshotMetadata, offset: UInt64, count: Int) -> SnapshotJob<ByteSlice> {
        SnapshotJob { (disk: any Disk) throws(DiskError) in
            let file = try disk.open(metadata.path, .readOnly)
            defer { disk.close(file) }
            return try disk.read(file, offset: offset, count: count)
        }
    }

    func receiveJob(index: UInt64, offset: UInt64, bytes: ByteSlice) -> SnapshotJob<UInt64> {
        let temporary = path(FileNames.received(index) + FileNames.temporarySuffix)
        let directory = directory
        return SnapshotJob { (disk: any Disk) throws(DiskError) in
            if offset == 0 { try disk.removeReceived(in: directory) }
            return try disk.removingOnFailure(temporary) { () throws(DiskError) in
                let file = try disk.open(temporary, offset == 0 ? .createNew : .readWrite)
                defer { disk.close(file) }
                let size = try disk.size(file)
                guard offset <= size else { return size }
                try disk.write(file, offset: offset, [bytes])
                return max(size, offset + UInt64(bytes.count))
            }
        }
    }

    func installJob(index: UInt64, term: UInt64) -> SnapshotJob<SnapshotMetadata> {
        let finalPath = path(FileNames.received(index))
        let directory = directory
        let group = group
        return SnapshotJob { (disk: any Disk) throws(DiskError) in
            let temporary = finalPath + FileNames.temporarySuffix
            let content = try SnapshotFile.read(disk, path: temporary, group: group, keepsState: false)
            if case .unknownVersion(let version) = content { throw .unknownVersion(temporary, version) }
            guard case .intact(var metadata, _) = content else { throw .badContents(temporary, "damaged in transfer") }
            guard metadata.index == index, metadata.term == term else {
                throw .badContents(temporary, "holds (\(metadata.index), \(metadata.term)), not (\(index), \(term))")
            }
            let file = try disk.open(temporary, .readWrite)
            defer { disk.close(file) }
            try disk.commit(file, temporary, as: finalPath, in: directory)
            metadata.path = finalPath
            return metadata
        }
    }

    func loadJob(_ metadata: SnapshotMetadata) -> SnapshotJob<ByteSlice> {
        let group = group
        return SnapshotJob { (disk: any Disk) throws(DiskError) in
            switch try SnapshotFile.read(disk, path: metadata.path, group: group, keepsState: true) {
            case .intact(_, let state): return state
            case .unknownVersion(let version): throw .unknownVersion(metadata.path, version)
            case .damaged(let what): throw .badContents(metadata.path, what)
            }
        }
    }
}

extension Disk {
    fileprivate func commit(
        _ file: DiskFile, _ temporary: String, as finalPath: String, in directory: String
    ) throws(DiskError) {
        try sync(file)
        try rename(temporary, to: finalPath)
        try syncDirectory(directory)
        try keep(finalPath)
    }

    /// Removes unfinished files of received snapshots. Only one snapshot is received at a time.
    fileprivate func removeReceived(in directory: String) throws(DiskError) {
        let suffix = FileNames.receivedSuffix + FileNames.temporarySuffix
        for file in try list(directory) where file.name.hasSuffix(suffix) {
            try removeIfPresent("\(directory)/\(file.name)")
        }
    }

    /// Runs `body`. If it fails, removes the file at `path`, because the disk may be full.
    fileprivate func removingOnFailure<Value>(
        _ path: String, _ body: () throws(DiskError) -> Value
    ) throws(DiskError) -> Value {
        do {
            return try body()
        } catch {
            do {
                try removeIfPresent(path)
            } catch let removalFailure {
                throw DiskError(
                    operation: error.operation, path: error.path, errno: error.errno,
                    reason: "\(error.reason); the unfinished file stays until the next start: \(removalFailure.reason)")
            }
            throw error
        }
    }

    /// Creates an empty file, and replaces one left over from an earlier attempt.
    package func createOrReplace(_ path: String) throws(DiskError) -> DiskFile {
        do {
            return try open(path, .createNew)
        } catch {
            guard error.alreadyExists else { throw error }
        }
        try removeIfPresent(path)
        return try open(path, .createNew)
    }
}
