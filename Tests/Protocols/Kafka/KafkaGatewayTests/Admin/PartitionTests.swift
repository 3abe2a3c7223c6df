import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// DescribeTopicPartitions and DescribeLogDirs requests.
struct PartitionTests {
    private func ask(
        _ client: TestClient, _ names: [ByteString] = [], limit: Int32 = 2000, from cursor: (ByteString, Int32)? = nil
    ) throws -> DescribeTopicPartitionsResponse {
        try client.call(
            DescribeTopicPartitionsRequest.with {
                $0.topics = names.map { name in .with { $0.name = name } }
                $0.responsePartitionLimit = limit
                $0.cursor = cursor.map { cursor in
                    KafkaPartitionCursor.with {
                        $0.topicName = ByteString(cursor.0)
                        $0.partitionIndex = cursor.1
                    }
                }
            })
    }

    private func begin(nodes: Int = 1) throws -> (TestCluster, TestClient) {
        let cluster = try TestCluster.ready(nodes: nodes)
        let client = try cluster.connect()
        for (name, partitions) in [("b", Int32(3)), ("a", 2), ("c", 1)] {
            try client.create(ByteString(name), partitions: partitions)
        }
        return (cluster, client)
    }

    @Test func partitionsAreDescribed() throws {
        let (cluster, client) = try begin(nodes: 3)
        let leader = Int32(try cluster.elect()) + 1
        let answer = try ask(client, ["b"])
        #expect(answer.nextCursor == nil)
        let topic = try #require(answer.topics.first)
        #expect(topic.errorCode == .none && topic.name == "b" && topic.topicId != .zero && !topic.isInternal)
        #expect(topic.topicAuthorizedOperations == 0x0df8)
        #expect(topic.partitions.map(\.partitionIndex) == [0, 1, 2])
        #expect(
            topic.partitions.allSatisfy {
                $0.errorCode == .none && $0.leaderId == leader && $0.replicaNodes == [1, 2, 3]
                    && $0.isrNodes == [1, 2, 3]
                    && $0.eligibleLeaderReplicas == [] && $0.lastKnownElr == [] && $0.offlineReplicas == []
            })
        #expect(topic.partitions[0].leaderEpoch == Int32(cluster.gateways[0].node.replica.term))
    }

    @Test func everyPageBeginsWhereTheLastOneEnded() throws {
        let (_, client) = try begin()
        for limit in Int32(1)...7 {
            var seen: [String] = []
            var cursor: (ByteString, Int32)?
            for _ in 0..<20 {
                let answer = try ask(client, limit: limit, from: cursor)
                let page = answer.topics.flatMap { topic in
                    topic.partitions.map { "\(topic.name ?? "")\($0.partitionIndex)" }
                }
                #expect(!page.isEmpty && page.count <= Int(limit))
                seen += page
                guard let next = answer.nextCursor else { break }
                cursor = (next.topicName, next.partitionIndex)
            }
            #expect(seen == ["a0", "a1", "b0", "b1", "b2", "c0"], "limit \(limit)")
        }
    }

    @Test func limitsAndCursorsAreChecked() throws {
        let (_, client) = try begin()
        for limit in [Int32.min, -1, 0] {
            let answer = try ask(client, limit: limit)
            #expect(answer.topics.map(\.partitions.count) == [1])
            #expect(
                answer.nextCursor
                    == KafkaPartitionCursor.with {
                        $0.topicName = "a"
                        $0.partitionIndex = 1
                    })
        }
        #expect(try ask(client, limit: Int32.max).topics.map(\.name) == ["a", "b", "c"])
        let foreign = try ask(client, ["a", "b"], from: ("c", 0))
        #expect(foreign.topics.map(\.errorCode) == [.invalidRequest, .invalidRequest])
        #expect(try ask(client, ["a"], from: ("a", -1)).topics.map(\.errorCode) == [.invalidRequest])
        #expect(try ask(client, ["a", "b"], from: ("b", Int32.max)).topics.map(\.partitions.count) == [0])
        // The cursor names a topic that no longer exists.
        #expect(try ask(client, from: ("aa", 7)).topics.map(\.name) == ["b", "c"])
    }

    @Test func missingTopicsCountTowardsTheLimit() throws {
        let (_, client) = try begin()
        let answer = try ask(client, ["x", "a b", "y", "c"], limit: 2)
        #expect(answer.topics.map(\.name) == ["a b", "c"])
        #expect(answer.topics.map(\.errorCode) == [.invalidTopicException, .none])
        #expect(
            answer.nextCursor
                == KafkaPartitionCursor.with {
                    $0.topicName = "x"
                    $0.partitionIndex = 0
                })
        let rest = try ask(client, ["x", "a b", "y", "c"], limit: 2, from: ("x", 0))
        #expect(rest.topics.map(\.errorCode) == [.unknownTopicOrPartition, .unknownTopicOrPartition])
        #expect(rest.nextCursor == nil)
    }

    @Test(.slow) func withoutALeaderPartitionsHaveARetriableError() throws {
        let cluster = try TestCluster(nodes: 3)
        let answer = try ask(try cluster.connect(to: 0))
        #expect(answer.topics.isEmpty)
        let (other, client) = try begin(nodes: 3)
        other.isolate(try other.elect())
        other.run(milliseconds: 2000)
        #expect(try ask(client, ["c"]).topics[0].partitions.map(\.errorCode) == [.leaderNotAvailable])
    }

    // MARK: DescribeLogDirs

    @Test(arguments: VersionTests.versions(.describeLogDirs)) func logDirsHaveTheSizeOfEachPartition(
        version: Int16
    ) throws {
        let cluster = try TestCluster.ready(
            node: { $0.spaceInterval = .zero }, kafka: { $0.dataDirectory = "/somewhere" })
        let client = try cluster.connect()
        try client.create("t", partitions: 2)
        try client.create("u")
        let batch = ByteSlice.batch(["x", "y"])
        let size = Int64(batch.count)
        _ = try client.produce(batch, to: "t", partition: 1)
        let all: DescribeLogDirsResponse = try client.call(DescribeLogDirsRequest(topics: nil), version: version)
        #expect(
            all
                == DescribeLogDirsResponse.with {
                    $0.results = [
                        .with {
                            $0.logDir = "/somewhere"
                            $0.topics = [
                                .init(
                                    name: "t",
                                    partitions: [
                                        .with {
                                            $0.partitionIndex = 0
                                            $0.partitionSize = 0
                                        },
                                        .with {
                                            $0.partitionIndex = 1
                                            $0.partitionSize = size
                                        },
                                    ]),
                                .init(
                                    name: "u",
                                    partitions: [
                                        .with {
                                            $0.partitionIndex = 0
                                            $0.partitionSize = 0
                                        }
                                    ]),
                            ]
                        }
                    ]
                })
        let some: DescribeLogDirsResponse = try client.call(
            DescribeLogDirsRequest(topics: [
                .init(name: "t", partitions: [1, 1, 7, -1, Int32.min]), .init(name: "t", partitions: [0]),
                .init(name: "missing", partitions: [0]), .init(name: "u", partitions: []),
            ]),
            version: version)
        #expect(
            some.results[0].topics == [
                .init(
                    name: "t",
                    partitions: [
                        .with {
                            $0.partitionIndex = 1
                            $0.partitionSize = size
                        }
                    ])
            ])
    }
}
