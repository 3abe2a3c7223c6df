import HoldfastBytes
import HoldfastKafkaWire
import Testing

@testable import HoldfastBlockingClient

struct AdminTests {
    private func admin(_ cluster: FakeCluster) throws -> HoldfastAdmin {
        try HoldfastAdmin(
            bootstrap: FakeCluster.bootstrap, settings: ClientSettings(), network: FakeNetwork(cluster))
    }

    private func code(of body: () throws -> Void) throws -> Int16? {
        do {
            try body()
            return nil
        } catch HoldfastError.refused(let code, _, _) {
            return code
        }
    }

    @Test func topicsAreCreatedListedDescribedAndDeleted() throws {
        let cluster = FakeCluster(topic: nil)
        let admin = try admin(cluster)
        try admin.createTopic("b", partitions: 3)
        try admin.createTopic("a")
        #expect(try admin.listTopics().map(\.name) == ["a", "b"])
        let described = try admin.describeTopic("b")
        #expect(described.partitions.count == 3 && described.partitions.allSatisfy { $0.leader == 1 })
        #expect(try admin.offsets(of: "b").map(\.count) == [0, 0, 0])
        #expect(try code { try admin.createTopic("b") } == KafkaErrorCode.topicAlreadyExists.rawValue)
        try admin.deleteTopic("b")
        #expect(try admin.listTopics().map(\.name) == ["a"])
        #expect(try code { _ = try admin.describeTopic("b") } == KafkaErrorCode.unknownTopicOrPartition.rawValue)
        #expect(try code { try admin.deleteTopic("b") } == KafkaErrorCode.unknownTopicOrPartition.rawValue)
    }

    @Test func anAnswerThatIsLostDoesNotTurnSuccessIntoFailure() throws {
        let cluster = FakeCluster(topic: nil)
        let admin = try admin(cluster)
        cluster.adminFaults = [.hangUpAfter]
        try admin.createTopic("a")
        cluster.adminFaults = [.hangUpBefore]
        try admin.createTopic("b")
        cluster.adminFaults = [.code(.notController)]
        try admin.createTopic("c")
        #expect(cluster.topics.keys.sorted() == ["a", "b", "c"])
        cluster.adminFaults = [.hangUpAfter]
        try admin.deleteTopic("a")
        #expect(cluster.topics.keys.sorted() == ["b", "c"])
    }

    @Test func settingsAreChangedInSpiteOfFaults() throws {
        let cluster = FakeCluster()
        let admin = try admin(cluster)
        try admin.setTopicConfigs("t", [("retention.ms", "5"), ("segment.ms", "7")])
        #expect(cluster.settings["t"] == ["retention.ms": "5", "segment.ms": "7"])
        for fault in [FakeCluster.Fault.hangUpBefore, .hangUpAfter, .code(.notController), .code(.requestTimedOut)] {
            cluster.adminFaults = [fault]
            try admin.setTopicConfigs("t", [("retention.ms", "6"), ("segment.ms", nil)])
            #expect(cluster.settings["t"] == ["retention.ms": "6"])
            try admin.setTopicConfigs("t", [("segment.ms", "7")])
        }
        cluster.adminFaults = [.code(.invalidConfig)]
        #expect(try code { try admin.setTopicConfigs("t", [("x", "1")]) } == KafkaErrorCode.invalidConfig.rawValue)
        let missing = try code { try admin.setTopicConfigs("missing", [("retention.ms", "1")]) }
        #expect(missing == KafkaErrorCode.unknownTopicOrPartition.rawValue)
    }

