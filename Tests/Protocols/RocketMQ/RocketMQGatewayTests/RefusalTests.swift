import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRocketMQWire
import Testing

@testable import HoldfastRocketMQGateway

/// Each unsupported feature fails at its first request. The client, the log and `holdfast doctor` get the reason.
struct RefusalTests {
    private let cluster: RocketMQCluster

    init() throws { cluster = try RocketMQCluster(count: 1) }

    /// Runs `body`, and expects `word` in its result, in the log and in the client's risks.
    private func expectReport(_ word: String, _ client: RocketMQClient, _ body: () throws -> String) throws {
        var log = ""
        client.gateway.onWarning = { _, fields in log += fields.map(\.1).joined() }
        let remark = try body()
        let reasons = client.link?.riskyClients.filter { $0.risk.kind == .refused }.compactMap(\.risk.reason) ?? []
        #expect(remark.contains(word) && log.contains(word), "\(remark); the log has: \(log)")
        #expect(reasons.map { $0.description.contains(word) } == [true], "\(word)")
    }

    @Test func aRemotingClientLearnsWhyItCannotWork() throws {
        let classFilter = """
            {"clientID": "c", "consumerDataSet": [{"groupName": "g", "subscriptionDataSet":
            [{"topic": "t", "subString": "com.shop.Filter", "expressionType": "TAG", "classFilterMode": true}]}]}
            """
        let check = #"{"group": "a|b", "subscriptionData": {"topic": "t"}}"#
        var (reply, recall) = (RemotingCommand.send("m"), RemotingCommand.send("m"))
        (reply.code, recall.code) = (325, 370)
        let refused: [(String, RemotingCommand)] = [
            ("request-reply", .send("m", ["CORRELATION_ID": "1", "REPLY_TO_CLIENT": "c"])), ("request-reply", reply),
            ("recall", recall), ("recall", .send("m", ["TIMER_DEL_UNIQKEY": "u", "TIMER_DELAY_SEC": "1"])),
            ("priorities", .send("m", ["_SYS_MSG_PRIORITY_": "1"])), ("lite", .send("m", ["__LITE_TOPIC": "l"])),
            ("light message queues", .send("m", ["INNER_MULTI_DISPATCH": "%LMQ%l"])),
            ("class filters", RemotingCommand(.heartbeat, body: ByteSlice(utf8: classFilter))),
            ("namespaceV2", RemotingCommand(.getRouteInfoByTopic, fields: ["topic": "t", "ns": "live"])),
            ("topic name", .route("a|b")), ("group name", .join("c") { $0.group = "a|b" }),
            ("group name", RemotingCommand(.checkClientConfig, body: ByteSlice(utf8: check))),
        ]
        for (word, request) in refused {
            let client = try cluster.connect()
            try expectReport(word, client) { try client.call(request).remark }
        }
        #expect(try cluster.records().isEmpty)
        #expect(try cluster.connect().code(.listMembers) == .systemError)
    }

    @Test func aGRPCClientLearnsWhyItCannotWork() throws {
        let pushConsumer = ProtobufWriter.encode { command in
            command.message(2) { settings in
                settings.integer(1, 2)
                settings.message(6) { subscription in
                    subscription.message(1) { $0.text(2, "g") }
                    subscription.message(2) { entry in
                        entry.message(1) { $0.text(2, "t") }
                        entry.message(2) {
                            $0.integer(1, 2)
                            $0.text(2, "urgent")
                        }
                    }
                }
            }
        }
        let pullConsumer = ProtobufWriter.encode { $0.message(2) { $0.integer(1, 4) } }
        let calls: [(word: String, method: String, message: ByteSlice)] = [
            ("a comparison", "Telemetry", pushConsumer), ("simple consumers", "Telemetry", pullConsumer),
            ("RecallMessage", "RecallMessage", .empty),
        ]
        for call in calls {
            let client = try cluster.connectGRPC()
            var headers = CallHeaders()
            (headers[.path], headers[.clientID]) = ("\(GRPCMethod.servicePath)\(call.method)", "c")
            try expectReport(call.word, client) {
                client.deliver(CallInput(.begin, stream: 1, headers: headers, message: call.message).frame)
                cluster.settle()
                return try client.takeOutputs().map(\.reason).joined()
            }
        }
    }

    @Test func aProbeAMissingTopicAndAConsumersOwnRetryAreNoFindings() throws {
        let client = try cluster.connect()
        let retry = RemotingCommand.send("m", to: "%RETRY%g", ["REPLY_TO_CLIENT": "c"]) { $0.reconsumeTimes = 1 }
        let codes = try [RemotingCommand(.checkTransactionState), .route("missing"), retry].map(client.code)
        #expect(codes == [.requestCodeNotSupported, .topicNotExist, .success])
        #expect(client.link?.riskyClients.isEmpty == true)
    }
}
