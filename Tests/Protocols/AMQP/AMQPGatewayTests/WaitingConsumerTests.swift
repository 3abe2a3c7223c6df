import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// A message becomes ready one commit after its publish. Clients must not be able to tell.
struct WaitingConsumerTests {
    private static let count = ByteSlice.methods(.queueDeclare(name: "q", options: .passive))

    @Test(.slow, arguments: [1, 3]) func noRequestOvertakesAWaitingConsumer(nodes: Int) throws {
        let cluster = try AMQPCluster(count: nodes)
        let (publisher, consumer) = (try cluster.connect(declaring: "q"), try cluster.connect())
        try consumer.call(.consume("q", .noAck))
        let requests: [(ByteSlice, AMQPMethod)] = [
            (.get, .getEmpty), (Self.count, .queueDeclareOk(name: "q", messages: 0, consumers: 1)),
            (.methods(.queuePurge(name: "q")), .queuePurgeOk(messages: 0)),
            (.methods(.queueDelete(name: "q", ifUnused: false, ifEmpty: true)), .queueDeleteOk(messages: 0)),
        ]
        // So many messages also exceed what the leader has reserved for deliveries.
        let burst = ByteSlice.joined(Array(repeating: .publish("a"), count: 100))
        for (request, answer) in requests {
            try publisher.expect([answer], for: burst, request)
            #expect(try consumer.replies().delivered.count == 100)
        }
    }

    @Test(.slow) func aRequestIsAnsweredWhileAConsumerWorksOffABacklog() throws {
        let cluster = try AMQPCluster()
        let (client, consumer) = (try cluster.connect(declaring: "q"), try cluster.connect())
        try consumer.call(.consume("q", .noAck))
        let burst = ByteSlice.joined(Array(repeating: .publish("a"), count: 6_000))
        try client.call(.methods(.txSelect), burst)
        #expect(try client.call(.methods(.txCommit), .get).last?.body == "a")
    }

    @Test func neitherACancelNorANewConsumerOvertakesAPublish() throws {
        let client = try AMQPCluster(count: 3).connect()
        try client.declare("q", .autoDelete)
        try client.call(.consume())
        let second = AMQPMethod.consume(queue: "q", consumer: "second", arguments: ["x-priority": .int8(1)])
        let first = AMQPMethod.deliver(consumer: "q", tag: 1, isRedelivered: false, exchange: "", key: "q")
        try client.expect([first, .consumeOk(consumer: "second")], for: .publish("a"), .methods(second))
        let replies = try client.call(
            .methods(.cancel(consumer: "q")), .publish("b"), .methods(.cancel(consumer: "second")))
        #expect(replies.delivered == ["b"] && replies.last?.method == .cancelOk(consumer: "second"))
    }

    @Test func limitsComeBeforeRequests() throws {
        let client = try AMQPCluster(count: 3).connect()
        try client.declare("q", [], ["x-max-length": .int32(2)])
        #expect(try client.call(.publish("a", "b", "c", "d"), .get).last?.body == "c")
        try client.expect([.queuePurgeOk(messages: 2)], for: .publish("e", "f", "g"), .methods(.queuePurge(name: "q")))
        #expect(try client.call(.publish("h", "i", "j"), .consume()).delivered == ["i", "j"])
    }

    @Test(arguments: ["classic", "quorum"] as [ByteString])
    func aReturnedMessageMeetsTheLimit(type: ByteString) throws {
        let client = try AMQPCluster().connect()
        try client.declare("q", [], ["x-max-length": .int32(1), "x-queue-type": .text(type)])
        try client.call(.methods(.qos(size: 0, count: 1, isGlobal: false)), .consume())
        #expect(try client.call(.publish("a", "b", "c")).delivered == ["a"])
        let again = try client.call(.methods(.nack(tag: 1, multiple: false, requeue: true))).delivered
        #expect(again == [type == "quorum" ? "a" : "c"])
    }

    @Test(arguments: [[], .exclusive] as [QueueOptions])
    func aFullQueueCountsOnlyWhatStays(_ kind: QueueOptions) throws {
        let client = try AMQPCluster().connect()
        try client.declare("q", kind, ["x-max-length": .int32(2), "x-overflow": .text("reject-publish")])
        try client.call(.publish("a", "b", "c") { $0.expiration = "0" }, .publish("d", "e", "f"))
        #expect(try client.drain() == ["d", "e"])
        try client.call(.methods(.qos(size: 0, count: 2, isGlobal: false)), .consume())
        #expect(try client.call(.publish("a", "b", "c", "d", "e")).delivered == ["a", "b"])
        #expect(try client.drain() == ["c", "d"])
    }

    @Test func aLifetimeOfZeroReachesNoLaterConsumer() throws {
        let cluster = try AMQPCluster(count: 3)
        let (client, slow) = (try cluster.connect(), try cluster.connect())
        try client.declare("q", [], ["x-message-ttl": .int32(0)])
        #expect(try client.call(.publish("early"), .consume()).delivered.isEmpty)
        #expect(try client.call(.publish("now")).delivered == ["now"])
        #expect(try client.call(.methods(.reject(tag: 1, requeue: true), .cancel(consumer: "q"))).delivered.isEmpty)
        try slow.call(.consume())
        slow.socket.queuedBytes = 1 << 20
        try client.call(.publish("promised"))
        client.send(.consume())
        slow.disconnect()
        #expect(try client.call().delivered.isEmpty)
    }
}
