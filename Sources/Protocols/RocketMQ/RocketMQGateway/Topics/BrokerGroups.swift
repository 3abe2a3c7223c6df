import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRocketMQWire

/// A shard in a route or an assignment. RocketMQ's clients know it as a broker name.
struct BrokerGroup {
    static let namePrefix: ByteString = "holdfast-"

    let shard: Int
    let partitionCount: Int
    /// Status of another shard; nil for this node's own.
    var status: ShardStatus?
    var isUnreachable = false
    /// Whether the topic may have a second broker name (`writerName`) in this shard. A topic that is in several shards
    /// has none: a producer would retry in the same shard, and use up its timeout if that shard hangs.
    var allowsSecondName = false

    /// Broker name for consumers and producers.
    var name: ByteString { Self.name(ofShard: shard) }
    /// Broker name for producers only, in topics that ask for it. They retry at the other name when a node dies.
    var writerName: ByteString { "\(name)-w" }

    static func name(ofShard shard: Int) -> ByteString { "\(namePrefix)\(shard)" }
}

/// Finds the shards that clients must hear of. Without the setting `shards`, there is only this node's own.
struct BrokerGroups {
    private let shards: Shards?
    private let topics: Topics
    private let now: Instant

    init(_ gateway: RocketMQGateway) {
        shards = gateway.hub.shards
        topics = gateway.topics
        now = gateway.hub.now
    }

    func own(partitions: Int) -> BrokerGroup {
        BrokerGroup(shard: shards?.settings.own ?? 0, partitionCount: partitions)
    }

    private func group(_ watch: ShardWatch, partitions: Int) -> BrokerGroup {
        BrokerGroup(
            shard: watch.shard, partitionCount: partitions, status: watch.status, isUnreachable: !watch.works(now: now))
    }

    /// This shard and all that have sent a status, by ascending number.
    func all(partitions: Int) -> [BrokerGroup] {
        let others = (shards?.others ?? []).filter { $0.status != nil }.map { group($0, partitions: partitions) }
        return (others + [own(partitions: partitions)]).sorted { $0.shard < $1.shard }
    }

    /// The shards that have a topic, by ascending number. Unreachable ones are left out while another works. The caller
    /// checks that the client may describe the topic.
    func with(_ topic: RocketMQTopic, for permissions: Permissions) -> [BrokerGroup] {
        let local = topics.find(topic, for: permissions)
        let holders = shards?.holders(of: topic.storedName) ?? []
        var groups = holders.map { group($0.watch, partitions: $0.topic.partitionCount) }
        if let local, !local.isQueue { groups.append(own(partitions: local.partitionCount)) }
        // Other shards do not hear of auto-delete queues, and so cannot protect their names.
        if groups.isEmpty, shards != nil, local?.isAutoDeleteQueue == true { return [] }
        if groups.isEmpty { return withQueue(topic, isLocal: local != nil) }
        if groups.count == 1 {
            groups[0].allowsSecondName = holders.allSatisfy { $0.topic.wantsSecondName && !$0.topic.isFIFO }
        }
        return Self.working(groups.sorted { $0.shard < $1.shard })
    }

    /// The only shard that has an AMQP queue with this name, if there is one. All name servers must give the same
    /// route, because a client asks any of them. So a queue counts only if no shard has a topic with its name.
    /// A node knows that only after a status from each shard.
    private func withQueue(_ topic: RocketMQTopic, isLocal: Bool) -> [BrokerGroup] {
        if let shards, shards.others.contains(where: { $0.status == nil }) { return [] }
        let groups = holders(ofQueue: topic).map { group($0, partitions: 1) } + (isLocal ? [own(partitions: 1)] : [])
        // Two users can declare a name in two shards at the same time. Neither may get the other's messages.
        return groups.count == 1 ? groups : []
    }

    /// A queue never counts as the topic of a group.
    private func holders(ofQueue topic: RocketMQTopic) -> [ShardWatch] {
        topic.belongsToGroup ? [] : shards?.holders(ofQueue: topic.storedName) ?? []
    }

    /// The groups that are reachable; all of them if none works.
    static func working(_ groups: [BrokerGroup]) -> [BrokerGroup] {
        groups.allSatisfy(\.isUnreachable) ? groups : groups.filter { !$0.isUnreachable }
    }

    func isInOtherShard(_ topic: RocketMQTopic) -> Bool { shards?.holders(of: topic.storedName).isEmpty == false }

    /// Whether another shard has the topic as a FIFO topic.
    func isFIFOInOtherShard(_ topic: RocketMQTopic) -> Bool {
        shards?.holders(of: topic.storedName).contains { $0.topic.isFIFO } == true
    }

    /// Whether a producer may create the topic here by using it. In a second shard, its keys would lose their order.
    /// The consumers of a queue in another shard would miss its messages.
    func allowsAutoCreation(of topic: RocketMQTopic) -> Bool {
        guard let shards else { return true }
        return shards.settings.own == 0 && shards.firstUnreachable == nil && !isInOtherShard(topic)
            && holders(ofQueue: topic).isEmpty
    }

    /// Error for a topic that this shard lacks.
    func absence(of topic: RocketMQTopic) -> RocketMQError {
        guard let shards else { return .unknown(topic) }
        if let shard = shards.firstUnreachable {
            return RocketMQError(.refused(.shardUnreachable(shard, topic: topic.name)))
        }
        return RocketMQError(.topicNotExist, "topic \(topic.name) does not exist in shard \(shards.settings.own)")
    }
}

extension ShardStatus {
    /// The working voters that have a listener, with its addresses. If none works, all voters count.
    func nodes(with listener: ClientListener) -> [(node: NodeID, endpoint: Endpoint)] {
        let reachable = voters.filter { $0.endpoint(of: listener.name) != nil }
        return (reachable.contains(where: \.works) ? reachable.filter(\.works) : reachable).compactMap { voter in
            voter.endpoint(of: listener.name).map { (voter.id, $0) }
        }
    }

    /// Addresses for the clients of the name server `asker`, the best first. The first differs between name servers,
    /// so that the clients use all nodes. It stays the same while its node works.
    func endpoints(of listener: ClientListener, for asker: NodeID) -> [Endpoint] {
        var nodes = nodes(with: listener)
        if nodes.isEmpty { return [] }
        let first = nodes.remove(at: nodes.firstIndex { $0.node == asker } ?? Int(asker.rawValue) % nodes.count)
        return [first.endpoint] + nodes.map(\.endpoint).filter { $0 != first.endpoint }
    }

    /// Whether the voters have different addresses. Otherwise a second broker name gains nothing.
    func hasSeveralAddresses(of listener: ClientListener) -> Bool {
        Set(voters.compactMap { $0.endpoint(of: listener.name) }).count > 1
    }
}
