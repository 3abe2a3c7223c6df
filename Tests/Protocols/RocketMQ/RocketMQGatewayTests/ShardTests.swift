import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

/// Routes and topics of a cluster with two shards. `ShardWatchTests` has the statuses themselves.
struct ShardTests {
    private static let both: [ByteString] = ["holdfast-0", "holdfast-1"]
    private static let fifo = ConfigChange(name: SubscriptionSettings.messageTypeName, value: "fifo")
    private static let window = ConfigChange(name: DedupSettings.windowName, value: "60000")

    private func route(_ topic: ByteString, at cluster: RocketMQCluster, _ node: Machine? = nil) throws -> TopicRoute {
        try TopicRoute(body: try cluster.connect(to: node).call(.route(topic)).body)
    }

    private func names(_ topic: ByteString, at cluster: RocketMQCluster, _ node: Machine? = nil) throws -> [ByteString]
    {
        try route(topic, at: cluster, node).brokers.map(\.name)
    }

    private func update(_ topic: ByteString, isFIFO: Bool = false) -> RemotingCommand {
        let type: ByteString = isFIFO ? "+message.type=FIFO" : ""
        let fields: HeaderFields = ["topic": topic, "readQueueNums": 2, "writeQueueNums": 2, "attributes": type]
        return RemotingCommand(.updateAndCreateTopic, fields: fields)
    }

    private func pop(_ client: RocketMQClient, _ topic: ByteString = "t") throws -> [StoredMessage] {
        var header = PopRequest()
        (header.group, header.topic, header.invisibleMilliseconds) = ("p", topic, 60_000)
        return try client.call(RemotingCommand(.popMessage, fields: header.fields)).pulled
    }

    /// Submits a command as Kafka's requests and the admin API do. Returns the reason of its refusal.
    private func refusal(of command: Command, at cluster: RocketMQCluster) throws -> String? {
        var reason: String? = "no outcome"
        try cluster.hub.proposer.submitInParts([command], for: try cluster.permissions(of: "u"), deadline: nil) {
            reason = OperationError($0[0]).map { RocketMQError($0).remark.description }
        }
        cluster.settle()
        return reason
    }

    private func hasMark(_ topic: ByteString, _ cluster: RocketMQCluster) throws -> Bool {
        try cluster.hub.broker.topic(named: topic)?.hasSpreadMark == true
    }

    // MARK: Routes

