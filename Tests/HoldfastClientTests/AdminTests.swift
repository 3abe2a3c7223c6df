import HoldfastBytes
import HoldfastKafkaWire
import HoldfastLockstep
import HoldfastTestTiers
import Testing

@testable import HoldfastClient

@Suite(.lockstep) struct AdminTests {
    private func admin(
        _ cluster: FakeCluster, _ change: (inout ClientSettings) -> Void = { _ in }
    ) throws -> Admin {
        try FakeNetwork(cluster).client(change).admin
    }

    private func code(of body: () async throws -> Void) async throws -> KafkaErrorCode? {
        await #expect(throws: HoldfastError.self) { try await body() }?.kafkaCode
    }

    @Test func topicsAreCreatedListedDescribedAndDeleted() async throws {
        let cluster = FakeCluster(topic: nil)
        let admin = try admin(cluster)
        try await admin.createTopic("b", partitions: 3)
        try await admin.createTopic("a")
        #expect(try await admin.listTopics().map(\.name) == ["a", "b"])
        let described = try await admin.describeTopic("b")
        #expect(described.partitions.count == 3 && described.partitions.allSatisfy { $0.leader == 1 })
        #expect(try await admin.offsets(of: "b").map(\.count) == [0, 0, 0])
        #expect(try await code { try await admin.createTopic("b") } == .topicAlreadyExists)
        try await admin.deleteTopic("b")
        #expect(try await admin.listTopics().map(\.name) == ["a"])
        #expect(try await code { _ = try await admin.describeTopic("b") } == .unknownTopicOrPartition)
        #expect(try await code { try await admin.deleteTopic("b") } == .unknownTopicOrPartition)
    }

    @Test func anAnswerThatIsLostDoesNotTurnSuccessIntoFailure() async throws {
        let cluster = FakeCluster(topic: nil)
        let admin = try admin(cluster)
        cluster.adminFaults = [.hangUpAfter]
        try await admin.createTopic("a")
        cluster.adminFaults = [.hangUpBefore]
        try await admin.createTopic("b")
        cluster.adminFaults = [.code(.notController)]
        try await admin.createTopic("c")
        #expect(cluster.topics.keys.sorted() == ["a", "b", "c"])
        cluster.adminFaults = [.hangUpAfter]
        try await admin.deleteTopic("a")
        #expect(cluster.topics.keys.sorted() == ["b", "c"])
    }

    @Test func settingsAreChangedInSpiteOfFaults() async throws {
        let cluster = FakeCluster()
        let admin = try admin(cluster)
        try await admin.setTopicConfigs("t", [("retention.ms", "5"), ("segment.ms", "7")])
        #expect(cluster.settings["t"] == ["retention.ms": "5", "segment.ms": "7"])
        for fault in [FakeCluster.Fault.hangUpBefore, .hangUpAfter, .code(.notController), .code(.requestTimedOut)] {
            cluster.adminFaults = [fault]
            try await admin.setTopicConfigs("t", [("retention.ms", "6"), ("segment.ms", nil)])
            #expect(cluster.settings["t"] == ["retention.ms": "6"])
            try await admin.setTopicConfigs("t", [("segment.ms", "7")])
        }
        cluster.adminFaults = [.code(.invalidConfig)]
        #expect(try await code { try await admin.setTopicConfigs("t", [("x", "1")]) } == .invalidConfig)
        let missing = try await code { try await admin.setTopicConfigs("missing", [("retention.ms", "1")]) }
        #expect(missing == .unknownTopicOrPartition)
    }

    @Test func theErrorNamesEveryAddressThatCannotBeReached() async throws {
        let cluster = FakeCluster()
        cluster.down = [1, 2, 3]
        let admin = try admin(cluster)
        let error = try await #require(throws: HoldfastError.self) { try await admin.listTopics() }
        #expect(error.code == .unreachable)
        #expect(FakeCluster.nodes.allSatisfy { error.description.contains("refused by node\($0):9092") })
        #expect(cluster.now.sinceStart < .seconds(7))
    }

