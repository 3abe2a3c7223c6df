import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastRecords
import HoldfastTestTiers
import Testing

/// Eve may create any name in shard 0. She must not divert the producers of a topic or queue in shard 1.
struct ShardPermissionTests {
    private static let forbidden = OperationError.refused(.notAllowed(.topic))
    private let shards: ShardRig

    init() throws {
        shards = try ShardRig { $0.access.isEnforced = true }
        try shards[0].allow("eve", .create, .cluster, AclResource.clusterName)
    }

    private func create(_ name: ByteString, _ configs: [ConfigChange] = []) throws -> OperationError? {
        var error: OperationError? = .timedOut
        let permissions = try shards[0].permissions(of: "eve")
        try shards[0].hub.topics.create(name, partitions: 1, configs: configs, for: permissions) { error = $0 }
        shards.run()
        return error
    }

    private func queue(_ name: ByteString, isAutoDelete: Bool = false) -> QueueDeclaration {
        QueueDeclaration(
            name: QueueName(host: "/", name: name), isDurable: true, isAutoDelete: isAutoDelete, arguments: [:],
            owner: "eve")
    }

    private func declare(_ queue: QueueDeclaration, isExclusive: Bool = false) throws -> QueueError? {
        var error: QueueError? = .notLeading
        try shards[0].hub.replica.leader?.queues?.declare(queue, isExclusive: isExclusive, by: 1) {
            if case .failure(let failure) = $0 { error = failure } else { error = nil }
        }
        shards.run()
        return error
    }

    private func allowAltering(_ name: ByteString) throws {
        for operation in [AclOperation.alter, .alterConfigs] { try shards[0].allow("eve", operation, .topic, name) }
    }

    @Test(.slow, arguments: [true, false]) func spreadingATopicNeedsPermissionToAlterIt(hasStatus: Bool) throws {
        if !hasStatus { shards.delay = { request, _ in if case .status = request { nil } else { 0 } } }
        try shards[1].createTopic("orders")
        shards.run()
        #expect(try create("orders") == Self.forbidden && create("new") == nil)
        try shards[0].allow("eve", .alter, .topic, "orders")
        #expect(try create("orders") == Self.forbidden)
        try allowAltering("orders")
        #expect(try create("orders") == nil)
    }

    @Test(.slow, arguments: [true, false]) func noTopicGetsTheNameOfAQueue(isAutoDelete: Bool) throws {
        try allowAltering("jobs")
        let id = try shards[1].hub.topics.makeID()
        try shards[1].apply(.queues(.declare(queue("jobs", isAutoDelete: isAutoDelete), id: id)))
        #expect("\(String(describing: try create("jobs")))".contains("shard 1 has a queue 'jobs'"))
    }

    @Test(.slow) func aNameThatAStrangerTookFirstIsSpreadOnlyOnRequest() throws {
        let retention = [ConfigChange(name: "retention.ms", value: "1")]
        try shards[1].allow("mallory", .create, .cluster, AclResource.clusterName)
        let permissions = try shards[1].permissions(of: "mallory")
        for name in ["orders", "own"] as [ByteString] {
            try shards[1].hub.topics.create(name, partitions: 1, configs: retention, for: permissions) {
                #expect($0 == nil)
            }
            shards.run()
            try allowAltering(name)
        }
        #expect("\(String(describing: try create("orders")))".contains("its creator has no permission"))
        #expect(try create("orders", [ConfigChange(name: "holdfast.spread", value: "true")]) == nil)
        try shards[1].allow("mallory", .all, .topic, "own")
        #expect(try create("own") == nil)
    }

    @Test(.slow) func aQueueFollowsTheSameRules() throws {
        try shards[1].declareQueue("jobs")
        try shards[1].createTopic("orders")
        try allowAltering("jobs")
        shards.run(milliseconds: 1000)
        for taken in [queue("jobs"), queue("jobs", isAutoDelete: true), queue("orders")] {
            #expect(try declare(taken) == .nameTakenInShard(taken.name, shard: 1))
        }
        let plan = ImportPlan(try #require(try shards[0].hub.replica.leader?.queues), queueCount: 1)
        #expect(throws: QueueError.nameTakenInShard(queue("jobs").name, shard: 1)) { try plan.add(queue("jobs")) }
        try allowAltering("orders")
        #expect(try declare(queue("orders")) == .nameTakenInShard(queue("orders").name, shard: 1))
        #expect(try declare(queue("new")) == nil)
    }

    @Test(.slow) func anUnreachableShardMayHaveAnyName() throws {
        shards.unreachable = [1]
        shards.forgetStatuses(in: 0)
        let unreachable = BrokerError.shardUnreachable(1, topic: "jobs")
        #expect(try create("jobs") == .refused(unreachable) && declare(queue("jobs")) == .broker(unreachable))
        #expect(try declare(queue("amq.gen-1")) == nil && declare(queue("replies"), isExclusive: true) == nil)
        try allowAltering("jobs")
        #expect(try declare(queue("jobs")) == nil)
    }
}
