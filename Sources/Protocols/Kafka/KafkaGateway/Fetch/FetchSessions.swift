import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire

/// The node's fetch sessions. It tells them of changes, and limits the number of their partitions.
///
/// A connection has at most one session, which ends with it. So no client can use or close another's session. Clients
/// lose nothing by this: they begin with a full fetch after a broken connection anyway.
final class FetchSessions {
    /// Time without use after which a session may be evicted for any other.
    private static let idleLimit = Duration.seconds(60)
    /// Minimum time between two searches for sessions to evict. A client without a session asks with every fetch.
    private static let evictionInterval = Duration.milliseconds(250)

    private unowned let gateway: KafkaGateway
    private var sessions: [Int32: FetchSession] = [:]
    private var byPartition: [PartitionKey: [FetchSession.Entry]] = [:]
    private(set) var partitionCount = 0
    private var lastID: Int32 = 0
    private var nextEviction = Instant.zero

    init(gateway: KafkaGateway) { self.gateway = gateway }

    var count: Int { sessions.count }
    private var limit: Int { gateway.settings.maximumSessionPartitions }

    /// Opens a session with the partitions of a full fetch. Returns its id; 0 if the client gets no session.
    func open(for owner: KafkaSession, _ request: FetchRequest, usesIDs: Bool) -> Int32 {
        guard !request.partitions.isEmpty else { return 0 }
        let count = request.partitions.count
        guard partitionCount + count <= limit || count <= limit && gateway.hub.now >= nextEviction else {
            gateway.metrics.declinedFetchSessions += 1
            return 0
        }
        repeat { lastID = lastID == .max ? 1 : lastID + 1 } while sessions[lastID] != nil
        let session = FetchSession(id: lastID, owner: owner, isReadCommitted: request.isReadCommitted)
        sessions[session.id] = session
        owner.fetchSession = session
        // The update checks the permissions. So a client evicts no session for partitions that it may not read.
        if session.update(request, usesIDs: usesIDs) {
            if makeRoom(for: session.principal) { return session.id }
            gateway.metrics.declinedFetchSessions += 1
        }
        close(session)
        return 0
    }

    /// Applies an incremental fetch to its session. Closes the session if it cannot hold the partitions.
    func update(_ session: FetchSession, _ request: FetchRequest, usesIDs: Bool) {
        guard request.partitions.count <= limit, session.update(request, usesIDs: usesIDs),
            session.entries.count <= ListLimits.partitionsOfConsumer, makeRoom(for: session.principal)
        else { return close(session) }
    }

    /// Ends a session. A request that waits in it gets its response in this turn of the event loop.
    func close(_ session: FetchSession?) {
        guard let session, sessions.removeValue(forKey: session.id) != nil else { return }
        session.entries.values.forEach(remove)
        session.wake()
        session.owner.fetchSession = nil
    }

    func add(_ entry: FetchSession.Entry) {
        entry.slot = byPartition[entry.key]?.count ?? 0
        byPartition[entry.key, default: []].append(entry)
        partitionCount += 1
    }

    func remove(_ entry: FetchSession.Entry) {
        guard let slot = entry.slot, var list = byPartition.removeValue(forKey: entry.key) else { return }
        list.swapAt(slot, list.count - 1)
        list[slot].slot = slot
        list.removeLast().slot = nil
        partitionCount -= 1
        // The copy frees the memory of a list that was much longer.
        if !list.isEmpty { byPartition[entry.key] = list.capacity > 4 * list.count ? list.map { $0 } : list }
    }

    func onApplied(_ changes: BrokerChanges) {
        guard !sessions.isEmpty else { return }
        let keys = changes.changedPartitions
        let needsCheck = !changes.parts.isDisjoint(with: [.topics, .access])
        if keys == nil || needsCheck {
            for session in sessions.values.sorted(by: { $0.id < $1.id }) {
                session.onChanged(everyPartition: keys == nil, topicsOrPermissions: needsCheck)
            }
        }
        for key in keys ?? [] {
            for entry in byPartition[key] ?? [] {
                entry.session.markDue(entry)
                entry.session.wake()
            }
        }
    }

    /// Returns whether all partitions fit. If necessary, evicts idle sessions, and those of users who have
    /// more partitions than `principal`. Active sessions of equal users never displace each other.
    private func makeRoom(for principal: Principal) -> Bool {
        var excess = partitionCount - limit
        if excess <= 0 { return true }
        let now = gateway.hub.now
        guard now >= nextEviction else { return false }
        nextEviction = now + Self.evictionInterval
        var entryCounts: [Principal: Int] = [:]
        for session in sessions.values { entryCounts[session.principal, default: 0] += session.entries.count }
        var evicted: [FetchSession] = []
        for session in sessions.values.sorted(by: { ($0.usedAt, $0.id) < ($1.usedAt, $1.id) }) where excess > 0 {
            let hasMore = entryCounts[session.principal, default: 0] > entryCounts[principal, default: 0]
            guard hasMore || now - session.usedAt >= Self.idleLimit else { continue }
            entryCounts[session.principal, default: 0] -= session.entries.count
            excess -= session.entries.count
            evicted.append(session)
        }
        guard excess <= 0 else { return false }
        for session in evicted { close(session) }
        gateway.metrics.evictedFetchSessions += UInt64(evicted.count)
        return true
    }
}
