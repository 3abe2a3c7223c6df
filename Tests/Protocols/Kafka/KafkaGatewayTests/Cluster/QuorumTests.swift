import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRaft
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// Responses in a cluster of three nodes: from followers, without a majority, and after a loss of leadership.
struct QuorumTests {
    /// These nodes keep their connections without a leader, as they do with a long election timeout.
    private func begin() throws -> (cluster: TestCluster, leader: Int, client: TestClient) {
        let cluster = try TestCluster.ready(nodes: 3, clients: { $0.outageTimeout = .hours(1) })
        let leader = try cluster.elect()
        let client = try cluster.connect(to: leader)
        try client.create("t")
        // The nodes learn each other's addresses.
        cluster.run(milliseconds: 50)
        return (cluster, leader, client)
    }

    private func followers(of leader: Int) -> [Int] { [0, 1, 2].filter { $0 != leader } }

    /// Expects at least one error, and only errors after which clients try again.
    private func expectRetriable(_ codes: [KafkaErrorCode], _ words: Comment) {
        #expect(codes.contains { $0.isError }, words)
        for code in codes where code.isError { #expect(code.isRetriable, "\(code.name)") }
    }

    @Test func aFollowerSendsClientsToTheLeader() throws {
        let (cluster, leader, client) = try begin()
        _ = try client.produce(.batch(["a"]), to: "t")
        cluster.run(milliseconds: 200)
        let epoch = Int32(cluster.gateways[leader].node.replica.term)
        for follower in followers(of: leader) {
            let other = try cluster.connect(to: follower)
            let produced: ProduceResponse = try other.call(.one(.batch(["b"]), to: "t"))
            #expect(produced.partitions[0].errorCode == .notLeaderOrFollower)
            #expect(produced.partitions[0].currentLeader == .init(leaderId: Int32(leader) + 1, leaderEpoch: epoch))
            let fetched: FetchResponse = try other.call(.one("t", from: 0, maxWaitMs: 60_000))
            #expect(fetched.partitions[0].errorCode == .notLeaderOrFollower)
            #expect(fetched.partitions[0].currentLeader == .init(leaderId: Int32(leader) + 1, leaderEpoch: epoch))
            #expect(try other.offset(of: -1, in: "t").errorCode == .notLeaderOrFollower)
            let metadata: MetadataResponse = try other.call(MetadataRequest(topics: nil))
            #expect(metadata.controllerId == Int32(leader) + 1)
            #expect(metadata.topics.map(\.name) == ["t"])
            #expect(
                metadata.topics[0].partitions == [
                    .with {
                        $0.partitionIndex = 0
                        $0.leaderId = Int32(leader) + 1
                        $0.leaderEpoch = epoch
                        $0.replicaNodes = [1, 2, 3]
                        $0.isrNodes = [1, 2, 3]
                    }
                ])
        }
    }

    @Test func theLeaderReportsWhichReplicasAreInSync() throws {
        let (cluster, leader, client) = try begin()
        let lost = followers(of: leader)[0]
        cluster.isolate(lost)
        let response: MetadataResponse = try client.call(MetadataRequest(topics: [.init(name: "t")]))
        let lostID = Int32(lost) + 1
        #expect(response.topics[0].partitions[0].replicaNodes == [1, 2, 3])
        #expect(response.topics[0].partitions[0].isrNodes == [1, 2, 3].filter { $0 != lostID })
        #expect(response.topics[0].partitions[0].offlineReplicas.isEmpty)
        cluster.run(milliseconds: 9_200)
        let later: MetadataResponse = try client.call(MetadataRequest(topics: [.init(name: "t")]))
        #expect(later.topics[0].partitions[0].offlineReplicas == [lostID])
    }

