import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRocketMQWire

/// Keeps the consumers of RocketMQ's C++ client from skipping messages. A consumer that fails on a message *sends it
/// back* for a retry. The C++ client commits past the message even if that send-back fails. It also starts at the
/// partition's end if its query for the group's offset times out.
///
/// A connection's *reach* is the offset up to which it was served without a gap, from the group's offset on. A failed
/// send-back sets a *ceiling* at its message. The node ignores commits beyond either, and *rewinds* a consumer that
/// pulls there:
/// 1. A consumer reads messages 0 to 99, so its reach is 100. Its send-back of message 40 fails: the ceiling is 40.
/// 2. It pulls at 100, and commits 100. The node ignores the commit.
/// 3. The node *probes* the consumer: it responds with a *marker* as the next offset, here 2^60 + 100. The client pulls
///    there, but commits the marker only if it has finished all its messages. The node repeats this until it does,
///    because the client tracks messages by offset: finishing one copy of a message would finish both.
/// 4. The node responds with 40 as the next offset, and the consumer gets 40 to 99 again. During this *replay*,
///    `Replay` decides which commits count.
///
/// Reach and ceiling are only in memory. A node that forgets them causes duplicates, but no loss.
final class Rewinds {
    /// A partition as one user reads it. Other users can neither set nor end its ceiling.
    struct Key: Hashable {
        let principal: Principal
        let group: ByteString
        let partition: PartitionKey
    }

    private final class Readers {
        /// Reach of each session, by its number.
        var reach: [UInt64: Int64] = [:]
        /// Offset of the first message whose send-back has failed; nil once a consumer reads that message again.
        var ceiling: Int64?
        /// Replays that have not ended, by the number of the session. Each such session has a reach.
        var replays: [UInt64: Replay] = [:]
        /// Sessions whose next pull must find the end of their replay, because the last attempt has failed.
        var needsReplayEnd: Set<UInt64> = []
    }

    /// Once `count` has reached the node's limit of pulls, a session that adds a partition loses its reach in all the
    /// others, unless it has fewer than this many.
    private static let guaranteedPartitions = 64

    private unowned let gateway: RocketMQGateway
    private let replica: Replica
    private let clock: any Clock
    private let proxy: LeaderProxy
    private let committer: OffsetCommitter
    private var partitions: [Key: Readers] = [:]
    /// Partitions in which each session may have a reach.
    private var keys: [UInt64: Set<Key>] = [:]
    /// Number of elements in all sets of `keys`.
    private(set) var count = 0
    /// Pulls that wait for `rewindPause`, because the client would repeat them at full speed.
    private var paused = Deque<(due: Instant, resume: () -> Void)>()
    /// Pulls that wait for `probePause`, because their consumer still has unfinished messages.
    private var probed = Deque<(due: Instant, resume: () -> Void)>()

    init(_ gateway: RocketMQGateway, _ committer: OffsetCommitter) {
        self.gateway = gateway
        replica = gateway.hub.replica
        clock = gateway.hub.node.clock
        proxy = gateway.hub.proxy
        self.committer = committer
    }

    /// Key for a request; nil if its client needs no rewinds.
    static func key(_ partition: PartitionKey, group: ByteString, of request: Request) -> Key? {
        guard request.command.language == .cpp else { return nil }
        return Key(principal: request.permissions.client.principal, group: group, partition: partition)
    }

    /// Whether the group's offset may move to `offset`.
    func allowsCommit(of offset: Int64, _ key: Key, _ grant: ConsumerGrant, by session: RocketMQSession) -> Bool {
        if offset >= Replay.markerDistance { return false }
        if !makesSendBacks(key, grant, session) { return true }
        if partitions[key]?.replays[session.number]?.allowsCommit(of: offset) == false { return false }
        // A stopping node accepts no connection, so it may miss a send-back.
        return !gateway.isStopping && offset <= min(reach(key, grant, of: session), partitions[key]?.ceiling ?? .max)
    }

    /// Whether all of the consumer's send-backs would fail, so that it would skip those messages. The client sends them
    /// to the address in the message (`storeHost`), which is 0.0.0.0 if this node advertises no IPv4 address.
    func lacksReturnAddress(_ key: Key, _ grant: ConsumerGrant, _ session: RocketMQSession) -> Bool {
        let listener = session.link.client.listener
        guard session.storeHost.address == 0, !listener.usesTLS else { return false }
        return gateway.routes.ownAddress(of: listener)?.ipv4 == nil && makesSendBacks(key, grant, session)
            && session.registration?.groups[key.group]?.consumer.model != .broadcasting
    }

    /// Calls `resume` after `rewindPause`.
    func pause(_ resume: @escaping () -> Void) {
        paused.append((clock.now + gateway.settings.consumers.rewindPause, resume))
    }

