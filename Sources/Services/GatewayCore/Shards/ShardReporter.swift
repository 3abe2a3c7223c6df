import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues

/// Answers the other shards with the status of this one.
package final class ShardReporter {
    private struct Waiter {
        let query: ShardQuery
        let deadline: Instant
        let respond: (ByteSlice) -> Void
    }

    /// Time for which a request waits for a change.
    static let maximumWait = Duration.seconds(1)
    /// Maximum number of pending requests. Further ones are answered at once.
    private static let maximumWaiters = 256
    /// Pause after a scan of all topics, for each topic or queue. It limits the scans to a small part of a core.
    static let pausePerTopic = Duration.microseconds(20)

    private let settings: ShardSettings
    private let node: Node
    private let protocols: ProtocolRegistry
    private let authorizer: Authorizer
    /// See `ShardStatus.reachable`.
    var reachable: [Int] = []
    package private(set) var topics = ShardTopics([])
    /// Log index at which `topics` was last up to date.
    private var index: UInt64 = 0
    private var areTopicsStale = true
    private var nextScan = Instant.zero
    /// Time until which this node counts as caught up. A busy follower has applied all entries only now and then.
    private var readyUntil = Instant.zero
    private var waiters: [Waiter] = []

    init(_ settings: ShardSettings, node: Node, protocols: ProtocolRegistry, authorizer: Authorizer) {
        self.settings = settings
        self.node = node
        self.protocols = protocols
        self.authorizer = authorizer
    }

    package var status: ShardStatus {
        let replica = node.replica
        let membership = replica.membership
        let working = node.workingVoters
        let voters = (working + membership.announcedVoters.filter { !working.contains($0) }).map {
            ShardStatus.Voter(
                id: $0, works: working.contains($0), listeners: membership.advertisement(of: $0).listeners)
        }
        // A node that is behind may lack topics. The caller would take them for missing, and create them.
        let isCurrent = node.clock.now < readyUntil
        return ShardStatus(
            shard: settings.own, cluster: node.identity.cluster, term: replica.term,
            leader: isCurrent ? replica.leaderID : nil, voters: voters, listed: settings.all, reachable: reachable,
            topicsDigest: topics.digest)
    }

    /// Calls `respond` once with an encoded `ShardAnswer`: when the caller's status is outdated, or after a second.
    package func answer(_ query: ShardQuery, _ respond: @escaping (ByteSlice) -> Void) {
        refreshTopics()
        let status = status
        guard query.seen == status.digest, waiters.count < Self.maximumWaiters else {
            return respond(encode(status, for: query))
        }
        waiters.append(Waiter(query: query, deadline: node.clock.now + Self.maximumWait, respond: respond))
    }

    private func encode(_ status: ShardStatus, for query: ShardQuery) -> ByteSlice {
        let needsTopics = status.leader != nil && query.topics != topics.digest
        return ShardAnswer(status: status, index: index, topics: needsTopics ? topics : nil).encoded
    }

    func onTopicsChanged() { areTopicsStale = true }

    func tick(now: Instant) {
        if node.status.isReady { readyUntil = now + Self.maximumWait }
        refreshTopics()
        if waiters.isEmpty { return }
        let status = status
        let digest = status.digest
        let isDue = { (waiter: Waiter) in waiter.query.seen != digest || waiter.deadline <= now }
        let due = waiters.filter(isDue)
        waiters.removeAll(where: isDue)
        for waiter in due { waiter.respond(encode(status, for: waiter.query)) }
    }

    func abandon() { waiters = [] }

    /// Whether a topic with this name is in `topics`. Each shard has its own internal topics.
    func lists(_ name: ByteString) -> Bool { protocols.all.allSatisfy { $0.reservationReason(ofTopic: name) == nil } }

    private func refreshTopics() {
        if areTopicsStale, node.clock.now >= nextScan {
            let broker = node.replica.broker
            areTopicsStale = false
            nextScan = node.clock.now + Self.pausePerTopic * broker.topicCount
            topics = ShardTopics(
                broker.topicNumbers.compactMap { broker.topic(number: $0).flatMap(describe) },
                queues: broker.topicNumbers.compactMap { broker.topic(number: $0).flatMap(listedName) })
        }
        if !areTopicsStale { index = node.replica.appliedIndex }
    }

    /// Use of a name in this node's state. Unlike the status, it counts auto-delete queues.
    func use(of name: ByteString) -> NameUse {
        guard let topic = node.replica.broker.topic(named: name) else { return .free }
        guard let listed = describe(topic) else { return isRoutable(queue: topic) ? .queue : .free }
        let hasSettings = topic.overrides.contains { $0.name != ConfigEntry.spreadMark.name }
        return .topic(
            isFIFO: listed.isFIFO, deduplicates: listed.deduplicates,
            hasUntrustedSettings: hasSettings && !authorizer.allowsSpreading(name, by: topic.owner))
    }

    /// Name for `ShardTopics.queues`; nil for a topic, and for a queue that is left out. Auto-delete queues come and
    /// go, and each change sends the whole list again.
    private func listedName(ofQueue topic: Topic) -> ByteString? {
        topic.queue?.declaration.isAutoDelete == false && isRoutable(queue: topic) ? topic.name : nil
    }

    /// Whether `topic` is a queue that RocketMQ's producers can name.
    private func isRoutable(queue topic: Topic) -> Bool {
        topic.queue != nil && topic.name.count <= NameKind.rocketMQTopic.maximumBytes
            && TopicName.invalidReason(of: topic.name) == nil && lists(topic.name)
    }

    private func describe(_ topic: Topic) -> ShardTopic? {
        guard topic.queue == nil, lists(topic.name) else { return nil }
        return ShardTopic(
            name: topic.name, partitionCount: topic.partitions.count, isFIFO: topic.settings.isFIFO,
            deduplicates: node.replica.broker.idSource(ofTopic: topic.number) != nil,
            wantsSecondName: topic.overrides.contains(ConfigEntry(name: ConfigCatalog.secondBrokerName, value: "true")))
    }
}

extension Node {
    /// The voters in reach of this node that are in sync. The leader is the last, so that the producers of a follower
    /// have no send at the leader when it dies.
    package var workingVoters: [NodeID] {
        let behind = replica.membership.voterStatus?.outOfSync ?? []
        let inReach = replica.membership.announcedVoters.filter {
            ($0 == replica.node || connectedPeers.contains($0)) && !replica.membership.isLeaving($0)
        }
        return inReach.filter { $0 != replica.leaderID && !behind.contains($0) }
            + inReach.filter { $0 == replica.leaderID }
    }
}
