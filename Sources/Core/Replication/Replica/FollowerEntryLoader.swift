import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Raft's request for entries to be sent to a follower.
struct EntryRequest {
    let first: UInt64
    let last: UInt64
    let maximumBytes: Int
}

/// Provides the entries that Raft sends to followers: from memory, or from the disk if memory no longer holds them.
final class FollowerEntryLoader {
    private var loaded: [MemberID: [LogEntry]] = [:]
    /// Requests that wait because their first entry is damaged. They continue after its repair.
    private var postponed: [MemberID: EntryRequest] = [:]

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let locator: EntryLocator

    init(context: ReplicaContext, storage: Storage, consensus: Consensus, locator: EntryLocator) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.locator = locator
    }

    /// The entries for an append request. Nil if memory no longer has all of them: the request then counts as lost.
    func entries(for request: AppendRequest, to peer: MemberID) -> [LogEntry]? {
        let first = request.previous.index + 1
        let count = Int(request.last - request.previous.index)
        if count == 0 { return [] }
        if let loaded = loaded.removeValue(forKey: peer), loaded.first?.index == first, loaded.count == count,
            storage.log.holds(loaded)
        {
            return loaded
        }
        var entries: [LogEntry] = []
        entries.reserveCapacity(count)
        for index in first...request.last {
            guard let entry = storage.cache.entry(index) else { return nil }
            entries.append(entry)
        }
        return entries
    }

    func onDisconnected(_ peer: MemberID) { loaded[peer] = nil }

    /// Gets the entries of `request` into memory, and tells Raft.
    func load(_ request: EntryRequest, for peer: MemberID) {
        if storage.cache.entry(request.first) != nil { return loadLocated(request, for: peer) }
        locator.withPositions(of: [request.first], followingBytes: request.maximumBytes) { [unowned self] _ in
            loadLocated(request, for: peer)
        }
    }

    /// Resumes the loads for followers that were postponed because of damage. If the entries were deleted meanwhile,
    /// Raft offers a snapshot instead.
    func resumeLoads() {
        if postponed.isEmpty { return }
        let readable = postponed.filter { storage.log.damagedRange(at: $0.value.first) == nil }
        for peer in readable.keys { postponed[peer] = nil }
        for (peer, request) in readable.sorted(by: { $0.key < $1.key }) { load(request, for: peer) }
    }

    private func loadLocated(_ request: EntryRequest, for peer: MemberID) {
        let first = request.first
        if storage.cache.entry(first) != nil {
            let (last, bytes) = cachedExtent(of: request)
            return consensus.raft.onEntriesLoaded(peer: peer, first: first, last: last, bytes: bytes)
        }
        guard let run = storage.coldRun(from: first, through: request.last, maximumBytes: request.maximumBytes) else {
            if storage.log.damagedRange(at: first) != nil {
                postponed[peer] = request
                return
            }
            return consensus.raft.onEntriesUnavailable(peer: peer, first: first)
        }
        context.metrics.coldReads += 1
        storage.readEntries(run) { [unowned self] in onRead($0, of: run, for: peer) }
    }

    /// Last index and total payload size of the cached entries for `request` that fit into its `maximumBytes`. The
    /// first entry is always included.
    private func cachedExtent(of request: EntryRequest) -> (last: UInt64, bytes: Int) {
        var end = request.first
        var bytes = 0
        var index = request.first
        while index <= request.last, let entry = storage.cache.entry(index) {
            if index > request.first, bytes + entry.payloadLength > request.maximumBytes { break }
            bytes += entry.payloadLength
            end = index
            index += 1
        }
        return (end, bytes)
    }

    private func onRead(_ entries: [LogEntry]?, of run: EntryRun, for peer: MemberID) {
        // Entries that were truncated or deleted during the read are not damaged.
        if entries == nil, storage.log.holds(run.start) {
            context.report(.unreadable(first: run.start.index))
            locator.suspect(run)
        }
        guard let entries, storage.log.holds(entries) else {
            return consensus.raft.onEntriesUnavailable(peer: peer, first: run.start.index)
        }
        loaded[peer] = entries
        consensus.raft.onEntriesLoaded(
            peer: peer, first: run.start.index, last: run.start.index + UInt64(run.count) - 1,
            bytes: entries.reduce(0) { $0 + $1.payloadLength })
    }
}
