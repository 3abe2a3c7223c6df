import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLogStore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

/// The requests of `mqadmin`. A client is connected to a follower unless the test names another node.
struct AdminTests {
    private func text(_ client: RocketMQClient, _ code: RequestCode, _ fields: HeaderFields = [:]) throws -> String {
        let response = try client.call(RemotingCommand(code, fields: fields))
        return response.responseCode == .success ? response.body.text : "error \(response.code)"
    }

    private func update(_ topic: ByteString, _ count: Int, _ more: HeaderFields = [:]) -> HeaderFields {
        more.appending(["topic": topic, "readQueueNums": count, "writeQueueNums": count, "perm": 6])
    }

    private func reset(to time: Int64, isForce: Bool = true) -> HeaderFields {
        ["topic": "t", "group": "g", "timestamp": time, "isForce": isForce]
    }

    private func search(
        _ client: RocketMQClient, _ key: String, _ more: HeaderFields = [:]
    ) throws -> [StoredMessage] {
        let fields = more.appending(["topic": "t", "key": key, "maxNum": 9, "beginTimestamp": 0])
        let request = RemotingCommand(.queryMessage, fields: fields.appending(["endTimestamp": Int64.max]))
        return try StoredMessage.list(from: client.call(request).body)
    }

    /// Joins group "g", and pulls once if `pulls` is true.
    private func join(
        _ client: RocketMQClient, as id: String, _ language: Language, kind: Heartbeat.Consumer.Kind = .push,
        pulls: Bool = true
    ) throws {
        let consumer = Heartbeat.Consumer(group: "g", kind: kind, subscriptions: [.init(topic: "t", expression: "a")])
        let heartbeat = Heartbeat(clientID: ByteString(id), producerGroups: ["p"], consumers: [consumer])
        var beat = RemotingCommand(.heartbeat, body: heartbeat.body)
        beat.language = language
        try client.call(beat)
        let pull = PullRequest.with { ($0.group, $0.topic) = ("g", "t") }
        if pulls { try client.call(RemotingCommand(.pullMessage, fields: pull.fields)) }
    }

