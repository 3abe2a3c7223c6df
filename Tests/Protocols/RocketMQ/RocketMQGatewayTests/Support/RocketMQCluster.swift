import HoldfastAMQPGateway
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastLogStore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport

@testable import HoldfastGatewayCore
@testable import HoldfastRocketMQGateway

/// Nodes with RocketMQ gateways, over simulated disks, links and clocks. They run only while a test calls a method.
final class RocketMQCluster {
    let nodes: SimulatedCluster
    /// The first leader.
    let leader: Machine
    /// The other nodes, by ascending id.
    let followers: [Machine]
    /// Runs this cluster together with its other shards, for some milliseconds; nil if it has none.
    var runAllShards: ((Int) -> Void)?

    /// Starts the nodes, waits for a leader, and creates the topic "t" with two partitions.
    init(
        count: Int = 3, amqp: AMQPSettings? = nil, hasBucket: Bool = false,
        node: (inout NodeSettings) -> Void = { _ in },
        rocketMQ: (inout RocketMQSettings) -> Void = { _ in }, clients: (inout GatewaySettings) -> Void = { _ in }
    ) throws {
        var (nodeSettings, ownSettings, clientSettings) = (NodeSettings(), RocketMQSettings(), GatewaySettings())
        nodeSettings.log.segmentBytes = 64 << 10
        node(&nodeSettings)
        rocketMQ(&ownSettings)
        clients(&clientSettings)
        let nodes = try SimulatedCluster(count: count, seed: 7, settings: nodeSettings, hasBucket: hasBucket)
        guard nodes.run(until: { nodes.leader != nil }), let leader = nodes.leader else {
            throw TestError("no leader was elected")
        }
        (self.nodes, self.leader, followers) = (nodes, leader, nodes.members.filter { $0 !== leader })
        for member in nodes.members {
            member.serve(clientSettings) { hub in
                _ = KafkaGateway(hub, settings: KafkaSettings())
                if let amqp { _ = AMQPGateway(hub, settings: amqp) }
                _ = RocketMQGateway(hub, settings: ownSettings)
            }
        }
        try createTopic("t", partitions: 2)
    }

    deinit { for member in nodes.members where member.node != nil { nodes.crash(member, losesPower: false) } }

    /// Hub of the present leader.
    var hub: GatewayHub {
        get throws {
            guard let hub = nodes.leader?.gateways else { throw TestError("there is no leader") }
            return hub
        }
    }

    /// Connects a client, by default to the first follower. `user` is the subject of its certificate.
    func connect(
        to machine: Machine? = nil, from host: ByteString = "127.0.0.1", needsAuthentication: Bool = false,
        user: ByteString? = nil
    ) throws -> RocketMQClient {
        guard let gateway = (machine ?? followers.first ?? leader).rocketMQ else { throw TestError("the node is down") }
        let client = RocketMQClient(self, gateway, host: host)
        let listener = RocketMQListener.plain.listener(needsAuthentication: needsAuthentication)
        client.link = gateway.hub.open(client, by: listener, of: gateway, user: user)
        return client
    }

    func run(milliseconds: Int) { (runAllShards ?? nodes.run)(milliseconds) }

    /// Runs until all nodes have applied what is committed now.
    func settle() { run(milliseconds: 100) }

    func apply(_ command: Command) throws {
        try hub.proposer.propose([command]) { _ in }
        settle()
    }

    func createTopic(_ name: ByteString, partitions: Int = 1, _ configs: KeyValuePairs<ByteString, ByteString> = [:])
        throws
    {
        let changes = configs.map { ConfigChange(name: $0, value: $1) }
        try apply(try hub.topics.planCreation(name, partitions: partitions, configs: changes).command)
    }

    /// Creates the topic "two" with two partitions and both broker names.
    func createTopicWithSecondName() throws {
        try createTopic("two", partitions: 2, [ConfigCatalog.secondBrokerName: "true"])
    }

    /// Declares an AMQP queue, so that no topic can get its name.
    func declareQueue(_ name: ByteString, isAutoDelete: Bool = false) throws {
        let declaration = QueueDeclaration(
            name: QueueName(host: "/", name: ByteString(Array(name))), isDurable: true, isAutoDelete: isAutoDelete,
            arguments: [:])
        try apply(.queues(.declare(declaration, id: try hub.topics.makeID())))
    }

    func key(_ topic: ByteString = "t", _ partition: UInt32 = 0) throws -> PartitionKey {
        guard let number = try hub.broker.topicNumber(named: topic) else { throw TestError("no topic \(topic)") }
        return PartitionKey(topic: number, partition: partition)
    }

    /// The records of a partition, as a Kafka client reads them.
    func records(_ topic: ByteString = "t", _ partition: UInt32 = 0, from offset: Int64 = 0) throws -> [Record] {
        var fetched: Result<FetchedRecords, OperationError>?
        guard let grant = try hub.authorizer.nodePermissions.grant(.read, .topic, topic) else {
            throw TestError("the node may not read \(topic)")
        }
        try hub.partitions.read(
            try key(topic, partition), from: offset, maximumBytes: 64 << 20, isolation: .readCommitted, with: grant,
            waitingUntil: .zero, in: WatchSet()
        ) { fetched = $0 }
        nodes.settle()
        guard let batches = try fetched?.get().batches else { throw TestError("the read did not end") }
        var records: [Record] = []
        for batch in batches {
            var iterator = try StoredBatch(batch, header: RecordBatchHeader(batch)).records()
            while let record = try iterator.next() { records.append(record) }
        }
        return records
    }

    func bodies(_ topic: ByteString = "t", _ partition: UInt32 = 0) throws -> [String] {
        try records(topic, partition).map { $0.value?.text ?? "null" }
    }

    /// Cuts a node off from all other nodes, or connects it again.
    func isolate(_ machine: Machine, _ isCut: Bool = true) {
        for other in nodes.members where other !== machine { nodes.network.setLink(machine.id, other.id, up: !isCut) }
    }

    /// Permissions of a user at the leader, without a connection.
    func permissions(of user: ByteString) throws -> Permissions {
        try hub.users.permissions(
            of: user, at: "127.0.0.1", listener: RocketMQListener.plain.listener(needsAuthentication: false))
    }

    /// Lets `user` do `operation`.
    func allow(_ user: ByteString, _ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) throws {
        let rule = AclRule(principal: .user(user), host: "*", operation: operation, isDenial: false)
        try apply(.access(.add([AclBinding(resource: AclResource(type: type, name: name), rule: rule)])))
    }
}

extension GatewayHub {
    /// The manager of the subscriptions, on the leader.
    func subscriptionManager() throws(OperationError) -> SubscriptionManager {
        guard let manager = replica.leader?.queues?.subscriptions else { throw .notLeader }
        return manager
    }
}
