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

struct QueuePriorityTests {
    private static let ranked: FieldTable = ["x-max-priority": .int32(9)]
    private static let quorum: FieldTable = ["x-queue-type": .text("quorum")]

    /// Publishes one message for each priority. Its body is its position in the list, plus `first`.
    private func publish(_ priorities: [UInt8?], from first: Int = 0, _ rig: QueueRig) throws {
        for (number, priority) in priorities.enumerated() {
            var properties = MessageProperties()
            properties.priority = priority
            #expect(try rig.manager.publish(try rig.route("\(first + number)", to: "q", properties)))
            if number % 1_000 == 999 { rig.cluster.settle() }
        }
        rig.cluster.settle()
    }

    private func state(_ rig: QueueRig) throws -> QueueState {
        try #require(try rig.replica.broker.topicNumber(named: "q").flatMap(rig.replica.broker.queue))
    }

    @Test(.slow) func anUrgentMessagePassesAnyBacklog() throws {
        let rig = try QueueRig(count: 1)
        try rig.declare("q", Self.ranked)
        try publish(Array(repeating: 1, count: 20_000) + [9], rig)
        #expect(try rig.get("q")?.message.body.text == "20000")
        #expect(try state(rig).priorities != nil)
    }

    @Test func aQuorumQueueHasPrioritiesWithoutAnArgument() throws {
        let rig = try QueueRig(count: 1)
        try rig.declare("q", Self.quorum)
        try publish([0, nil, 4, 5, 31, 200, 3], rig)
        #expect(try rig.drain("q") == ["4", "5", "3", "1", "2", "6", "0"])
    }

    @Test(.slow) func theOrderIsExactThroughReturnsAndFailovers() throws {
        let rig = try QueueRig { ($0.stepsPerTurn, $0.snapshotIntervalBytes) = (2_000, 64 << 10) }
        try rig.declare("q", Self.ranked)
        var (random, priorities, settled) = (SplitMix64(seed: 3), [UInt8](), Set<Int>())
        for round in 0..<4 {
            let new = (0..<1_500).map { _ in [0, 1, 1, 4, 4, 9][random.below(6)] as UInt8 }
            try publish(new, from: priorities.count, rig)
            priorities += new
            if round > 0 { try rig.changeLeader() }
            let taker = try rig.consume("q", room: 600)
            try #require(rig.cluster.run(until: { taker.room == 0 }))
            let expected = priorities.indices.filter { !settled.contains($0) }
                .sorted { (priorities[$1], $0) < (priorities[$0], $1) }
            #expect(taker.bodies == expected.prefix(600).map { "\($0)" })
            try rig.manager.cancel(taker, of: taker.queue)
            // Some messages are returned, and some are still held when the leader changes.
            for (delivery, number) in zip(taker.got, expected) where !random.happens(10) {
                let isAcked = random.happens(80)
                try rig.manager.settle(delivery.receipt, isAcked ? .ack : .requeue)
                if isAcked { settled.insert(number) }
            }
            rig.cluster.settle()
        }
        let broker = try rig.replica.broker
        let restored = try Broker(snapshot: .joined(broker.encodeSnapshot()))
        #expect(restored.queue(ofTopic: 0) == broker.queue(ofTopic: 0) && restored.digest() == broker.digest())
        #expect(try state(rig).priorities?.byteCount ?? .max < 16_000 && state(rig).settled.spanCount < 100)
    }

    @Test func aNewLeaderDoesNotReadTheWholeBacklogAgain() throws {
        let rig = try QueueRig { $0.stepsPerTurn = 2_000 }
        try rig.declare("q", Self.quorum)
        try publish([nil, 9] + Array(repeating: nil, count: 3_000), rig)
        try rig.changeLeader()
        var view = try #require(try rig.replica.broker.topicNumber(named: "q").flatMap(rig.manager.registry.restored))
            .messages
        #expect(view.nextToRank ?? .max > 2_700)
        #expect(try rig.get("q")?.message.body.text == "1")
    }

    @Test func aPurgeSparesHeldMessagesBetweenSettledOnes() throws {
        let rig = try QueueRig()
        try rig.declare("q", Self.ranked)
        try publish((0..<200).map { UInt8($0 % 2) }, rig)
        let taker = try rig.consume("q", room: 50)
        try rig.settle(taker.got.enumerated().filter { $0.offset % 20 != 0 }.map(\.element), .ack)
        #expect(try rig.ask { $0.purge(queue: rig.name("q"), by: 0, $1) } == 150)
        try rig.changeLeader()
        #expect(try rig.drain("q") == ["1", "41", "81"])
    }

    @Test(arguments: [true, false]) func onlyInAQuorumQueueTheActiveConsumerYields(isQuorum: Bool) throws {
        let rig = try QueueRig(count: 1)
        var arguments = isQuorum ? Self.quorum : [:]
        arguments["x-single-active-consumer"] = .bool(true)
        try rig.declare("q", arguments)
        let standby = try rig.consume("q")
        try rig.publish(["a"], to: "q")
        standby.unacked = 1
        let main = try rig.consume("q", priority: 10)
        try rig.publish(["b"], to: "q")
        #expect(standby.bodies == (isQuorum ? ["a"] : ["a", "b"]) && main.bodies.isEmpty)
        standby.unacked = 0
        try rig.settle(standby.got, .ack)
        #expect(main.bodies == (isQuorum ? ["b"] : []))
        try rig.manager.cancel(main, of: main.queue)
        try rig.publish(["c"], to: "q")
        #expect(standby.bodies.last == "c")
    }
}
