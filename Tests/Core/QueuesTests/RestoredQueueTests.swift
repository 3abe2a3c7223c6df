import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

struct RestoredQueueTests {
    private let rig: QueueRig

    init() throws { rig = try QueueRig(count: 1) }

    /// Stores messages in the way of `restore-topic`: first the progress, and then the records.
    private func restore(_ bodies: [String], into queue: ByteString, isCopy: Bool = false) throws {
        let topic = try #require(try rig.replica.broker.topicNumber(named: queue))
        let writer = try Writer(rig.cluster)
        var progress = RestoreProgress(topic: topic, source: 1, isCopy: isCopy)
        progress.after = Int64(bodies.count)
        _ = try rig.replica.leader?.propose(.backups(.saveRestore(progress)), waiter: writer, ticket: 0)
        rig.cluster.settle()
        try rig.publish(bodies, to: queue)
        _ = try rig.replica.leader?.propose(.backups(.endRestore(topic: topic)), waiter: writer, ticket: 0)
        rig.cluster.settle()
    }

    @Test(arguments: ["x-max-length", "x-max-length-bytes"])
    func aLengthLimitDropsOnlyForNewMessages(limit: String) throws {
        var arguments = FieldTable()
        arguments[ByteString(limit)] = .int32(2)
        try rig.declare("q", arguments)
        try restore(["a", "b", "c", "d"], into: "q")
        #expect(try rig.report("q").ready == 4)
        try rig.publish(["e"], to: "q")
        #expect(try rig.drain("q") == ["b", "c", "d", "e"])
        try rig.publish(["f", "g", "h"], to: "q")
        #expect(try rig.drain("q") == ["g", "h"])
    }

    @Test func aRestoredClusterKeepsWhatConsumersHeldOfAFullQueue() throws {
        try rig.declare("q", ["x-max-length": .int32(2)])
        try rig.consume("q", room: 2)
        try rig.publish(["a", "b"], to: "q")
        try rig.publish(["c", "d"], to: "q")
        try rig.cluster.restore(try rig.cluster.survivor().image)
        try rig.cluster.start(rig.cluster.member(1))
        rig.cluster.run(milliseconds: 5_000)
        #expect(try rig.drain("q") == ["a", "b", "c", "d"])
    }

    @Test func aCopyKeepsItsDeadLettersOutOfTheExchangeOfTheOriginal() throws {
        try rig.declare("production")
        try rig.declare("copy", .deadLetters(to: "production", ["x-message-ttl": .int32(1_000)]))
        try restore(["rejected", "expired"], into: "copy", isCopy: true)
        try rig.settle([try rig.get("copy")], .reject)
        rig.cluster.run(milliseconds: 3_000)
        #expect(try rig.drain("production") == [] && rig.drain("dlq.copy") == ["rejected", "expired"])
        #expect(try rig.report("copy").isRestoredCopy && !rig.report("production").isRestoredCopy)
    }

    @Test(arguments: ["jobs", #"a.b+(c)[d]{e}|^$*?\f"#, String(repeating: "x", count: 255)])
    func aRestoredQueueGetsItsOldPolicyForItself(name: String) throws {
        func policy(_ name: ByteString, _ definition: FieldTable) -> Policy {
            Policy(name: name, pattern: "", priority: 7, target: .queues, definition: definition)
        }
        try rig.ask { $0.change(.set(policy("current", ["max-length": .int32(1)])), in: "/", $1) }
        let own = ByteString(name)
        let queue = QueueDeclaration(name: rig.name(own), isDurable: true, isAutoDelete: false, arguments: [:])
        let restored = try rig.manager.policy(restoring: policy("old", ["max-length": .int32(2)]), for: queue)
        try rig.ask { $0.change(.set(restored), in: "/", $1) }
        for (queue, kept) in [(own, ["b", "c"]), ("jobs2", ["c"])] {
            try rig.declare(queue)
            try rig.publish(["a", "b", "c"], to: queue)
            #expect(try rig.drain(queue) == kept)
        }
    }

    @Test func recordsDoNotAgeBeforeARestore() throws {
        let writer = try Writer(rig.cluster)
        let topic = try #require(try rig.replica.broker.topicNumber(named: "t"))
        let change = ConfigChange(name: "retention.ms", value: "60000")
        let command = Command.topics(.configure(topic: topic, changes: [change], replacesAll: false))
        _ = try rig.replica.leader?.propose(command, waiter: writer, ticket: 0)
        try writer.produce(["record"])
        rig.cluster.run(milliseconds: 2_000)
        try rig.cluster.restore(try rig.cluster.survivor().image)
        rig.cluster.clock.advance(milliseconds: 3_600_000)
        try rig.cluster.start(rig.cluster.member(1))
        rig.cluster.run(milliseconds: 2_000)
        let (broker, now) = (try rig.replica.broker, try rig.replica.clusterClock.agreedMilliseconds)
        let start = broker.partition(PartitionKey(topic: topic, partition: 0))?.logStartOffset
        let deletions = [30_000, 120_000].map { broker.retention(ofTopic: topic, at: now + $0).count }
        #expect(start == 0)
        #expect(deletions == [0, 1])
    }
}
