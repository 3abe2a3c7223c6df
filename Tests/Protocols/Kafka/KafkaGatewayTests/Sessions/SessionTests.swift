import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// One connection: order of the responses, invalid input and limits.
struct SessionTests {
    @Test func responsesKeepTheOrderOfRequestsBehindALongPoll() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t")
        try client.create("u")
        try client.send(.one("t", from: 0, maxWaitMs: 1000))
        try client.send(.one(.batch(["a"]), to: "u"))
        try client.send(ApiVersionsRequest())
        try client.send(.one(-2, in: "u"))
        try client.send(MetadataRequest(topics: [.init(name: "new")]))
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        cluster.run(milliseconds: 1010)
        #expect(try client.receive(FetchResponse.self).partitions[0].bytes.isEmpty)
        #expect(try client.receive(ProduceResponse.self).partitions[0].errorCode == .none)
        #expect(try client.receive(ApiVersionsResponse.self).errorCode == .none)
        #expect(try client.receive(ListOffsetsResponse.self).topics[0].partitions[0].offset == 0)
        #expect(try client.receive(MetadataResponse.self).topics[0].errorCode == .none)
    }

    @Test func aFullPipelineOfProducesIsAnsweredInOrder() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t")
        for number in 0..<200 {
            try client.send(.one(.batch(["\(number)"]), to: "t"))
            if number % 7 == 0 { cluster.turn() }
            if number % 31 == 0 { cluster.settle() }
        }
        cluster.settle()
        for number in 0..<200 {
            #expect(try client.receive(ProduceResponse.self).partitions[0].baseOffset == Int64(number))
        }
        #expect(try client.fetch("t", from: 0).values() == (0..<200).map { "\($0)" })
    }

    @Test func requestsMayArriveInPiecesOfAnySize() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t")
        var stream = ByteWriter()
        for number in 0..<5 {
            ProduceRequest.one(.batch(["\(number)"]), to: "t").encodeFrame(
                into: &stream, version: 9, correlationId: Int32(number))
        }
        let bytes = stream.finish()
        var assembler = FrameAssembler(maximumFrame: 1 << 20)
        let random = SeededEntropy(seed: 5)
        var sent = 0
        while sent < bytes.count {
            let count = min(Int(random.next() % 40) + 1, bytes.count - sent)
            assembler.append(bytes.slice(sent, count))
            sent += count
            while let frame = try assembler.next() { client.connection.deliver(frame) }
        }
        cluster.settle()
        for number in 0..<5 {
            let frame = try #require(client.connection.takeFrame())
            let response = try ProduceResponse.decode(frame: frame, version: 9)
            #expect(response.correlationId == Int32(number))
            #expect(response.body.partitions[0].baseOffset == Int64(number))
        }
    }

    // MARK: invalid input

    @Test func malformedRequestsCloseTheConnection() throws {
        let cluster = try TestCluster.ready()
        let cases: [(String, ByteSlice)] = [
            ("unknown key", requestFrame(key: 999, version: 0)),
            ("negative key", requestFrame(key: -1, version: 0)),
            ("produce 2", requestFrame(key: 0, version: 2)),
            ("fetch without a body", requestFrame(key: 1, version: 13)),
            ("metadata -1", requestFrame(key: 3, version: -1)),
            ("body too short", requestFrame(key: 3, version: 1, body: [0, 0])),
            ("huge count", requestFrame(key: 3, version: 1, body: [0x7f, 0xff, 0xff, 0xff])),
            ("no header", ByteSlice([0, 3])),
            ("empty", .empty),
        ]
        for (name, frame) in cases {
            let client = try cluster.connect()
            client.connection.deliver(frame)
            cluster.settle()
            #expect(client.connection.closeReason != nil, "\(name)")
            #expect(client.connection.frameCount == 0, "\(name)")
        }
        #expect(cluster.gateways[0].metrics.malformedRequests == UInt64(cases.count))
    }

    /// The response tells a newer client which versions the node supports (KIP-511).
    @Test func apiVersionsTooHighIsAnsweredInVersion0() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        client.connection.deliver(requestFrame(key: 18, version: 99, body: [0]))
        cluster.settle()
        let frame = try #require(client.connection.takeFrame())
        let response = try ApiVersionsResponse.decode(frame: frame, version: 0)
        #expect(response.correlationId == 77)
        #expect(response.body.errorCode == .unsupportedVersion)
        #expect(response.body.apiKeys.contains { $0.apiKey == 18 && $0.maxVersion == 4 })
        #expect(client.connection.closeReason == nil)
        try client.create("t")
    }

    @Test func responsesBeforeAMalformedRequestAreStillSent() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.send(ApiVersionsRequest())
        client.connection.deliver(requestFrame(key: 999, version: 0))
        cluster.settle()
        #expect(try client.receive(ApiVersionsResponse.self).errorCode == .none)
        #expect(client.connection.closeReason != nil)
    }

    /// Valid requests in which random bytes are changed.
    @Test(.slow) func damagedRequestsNeverCrashTheNode() throws {
        let cluster = try TestCluster.ready(kafka: { $0.maximumItemsPerRequest = 20 })
        let setUp = try cluster.connect()
        try setUp.create("t", partitions: 3)
        try setUp.create("w")
        _ = try setUp.produce(.batch(["a", "b", "c"]), to: "t")
        let random = SeededEntropy(seed: 11)
        var answered = 0
        for frame in try Self.samples() {
            for _ in 0..<12 {
                let client = try cluster.connect()
                var bytes = frame.array
                for _ in 0...Int(random.next() % 3) {
                    bytes[8 + Int(random.next() % UInt64(bytes.count - 8))] = UInt8(truncatingIfNeeded: random.next())
                }
                client.connection.deliver(ByteSlice(bytes))
                cluster.settle()
                answered += client.connection.frameCount
                client.disconnect()
            }
        }
        #expect(answered > 100)
        #expect(cluster.gateways[0].hub.connectionCount == 1)
        #expect(try setUp.fetch("t", from: 0).values().prefix(3) == ["a", "b", "c"])
    }

    private static func samples() throws -> [ByteSlice] {
        var frames: [ByteSlice] = []
        func add(_ request: any KafkaRequestBody) {
            for version in VersionTests.versions(type(of: request).apiKey) {
                var writer = ByteWriter()
                request.encodeFrame(into: &writer, version: version, correlationId: 5)
                frames.append(writer.finish().dropFirst(4).detached())
            }
        }
        topicSamples(add)
        otherSamples(add)
        return frames
    }

    private static func topicSamples(_ add: (any KafkaRequestBody) -> Void) {
        add(ProduceRequest.one(.batch(["x"]), to: "t"))
        add(FetchRequest.one("t", from: 0, maxWaitMs: 10))
        add(ListOffsetsRequest.one(1001, in: "t"))
        add(MetadataRequest(topics: [.init(name: "t"), .init(name: "u")]))
        add(
            CreateTopicsRequest(topics: [
                .init(
                    name: "v", numPartitions: -1, replicationFactor: -1,
                    assignments: [
                        .with {
                            $0.partitionIndex = 0
                            $0.brokerIds = [1]
                        }
                    ],
                    configs: [.init(name: "retention.ms", value: "1")])
            ]))
        add(
            CreatePartitionsRequest(
                topics: [.init(name: "t", count: 4, assignments: [.with { $0.brokerIds = [1] }])], timeoutMs: 10,
                validateOnly: true))
        add(DescribeConfigsRequest(resources: [.init(resourceType: 2, resourceName: "t", configurationKeys: nil)]))
        add(
            AlterConfigsRequest(
                resources: [
                    .init(resourceType: 2, resourceName: "t", configs: [.init(name: "retention.ms", value: "-1")])
                ],
                validateOnly: true))
        add(
            IncrementalAlterConfigsRequest(resources: [
                .init(
                    resourceType: 2, resourceName: "t",
                    configs: [.init(name: "cleanup.policy", operation: 2, value: "compact")])
            ]))
        add(
            DeleteRecordsRequest(
                topics: [.init(name: "w", partitions: [.init(partitionIndex: 0, offset: 0)])], timeoutMs: 10))
        add(DescribeLogDirsRequest(topics: [.init(name: "t", partitions: [0, 1])]))
        var election = ElectLeadersRequest.with { $0.topicPartitions = [.init(name: "t", partitions: [0, 1])] }
        election.timeoutMs = 10
        add(election)
        var page = DescribeTopicPartitionsRequest.with { $0.topics = [.with { $0.name = "t" }] }
        page.cursor = KafkaPartitionCursor.with {
            $0.topicName = "t"
            $0.partitionIndex = 1
        }
        add(page)
        add(InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0))
        add(
            OffsetForLeaderEpochRequest.with {
                $0.topics = [
                    .init(
                        name: "t",
                        partitions: [
                            .with {
                                $0.partition = 0
                                $0.leaderEpoch = 1
                            }
                        ])
                ]
            })
        add(DeleteTopicsRequest(topics: [.init(name: "u")], timeoutMs: 10))
    }

    private static func otherSamples(_ add: (any KafkaRequestBody) -> Void) {
        add(FindCoordinatorRequest(coordinatorKeys: ["g"]))
        add(
            DescribeClientQuotasRequest.with {
                $0.components = [
                    .with {
                        $0.entityType = "user"
                        $0.matchType = 1
                    }
                ]
            })
        add(
            AlterClientQuotasRequest.with {
                $0.entries = [
                    .with {
                        $0.entity = [.init(entityType: "client-id", entityName: nil)]
                        $0.operations = [
                            .with {
                                $0.key = "request_percentage"
                                $0.valueBits = (50.0).bitPattern
                            }
                        ]
                    }
                ]
            })
        add(DescribeClusterRequest.with { $0.includeClusterAuthorizedOperations = true })
        add(
            AlterPartitionReassignmentsRequest.with {
                $0.topics = [
                    .init(
                        name: "t",
                        partitions: [
                            .with {
                                $0.partitionIndex = 0
                                $0.replicas = [1]
                            }
                        ])
                ]
            })
        add(ListPartitionReassignmentsRequest.with { $0.topics = [.init(name: "t", partitions: [0])] })
        add(
            AlterReplicaLogDirsRequest.with {
                $0.dirs = [
                    .with {
                        $0.path = "/"
                        $0.topics = [.init(name: "t", partitions: [0])]
                    }
                ]
            })
        add(
            DescribeQuorumRequest.with {
                $0.topics = [.init(name: "__cluster_metadata", partitions: [.with { $0.partitionIndex = 0 }])]
            })
        add(ListConfigResourcesRequest(resourceTypes: [2, 4]))
    }

    // MARK: limits

    @Test func tooManyPendingResponsesStopReadingUntilTheyAreSent() throws {
        let cluster = try TestCluster.ready(kafka: { $0.maximumPendingResponses = 10 })
        let client = try cluster.connect()
        try client.create("t")
        try client.send(.one("t", from: 0, maxWaitMs: 200))
        for _ in 0..<30 { try client.send(ApiVersionsRequest()) }
        cluster.settle()
        #expect(!client.connection.isReading)
        #expect(client.connection.frameCount == 0)
        cluster.run(milliseconds: 300)
        #expect(client.connection.isReading)
        #expect(client.connection.frameCount == 31)
    }

    /// A client that requests much data and reads nothing must not fill the node's memory.
    @Test func heldBytesStopReadingUntilTheyAreSent() throws {
        let cluster = try TestCluster.ready(clients: { $0.maximumQueuedBytes = 3000 })
        let client = try cluster.connect()
        try client.create("t")
        try client.create("empty")
        _ = try client.produce(.batch([String(repeating: "x", count: 2000)]), to: "t")
        try client.send(.one("empty", from: 0, maxWaitMs: 200))
        for _ in 0..<5 { try client.send(.one("t", from: 0)) }
        cluster.settle()
        #expect(!client.connection.isReading)
        #expect(cluster.gateways[0].metrics.requests == 6)
        cluster.run(milliseconds: 300)
        #expect(client.connection.isReading)
        #expect(client.connection.frameCount == 6)
    }

    @Test func requestsOfASlowClientWaitUntilItsResponsesAreSent() throws {
        let cluster = try TestCluster.ready(clients: { $0.maximumQueuedBytes = 100 })
        let client = try cluster.connect()
        client.connection.queuedBytes = 101
        try client.send(ApiVersionsRequest())
        try client.send(ApiVersionsRequest())
        cluster.settle()
        #expect(!client.connection.isReading)
        #expect(client.connection.frameCount == 1)
        client.connection.queuedBytes = 0
        client.link.drained()
        cluster.settle()
        #expect(client.connection.isReading)
        #expect(client.connection.frameCount == 2)
    }

    @Test func producersWaitWhileTooMuchIsUncommitted() throws {
        let cluster = try TestCluster.ready(node: { $0.maximumUncommittedBytes = 2000 })
        let clients = try (0..<3).map { _ in try cluster.connect() }
        try clients[0].create("t")
        let value = String(repeating: "x", count: 1500)
        for client in clients {
            for _ in 0..<3 { try client.send(.one(.batch([value]), to: "t")) }
        }
        #expect(clients.map(\.connection.isReading) == [false, false, false])
        cluster.settle()
        #expect(clients.map(\.connection.isReading) == [true, true, true])
        #expect(clients.map(\.connection.frameCount) == [3, 3, 3])
        #expect(try cluster.connect().offset(of: -1, in: "t").offset == 9)
    }

    @Test func aSmallProducerOvertakesABulkProducer() throws {
        let cluster = try TestCluster.ready(node: { $0.minimumWindowBytes = 4000 })
        let (bulk, small) = (try cluster.connect(), try cluster.connect())
        try small.create("t")
        for _ in 0..<9 { try bulk.send(.one(.batch([String(repeating: "x", count: 5000)]), to: "t")) }
        try small.send(.one(.batch(["small"]), to: "t"))
        #expect(!bulk.connection.isReading && small.connection.isReading)
        cluster.run(milliseconds: 200)
        #expect(bulk.connection.isReading && bulk.connection.frameCount == 9 && small.connection.frameCount == 1)
    }

    @Test(.slow) func producersThatWaitForTheirTurnAreAnsweredWhenLeadershipEnds() throws {
        let cluster = try TestCluster.ready(nodes: 3, node: { $0.minimumWindowBytes = 4000 })
        let leader = try cluster.elect()
        let bulk = try cluster.connect(to: leader)
        try bulk.create("t")
        let ids = cluster.cluster.members.map(\.id)
        for other in ids where other != ids[leader] { cluster.cluster.network.setLink(ids[leader], other, up: false) }
        for _ in 0..<3 { try bulk.send(.one(.batch([String(repeating: "x", count: 5000)]), to: "t")) }
        #expect(!bulk.connection.isReading)
        cluster.run(milliseconds: 5000)
        #expect(bulk.connection.isReading && bulk.connection.frameCount == 3)
    }

    /// 1. The consumer has too many pending responses, so the gateway stops reading from it.
    /// 2. A producer sends so much that too many bytes are uncommitted.
    /// 3. The consumer's responses are sent. Reading must resume only when enough bytes are committed.
    @Test func readingResumesWhenAllReasonsToStopAreGone() throws {
        let cluster = try TestCluster.ready(
            nodes: 3, node: { $0.maximumUncommittedBytes = 2000 }, kafka: { $0.maximumPendingResponses = 2 })
        let leader = try cluster.elect()
        let consumer = try cluster.connect(to: leader)
        let producer = try cluster.connect(to: leader)
        try consumer.create("t")
        cluster.run(milliseconds: 100)
        try consumer.send(.one("t", from: 0, maxWaitMs: 20))
        for _ in 0..<4 { try consumer.send(ApiVersionsRequest()) }
        #expect(!consumer.connection.isReading)
        let ids = cluster.cluster.members.map(\.id)
        let others = ids.filter { $0 != ids[leader] }
        for other in others { cluster.cluster.network.setLink(ids[leader], other, up: false) }
        try producer.send(.one(.batch([String(repeating: "x", count: 3000)]), to: "t"))
        cluster.run(milliseconds: 40)
        #expect(consumer.connection.frameCount > 0 && !consumer.connection.isReading)
        for other in others { cluster.cluster.network.setLink(ids[leader], other, up: true) }
        cluster.run(milliseconds: 200)
        #expect(consumer.connection.isReading && consumer.connection.frameCount == 5)
        #expect(producer.connection.isReading && producer.connection.frameCount == 1)
    }

    /// Requests are still in progress when the client disconnects. They must not keep its session in memory.
    @Test func aClosedConnectionGetsNoMoreResponses() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t")
        try client.send(.one(.batch(["a"]), to: "t"))
        try client.send(.one("t", from: 5, maxWaitMs: 100))
        try client.send(
            CreateTopicsRequest(topics: [
                .init(name: "u", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [])
            ]))
        try client.send(.one(-1, in: "t"))
        cluster.turn()
        let before = client.connection.frameCount
        client.disconnect()
        cluster.run(milliseconds: 500)
        #expect(client.connection.frameCount == before)
        #expect(cluster.gateways[0].hub.connectionCount == 0)
        #expect(cluster.gateways[0].node.replica.broker.topicCount == 2)
    }
}
