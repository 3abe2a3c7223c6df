import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaGateway

/// Client with a fetch session on the topic "t".
private final class SessionConsumer {
    let cluster: TestCluster
    let client: TestClient
    var (id, epoch): (Int32, Int32) = (0, 0)
    var topicID: KafkaUUID?
    var (maxBytes, isolation): (Int32, Int8) = (.max, 0)

    init(_ cluster: TestCluster, user: ByteString = "ann") throws {
        (self.cluster, client) = (cluster, try cluster.connect(user: user))
    }

    @discardableResult func open(_ count: Int32) throws -> FetchResponse {
        epoch = 0
        return try poll((0..<count).map { ($0, 0) })
    }

    /// With `meanwhile`, the request waits, and that action must end the wait.
    @discardableResult func poll(
        _ offsets: [(Int32, Int64)] = [], forget: [Int32] = [], meanwhile: (() throws -> Void)? = nil
    ) throws -> FetchResponse {
        let name = ByteSlice(utf8: "t")
        var request = FetchRequest(
            maxWaitMs: meanwhile == nil ? 10 : 60_000, minBytes: 1, maxBytes: maxBytes, isolationLevel: isolation,
            sessionId: id, sessionEpoch: epoch)
        let partitions = offsets.map { FetchRequest.Partition(index: $0.0, fetchOffset: $0.1, maxBytes: 1000) }
        if !offsets.isEmpty { request.append(topic: name, id: topicID, partitions: partitions) }
        if !forget.isEmpty { request.forgottenTopics = [.init(name: name, id: topicID ?? .zero, partitions: forget)] }
        try client.send(request, version: topicID == nil ? 7 : 17)
        try meanwhile?()
        cluster.run(milliseconds: 50)
        let response: FetchResponse = try client.receive()
        if response.errorCode == .none { (id, epoch) = (response.sessionId, epoch + 1) }
        return response
    }
}

struct FetchSessionTests {
    private let cluster: TestCluster
    private let gateway: KafkaGateway
    private let admin: TestClient
    private let consumer: SessionConsumer

    init() throws {
        cluster = try TestCluster.ready(
            nodes: 3, kafka: { $0.maximumSessionPartitions = 100 },
            clients: {
                ($0.access.isEnforced, $0.access.allowsWithoutACL) = (true, true)
            })
        gateway = cluster.gateways[try cluster.elect()]
        (admin, consumer) = (try cluster.connect(user: "root"), try SessionConsumer(cluster))
        try admin.create("t", partitions: 100)
    }

    private func produce(to partition: Int32) throws {
        #expect(try admin.produce(.batch(["a"]), to: "t", partition: partition).errorCode == .none)
    }

    @Test(arguments: [false, true]) func aFetchCostsWhatHasChanged(byID: Bool) throws {
        if byID { consumer.topicID = try admin.topicID("t") }
        #expect(try consumer.open(99).partitions.count == 99 && consumer.id != 0)
        let before = gateway.metrics.searchedPartitions
        try admin.create("other")
        #expect(try consumer.poll().topics.isEmpty)
        let woken = try consumer.poll { try produce(to: 7) }
        #expect(try woken.partitions.map(\.index) == [7] && woken.partitions[0].values() == ["a"])
        #expect(try consumer.poll().partitions == woken.partitions, "the client has not moved on")
        #expect(try consumer.poll([(7, 1)]).topics.isEmpty)
        #expect(gateway.metrics.searchedPartitions == before + 2)
        for partition: Int32 in [3, 4, 99] { try produce(to: partition) }
        #expect(try consumer.poll([(99, 0)], forget: [3]).partitions.map(\.index) == [4, 99])
        #expect(try consumer.poll([(4, 1), (99, 5)]).partitions.map(\.errorCode) == [.offsetOutOfRange])
        consumer.client.disconnect()
        #expect(gateway.fetchSessions.count == 0 && gateway.fetchSessions.partitionCount == 0)
    }

    @Test func partitionsTakeTurnsUnderTheSizeLimit() throws {
        try consumer.open(3)
        for partition: Int32 in 0..<3 { try produce(to: partition) }
        consumer.maxBytes = 1
        let served = try (0..<6).flatMap { _ in try consumer.poll().partitions.filter { !$0.bytes.isEmpty } }
        #expect(served.map(\.index) == [0, 1, 2, 0, 1, 2])
    }

