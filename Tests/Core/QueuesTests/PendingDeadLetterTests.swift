import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

/// The messages of the queue "q" expire at once, and go to "amq.fanout" with `at-least-once`.
struct PendingDeadLetterTests {
    private static let patient: FieldTable = [
        "message-ttl": .int32(10), "dead-letter-exchange": .text("amq.fanout"),
        "dead-letter-strategy": .text("at-least-once"),
    ]

    private let rig: QueueRig

    init() throws {
        rig = try QueueRig()
        try rig.declare("q", ["x-queue-type": .text("quorum")])
        try set(Self.patient, for: "q")
    }

    private func preview(_ definition: FieldTable, for queue: ByteString) throws -> PolicyPreview {
        let preview = PolicyPreview([change(definition, for: queue)], in: "/", try rig.manager)
        while preview.advance() {}
        return preview
    }

    private func change(_ definition: FieldTable, for queue: ByteString) -> PolicyChange {
        .set(Policy(name: queue, pattern: "^\(queue)$", priority: 0, target: .queues, definition: definition))
    }

    private func set(_ definition: FieldTable, for queue: ByteString) throws {
        try rig.ask { $0.change(change(definition, for: queue), in: "/", $1) }
    }

    /// Binds the queue "full", which refuses messages beyond `limit`, and lets four messages expire.
    private func fill(_ limit: Int32, of key: ByteString = "max-length") throws {
        try rig.declare("full")
        try rig.bind("full", to: "amq.fanout")
        var definition: FieldTable = ["overflow": .text("reject-publish")]
        definition[key] = .int32(limit)
        try set(definition, for: "full")
        try rig.publish(["a", "bbb", "c", "d"], to: "q")
        rig.cluster.run(milliseconds: 300)
    }

    @Test func aFullQueueCostsTheOthersNothingAndAPurgeMakesRoom() throws {
        try rig.declare("other")
        try rig.bind("other", to: "amq.fanout")
        try fill(1)
        #expect(try rig.drain("other") == ["a", "bbb", "c", "d"] && rig.manager.totals.pending == 3)
        #expect(try rig.ask { $0.purge(queue: rig.name("full"), by: 0, $1) } == 1)
        #expect(try rig.drain("full") == ["bbb", "c", "d"])
    }

    @Test func aDeletionCountsTheListAndLeavesNothing() throws {
        try fill(0)
        #expect(throws: QueueError.self) {
            try rig.ask { $0.delete(queue: rig.name("full"), ifUnused: false, ifEmpty: true, by: 0, $1) }
        }
        try rig.changeLeader()
        _ = try rig.ask { $0.delete(queue: rig.name("full"), ifUnused: false, ifEmpty: false, by: 0, $1) }
        #expect(
            try rig.replica.broker.losses.queues.dropped == [.deleted: 4]
                && rig.replica.broker.storedTopicNumbers.count == 1)
    }

    @Test func aNewPolicyOfTheSourceDropsNothingThatWaitsForRoom() throws {
        try fill(1)
        try set(["message-ttl": .int32(600_000), "dead-letter-exchange": .text("amq.fanout")], for: "q")
        rig.cluster.run(milliseconds: 1_500)
        #expect(try rig.drain("full") == ["a", "bbb", "c", "d"])
    }

    @Test func previewsCountTheList() throws {
        try fill(1)
        #expect(try preview(["expires": .int32(1_000)], for: "full").dropped == 4)
        #expect(try preview(["max-length": .int32(10)], for: "full").dropped == 0)
        #expect(try preview(["max-length": .int32(2)], for: "full").dropped == 2)
        try set(["max-length": .int32(2)], for: "full")
        rig.cluster.run(milliseconds: 100)
        #expect(try rig.drain("full") == ["c", "d"])
    }

    @Test func aPreviewCountsDeadLettersThatWaitForARoute() throws {
        try rig.publish(["a", "b"], to: "q")
        rig.cluster.run(milliseconds: 300)
        let forgetful: FieldTable = ["message-ttl": .int32(600_000), "dead-letter-exchange": .text("amq.fanout")]
        #expect(try preview(forgetful, for: "q").dropped == 2)
    }

    @Test func aMessageAboveTheByteLimitHoldsUpNobody() throws {
        try fill(2, of: "max-length-bytes")
        #expect(try rig.drain("full") == ["a", "bbb", "c", "d"])
    }

    @Test func theLimitOfTheSourceBoundsTheList() throws {
        var limited = Self.patient
        (limited["max-length"], limited["overflow"]) = (.int32(4), .text("reject-publish"))
        try set(limited, for: "q")
        try fill(1)
        #expect(try rig.publish(["e", "f"], to: "q") == [true, false])
        rig.cluster.run(milliseconds: 300)
        #expect(try rig.drain("full").count == 5 && rig.publish(["g", "h"], to: "q") == [true, true])
    }
}
