import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

/// A confirmed message leaves only by its consumer's word, or by a limit that the user has set.
struct DeadLetterTests {
    private static let atLeastOnce: FieldTable = [
        "x-message-ttl": .int32(10), "x-dead-letter-strategy": .text("at-least-once"),
    ]
    private static let holdsTwo: FieldTable = ["x-max-length": .int32(2), "x-overflow": .text("reject-publish")]

    @Test func aMessageThatIsPublishedAgainWithItsDeathsIsNoCycle() throws {
        let rig = try QueueRig()
        try rig.declare("work")
        try rig.declare("second", .deadLetters(to: "work", ["x-message-ttl": .int32(10)]))
        try rig.declare("first", .deadLetters(to: "second", ["x-message-ttl": .int32(10)]))
        var headers: FieldTable? = ["x-first-death-reason": .text("rejected"), "x-first-death-queue": .text("old")]
        for _ in 1...3 {
            try rig.publish("job", to: "first", headers: headers)
            rig.cluster.run(milliseconds: 200)
            headers = try #require(try rig.get("work", acknowledges: false)).headers
            #expect(headers?["x-death"]?.array?.map { $0.table?["count"]?.integer } == [1, 1])
            #expect(headers?["x-first-death-queue"] == .text("first"))
        }
    }

    @Test func theDeliveryLimitCountsAsARejection() throws {
        let rig = try QueueRig()
        try rig.declare("jobs", .deadLetters(to: "wait", ["x-delivery-limit": .int32(0)]))
        try rig.declare("wait", .deadLetters(to: "jobs", ["x-message-ttl": .int32(10)]))
        try rig.publish(["job"], to: "jobs")
        for _ in 0..<3 {
            try rig.settle([try rig.get("jobs")], .fail)
            rig.cluster.run(milliseconds: 100)
        }
        #expect(try rig.drain("jobs") == ["job"])
    }

    @Test(arguments: [Disposition.fail, .requeue]) func aFailingMessageStaysInAClassicQueueAndRaisesAnAlarm(
        disposition: Disposition
    ) throws {
        let rig = try QueueRig()
        try rig.declare("q")
        try rig.publish(["poison"], to: "q")
        for _ in 0..<30 { try rig.settle([try rig.get("q")], disposition) }
        #expect(try rig.report("q").alarm == .failingMessage(offset: 0) && rig.manager.alarms(limit: 0).count == 1)
        try rig.settle([try rig.get("q")], .ack)
        #expect(try rig.report("q").alarm == nil && rig.manager.alarms(limit: 0).count == 0 && !rig.exists("dlq.q"))
    }

    @Test(.slow) func limitsHoldForDeadLettersAndEachDropIsCounted() throws {
        let rig = try QueueRig { $0.keepsSpareMessages = false }
        var events: [QueueLogEvent] = []
        try rig.replica.queueEnvironment.onLogEvent = { events.append($0) }
        try rig.declare("readings", ["x-max-length": .int32(1), "x-dead-letter-exchange": .text("amq.fanout")])
        try rig.declare("dead", Self.holdsTwo)
        try rig.declare("offers", .deadLetters(to: "dead", ["x-message-ttl": .int32(10)]))
        for queue in ["readings", "offers"] as [ByteString] { try rig.publish(["a", "b", "c", "d", "e"], to: queue) }
        rig.cluster.run(milliseconds: 6_000)
        #expect(try rig.report("readings").losses.dropped == [.noRoute: 4] && !rig.exists("dlq.readings"))
        #expect(try rig.report("offers").losses.dropped == [.targetFull: 3] && rig.report("dead").ready == 2)
        #expect(events.map(\.kind) == [.dropped(.noRoute), .dropped(.targetFull)] && events.map(\.count) == [4, 3])
        _ = try rig.ask { $0.purge(queue: rig.name("dead"), by: 0, $1) }
        _ = try rig.ask { $0.delete(queue: rig.name("readings"), ifUnused: false, ifEmpty: false, by: 0, $1) }
        #expect(try rig.manager.totals.losses.dropped == [.noRoute: 4, .targetFull: 3, .purged: 2, .deleted: 1])
    }

