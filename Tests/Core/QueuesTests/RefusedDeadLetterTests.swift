import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestSupport
import Testing

@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

/// A full queue with `reject-publish-dlx` treats a dead letter like a publish, as in RabbitMQ.
struct RefusedDeadLetterTests {
    private static let holdsOne: FieldTable = ["x-max-length": .int32(1), "x-overflow": .text("reject-publish-dlx")]

    @Test(arguments: [false, true]) func aFullQueuePassesAnExpiredMessageOn(hasSibling: Bool) throws {
        let rig = try QueueRig(count: 1)
        try rig.declare("spill")
        try rig.declare("small", .deadLetters(to: "spill", Self.holdsOne))
        try rig.declare("large")
        try rig.bind("small", to: "amq.fanout")
        if hasSibling { try rig.bind("large", to: "amq.fanout") }
        try rig.declare("q", ["x-message-ttl": .int32(10), "x-dead-letter-exchange": .text("amq.fanout")])
        try rig.publish(["a", "b", "c"], to: "q")
        rig.cluster.run(milliseconds: 500)
        #expect(try rig.report("q").counters.deadLettered == 3 && rig.replica.broker.losses.queues.dropped.isEmpty)
        #expect(try rig.drain("small") == ["a"])
        #expect(try rig.drain("spill") == ["b", "c"])
        #expect(try rig.drain("large") == (hasSibling ? ["a", "b", "c"] : []))
        #expect(try rig.drain("q") == [])
    }

    @Test func fullQueuesInARowPassAMessageOn() throws {
        let rig = try QueueRig(count: 1)
        try rig.declare("spill")
        try rig.declare("second", .deadLetters(to: "spill", Self.holdsOne))
        try rig.declare("first", .deadLetters(to: "second", Self.holdsOne))
        try rig.declare("q", .deadLetters(to: "first", ["x-message-ttl": .int32(10)]))
        try rig.publish(["a", "b", "c"], to: "q")
        rig.cluster.run(milliseconds: 500)
        #expect(try rig.drain("first") == ["a"] && rig.drain("second") == ["b"] && rig.drain("spill") == ["c"])
    }

    @Test func aRejectedMessageStillGoesToTheQueueOfItsSource() throws {
        let rig = try QueueRig(count: 1)
        try rig.declare("spill")
        try rig.declare("small", .deadLetters(to: "spill", Self.holdsOne))
        try rig.declare("q", .deadLetters(to: "small"))
        try rig.publish(["first"], to: "small")
        try rig.publish(["a"], to: "q")
        try rig.settle([try rig.get("q")], .reject)
        rig.cluster.run(milliseconds: 500)
        #expect(try rig.drain("dlq.q") == ["a"])
        #expect(try rig.drain("spill") == [])
    }
}
