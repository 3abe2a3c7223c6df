import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastRaft
import HoldfastTestSupport
import Testing

/// AlterConfigs and IncrementalAlterConfigs requests.
struct AlterConfigsTests {
    private typealias Change = IncrementalAlteration.Setting

    private func begin(nodes: Int = 1) throws -> (TestCluster, TestClient) {
        let cluster = try TestCluster.ready(nodes: nodes, kafka: { $0.maximumItemsPerRequest = 3 })
        let client = try cluster.connect()
        try client.create(
            "t",
            configs: [
                .init(name: "retention.ms", value: "7"), .init(name: "segment.ms", value: "9"),
            ])
        return (cluster, client)
    }

    private func overrides(_ cluster: TestCluster, _ topic: ByteString = "t") throws -> [ByteString: ByteString] {
        let overrides = try #require(cluster.gateways[0].node.replica.broker.topic(named: topic)).overrides
        return Dictionary(uniqueKeysWithValues: overrides.map { ($0.name, $0.value) })
    }

    private func set(_ name: ByteString, _ value: ByteString?) -> Change {
        Change(name: name, operation: 0, value: value)
    }

    private func incremental(
        _ changes: [Change], to name: ByteString = "t", type: Int8 = 2, validateOnly: Bool = false
    ) -> IncrementalAlterConfigsRequest {
        IncrementalAlterConfigsRequest(
            resources: [.init(resourceType: type, resourceName: name, configs: changes)], validateOnly: validateOnly)
    }

    /// Each case has a setting, a value, the value in the log, and the value that Kafka reports.
    @Test(
        arguments: [
            ["min.cleanable.dirty.ratio", "1.0E-4", "0.0001", "1.0E-4"],
            ["min.cleanable.dirty.ratio", ".5", "0.5", "0.5"],
            ["min.cleanable.dirty.ratio", "125e-7d", "0.0000125", "1.25E-5"],
            ["min.cleanable.dirty.ratio", "1", "1.0", "1.0"], ["preallocate", "False", "false", "false"],
            ["retention.ms", " +086400000\n", "86400000", "86400000"],
            ["cleanup.policy", " compact , delete", "compact,delete", "compact,delete"],
            ["message.timestamp.type", "CreateTime ", "CreateTime", "CreateTime"],
        ] as [[ByteString]])
    func valuesParseAsInJava(texts: [ByteString]) throws {
        let (cluster, client) = try begin()
        let created = try client.create("u", configs: [.init(name: texts[0], value: texts[1])])
        #expect(created.configs?.first { $0.name == texts[0] }?.value == texts[3])
        _ = try client.call(incremental([set(texts[0], texts[1])]), as: IncrementalAlterConfigsResponse.self)
        #expect(try overrides(cluster)[texts[0]] == texts[2] && overrides(cluster, "u")[texts[0]] == texts[2])
    }

    @Test(arguments: ["NaN", "1.5", "-0.1", "1e", "0,5", "", "d"]) func otherRatiosAreRefused(value: String) throws {
        let response: IncrementalAlterConfigsResponse = try begin().1.call(
            incremental([set("min.cleanable.dirty.ratio", ByteString(value))]))
        #expect(response.responses[0].errorCode == .invalidConfig)
    }

    @Test(arguments: [(2, "t"), (4, "1"), (32, "g")] as [(Int8, ByteString)])
    func anySettingCanBeDeleted(type: Int8, name: ByteString) throws {
        let deletions = ["no.such.setting", "log.dirs"].map { Change(name: $0, operation: 1, value: nil) }
        let response: IncrementalAlterConfigsResponse = try begin().1.call(incremental(deletions, to: name, type: type))
        #expect(response.responses[0].errorCode == .none)
    }