    @Test func theLogGetsFewLinesHoweverManyQueuesDropMessages() {
        var events = QueueLogEvents()
        for number in 0..<1_000 {
            events.add(.dropped(.expired), of: QueueName(host: "/", name: ByteString("\(number)")), count: 2)
        }
        let lines = events.take(now: .zero + .nanoseconds(1))
        #expect(lines.count == 11 && lines.reduce(0) { $0 + $1.count } == 2_000)
        events.add(.dropped(.expired), of: QueueName(host: "/", name: "q"), count: 1)
        #expect(events.take(now: .zero + .nanoseconds(2)).isEmpty)
    }

    @Test(.slow) func withAtLeastOnceDeadLettersWaitInOrderAndRaiseAnAlarm() throws {
        let rig = try QueueRig()
        try rig.declare("dead", Self.holdsTwo)
        try rig.declare("q", .deadLetters(to: "dead", Self.atLeastOnce))
        try rig.publish(["a", "b", "c", "d"], to: "q")
        rig.cluster.run(milliseconds: 12_000)
        #expect(try rig.report("dead").pending == 2 && rig.report("dead").alarm == .lacksRoom)
        let taker = try rig.consume("q")
        try rig.publish(["fresh"], to: "q")
        #expect(try taker.bodies == ["fresh"] && rig.drain("dead") == ["a", "b", "c", "d"])
        #expect(try rig.report("dead").alarm == nil)
    }

    @Test func aRejectedMessageGoesToItsOwnQueueIfTheTargetIsFull() throws {
        let rig = try QueueRig()
        try rig.declare("dead", Self.holdsTwo)
        try rig.declare("q", .deadLetters(to: "dead"))
        try rig.publish(["a", "b", "c"], to: "q")
        for _ in 0..<3 { try rig.settle([try rig.get("q")], .reject) }
        let kept = try #require(try rig.get("dlq.q"))
        #expect(try kept.message.body.text == "c" && kept.problem == .targetFull && rig.drain("dead") == ["a", "b"])
    }

    @Test func neitherATopicNorAnExclusiveQueueIsInTheWayOfDeadLetters() throws {
        let rig = try QueueRig()
        let topic = TopicCommand.create(name: "dlq.q", id: TopicID(high: 7, low: 7), partitionCount: 1, configs: [])
        _ = try rig.replica.leader?.propose(.topics(topic), waiter: Writer(rig.cluster), ticket: .max)
        try rig.declare("dlq2.q", exclusiveTo: try rig.newClient())
        try rig.declare("q", ["x-dead-letter-exchange": .text("not declared yet")])
        try rig.publish(["a"], to: "q", expiration: "10")
        rig.cluster.run(milliseconds: 200)
        #expect(try rig.get("dlq3.q")?.problem == .missingExchange)
    }

    @Test func queuesWithLongNamesDoNotShareTheirDeadLetters() {
        let names = ["a", "b"].map { ByteString(String(repeating: "x", count: 254) + $0) }.map { name in
            let source = QueueDeclaration(
                name: QueueName(host: "/", name: name), isDurable: true, isAutoDelete: false, arguments: [:])
            return DeadLetterQueue.declaration(for: source.name, owner: "", attempt: 1).name.name
        }
        #expect(names[0] != names[1] && names.allSatisfy { $0.count == 255 })
    }