    @Test(.slow) func topicsAreCreatedGrownAndDeletedWithANodeDown() throws {
        let cluster = try RocketMQCluster(clients: { $0.outageTimeout = .hours(1) })
        cluster.nodes.crash(cluster.followers[1], losesPower: false)
        let client = try cluster.connect()
        for count in [2, 2, 3] {
            let fields = update("n", count, ["attributes": count == 2 ? "+message.type=FIFO" : "+message.type=NORMAL"])
            #expect(try text(client, .updateAndCreateTopic, fields) == "")
            #expect(try text(client, .getTopicConfig, ["topic": "n"]).contains("\"writeQueueNums\":\(count)"))
        }
        let refused: [HeaderFields] = [
            ["readQueueNums": 1], ["perm": 4], ["order": true], ["topicSysFlag": 1], ["attributes": "+x=y"],
            ["topic": "%DLQ%g"], ["topic": "TBW102"], update("n", 1), update("m", 0),
        ]
        for fields in refused { #expect(try text(client, .updateAndCreateTopic, update("n", 4, fields)) == "error 1") }
        #expect(try text(client, .getAllTopicList) == #"{"topicList":["n","t"]}"#)
        #expect(try text(client, .deleteTopicInNameServer, ["topic": "n"]) == "error 1")
        for code in [RequestCode.deleteTopicInBroker, .deleteTopicInBroker, .deleteTopicInNameServer] {
            #expect(try text(client, code, ["topic": "n"]) == "")
        }
        #expect(try text(client, .getTopicStatsInfo, ["topic": "n"]) == "error 17")
        #expect(try text(client, .deleteKeyValueConfig) == "" && client.code(.route("DefaultCluster")) == .success)
        #expect(try client.code(.route("holdfast-0")) == .success && client.code(.route("holdfast-1")) != .success)
        let addresses = try JSONValue(parsing: text(client, .getBrokerClusterInfo))["brokerAddrTable"]?["holdfast-0"]
        #expect(addresses?["brokerAddrs"]?["0"]?.text?.hasPrefix("node\(cluster.leader.id):") == true)
        #expect(cluster.followers.map { addresses?["brokerAddrs"]?["\($0.id)"] != nil } == [true, false])
        cluster.isolate(cluster.followers[0])
        #expect(try text(client, .getAllTopicList) == "error 14")
        #expect(try text(client, .getBrokerRuntimeInfo).contains(#""brokerActive":"false""#))
    }

    @Test func everyNodeNamesAPartitionAlikeAndOffsetsAreReset() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        for number in 0..<3 { try client.call(.send("a") { $0.bornTimestamp += Int64(number) }) }
        let times = try cluster.records().map(\.timestamp)
        let offsets = { try cluster.hub.broker.offsets(ofGroup: "g").map(\.offset) }
        let steps: [(HeaderFields, [Int64])] = [
            (reset(to: -1), [3, 0]), (reset(to: times[1], isForce: false), [1, 0]),
            (reset(to: times[2], isForce: false), [1, 0]), (reset(to: .max), [3, 0]),
            (reset(to: 0).appending(["queueId": 0, "offset": 2]), [2, 0]),
            (reset(to: 0).appending(["queueId": 0, "offset": 4]), [2, 0]),
        ]
        for (fields, expected) in steps {
            _ = try text(client, .invokeBrokerToResetOffset, fields)
            #expect(try offsets() == expected)
        }
        let key = #"{"offsetTable":{{"brokerName":"holdfast-0","queueId":0,"topic":"t"}:"#
        for each in [client, try cluster.connect(to: cluster.leader)] {
            let progress = key + #"{"brokerOffset":3,"consumerOffset":2,"lastTimestamp":"#
            #expect(try text(each, .getConsumeStats, ["consumerGroup": "g"]).hasPrefix(progress))
            let status = key + #"{"lastUpdateTimestamp":\#(times[2]),"maxOffset":3,"minOffset":0},"#
            #expect(try text(each, .getTopicStatsInfo, ["topic": "t"]).hasPrefix(status))
        }
        #expect(try text(client, .queryTopicConsumeByWho, ["topic": "t"]) == #"{"groupList":["g"]}"#)
        #expect(try text(client, .deleteSubscriptionGroup, ["groupName": "g"]) == "" && offsets() == [2, 0])
        #expect(try text(client, .deleteSubscriptionGroup, ["groupName": "g", "removeOffset": true]) == "")
        #expect(try offsets() == [])
    }

    @Test func runningConsumersAreListedAndToldOfAResetOnce() throws {
        let cluster = try RocketMQCluster()
        let (tool, java) = (try cluster.connect(), try cluster.connect(to: cluster.followers[1]))
        let (cpp, second) = (try cluster.connect(), try cluster.connect(to: cluster.leader))
        #expect(try text(tool, .getConsumerConnectionList, ["consumerGroup": "g"]) == "error 206")
        try join(java, as: "j", .java)
        try join(second, as: "j", .java, pulls: false)
        try join(cpp, as: "c", .cpp)
        cluster.settle()
        let consumers = try JSONValue(parsing: text(tool, .getConsumerConnectionList, ["consumerGroup": "g"]))
        #expect(consumers["connectionSet"]?.elements.map { $0["language"]?.text } == ["CPP", "JAVA"])
        #expect(consumers["subscriptionTable"]?["t"]?["tagsSet"] == .array([.string("a")]))
        let producers = try JSONValue(parsing: text(tool, .getProducerConnectionList, ["producerGroup": "p"]))
        #expect(producers["connectionSet"]?.elements.count == 2)
        #expect(try text(tool, .deleteSubscriptionGroup, ["groupName": "g"]) == "error 1")

        let table = try text(tool, .invokeBrokerToResetOffset, reset(to: 0))
        #expect(try text(cluster.connect(to: cluster.leader), .invokeBrokerToResetOffset, reset(to: 0)) == table)
        cluster.settle()
        let told = try [java, second, cpp].map { try $0.take { $0.requestCode == .resetConsumerClientOffset } }
        #expect(told.map(\.count) == [1, 0, 1] && told[0].first?.body.text == table)
        #expect(told[2].first?.body.text.hasPrefix(#"{"offsetTable":[{"brokerName":"holdfast-0","offset":0,"#) == true)
        try join(java, as: "j", .java, kind: .pull)
        cluster.settle()
        #expect(try text(tool, .invokeBrokerToResetOffset, reset(to: 1)) == "error 1")
    }

