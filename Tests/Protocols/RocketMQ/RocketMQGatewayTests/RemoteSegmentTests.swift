import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

/// The topic "old" has the messages a, b and c in a remote segment, and d in the log. The client is connected to a
/// follower.
struct RemoteSegmentTests {
    private let cluster: RocketMQCluster
    private let client: RocketMQClient
    private let bucket: SimulatedBucket

    init() throws {
        let cluster = try RocketMQCluster(
            hasBucket: true,
            node: {
                $0.tiering.minimumSegmentBytes = 1
                $0.tiering.checkInterval = .milliseconds(50)
            })
        cluster.run(milliseconds: 500)
        try cluster.createTopic(
            "old", ["remote.storage.enable": "true", "retention.ms": "-1", "local.retention.bytes": "1"])
        try cluster.append(kafka: .batch(keyed: [("ka", "a"), ("kb", "b"), ("kc", "c")]), to: "old")
        try cluster.append(kafka: .batch(["d"]), to: "old")
        cluster.run(milliseconds: 500)
        try #require(try cluster.hub.broker.partition(cluster.key("old"))?.localStartOffset == 3)
        self.cluster = cluster
        client = try cluster.connect()
        bucket = try #require(cluster.nodes.bucket)
        bucket.faults.timeout = 60_000
    }

    private func locator(_ offset: Int64) throws -> Int64 { Locator(try cluster.key("old"), offset: offset).rawValue }

    /// Takes messages as share groups, POP and gRPC consumers do.
    private func take(from topic: ByteString = "old") throws -> [TakenMessages] {
        let number = try cluster.key(topic).topic
        let token = try cluster.hub.replica.appliedIndex
        var request = TakeRequest(group: "g", sources: [.init(topic: number)], token: token, invisibleTime: 3_600_000)
        (request.maximumCount, request.waitMilliseconds) = (9, 300)
        let grant = try cluster.permissions(of: "ann").grantConsuming(topic: number, group: "g")
        var result: Result<[TakenMessages], OperationError>?
        try cluster.hub.subscriptions.take(request, with: grant, deadline: .distantFuture) { result = $0 }
        _ = cluster.nodes.run(until: { result != nil })
        return try #require(result).get()
    }

    @Test(.slow) func aPullFailsWithTheBucketAndThenContinuesAtItsOffset() throws {
        bucket.faults.outage = .refused
        #expect(try client.code(.pull(from: 0, of: "old")) == .serviceNotAvailable)
        bucket.faults.outage = nil
        cluster.run(milliseconds: 1_000)
        #expect(try client.pull(.pull(from: 0, of: "old")) == "0 next 3 a b c")
        #expect(try client.pull(.pull(from: 3, of: "old")) == "0 next 4 d")
    }

    @Test(.slow) func pullsThatWaitForTheBucketHoldUpNoOther() throws {
        bucket.faults.latency = 500...500
        let slow = try cluster.connect()
        let pulls = (0..<20).map { _ in slow.post(.pull(from: 0, of: "old")) }
        let local = client.post(.pull(from: 3, of: "old"))
        #expect(try client.response(to: local, withinMilliseconds: 50).pullSummary == "0 next 4 d")
        for pull in pulls { #expect(try slow.response(to: pull).pullSummary == "0 next 3 a b c") }
    }

    @Test(.slow) func aPullEndsBeforeASilentBucketAnswers() throws {
        bucket.faults.isSilent = true
        let pull = client.post(.pull(from: 0, of: "old"))
        #expect(try client.response(to: pull, withinMilliseconds: 6_000).responseCode == .serviceNotAvailable)
    }

    @Test(.slow) func aFailingBucketCostsASubscriptionNoMessageAndNoAttempt() throws {
        let topic = try cluster.key("old").topic
        try cluster.hub.subscriptionManager().reset(group: "g", topic: topic, .kafka, to: .earliest, by: .user("ann")) {
            _ in
        }
        cluster.settle()
        bucket.faults.outage = .notFound
        for _ in 0..<3 { #expect(try take().isEmpty) }
        bucket.faults.outage = nil
        cluster.run(milliseconds: 1_200)
        let taken = try take()
        let records = try taken.flatMap(\.batches).flatMap { try RecordBatch.allRecords(of: $0) }
        #expect(records.prefix(3).map { $0.value?.text } == ["a", "b", "c"])
        #expect(taken.first?.deliveries[0]?.count == 1)
    }

    @Test(.slow) func toolsFindOldMessagesByIDAndByKey() throws {
        let query: HeaderFields = [
            "topic": "old", "key": "kb", "maxNum": 9, "beginTimestamp": 0, "endTimestamp": Int64.max,
        ]
        let requests = [
            RemotingCommand(.viewMessageByID, fields: ["offset": try locator(1)]),
            RemotingCommand(.queryMessage, fields: query),
        ]
        let tool = try cluster.connect(to: cluster.leader)
        bucket.faults.outage = .refused
        for request in requests { #expect(try tool.code(request) == .serviceNotAvailable) }
        bucket.faults.outage = nil
        cluster.run(milliseconds: 1_000)
        for request in requests { #expect(try tool.call(request).pulled.map(\.body.text) == ["b"]) }
    }

    @Test func toolsThatWaitForTheBucketHoldUpNoOther() throws {
        func search(_ topic: String) -> RemotingCommand {
            RemotingCommand(.searchOffsetByTimestamp, fields: ["topic": topic, "queueId": 0, "timestamp": 0])
        }
        bucket.faults.isSilent = true
        let slow = try cluster.connect()
        for _ in 0..<4 {
            _ = slow.post(search("old"))
            _ = slow.post(RemotingCommand(.viewMessageByID, fields: ["offset": try locator(1)]))
        }
        cluster.run(milliseconds: 50)
        #expect(try client.response(to: client.post(search("t")), withinMilliseconds: 100).responseCode == .success)
    }

    @Test(.slow) func aSubscriptionThatSearchesTheBucketHoldsUpNoOther() throws {
        bucket.faults.isSilent = true
        var ended: [ByteString] = []
        for name in ["old", "t"] as [ByteString] {
            let topic = try cluster.key(name).topic
            try cluster.hub.subscriptionManager().reset(group: "g", topic: topic, .kafka, to: .timestamp(0)) { _ in
                ended.append(name)
            }
        }
        cluster.run(milliseconds: 100)
        #expect(ended == ["t"])
    }

    @Test(.slow) func aSendBackWaitsForItsOriginal() throws {
        bucket.faults.outage = .refused
        let sendBack = client.post(.sendBack(try locator(1), level: -1))
        cluster.run(milliseconds: 500)
        bucket.faults.outage = nil
        #expect(try client.response(to: sendBack).responseCode == .success)
        #expect(try cluster.bodies(".DLQ.g") == ["b"])
    }
}
