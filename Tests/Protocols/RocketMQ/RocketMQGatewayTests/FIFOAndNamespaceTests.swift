import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastOperations
import HoldfastRocketMQWire
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

/// FIFO topics, orderly groups and namespaces, at a follower. The consumers have the group "g".
struct FIFOAndNamespaceTests {
    private let cluster: RocketMQCluster
    private let admin: RocketMQClient
    private let grpc: RocketMQClient

    init() throws {
        let cluster = try RocketMQCluster()
        (self.cluster, admin, grpc) = (cluster, try cluster.connect(), try cluster.connectGRPC())
    }

    private func resource(_ name: ByteString, _ space: ByteString) -> ByteSlice {
        ProtobufWriter.encode {
            $0.text(1, space)
            $0.text(2, name)
        }
    }

    private func send(
        _ body: ByteString, to topic: ByteString = "t", in space: ByteString = "", key: ByteString = ""
    ) throws -> GRPCCode? {
        var request = ProtobufWriter()
        request.message(1) { message in
            message.bytes(1, resource(topic, space))
            message.message(3) { system in
                system.text(3, body)
                system.text(17, key)
            }
            message.text(4, body)
        }
        return try grpc.code(.sendMessage, message: request.finish())
    }

    /// Receives one message; nil if there is none.
    private func receive(from topic: ByteString = "t", in space: ByteString = "") throws -> ProtobufMessage? {
        var (request, headers) = (ProtobufWriter(), CallHeaders())
        request.bytes(1, resource("g", space))
        request.message(2) { $0.bytes(1, resource(topic, space)) }
        request.message(3) { $0.text(2, "*") }
        request.integer(4, 1)
        request.duration(5, .seconds(60))
        request.duration(7, .zero)
        (headers[.path], headers[.clientID]) = (GRPCMethod.receiveMessage.path, "c")
        grpc.deliver(CallInput(.begin, stream: 1, headers: headers, message: request.finish()).frame)
        cluster.run(milliseconds: 500)
        let responses = try grpc.takeMessages()
        let code = GRPCCode(rawValue: try responses.first?.message(1).integer(1) ?? 0)
        #expect(code == .ok || code == .messageNotFound)
        return try responses.first { $0.has(2) }?.message(2)
    }

    /// Updates a topic, and returns the type that it has then.
    private func update(_ topic: ByteString, _ attributes: ByteString, queues: Int = 2) throws -> String? {
        let fields: HeaderFields = [
            "topic": topic, "readQueueNums": queues, "writeQueueNums": queues, "attributes": attributes,
        ]
        #expect(try admin.code(RemotingCommand(.updateAndCreateTopic, fields: fields)) == .success)
        let config = try admin.call(RemotingCommand(.getTopicConfig, fields: ["topic": topic]))
        return try JSONValue(body: config.body)["attributes"]?["message.type"]?.text
    }