    /// For some of these times, the last attempt begins so late that it ends before any node has refused.
    @Test(arguments: Array(stride(from: 100, through: 800, by: 50)))
    func anAttemptThatHadTooLittleTimeDoesNotHideTheReason(refusalMilliseconds: Int) async throws {
        let cluster = FakeCluster()
        cluster.down = [1, 2, 3]
        let network = try FakeNetwork(cluster)
        network.refusalMilliseconds = refusalMilliseconds
        let admin = try network.client().admin
        let error = await #expect(throws: HoldfastError.self) { try await admin.listTopics() }
        #expect(error?.description.contains("connection refused") == true)
    }

    @Test func theErrorSaysThatAnUnreachableAddressCameFromTheCluster() async throws {
        let cluster = FakeCluster()
        cluster.down = [1]
        let admin = try admin(cluster) { $0.bootstrap = ["node2:9092"] }
        let error = await #expect(throws: HoldfastError.self) { try await admin.listTopics() }
        let reason = error?.description ?? ""
        #expect(reason.contains("the cluster says that broker 1 is at node1:9092"), "\(reason)")
        #expect(reason.contains("set kafka-advertise"), "\(reason)")
    }

    /// Brokers without a leader close every connection at its second metadata request. So the last attempt before the
    /// timeout meets a closed connection or an answer without a leader, whatever the timeout is.
    @Test(.slow, arguments: (5..<30).map { $0 * 100 })
    func theErrorSaysThatThereIsNoLeader(_ timeoutMilliseconds: Int) async throws {
        let cluster = FakeCluster()
        cluster.leader = -1
        var settings = ClientSettings(bootstrap: ["node2:9092"])
        settings.operationTimeout = .milliseconds(timeoutMilliseconds)
        let admin = try admin(cluster) { $0 = settings }
        let error = await #expect(throws: HoldfastError.self) { try await admin.listTopics() }
        let reason = try #require(error?.code == .timedOut ? error : nil).description
        #expect(reason.contains("leader") && !reason.contains("authentication"), "\(reason)")
    }

    /// The leader lacks the port by which the client came, so metadata does not list it.
    @Test func theErrorNamesTheSettingThatTheLeaderLacks() async throws {
        let credentials = SASLCredentials.plain(user: "alice") { "secret" }
        for (tls, credentials, expected) in [
            (nil, nil, "has not announced its address"), (TLSSettings(), nil, "set ssl-port-offset"),
            (nil, credentials, "set sasl-port-offset"), (TLSSettings(), credentials, "set sasl-ssl-port-offset"),
        ] as [(TLSSettings?, SASLCredentials?, String)] {
            let cluster = FakeCluster()
            cluster.unlisted = [1]
            cluster.password = credentials.map { _ in "secret" }
            var settings = ClientSettings(bootstrap: ["node2:9092"])
            (settings.tls, settings.credentials) = (tls, credentials)
            let admin = try admin(cluster) { $0 = settings }
            let error = await #expect(throws: HoldfastError.self) { try await admin.listTopics() }
            let reason = try #require(error?.code == .timedOut ? error : nil).description
            #expect(reason.contains("the leader, broker 1,") && reason.contains(expected), "\(reason)")
        }
    }

    /// No request was sent, so this call cannot have created the topic that exists.
    @Test func anExistingTopicIsAnErrorAfterAFailedConnection() async throws {
        let cluster = FakeCluster()
        cluster.down = [1]
        var attempts = 0
        cluster.onConnect = { address in
            // The first connection may be for metadata. The second is for the request to the controller.
            if address == FakeCluster.address(1) { attempts += 1 }
            if attempts == 3 { cluster.down = [] }
        }
        let admin = try admin(cluster)
        #expect(try await code { try await admin.createTopic("t") } == .topicAlreadyExists)
    }

    @Test func anotherBrokerIsAskedWhenOneIsDown() async throws {
        for node in FakeCluster.nodes {
            let cluster = FakeCluster()
            cluster.down = [node]
            if node == 1 { cluster.moveLeader(to: 2) }
            #expect(try await admin(cluster).listTopics().map(\.name) == ["t"])
        }
    }
}