    @Test(.slow) func everyNameServerKnowsAllShards() throws {
        let shards = try ShardRig()
        try shards[1].createTopic("one", partitions: 3)
        shards.run()
        for shard in 0...1 {
            let (cluster, client) = (shards[shard], try shards[shard].connect())
            #expect(try names("t", at: cluster) == Self.both && names("DefaultCluster", at: cluster) == Self.both)
            #expect(
                try names("one", at: cluster) == ["holdfast-1"] && names("holdfast-1", at: cluster) == ["holdfast-1"])
            #expect(try route("one", at: cluster).brokers.map(\.partitionCount) == [3])
            #expect(try route("TBW102", at: cluster).brokers.map(\.permission) == [[.read, .write], .read])
            let info = try JSONValue(body: try client.call(RemotingCommand(.getBrokerClusterInfo)).body)
            #expect(info["clusterAddrTable"]?["DefaultCluster"]?.elements.compactMap(\.name) == Self.both)
            let master = info["brokerAddrTable"]?["holdfast-1"]?["brokerAddrs"]?["0"]?.text
            #expect(master == "node\(shards[1].leader.id):980\(shards[1].leader.id)")
            #expect(try client.call(RemotingCommand(.getAllTopicList)).body.text == #"{"topicList":["one","t"]}"#)
        }
        #expect(try !hasMark("one", shards[1]))
    }

    @Test(.slow, arguments: ["DefaultCluster", "holdfast-0"] as [ByteString])
    func aTopicWithTheNameOfABrokerHasOneRoute(name: ByteString) throws {
        let shards = try ShardRig()
        try shards[1].createTopic(name)
        shards.run()
        for shard in 0...1 { #expect(try names(name, at: shards[shard]) == ["holdfast-1"]) }
    }

    /// Schedule 1: a producer must not retry at a second name of a shard that hangs.
    @Test(.slow) func onlyATopicInOneShardHasASecondName() throws {
        let shards = try ShardRig()
        try shards[1].createTopicWithSecondName()
        shards.run()
        for shard in 0...1 { #expect(try names("two", at: shards[shard]) == ["holdfast-1", "holdfast-1-w"]) }
        try shards[0].createTopicWithSecondName()
        shards.run()
        for shard in 0...1 { #expect(try names("two", at: shards[shard]) == Self.both) }
    }

    @Test(.slow) func aShardWithoutAMajorityRefusesAtOnceAndLeavesTheRoutes() throws {
        let shards = try ShardRig()
        try shards[1].createTopic("one")
        shards.run()
        for follower in shards[1].followers { shards[1].nodes.crash(follower, losesPower: false) }
        shards.run(milliseconds: 4000)
        #expect(shards[1].leader.gateways?.outage == .noLeader)
        shards.run(milliseconds: 5000)
        #expect(try names("t", at: shards[0], shards[0].leader) == ["holdfast-0"])
        #expect(try names("one", at: shards[0], shards[0].leader) == ["holdfast-1"])
        #expect(try shards[0].connect().code(.send("m")) == .success)
    }

    /// Schedule 6: the cut-off node is the old leader.
    @Test(.slow) func aCutOffNodeNeitherMakesItsShardUnreachableNorStaysInRoutes() throws {
        let shards = try ShardRig()
        let old = shards[1].leader
        shards[1].isolate(old)
        shards.run(milliseconds: 9000)
        for node in shards[0].nodes.members {
            let brokers = try route("t", at: shards[0], node).brokers
            #expect(brokers.map(\.name) == Self.both && brokers.last?.address != "node\(old.id):980\(old.id)")
        }
        #expect(old.gateways?.shards?.isOwnUnreachable == false)
    }

    /// Schedule 4.
    @Test(.slow, arguments: [0, 1]) func popAndGRPCConsumersGetAQueueOfEachShard(asked: Int) throws {
        let shards = try ShardRig()
        let body = ByteSlice(utf8: #"{"topic":"t","consumerGroup":"g","clientId":"c"}"#)
        let json = try JSONValue(body: try shards[asked].connect().call(.init(.queryAssignment, body: body)).body)
        let assigned = json["messageQueueAssignments"]?.elements.compactMap { $0["messageQueue"]?["brokerName"]?.name }
        #expect(assigned == Self.both)
        let client = try shards[asked].connectGRPC()
        for method in [GRPCMethod.queryRoute, .queryAssignment] {
            var headers = CallHeaders()
            (headers[.path], headers[.clientID]) = (method.path, "c")
            client.deliver(CallInput(.begin, stream: 1, headers: headers, message: method.sample).frame)
            shards.run()
            let entries = try #require(try client.takeMessages().first).messages(2)
            let brokers = try entries.map { try (method == .queryRoute ? $0 : $0.message(1)).message(4) }
            #expect(try brokers.map { try $0.text(1) } == Self.both)
            // The client's own endpoints could lead to the wrong shard.
            #expect(try brokers.allSatisfy { try $0.message(3).message(2).text(1).hasPrefix("node") })
        }
    }

    @Test(.slow) func receiptsAndTablesNameTheirOwnShard() throws {
        let shards = try ShardRig()
        let client = try shards[1].connect()
        try client.call(.send("m"))
        let receipt = try #require(try pop(client).first?.properties["POP_CK"])
        #expect(ByteString(receipt).split(separator: " ").contains("holdfast-1"))
        let table = try client.call(RemotingCommand(.getTopicStatsInfo, fields: ["topic": "t"])).body.text
        #expect(table.contains("holdfast-1") && !table.contains("holdfast-0"))
    }

    /// `mqadmin consumerProgress` asks only the shards in the route of the group's retry topic.
    @Test(.slow) func aHeartbeatAddsItsShardToTheRouteOfTheRetryTopic() throws {
        let shards = try ShardRig()
        #expect(try names("%RETRY%g", at: shards[0]) == ["holdfast-0"])
        let client = try shards[1].connect()
        try client.call(.join("c") { $0.model = .broadcasting })
        shards.run()
        #expect(try names("%RETRY%g", at: shards[0]) == ["holdfast-0"])
        try client.call(.join("c"))
        shards.run(milliseconds: 1000)
        #expect(try names("%RETRY%g", at: shards[0]) == Self.both)
    }

    // MARK: Topics

    /// Schedule 5: shard 0 has had no status, and "one" exists in shard 1.
    @Test(.slow) func aSendCreatesATopicOnlyInShard0AndAfterAllStatuses() throws {
        let shards = try ShardRig(unreachable: [1])
        try shards[1].createTopic("one")
        for request in [RemotingCommand.route("one"), .send("m", to: "one")] {
            #expect(try shards[0].connect().code(request) == .serviceNotAvailable)
        }
        let query = ProtobufWriter.encode { request in
            request.message(1) { $0.text(2, "one") }
            request.message(2) { $0.text(2, "address") }
        }
        #expect(try shards[0].connectGRPC().code(.queryRoute, message: query) != .ok)
        shards.unreachable = []
        shards.run(milliseconds: 1000)
        #expect(try shards[0].connect().code(.send("m", to: "one")) == .topicNotExist)
        #expect(try shards[0].hub.broker.topic(named: "one") == nil)
        #expect(try shards[1].connect().code(.send("m", to: "new")) == .topicNotExist)
        #expect(try shards[0].connect().code(.send("m", to: "new")) == .success)
        #expect(try shards[1].connect().code(.send("m", to: "%RETRY%g")) == .success)
    }

    /// Schedule 5 with an old status: shard 1 is only cut off, and creates "one" meanwhile.
    @Test(.slow) func noUseCreatesATopicWhileAShardIsUnreachable() throws {
        let shards = try ShardRig()
        let topics = try shards[0].hub.topics
        try shards[0].createTopic("plain")
        try shards[0].createTopic("ordered", [Self.fifo.name: "fifo"])
        shards.unreachable = [1]
        try shards[1].createTopic("one")
        shards.run(milliseconds: 5000)
        let client = try shards[0].connect()
        #expect(try client.code(.send("m", to: "one")) == .serviceNotAvailable && client.code(.send("m")) == .success)
        #expect(try client.call(update("one", isFIFO: true)).remark.hasPrefix("shard 1 is not responding"))
        let commands: [Command] = [
            .topics(.create(name: "one", id: topics.makeID(), partitionCount: 1, configs: [], isAutomatic: true)),
            .topics(.create(name: "one", id: topics.makeID(), partitionCount: 1, configs: [.notSpread])),
            try topics.planConfigs(of: "plain", [Self.window]),
        ]
        for command in commands {
            #expect(try refusal(of: command, at: shards[0])?.hasPrefix("shard 1 is not responding") == true)
        }
        for setting in [Self.fifo, Self.window] {
            #expect(try refusal(of: topics.planConfigs(of: "ordered", [setting]), at: shards[0]) == nil)
        }
        shards.unreachable = []
        shards.run(milliseconds: 1000)
        #expect(try names("one", at: shards[0]) == ["holdfast-1"] && client.code(.send("m", to: "new")) == .success)
    }

    @Test(.slow) func everyNameServerLeadsToAQueueAndNoUseCreatesATopicWithItsName() throws {
        let shards = try ShardRig()
        try shards[1].declareQueue("jobs")
        shards.run(milliseconds: 1000)
        for shard in 0...1 { #expect(try names("jobs", at: shards[shard]) == ["holdfast-1"]) }
        #expect(try shards[0].connect().code(.send("m", to: "jobs")) == .topicNotExist)
        let id = try shards[0].hub.topics.makeID()
        let automatic = Command.topics(.create(name: "jobs", id: id, partitionCount: 1, configs: [], isAutomatic: true))
        #expect(try refusal(of: automatic, at: shards[0]) != nil)
        try shards[0].declareQueue("jobs")
        shards.run(milliseconds: 1000)
        for shard in 0...1 { #expect(try shards[shard].connect().code(.route("jobs")) == .topicNotExist) }
        try shards[1].declareQueue("replies", isAutoDelete: true)
        #expect(try shards[1].connect().code(.route("replies")) == .topicNotExist)
    }

    @Test(.slow) func aQueueDoesNotTakeTheRouteOfATopicInAnotherShard() throws {
        let shards = try ShardRig()
        try shards[1].createTopic("one")
        try shards[0].declareQueue("one")
        shards.run(milliseconds: 1000)
        for shard in 0...1 { #expect(try names("one", at: shards[shard]) == ["holdfast-1"]) }
    }

    /// Shard 0 has had no status, and the producers mean the topic in shard 1.
    @Test(.slow) func aQueueHasNoRouteBeforeAStatusFromEachShard() throws {
        let shards = try ShardRig(unreachable: [1])
        try shards[1].createTopic("one")
        try shards[0].declareQueue("one")
        #expect(try shards[0].connect().code(.route("one")) == .serviceNotAvailable)
    }

    /// Schedule 2, and the same for order by key.
    @Test(.slow, arguments: [fifo, window]) func orderAndDeduplicationNeedATopicInOneShard(setting: ConfigChange) throws
    {
        let shards = try ShardRig()
        let (first, second) = (try shards[0].hub.topics, try shards[1].hub.topics)
        for replacesAll in [false, true] {
            let change = try first.planConfigs(of: "t", [setting], replacesAll: replacesAll)
            #expect(try refusal(of: change, at: shards[0])?.hasSuffix("shard 1 has topic 't', too") == true)
        }
        try shards[0].createTopic("plain")
        let alone = try first.planCreation("alone", partitions: 1, configs: [setting]).command
        #expect(try refusal(of: alone, at: shards[0]) == nil)
        shards.run()
        for (name, configs) in [("plain", [setting]), ("alone", [])] as [(ByteString, [ConfigChange])] {
            let creation = try second.planCreation(name, partitions: 1, configs: configs).command
            #expect(try refusal(of: creation, at: shards[1])?.contains("because shard 0 has topic") == true)
        }
        #expect(!ConfigCatalog.brokerNames.contains { $0.topic == setting.name })
    }

    @Test(.slow) func mqadminMakesAFIFOTopicInOneShardOnly() throws {
        let shards = try ShardRig()
        let (first, second) = (try shards[0].connect(), try shards[1].connect())
        #expect(try first.code(update("t", isFIFO: true)) == .systemError)
        shards.delay = { request, _ in if case .status = request { nil } else { 0 } }
        #expect(try first.code(update("f", isFIFO: true)) == .success)
        #expect(try second.code(update("f", isFIFO: true)) == .systemError && second.code(update("f")) == .systemError)
    }

    /// Shard 1 has had no status from shard 0, as after a restart.
    @Test(.slow, arguments: [[], [.spreadMark]] as [[ConfigEntry]])
    func noCommandCreatesATopicThatAnUnreachableShardMayHaveWithFIFO(configs: [ConfigEntry]) throws {
        let shards = try ShardRig(unreachable: [0])
        try shards[0].createTopic("r", [Self.fifo.name: "fifo"])
        let id = try shards[1].hub.topics.makeID()
        let creation = Command.topics(.create(name: "r", id: id, partitionCount: 1, configs: configs))
        #expect(try refusal(of: creation, at: shards[1])?.hasPrefix("shard 0 is not responding") == true)
        #expect(try shards[1].connect().code(update("r")) == .serviceNotAvailable)
        #expect(try shards[1].connect().code(update("t")) == .success)
    }

    @Test(.slow, arguments: [".RETRY.g", ".DLQ.g", "TRANS_CHECK_MAX_TIME_TOPIC", "holdfast.spool.1"] as [ByteString])
    func aShardsOwnTopicNeedsNoOtherShardAndGetsNoFIFO(name: ByteString) throws {
        let shards = try ShardRig(unreachable: [0])
        for shard in 0...1 {
            let topics = try shards[shard].hub.topics
            let creation = Command.topics(
                .create(name: name, id: topics.makeID(), partitionCount: 1, configs: [.notSpread]))
            #expect(try refusal(of: creation, at: shards[shard]) == nil)
            let reason = try refusal(of: topics.planConfigs(of: name, [Self.fifo]), at: shards[shard])
            #expect(reason?.contains("each shard can have its own topic") == true)
        }
    }

    /// Shard 0 has the FIFO topic "r". Shard 1 gets it without a check, as from a backup.
    private func shardsWithAConflict() throws -> ShardRig {
        let shards = try ShardRig()
        try shards[0].createTopic("r", [Self.fifo.name: "fifo"])
        let proposer = try shards[1].hub.proposer
        let rules = proposer.rules.take()
        try shards[1].createTopic("r")
        proposer.rules = rules
        shards.run(milliseconds: 2000)
        return shards
    }

    @Test(.slow) func anUncheckedTopicRefusesSendsUntilTheSettingIsRemoved() throws {
        let shards = try shardsWithAConflict()
        for shard in 0...1 {
            #expect(try shards[shard].hub.shards?.spreadTopics.conflicts == ["r"])
            let refused = try shards[shard].connect().call(.send("m", to: "r"))
            #expect(refused.responseCode == .serviceNotAvailable && refused.remark.hasPrefix("topic r is in several"))
        }
        #expect(try refusal(of: shards[0].hub.topics.planConfigs(of: "r", [Self.window]), at: shards[0]) != nil)
        try shards[0].createTopic("copy", ["holdfast.spread": "conflict"])
        #expect(try !hasMark("copy", shards[0]))
        try shards[0].apply(try shards[0].hub.topics.planConfigs(of: "r", [], replacesAll: true))
        shards.run(milliseconds: 1500)
        for shard in 0...1 {
            #expect(try shards[shard].hub.shards?.spreadTopics.conflicts == [] && hasMark("r", shards[shard]))
            #expect(try shards[shard].connect().code(.send("m", to: "r")) == .success)
        }
    }

    @Test(.slow) func sendsAreRefusedFromTheFirstStatusThatShowsAConflict() throws {
        let shards = try ShardRig()
        try shards[0].createTopic("r", [Self.fifo.name: "fifo"])
        let (hub, other) = (try shards[0].hub, try shards[1].hub)
        let client = try shards[0].connect(to: shards[0].leader)
        other.proposer.rules = nil
        other.proposer.propose([try other.topics.planCreation("r", partitions: 1, configs: []).command]) { _ in }
        for _ in 0..<200 where hub.shards?.holders(of: "r").isEmpty == true { shards.run(milliseconds: 10) }
        try #require(try !hasMark("r", shards[0]))
        let response = try client.response(to: client.post(.send("m", to: "r")), withinMilliseconds: 0)
        #expect(response.responseCode == .serviceNotAvailable)
    }

    /// Shard 1 gets many topics without a check. The last one has FIFO in shard 0.
    @Test(.slow) func aConflictIsLoggedBeforeOtherMarks() throws {
        let shards = try ShardRig()
        let names = (100..<600).map { ByteString("n\($0)") } + ["z"]
        let hubs = try (0...1).map { try shards[$0].hub }
        for (shard, hub) in hubs.enumerated() {
            let rules = hub.proposer.rules.take()
            let commands = try names.map {
                try hub.topics.planCreation($0, partitions: 1, configs: $0 == "z" && shard == 0 ? [Self.fifo] : [])
                    .command
            }
            hub.proposer.propose(commands) { _ in }
            hub.proposer.rules = rules
        }
        for _ in 0..<200 where try !hasMark("n599", shards[1]) {
            shards.run(milliseconds: 10)
            if try hasMark("n300", shards[1]) {
                try #require(hubs[1].broker.topic(named: "z")?.spreadMark == .conflictMark)
            }
        }
        #expect(try hasMark("n599", shards[1]))
    }

    @Test(.slow) func aConflictOutlastsTheStatusesUntilAUserEndsIt() throws {
        let shards = try shardsWithAConflict()
        shards.unreachable = [0]
        shards.forgetStatuses(in: 1)
        try shards[1].apply(try shards[1].hub.topics.planConfigs(of: "r", [], replacesAll: true))
        shards.run(milliseconds: 2000)
        #expect(try shards[1].connect().code(.send("m", to: "r")) == .serviceNotAvailable)
        try shards[1].apply(
            try shards[1].hub.topics.planConfigs(of: "r", [.init(name: "holdfast.spread", value: "true")]))
        shards.run(milliseconds: 2000)
        #expect(try shards[1].connect().code(.send("m", to: "r")) == .success)
    }

    /// The last status of shard 1 still lists "t". The topic has got FIFO after its deletion there.
    @Test(.slow) func theStatusOfAnUnreachableShardBeginsNoConflict() throws {
        let shards = try ShardRig()
        shards.unreachable = [1]
        shards.run(milliseconds: 5000)
        let hub = try shards[0].hub
        let change = try hub.topics.planConfigs(of: "t", [Self.fifo])
        let rules = hub.proposer.rules.take()
        try shards[0].apply(change)
        hub.proposer.rules = rules
        shards.run(milliseconds: 2000)
        #expect(try hub.shards?.spreadTopics.conflicts == [] && shards[0].connect().code(.send("m")) == .success)
    }

    /// Schedule 3. Both shards have created "t" before they knew of each other. Its partition is not young, so a new
    /// group would begin at the end.
    @Test(.slow, arguments: [0, 1]) func aGroupWithoutAnOffsetBeginsAtTheLogStartOfASpreadTopic(shard: Int) throws {
        let shards = try ShardRig()
        let (cluster, other) = (shards[shard], shards[1 - shard])
        let client = try cluster.connect()
        for body in ["deleted", "a", "b"] { try client.call(.send(body)) }
        try cluster.apply(.records(.delete(try cluster.key(), before: 1)))
        // The mark outlasts the topic in the other shard.
        try other.apply(.topics(.delete(try other.key().topic)))
        shards.run()
        #expect(try names("t", at: cluster).count == 1)
        #expect(try client.offset(.queryOffset()) == 1)
        #expect(try pop(client).map(\.body.text) == ["a", "b"])
    }

    /// Schedule 3: the mark comes with the creation, and stays while the other shard may have the topic.
    @Test(.slow) func aSpreadTopicIsMarkedAtItsCreation() throws {
        let shards = try ShardRig()
        shards.delay = { request, _ in if case .status = request { nil } else { 0 } }
        try shards[0].createTopic("x")
        #expect(try shards[1].connect().code(update("x")) == .success && hasMark("x", shards[1]))
        try shards[0].apply(.topics(.delete(try #require(try shards[0].hub.broker.topicNumber(named: "x")))))
        shards.unreachable = [0]
        shards.delay = { _, _ in 0 }
        shards.run(milliseconds: 5000)
        let removal = try shards[1].hub.topics.planConfigs(of: "x", [.init(name: "holdfast.spread", value: nil)])
        #expect(try refusal(of: removal, at: shards[1]) != nil)
        shards.unreachable = []
        shards.run(milliseconds: 1000)
        #expect(try refusal(of: removal, at: shards[1]) == nil && !hasMark("x", shards[1]))
    }
}