    /// Updates the group, and returns the flag that it has then.
    private func updateGroup(isOrdered: Bool) throws -> Bool? {
        let body = ByteSlice(utf8: #"{"groupName":"g","consumeMessageOrderly":\#(isOrdered)}"#)
        #expect(try admin.code(RemotingCommand(.updateAndCreateSubscriptionGroup, body: body)) == .success)
        let config = try admin.call(RemotingCommand(.getSubscriptionGroupConfig, fields: ["group": "g"]))
        #expect(try admin.call(RemotingCommand(.getAllSubscriptionGroupConfig)).body.text.contains(config.body.text))
        return try JSONValue(body: config.body)["consumeMessageOrderly"]?.flag
    }

    @Test(.slow) func aFIFOTopicKeepsItsOrderAlsoForAnOrdinaryGroup() throws {
        #expect(try update("orders", "+message.type=FIFO") == "FIFO")
        #expect(try updateGroup(isOrdered: false) == false)
        for step in ["created", "paid"] as [ByteString] { #expect(try send(step, to: "orders", key: "7") == .ok) }
        #expect(try (0..<2).map { _ in try receive(from: "orders")?.bytes(4).text } == ["created", nil])
    }

    @Test(.slow) func anOrderlyGroupKeepsTheOrderOfAnyTopic() throws {
        #expect(try updateGroup(isOrdered: true) == true)
        for step in ["created", "paid", "shipped"] { try admin.call(.send(step)) }
        #expect(try (0..<2).map { _ in try receive()?.bytes(4).text } == ["created", nil])
        #expect(try updateGroup(isOrdered: false) == false)
        try admin.call(.send("delivered"))
        #expect(try receive()?.bytes(4).text == "paid")
    }

    @Test func onlyAFIFOTopicTakesFIFOMessages() throws {
        #expect(try send("early", key: "7") == .badRequest)
        #expect(try [update("t", "+message.type=FIFO", queues: 4), update("t", "", queues: 4)] == ["FIFO", "FIFO"])
        #expect(try send("taken", key: "7") == .ok)
        #expect(try update("t", "+message.type=NORMAL", queues: 4) == nil)
        #expect(try send("late", key: "7") == .badRequest)
        #expect(try (0..<4).flatMap { try cluster.bodies("t", $0) } == ["taken"])
    }

    @Test(.slow, arguments: [false, true]) func aFIFOTopicGetsNoMorePartitions(isEmpty: Bool) throws {
        #expect(try update("t", "+message.type=FIFO") == "FIFO")
        if !isEmpty { #expect(try send("created", key: "7") == .ok) }
        let growth: HeaderFields = ["topic": "t", "readQueueNums": 3, "writeQueueNums": 3]
        #expect(try admin.code(RemotingCommand(.updateAndCreateTopic, fields: growth)) == .noPermission)
        let topics = try cluster.hub.topics
        #expect(throws: OperationError.self) { _ = try topics.planPartitions(of: "t", total: 3) }
        // Another administrator's command may be in the log before the type is applied.
        try cluster.apply(.topics(.addPartitions(topic: try cluster.key().topic, total: 3)))
        #expect(try cluster.hub.broker.partitionCount(ofTopic: cluster.key().topic) == 2)
        #expect(try update("t", "+message.type=NORMAL", queues: 3) == nil)
        #expect(try update("t", "+message.type=FIFO", queues: 4) == "FIFO")
    }

    @Test func aFIFOTopicRefusesAKeyWithADelayOrATransaction() throws {
        let sends: [RemotingCommand] = [
            .send("delayed", ["__SHARDINGKEY": "7", "DELAY": "1"]),
            .send("half", ["__SHARDINGKEY": "7", "TRAN_MSG": "true", "PGROUP": "p"]),
            .send("no key", ["DELAY": "1"]), .send("key", ["__SHARDINGKEY": "7"]),
        ]
        #expect(try admin.code(sends[0]) == .success)
        #expect(try update("t", "+message.type=FIFO") == "FIFO")
        #expect(try sends.map { try admin.code($0) } == [.messageIllegal, .messageIllegal, .success, .success])
    }

    /// A consumer that has begun without order may connect again. It then ignores the flag in its settings.
    @Test(.slow, arguments: [false, true]) func aPushConsumerGetsOneOrderedMessageAtATime(hasSettings: Bool) throws {
        var (settings, request, headers) = (ProtobufWriter(), ProtobufWriter(), CallHeaders())
        settings.message(2) { own in
            own.integer(1, 2)
            own.message(6) { $0.bytes(1, resource("g", "")) }
        }
        #expect(try updateGroup(isOrdered: true) == true)
        if hasSettings { #expect(try grpc.code(.telemetry, message: settings.finish()) == .ok) }
        for step in ["created", "paid"] { try admin.call(.send(step)) }
        request.bytes(1, resource("g", ""))
        request.message(2) { $0.bytes(1, resource("t", "")) }
        request.message(3) { $0.text(2, "*") }
        request.integer(4, 32)
        request.integer(6, 1)
        (headers[.path], headers[.clientID]) = (GRPCMethod.receiveMessage.path, "c")
        grpc.deliver(CallInput(.begin, stream: 3, headers: headers, message: request.finish()).frame)
        cluster.run(milliseconds: 500)
        let bodies = try grpc.takeMessages().filter { $0.has(2) }.map { try $0.message(2).bytes(4).text }
        #expect(bodies == ["created"])
    }

    @Test(.slow) func namespacesShareNoMessages() throws {
        for space in ["live", "staging"] as [ByteString] { try cluster.createTopic("\(space).t") }
        #expect(try send("order", in: "live") == .ok)
        #expect(try [receive(in: "staging"), receive()].allSatisfy { $0 == nil })
        let message = try #require(try receive(in: "live"))
        #expect(try [message.message(1).text(1), message.message(1).text(2)] == ["live", "t"])
        var reject = ProtobufWriter()
        reject.bytes(1, resource("g", "live"))
        reject.bytes(2, message.bytes(1))
        reject.text(3, try message.message(3).text(12))
        #expect(try grpc.code(.forwardMessageToDeadLetterQueue, message: reject.finish()) == .ok)
        cluster.run(milliseconds: 1_500)
        #expect(try receive(from: "%DLQ%g", in: "live")?.message(1).text(2) == "%DLQ%g")
        // A remoting client writes the prefix itself.
        #expect(try admin.call(.pull(from: 0, of: "live%t")).pulled.map(\.body.text) == ["order"])
        #expect(try send("ambiguous", in: "a%b") == .badRequest)
    }

    @Test func aNamespaceInARemotingHeaderIsRefused() throws {
        for var request in [RemotingCommand.route("t"), .send("m"), .send("m"), .pull(from: 0)] {
            request.fields = request.fields.appending(["nsd": true, "ns": "live"])
            #expect(try admin.code(request) == .noPermission)
        }
    }
}
