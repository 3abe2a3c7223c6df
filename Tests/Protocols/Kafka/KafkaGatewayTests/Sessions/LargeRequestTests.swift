import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker
@testable import HoldfastKafkaGateway

/// A request can ask about all that a cluster may hold. A larger one gets an error, and its connection stays open.
struct LargeRequestTests {
    @Test func theListsOfRequestsHaveRoomForAFullCluster() {
        let limits = ResourceLimits()
        let others = limits[.groupTopics] + TopicDirectory.Limits().queues
        let (topics, partitions) = (limits[.topics] + others, limits[.partitions] + others)
        let groups = limits[.groups] / GroupOffsets.baseBytes(of: "") + limits[.subscriptions]
        let transactions = limits[.transactions] / Transaction.baseBytes
        let needs: [([ApiKey], [Int])] = [
            ([.metadata, .describeTopicPartitions, .describeConfigs], [topics]),
            (
                [
                    .listOffsets, .offsetForLeaderEpoch, .describeLogDirs, .describeProducers, .deleteRecords,
                    .listPartitionReassignments,
                ], [topics, partitions]
            ),
            (
                [.findCoordinator, .describeGroups, .deleteGroups, .consumerGroupDescribe, .shareGroupDescribe],
                [groups]
            ),
            ([.offsetFetch, .describeShareGroupOffsets], [groups, topics, partitions]),
            ([.findCoordinator, .describeTransactions], [transactions]),
        ]
        for (keys, counts) in needs {
            for key in keys {
                let lists = key.listLimits(version: SupportedApis[key].maximum)
                for (depth, count) in counts.enumerated() {
                    #expect(lists.room(for: ByteString.self, depth: depth) >= count, "\(key), depth \(depth)")
                }
            }
        }
        let ids = ApiKey.listTransactions.listLimits(version: 0).room(for: Int64.self, depth: 0)
        #expect(ids >= limits[.producerIDs])
    }

    @Test func everyRequestWithAListHasARefusal() {
        let bodies: [KafkaRequest.Body] = [
            .fetch(.init()), .listOffsets(.init()), .metadata(.init()), .offsetCommit(.init()), .offsetFetch(.init()),
            .findCoordinator(.init()), .joinGroup(.init()), .leaveGroup(.init()), .syncGroup(.init()),
            .describeGroups(.init()), .listGroups(.init()), .createTopics(.init()), .deleteTopics(.init()),
            .deleteRecords(.init()), .offsetForLeaderEpoch(.init()), .addPartitionsToTxn(.init()),
            .writeTxnMarkers(.init()), .txnOffsetCommit(.init()), .createAcls(.init()), .deleteAcls(.init()),
            .describeConfigs(.init()), .alterConfigs(.init()), .alterReplicaLogDirs(.init()), .describeLogDirs(.init()),
            .createPartitions(.init()), .deleteGroups(.init()), .electLeaders(.init()),
            .incrementalAlterConfigs(.init()), .alterPartitionReassignments(.init()),
            .listPartitionReassignments(.init()), .offsetDelete(.init()), .describeClientQuotas(.init()),
            .alterClientQuotas(.init()), .describeUserScramCredentials(.init()), .alterUserScramCredentials(.init()),
            .describeQuorum(.init()), .describeProducers(.init()), .describeTransactions(.init()),
            .listTransactions(.init()), .consumerGroupHeartbeat(.init()), .consumerGroupDescribe(.init()),
            .listConfigResources(.init()), .describeTopicPartitions(.init()), .shareGroupHeartbeat(.init()),
            .shareGroupDescribe(.init()), .shareFetch(.init()), .shareAcknowledge(.init()),
            .describeShareGroupOffsets(.init()), .alterShareGroupOffsets(.init()), .deleteShareGroupOffsets(.init()),
        ]
        let refusals = bodies.compactMap { $0.refusal(.tooManyItems) }
        let withLists = ApiKey.allCases.filter { $0.listLimits(version: 0).room(for: ByteString.self, depth: 0) > 0 }
        #expect(Set(refusals.map { type(of: $0).apiKey } + [.produce]) == Set(withLists))
        for refusal in refusals {
            let api = SupportedApis[type(of: refusal).apiKey]
            // Old versions of FindCoordinator have no list.
            let oldest = refusal is FindCoordinatorResponse ? 4 : api.minimumServed
            var writer = ByteWriter()
            for version in oldest...api.maximum { refusal.encode(into: &writer, version: version) }
        }
    }

