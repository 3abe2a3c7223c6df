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

/// One message or request causes a bounded amount of work, however it is multiplied on its way.
struct QueueAmplificationTests {
    private static func names(_ prefix: String, _ count: Int) -> [ByteString] {
        (0..<count).map { ByteString("\(prefix)\($0)") }
    }

    private static func fan(
        _ rig: QueueRig, _ exchange: ByteString, to names: [ByteString], _ table: FieldTable
    ) throws {
        for name in names {
            try rig.declare(name, table)
            try rig.bind(name, to: exchange)
        }
    }

    @Test func theCopiesOfAPublishCountForItsDeadLetters() throws {
        let rig = try QueueRig(count: 1) { $0.maximumQueuesPerMessage = 10 }
        let expiring: FieldTable = ["x-message-ttl": .int32(0), "x-dead-letter-exchange": .text("amq.direct")]
        try Self.fan(rig, "amq.fanout", to: Self.names("a", 4), expiring)
        try Self.fan(rig, "amq.direct", to: Self.names("b", 4), [:])
        #expect(try rig.manager.publish(try rig.route("one", to: "", by: "amq.fanout")))
        rig.cluster.run(milliseconds: 200)
        for name in Self.names("b", 4) { #expect(try rig.drain(name) == []) }
        for name in Self.names("dlq.a", 4) { #expect(try rig.get(name)?.problem == .tooCostly) }
    }

    @Test func refusedCopiesGetOnlyTheRoomThatIsLeftInTheEntry() throws {
        let rig = try QueueRig(count: 1) { $0.maximumQueueEntryBytes = 100_000 }
        let full: FieldTable = ["x-max-length": .int32(0), "x-overflow": .text("reject-publish-dlx")]
        try rig.declare("dead")
        try Self.fan(rig, "amq.fanout", to: Self.names("full", 4), .deadLetters(to: "dead", full))
        try Self.fan(rig, "amq.fanout", to: Self.names("free", 5), [:])
        try Self.fan(rig, "amq.fanout", to: ["more"], .deadLetters(to: "dead", full))
        let publication = try rig.route(String(repeating: "x", count: 9_700), to: "", by: "amq.fanout")
        #expect(try !rig.manager.publish(publication) && rig.manager.openBytes <= 100_000)
        rig.cluster.settle()
        for name in Self.names("free", 5) { #expect(try rig.drain(name).count == 1) }
    }

    @Test(arguments: [(count: 2, hasCopies: true), (count: 20, hasCopies: false)])
    func copiesOfHeadersNeverMakeATransactionTooLarge(count: Int, hasCopies: Bool) throws {
        let rig = try QueueRig(count: 1) { $0.maximumQueueEntryBytes = 100_000 }
        try rig.declare("q")
        var properties = MessageProperties()
        properties.headers = ["h": .text(ByteString(String(repeating: "y", count: 4_000)))]
        try rig.manager.commit(Array(repeating: try rig.route("m", to: "q", properties), count: count), [])
        let bytes = try rig.manager.openBytes
        #expect((bytes > 8_000 * count) == hasCopies)
        rig.cluster.settle()
        #expect(try rig.drain("q").count == count)
    }

    @Test func aMessageThatNoConsumerCanTakeDoesNotCircle() throws {
        let rig = try QueueRig(count: 1)
        try rig.declare("q")
        try rig.declare("dlq.q", .deadLetters(to: "q", ["x-message-ttl": .int32(0)]))
        let taker = QueueRig.Taker(room: 10)
        var options = ConsumerOptions()
        options.maximumPropertyBytes = 100
        _ = try rig.ask { $0.consume(rig.name("q"), with: taker, options: options, by: 1, $1) }
        try rig.publish("wide", to: "q", headers: ["h": .text(ByteString(String(repeating: "y", count: 200)))])
        rig.cluster.run(milliseconds: 200)
        #expect(try rig.report("q").counters.deadLettered == 1 && rig.get("dlq.dlq.q")?.problem == .cycle)
    }

    @Test(.slow) func manyReturnedMessagesKeepTheirOrderOverSeveralTurns() throws {
        let rig = try QueueRig(count: 1) { $0.stepsPerTurn = 200 }
        try rig.declare("q")
        let bodies = (0..<500).map { "\($0)" }
        try rig.publish(bodies, to: "q")
        let taker = try rig.consume("q", room: 500)
        try #require(rig.cluster.run(until: { taker.room == 0 }))
        rig.cluster.maximumTurnSteps = 0
        try rig.settle(taker.got.reversed(), .requeue)
        #expect(rig.cluster.maximumTurnSteps < 1_000)
        #expect(try rig.drain("q") == bodies)
    }

    @Test func aTransactionHasALimitOnItsCopies() throws {
        let rig = try QueueRig(count: 1) { $0.maximumQueuesPerMessage = 4 }
        try Self.fan(rig, "amq.fanout", to: ["a", "b"], [:])
        let (manager, publication) = (try rig.manager, try rig.route("one", to: "", by: "amq.fanout"))
        #expect(throws: QueueError.self) { try manager.commit(Array(repeating: publication, count: 11), []) }
        try manager.commit(Array(repeating: publication, count: 10), [])
        #expect(try rig.drain("a").count == 10)
    }

    @Test func aDeadLetterIsRoutedByItsHiddenKeys() throws {
        let rig = try QueueRig(count: 1)
        try rig.declare("q", ["x-dead-letter-exchange": .text("amq.direct")])
        try rig.declare("audit")
        try rig.bind("audit", to: "amq.direct", key: "secret")
        try rig.publish("job", to: "q", headers: ["BCC": .array([.text("secret")])])
        try rig.settle([try rig.get("q")], .reject)
        let letter = try #require(try rig.get("audit"))
        #expect(try letter.headers?["BCC"] == nil)
        #expect(try letter.headers?["x-death"]?.array?.first?.table?["routing-keys"] == .array([.text("q")]))
    }

    // MARK: Kafka clients

    @Test func aFullQueueRefusesKafkaRecords() throws {
        let rig = try QueueRig()
        try rig.declare("q", ["x-max-length": .int32(2), "x-overflow": .text("reject-publish")])
        for value in ["a", "b", "c"] { try rig.produce(ByteString(value), to: "q", headers: []) }
        #expect(try rig.drain("q") == ["a", "b"])
        try rig.produce("d", to: "q", headers: [])
        #expect(try rig.drain("q") == ["d"])
    }

    private final class Waiter: CommitWaiter {
        func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {}
    }

    /// Returns false if the leader refuses to propose the command.
    private static func propose(_ command: Command, _ rig: QueueRig) throws -> Bool {
        defer { rig.cluster.settle() }
        guard case .appended = try rig.replica.leader?.propose(command, waiter: Waiter(), ticket: 0) else {
            return false
        }
        return true
    }

    @Test(.slow) func requestsWaitUntilACostlyDeletionIsApplied() throws {
        let rig = try QueueRig { $0.stepsPerTurn = 2_000 }
        try rig.declare("q")
        let key = PartitionKey(queue: try #require(try rig.replica.broker.topicNumber(named: "q")))
        for group in 0..<300 {
            let commit = OffsetCommand.commit(group: "g\(group)", offsets: [CommittedOffset(key: key, offset: 0)])
            try #require(try Self.propose(.offsets(commit), rig))
        }
        let manager = try rig.manager
        manager.delete(queue: rig.name("q"), ifUnused: false, ifEmpty: false, by: 0) { _ in }
        var busyTurns = 0
        while rig.cluster.step() { if manager.isBusy { busyTurns += 1 } }
        let isBusy = manager.isBusy
        #expect(try busyTurns > 2 && !isBusy && !rig.exists("q"))
    }

    @Test func aNewLeaderCountsTheMessagesOfADeletedTopic() throws {
        let rig = try QueueRig()
        try rig.declare("q")
        try rig.publish(["a", "b"], to: "q")
        try rig.changeLeader()
        let number = try #require(try rig.replica.broker.topicNumber(named: "q"))
        #expect(
            try Self.propose(.topics(.delete(number)), rig) && rig.replica.broker.losses.queues.dropped == [.deleted: 2]
        )
    }

    @Test func groupsAndTransactionalIDsHaveALimitInBytes() throws {
        let rig = try QueueRig(count: 1) { ($0.limits[.groups], $0.limits[.transactions]) = (10_000, 6_000) }
        try rig.declare("q")
        let key = PartitionKey(queue: try #require(try rig.replica.broker.topicNumber(named: "q")))
        func commit(_ group: ByteString, bytes: Int) throws -> Bool {
            let offset = CommittedOffset(
                key: key, offset: 0, metadata: ByteString(String(repeating: "m", count: bytes)))
            return try Self.propose(.offsets(.commit(group: group, offsets: [offset])), rig)
        }
        #expect(try commit("a", bytes: 0) && commit("b", bytes: 5_000) && !commit("c", bytes: 5_000))
        #expect(try commit("a", bytes: 3_000) && !commit("a", bytes: 5_000) && commit("a", bytes: 3_000))
        #expect(try Self.propose(.groups(.delete("b")), rig) && commit("c", bytes: 5_000))
        func initialize(_ name: ByteString) throws -> Bool {
            try Self.propose(.transactions(.initialize(name: name, timeoutMilliseconds: 1_000, expected: nil)), rig)
        }
        let long = String(repeating: "t", count: 1_700)
        #expect(try initialize(ByteString(long)) && initialize(ByteString(long)))
        let open = try #require(try rig.replica.broker.transaction(named: ByteString(long)))
        let begin = TransactionCommand.add(name: open.name, producer: open.producer, partitions: [key], group: nil)
        #expect(
            try Self.propose(.transactions(begin), rig) && !initialize(ByteString(long + "2")) && initialize("short"))
    }
}