    @Test func aGroupTakesOnlyTheSettingsThatHold() throws {
        let client = try RocketMQCluster(count: 1).connect()
        let codes = try [#""retryMaxTimes":3"#, #""consumeEnable":false"#, #""retryMaxTimes":16"#].map {
            let body = ByteSlice(utf8: #"{"groupName":"g",\#($0)}"#)
            return try client.code(RemotingCommand(.updateAndCreateSubscriptionGroup, body: body))
        }
        #expect(codes == [.systemError, .systemError, .success])
        #expect(try text(client, .getAllSubscriptionGroupConfig).contains(#"{"g":{"groupName":"g","#))
    }

    @Test func messagesAreFoundByKeyAndID() throws {
        let cluster = try RocketMQCluster()
        let follower = try cluster.connect()
        for (number, keys) in ["x k", "kk", "k", "k y"].enumerated() {
            let properties: KeyValuePairs = ["KEYS": keys, "UNIQ_KEY": "U\(number)"]
            let (partition, time) = (Int32(number == 2 ? 1 : 0), Int64(100 + number))
            try follower.call(.send("\(number)", properties) { ($0.partition, $0.bornTimestamp) = (partition, time) })
        }
        let found = try search(follower, "k")
        #expect(found.map(\.body.text) == ["3", "2", "0"])
        try cluster.createTopicWithSecondName()
        try follower.call(.send("m", to: "two", ["KEYS": "k"]))
        #expect(try search(follower, "k", ["topic": "two"]).count == 1)
        for other in try [cluster.leader, cluster.followers[1]].map({ try cluster.connect(to: $0) }) {
            #expect(try search(other, "k").count == 3 && search(other, "k", ["topic": "two"]).isEmpty)
        }
        #expect(try search(follower, "U1", ["_UNIQUE_KEY_QUERY": true]).map(\.body.text) == ["1"])
        #expect(try search(follower, "k", ["maxNum": 1]).map(\.body.text) == ["3"])
        let time = try #require(found.dropFirst().first).storeTimestamp
        #expect(try search(follower, "k", ["beginTimestamp": time, "endTimestamp": time]).map(\.body.text) == ["2"])
        for message in found {
            let response = try follower.call(RemotingCommand(.viewMessageByID, fields: ["offset": message.locator]))
            #expect(try StoredMessage.list(from: response.body).map(\.body) == [message.body])
        }
        for locator in [-1, Int64.max, Locator(try cluster.key(), offset: 3).rawValue] {
            #expect(try text(follower, .viewMessageByID, ["offset": locator]) == "error 1")
        }
    }

    @Test func aSearchEndsAtItsBudgetAndATimeLeadsItFurtherBack() throws {
        let cluster = try RocketMQCluster(count: 1, rocketMQ: { $0.maximumSearchBytes = 100_000 })
        try cluster.createTopic("u", ["message.timestamp.type": "LogAppendTime"])
        let client = try cluster.connect()
        for number in 0..<8 {
            try client.call(.send(String(repeating: "x", count: 40_000), to: "u", ["KEYS": "k\(number)"]))
            cluster.run(milliseconds: 20)
        }
        #expect(try ["k7", "k6", "k0"].map { try search(client, $0, ["topic": "u"]).count } == [1, 1, 0])
        let time = try cluster.records("u")[0].timestamp
        #expect(try search(client, "k0", ["topic": "u", "endTimestamp": time]).count == 1)
    }

    @Test func eachRequestNeedsItsPermission() throws {
        let cluster = try RocketMQCluster(count: 1, clients: { $0.access.isEnforced = true })
        let client = try cluster.connect(user: "u")
        let locator = Locator(try cluster.key(), offset: 0).rawValue
        let fields = update("t", 3, reset(to: 0)).appending([
            "groupName": "g", "consumerGroup": "g", "producerGroup": "p", "offset": locator,
        ])
        let changes: [RequestCode] = [
            .updateAndCreateTopic, .deleteTopicInBroker, .deleteTopicInNameServer, .deleteSubscriptionGroup,
            .updateAndCreateSubscriptionGroup, .invokeBrokerToResetOffset, .viewMessageByID, .queryMessage,
            .getBrokerRuntimeInfo, .getProducerConnectionList,
        ]
        let descriptions: [RequestCode] = [
            .getTopicConfig, .getTopicStatsInfo, .queryTopicConsumeByWho, .getConsumeStats, .getConsumerConnectionList,
        ]
        let refused = {
            try (changes + descriptions).filter {
                let request = RemotingCommand($0, fields: fields, body: ByteSlice(utf8: #"{"groupName":"g"}"#))
                return try client.code(request) == .noPermission
            }
        }
        #expect(try refused() == changes + descriptions && text(client, .getAllTopicList) == #"{"topicList":[]}"#)
        try cluster.allow("u", .describe, .topic, "t")
        try cluster.allow("u", .create, .topic, "t")
        try cluster.allow("u", .describe, .group, "g")
        #expect(try refused() == changes && text(client, .getAllTopicList) == #"{"topicList":["t"]}"#)
    }

    /// The loop is that of Java's client, which stops one row before the total.
    @Test(arguments: [false, true]) func pagesListEachNameOnceWhileTopicsAreCreated(ofGroups: Bool) throws {
        let cluster = try RocketMQCluster(count: 1)
        let prefix = ofGroups ? ".RETRY." : ""
        let wanted = (0..<5).map { "n\($0)" }
        for name in wanted { try cluster.createTopic(ByteString(prefix + name)) }
        func page(_ client: RocketMQClient, _ position: Int, _ version: String) throws -> ([String], String, Int) {
            let fields: HeaderFields =
                ofGroups ? ["groupSeq": position, "maxGroupNum": 2] : ["topicSeq": position, "maxTopicNum": 2]
            let code: RequestCode = ofGroups ? .getAllSubscriptionGroupConfig : .getAllTopicConfig
            let response = try client.call(RemotingCommand(code, fields: fields.appending(["dataVersion": version])))
            let json = try JSONValue(body: response.body)
            var names: [String] = []
            if case .object(let rows)? = json[ofGroups ? "subscriptionGroupTable" : "topicConfigTable"] {
                names = rows.map(\.0.description)
            }
            let total: Int = try response.fields.required(ofGroups ? "totalGroupNum" : "totalTopicNum")
            return (names, try #require(json["dataVersion"]).encoded, total)
        }
        let client = try cluster.connect()
        var (names, version, total) = try page(client, 0, "")
        #expect(names.count == 2)
        // Another connection does not know the listing, so it tells the client to start again.
        let other = try cluster.connect()
        let restart = try page(other, 2, version)
        let again = try page(other, 0, restart.1)
        #expect(restart.0.isEmpty && restart.1 != version && again.0 == names && again.1 == restart.1)
        while names.count < total - 1 {
            try cluster.createTopic(ByteString("\(prefix)-\(names.count)"))
            let next = try page(client, names.count, version)
            try #require(next.1 == version && (1...2).contains(next.0.count))
            (names, version, total) = (names + next.0, next.1, next.2)
        }
        #expect(names.filter { $0.hasPrefix("n") } == wanted && names.count == total)
        #expect(try text(client, .getAllTopicConfig, ["topicSeq": -1, "maxTopicNum": 2]) == "error 1")
    }

    @Test(.slow) func theSettingsOfManyTopicsAreListed() throws {
        let cluster = try RocketMQCluster(count: 1, node: { $0.log.segmentBytes = 8 << 20 })
        let hub = try cluster.hub
        let commands = try (0..<20_000).map {
            try hub.topics.planCreation("n\($0)", partitions: 1, configs: []).command
        }
        hub.submit(commands, for: hub.authorizer.nodePermissions) { _ in }
        #expect(cluster.nodes.run(until: { hub.broker.topicCount > 20_000 }))
        let table = try text(cluster.connect(), .getAllTopicConfig)
        #expect(table.utf8.count { $0 == UInt8(ascii: "{") } == 2 + hub.broker.topicCount)
    }
}
