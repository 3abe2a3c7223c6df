import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues

/// Partitions that one member of a share group fetches from this node. The session holds the locks of its records.
final class ShareSession {
    struct Key: Hashable {
        let group: ByteString
        let member: ByteString
    }

    struct Topic {
        let id: KafkaUUID
        /// Partitions that the client has named. Missing ones stay, because the client does not name them again.
        var partitions: Set<UInt32> = []
        /// Upper bound of `partitions`.
        var highest: UInt32 = 0
    }

    let key: Key
    /// Grant with which the session was opened. It only serves to end the session: each request has its own grant.
    fileprivate let group: Grant
    /// Holder of the locks, for `ShareOperations`.
    let token: UInt64
    /// Epoch of the next request.
    fileprivate var epoch: Int32 = 1
    /// Topics, sorted by id.
    fileprivate(set) var topics: [Topic] = []
    fileprivate var partitionCount = 0
    /// Charge for `partitionCount`.
    fileprivate var reservation: Reservation?

    fileprivate init(_ key: Key, _ group: Grant, token: UInt64) {
        self.key = key
        self.group = group
        self.token = token
    }

    /// Position of a topic in `topics`, or the position at which it belongs.
    private func find(_ id: KafkaUUID) -> (slot: Int, exists: Bool) {
        let slot = topics.lowerBound { ($0.id.high, $0.id.low) < (id.high, id.low) }
        return (slot, slot < topics.count && topics[slot].id == id)
    }

    fileprivate func update(_ request: ShareFetchRequest) {
        for topic in request.topics {
            let (slot, exists) = find(topic.topicId)
            if !exists { topics.insert(Topic(id: topic.topicId), at: slot) }
            for partition in topic.partitions {
                let number = UInt32(bitPattern: partition.index)
                topics[slot].partitions.insert(number)
                topics[slot].highest = max(topics[slot].highest, number)
            }
        }
        for topic in request.forgottenTopics {
            guard case (let slot, true) = find(topic.topicId) else { continue }
            for index in topic.partitions { topics[slot].partitions.remove(UInt32(bitPattern: index)) }
            // A set keeps its memory when it shrinks.
            let left = topics[slot].partitions
            if left.capacity > 4 * left.count + 16 { topics[slot].partitions = Set(Array(left)) }
        }
        topics.removeAll { $0.partitions.isEmpty }
        partitionCount = topics.reduce(0) { $0 + $1.partitions.count }
    }
}

/// Share sessions of this node. A follower has sessions, too: it must name the leader for each of their partitions.
///
/// A connection opens one session at a time, which ends with it. Other connections may continue the session, because
/// some clients fetch and acknowledge on different ones.
final class ShareSessions {
    static let maximumPartitionsOfSession = 20_000
    /// Number of partitions that a session of a user without a share may have even if the node has reached its limit.
    private static let guaranteedPartitions = 64

    private unowned let gateway: KafkaGateway
    private var sessions: [ShareSession.Key: ShareSession] = [:]
    private(set) var partitionCount = 0

    init(gateway: KafkaGateway) { self.gateway = gateway }

    var count: Int { sessions.count }

    func open(_ key: ShareSession.Key, with group: Grant, for connection: KafkaSession) -> ShareSession {
        close(connection.shareSession)
        close(sessions[key])
        let session = ShareSession(key, group, token: gateway.node.entropy.next() >> 1 | 1)
        sessions[key] = session
        connection.shareSession = session
        return session
    }

    /// Finds the session of a request, and counts the request. The epoch -1 fits every session.
    func resume(_ key: ShareSession.Key, epoch: Int32) throws(ApiError) -> ShareSession {
        if epoch == 0 { throw ApiError(.invalidShareSessionEpoch, "only ShareFetch opens a share session") }
        guard let session = sessions[key] else {
            throw ApiError(.shareSessionNotFound, "the member has no share session on this node")
        }
        guard epoch == -1 || epoch == session.epoch else {
            throw ApiError(.invalidShareSessionEpoch, "the share session has epoch \(session.epoch), not \(epoch)")
        }
        session.epoch = session.epoch % .max + 1
        return session
    }

    /// Adds and removes the partitions that a request names. A session that becomes too large is closed.
    func update(_ session: ShareSession, _ request: ShareFetchRequest, by user: Principal) throws(ApiError) {
        let before = session.partitionCount
        session.update(request)
        partitionCount += session.partitionCount - before
        let count = session.partitionCount
        let limit = Self.maximumPartitionsOfSession
        let quotas = gateway.replica.quotas
        guard count <= limit, session.topics.count <= ShareMember.maximumTopics else {
            close(session)
            throw ApiError(
                .shareSessionLimitReached,
                "the share session may have \(limit) partitions in \(ShareMember.maximumTopics) topics")
        }
        guard count != before else { return }
        do {
            session.reservation =
                count <= Self.guaranteedPartitions && !quotas.limits.hasQuota(user)
                ? quotas.charge(count, of: .shareSessions, for: user)
                : try quotas.reserve(count, of: .shareSessions, for: user, replacing: session.reservation)
        } catch {
            close(session)
            throw ApiError(.shareSessionLimitReached, error.description)
        }
    }

    /// Ends a session, and releases its records.
    func close(_ session: ShareSession?) {
        guard let session, sessions[session.key] === session else { return }
        sessions[session.key] = nil
        partitionCount -= session.partitionCount
        session.topics = []
        session.reservation = nil
        gateway.hub.shares.endSession(token: session.token, group: session.group)
    }
}
