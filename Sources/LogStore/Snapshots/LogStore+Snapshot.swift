import HoldfastBytes
import HoldfastPorts

/// Taking a snapshot: `snapshotWriteJob`, `onSnapshotWritten`. Sending one: `snapshotReadJob` for each part. Receiving
/// one: `snapshotReceiveJob` for each part, `snapshotInstallJob`, then `reset(to:base:)`, `begin` or `adopt`.
extension LogStore {
    /// Creates a job that writes a snapshot of the state after entry `index`. That entry must be durable, because
    /// recovery takes the snapshot as proof of that. The job calls `state` on another thread.
    package func snapshotWriteJob(
        index: UInt64, membership: ByteSlice, state: @escaping @Sendable () -> [ByteSlice]
    ) -> SnapshotJob<SnapshotMetadata> {
        guard let term = term(at: index), let chain = chain(at: index), index <= flushedIndex else {
            fatalError("LogStore: snapshot at \(index), log \(firstIndex) ... \(flushedIndex) is durable")
        }
        let point = LogPoint(index: index, term: term, chain: chain)
        let group = settings.group
        let baseEpoch = self.state.baseEpoch
        let directory = directory
        let final = path(FileNames.snapshot(index))
        return SnapshotJob { (disk: any Disk) throws(DiskFailure) in
            let temporary = final + FileNames.temporarySuffix
            return try disk.removing(temporary) { () throws(DiskFailure) in
                let file = try disk.createAnew(temporary)
                defer { disk.close(file) }
                var metadata = try SnapshotFile.write(
                    disk, file, group: group, point: point, baseEpoch: baseEpoch, membership: membership,
                    state: state())
                try disk.finish(file, temporary, as: final, in: directory)
                metadata.path = final
                return metadata
            }
        }
    }

    /// Takes a new snapshot into use. Removes it instead if the log was reset or has got a newer snapshot meanwhile.
    package func onSnapshotWritten(_ newer: SnapshotMetadata) -> [DiskOperation] {
        let older = snapshot
        let isOfThisLog = older.map { newer.baseEpoch == state.baseEpoch && newer.index >= $0.index } ?? true
        if isOfThisLog { snapshot = newer }
        return removeSnapshots([older?.path, newer.path])
    }

    /// Removes damaged snapshots, and those of `paths` that are not in use.
    func removeSnapshots(_ paths: [String?]) -> [DiskOperation] {
        let useless = Set(damagedSnapshots + paths.compactMap(\.self)).filter { $0 != snapshot?.path }
        damagedSnapshots = []
        return useless.isEmpty ? [] : useless.sorted().map { .remove($0) } + [.syncDirectory(directory)]
    }

    package func snapshotReadJob(_ metadata: SnapshotMetadata, offset: UInt64, count: Int) -> SnapshotJob<ByteSlice> {
        SnapshotJob { (disk: any Disk) throws(DiskFailure) in
            let file = try disk.open(metadata.path, .readOnly)
            defer { disk.close(file) }
            return try disk.read(file, offset: offset, count: count)
        }
    }

    /// Stores a part of a peer's snapshot at entry `index`. A part at offset 0 begins a new file. A part that would
    /// leave a gap is not written. The result is the number of bytes stored so far: the offset of the next part.
    package func snapshotReceiveJob(index: UInt64, offset: UInt64, bytes: ByteSlice) -> SnapshotJob<UInt64> {
        let temporary = path(FileNames.received(index) + FileNames.temporarySuffix)
        let directory = directory
        return SnapshotJob { (disk: any Disk) throws(DiskFailure) in
            if offset == 0 { try disk.removeReceived(in: directory) }
            return try disk.removing(temporary) { () throws(DiskFailure) in
                let file = try disk.open(temporary, offset == 0 ? .createNew : .readWrite)
                defer { disk.close(file) }
                let size = try disk.size(file)
                guard offset <= size else { return size }
                try disk.write(file, offset: offset, [bytes])
                return max(size, offset + UInt64(bytes.count))
            }
        }
    }

    /// Verifies a received snapshot and makes it durable. Fails with `EBADMSG` if it is damaged or of another entry.
    package func snapshotInstallJob(index: UInt64, term: UInt64) -> SnapshotJob<SnapshotMetadata> {
        let final = path(FileNames.received(index))
        let directory = directory
        let group = settings.group
        return SnapshotJob { (disk: any Disk) throws(DiskFailure) in
            let temporary = final + FileNames.temporarySuffix
            let content = try SnapshotFile.read(disk, path: temporary, group: group, keepsState: false)
            if case .unknownVersion(let version) = content { throw .unknownVersion(temporary, version) }
            guard case .intact(var metadata, _) = content else { throw .badContents(temporary, "damaged in transfer") }
            guard metadata.index == index, metadata.term == term else {
                throw .badContents(temporary, "holds (\(metadata.index), \(metadata.term)), not (\(index), \(term))")
            }
            let file = try disk.open(temporary, .readWrite)
            defer { disk.close(file) }
            try disk.finish(file, temporary, as: final, in: directory)
            metadata.path = final
            return metadata
        }
    }

    /// Takes a peer's snapshot into use, in place of a lost one. The caller has checked that it fits the log.
    package func adopt(_ snapshot: SnapshotMetadata) -> [DiskOperation] {
        guard self.snapshot == nil && snapshot.index + 1 >= firstIndex else {
            fatalError("LogStore: adopting \(snapshot.path), the log begins at \(firstIndex)")
        }
        self.snapshot = snapshot
        state.adoptedSnapshot = snapshot.index
        return saveState()
    }

    package func snapshotLoadJob(_ metadata: SnapshotMetadata) -> SnapshotJob<ByteSlice> {
        let group = settings.group
        return SnapshotJob { (disk: any Disk) throws(DiskFailure) in
            switch try SnapshotFile.read(disk, path: metadata.path, group: group, keepsState: true) {
            case .intact(_, let state): return state
            case .unknownVersion(let version): throw .unknownVersion(metadata.path, version)
            case .damaged(let what): throw .badContents(metadata.path, what)
            }
        }
    }
}

extension Disk {
    fileprivate func finish(
        _ file: DiskFile, _ temporary: String, as final: String, in directory: String
    ) throws(DiskFailure) {
        try sync(file)
        try rename(temporary, to: final)
        try syncDirectory(directory)
    }

    /// Removes unfinished files of received snapshots. Only one snapshot is received at a time.
    fileprivate func removeReceived(in directory: String) throws(DiskFailure) {
        let suffix = FileNames.receivedSuffix + FileNames.temporarySuffix
        for file in try list(directory) where file.name.hasSuffix(suffix) {
            try removeIfPresent("\(directory)/\(file.name)")
        }
    }

    /// Runs `body`. If it fails, removes the file at `path`, because the disk may be full.
    fileprivate func removing<Value>(
        _ path: String, unless body: () throws(DiskFailure) -> Value
    ) throws(DiskFailure) -> Value {
        do {
            return try body()
        } catch {
            do {
                try removeIfPresent(path)
            } catch let leftover {
                throw DiskFailure(
                    operation: error.operation, path: error.path, errno: error.errno,
                    reason: "\(error.reason); the unfinished file stays until the next start: \(leftover.reason)")
            }
            throw error
        }
    }

    /// Creates an empty file, and replaces one left over from an earlier attempt.
    func createAnew(_ path: String) throws(DiskFailure) -> DiskFile {
        do {
            return try open(path, .createNew)
        } catch {
            guard error.alreadyExists else { throw error }
        }
        try removeIfPresent(path)
        return try open(path, .createNew)
    }
}