    @Test(.slow) func aChangeAmongVeryManyIsNoticed() throws {
        try admin.create("wide", partitions: 1100)
        try consumer.open(3)
        var request = ProduceRequest.one(.batch(["a"]), to: "t", partition: 2)
        request.append(
            topic: ByteSlice(utf8: "wide"), partitions: (0..<1100).map { .init(index: $0, records: .batch(["b"])) })
        #expect(try consumer.poll { try admin.send(request) }.partitions.map(\.index) == [2])
    }

    @Test func theEndOfATransactionIsNoticed() throws {
        consumer.isolation = 1
        try consumer.open(2)
        let writer = try TransactionClient(cluster)
        try writer.initialize()
        _ = try (writer.add("t", [0]), writer.produce(["a"], to: "t"))
        #expect(try consumer.poll().partitions.map { [$0.highWatermark, Int64($0.bytes.count)] } == [[1, 0]])
        let woken = try consumer.poll { _ = try writer.end(commits: false) }
        #expect(woken.partitions.map(\.abortedTransactions?.count) == [1])
    }

    @Test func aRefusedFetchEvictsNoSession() throws {
        try consumer.open(100)
        let other = try SessionConsumer(cluster, user: "bob")
        other.epoch = 0
        try other.poll([(100, 0)])
        #expect(other.id == 0 && gateway.fetchSessions.partitionCount == 100)
    }

    @Test func onlyItsOwnerUsesASessionAndOnlyInOrder() throws {
        try consumer.open(2)
        let other = try SessionConsumer(cluster, user: "bob")
        (other.id, other.epoch) = (consumer.id, 1)
        #expect(try other.poll().errorCode == .fetchSessionIdNotFound)
        other.epoch = -1
        try other.poll()
        #expect(try consumer.poll().errorCode == .none)
        consumer.epoch = 1
        #expect(try consumer.poll().errorCode == .invalidFetchSessionEpoch)
        consumer.epoch = -1
        #expect(try consumer.poll([(0, 0)]).sessionId == 0 && gateway.fetchSessions.count == 0)
        try consumer.open(2)
        #expect(try consumer.poll(forget: [0, 1]).sessionId == 0 && gateway.fetchSessions.count == 0)
    }

    @Test(arguments: [KafkaErrorCode.unknownTopicOrPartition, .topicAuthorizationFailed, .notLeaderOrFollower])
    func aSessionEndsAndTheFullFetchTellsWhy(error: KafkaErrorCode) throws {
        try consumer.open(1)
        let rule = KafkaAcl.with {
            $0.resourceType = 2
            $0.resourceName = "t"
            $0.patternType = 3
            $0.principal = "User:bob"
            $0.host = "*"
            $0.operation = 3
            $0.permissionType = 3
        }
        let ended = try consumer.poll {
            switch error {
            case .notLeaderOrFollower: try cluster.handOver()
            case .topicAuthorizationFailed: try admin.send(CreateAclsRequest(creations: [rule]))
            default: try admin.send(DeleteTopicsRequest(topics: [.init(name: "t")], timeoutMs: 1000))
            }
        }
        #expect(ended.errorCode == .fetchSessionIdNotFound)
        #expect(try consumer.open(1).partitions.map(\.errorCode) == [error] && consumer.id == 0)
        #expect(gateway.fetchSessions.partitionCount == 0)
    }

    @Test func aNewTopicOfTheSameNameEndsTheSession() throws {
        try consumer.open(1)
        let _: DeleteTopicsResponse = try admin.call(DeleteTopicsRequest(topics: [.init(name: "t")], timeoutMs: 1000))
        try admin.create("t")
        #expect(try consumer.poll().errorCode == .fetchSessionIdNotFound)
    }

    @Test(.slow) func sessionsOfIdleClientsAndOfLargerUsersMakeRoom() throws {
        try consumer.open(90)
        let (second, other) = (try SessionConsumer(cluster), try SessionConsumer(cluster, user: "bob"))
        #expect(try second.open(20).partitions.count == 20 && second.id == 0)
        cluster.run(milliseconds: 300)
        #expect(try consumer.poll { try other.open(20) }.errorCode == .fetchSessionIdNotFound && other.id != 0)
        cluster.run(milliseconds: 300)
        try consumer.open(1)
        #expect(try consumer.poll((1..<90).map { ($0, 0) }).errorCode == .fetchSessionIdNotFound)
        cluster.run(milliseconds: 60_000)
        #expect(try consumer.open(90).sessionId != 0 && gateway.fetchSessions.partitionCount == 90)
    }
}
