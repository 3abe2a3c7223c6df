import HoldfastBytes
import HoldfastKafkaWire
import HoldfastTestSupport
import Testing

/// Administration while a node is down, and at a follower.
struct OutageTests {
    private let cluster: TestCluster
    private let leader: Int
    private var follower: Int { (leader + 1) % 3 }
    private var dead: Int { (leader + 2) % 3 }
    private var alive: [Int32] { [leader, follower].sorted().map { Int32($0 + 1) } }

    init() throws {
        cluster = try TestCluster.ready(nodes: 3)
        leader = try cluster.elect()
        let producer = try TransactionClient(cluster)
        try producer.client.create("t")
        try producer.initialize()
        _ = try producer.add("t", [0])
        _ = try producer.produce(["a"], to: "t")
        cluster.run(milliseconds: 1_000)
        cluster.isolate(dead)
        cluster.run(milliseconds: 200)
    }

    private func metadata(at position: Int) throws -> MetadataResponse {
        try cluster.connect(to: position).call(MetadataRequest(topics: [.init(name: "t")]))
    }

    /// librdkafka waits for ever for a group coordinator that leaves the metadata right after a failover.
    @Test func aDeadNodeIsOutOfSyncAtOnceButStaysInTheMetadataForSomeSeconds() throws {
        for position in [leader, follower] {
            let answer = try metadata(at: position)
            #expect(answer.brokers.count == 3 && answer.topics[0].partitions[0].isrNodes == alive)
        }
    }

    @Test func everyNodeGivesTheLeadersViewOfTheBrokers() throws {
        cluster.run(milliseconds: 9_000)
        for position in [leader, follower] {
            let answer = try metadata(at: position)
            let partition = answer.topics[0].partitions[0]
            #expect(answer.brokers.map(\.nodeId) == alive && partition.isrNodes == alive)
            #expect(partition.replicaNodes == [1, 2, 3] && partition.offlineReplicas == [Int32(dead + 1)])
            let client = try cluster.connect(to: position)
            var request = DescribeClusterRequest.with { $0.includeClusterAuthorizedOperations = false }
            #expect(try client.call(request, as: DescribeClusterResponse.self).brokers.map(\.brokerId) == alive)
            request.includeFencedBrokers = true
            let all: DescribeClusterResponse = try client.call(request)
            #expect(all.brokers.map(\.isFenced) == (0..<3).map { $0 == dead })
        }
        cluster.isolate(dead, false)
        cluster.run(milliseconds: 1_000)
        for position in 0..<3 {
            let answer = try metadata(at: position)
            #expect(answer.brokers.count == 3 && answer.topics[0].partitions[0].isrNodes == [1, 2, 3])
        }
    }

    /// Clients combine the lists of all nodes. Empty lists without an error would say that there is nothing.
    @Test func aNodeWithoutALeaderListsNothingAndSaysSo() throws {
        cluster.run(milliseconds: 2_000)
        for (position, code) in [(follower, KafkaErrorCode.none), (dead, .coordinatorLoadInProgress)] {
            let client = try cluster.connect(to: position)
            #expect(try client.call(ListGroupsRequest(), as: ListGroupsResponse.self).errorCode == code)
            #expect(try client.call(ListTransactionsRequest(), as: ListTransactionsResponse.self).errorCode == code)
        }
        let answer = try metadata(at: dead)
        #expect(answer.brokers.count == 3 && answer.topics[0].partitions[0].isrNodes.isEmpty)
    }

    private func expectSame<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, _ isGood: (Response) -> Bool
    ) throws {
        let answers: [Response] = try [leader, follower].map { try cluster.connect(to: $0).call(request) }
        #expect(answers[0] == answers[1] && isGood(answers[1]), "\(request)")
    }

    @Test func aFollowerAnswersAsTheLeaderDoes() throws {
        try expectSame(DescribeProducersRequest.with { $0.topics = [.init(name: "t", partitions: [0])] }) {
            (answer: DescribeProducersResponse) in answer.topics[0].partitions[0].activeProducers.count == 1
        }
        var offsets = ListOffsetsRequest.one(-1, in: "t")
        offsets.replicaId = -2
        try expectSame(offsets) { (answer: ListOffsetsResponse) in answer.topics[0].partitions[0].offset == 1 }
        var fetch = FetchRequest.one("t", from: 0)
        fetch.replicaId = -2
        try expectSame(fetch) { (answer: FetchResponse) in !answer.partitions[0].bytes.isEmpty }
        try expectSame(DescribeTopicPartitionsRequest.with { $0.topics = [.with { $0.name = "t" }] }) {
            (answer: DescribeTopicPartitionsResponse) in answer.topics[0].partitions[0].isrNodes == alive
        }
        try expectSame(DescribeGroupsRequest(groups: ["g"])) { (answer: DescribeGroupsResponse) in
            answer.groups[0].errorCode == .groupIdNotFound
        }
        let quorum = DescribeQuorumRequest.with {
            $0.topics = [.init(name: "__cluster_metadata", partitions: [.with { $0.partitionIndex = 0 }])]
        }
        try expectSame(quorum) { (answer: DescribeQuorumResponse) in
            let voters = answer.topics[0].partitions[0].currentVoters
            return voters.filter { $0.lastCaughtUpTimestamp > 0 }.map(\.replicaId) == alive
        }
    }

    @Test(arguments: [nil, ""]) func aTopicIsFoundByItsID(name: ByteString?) throws {
        let client = try cluster.connect(to: follower)
        let ids = [try client.topicID("t"), KafkaUUID(high: 5, low: 5)]
        let request = MetadataRequest(topics: ids.map { .init(topicId: $0, name: name) })
        let answer: MetadataResponse = try client.call(request)
        #expect(answer.topics.map(\.name) == ["t", nil] && answer.topics.map(\.errorCode) == [.none, .unknownTopicId])
    }
}
