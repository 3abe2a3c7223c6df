import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastTestGateways
import Testing

@testable import HoldfastRocketMQGateway

struct SendTests {
    private static func batch(_ messages: [(body: String, properties: String)]) throws -> RemotingCommand {
        var writer = ByteWriter()
        for (position, message) in messages.enumerated() {
            let properties = try PropertyList(ByteSlice(utf8: message.properties))
            BatchMessage(flag: Int32(position), body: ByteSlice(utf8: message.body), properties: properties)
                .encode(into: &writer)
        }
        return .send(bytes: writer.finish()) { $0.isBatch = true }
    }

    private static func compressed(_ body: String) throws -> RemotingCommand {
        .send(bytes: try Zlib.compress(ByteSlice(utf8: body))) { $0.systemFlags.rawValue = 1 }
    }

    @Test func aMessageFromAFollowerIsAnOrdinaryRecord() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        client.post(.send("oneway", isOneway: true) { ($0.partition, $0.hasShortNames) = (1, false) })
        let properties: KeyValuePairs = ["KEYS": "k", "TAGS": "a", "WAIT": "true", "DELAY": "0", "é": "ü"]
        let response = try client.call(.send("body", properties) { ($0.partition, $0.flag) = (1, 7) })
        let stored = try SendResponse(response.fields)
        let key = try cluster.key("t", 1)
        #expect(stored.partition == 1 && stored.offset == 1)
        #expect(stored.messageIDs.ids.map(\.locator) == [Locator(key, offset: 1).rawValue])
        #expect(try client.take().isEmpty)
        let record = try #require(try cluster.records("t", 1).last)
        #expect(record.key?.text == "k" && record.value?.text == "body" && record.timestamp == 1_699_999_999_000)
        #expect(record.headers.map(\.name) == ["TAGS", "é", "hf.rocketmq"])
        let message = MessageEncoder(try RocketMQTopic("t"), key, MessageHost()).message(record)
        #expect(
            message.properties.bytes.text
                == "TAGS\u{1}a\u{2}KEYS\u{1}k\u{2}é\u{1}ü\u{2}MSG_REGION\u{1}DefaultRegion\u{2}"
                + "CLUSTER\u{1}DefaultCluster\u{2}")
        #expect(message.flag == 7 && message.bornHost == MessageHost(ipv4: 0x7f00_0001))
    }

    @Test func aWrongClockAndAMissingPartitionRefuseNoMessage() throws {
        let cluster = try RocketMQCluster(count: 1)
        let client = try cluster.connect()
        for _ in 0..<2 { try client.call(.send("m") { ($0.partition, $0.bornTimestamp) = (-1, .max) }) }
        let times = try (cluster.records("t", 0) + cluster.records("t", 1)).map(\.timestamp)
        #expect(try cluster.bodies() == ["m"] && times.count { $0 <= cluster.nodes.clock.wallMilliseconds } == 2)
    }

    @Test func sendsKeepTheirOrderWhileAWorkerDecodesSome() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        let large = String(repeating: "x", count: 100_000)
        let zstd = try Compression.compress(ByteSlice(utf8: "zstd"), .zstd)
        client.post(try Self.compressed(large))
        #expect(!client.isReading)
        client.post(try Self.compressed("small"))
        client.post(.send(bytes: zstd) { $0.systemFlags.rawValue = 0x201 })
        client.post(try Self.batch([(large, ""), ("second", "")]))
        let last = try client.call(try Self.batch([("a", "KEYS\u{1}k"), ("b", "")]))
        #expect(try cluster.bodies() == [large, "small", "zstd", large, "second", "a", "b"])
        let ids = try SendResponse(last.fields).messageIDs.ids
        #expect(ids.map { Locator(rawValue: $0.locator)?.offset(near: 0) } == [5, 6])
        let topic = try RocketMQTopic("t")
        #expect(try cluster.records().suffix(2).map { MessageEnvelope(of: $0, in: topic).flag } == [0, 1])
    }

    @Test func aBadSendGetsItsCodeAndHarmsNoOther() throws {
        let cluster = try RocketMQCluster()
        try cluster.createTopic("compacted", ["cleanup.policy": "compact"])
        let client = try cluster.connect()
        let tooLarge = ByteSlice([UInt8](repeating: 0, count: SendDecoder.maximumBodyBytes + 1))
        let cases: [(RemotingCommand, ResponseCode)] = [
            (.send("first"), .success), (.send(bytes: tooLarge), .messageIllegal),
            (.send(bytes: try Zlib.compress(tooLarge)) { $0.systemFlags.rawValue = 1 }, .messageIllegal),
            (.send("not zlib") { $0.systemFlags.rawValue = 1 }, .messageIllegal),
            (.send("m") { $0.systemFlags.rawValue = 0x701 }, .messageIllegal),
            (.send("m") { $0.isBatch = true }, .messageIllegal),
            (try Self.batch([("a", ""), ("b", "DELAY\u{1}1")]), .messageIllegal),
            (.send("m", ["hf.rocketmq": "forged"]), .messageIllegal), (.send("m", ["DELAY": "x"]), .messageIllegal),
            (.send("no key", to: "compacted"), .messageIllegal), (.send("m") { $0.partition = 2 }, .systemError),
            (.send("m", to: "a|b"), .systemError), (.send("m", to: ".RETRY.g"), .systemError),
            (.send("m", to: "%DLQ%"), .systemError), (.send("m", to: "TBW102"), .noPermission),
            (.send("m", to: "__consumer_offsets"), .noPermission),
            (.send("m", to: "new") { $0.defaultTopic = .empty }, .topicNotExist),
            (RemotingCommand(.sendMessage), .systemError),
            (RemotingCommand(.checkTransactionState), .requestCodeNotSupported), (.send("last"), .success),
        ]
        for (opaque, (_, code)) in zip(cases.map { client.post($0.0) }, cases) {
            #expect(try client.response(to: opaque).responseCode == code, "request \(opaque)")
        }
        #expect(try cluster.bodies() == ["first", "last"])
        #expect(client.gateway.heldBytes == 0 && client.closeReason == nil)
        client.deliver(ByteSlice([0, 0, 0, 9]))
        #expect(client.closeReason != nil)
    }

    @Test(arguments: [true, false]) func aSendCreatesItsTopicIfTheSettingAllows(isAllowed: Bool) throws {
        let cluster = try RocketMQCluster(rocketMQ: { $0.autoCreateTopics = isAllowed })
        let client = try cluster.connect()
        client.post(.send("a", to: "ns%new") { $0.partition = 3 })
        let code = try client.code(.send("b", to: "ns%new") { $0.partition = 3 })
        guard isAllowed else { return #expect(code == .topicNotExist) }
        #expect(try cluster.bodies("ns.new", 3) == ["a", "b"])
        let topic = try #require(try cluster.hub.broker.topic(named: "ns.new"))
        #expect(topic.partitions.count == 4 && topic.settings.usesLogAppendTime)
    }

    @Test func aNodeThatIsBehindFindsANewTopic() throws {
        let cluster = try RocketMQCluster(rocketMQ: { $0.autoCreateTopics = false })
        let (producer, consumer) = (try cluster.connect(), try cluster.connect())
        cluster.isolate(cluster.followers[0])
        try cluster.createTopic("new")
        let (send, route) = (producer.post(.send("m", to: "new")), consumer.post(.route("new")))
        cluster.isolate(cluster.followers[0], false)
        #expect(try producer.response(to: send).responseCode == .success)
        #expect(try consumer.response(to: route).responseCode == .success)
    }

    @Test func aFailoverOnlyDelaysSends() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        try client.call(.send("a"))
        let opaque = client.post(.send("b"))
        cluster.followers[0].endTurn()
        cluster.nodes.crash(cluster.leader, losesPower: true)
        #expect(try client.response(to: opaque).responseCode == .success)
        #expect(try cluster.bodies() == ["a", "b"])
    }

    @Test func withoutAMajorityTheNodeStopsReadingAndFailsSendsAfterTwoSeconds() throws {
        let cluster = try RocketMQCluster(node: { $0.limits[.proxyMemory] = 4000 })
        let (client, other) = (try cluster.connect(), try cluster.connect())
        cluster.isolate(cluster.followers[0])
        for _ in 0..<3 { other.post(.send("m", to: "new")) }
        client.post(.send(String(repeating: "x", count: 2000)))
        cluster.run(milliseconds: 1950)
        #expect(try !client.isReading && client.take().isEmpty)
        cluster.run(milliseconds: 100)
        #expect(try (client.take() + other.take()).map(\.code) == [14, 14, 14, 14])
        #expect(client.isReading)
        cluster.isolate(cluster.followers[0], false)
        try client.call(.send("later"))
        #expect(try cluster.bodies() == ["later"])
    }

    @Test func aStoppingNodeEndsItsSendsAndRefusesNewOnes() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        let early = client.post(.send("early"))
        client.gateway.onStopping()
        client.post(.send("oneway", isOneway: true))
        #expect(try client.code(.send("late")) == .serviceNotAvailable)
        #expect(try client.response(to: early).responseCode == .success)
        #expect(try cluster.bodies() == ["early", "oneway"])
    }
}
