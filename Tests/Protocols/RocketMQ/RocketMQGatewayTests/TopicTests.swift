import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

struct TopicTests {
    private func route(_ client: RocketMQClient, _ topic: ByteString = "two") throws -> [String] {
        try TopicRoute(body: try client.call(.route(topic)).body).brokers.map {
            "\($0.name) \($0.address) \($0.partitionCount) \($0.permission.rawValue)"
        }
    }

    private func names(_ first: Machine, _ second: Machine? = nil, partitions: Int = 2) -> [String] {
        ["holdfast-0 node\(first.id):980\(first.id) \(partitions) 6"]
            + (second.map { ["holdfast-0-w node\($0.id):980\($0.id) \(partitions) 2"] } ?? [])
    }

    @Test(.slow) func aRouteHasOneBrokerNameWhateverFails() throws {
        let cluster = try RocketMQCluster()
        let (first, client) = (cluster.followers[0], try cluster.connect())
        let fifo = SubscriptionSettings.messageTypeName
        try cluster.createTopic("fifo", partitions: 2, [ConfigCatalog.secondBrokerName: "true", fifo: "fifo"])
        #expect(try route(client, "t") == names(first) && route(client, "fifo") == names(first))
        cluster.isolate(first)
        cluster.run(milliseconds: 2500)
        #expect(try [names(cluster.leader), names(cluster.followers[1])].contains(route(client, "t")))
    }

