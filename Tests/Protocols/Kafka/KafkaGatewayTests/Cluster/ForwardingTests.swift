import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastKafkaGateway

/// Requests that only the leader can carry out, sent to a follower.
struct ForwardingTests {
    private func begin(
        _ kafka: (inout KafkaSettings) -> Void = { _ in }
    ) throws -> (cluster: TestCluster, leader: Int, follower: Int, client: TestClient) {
        let cluster = try TestCluster.ready(nodes: 3, kafka: kafka)
        let leader = try cluster.elect()
        let follower = (leader + 1) % 3
        return (cluster, leader, follower, try cluster.connect(to: follower))
    }

    @Test func aFollowerForwardsAdministrativeRequests() throws {
        let (cluster, leader, follower, client) = try begin()
        let created = try client.create("t", partitions: 2)
        #expect(created.numPartitions == 2)
        #expect(created.replicationFactor == 3)
        let identity: InitProducerIdResponse = try client.call(
            InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0))
        #expect(identity.errorCode == .none)
        #expect(identity.producerId >= 0)
        let extended: CreatePartitionsResponse = try client.call(
            CreatePartitionsRequest(
                topics: [.init(name: "t", count: 5, assignments: nil)], timeoutMs: 1000, validateOnly: false))
        #expect(extended.results.map(\.errorCode) == [.none])
        #expect(cluster.gateways[leader].node.replica.broker.topic(named: "t")?.partitions.count == 5)
        let deleted: DeleteTopicsResponse = try client.call(
            DeleteTopicsRequest(topics: [.init(name: nil, topicId: created.topicId)], timeoutMs: 1000))
        #expect(deleted.responses.map(\.errorCode) == [.none])
        #expect(cluster.gateways[leader].node.replica.broker.topicCount == 0)
        #expect(cluster.gateways[follower].hub.metrics.forwardedRequests == 4)
        // The leader has closed the sessions of the forwarded requests.
        #expect(cluster.gateways[leader].hub.connectionCount == 0)
        #expect(cluster.gateways[follower].hub.connectionCount == 1)
    }

    /// Administration tools look up the coordinator only once. If leadership has moved since, they would show an error.
    @Test func aFollowerForwardsRequestsAboutGroups() throws {
        let (cluster, _, follower, client) = try begin { $0.groups.initialRebalanceDelayMilliseconds = 0 }
        try client.create("t")
        let member = try GroupClient(cluster)
        try member.comeUp()
        let described: DescribeGroupsResponse = try client.call(DescribeGroupsRequest(groups: ["g", "h"]))
        #expect(described.groups.map(\.errorCode) == [.none, .groupIdNotFound])
        #expect(described.groups.map(\.groupState) == ["Stable", "Dead"])
        let other: ConsumerGroupDescribeResponse = try client.call(
            ConsumerGroupDescribeRequest.with { $0.groupIds = ["g"] })
        #expect(other.groups.map(\.errorCode) == [.groupIdNotFound])
        let offsets: OffsetDeleteResponse = try client.call(
            OffsetDeleteRequest.with {
                $0.groupId = "g"
                $0.topics = [.init(name: "t", partitions: [0])]
            })
        #expect(offsets.topics[0].partitions[0].errorCode == .groupSubscribedToTopic)
        let deleted: DeleteGroupsResponse = try client.call(DeleteGroupsRequest(groupsNames: ["g", "h"]))
        #expect(deleted.results.map(\.errorCode) == [.nonEmptyGroup, .groupIdNotFound])
        #expect(cluster.gateways[follower].hub.metrics.forwardedRequests == 5)
    }

    @Test func metadataCreatesTopicsThroughAFollower() throws {
        let (cluster, leader, follower, client) = try begin { $0.defaultPartitions = 3 }
        let request = MetadataRequest(topics: [.init(name: "auto"), .init(name: "bad name"), .init(name: "auto")])
        let response: MetadataResponse = try client.call(request)
        #expect(response.topics.map(\.name) == ["auto", "bad name"])
        #expect(response.topics.map(\.errorCode) == [.none, .invalidTopicException])
        #expect(response.topics[0].partitions.map(\.leaderId) == Array(repeating: Int32(leader) + 1, count: 3))
        cluster.run(milliseconds: 100)
        // The follower knows the topic now, so it answers by itself.
        let again: MetadataResponse = try client.call(request)
        #expect(again.topics.map(\.errorCode) == [.none, .invalidTopicException])
        #expect(cluster.gateways[follower].hub.metrics.forwardedRequests == 1)
    }

    @Test func forwardedRequestsAreAnsweredInOrder() throws {
        let (cluster, _, _, client) = try begin()
        try client.send(
            CreateTopicsRequest(topics: [
                .init(name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [])
            ]))
        try client.send(ApiVersionsRequest())
        cluster.turn()
        #expect(client.connection.frameCount == 0)
        cluster.settle()
        #expect(try client.receive(CreateTopicsResponse.self).topics.map(\.errorCode) == [.none])
        #expect(try client.receive(ApiVersionsResponse.self).errorCode == .none)
    }

    @Test func aBrokenLinkToTheLeaderIsARetriableError() throws {
        let (cluster, leader, follower, client) = try begin()
        try client.send(InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0))
        try client.send(MetadataRequest(topics: [.init(name: "new")]))
        try client.send(DeleteTopicsRequest(topics: [.init(name: "t")], timeoutMs: 1000))
        cluster.turn()
        let members = cluster.cluster.members
        cluster.cluster.network.setLink(members[leader].id, members[follower].id, up: false)
        cluster.turn()
        #expect(try client.receive(InitProducerIdResponse.self).errorCode == .coordinatorLoadInProgress)
        #expect(try client.receive(MetadataResponse.self).topics.map(\.errorCode) == [.leaderNotAvailable])
        #expect(try client.receive(DeleteTopicsResponse.self).responses.map(\.errorCode) == [.requestTimedOut])
    }

    @Test func aLeaderThatDoesNotAnswerInTimeIsARetriableError() throws {
        let (cluster, _, _, client) = try begin()
        try client.send(
            CreateTopicsRequest(
                topics: [
                    .init(name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [])
                ], timeoutMs: 100))
        cluster.turn()
        cluster.cluster.clock.advance(milliseconds: 590)
        for gateway in cluster.gateways { gateway.node.tick() }
        cluster.turn()
        #expect(client.connection.frameCount == 0)
        cluster.cluster.clock.advance(milliseconds: 20)
        for gateway in cluster.gateways { gateway.node.tick() }
        cluster.turn()
        #expect(try client.receive(CreateTopicsResponse.self).topics.map(\.errorCode) == [.requestTimedOut])
    }

    /// Two nodes that take each other for the leader would send the request back and forth.
    @Test func aForwardedRequestIsNotForwardedAgain() throws {
        let (cluster, _, follower, _) = try begin()
        var writer = ByteWriter()
        InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0).encodeFrame(
            into: &writer, version: 4, correlationId: 9)
        var reply: ByteSlice?
        cluster.gateways[follower].hub.handleForwarded(forwarded(writer), by: cluster.gateways[follower]) { reply = $0 }
        cluster.settle()
        let frame = try #require(reply).dropFirst(4)
        let response = try InitProducerIdResponse.decode(frame: frame, version: 4)
        #expect(response.correlationId == 9)
        #expect(response.body.errorCode == .coordinatorLoadInProgress)
        #expect(cluster.gateways[follower].hub.metrics.forwardedRequests == 0)
        #expect(cluster.gateways[follower].hub.connectionCount == 1)
    }

    @Test func aForwardedRequestMustBeOfAnAllowedKind() throws {
        let (cluster, leader, _, client) = try begin()
        try client.create("t")
        func reply<Request: KafkaRequestBody>(to request: Request) -> ByteSlice? {
            var writer = ByteWriter()
            request.encodeFrame(into: &writer, version: SupportedApis[Request.apiKey].maximum, correlationId: 9)
            var reply: ByteSlice?
            cluster.gateways[leader].hub.handleForwarded(forwarded(writer), by: cluster.gateways[leader]) { reply = $0 }
            cluster.settle()
            return reply
        }
        #expect(reply(to: FetchRequest.one("t", from: 0))?.isEmpty == true)
        #expect(reply(to: ProduceRequest.one(.batch(["a"]), to: "t"))?.isEmpty == true)
        #expect(reply(to: ProduceRequest.one(.batch(["a"]), to: "t", acks: 0))?.isEmpty == true)
        #expect(reply(to: ListOffsetsRequest.one(-1, in: "t"))?.isEmpty == true)
        #expect(reply(to: ApiVersionsRequest())?.isEmpty == true)
        #expect(reply(to: MetadataRequest(topics: nil))?.isEmpty == false)
        let gateway = cluster.gateways[leader]
        gateway.hub.handleForwarded(ByteSlice([1, 2, 3]), by: gateway) { #expect($0.isEmpty) }
        cluster.settle()
        #expect(cluster.gateways[leader].hub.connectionCount == 0)
        #expect(try cluster.connect().offset(of: -1, in: "t").offset == 0)
    }

    @Test func aTopicThatIsNewToAFollowerIsARetriableError() throws {
        let (cluster, leader, follower, client) = try begin { $0.autoCreateTopics = false }
        let other = try cluster.connect(to: leader)
        let created = try other.create("t")
        let request = MetadataRequest(topics: [.init(name: "t"), .init(topicId: created.topicId, name: nil)])
        let stale: MetadataResponse = try client.call(request)
        for topic in stale.topics where topic.errorCode.isError { #expect(topic.errorCode.isRetriable) }
        cluster.run(milliseconds: 100)
        let fresh: MetadataResponse = try client.call(request)
        #expect(fresh.topics.map(\.errorCode) == [.none, .none])
        #expect(fresh.topics.map(\.name) == ["t", "t"])
        #expect(cluster.gateways[follower].hub.metrics.forwardedRequests == 0)
    }

    /// Request of an anonymous client, as another node forwards it.
    private func forwarded(_ writer: ByteWriter) -> ByteSlice {
        var writer = writer
        let listener = KafkaListener.plain.listener
        let client = ClientIdentity(principal: Principal.anonymous, host: "h", listener: listener)
        return ForwardedRequest(client: client, frame: writer.finish().dropFirst(4)).encoded(at: .highest)
    }
}
