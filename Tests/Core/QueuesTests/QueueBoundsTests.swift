import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

/// The leader's own work has the bounds of a client's.
struct QueueBoundsTests {
    private static func headers(_ count: Int) -> FieldTable {
        var table = FieldTable()
        table.fields = (0..<count).map { .init(name: ByteString("h\($0)"), value: .void) }
        return table
    }

    @Test(arguments: [1, 100_000]) func aRecordWithTooManyHeadersGoesToItsOwnQueue(count: Int) throws {
        let rig = try QueueRig()
        try rig.declare("q", ["x-message-ttl": .int32(60_000)])
        let value = ByteSlice([UInt8](repeating: 0, count: 200_000 / count))
        try rig.produce("large", to: "q", headers: Array(repeating: ("h", value), count: count))
        try rig.publish(["innocent"], to: "q")
        #expect(try rig.drain("q") == ["innocent"] && rig.cluster.maximumTurnSteps < 20_000)
        let kept = try #require(try rig.get("dlq.q"))
        let record = try #require(try RecordBatch.allRecords(of: kept.message.body).first)
        #expect(try kept.problem == .unreadable && record.value?.text == "large" && record.headers.count == count)
    }

    @Test func aConsumerGetsNoPropertiesThatExceedItsFrames() throws {
        let rig = try QueueRig()
        try rig.declare("q")
        try rig.publish("wide", to: "q", headers: Self.headers(1_000))
        try rig.publish(["narrow"], to: "q")
        var options = ConsumerOptions()
        options.maximumPropertyBytes = 4_000
        #expect(try rig.ask { $0.get(rig.name("q"), options, by: 0, $1) }?.delivery.message.body.text == "narrow")
        #expect(try rig.get("dlq.q")?.problem == .headersTooLarge)
    }

    @Test func aDeadLetterDoesNotOutgrowAFrame() throws {
        let rig = try QueueRig()
        for (name, next) in [("a", "b"), ("b", "c")] as [(ByteString, ByteString)] {
            try rig.declare(name, .deadLetters(to: next))
        }
        let padding = ByteString([UInt8](repeating: 0, count: QueueMessage.maximumPropertyBytes - 400))
        try rig.publish("job", to: "a", headers: ["padding": .text(padding)])
        for name in ["a", "b"] as [ByteString] { try rig.settle([try rig.get(name)], .reject) }
        let kept = try #require(try rig.get("dlq.b"))
        #expect(kept.message.properties.count <= QueueMessage.maximumPropertyBytes)
        #expect(try kept.headers?["padding"] != nil)
    }

    @Test func aMessageThatIsTooCostlyToRouteIsRefusedOrKept() throws {
        let rig = try QueueRig(count: 1) { $0.maximumRoutingSteps = 2_000 }
        try rig.declare("target")
        try rig.declare("source", ["x-message-ttl": .int32(10), "x-dead-letter-exchange": .text("amq.match")])
        var conditions = Self.headers(100)
        conditions["x-match"] = .text("any")
        for number in 0..<10 { try rig.bind("target", to: "amq.match", key: ByteString("\(number)"), conditions) }
        #expect(throws: QueueError.self) { try rig.route("a", to: "", by: "amq.match") }
        try rig.publish(["a"], to: "source")
        rig.cluster.run(milliseconds: 200)
        #expect(try rig.get("dlq.source")?.problem == .tooCostly)
    }

    @Test func theDeadLettersOfOneMessageHaveTheLimitsOfOnePublish() throws {
        let rig = try QueueRig(count: 1) { $0.maximumQueuesPerMessage = 30 }
        for name in (0..<6).map({ ByteString("q\($0)") }) {
            try rig.declare(name, ["x-max-length": .int32(0), "x-dead-letter-exchange": .text("amq.fanout")])
            try rig.bind(name, to: "amq.fanout")
        }
        try rig.publish(["a"], to: "q0")
        rig.cluster.run(milliseconds: 500)
        // The third generation would have 5 × 4 × 3 copies. Its 20 parents are kept instead.
        #expect(try rig.manager.totals.counters.published == 1 + 5 + 20 + 20 && rig.manager.totals.ready == 20)
    }

    @Test(.slow) func workThatIsDueAtOnceIsSpreadOverTurns() throws {
        let rig = try QueueRig { $0.stepsPerTurn = 2_000 }
        try rig.declare("dead")
        try rig.declare("q", .deadLetters(to: "dead", ["x-message-ttl": .int32(1_000)]))
        for _ in 0..<200 { try rig.publish("a", to: "q", headers: Self.headers(20)) }
        for name in (0..<300).map({ ByteString("idle\($0)") }) {
            try rig.declare(name, ["x-expires": .int32(1_000)])
            try rig.bind(name, to: "amq.direct", key: name)
        }
        rig.cluster.run(milliseconds: 1_200)
        #expect(try rig.report("dead").ready == 200 && rig.replica.broker.queueCount == 2)
        #expect(try rig.cluster.maximumTurnSteps < 8_000 && rig.replica.broker.routing.bindings.count == 0)
    }

