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

@Suite struct QueueManagerTests {
    private func deaths(_ delivery: Delivery?) throws -> [String] {
        let headers = try MessageProperties(try #require(delivery).message.properties).headers
        return try #require(headers?["x-death"]?.array).compactMap(\.table).map {
            "\($0["queue"]?.text ?? "") \($0["reason"]?.text ?? "") \($0["count"]?.integer ?? 0)"
        }
    }

    @Test(arguments: [1, 3]) func messagesArriveInOrderAndReturnToTheirPlace(nodes: Int) throws {
        let rig = try QueueRig(count: nodes)
        try rig.declare("q")
        let taker = try rig.consume("q", room: 100)
        let bodies = (0..<101).map { "\($0)" }
        try rig.publish(bodies, to: "q")
        #expect(taker.bodies == bodies.dropLast() && !taker.got.contains { $0.isRedelivered })
        try rig.settle([taker.got[7], taker.got[3]], .requeue)
        #expect(try rig.get("q")?.isRedelivered == true)
        #expect(try rig.drain("q") == ["7", "100"])
    }

    @Test func aNewLeaderDeliversWhatWasNotAcknowledgedAndFlagsIt() throws {
        let rig = try QueueRig()
        try rig.declare("q")
        try rig.publish((0..<100).map { "\($0)" }, to: "q")
        let first = try rig.consume("q", room: 3)
        try rig.settle([first.got[1]], .ack)
        try rig.changeLeader()
        let second = try rig.consume("q")
        #expect(second.bodies == (0..<100).filter { $0 != 1 }.map { "\($0)" })
        #expect(second.got[0].isRedelivered && second.got[1].isRedelivered && !second.got[98].isRedelivered)
    }

