import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastReplication

/// Serves the requests of `holdfast backup`. Any member can serve a backup, because only applied entries are sent.
/// After an error, the client keeps the entries that it has, and begins a new session on any node.
package final class BackupServer {
    /// Maximum size of one reply in bytes, unless a single entry is larger.
    package static let chunkBytes = 2 << 20

    private(set) var sessions = BackupSessions()

    private let context: NodeContext
    private let storage: Storage
    private let consensus: Consensus
    private let machine: BrokerMachine
    private let locator: EntryLocator

    init(
        context: NodeContext, storage: Storage, consensus: Consensus, machine: BrokerMachine,
        locator: EntryLocator
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.machine = machine
        self.locator = locator
    }

    func expireSessions() { sessions.expire(at: context.ticks) }

    /// Begins session `id` with the current state, which must include entry `index`.
    package func begin(
        _ id: UInt64, of cluster: ClusterID, including index: UInt64,
        _ respond: @escaping (Result<BackupManifest, BackupError>) -> Void
    ) {
        let behind = BackupError("node \(context.node) has not caught up with entry \(index) yet")
        guard machine.appliedIndex >= max(index, 1) else { return respond(.failure(behind)) }
        guard !sessions.isBeginning else {
            return respond(.failure(BackupError("node \(context.node) is starting another backup")))
        }
        let first = encodeBaseBackup(of: cluster) { [unowned self] result in
            sessions.isBeginning = false
            sessions[id]?.state = result.value?.state ?? .empty
            respond(result.map(\.manifest).mapError { BackupError($0.description) })
        }
        guard let first else { return respond(.failure(behind)) }
        sessions.isBeginning = true
        sessions[id] = .init(
            id: id, next: first, last: machine.appliedIndex, expiry: context.tick(in: BackupSessions.leaseTime))
    }

    typealias Base = (manifest: BackupManifest, state: ByteSlice)

    /// Encodes the current state in the background. Returns the manifest's `first`, which is at least `threshold`.
    /// Returns nil, and never calls `completed`, if this node's state and log do not fit together now.
    func encodeBaseBackup(
        of cluster: ClusterID, threshold: UInt64 = 0, then completed: @escaping (Result<Base, DiskError>) -> Void
    ) -> UInt64? {
        guard !consensus.raft.lacksState, !consensus.raft.isReceivingSnapshot, !storage.awaitsReset,
            let term = storage.log.term(at: machine.appliedIndex),
            let chain = storage.log.chain(at: machine.appliedIndex)
        else { return nil }
        let last = LogPoint(index: machine.appliedIndex, term: term, chain: chain)
        let first = max(storage.log.firstLiveIndex(of: machine.broker, through: last.index), threshold)
        let configuration = consensus.configurations.entry(at: last.index).configuration
        let job = { @Sendable [state = machine.broker] (_: any Disk) throws(DiskError) -> Base in
            let pieces = state.encodeSnapshot()
            var writer = ByteWriter(capacity: pieces.reduce(0) { $0 + $1.count })
            for piece in pieces { writer.bytes(piece) }
            let manifest = BackupManifest(
                cluster: cluster, first: first, last: last, stateLength: UInt64(writer.count),
                stateChecksum: CRC32C.checksum(pieces), configuration: configuration)
            return (manifest, writer.finish())
        }
        storage.run(job, as: .backup, then: completed)
        return first
    }

    package func end(_ id: UInt64) { sessions[id] = nil }

    /// Returns a chunk of the session's encoded state.
    package func state(_ id: UInt64, from offset: UInt64) -> Result<ByteSlice, BackupError> {
        guard let state = renew(id)?.state, offset < state.count else {
            return .failure(BackupError("node \(context.node) has no backup session with byte \(offset) of a state"))
        }
        return .success(state.slice(Int(offset), min(state.count - Int(offset), Self.chunkBytes)))
    }

    /// Reads one or more entries from the start of `range`, encoded as a `BackupPart`. The session no longer keeps the
    /// entries before `range` from being deleted.
    package func entries(
        _ id: UInt64, _ range: ClosedRange<UInt64>, maximumBytes: Int,
        _ respond: @escaping (Result<ByteSlice, BackupError>) -> Void
    ) {
        let first = range.lowerBound
        guard var session = renew(id), !session.isReading, first >= session.next, range.upperBound <= session.last
        else {
            return respond(.failure(BackupError("node \(context.node) has no idle backup session with entry \(first)")))
        }
        session.next = first
        session.state = .empty
        session.isReading = true
        sessions[id] = session
        let finish = { [unowned self] (result: Result<ByteSlice, BackupError>) in
            sessions[id]?.isReading = false
            respond(result)
        }
        readApplied(range, maximumBytes: min(maximumBytes, Self.chunkBytes)) { [unowned self] entries in
            guard let entries else {
                let reason = first < storage.log.firstIndex ? "it was deleted" : "it is damaged"
                return finish(.failure(BackupError("node \(context.node) cannot read entry \(first): \(reason)")))
            }
            storage.compute({ BackupPart.encode(entries) }) { finish(.success($0)) }
        }
    }

    private func renew(_ id: UInt64) -> BackupSessions.Session? {
        let expiry = context.tick(in: BackupSessions.leaseTime)
        sessions[id]?.expiry = expiry
        return sessions[id]
    }

    /// Reads one or more entries from the start of `range`; nil if the first one is deleted or damaged.
    func readApplied(
        _ range: ClosedRange<UInt64>, maximumBytes: Int, then completed: @escaping ([LogEntry]?) -> Void
    ) {
        var cached: [LogEntry] = []
        var bytes = 0
        for index in range {
            guard let entry = storage.cache.entry(index), bytes == 0 || bytes + entry.wireSize <= maximumBytes else {
                break
            }
            cached.append(entry)
            bytes += entry.wireSize
        }
        if !cached.isEmpty { return completed(cached) }
        locator.withPositions(of: [range.lowerBound], followingBytes: maximumBytes) { [unowned self] _ in
            let last = min(range.upperBound, storage.log.flushedIndex)
            guard let run = storage.log.readableRun(from: range.lowerBound, through: last, maximumBytes: maximumBytes)
            else { return completed(nil) }
            storage.readEntries(run) { [unowned self] entries in
                if entries == nil, storage.log.holds(run.start) { locator.suspect(run) }
                completed(entries)
            }
        }
    }
}

extension LogStore {
    /// Index of the first entry with records that `state` still needs; `last + 1` if `state` needs no records. `last`
    /// is the last entry that `state` has applied.
    func firstLiveIndex(of state: Broker, through last: UInt64) -> UInt64 {
        max(state.lowestLiveIndex ?? last + 1, firstIndex)
    }
}
