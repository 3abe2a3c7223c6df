import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaGateway

/// A request has bounded work in each turn of the event loop, and a bounded response.
struct BoundedWorkTests {
    private static func names(_ count: Int) -> [ByteString] { (0..<count).map { "company.department.events.\($0)" } }

    private static func cluster(topics: Int) throws -> TestCluster {
        let cluster = try TestCluster.ready(node: { $0.log.segmentBytes = 4 << 20 })
        let request = CreateTopicsRequest(
            topics: names(topics).map {
                .init(name: $0, numPartitions: 1, replicationFactor: -1, assignments: [], configs: [])
            })
        let response: CreateTopicsResponse = try cluster.connect().call(request)
        #expect(response.topics.allSatisfy { $0.errorCode == .none })
        return cluster
    }

    @Test func theTopicsOfAPatternCountTowardsTheSizeOfAGroup() throws {
        let cluster = try TestCluster.ready(kafka: { $0.groups.maximumSubscriptions = 3 })
        for name in Self.names(2) { try cluster.connect().create(name) }
        let (first, second) = (try ConsumerClient(cluster, "a"), try ConsumerClient(cluster, "b"))
        for member in [first, second] { (member.topics, member.pattern) = ([], "company.*") }
        #expect(try first.beat().errorCode == .none)
        #expect(try second.beat().errorCode == .groupMaxSizeReached)
    }

    @Test(.slow) func manyRefusalsAreBuiltInStepsAndLoggedOnce() throws {
        let cluster = try TestCluster.ready(clients: { $0.access.isEnforced = true })
        let (hub, client, other) = (cluster.gateways[0].hub, try cluster.connect(), try cluster.connect())
        var logged = 0
        hub.authorizer.onAudit = { if $0.kind == .permissionDenied { logged += 1 } }
        try client.send(FindCoordinatorRequest(coordinatorKeys: Self.names(6_000)))
        try client.send(ApiVersionsRequest())
        try other.send(MetadataRequest(topics: []))
        cluster.turn()
        #expect(client.connection.isSilent && other.connection.frameCount == 1, "the other client does not wait")
        #expect(hub.unreadBytes > 6_000 * 64 + 50_000, "the request and the rows so far are counted")
        cluster.settle()
        let response: FindCoordinatorResponse = try client.receive()
        #expect(response.coordinators.map(\.key) == Self.names(6_000))
        #expect(response.coordinators.allSatisfy { $0.errorCode == .groupAuthorizationFailed })
        #expect(try client.receive(ApiVersionsResponse.self).errorCode == .none)
        #expect(logged == 1 && hub.unreadBytes == 0)
        _ = try client.call(FindCoordinatorRequest(coordinatorKeys: ["g"]), as: FindCoordinatorResponse.self)
        #expect(logged == 2)
    }