    @Test func aRequestAboveItsLimitGetsAnErrorInOrderAndTheConnectionStays() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.send(ListGroupsRequest.with { $0.statesFilter = Array(repeating: "Stable", count: 1_001) })
        try client.send(ListGroupsRequest.with { $0.statesFilter = Array(repeating: "Stable", count: 1_000) })
        cluster.settle()
        #expect(try client.receive(ListGroupsResponse.self).errorCode == .policyViolation)
        #expect(try client.receive(ListGroupsResponse.self).errorCode == .none)
        #expect(client.link.summary.risks.map(\.kind) == [.tooManyItems])
    }

    @Test(.slow) func noPartOfARequestAboveItsLimitTakesEffect() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t")
        var produce = ProduceRequest.one(.batch(["a"]), to: "t")
        produce.append(topic: ByteSlice(utf8: "u"), partitions: Array(repeating: .init(), count: 50_000))
        let produced: ProduceResponse = try client.call(produce)
        #expect(
            produced.partitions.count == 50_000 && produced.partitions.allSatisfy { $0.errorCode == .policyViolation })
        var fetch = FetchRequest(maxWaitMs: 0, minBytes: 0)
        fetch.append(topic: ByteSlice(utf8: "t"), partitions: Array(repeating: .init(), count: 50_001))
        let fetched: FetchResponse = try client.call(fetch)
        #expect(
            fetched.partitions.count == 50_000 && fetched.partitions.allSatisfy { $0.errorCode == .policyViolation })
        #expect(try client.offset(of: -1, in: "t").offset == 0)
    }

    /// At each start, a Flink sink asks for the producers of its topics, and then for their transactions.
    @Test(.slow) func theTransactionsOfAllProducersOfATopicAreFound() throws {
        let cluster = try TestCluster.ready(node: { $0.log.segmentBytes = 4 << 20 })
        let client = try cluster.connect()
        try client.create("t", partitions: 2)
        let (open, other) = (
            try TransactionClient(cluster, name: "open"), try TransactionClient(cluster, name: "other")
        )
        for producer in [open, other] { try producer.initialize() }
        let ids = Array(Int64(100)..<2_600)
        for id in ids { try client.send(.one(.batch(["a"], producer: id, epoch: 0, sequence: 0), to: "t")) }
        cluster.settle()
        for _ in ids { _ = try client.receive(ProduceResponse.self) }
        try #require(try open.add("t", [0]) == [.none] && open.produce(["a"], to: "t") == .none)
        let described: DescribeProducersResponse = try client.call(
            DescribeProducersRequest.with { $0.topics = [.init(name: "t", partitions: [0, 1])] })
        let producers = described.topics[0].partitions[0].activeProducers
        #expect(described.topics.map { $0.partitions.map(\.partitionIndex) } == [[0, 1]])
        #expect(producers.map(\.producerId) == (ids + [open.producer]).sorted())
        #expect(producers.filter { $0.currentTxnStartOffset >= 0 }.map(\.producerId) == [open.producer])
        let filter = (1_000..<31_000).reversed() + [open.producer]
        let listed: ListTransactionsResponse = try client.call(
            ListTransactionsRequest.with { $0.producerIdFilters = filter })
        #expect(listed.transactionStates.map(\.transactionalId) == ["open"])
    }

    @Test func topicsWithDifferentSettingsAreDescribedApart() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        for (name, value) in [("a", "7"), ("b", "7"), ("c", "9")] as [(ByteString, ByteString)] {
            try client.create(name, configs: [.init(name: "retention.ms", value: value)])
        }
        let asked: [(ByteString, ByteString)] = [
            ("a", "retention.ms"), ("b", "retention.ms"), ("c", "retention.ms"), ("c", "retention.bytes"),
        ]
        let described: DescribeConfigsResponse = try client.call(
            DescribeConfigsRequest(
                resources: asked.map { .init(resourceType: 2, resourceName: $0, configurationKeys: [$1]) }))
        #expect(described.results.map(\.resourceName) == asked.map(\.0))
        #expect(described.results.map { $0.configs.map(\.value) } == [["7"], ["7"], ["9"], ["-1"]])
    }
}