    @Test(arguments: VersionTests.versions(.alterConfigs)) func alterConfigsResetsAllOtherSettings(
        version: Int16
    ) throws {
        let (cluster, client) = try begin()
        let response: AlterConfigsResponse = try client.call(
            AlterConfigsRequest(resources: [
                .init(resourceType: 2, resourceName: "t", configs: [.init(name: "retention.ms", value: "8")]),
                .init(resourceType: 2, resourceName: "missing", configs: []),
            ]),
            version: version)
        #expect(response.responses.map(\.errorCode) == [.none, .unknownTopicOrPartition])
        #expect(response.responses.map(\.resourceName) == ["t", "missing"])
        #expect(response.responses[0].errorMessage == nil)
        #expect(try overrides(cluster) == ["retention.ms": "8"])
    }

    @Test(arguments: VersionTests.versions(.incrementalAlterConfigs)) func incrementalAlterConfigsKeepsAllOtherSettings(
        version: Int16
    ) throws {
        let (cluster, client) = try begin()
        let response: IncrementalAlterConfigsResponse = try client.call(
            incremental([
                set("max.message.bytes", "100"), Change(name: "segment.ms", operation: 1, value: nil),
                Change(name: "cleanup.policy", operation: 2, value: "compact"),
            ]),
            version: version)
        #expect(
            response.responses == [
                .with {
                    $0.resourceType = 2
                    $0.resourceName = "t"
                }
            ])
        #expect(
            try overrides(cluster) == [
                "retention.ms": "7", "max.message.bytes": "100", "cleanup.policy": "delete,compact",
            ])
        let removed: IncrementalAlterConfigsResponse = try client.call(
            incremental([Change(name: "cleanup.policy", operation: 3, value: "delete")]), version: version)
        #expect(removed.responses.map(\.errorCode) == [.none])
        #expect(try overrides(cluster)["cleanup.policy"] == "compact")
        let emptied: IncrementalAlterConfigsResponse = try client.call(
            incremental([Change(name: "cleanup.policy", operation: 3, value: "compact")]), version: version)
        #expect(emptied.responses.map(\.errorCode) == [.none])
        #expect(try overrides(cluster)["cleanup.policy"] == "")
    }

    @Test func oneInvalidChangeRefusesAllChangesOfAResource() throws {
        let (cluster, client) = try begin()
        let before = try overrides(cluster)
        let cases: [([Change], KafkaErrorCode)] = [
            ([set("nonsense", "1")], .invalidConfig),
            ([Change(name: "nonsense", operation: 3, value: "a")], .invalidConfig),
            ([set("retention.ms", "soon")], .invalidConfig),
            ([set("retention.ms", "-2")], .invalidConfig),
            ([set("max.message.bytes", "2147483648")], .invalidConfig),
            // The value is fixed, because a node that lacks acknowledged records is never elected.
            ([set("message.timestamp.difference.max.ms", "1")], .invalidConfig),
            ([set("retention.ms", nil)], .invalidRequest),
            ([set("retention.ms", "8"), set("retention.ms", "9")], .invalidRequest),
            ([Change(name: "retention.ms", operation: 4, value: "8")], .invalidRequest),
            ([Change(name: "retention.ms", operation: -1, value: "8")], .invalidRequest),
            ([Change(name: "retention.ms", operation: 2, value: "8")], .invalidConfig),
            ([Change(name: "cleanup.policy", operation: 2, value: "burn")], .invalidConfig),
            ([set("segment.ms", "8"), set("retention.ms", "soon")], .invalidConfig),
        ]
        for (changes, code) in cases {
            let response: IncrementalAlterConfigsResponse = try client.call(incremental(changes))
            #expect(response.responses.map(\.errorCode) == [code], "\(changes)")
            #expect(response.responses[0].errorMessage?.isEmpty == false)
        }
        let legacy: AlterConfigsResponse = try client.call(
            AlterConfigsRequest(resources: [
                .init(resourceType: 2, resourceName: "t", configs: [.init(name: "retention.ms", value: nil)])
            ]))
        #expect(legacy.responses.map(\.errorCode) == [.invalidRequest])
        #expect(try overrides(cluster) == before)
    }

    private func describe(
        _ client: TestClient, _ type: Int8, _ name: ByteString, _ setting: String
    ) throws -> DescribeConfigsResponse.Config? {
        let response: DescribeConfigsResponse = try client.call(
            DescribeConfigsRequest.with {
                $0.resources = [.init(resourceType: type, resourceName: name, configurationKeys: [ByteString(setting)])]
                $0.includeSynonyms = true
            })
        return response.results[0].configs.first
    }

    private func alter(
        _ client: TestClient, _ changes: [Change], of type: Int8, _ name: ByteString
    ) throws -> KafkaErrorCode {
        let response: IncrementalAlterConfigsResponse = try client.call(incremental(changes, to: name, type: type))
        return response.responses[0].errorCode
    }

    /// A broker setting applies to the whole cluster, whichever broker the request names.
    @Test func brokerSettingsAreTheDefaultsOfTopics() throws {
        let (cluster, client) = try begin(nodes: 3)
        try client.create("u")
        for (broker, value) in [("", "50"), ("2", "60")] as [(ByteString, ByteString)] {
            #expect(try alter(client, [set("log.retention.ms", value)], of: 4, broker) == .none)
            cluster.run(milliseconds: 100)
            let common = try #require(try describe(client, 2, "u", "retention.ms"))
            #expect(common.value == value && common.configSource == 3 && !common.readOnly)
            #expect(common.synonyms.map(\.name) == ["log.retention.ms", "retention.ms"])
            #expect(try describe(client, 2, "t", "retention.ms")?.value == "7")
            #expect(try describe(client, 4, "", "log.retention.ms")?.value == value)
            let number = "\(try cluster.elect() + 1)"
            #expect(try describe(client, 4, ByteString(number), "log.retention.ms")?.configSource == 3)
        }
        #expect(try alter(client, [Change(name: "log.retention.ms", operation: 1, value: nil)], of: 4, "") == .none)
        #expect(try describe(client, 2, "u", "retention.ms")?.value == "604800000")
        #expect(try describe(client, 4, "", "log.retention.ms") == nil)
    }

    /// Members get the new interval and the new session timeout with their next heartbeat.
    @Test func groupsHaveSettingsOfTheirOwn() throws {
        let (cluster, client) = try begin()
        let member = try ConsumerClient(cluster, "m")
        #expect(try member.beat().heartbeatIntervalMs == 5_000)
        let changes = [set("consumer.heartbeat.interval.ms", "400"), set("consumer.session.timeout.ms", "900")]
        #expect(try alter(client, changes, of: 32, "g") == .none)
        #expect(try member.beat().heartbeatIntervalMs == 400)
        #expect(try describe(client, 32, "g", "consumer.session.timeout.ms")?.configSource == 8)
        #expect(try describe(client, 32, "other", "consumer.session.timeout.ms")?.value == "45000")
        cluster.run(milliseconds: 1_000)
        #expect(try member.call(member.brief).errorCode == .unknownMemberId, "its session has ended")
        let listed: ListConfigResourcesResponse = try client.call(ListConfigResourcesRequest(resourceTypes: [32]))
        #expect(listed.configResources.map(\.resourceName) == ["g"])
        #expect(try alter(client, [set("consumer.session.timeout.ms", "400")], of: 32, "g") == .invalidConfig)
        #expect(try alter(client, [set("consumer.session.timeout.ms", "5000")], of: 32, "h") == .invalidConfig)
        #expect(try alter(client, [set("consumer.session.timeout.ms", "soon")], of: 32, "g") == .invalidConfig)
        #expect(try alter(client, [set("retention.ms", "5")], of: 32, "g") == .invalidConfig)
        #expect(try alter(client, [], of: 32, "") == .invalidRequest)
    }

    @Test func resourcesThatCannotBeChangedAreRefused() throws {
        let (cluster, client) = try begin()
        let last = cluster.gateways[0].node.replica.raft.lastPosition.index
        let cases: [(Int8, String, KafkaErrorCode)] = [
            (2, "missing", .unknownTopicOrPartition), (2, "bad name", .invalidTopicException),
            (4, "1", .invalidConfig), (4, "", .invalidConfig), (4, "2", .invalidRequest), (8, "1", .invalidRequest),
            (-1, "t", .invalidRequest),
        ]
        for (type, name, code) in cases {
            let response: IncrementalAlterConfigsResponse = try client.call(
                incremental([set("retention.ms", "8")], to: ByteString(name), type: type))
            #expect(response.responses.map(\.errorCode) == [code], "\(type) \(name)")
            #expect(response.responses.map(\.resourceType) == [type])
        }
        #expect(try alter(client, [set("log.dirs", "/")], of: 4, "1") == .invalidRequest, "a change needs a restart")
        #expect(cluster.gateways[0].node.replica.raft.lastPosition.index == last)
    }

    @Test func validationChangesNothing() throws {
        let (cluster, client) = try begin()
        let last = cluster.gateways[0].node.replica.raft.lastPosition.index
        for (value, code) in [("8", KafkaErrorCode.none), ("soon", .invalidConfig)] {
            let response: IncrementalAlterConfigsResponse = try client.call(
                incremental([set("retention.ms", ByteString(value))], validateOnly: true))
            #expect(response.responses.map(\.errorCode) == [code])
        }
        #expect(cluster.gateways[0].node.replica.raft.lastPosition.index == last)
    }

    @Test func repeatedAndTooManyResourcesAreRefused() throws {
        let (cluster, client) = try begin()
        for name in ["a", "b", "c"] { try client.create(ByteString(name)) }
        let response: IncrementalAlterConfigsResponse = try client.call(
            IncrementalAlterConfigsRequest(
                resources: ["a", "b", "a", "c"].map {
                    .init(resourceType: 2, resourceName: $0, configs: [set("retention.ms", "1")])
                }))
        #expect(response.responses.map(\.errorCode) == [.invalidRequest, .none, .invalidRequest, .policyViolation])
        #expect(try overrides(cluster, "a").isEmpty)
        #expect(try overrides(cluster, "b") == ["retention.ms": "1"])
    }

    @Test func aFollowerForwardsChangesToTheLeader() throws {
        let (cluster, client) = try begin(nodes: 3)
        let follower = (try cluster.elect() + 1) % 3
        let other = try cluster.connect(to: follower)
        let response: IncrementalAlterConfigsResponse = try other.call(incremental([set("retention.ms", "8")]))
        #expect(response.responses.map(\.errorCode) == [.none])
        let legacy: AlterConfigsResponse = try other.call(
            AlterConfigsRequest(resources: [
                .init(resourceType: 2, resourceName: "t", configs: [.init(name: "segment.ms", value: "8")])
            ]))
        #expect(legacy.responses.map(\.errorCode) == [.none])
        #expect(cluster.gateways[follower].hub.metrics.forwardedRequests == 2)
        let described: DescribeConfigsResponse = try client.call(
            DescribeConfigsRequest(
                resources: [
                    .init(resourceType: 2, resourceName: "t", configurationKeys: ["segment.ms", "retention.ms"])
                ]))
        #expect(described.results[0].configs.map(\.value) == ["604800000", "8"])
    }

    /// A batch that was too large is accepted as soon as the setting allows it.
    @Test func aNewValueAppliesAtOnce() throws {
        let (_, client) = try begin()
        func setMaximum(_ value: String) throws {
            let response: IncrementalAlterConfigsResponse = try client.call(
                incremental([set("max.message.bytes", ByteString(value))]))
            #expect(response.responses.map(\.errorCode) == [.none])
        }
        let large = String(repeating: "x", count: 500)
        try setMaximum("400")
        #expect(try client.produce(.batch([large]), to: "t").errorCode == .messageTooLarge)
        #expect(try client.produce(.batch(["small"]), to: "t").errorCode == .none)
        try setMaximum("600")
        #expect(try client.produce(.batch([large]), to: "t").baseOffset == 1)
    }
}