    @Test(.slow) func aLargeFrameKeepsItsPlaceAmongTheRequests() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.send(DescribeGroupsRequest(groups: Self.names(12_000)))
        try client.send(ApiVersionsRequest())
        cluster.settle()
        #expect(try client.receive(DescribeGroupsResponse.self).groups.map(\.groupId) == Self.names(12_000))
        #expect(try client.receive(ApiVersionsResponse.self).errorCode == .none)
    }

    @Test(.slow) func aBusyNodeDecodesABurstOnAnotherThread() throws {
        let cluster = try TestCluster.ready()
        let (hub, burst) = (cluster.gateways[0].hub, try (0..<6).map { _ in try cluster.connect() })
        hub.scans.charge(ClientScans.stepsPerTurn)
        for client in burst { try client.send(DescribeGroupsRequest(groups: Self.names(1_000))) }
        #expect(hub.offloadedBytes > 6 * 20_000)
        cluster.run(milliseconds: 2_000)
        for client in burst { #expect(try client.receive(DescribeGroupsResponse.self).groups.count == 1_000) }
    }

    @Test func aResponseThatWouldBeTooLargeBecomesAnError() throws {
        let cluster = try TestCluster.ready(kafka: { $0.maximumResponseBytes = 100_000 })
        let client = try cluster.connect()
        try client.create("t")
        let note = ByteString(String(repeating: "n", count: 1_000))
        let commit = OffsetCommitRequest(
            groupId: "g",
            topics: [
                .init(name: "t", partitions: [.init(partitionIndex: 0, committedOffset: 5, committedMetadata: note)])
            ])
        _ = try client.call(commit, as: OffsetCommitResponse.self)
        func fetch(_ partitions: [Int32]) throws -> OffsetFetchResponse.Group {
            let request = OffsetFetchRequest(groups: [
                .init(groupId: "g", topics: [.init(name: "t", partitions: partitions)])
            ])
            return try client.call(request, version: 8, as: OffsetFetchResponse.self).groups[0]
        }
        #expect(try fetch(Array(repeating: 0, count: 200)).errorCode == .policyViolation)
        #expect(cluster.gateways[0].metrics.oversizedResponses == 1)
        let parts = try fetch(Array(0..<2_000))
        #expect(parts.topics.map { $0.partitions.map(\.partitionIndex) } == [Array(0..<2_000)])
    }

    /// The cluster has nine nodes, and each is in all three lists of a partition.
    @Test(arguments: Int16(0)...13) func theLargestMetadataResponseFits(version: Int16) {
        let nodes = Array(Int32(1)...9)
        let partition = MetadataResponse.Partition.with {
            $0.errorCode = .none
            $0.partitionIndex = 0
            $0.leaderId = 1
            $0.leaderEpoch = 1
            $0.replicaNodes = nodes
            $0.isrNodes = nodes
            $0.offlineReplicas = nodes
        }
        let name = ByteString(String(repeating: "n", count: 1_000))
        for count in [1, 200] {
            let topic = MetadataResponse.Topic(name: name, partitions: Array(repeating: partition, count: count))
            let size = topic.encodedSize(version: version, isFlexible: version >= 9)
            #expect(size <= MetadataSize.ofTopic(name, partitions: count))
        }
        #expect(ResourceLimits()[.metadata] < KafkaSettings().maximumResponseBytes)
    }

    /// Each way to make a group is tried once. Its charge tells how many such groups fit into the limit.
    @Test(.slow, arguments: [(2, 8), (56, 8), (127, 8), (2, 1_024), (4_096, 8)])
    func theGroupsOfAllUsersFitIntoOneList(length: Int, typeLength: Int) throws {
        let cluster = try TestCluster.ready(node: { $0.log.segmentBytes = 4 << 20 })
        try cluster.connect().create("t")
        let (hub, type) = (cluster.gateways[0].hub, ByteString(String(repeating: "p", count: typeLength)))
        let (quotas, topic) = (hub.replica.quotas, try #require(hub.broker.topicNumber(named: "t")))
        func name(_ letter: String) -> ByteString { ByteString(String(repeating: letter, count: length)) }
        func listed(_ charge: Int, of resource: Resource, row: Int) -> Int {
            quotas.limits[resource] / charge * (length + row + 32)
        }
        func listed(_ command: Command, _ resource: Resource, row: Int = 0) -> Int {
            let claim = hub.broker.claims(of: command, by: .anonymous).first { $0.resource == resource }
            return listed(claim?.amount ?? 1, of: resource, row: row)
        }
        let offset = CommittedOffset(key: PartitionKey(topic: topic, partition: 0), offset: 0)
        let generation = GroupGeneration(group: name("a"), number: 1, protocolType: type)
        let stored = max(
            listed(.offsets(.commit(group: name("a"), offsets: [offset])), .groups),
            listed(.groups(.store(generation)), .groups, row: typeLength))
        let start = SubscriptionCommand.start(group: name("b"), topic: topic, .kafka, offsets: [0], resets: false)
        let join = JoinGroupRequest.with {
            $0.groupId = name("c")
            $0.sessionTimeoutMs = 60_000
            $0.rebalanceTimeoutMs = 60_000
            $0.memberId = ""
            $0.protocolType = type
            $0.protocols = [.init(name: "range", metadata: .empty)]
        }
        #expect(try cluster.connect().call(join, as: JoinGroupResponse.self).errorCode == .memberIdRequired)
        let shared = ShareMember(group: name("d"), id: "m", client: .init(id: "", host: ""), rack: nil, topics: [])
        let members = max(
            listed(quotas.localTotal(of: .groupMembers), of: .groupMembers, row: typeLength),
            listed(shared.size, of: .groupMembers, row: 0))
        let total = stored + members + listed(.subscriptions(start), .subscriptions)
        #expect(total < KafkaSettings().maximumListBytes)
    }

    /// A row has the name and at most 8 more bytes. A topic counts more than that for `metadata`.
    @Test func allResourcesWithSettingsFitIntoOneList() {
        let limits = ResourceLimits()
        let total = limits[.metadata] + limits[.groupSettings] * (NameKind.group.maximumBytes + 8)
        #expect(total < KafkaSettings().maximumListBytes)
    }

    @Test func wholeListsMayBeLargerThanOtherResponses() throws {
        let cluster = try TestCluster.ready(kafka: { $0.maximumResponseBytes = 200 })
        let (client, name) = (try cluster.connect(), ByteString(String(repeating: "n", count: 240)))
        try client.create(name)
        let partition = OffsetCommitRequest.Partition(partitionIndex: 0, committedOffset: 0)
        let commit = OffsetCommitRequest(groupId: name, topics: [.init(name: name, partitions: [partition])])
        _ = try client.call(commit, as: OffsetCommitResponse.self)
        #expect(try client.call(ListGroupsRequest(), as: ListGroupsResponse.self).groups.map(\.groupId) == [name])
        let listed: ListConfigResourcesResponse = try client.call(ListConfigResourcesRequest(resourceTypes: [2]))
        #expect(listed.configResources.map(\.resourceName) == [name])
    }

    @Test func largeRequestsThatWaitForTheLeaderRunInSeveralTurns() throws {
        final class Request: LeaderRequest {
            let link: ClientLink
            let frame = ByteSlice([UInt8](repeating: 0, count: 200_000))
            let (deadline, leaderDeadline) = (Instant.distantFuture, Instant.distantFuture)
            /// Number of exhausted turns before this request has run.
            var turn: UInt64?

            init(_ link: ClientLink) { self.link = link }
            func run() { turn = link.hub.scans.exhaustedTurns }
            func refuse(_ reason: LeaderUnavailableReason) { Issue.record("refused: \(reason)") }
            func respond(relayed reply: ByteSlice) { Issue.record("forwarded") }
        }
        let cluster = try TestCluster.ready()
        let requests = try (0..<5).map { _ in Request(try cluster.connect().link) }
        for request in requests { cluster.gateways[0].hub.forwarder.dispatch(request) }
        cluster.run(milliseconds: 500)
        #expect(Set(requests.compactMap(\.turn)).count == 5)
    }

    @Test(.slow) func manyCreationsArePlannedInSeveralTurns() throws {
        #expect(try Self.cluster(topics: 2_000).gateways[0].hub.scans.exhaustedTurns >= 8)
    }

    @Test(.slow) func allTopicsAreDescribedInSeveralTurns() throws {
        let cluster = try Self.cluster(topics: 2_000)
        let before = cluster.gateways[0].hub.scans.exhaustedTurns
        let response: MetadataResponse = try cluster.connect().call(MetadataRequest(topics: nil))
        #expect(response.topics.compactMap(\.name) == Self.names(2_000).sorted())
        #expect(cluster.gateways[0].hub.scans.exhaustedTurns > before)
    }

    /// The pattern has few items, but each of them reads the whole name.
    @Test(.slow) func aCostlyPatternIsComparedInSeveralTurns() throws {
        let cluster = try Self.cluster(topics: 500)
        let member = try ConsumerClient(cluster, "a")
        (member.topics, member.pattern) = ([], #"(?:(?=\X*+)){200}.*\.[7x]"#)
        let before = cluster.gateways[0].hub.scans.exhaustedTurns
        #expect(try member.beat().errorCode == .none && member.owned.count == 1)
        #expect(cluster.gateways[0].hub.scans.exhaustedTurns >= before + 3)
    }
}
