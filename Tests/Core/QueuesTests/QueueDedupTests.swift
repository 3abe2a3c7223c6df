import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastTestRigs

/// Deduplication in the queue `q`. The body of each message is its id.
final class QueueDedupTests: CommitWaiter {
    private let rig: QueueRig

    init() throws { rig = try QueueRig() }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {}

    private var leader: Leader { get throws { try #require(try rig.replica.leader) } }

    private func declare(_ more: FieldTable = [:]) throws {
        var arguments = more
        arguments["x-dedup-window-ms"] = .int32(3_000)
        try rig.declare("q", arguments)
    }

    private func message(_ id: String, by exchange: ByteString = "") throws -> Publication {
        var properties = MessageProperties()
        properties.messageID = ByteString(id)
        return try rig.route(id, to: "q", by: exchange, properties)
    }

    @discardableResult private func publish(_ ids: String..., by exchange: ByteString = "") throws -> [Bool] {
        defer { rig.cluster.settle() }
        return try ids.map { try rig.manager.publish(try message($0, by: exchange)) }
    }

    private func produce(_ ids: String..., in producer: ProducerIdentity? = nil) throws {
        _ = try leader.admit(ids: ids, to: 0, in: producer)
        rig.cluster.settle()
    }

    private func transactionalProducer() throws -> ProducerIdentity {
        let command = TransactionCommand.initialize(name: "t", timeoutMilliseconds: 60_000, expected: nil)
        _ = try leader.propose(.transactions(command), waiter: self, ticket: 0)
        rig.cluster.settle()
        return try #require(try rig.replica.broker.transaction(named: "t")).producer
    }

    private func end(_ producer: ProducerIdentity, commits: Bool) throws -> Bool {
        let end = TransactionEnd(name: "t", producer: producer, commits: commits, next: .keep)
        return if case .appended = try leader.endTransaction(end, waiter: self, ticket: 0) { true } else { false }
    }

    @Test(.slow) func aWindowOutlivesTheLeaderAndThenEnds() throws {
        try declare()
        try rig.declare("plain")
        for queue in ["q", "plain"] as [ByteString] { try rig.bind(queue, to: "amq.fanout") }
        try publish("a", "a", "", "", by: "amq.fanout")
        #expect(try rig.drain("q") == ["a", "", ""] && rig.drain("plain") == ["a", "a", "", ""])
        try rig.changeLeader()
        try publish("a", "b")
        rig.cluster.run(milliseconds: 3_200)
        try publish("a")
        #expect(try rig.drain("q") == ["b", "a"] && rig.replica.broker.dedup.duplicateCount == 2)
    }

    /// Fixed intervals of 10 seconds would take 12 entries.
    @Test(.slow) func anIdleLeaderLogsTheTimeAtGrowingIntervals() throws {
        let single = try QueueRig(count: 1)
        try single.declare("q", ["x-dedup-window-ms": .int32(86_400_000)])
        _ = try single.replica.leader?.admit(ids: ["a"], to: 0)
        single.cluster.settle()
        var times = [try single.replica.broker.dedup.clock]
        for _ in 0..<24 {
            single.cluster.run(milliseconds: 5_000)
            let time = try single.replica.broker.dedup.clock
            if time != times.last { times.append(time) }
        }
        #expect((6...9).contains(times.count - 1))
        #expect(try single.replica.broker.dedup.idCount == 1)
    }

    @Test func aFullQueueTakesDuplicatesAndForgetsWhatItRefuses() throws {
        try declare(["x-max-length": .int32(2), "x-overflow": .text("reject-publish")])
        #expect(try publish("a", "b", "c", "a") == [true, true, false, true])
        #expect(throws: QueueError.full(rig.name("q"))) { try self.rig.manager.commit([try self.message("d")], []) }
        #expect(try rig.drain("q") == ["a", "b"])
        try rig.manager.commit(try ["a", "c", "d", "c"].map { try message($0) }, [])
        #expect(try rig.drain("q") == ["c", "d"])
    }

    @Test(.slow) func manyGapsPushNoMessageOut() throws {
        try declare(["x-max-length": .int32(2)])
        for _ in 0..<28 {
            _ = try leader.admit(ids: Array(repeating: "a", count: 10_000), to: 0)
            rig.cluster.settle()
        }
        #expect(try rig.replica.broker.dedup.duplicateCount == 279_999 && rig.drain("q") == ["a"])
    }

    @Test func gapsAreNoMessages() throws {
        try declare(["x-max-length": .int32(2)])
        try produce("a", "a", "b", "a")
        try produce("b")
        #expect(try rig.report("q").ready == 2 && rig.drain("q") == ["a", "b"])
        try produce("a", "b")
        #expect(try rig.report("q").ready == 0 && rig.report("q").losses.droppedCount == 0)
    }

    @Test func gapsTakeNoCreditOfAWaitingConsumer() throws {
        try declare(["x-message-ttl": .int32(0)])
        let taker = try rig.consume("q", room: 2)
        try produce("a", "a", "a", "b")
        #expect(taker.bodies == ["a", "b"])
    }

    @Test func aDeadLetterIsNotADuplicate() throws {
        try declare(.deadLetters(to: "q"))
        try publish("a")
        try rig.settle([try rig.get("q")], .reject)
        #expect(try rig.drain("q") == ["a"])
    }

    @Test(arguments: [true, false]) func aBatchWaitsForTheEndOfItsOriginalsTransaction(commits: Bool) throws {
        try declare()
        let producer = try transactionalProducer()
        try produce("a", "b", "a", in: producer)
        try rig.changeLeader()
        #expect(try rig.get("q") == nil && leader.admit(ids: ["c", "a"], to: 0) == .rejected(.originalInTransaction))
        #expect(try end(producer, commits: commits))
        try produce("c", "a")
        #expect(try rig.drain("q") == (commits ? ["a", "b", "c"] : ["c", "a"]))
    }

    @Test(arguments: [true, false]) func aPublishLeavesTheTransactionWithItsIDAlone(commits: Bool) throws {
        try declare()
        let producer = try transactionalProducer()
        try produce("b", "a", in: producer)
        let (manager, duplicate) = (try rig.manager, try message("a"))
        #expect(try manager.awaitsTransaction(duplicate) && !manager.awaitsTransaction(try message("c")))
        #expect(try publish("a") == [false])
        #expect(throws: QueueError.broker(.originalInTransaction)) { try manager.commit([duplicate], []) }
        #expect(try end(producer, commits: commits) && publish("a") == [true])
        #expect(try rig.drain("q") == (commits ? ["b", "a"] : ["a"]))
    }
}
