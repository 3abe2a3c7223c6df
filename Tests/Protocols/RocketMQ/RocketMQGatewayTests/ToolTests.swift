import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

/// The requests that RocketMQ's dashboard passes on to a consumer. Tool and consumer are at different followers.
struct ToolTests {
    private let cluster: RocketMQCluster
    private let root: RocketMQClient
    private let consumer: RocketMQClient

    /// The topics "t" and "u" have one message each. The consumer "c" of group "g" subscribes to "t".
    init() throws {
        cluster = try RocketMQCluster(clients: {
            $0.access.isEnforced = true
            $0.access.superUsers = [.user("root")]
        })
        try cluster.createTopic("u")
        try cluster.allow("shop", .read, .group, "g")
        root = try cluster.connect(to: cluster.followers[0], user: "root")
        consumer = try cluster.connect(to: cluster.followers[1], user: "shop")
        try root.call(.send("m"))
        try root.call(.send("m", to: "u"))
        try consumer.call(.join("c"))
        cluster.settle()
    }

    private func state(withStacks: Bool = false) -> RemotingCommand {
        RemotingCommand(
            .getConsumerRunningInfo, fields: ["consumerGroup": "g", "clientId": "c", "jstackEnable": withStacks])
    }

    private func resend(from topic: ByteString) throws -> RemotingCommand {
        let id = OffsetMessageID(host: MessageHost(), locator: Locator(try cluster.key(topic), offset: 0).rawValue)
        return RemotingCommand(.consumeMessageDirectly, fields: ["consumerGroup": "g", "clientId": "c", "msgId": id])
    }

    private func questions() throws -> [RemotingCommand] {
        cluster.settle()
        return try consumer.take { !$0.isResponse && !$0.isOneway }
    }

    @Test func onlyTheAskedConnectionAnswers() throws {
        let request = root.post(state())
        let question = try #require(try questions().first)
        let stranger = try cluster.connect(to: cluster.followers[1], user: "eve")
        stranger.deliver(question.response(body: ByteSlice(utf8: "forged")).encoded.dropFirst(4))
        consumer.deliver(question.response(body: ByteSlice(utf8: "state")).encoded.dropFirst(4))
        #expect(try root.response(to: request).body.text == "state")
    }

    @Test func anAnswerIsChargedToTheConsumerAndRefusedToAToolThatDoesNotRead() throws {
        let request = root.post(state())
        let question = try #require(try questions().first)
        let size = 100_000
        consumer.deliver(question.response(body: ByteSlice([UInt8](repeating: 0, count: size))).encoded.dropFirst(4))
        let charged = consumer.link?.quotaUsage[.proxyMemory] ?? 0
        #expect(charged > size)
        root.queuedBytes = 32 << 20
        #expect(try root.response(to: request).responseCode == .serviceNotAvailable)
    }

    @Test func aMessageWithoutAUniqueKeyIsFoundByItsOffsetID() throws {
        let locator = Locator(try cluster.key(), offset: 0).rawValue
        func search(_ topic: ByteString, _ host: MessageHost) throws -> [StoredMessage] {
            let fields: HeaderFields = [
                "topic": topic, "key": OffsetMessageID(host: host, locator: locator), "_UNIQUE_KEY_QUERY": true,
                "maxNum": 32, "beginTimestamp": 0, "endTimestamp": Int64.max,
            ]
            return try StoredMessage.list(from: root.call(RemotingCommand(.queryMessage, fields: fields)).body)
        }
        let host = MessageHost(ipv4: 0x0a00_0001, port: 10911)
        let found = try search("t", host)
        #expect(found.map(\.locator) == [locator] && found.map(\.storeHost) == [host])
        #expect(try search("u", host).isEmpty)
        #expect(try search("t", MessageHost(ipv4: 0x0a00_0001, port: 1 << 16)).isEmpty)
    }

    @Test(.slow) func aSilentConsumerHoldsFewRequestsAndOnlyForAWhile() throws {
        let requests = (0..<13).map { _ in root.post(state()) }
        #expect(try questions().count == 12)
        #expect(try root.response(to: requests[12]).responseCode == .serviceNotAvailable)
        #expect(try root.response(to: requests[0], withinMilliseconds: 9000).remark.contains("did not respond"))
        cluster.settle()
        let last = root.post(state())
        #expect(try questions().count == 1)
        consumer.disconnect()
        #expect(try root.response(to: last).responseCode == .consumerNotOnline)
    }

    @Test func aMessageNeedsThePermissionsOfTheToolAndOfTheConsumer() throws {
        let eve = try cluster.connect(to: cluster.followers[0], user: "eve")
        try cluster.allow("eve", .describe, .group, "g")
        try cluster.allow("eve", .read, .topic, "t")
        #expect(try eve.code(resend(from: "t")) == .noPermission)
        #expect(try eve.code(state(withStacks: true)) == .noPermission)
        #expect(try root.code(resend(from: "t")) == .noPermission)
        try cluster.allow("shop", .read, .topic, "*")
        #expect(try root.call(resend(from: "u")).remark.contains("does not subscribe"))
        #expect(try questions().isEmpty)
        root.post(try resend(from: "t"))
        let question = try #require(try questions().first)
        #expect(try StoredMessage.list(from: question.body).map(\.body.text) == ["m"])
    }
}

struct FlowTests {
    @Test(.slow) func beyondTheLimitOfFlowsTheTotalStaysRightAndAMissingFlowIsAnError() throws {
        let cluster = try RocketMQCluster()
        let tool = try cluster.connect()
        let topic = try cluster.key().topic
        func view(_ name: ByteString, _ key: ByteString) throws -> RemotingCommand {
            try tool.call(RemotingCommand(.viewBrokerStatsData, fields: ["statsName": name, "statsKey": key]))
        }
        func sum(_ name: ByteString, _ key: ByteString) throws -> JSONValue? {
            try JSONValue(parsing: view(name, key).body.text)["statsDay"]?["sum"]
        }
        #expect(try sum("GROUP_GET_NUMS", "t@g5000") == .integer(0))
        for number in 0...5000 {
            tool.gateway.meter.count(.delivered, topic: topic, group: "g\(number)", messages: 2, bytes: 1)
        }
        cluster.run(milliseconds: 500)
        #expect(try sum("BROKER_GET_NUMS", "DefaultCluster") == .integer(10_002))
        #expect(try sum("GROUP_GET_NUMS", "t@g4999") == .integer(2))
        #expect(try view("GROUP_GET_NUMS", "t@g5000").responseCode == .systemError)
    }

    @Test func aCountLeavesEachWindowInTurn() {
        var history = TrafficHistory()
        history.add(FlowCount(messages: 3), at: .seconds(5))
        history.add(FlowCount(messages: 4), at: .seconds(15))
        let sums = [59, 60, 3600, 86_400].map { (age: Int) in history.sums(at: .seconds(age)).map(\.messages) }
        #expect(sums == [[7, 7, 7], [4, 7, 7], [0, 0, 7], [0, 0, 0]])
        #expect(history.isEmpty(at: .seconds(86_400)) && !history.isEmpty(at: .seconds(86_399)))
        #expect(TrafficHistory.Window.minute.length(at: .seconds(65)) == .seconds(55))
    }
}