    /// Updates the connection's replay. Call it for each pull, before `allowsCommit` and `check`.
    func onPull(_ pull: PullRequest, _ key: Key, _ grant: ConsumerGrant, by session: RocketMQSession) {
        let position = Replay.position(pull.offset)
        // A consumer that commits, but has no reach yet, has probably moved here from another connection. It may have
        // been rewound there, so treat its pulls as a replay.
        let hasMoved = pull.offsetToCommit > 0 && partitions[key]?.reach[session.number] == nil
        // A consumer that pulls at 40 but commits 100 was rewound to 40, and still has its offset from before.
        if hasMoved || Replay.position(pull.offsetToCommit) > max(position, 0) {
            beginReplay(from: position, pull, key, grant, session)
        }
        if hasMoved || partitions[key]?.needsReplayEnd.remove(session.number) != nil {
            findReplayEnd(key, grant, session)
        }
        guard let readers = partitions[key], var replay = readers.replays[session.number],
            position <= reach(key, grant, of: session)
        else { return }
        readers.replays[session.number] = replay.onPull(at: pull.offset, commit: pull.offsetToCommit) ? replay : nil
    }

    /// Decides whether a pull is served. `completion` gets nil if so, and otherwise the offset of the next pull.
    func check(
        _ pull: PullRequest, of topic: RocketMQTopic, _ key: Key, _ grant: ConsumerGrant, by session: RocketMQSession,
        completion: @escaping (Result<Int64?, OperationError>) -> Void
    ) {
        let offset = Replay.position(pull.offset)
        let commits = pull.flags.contains(.commitsOffset) || pull.isAtMarker
        if let readers = partitions[key], let ceiling = readers.ceiling {
            if offset <= ceiling {
                readers.reach = readers.reach.mapValues { min($0, offset) }
                readers.ceiling = nil
            } else if commits {
                if mayHaveUnfinished(pull, key, grant, session) { return probe(pull, completion) }
                gateway.metrics.rewinds += 1
                beginReplay(from: ceiling, pull, key, grant, session)
                // The next send-back may fail, too.
                return pause { completion(.success(ceiling)) }
            }
        }
        // An orderly consumer holds a lock and makes no send-backs. If it commits, it has skipped nothing.
        let isLocked = isLocked(key, grant)
        if offset <= reach(key, grant, of: session) || isLocked && commits {
            extend(key, of: session, to: offset)
            return probeOrServe(pull, key, grant, session, completion)
        }
        // Pull consumers and broadcasting consumers may read anywhere.
        guard commits || isLocked else { return completion(.success(nil)) }
        findStart(key, of: topic, for: grant.permissions) { [unowned self] result in
            guard case .success(let found) = result else { return completion(result) }
            let start = min(max(found ?? offset, partitions[key]?.reach[session.number] ?? 0), offset)
            extend(key, of: session, to: start)
            guard start < offset else { return probeOrServe(pull, key, grant, session, completion) }
            if mayHaveUnfinished(pull, key, grant, session) { return probe(pull, completion) }
            gateway.metrics.rewinds += 1
            beginReplay(from: start, pull, key, grant, session)
            completion(.success(start))
        }
    }

    private func beginReplay(
        from start: Int64, _ pull: PullRequest, _ key: Key, _ grant: ConsumerGrant, _ session: RocketMQSession
    ) {
        guard makesSendBacks(key, grant, session), !session.link.isClosed else { return }
        extend(key, of: session, to: 0)
        guard let readers = partitions[key] else { return }
        let end = max(Replay.position(pull.offset), Replay.position(pull.offsetToCommit))
        readers.replays[session.number] = Replay(
            from: start, to: end, commit: pull.offsetToCommit, after: readers.replays[session.number])
    }

    /// Extends a replay to the partition's end. A reconnected consumer that pulls at 40 may have read up to 100 at
    /// another node, and this node cannot know that.
    private func findReplayEnd(_ key: Key, _ grant: ConsumerGrant, _ session: RocketMQSession) {
        guard partitions[key]?.replays[session.number] != nil else { return }
        partitions[key]?.replays[session.number]?.awaitEnd()
        let deadline = clock.now + gateway.settings.consumers.queryTimeout
        gateway.topics.catchUp(deadline: deadline) { [unowned self, number = session.number] error in
            guard let readers = partitions[key], readers.replays[number]?.isEndKnown == false else { return }
            if error == nil, let end = grant.topic.partition(key.partition.partition)?.lastStableOffset {
                readers.replays[number]?.onEndKnown(end)
            } else {
                readers.needsReplayEnd.insert(number)
            }
        }
    }

    /// Last step of `check`, for a pull that skips no message. It is served, except in two cases:
    /// - A pull at a marker, such as 2^60 + 100, is redirected to the consumer's real position, 100.
    /// - A consumer whose replay has reached the partition's end is probed, to learn whether its commit can count.
    private func probeOrServe(
        _ pull: PullRequest, _ key: Key, _ grant: ConsumerGrant, _ session: RocketMQSession,
        _ completion: @escaping (Result<Int64?, OperationError>) -> Void
    ) {
        let position = Replay.position(pull.offset)
        if pull.isAtMarker {
            if pull.offsetToCommit == pull.offset { return completion(.success(position)) }
            let due = clock.now + gateway.settings.consumers.probePause
            return probed.append((due, { completion(.success(position)) }))
        }
        guard partitions[key]?.replays[session.number]?.needsProbe(at: position) == true, pull.offsetToCommit > 0,
            position >= grant.topic.partition(key.partition.partition)?.lastStableOffset ?? .max
        else { return completion(.success(nil)) }
        probe(pull, completion)
    }

