import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Serves backups. Any member can do so, because it sends only applied entries. After any error, a backup begins a new
/// session, here or on another node, and keeps the entries that it has.
extension Replica {
    /// Size of one answer in bytes, unless a single entry is larger.
    package static let backupPieceBytes = 2 << 20

    /// Begins session `id` with the present state, which must include entry `index`.
    package func beginBackup(
        _ id: UInt64, of cluster: ClusterID, including index: UInt64,
        _ answer: @escaping (Result<BackupManifest, BackupError>) -> Void
    ) {
        guard !lacksState, !isReplacingLog, appliedIndex >= max(index, 1), let term = log.term(at: appliedIndex),
            let chain = log.chain(at: appliedIndex)
        else { return answer(.failure(BackupError("node \(node) has not caught up with entry \(index) yet"))) }
        guard !backups.isBeginning else { return answer(.failure(BackupError("node \(node) begins another backup"))) }
        let last = LogPoint(index: appliedIndex, term: term, chain: chain)
        let first = log.firstLiveIndex(of: broker, through: last.index)
        let configuration = configurations.entry(at: last.index).configuration
        backups.isBeginning = true
        backups[id] = .init(id: id, next: first, last: last.index, expiry: tick(in: BackupSessions.leaseMilliseconds))
        run({ [broker] (_: any Disk) throws(DiskFailure) -> (BackupManifest, ByteSlice) in
            let pieces = broker.encodeSnapshot()
            var writer = ByteWriter(capacity: pieces.reduce(0) { $0 + $1.count })
            for piece in pieces { writer.bytes(piece) }
            let manifest = BackupManifest(
                cluster: cluster, first: first, last: last, stateLength: UInt64(writer.count),
                stateChecksum: CRC32C.checksum(pieces), configuration: configuration)
            return (manifest, writer.finish())
        }) { replica, result in
            replica.backups.isBeginning = false
            replica.backups[id]?.state = result.value?.1 ?? .empty
            answer(result.map(\.0).mapError { BackupError($0.description) })
        }
    }

    package func endBackup(_ id: UInt64) { backups[id] = nil }

    /// A piece of the session's encoded state.
    package func backupState(_ id: UInt64, from offset: UInt64) -> Result<ByteSlice, BackupError> {
        guard let state = renewBackup(id)?.state, offset < state.count else {
            return .failure(BackupError("node \(node) has no backup session with byte \(offset) of a state"))
        }
        return .success(state.slice(Int(offset), min(state.count - Int(offset), Self.backupPieceBytes)))
    }

    /// Reads the first entries of `range`, at least one, in the format for peers. Earlier entries may then be deleted.
    package func backupEntries(
        _ id: UInt64, _ range: ClosedRange<UInt64>, maximumBytes: Int,
        _ answer: @escaping (Result<ByteSlice, BackupError>) -> Void
    ) {
        let first = range.lowerBound
        guard var session = renewBackup(id), !session.isReading, first >= session.next, range.upperBound <= session.last
        else { return answer(.failure(BackupError("node \(node) has no idle backup session with entry \(first)"))) }
        (session.next, session.state, session.isReading) = (first, .empty, true)
        backups[id] = session
        let finish = { [unowned self] (result: Result<ByteSlice, BackupError>) in
            backups[id]?.isReading = false
            answer(result)
        }
        readApplied(range, maximumBytes: min(maximumBytes, Self.backupPieceBytes)) { replica, entries in
            guard let entries else {
                let reason = first < replica.log.firstIndex ? "it is deleted" : "it is damaged"
                return finish(.failure(BackupError("node \(replica.node) cannot read entry \(first): \(reason)")))
            }
            replica.compute({ BackupPart.encode(entries) }) { finish(.success($0)) }
        }
    }

    private func renewBackup(_ id: UInt64) -> BackupSessions.Session? {
        let expiry = tick(in: BackupSessions.leaseMilliseconds)
        backups[id]?.expiry = expiry
        return backups[id]
    }

    private func readApplied(
        _ range: ClosedRange<UInt64>, maximumBytes: Int, then completed: @escaping (Replica, [LogEntry]?) -> Void
    ) {
        var cached: [LogEntry] = []
        var bytes = 0
        for index in range {
            guard let entry = cache.entry(index), bytes == 0 || bytes + entry.wireSize <= maximumBytes else { break }
            cached.append(entry)
            bytes += entry.wireSize
        }
        if !cached.isEmpty { return completed(self, cached) }
        withSlots(of: [range.lowerBound], followingBytes: maximumBytes) { replica, _ in
            let last = min(range.upperBound, replica.log.flushedIndex)
            guard let run = replica.log.readableRun(from: range.lowerBound, through: last, maximumBytes: maximumBytes)
            else { return completed(replica, nil) }
            replica.readEntries(run) { replica, entries in
                if entries == nil, replica.log.holds(run.start) { replica.suspect(run) }
                completed(replica, entries)
            }
        }
    }
}

extension LogStore {
    /// First entry with records that `state` needs; `last + 1` if it needs none. `state` has applied entry `last`.
    func firstLiveIndex(of state: Broker, through last: UInt64) -> UInt64 {
        max(state.lowestLiveIndex ?? last + 1, firstIndex)
    }
}