    @Test(.slow) func deadLettersWaitWhileDisksHaveNoReserve() throws {
        let rig = try QueueRig(count: 1) { $0.minimumFreeBytes = 1 << 20 }
        try rig.declare("dead")
        try rig.declare("q", .deadLetters(to: "dead"))
        try rig.publish(["a"], to: "q")
        let disk = rig.cluster.member(1).disk
        disk.capacity = disk.usedBytes + 1 << 18
        rig.cluster.run(milliseconds: 1_000)
        try rig.settle([try rig.get("q")], .reject)
        rig.cluster.run(milliseconds: 12_000)
        #expect(try rig.report("q").alarm == .deadLettersWait(.lowDisk) && rig.report("dead").ready == 0)
        #expect(throws: QueueError.self) { try rig.move("dead") }
        disk.capacity = disk.usedBytes + 1 << 24
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.drain("dead") == ["a"])
    }

    @Test func oneUserCannotUseUpTheMemoryForDeclarations() throws {
        let rig = try QueueRig { ($0.limits[.queues], $0.limits[.routing]) = (100_000, 100_000) }
        func count(_ add: (ByteString) throws -> Void) throws -> Int {
            for number in 0..<1_000 {
                do { try add(ByteString("\(number)")) } catch is QueueError { return number }
            }
            return .max
        }
        #expect(try count { try rig.declare($0, owner: "mallory") } == 24)
        #expect(try count { try rig.bind("0", to: "amq.direct", key: $0, Self.headers(400)) } == 17)
        try rig.changeLeader()
        #expect(throws: QueueError.self) { try rig.declare("more", owner: "mallory") }
        #expect(throws: QueueError.self) { try rig.bind("1", to: "amq.topic", Self.headers(400)) }
        try rig.declare("payments", owner: "bank")
        try rig.bind("payments", to: "amq.direct", Self.headers(400))
        for name in ["0", "2"] as [ByteString] {
            _ = try rig.ask { $0.delete(queue: rig.name(name), ifUnused: false, ifEmpty: false, by: 0, $1) }
        }
        rig.cluster.run(milliseconds: 20)
        try rig.declare("more", owner: "mallory")
        try rig.bind("1", to: "amq.topic", Self.headers(400))
    }

    @Test(.slow) func gapsHoldBackDeliveriesOnlyInTheQueuesOfTheirOwner() throws {
        let rig = try QueueRig(count: 1) { $0.limits[.queueGaps] = 24 * 16 }
        /// Acknowledges one of each 64 messages. Returns the consumer, and the messages that it still holds.
        func leaveGaps(_ count: Int, in queue: ByteString) throws -> (QueueRig.Taker, [Delivery]) {
            try rig.declare(queue, owner: queue)
            for _ in 0..<count { try rig.publish(Array(repeating: "m", count: 64), to: queue) }
            let taker = try rig.consume(queue)
            try #require(rig.cluster.run(until: { taker.got.count == 64 * count }))
            // Equal neighbours would share a span.
            let acked = (0..<count).map { 64 * $0 + 1 + $0 % 2 }
            try rig.settle(acked.map { taker.got[$0] }, .ack)
            rig.cluster.run(milliseconds: 100)
            try rig.publish(["late"], to: queue)
            rig.cluster.run(milliseconds: 300)
            return (taker, (0..<64 * count).filter { !acked.contains($0) }.map { taker.got[$0] })
        }
        let (eve, held) = try leaveGaps(64 + 8, in: "eve")
        #expect(try rig.replica.broker.usage(of: .queueGaps)[.user("eve")] == 24 * 8)
        #expect(try eve.bodies.last == "m" && rig.get("eve") == nil)
        #expect(try leaveGaps(64 + 2, in: "ann").0.bodies.last == "late")
        try rig.settle(held, .ack)
        #expect(rig.cluster.run(until: { eve.bodies.last == "late" }))
        rig.cluster.run(milliseconds: 100)
        #expect(try rig.replica.broker.usage(of: .queueGaps).owners == [.user("ann")])
    }

    @Test func exclusiveQueuesAreNoTopicsAndLeaveNothingBehind() throws {
        let rig = try QueueRig()
        let (first, second) = (try rig.newClient(), try rig.newClient())
        let before = try rig.replica.broker.directoryVersion
        try rig.declare("mine", exclusiveTo: first)
        #expect(throws: QueueError.self) { try rig.declare("mine", exclusiveTo: second) }
        try rig.bind("mine", to: "amq.fanout")
        #expect(try rig.publish(["a", "b"], to: "mine") == [true, true])
        let broker = try rig.replica.broker
        #expect(broker.topicNumber(named: "mine") == nil && broker.directoryVersion == before)
        let restored = try Broker(snapshot: .joined(broker.encodeSnapshot()))
        #expect(restored.digest() == broker.digest() && restored.exclusiveQueues.numbers(of: first).count == 1)
        try rig.manager.disconnect(first)
        rig.cluster.settle()
        #expect(try !rig.exists("mine") && rig.replica.broker.usage(of: .queues).total == 0)
    }

    @Test(.slow) func moreQueuesThanSlotsAreReadFromTheDisk() throws {
        let rig = try QueueRig { $0.cacheBytes = 0 }
        let names = (0..<3 * MessageReader.permits).map { ByteString("q\($0)") }
        for name in names {
            try rig.declare(name)
            try rig.publish(["a"], to: name)
        }
        let takers = try names.map { try rig.consume($0, room: 0) }
        for taker in takers {
            taker.room = 1
            try rig.manager.wake(taker.queue)
        }
        try #require(rig.cluster.leader).endTurn()
        #expect(try rig.manager.reader.records.usedPermits == MessageReader.permits)
        rig.cluster.settle()
        #expect(try takers.allSatisfy { $0.bodies == ["a"] } && rig.manager.reader.records.usedPermits == 0)
    }
}