    @Test(.slow) func theSecondNameIsAnotherNodeThatWorks() throws {
        let cluster = try RocketMQCluster()
        try cluster.createTopicWithSecondName()
        let (leader, first, second) = (cluster.leader, cluster.followers[0], cluster.followers[1])
        let (client, atLeader) = (try cluster.connect(), try cluster.connect(to: leader))
        #expect(try route(client) == names(first, second))
        #expect(try route(atLeader) == names(leader, first))
        #expect(try route(client, "TBW102") == names(first, partitions: 8))
        #expect(try route(client, "%RETRY%g") == names(first, partitions: 1))
        for topic in ["new", "%DLQ%g"] { #expect(try client.code(.route(ByteString(topic))) == .topicNotExist) }
        cluster.isolate(first)
        cluster.run(milliseconds: 2500)
        #expect(try route(atLeader) == names(leader, second))
        #expect(try route(try cluster.connect(to: second)) == names(second, leader))
        #expect(try [names(leader, second), names(second, leader)].contains(route(client)))
    }

    @Test(arguments: [false, true]) func aNodeThatIsBehindDoesNotCallANewTopicUnknown(isHealed: Bool) throws {
        let cluster = try RocketMQCluster()
        let follower = cluster.followers[0]
        let client = try cluster.connect(to: follower)
        let header = PullRequest.with {
            $0.group = "g"
            $0.topic = "new"
        }
        let pull = RemotingCommand(.pullMessage, fields: header.fields)
        #expect(try client.code(pull) == .topicNotExist)
        cluster.isolate(follower)
        try cluster.createTopic("new", partitions: 1)
        let request = client.post(pull)
        if isHealed { cluster.isolate(follower, false) }
        #expect(try client.response(to: request).responseCode == .serviceNotAvailable)
    }

    @Test func theListOfQueuesKeepsItsLengthWhenNodesFail() throws {
        let cluster = try RocketMQCluster()
        try cluster.createTopicWithSecondName()
        let (leader, client) = (cluster.leader, try cluster.connect(to: cluster.leader))
        for follower in cluster.followers { cluster.nodes.crash(follower, losesPower: false) }
        cluster.run(milliseconds: 200)
        #expect(try route(client) == names(leader, leader))
        let single = try RocketMQCluster(count: 1)
        try single.createTopicWithSecondName()
        #expect(try route(try single.connect()).count == 1)
    }

    @Test func theTopicsOfAGroupFollowItsRulesInAllProtocols() throws {
        let cluster = try RocketMQCluster(count: 1, clients: { $0.access.isEnforced = true })
        try cluster.allow("member", .read, .group, "ns%g")
        try cluster.allow("other", .all, .topic, "*")
        try cluster.allow("other", .all, .cluster, AclResource.clusterName)
        let (member, other) = (try cluster.connect(user: "member"), try cluster.connect(user: "other"))
        for request in [RemotingCommand.route("%RETRY%ns%g"), .send("m", to: "%DLQ%ns%g")] {
            #expect(try other.code(request) == .noPermission && member.code(request) == .success)
        }
        for request in [RemotingCommand.route("t"), .send("m"), .send("m", to: "new")] {
            #expect(try member.code(request) == .noPermission && other.code(request) == .success)
        }
        #expect(try cluster.hub.broker.topic(named: ".DLQ.ns.g")?.settings.retentionMilliseconds == -1)
        // Kafka and AMQP sessions use the same `Permissions`.
        let (own, foreign) = (try #require(member.link?.permissions), try #require(other.link?.permissions))
        #expect(!AclOperation.allCases.contains { foreign.allow($0, .topic, ".DLQ.ns.g") })
        #expect(!foreign.allowCreating(topic: ".RETRY.h") && !own.allow(.alterConfigs, .topic, ".DLQ.ns.g"))
        try cluster.allow("member", .write, .topic, "newer")
        #expect(try member.code(.send("m", to: "newer")) == .topicNotExist)
    }

    @Test func kafkaClientsDoNotAutoCreateTheTopicsThatNeedTheirOwnSettings() throws {
        let cluster = try RocketMQCluster(count: 1)
        let (hub, names) = (try cluster.hub, [".DLQ.g", ".RETRY.g", "TRANS_CHECK_MAX_TIME_TOPIC", "plain"])
        let kafka = try #require(hub.gateways.first { $0.protocolID != .rocketMQ })
        let client = RocketMQClient(cluster, try #require(cluster.leader.rocketMQ), host: "127.0.0.1")
        client.link = hub.open(
            client, by: ClientListener(name: "", usesTLS: false, needsAuthentication: false), of: kafka)
        // A Metadata request of version 1, without a client id.
        var request = ByteWriter()
        for value: Int16 in [3, 1, 0, 0, -1, 0, Int16(names.count)] { request.int16(value) }
        for name in names {
            request.int16(Int16(name.utf8.count))
            request.text(name)
        }
        client.deliver(request.finish())
        cluster.settle()
        #expect(names.filter { hub.broker.topicNumber(named: ByteString($0)) != nil } == ["plain"])
    }

    @Test func withoutAutoCreationOnlyAMessageCreatesARetryTopicAndNoSimilarNameBlocksIt() throws {
        let cluster = try RocketMQCluster(count: 1, rocketMQ: { $0.autoCreateTopics = false })
        let client = try cluster.connect()
        try cluster.createTopic("_RETRY_g")
        #expect(try client.code(.route("%RETRY%g")) == .topicNotExist)
        #expect(try client.code(.send("m", to: "%RETRY%g")) == .success)
        #expect(try client.code(.route("%RETRY%g")) == .success)
    }

    @Test(arguments: [true, false]) func guestsOfOtherHostsNeedASetting(isAllowed: Bool) throws {
        let cluster = try RocketMQCluster(count: 1, rocketMQ: { $0.allowsRemoteGuests = isAllowed })
        let guest = try cluster.connect(from: "10.0.0.1")
        #expect(try guest.code(.route("t")) == (isAllowed ? .success : .noPermission))
        #expect((guest.closeReason == nil) == isAllowed)
        #expect(try cluster.connect(from: "10.0.0.1", user: "certified").code(.route("t")) == .success)
        #expect(try cluster.connect(needsAuthentication: true).code(.route("t")) == .noPermission)
    }

    @Test func aLocatorAlwaysMeansItsOwnPartition() throws {
        for topic: UInt32 in [0, 5, 1 << 14, 5 + 1 << 20, 1 << 25, 1 << 31 - 1] {
            for partition: UInt32 in [0, 3, 4, 32, 9999] {
                for offset: Int64 in [0, 8191, 1 << 33 + 1, 1 << 50] {
                    let key = PartitionKey(topic: topic, partition: partition)
                    let locator = try #require(Locator(rawValue: Locator(key, offset: offset).rawValue))
                    #expect(locator.key == key)
                    #expect([-8000, 0, 8000].allSatisfy { locator.offset(near: offset + $0) == offset })
                }
            }
        }
        #expect(Locator(PartitionKey(topic: 9, partition: 3), offset: 1).offset(near: 1 << 41) == 1)
        #expect(Locator(rawValue: -1) == nil && Locator(rawValue: .max)?.offset(near: .max) ?? -1 >= 0)
    }

    @Test func anyRecordBecomesAMessage() throws {
        let encoder = MessageEncoder(try RocketMQTopic("t"), PartitionKey(topic: 0, partition: 0), MessageHost())
        let header = { (name: ByteString, value: ByteString?) in
            RecordHeader(name: name, value: value.map { ByteSlice($0) })
        }
        let forged = MessageEnvelope(flag: 1, bornTimestamp: 2, bornAddress: 0, retryCount: 16).header
        var record = Record(
            offset: 3, timestamp: 4, key: ByteSlice([0xff]), value: nil,
            headers: [header("null", nil), header("a", "\u{2}TAGS\u{1}x"), header("hf.rocketmq", "short")])
        var message = encoder.message(record)
        #expect(
            message.properties.map { "\($0.name.text)=\($0.value.text)" } == [
                "KEYS.base64=/w==", "null=", "a.base64=AlRBR1MBeA==", "MSG_REGION=DefaultRegion",
                "CLUSTER=DefaultCluster",
            ])
        #expect(message.body.isEmpty && message.bornTimestamp == 4 && message.storeTimestamp == 4)
        let long = String(repeating: "x", count: 32_750)
        record.headers = [
            header("long", ByteString(long)), header("b\u{1}", ""), header("", ""), header("TAGS", "t"), forged,
        ]
        record.value = ByteSlice([UInt8](repeating: 0, count: MessageEncoder.maximumBodyBytes + 1))
        message = encoder.message(record)
        #expect(
            message.properties.map(\.value.text) == ["body,properties", "t", "/w==", "DefaultRegion", "DefaultCluster"])
        #expect(message.body.isEmpty && message.flag == 1 && message.reconsumeTimes == 0)
    }
}