    @Test func theErrorNamesEveryAddressThatCannotBeReached() throws {
        let cluster = FakeCluster()
        cluster.down = [1, 2, 3]
        let admin = try admin(cluster)
        #expect {
            _ = try admin.listTopics()
        } throws: { error in
            if case HoldfastError.unreachable(let reason) = error {
                FakeCluster.nodes.allSatisfy { reason.contains("refused by node\($0):9092") }
            } else {
                false
            }
        }
        #expect(cluster.now.sinceStart < .seconds(7))
    }

    /// For some of these times, the last attempt begins so late that it ends before any node has refused.
    @Test(arguments: Array(stride(from: 100, through: 800, by: 50)))
    func anAttemptThatHadTooLittleTimeDoesNotHideTheReason(refusalMilliseconds: Int) throws {
        let cluster = FakeCluster()
        cluster.down = [1, 2, 3]
        let network = FakeNetwork(cluster)
        network.refusalMilliseconds = refusalMilliseconds
        let admin = try HoldfastAdmin(bootstrap: FakeCluster.bootstrap, settings: ClientSettings(), network: network)
        let error = #expect(throws: HoldfastError.self) { try admin.listTopics() }
        #expect(error?.description.contains("connection refused") == true)
    }

    @Test func theErrorSaysThatAnUnreachableAddressCameFromTheCluster() throws {
        let cluster = FakeCluster()
        cluster.down = [1]
        let admin = try HoldfastAdmin(
            bootstrap: [FakeCluster.address(2)], settings: ClientSettings(), network: FakeNetwork(cluster))
        let error = #expect(throws: HoldfastError.self) { try admin.listTopics() }
        let reason = error?.description ?? ""
        #expect(reason.contains("the cluster says that broker 1 is at node1:9092"), "\(reason)")
        #expect(reason.contains("set kafka-advertise"), "\(reason)")
    }

    /// Brokers without a leader close every connection at its second metadata request. So the last attempt before the
    /// timeout meets a closed connection or an answer without a leader, whatever the timeout is.
    @Test(arguments: (5..<30).map { $0 * 100 })
    func theErrorSaysThatThereIsNoLeader(_ timeoutMilliseconds: Int) throws {
        let cluster = FakeCluster()
        cluster.leader = -1
        var settings = ClientSettings()
        settings.operationTimeoutMilliseconds = timeoutMilliseconds
        let admin = try HoldfastAdmin(
            bootstrap: [FakeCluster.address(1)], settings: settings, network: FakeNetwork(cluster))
        let error = #expect(throws: HoldfastError.self) { try admin.listTopics() }
        guard case .timedOut(_, let reason)? = error else { return #expect(Bool(false), "\(error as Any)") }
        #expect(reason.contains("leader") && !reason.contains("login"), "\(reason)")
    }

    /// The leader lacks the port by which the client came, so metadata does not list it.
    @Test func theErrorNamesTheSettingThatTheLeaderLacks() throws {
        let login = LoginSettings(user: "alice", password: "secret", mechanism: .plain)
        for (tls, login, expected) in [
            (nil, nil, "has not announced its address"), (TLSSettings(), nil, "set ssl-port-offset"),
            (nil, login, "set sasl-port-offset"), (TLSSettings(), login, "set sasl-ssl-port-offset"),
        ] as [(TLSSettings?, LoginSettings?, String)] {
            let cluster = FakeCluster()
            cluster.unlisted = [1]
            cluster.password = login?.password
            var settings = ClientSettings()
            (settings.tls, settings.login) = (tls, login)
            let admin = try HoldfastAdmin(
                bootstrap: [FakeCluster.address(2)], settings: settings, network: FakeNetwork(cluster))
            let error = #expect(throws: HoldfastError.self) { try admin.listTopics() }
            guard case .timedOut(_, let reason)? = error else { return #expect(Bool(false), "\(error as Any)") }
            #expect(reason.contains("the leader, broker 1,") && reason.contains(expected), "\(reason)")
        }
    }

    /// No request was sent, so this call cannot have created the topic that exists.
    @Test func anExistingTopicIsAnErrorAfterAFailedConnection() throws {
        let cluster = FakeCluster()
        cluster.down = [1]
        var attempts = 0
        cluster.onConnect = { address in
            // The first connection may be for metadata. The second is for the request to the controller.
            if address == FakeCluster.address(1) { attempts += 1 }
            if attempts == 3 { cluster.down = [] }
        }
        let admin = try admin(cluster)
        #expect(try code { try admin.createTopic("t") } == KafkaErrorCode.topicAlreadyExists.rawValue)
    }

    @Test func anotherBrokerIsAskedWhenOneIsDown() throws {
        for node in FakeCluster.nodes {
            let cluster = FakeCluster()
            cluster.down = [node]
            if node == 1 { cluster.moveLeader(to: 2) }
            #expect(try admin(cluster).listTopics().map(\.name) == ["t"])
        }
    }
}