    /// Responds with a marker (`Replay.marker`) as the next offset. The client commits the marker only if it has no
    /// unfinished messages. Repeated probes are `probePause` apart.
    private func probe(_ pull: PullRequest, _ completion: @escaping (Result<Int64?, OperationError>) -> Void) {
        let marker = Replay.marker(at: Replay.position(pull.offset), unlike: pull.offsetToCommit)
        guard pull.isAtMarker else { return completion(.success(marker)) }
        probed.append((clock.now + gateway.settings.consumers.probePause, { completion(.success(marker)) }))
    }

    /// Whether the consumer may still send a message back. Only the answer to a probe rules that out.
    private func mayHaveUnfinished(
        _ pull: PullRequest, _ key: Key, _ grant: ConsumerGrant, _ session: RocketMQSession
    ) -> Bool {
        makesSendBacks(key, grant, session) && !(pull.isAtMarker && pull.offsetToCommit == pull.offset)
    }

    /// Orderly consumers and pull consumers make no send-backs.
    private func makesSendBacks(_ key: Key, _ grant: ConsumerGrant, _ session: RocketMQSession) -> Bool {
        !isLocked(key, grant) && session.registration?.groups[key.group]?.consumer.kind != .pull
    }

    /// Finds the group's offset after this node's pending offsets are stored, so that few messages repeat.
    private func findStart(
        _ key: Key, of topic: RocketMQTopic, for permissions: Permissions,
        _ completion: @escaping (Result<Int64?, OperationError>) -> Void
    ) {
        let call = FindOffsetCall(
            kind: .start, topic: topic.storedName, partition: key.partition.partition, group: key.group)
        committer.whenStored(group: key.group, of: key.principal) { [unowned self] error in
            if let error { return completion(.failure(error)) }
            let deadline = clock.now + gateway.settings.consumers.queryTimeout
            proxy.call(call, for: permissions, deadline: deadline, completion: completion)
        }
    }

    private func isLocked(_ key: Key, _ grant: ConsumerGrant) -> Bool {
        grant.group.groupLocks?.holder(of: key.partition) != nil
    }

    private func reach(_ key: Key, _ grant: ConsumerGrant, of session: RocketMQSession) -> Int64 {
        let stored = grant.group.position(in: key.partition)?.offset
        let start = stored ?? grant.topic.partition(key.partition.partition)?.logStartOffset ?? 0
        return max(partitions[key]?.reach[session.number] ?? 0, start)
    }

    private func extend(_ key: Key, of session: RocketMQSession, to offset: Int64) {
        if session.link.isClosed { return }
        if keys[session.number]?.contains(key) != true {
            let own = keys[session.number]?.count ?? 0
            let limit = replica.quotas.limits[.pulls]
            if own >= limit / 10 || count >= limit && own >= Self.guaranteedPartitions { forget(session) }
            keys[session.number, default: []].insert(key)
            count += 1
        }
        let readers = partitions[key] ?? Readers()
        readers.reach[session.number] = max(readers.reach[session.number] ?? 0, offset)
        partitions[key] = readers
    }

    // MARK: Events

    /// Called for the response to a pull at `start`, which lets the consumer go on at `next`.
    func onServed(_ key: Key, to session: RocketMQSession, from start: Int64, next: Int64) {
        guard let readers = partitions[key], let reach = readers.reach[session.number], start <= reach else { return }
        readers.reach[session.number] = max(reach, next)
    }

    /// Sets the ceiling. A partition without readers needs none, because each new connection begins without a reach.
    func onFailedSendBack(_ key: Key, at offset: Int64) {
        guard let readers = partitions[key] else { return }
        readers.ceiling = min(readers.ceiling ?? .max, offset)
    }

    /// Called when a consumer begins again at the group's offset. Other nodes may have served the group meanwhile.
    func onQuery(_ key: Key, by session: RocketMQSession) {
        if partitions[key]?.ceiling != nil { partitions[key] = nil }
        extend(key, of: session, to: 0)
    }

    func forget(_ session: RocketMQSession) {
        for key in keys.removeValue(forKey: session.number) ?? [] {
            partitions[key]?.reach[session.number] = nil
            partitions[key]?.replays[session.number] = nil
            partitions[key]?.needsReplayEnd.remove(session.number)
            if partitions[key]?.reach.isEmpty == true { partitions[key] = nil }
            count -= 1
        }
    }

    func tick(now: Instant) {
        while let first = paused.first, first.due <= now { paused.removeFirst().resume() }
        while let first = probed.first, first.due <= now { probed.removeFirst().resume() }
    }

    func abandon() {
        paused = []
        probed = []
    }
}

extension PullRequest {
    fileprivate var isAtMarker: Bool { offset >= Replay.markerDistance }
    /// The offset that the pull commits; 0 if it has none.
    fileprivate var offsetToCommit: Int64 { flags.contains(.commitsOffset) ? max(commitOffset, 0) : 0 }
}
