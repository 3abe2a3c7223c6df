import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

struct DeclarationTests {
    private static func exchange(_ name: ByteString, _ options: ExchangeOptions = []) -> AMQPMethod {
        .exchangeDeclare(name: name, type: "fanout", options: options)
    }

    @Test(.slow, arguments: 0..<7) func anAnswerFollowsAllDeletionsThatItsRequestCauses(number: Int) throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try cluster.connect()
        let chain = (0..<5).map { ByteString("x\($0)") }
        for name in chain { try client.call(.methods(Self.exchange(name, .autoDelete))) }
        for (source, target) in zip(chain, chain.dropFirst()) {
            try client.call(.methods(.exchangeBind(destination: target, source: source, key: "")))
        }
        try client.declare("q", number == 6 ? .exclusive : .autoDelete)
        try client.call(.methods(.queueBind(queue: "q", exchange: "x4", key: "")), .consume())
        let close = ByteSlice.methods(.connectionClose(CloseReply()), on: 0)
        let requests: [ByteSlice] = [
            .methods(.exchangeDelete(name: "x4", ifUnused: false)),
            .methods(.queueUnbind(queue: "q", exchange: "x4", key: "")),
            .methods(.queueDelete(name: "q", ifUnused: false, ifEmpty: false)), .methods(.cancel(consumer: "q")),
            .methods(.channelClose(CloseReply())), close, close,
        ]
        client.send(requests[number])
        let routing = { cluster.gateway.hub.broker.routing[QueueName(host: "/", name: "x0")] }
        for _ in 0..<10_000 where routing() != nil {
            #expect(try client.replies().isEmpty)
            let index = cluster.gateway.hub.replica.appliedIndex
            try #require(cluster.nodes.run(until: { cluster.gateway.hub.replica.appliedIndex > index }))
        }
        #expect(try !client.call().isEmpty)
    }

    @Test func declarationsLoseTheirLineEnds() throws {
        let client = try AMQPCluster().connect()
        try client.expect(
            [.exchangeDeclareOk, .queueDeclareOk(name: "q", messages: 0, consumers: 0), .queueBindOk],
            for: .methods(
                Self.exchange("x\r\n"), .queueDeclare(name: "q\n"), .queueBind(queue: "\nq", exchange: "x\n", key: "")))
        try client.expect(
            [.queueDeleteOk(messages: 1)],
            for: .publish("a", by: "x"), .methods(.queueDelete(name: "q\r", ifUnused: false, ifEmpty: false)))
    }

    @Test func aSecondDeclarationMayDifferInWhatMeansTheSame() throws {
        let client = try AMQPCluster().connect()
        try client.declare("own", [.exclusive, .durable])
        try client.declare("own", .exclusive)
        try client.declare("q", [], ["x-dead-letter-exchange": .text("x"), "x-queue-type": .text("undefined")])
        try client.declare("q", [], ["x-dead-letter-exchange": .bytes("x")])
        let first = AMQPMethod.queueDeclare(name: "new", arguments: ["x-dead-letter-exchange": .bytes("x")])
        #expect(try client.ending(after: .methods(first)) == "channel 406")
    }

    @Test func argumentsOfStreamsAreRefused() throws {
        let cluster = try AMQPCluster()
        let methods: [AMQPMethod] = [
            .queueDeclare(name: "new", arguments: ["x-max-age": .text("1D")]),
            .consume(queue: "q", consumer: "", arguments: ["x-stream-offset": .text("first")]),
        ]
        for method in methods {
            #expect(try cluster.connect(declaring: "q").ending(after: .methods(method)) == "channel 406")
        }
    }

    @Test func headersMatchByValueNotByType() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        let wanted: FieldTable = ["a": .text("north"), "b": .double(bits: (-1.5).bitPattern), "c": .int8(1)]
        try client.call(.methods(.queueBind(queue: "q", exchange: "amq.match", key: "", arguments: wanted)))
        for (body, last) in [("same", FieldValue.int64(1)), ("other", .double(bits: 1.0.bitPattern))] {
            let headers: FieldTable = [
                "a": .text("south"), "a": .bytes("north"), "b": .float(bits: Float(-1.5).bitPattern), "c": last,
            ]
            try client.call(.publish(body, by: "amq.match") { $0.headers = headers })
        }
        #expect(try client.drain() == ["same"])
    }

    @Test func aGetWorksBesideAnExclusiveConsumer() throws {
        let client = try AMQPCluster().connect(declaring: "q")
        try client.expect([.consumeOk(consumer: "q"), .getEmpty], for: .consume("q", .exclusive), .get)
    }

    @Test func aDeadLetterKeepsAllItsRoutingKeys() throws {
        let client = try AMQPCluster().connect(declaring: "copy", "blind")
        try client.declare("q", [], ["x-dead-letter-exchange": .text("amq.direct")])
        for name in ["copy", "blind"] as [ByteString] {
            try client.call(.methods(.queueBind(queue: name, exchange: "amq.direct", key: ByteString("to \(name)"))))
        }
        let keys: FieldTable = ["CC": .array([.text("to copy")]), "BCC": .array([.text("to blind")])]
        try client.call(.publish("a") { $0.headers = keys }, .get, .methods(.reject(tag: 1, requeue: false)))
        #expect(try client.drain("copy") == ["a"] && client.drain("blind") == ["a"])
    }

    @Test func aDeadLetterKeyLeavesTheHeaderCCWithoutEffect() throws {
        let client = try AMQPCluster().connect(declaring: "last", "copy")
        try client.declare("q", [], ["x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("next")])
        try client.declare("next", [], ["x-dead-letter-exchange": .text("amq.direct"), "x-max-length": .int32(0)])
        for (name, key) in [("last", "next"), ("copy", "other")] as [(ByteString, ByteString)] {
            try client.call(.methods(.queueBind(queue: name, exchange: "amq.direct", key: key)))
        }
        let keys = FieldValue.array([.text("other")])
        try client.call(.publish("a") { $0.headers = ["CC": keys] }, .get, .methods(.reject(tag: 1, requeue: false)))
        #expect(try client.call(.methods(.get(queue: "last", noAck: true))).last?.properties.headers?["CC"] == keys)
        #expect(try client.drain("copy").isEmpty)
    }

    @Test func aTransactionRoutesAMessageWhenItIsPublished() throws {
        let client = try AMQPCluster().connect(declaring: "q", "late", "gone")
        try client.call(.methods(.queueBind(queue: "q", exchange: "amq.fanout", key: ""), .txSelect))
        try client.call(.publish("a", by: "amq.fanout"), .publish("b", to: "gone", isMandatory: true))
        try client.call(
            .methods(
                .queueUnbind(queue: "q", exchange: "amq.fanout", key: ""),
                .queueBind(queue: "late", exchange: "amq.fanout", key: ""),
                .queueDelete(name: "gone", ifUnused: false, ifEmpty: false)))
        try client.expect(
            [.returned(code: 312, text: "NO_ROUTE", exchange: "", key: "gone"), .txCommitOk], for: .methods(.txCommit))
        #expect(try client.drain() == ["a"] && client.drain("late").isEmpty)
        #expect(try client.ending(after: .publish("c", by: "missing")) == "channel 404")
    }

    @Test(.slow) func aQueueTakesOverOnlyAnAutomaticTopicWithoutRecords() throws {
        let cluster = try AMQPCluster(count: 3)
        let names = ["empty", "own", "dlq.source", "written", "wanted"]
        for (number, name) in names.enumerated() {
            let id = TopicID(high: 1 + UInt64(number), low: 7)
            let isAutomatic = name != "wanted"
            cluster.apply(
                .topics(
                    .create(name: ByteString(name), id: id, partitionCount: 2, configs: [], isAutomatic: isAutomatic)))
        }
        let client = try cluster.connect(declaring: "empty")
        try client.declare("own", .exclusive)
        try client.declare("source", [], ["x-delivery-limit": .int32(0)])
        try client.call(.publish("a", to: "source"), .methods(.get(queue: "source", noAck: false)))
        try client.call(.methods(.reject(tag: 1, requeue: true)))
        #expect(try client.drain("dlq.source") == ["a"])
        #expect(try client.ending(after: .methods(.queueDeclare(name: "wanted"))) == "channel 406")
        let (id, kept) = (TopicID(high: 8, low: 8), ConfigEntry(name: "retention.ms", value: "-1"))
        cluster.apply(.topics(.create(name: "tuned", id: id, partitionCount: 1, configs: [kept], isAutomatic: true)))
        #expect(try cluster.connect().ending(after: .methods(.queueDeclare(name: "tuned"))) == "channel 406")

        // The record is admitted when the declaration is checked, but not applied yet.
        let (late, replica) = (try cluster.connect(), cluster.gateway.hub.replica)
        late.send(.methods(.queueDeclare(name: "written")))
        cluster.turn()
        let number = try #require(replica.broker.topicNumber(named: "written"))
        _ = replica.leader?.admit(.batch(["record"]), to: PartitionKey(topic: number, partition: 1))
        #expect(try late.ending() == "channel 406")

        let racing = try cluster.connect()
        racing.send(.methods(.queueDeclare(name: "raced")))
        cluster.turn()
        let creation = TopicCommand.create(
            name: "raced", id: TopicID(high: 9, low: 9), partitionCount: 1, configs: [], isAutomatic: true)
        cluster.propose(.topics(creation))
        try racing.expect([.queueDeclareOk(name: "raced", messages: 0, consumers: 0)])
    }
}