    @Test(.slow) func aWaitingConsumerComesBeforeEveryLimit() throws {
        let limits: [FieldTable] = [
            Self.holdsTwo, ["x-max-length": .int32(2)], ["x-message-ttl": .int32(0)], ["x-message-ttl": .int32(1)],
            ["x-max-length-bytes": .int32(2), "x-overflow": .text("reject-publish")],
        ]
        for arguments in limits {
            let rig = try QueueRig()
            try rig.declare("q", arguments)
            let (taker, bodies) = (try rig.consume("q", room: 100), (0..<100).map { "\($0)" })
            for body in bodies { #expect(try rig.manager.publish(try rig.route(body, to: "q"))) }
            // The commit takes 50 ms.
            for _ in 0..<5 { rig.cluster.tick() }
            rig.cluster.run(milliseconds: 50)
            #expect(taker.bodies == bodies, "\(arguments)")
            try rig.publish(["a", "b", "c"], to: "q")
            rig.cluster.run(milliseconds: 50)
            #expect(try rig.report("q").ready <= 2, "without room, the limit holds")
        }
    }

    @Test func aMessageThatIsPublishedDuringADeletionIsUnroutable() throws {
        let rig = try QueueRig()
        try rig.declare("q")
        try rig.bind("q", to: "amq.fanout")
        let manager = try rig.manager
        manager.delete(queue: rig.name("q"), ifUnused: false, ifEmpty: true, by: 0) { _ in }
        while manager.log.changing.isEmpty { try #require(rig.cluster.step()) }
        #expect(try rig.route("a", to: "q").queues.isEmpty && rig.route("a", to: "", by: "amq.fanout").queues.isEmpty)
    }

    @Test func redriveFollowsOnlyTheBrokersOwnRecord() throws {
        let rig = try QueueRig()
        for name in ["payments", "dead"] as [ByteString] { try rig.declare(name) }
        try rig.declare("mine", .deadLetters(to: "dead"))
        let forged: FieldTable = ["x-death": .array([.table(["queue": .text("payments")])])]
        try rig.publish("direct", to: "dead", headers: forged)
        var history = MessageHistory()
        history.origin = .init(queue: "payments", exchange: "", routingKey: "", keysAreDenied: false)
        try rig.produce("by Kafka", to: "dead", headers: [rig.envelope(), ("hf.history", history.encode())])
        try rig.publish("rejected", to: "mine", headers: forged)
        try rig.settle([try rig.get("mine")], .reject)
        #expect(try rig.move("dead").counts == (moved: 1, left: 2))
        #expect(try rig.drain("payments").isEmpty && rig.drain("mine") == ["rejected"])
    }

    @Test func aKafkaClientCannotWriteTheBrokersHeaders() throws {
        let rig = try QueueRig()
        try rig.declare("q")
        try rig.produce("pay", to: "q", headers: [rig.envelope { ($0.userID, $0.type) = ("director", "order") }])
        let message = try #require(try rig.get("q")).message
        let properties = try MessageProperties(message.properties)
        #expect(properties.userID == nil && message.exchange == "" && properties.type == "order")
    }

    @Test func aRepeatedArgumentNeedsOneValue() throws {
        let rig = try QueueRig(count: 1)
        var arguments = FieldTable.deadLetters(to: "sink")
        arguments.fields.append(arguments.fields[1])
        try rig.declare("same", arguments)
        arguments.fields.append(.init(name: "x-dead-letter-routing-key", value: .text("payments")))
        #expect(throws: QueueError.self) { try rig.declare("other", arguments) }
    }

    @Test func anExclusiveQueueMovesItsDeadLettersAfterItsClientHasLeft() throws {
        let rig = try QueueRig()
        let client = try rig.newClient()
        try rig.declare("mine", ["x-dead-letter-exchange": .text("amq.fanout")], exclusiveTo: client)
        try rig.declare("dead")
        try rig.bind("dead", to: "amq.fanout")
        try rig.publish(["a"], to: "mine")
        try rig.manager.settle(try #require(try rig.get("mine")?.receipt), .reject)
        try rig.manager.disconnect(client)
        rig.cluster.run(milliseconds: 100)
        #expect(try rig.drain("dead") == ["a"] && rig.replica.broker.exclusiveQueues.count == 0)
    }

    @Test(arguments: [true, false], ["amq.direct", "missing"] as [ByteString])
    func aQueueThatEndsWithItsClientsLeavesNoDurableOne(isExclusive: Bool, exchange: ByteString) throws {
        let rig = try QueueRig(count: 1)
        let arguments: FieldTable = ["x-dead-letter-exchange": .text(exchange), "x-delivery-limit": .int32(0)]
        try rig.declare(
            "q", arguments, autoDelete: !isExclusive, exclusiveTo: isExclusive ? rig.newClient() : 0)
        try rig.publish(["rejected", "failed"], to: "q")
        try rig.publish(["expired"], to: "q", expiration: "1")
        for disposition in [Disposition.reject, .fail] { try rig.settle([try rig.get("q")], disposition) }
        rig.cluster.run(milliseconds: 100)
        #expect(try !rig.exists("dlq.q") && rig.report("q").losses.dropped == [.noRoute: 3])
    }
}