    @Test func aLeaderWithoutAMajorityDeliversAndConfirmsNothing() throws {
        let rig = try QueueRig()
        try rig.declare("q")
        try rig.publish(["a", "b"], to: "q")
        let taker = try rig.consume("q", room: 1)
        let (manager, leader) = (try rig.manager, try #require(rig.cluster.leader))
        for other in rig.cluster.members where other !== leader {
            rig.cluster.network.setLink(leader.id, other.id, up: false)
        }
        taker.room = 1
        manager.wake(taker.queue)
        var isStored: Bool?
        manager.whenStored { isStored = $0 }
        #expect(rig.cluster.run(until: { !manager.isOpen }))
        #expect(taker.bodies == ["a"] && isStored == false)
    }

    @Test func consumersTakeTurnsByPriority() throws {
        let rig = try QueueRig()
        try rig.declare("q")
        let takers = [try rig.consume("q"), try rig.consume("q"), try rig.consume("q", room: 1, priority: 5)]
        try rig.publish(["a", "b", "c", "d"], to: "q")
        #expect(takers.map(\.bodies) == [["b", "d"], ["c"], ["a"]])
        #expect(throws: QueueError.self) { try rig.consume("q", isExclusive: true) }
        _ = try rig.ask { $0.delete(queue: rig.name("q"), ifUnused: false, ifEmpty: false, by: 1, $1) }
        #expect(takers.allSatisfy { $0.isCancelled })
    }

    @Test func aSingleActiveConsumerIsReplacedOnlyWhenItLeaves() throws {
        let rig = try QueueRig()
        try rig.declare("q", ["x-single-active-consumer": .bool(true)])
        let (active, waiting) = (try rig.consume("q", room: 1), try rig.consume("q"))
        try rig.publish(["a", "b"], to: "q")
        #expect(waiting.bodies.isEmpty)
        try rig.manager.cancel(active, of: active.queue)
        try rig.settle(active.got, .fail)
        #expect(waiting.bodies == ["a", "b"])
    }

    @Test(arguments: [0, 1]) func failedDeliveriesSurviveTheLeaderUnlessTheTableIsFull(ranges: Int) throws {
        let rig = try QueueRig()
        try rig.replica.queueEnvironment.maximumAttemptRanges = 2 * ranges
        try rig.declare("q", ["x-delivery-limit": .int32(2)])
        try rig.publish(["poison"], to: "q")
        for _ in 0..<2 { try rig.settle([try rig.get("q")], .fail) }
        try rig.changeLeader()
        let delivery = try rig.get("q")
        try rig.settle([delivery], .fail)
        #expect(try delivery?.failures == 2 * ranges && rig.exists("dlq.q") == (ranges == 1))
    }

    @Test func aPoisonMessageEndsInItsOwnQueueAndCanBeRedriven() throws {
        let rig = try QueueRig()
        try rig.declare("q", ["x-queue-type": .text("quorum")])
        try rig.publish(["poison"], to: "q")
        try rig.settle([try rig.get("q")], .requeue)
        var failures: [Int] = []
        while let delivery = try rig.get("q") {
            failures.append(delivery.failures)
            try rig.settle([delivery], .fail)
        }
        #expect(failures == Array(0...20))
        let dead = try rig.get("dlq.q")
        #expect(try deaths(dead) == ["q delivery_limit 1"])
        try rig.settle([dead], .requeue)
        try rig.publish(["stranger"], to: "dlq.q")
        #expect(try rig.move("dlq.q").counts == (moved: 1, left: 1))
        #expect(try rig.drain("q") == ["poison"] && rig.drain("dlq.q") == ["stranger"])
    }

    @Test(.slow) func aWaitingQueueReturnsMessagesAfterAFailover() throws {
        let rig = try QueueRig()
        try rig.declare("work", .deadLetters(to: "wait"))
        try rig.declare("wait", .deadLetters(to: "work", ["x-message-ttl": .int32(5_000)]))
        try rig.publish(["job"], to: "work")
        for round in 1...2 {
            try rig.settle([try rig.get("work")], .reject)
            if round == 1 { try rig.changeLeader() }
            #expect(try rig.get("work") == nil)
            rig.cluster.run(milliseconds: 5_100)
        }
        #expect(try deaths(try rig.get("work")) == ["wait expired 2", "work rejected 2"])
    }

    @Test func aCycleWithoutARejectionEnds() throws {
        let rig = try QueueRig()
        try rig.declare("q", .deadLetters(to: "q"))
        try rig.publish(["a"], to: "q", expiration: "30")
        rig.cluster.run(milliseconds: 100)
        #expect(try rig.drain("q").isEmpty && rig.report("dlq.q").spare == 1)
    }

    @Test func aLifetimeOfZeroReachesOnlyAWaitingConsumer() throws {
        let rig = try QueueRig()
        try rig.declare("q", ["x-message-ttl": .int32(0)])
        let taker = try rig.consume("q", room: 1)
        try rig.publish(["a", "b"], to: "q")
        #expect(try taker.bodies == ["a"] && rig.drain("q").isEmpty)
    }

    @Test func aDeadLetterSurvivesTheDeletionOfItsTarget() throws {
        let rig = try QueueRig()
        try rig.declare("q", .deadLetters(to: "target"))
        try rig.declare("target")
        try rig.publish(["a"], to: "q")
        let delivery = try rig.get("q")
        let target = try #require(try rig.replica.broker.topicNumber(named: "target"))
        // A Kafka client's deletion comes before the move in the log, and is not applied when the move is routed.
        _ = try rig.replica.leader?.propose(.topics(.delete(target)), waiter: Writer(rig.cluster), ticket: .max)
        try rig.settle([delivery], .reject)
        #expect(try rig.drain("dlq.q") == ["a"] && rig.drain("q").isEmpty)
    }

    @Test(arguments: ["x-max-length", "x-max-length-bytes"]) func limitsDropTheHeadOrRefuse(limit: ByteString) throws {
        let rig = try QueueRig()
        try rig.declare("dead")
        try rig.declare("drops", .deadLetters(to: "dead", [limit: .int32(2)]))
        try rig.declare("refuses", [limit: .int32(2), "x-overflow": .text("reject-publish")])
        try rig.publish(["a", "b", "c"], to: "drops")
        #expect(try rig.publish(["a", "b", "c"], to: "refuses") == [true, true, false])
        try rig.changeLeader()
        try rig.publish(["d"], to: "drops")
        #expect(try rig.publish(["d"], to: "refuses") == [false])
        #expect(try rig.drain("drops") == ["c", "d"] && rig.drain("dead") == ["a", "b"])
        #expect(try rig.drain("refuses") == ["a", "b"] && rig.publish(["e"], to: "refuses") == [true])
    }

    @Test func aTransactionIsOneEntryOrNothing() throws {
        let rig = try QueueRig { $0.maximumEntryBytes = 200 }
        try rig.declare("in")
        try rig.declare("out", ["x-max-length": .int32(3), "x-overflow": .text("reject-publish")])
        try rig.publish(["job"], to: "in")
        let ack = (try #require(try rig.get("in")?.receipt), Disposition.ack)
        let results = try ["a", "b", "c", "d"].map { try rig.route($0, to: "out") }
        let before = try rig.replica.appliedIndex
        #expect(throws: QueueError.self) { try rig.manager.commit(results, [ack]) }
        rig.cluster.settle()
        #expect(try rig.replica.appliedIndex == before + 1, "an entry counts the refusal")
        try rig.manager.commit(results.dropLast(), [ack])
        rig.cluster.settle()
        #expect(try rig.replica.appliedIndex == before + 2)
        try rig.changeLeader()
        #expect(try rig.drain("in").isEmpty && rig.drain("out") == ["a", "b", "c"])
    }

    @Test(.slow) func unusedQueuesGoButConsumersGetAMinuteAfterAFailover() throws {
        let rig = try QueueRig()
        for name in ["left", "interrupted", "never"] as [ByteString] { try rig.declare(name, autoDelete: true) }
        try rig.declare("expires", ["x-expires": .int32(200)])
        let taker = try rig.consume("left")
        try rig.consume("interrupted")
        try rig.manager.cancel(taker, of: taker.queue)
        rig.cluster.run(milliseconds: 150)
        #expect(try !rig.exists("left") && rig.exists("expires"))
        rig.cluster.run(milliseconds: 100)
        #expect(try !rig.exists("expires"))
        try rig.changeLeader()
        rig.cluster.run(milliseconds: 58_000)
        #expect(try rig.replica.broker.queueCount == 2)
        rig.cluster.run(milliseconds: 3_000)
        #expect(try !rig.exists("interrupted") && rig.exists("never"))
    }

    @Test(.slow) func heldMessagesDoNotKeepTheSegmentsOfLaterOnes() throws {
        let rig = try QueueRig {
            ($0.rewriteCheckInterval, $0.cacheBytes, $0.snapshotIntervalBytes) = (.milliseconds(200), 0, 128 << 10)
        }
        try rig.declare("q")
        let taker = try rig.consume("q")
        let padding = String(repeating: "-", count: 8_000)
        for number in 0..<400 {
            try rig.publish(["\(number)" + padding], to: "q")
            if number % 150 != 0 { try rig.settle([taker.got[number]], .ack) }
            rig.cluster.run(milliseconds: 10)
        }
        rig.cluster.run(milliseconds: 2_000)
        for member in rig.cluster.members { #expect(member.disk.usedBytes < 600_000, "3,200,000 bytes have passed") }
        try rig.changeLeader()
        #expect(try rig.drain("q") == [0, 150, 300].map { "\($0)" + padding })
    }

    @Test func aKafkaBatchThatDoesNotDecodeIsKeptWhole() throws {
        let rig = try QueueRig()
        try rig.declare("q")
        let key = PartitionKey(queue: try #require(try rig.replica.broker.topicNumber(named: "q")))
        for batch in [ByteSlice.batch(["x", "y"], attributes: 1), .batch(["next"])] {
            _ = try rig.replica.leader?.admit(batch, to: key)
        }
        #expect(try rig.drain("q") == ["next"])
        let unreadable = try #require(try rig.get("dlq.q", acknowledges: false)).message
        #expect(try MessageProperties(unreadable.properties).headers?["x-unreadable-batch"] != nil)
        #expect(try RecordBatch.framedHeader(unreadable.body).recordCount == 2)
    }
}