    /// Sends `request`, which names the topics "new" and "none", to a follower:
    /// 1. The follower is cut off, and then "new" is created. It must not report either topic as missing.
    /// 2. The follower is connected again. Now it must report "none" as missing.
    ///
    /// Returns the created topic and a client of the follower.
    private func expectNoDenialWhileCutOff<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, errors: (Response) -> [KafkaErrorCode]
    ) throws -> (created: CreateTopicsResponse.Topic, client: TestClient) {
        let (cluster, leader, client) = try begin()
        let late = followers(of: leader)[0]
        let early = try cluster.connect(to: late)
        cluster.isolate(late)
        let created = try client.create("new")
        try early.send(request)
        cluster.run(milliseconds: 20_000)
        #expect(errors(try early.receive()) == [.leaderNotAvailable, .leaderNotAvailable])
        cluster.isolate(late, false)
        cluster.run(milliseconds: 1000)
        let again = try cluster.connect(to: late)
        #expect(errors(try again.call(request)) == [.none, .unknownTopicOrPartition])
        return (created, again)
    }

    /// Found by the fault suite: a new node reported a consumer's topic as missing. librdkafka then stopped looking for
    /// the leader.
    @Test func metadataReportsATopicAsMissingOnlyIfTheLeaderDoes() throws {
        let named = MetadataRequest(topics: [.init(name: "new"), .init(name: "none")], allowAutoTopicCreation: false)
        let (created, client) = try expectNoDenialWhileCutOff(named) { (response: MetadataResponse) in
            response.topics.map(\.errorCode)
        }
        let byID = MetadataRequest(topics: [
            .init(topicId: created.topicId, name: nil), .init(topicId: KafkaUUID(high: 1, low: 2), name: nil),
        ])
        #expect(try client.call(byID, as: MetadataResponse.self).topics.map(\.errorCode) == [.none, .unknownTopicId])
    }

    @Test func describeTopicPartitionsReportsATopicAsMissingOnlyIfTheLeaderDoes() throws {
        let named = DescribeTopicPartitionsRequest.with {
            $0.topics = [.with { $0.name = "new" }, .with { $0.name = "none" }]
        }
        let (_, client) = try expectNoDenialWhileCutOff(named) { (response: DescribeTopicPartitionsResponse) in
            response.topics.map(\.errorCode)
        }
        let everything: DescribeTopicPartitionsResponse = try client.call(
            DescribeTopicPartitionsRequest.with { $0.topics = [] })
        #expect(everything.topics.map(\.name) == ["new", "t"])
    }

    /// A follower learns only from the leader's next message what is committed. Found by the suite of kafka-python: new
    /// ACLs were missing in a response.
    @Test func everyNodeReturnsTheNewestSettings() throws {
        let (cluster, leader, client) = try begin()
        let asker = try cluster.connect(to: followers(of: leader)[0])
        for number in 0..<5 {
            try client.create("new-\(number)")
            let request = DescribeConfigsRequest(resources: [
                .init(resourceType: 2, resourceName: "new-\(number)", configurationKeys: ["retention.ms"])
            ])
            #expect(try asker.call(request, as: DescribeConfigsResponse.self).results.map(\.errorCode) == [.none])
        }
        cluster.isolate(leader)
        cluster.isolate(followers(of: leader)[0])
        let quotas = DescribeClientQuotasRequest.with {
            $0.components = []
            $0.strict = false
        }
        try asker.send(quotas)
        let second = try cluster.connect(to: followers(of: leader)[0])
        try second.send(
            DescribeConfigsRequest(resources: [.init(resourceType: 2, resourceName: "x", configurationKeys: nil)]))
        cluster.run(milliseconds: 20_000)
        #expect([asker, second].allSatisfy { $0.connection.frameCount == 0 && $0.connection.closeReason != nil })
    }

    /// Found by the fault suite: two nodes returned different lists of brokers.
    @Test func aRemovedNodeIsListedUntilTheRemovalIsCommitted() throws {
        let (cluster, leader, _) = try begin()
        let leaving = followers(of: leader)[0]
        let brokers = { (position: Int) in
            let request = MetadataRequest(topics: [.init(name: "t")])
            let response: MetadataResponse = try cluster.connect(to: position).call(request)
            let partition = response.topics[0].partitions[0]
            #expect(partition.replicaNodes == (response.brokers.map(\.nodeId) + partition.offlineReplicas).sorted())
            return partition.replicaNodes
        }
        let replica = cluster.gateways[leader].node.replica
        replica.change(.remove(UInt32(leaving) + 1)) { _ in }
        while replica.membership.isProbing, cluster.cluster.step() {}
        cluster.isolate(leader)
        #expect(replica.membership.configuration.membership.voters.count == 2)
        #expect(try brokers(leader) == [1, 2, 3])
        cluster.isolate(leader, false)
        cluster.run(milliseconds: 500)
        let left = [1, 2, 3].filter { $0 != Int32(leaving) + 1 }
        for position in [0, 1, 2] where position != leaving { #expect(try brokers(position) == left) }
    }

    @Test func acknowledgedRecordsSurviveAFailover() throws {
        let (cluster, leader, client) = try begin()
        _ = try client.produce(.batch(["a"]), to: "t")
        let before = cluster.gateways[leader].node.replica.term
        cluster.isolate(leader)
        cluster.run(milliseconds: 2000)
        let next = try #require(cluster.leader)
        #expect(next != leader)
        let other = try cluster.connect(to: next)
        #expect(try other.fetch("t", from: 0).values() == ["a"])
        #expect(try other.produce(.batch(["b"]), to: "t").baseOffset == 1)
        let response: OffsetForLeaderEpochResponse = try other.call(
            OffsetForLeaderEpochRequest.with {
                $0.topics = [
                    .init(
                        name: "t",
                        partitions: [
                            .with {
                                $0.partition = 0
                                $0.leaderEpoch = Int32(before)
                            }
                        ])
                ]
            })
        #expect(
            response.topics[0].partitions == [
                .init(partition: 0, leaderEpoch: Int32(before), endOffset: 1)
            ])
    }

    /// Found by the simulator:
    /// 1. Node 1 leads and is stopped (SIGSTOP). Node 2 takes over, and a consumer reads new records there.
    /// 2. Node 1 continues, and wrongly reports the consumer's offset as out of range.
    @Test func aDeposedLeaderDoesNotReportOffsetsAsOutOfRange() throws {
        let (cluster, leader, client) = try begin()
        _ = try client.produce(.batch(["a"]), to: "t")
        cluster.isolate(leader)
        try client.send(.one("t", from: 5), version: nil)
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        cluster.run(milliseconds: 2000)
        let response: FetchResponse = try client.receive()
        #expect(response.partitions[0].errorCode == .notLeaderOrFollower)
        let other = try cluster.connect()
        #expect(try other.fetch("t", from: 5).errorCode == .offsetOutOfRange)
    }

    /// Found by the simulator (seed 2329):
    /// 1. Node 1 leads and is stopped. Node 2 takes over and creates a topic.
    /// 2. Node 1 continues, and a client asks it to delete the topic. Node 1 wrongly reports the topic as missing, so
    ///    the client takes it for deleted.
    @Test func aDeposedLeaderDoesNotReportTopicsAsMissing() throws {
        let (cluster, leader, client) = try begin()
        cluster.isolate(leader)
        try client.send(DeleteTopicsRequest(topics: [.init(name: "unknown")], timeoutMs: 300))
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        cluster.run(milliseconds: 3000)
        let response: DeleteTopicsResponse = try client.receive()
        #expect(response.responses[0].errorCode.isRetriable)
        #expect(response.responses[0].errorCode != .unknownTopicOrPartition)
        let other = try cluster.connect()
        let judged: DeleteTopicsResponse = try other.call(
            DeleteTopicsRequest(topics: [.init(name: "unknown")], timeoutMs: 300))
        #expect(judged.responses[0].errorCode == .unknownTopicOrPartition)
    }

    /// All pending requests get a retriable error, in the order of the requests.
    @Test func recordsAreNotAcknowledgedAfterALossOfLeadership() throws {
        let (cluster, leader, client) = try begin()
        cluster.isolate(leader)
        for value in ["a", "b"] { try client.send(.one(.batch([value]), to: "t", timeoutMs: 60_000)) }
        try client.send(ApiVersionsRequest())
        try client.send(.one(-1, in: "t"))
        try client.send(.one("t", from: 0, maxWaitMs: 60_000))
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        cluster.run(milliseconds: 3000)
        for _ in 0..<2 {
            let answer = try client.receive(ProduceResponse.self).partitions[0]
            #expect(answer.errorCode == .notLeaderOrFollower)
            #expect(answer.baseOffset == -1)
        }
        #expect(try client.receive(ApiVersionsResponse.self).errorCode == .none)
        #expect(try client.receive(ListOffsetsResponse.self).topics[0].partitions[0].errorCode == .notLeaderOrFollower)
        #expect(try client.receive(FetchResponse.self).partitions[0].errorCode == .notLeaderOrFollower)
        // The records that were never acknowledged are gone, and the old leader reads requests again.
        cluster.isolate(leader, false)
        cluster.run(milliseconds: 1000)
        #expect(try cluster.connect().offset(of: -1, in: "t").offset == 0)
        #expect(client.connection.isReading)
    }

    /// Found by the fault suite: librdkafka took a partition without a leader for a missing one, for a whole minute.
    @Test func metadataWaitsForTheEndOfAnElection() throws {
        let (cluster, leader, _) = try begin()
        let late = followers(of: leader)[0]
        let client = try cluster.connect(to: late)
        cluster.isolate(late)
        cluster.run(milliseconds: 700)
        #expect(cluster.gateways[late].node.replica.leaderID == nil)
        try client.send(MetadataRequest(topics: [.init(name: "t")]))
        try client.send(ApiVersionsRequest())
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        cluster.isolate(late, false)
        cluster.run(milliseconds: 200)
        let metadata = try client.receive(MetadataResponse.self)
        #expect(metadata.topics[0].partitions.map(\.leaderId) == [Int32(leader) + 1])
        #expect(try client.receive(ApiVersionsResponse.self).errorCode == .none)
        #expect(client.connection.isReading)
    }

    /// librdkafka uses up its retries within 0.3 s, and `send_offsets_to_transaction` then hangs.
    @Test(arguments: [true, false]) func findCoordinatorWaitsForTheEndOfAnElection(heals: Bool) throws {
        let (cluster, leader, _) = try begin()
        let late = followers(of: leader)[0]
        let client = try cluster.connect(to: late)
        cluster.run(milliseconds: 50)
        cluster.isolate(late)
        cluster.run(milliseconds: 700)
        let request = FindCoordinatorRequest(coordinatorKeys: ["g"])
        try client.send(request)
        cluster.settle()
        #expect(client.connection.frameCount == 0 && client.connection.closeReason == nil)
        cluster.isolate(late, !heals)
        cluster.run(milliseconds: 1_000)
        let found = try client.receive(FindCoordinatorResponse.self).coordinators[0]
        #expect(heals ? found.nodeId == Int32(leader) + 1 : found.errorCode == .coordinatorNotAvailable)
        #expect((client.connection.closeReason == nil) == heals)
    }

    /// The response names the other nodes. It also stops a producer with `acks=0` from sending to this one.
    @Test func aNodeThatIsCutOffAnswersMetadataOnceAndThenClosesTheConnection() throws {
        let (cluster, leader, client) = try begin()
        cluster.isolate(leader)
        cluster.run(milliseconds: 2200)
        let metadata: MetadataResponse = try client.call(
            MetadataRequest(topics: [.init(name: "t"), .init(name: "unknown")]))
        #expect(metadata.brokers.count == 3 && metadata.controllerId == -1)
        #expect(metadata.topics.map(\.errorCode) == [.none, .leaderNotAvailable])
        #expect(metadata.topics[0].partitions.map(\.errorCode) == [.leaderNotAvailable])
        #expect(metadata.topics[0].partitions.map(\.leaderId) == [-1])
        #expect(client.connection.closeReason != nil)
    }

    @Test func aCommitThatTakesTooLongTimesOutBeforeLeadershipIsLost() throws {
        let (cluster, leader, client) = try begin()
        cluster.isolate(leader)
        try client.send(.one(.batch(["a"]), to: "t", timeoutMs: 50))
        try client.send(
            CreateTopicsRequest(
                topics: [
                    .init(name: "u", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [])
                ], timeoutMs: 50))
        cluster.run(milliseconds: 100)
        #expect(try client.receive(ProduceResponse.self).partitions[0].errorCode == .requestTimedOut)
        #expect(try client.receive(CreateTopicsResponse.self).topics[0].errorCode.isRetriable)
    }

    @Test func withoutAMajorityEveryAnswerIsRetriable() throws {
        let (cluster, leader, client) = try begin()
        let producer: InitProducerIdResponse = try client.call(
            InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0))
        cluster.run(milliseconds: 200)
        let survivor = followers(of: leader)[0]
        for other in [0, 1, 2] where other != survivor { cluster.isolate(other) }
        cluster.run(milliseconds: 2000)
        #expect(cluster.leader == nil)
        let alone = try cluster.connect(to: survivor)
        let batch = ByteSlice.batch(["a"], producer: producer.producerId, epoch: 0, sequence: 0)
        let produced: ProduceResponse = try alone.call(.one(batch, to: "t"))
        expectRetriable(produced.partitions.map(\.errorCode), "produce")
        let fetched: FetchResponse = try alone.call(.one("t", from: 0, maxWaitMs: 1000))
        expectRetriable(fetched.partitions.map(\.errorCode), "fetch")
        expectRetriable([try alone.offset(of: -1, in: "t").errorCode], "list offsets")
        let epochs: OffsetForLeaderEpochResponse = try alone.call(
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
        expectRetriable(epochs.topics[0].partitions.map(\.errorCode), "offset for leader epoch")
        try expectAdministrationRetriable(cluster, alone)
    }

    /// Sends requests that wait for a leader for up to one second.
    private func expectAdministrationRetriable(_ cluster: TestCluster, _ client: TestClient) throws {
        try client.send(InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0))
        try client.send(
            CreateTopicsRequest(topics: [
                .init(name: "u", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [])
            ]))
        try client.send(DeleteTopicsRequest(topics: [.init(name: "t"), .init(name: "missing")], timeoutMs: 1000))
        try client.send(
            CreatePartitionsRequest(
                topics: [.init(name: "t", count: 2, assignments: nil)], timeoutMs: 1000, validateOnly: false))
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        // The last three wait one after the other.
        cluster.run(milliseconds: 3_300)
        expectRetriable([try client.receive(InitProducerIdResponse.self).errorCode], "init producer id")
        expectRetriable(try client.receive(CreateTopicsResponse.self).topics.map(\.errorCode), "create topics")
        expectRetriable(try client.receive(DeleteTopicsResponse.self).responses.map(\.errorCode), "delete topics")
        expectRetriable(
            try client.receive(CreatePartitionsResponse.self).results.map(\.errorCode), "create partitions")
    }

    /// The epoch shows clients which of two nodes has the newer metadata. Found by the fault suite: a consumer asked
    /// both the new leader and the old one, and lost the leader with every second response.
    @Test func aNodeWithoutALeaderReturnsTheEpochOfTheLastOne() throws {
        let (cluster, old, client) = try begin()
        let epoch = Int32(cluster.gateways[old].node.replica.term)
        cluster.isolate(old)
        cluster.run(milliseconds: 5000)
        let next = try cluster.elect()
        #expect(next != old)
        #expect(try leaders(client) == [KafkaLeader(leaderId: -1, leaderEpoch: epoch)])
        let known = try leaders(try cluster.connect(to: next))
        #expect(known.map(\.leaderId) == [Int32(next) + 1])
        #expect(known.allSatisfy { $0.leaderEpoch > epoch })
    }

    /// A candidate may lose to a leader with a lower term, which clients would then ignore.
    @Test func theTermOfACandidateIsNoLeaderEpoch() throws {
        let (cluster, leader, _) = try begin()
        cluster.run(milliseconds: 200)
        let candidate = followers(of: leader)[0]
        let replica = cluster.gateways[candidate].node.replica
        let epoch = Int32(replica.term)
        let target = cluster.cluster.members[candidate].id
        #expect(cluster.gateways[leader].node.replica.transferLeadership(to: target) == .started)
        while Int32(replica.term) == epoch, cluster.cluster.step() {}
        for position in 0..<3 { cluster.isolate(position) }
        cluster.run(milliseconds: 2000)
        #expect(replica.leaderID == nil && Int32(replica.term) > epoch)
        #expect(try leaders(try cluster.connect(to: candidate)) == [KafkaLeader(leaderId: -1, leaderEpoch: epoch)])
    }

    /// Leader of each partition of topic "t", as Metadata reports it to `client`.
    private func leaders(_ client: TestClient) throws -> [KafkaLeader] {
        let response: MetadataResponse = try client.call(MetadataRequest(topics: [.init(name: "t")]))
        return response.topics[0].partitions.map { KafkaLeader(leaderId: $0.leaderId, leaderEpoch: $0.leaderEpoch) }
    }

    /// The only node has not been elected yet. Requests for records are refused, and administrative ones wait.
    @Test func requestsAreRefusedOrWaitBeforeTheFirstElection() throws {
        let cluster = try TestCluster(nodes: 1)
        let client = try cluster.connect(to: 0)
        #expect(try client.produce(.batch(["a"]), to: "t").errorCode == .notLeaderOrFollower)
        #expect(try client.offset(of: -1, in: "t").errorCode == .notLeaderOrFollower)
        try client.send(
            CreateTopicsRequest(topics: [
                .init(name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [])
            ]))
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        cluster.run(milliseconds: 990)
        #expect(try client.receive(CreateTopicsResponse.self).topics.map(\.errorCode) == [.none])
    }

    @Test func pendingFetchesEndWhenTheLeaderChanges() throws {
        let (cluster, leader, client) = try begin()
        try client.send(.one("t", from: 0, maxWaitMs: 60_000))
        cluster.settle()
        #expect(client.connection.frameCount == 0)
        cluster.gateways[leader].node.beginLeadershipTransfer()
        cluster.run(milliseconds: 100)
        #expect(cluster.leader != leader)
        #expect(try client.receive(FetchResponse.self).partitions[0].errorCode == .notLeaderOrFollower)
    }

    /// A deposed leader could return an end of the log that lies before acknowledged records.
    @Test func aDeposedLeaderDoesNotListOffsets() throws {
        let (cluster, leader, client) = try begin()
        cluster.isolate(leader)
        try client.send(.one(-1, in: "t"))
        cluster.settle()
        #expect(cluster.gateways[leader].node.replica.isLeader)
        #expect(client.connection.frameCount == 0)
        cluster.run(milliseconds: 3000)
        #expect(try client.receive(ListOffsetsResponse.self).topics[0].partitions[0].errorCode == .notLeaderOrFollower)
    }
}
