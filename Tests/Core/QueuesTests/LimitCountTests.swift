import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

/// The limits of the queue "q" meet Kafka transactions and a recovery.
final class LimitCountTests: CommitWaiter {
    private let rig: QueueRig
    private let orders = (0..<8).map { "order \($0)" }

    init() throws { rig = try QueueRig() }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {}

    private var leader: Leader { get throws { try #require(try rig.replica.leader) } }

    /// Begins the transaction `name` with one batch.
    @discardableResult private func begin(_ name: ByteString, _ values: [String]) throws -> AdmissionOutcome? {
        let command = TransactionCommand.initialize(name: name, timeoutMilliseconds: 60_000, expected: nil)
        _ = try leader.propose(.transactions(command), waiter: self, ticket: 0)
        rig.cluster.settle()
        let producer = try #require(try rig.replica.broker.transaction(named: name)).producer
        let batch = ByteSlice.batch(
            values, producer: producer.id, epoch: producer.epoch, sequence: 0, attributes: RecordBatch.transactionalBit)
        defer { rig.cluster.settle() }
        return try leader.admit(batch, to: PartitionKey(queue: 0), mayJoin: true)
    }

    private func end(_ name: ByteString, commits: Bool) throws {
        let producer = try #require(try rig.replica.broker.transaction(named: name)).producer
        let end = TransactionEnd(name: name, producer: producer, commits: commits, next: .keep)
        _ = try leader.endTransaction(end, waiter: self, ticket: 0)
        rig.cluster.settle()
    }

    @Test func markersPushOutNothing() throws {
        try rig.declare("q", ["x-max-length": .int32(8)])
        for order in orders {
            try begin(ByteString(order), [order])
            try end(ByteString(order), commits: true)
        }
        #expect(try rig.report("q").ready == 8)
        #expect(try rig.drain("q") == orders)
    }

    @Test(arguments: [false, true]) func abortedRecordsPushOutNothing(changesLeader: Bool) throws {
        try rig.declare("q", ["x-max-length": .int32(8)])
        try rig.publish(Array(orders[..<4]), to: "q")
        try begin("t", Array(repeating: "never", count: 10))
        try rig.publish(Array(orders[4...]), to: "q")
        if changesLeader { try rig.changeLeader() }
        try end("t", commits: false)
        #expect(try rig.drain("q") == orders)
    }

    @Test func anAbortInAnEmptyQueueCountsAsNoDrop() throws {
        try rig.declare("q")
        try begin("t", orders)
        try end("t", commits: false)
        #expect(
            try rig.report("q").ready == 0 && rig.replica.broker.losses.queues.dropped.values.allSatisfy { $0 == 0 })
    }

    @Test func anOpenTransactionFillsAQueueOnlyForOtherTransactions() throws {
        try rig.declare("q", ["x-max-length": .int32(2), "x-overflow": .text("reject-publish")])
        try begin("t", orders)
        #expect(try begin("other", ["x"]) == .rejected(.queueFull))
        #expect(try rig.publish(["a", "b", "c"], to: "q") == [true, true, false])
    }

    @Test(.slow, arguments: [false, true]) func timeBehindATransactionDoesNotCount(changesLeader: Bool) throws {
        try rig.declare("q", ["x-message-ttl": .int32(2_000)])
        try begin("t", ["own"])
        try rig.publish(["behind"], to: "q")
        rig.cluster.run(milliseconds: 3_000)
        try end("t", commits: true)
        if changesLeader { try rig.changeLeader() }
        #expect(try rig.report("q").ready == 2 && rig.drain("q").count == 2)
        try begin("late", ["expires"])
        try end("late", commits: true)
        rig.cluster.run(milliseconds: 2_500)
        #expect(try rig.drain("q").isEmpty)
    }

    @Test(arguments: [false, true]) func messagesBehindATransactionAreASurplus(hasConsumer: Bool) throws {
        try rig.declare("q", ["x-max-length": .int32(2)])
        let taker = hasConsumer ? try rig.consume("q", room: 1) : nil
        try begin("t", ["never"])
        try rig.publish(orders, to: "q")
        try end("t", commits: false)
        rig.cluster.run(milliseconds: 100)
        #expect(try (taker?.bodies ?? []) + rig.drain("q") == (hasConsumer ? orders : Array(orders[6...])))
        try rig.publish(orders, to: "q")
        #expect(try rig.drain("q") == Array(orders[6...]))
    }

    @Test(arguments: [false, true]) func messagesBehindATransactionPushOutNoDeadLetter(hasConsumer: Bool) throws {
        try rig.declare("q", ["x-max-length": .int32(2), "x-overflow": .text("reject-publish")])
        try rig.declare("source", .deadLetters(to: "q", ["x-message-ttl": .int32(0)]))
        let taker = hasConsumer ? try rig.consume("q", room: 1) : nil
        try begin("t", ["never"])
        for order in orders { try rig.publish([order], to: "source") }
        rig.cluster.run(milliseconds: 100)
        try end("t", commits: false)
        rig.cluster.run(milliseconds: 100)
        #expect(try (taker?.bodies ?? []) + rig.drain("q") == (hasConsumer ? orders : Array(orders[..<2])))
    }

    @Test(.slow, arguments: [false, true]) func aNewLeaderDropsOnlyForNewMessages(hasPolicy: Bool) throws {
        func setLimit(_ length: Int32) throws {
            let definition: FieldTable = ["max-length": .int32(length)]
            let policy = Policy(name: "p", pattern: "", priority: 0, target: .queues, definition: definition)
            try rig.ask { $0.change(.set(policy), in: "/", $1) }
        }
        if hasPolicy { try setLimit(4) }
        try rig.declare("q", hasPolicy ? [:] : ["x-max-length": .int32(4)])
        try rig.consume("q", room: 4)
        try rig.publish(Array(orders[..<4]), to: "q")
        try rig.publish(Array(orders[4...]), to: "q")
        for _ in 0..<2 {
            try rig.changeLeader()
            rig.cluster.run(milliseconds: 500)
            #expect(try rig.report("q").ready == 8)
        }
        try rig.publish(["new"], to: "q")
        #expect(try rig.report("q").ready == 8)
        try setLimit(1)
        #expect(try rig.drain("q") == ["new"])
    }

    @Test func aStreamsByteLimitCountsNoAbortedRecords() throws {
        try rig.declare("q", ["x-queue-type": .text("stream"), "x-max-length-bytes": .int32(4_000)])
        try rig.publish(orders, to: "q")
        func logStart() throws -> Int64? { try rig.replica.broker.partition(PartitionKey(queue: 0))?.logStartOffset }
        let large = [String(repeating: "x", count: 10_000)]
        try begin("t", large)
        try end("t", commits: false)
        try begin("later", large)
        rig.cluster.run(milliseconds: 100)
        #expect(try logStart() == 0)
        try end("later", commits: true)
        rig.cluster.run(milliseconds: 100)
        #expect(try logStart() ?? 0 >= 8)
    }

    @Test func theTimeBeforeARecoveryDoesNotCount() throws {
        let rig = try QueueRig(count: 1)
        try rig.declare("q", ["x-message-ttl": .int32(3_000)])
        try rig.publish(orders, to: "q")
        try rig.cluster.restore(try rig.cluster.survivor().image)
        rig.cluster.clock.advance(milliseconds: 60_000)
        try rig.cluster.start(rig.cluster.member(1))
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.report("q").ready == 8)
        rig.cluster.run(milliseconds: 3_000)
        #expect(try rig.report("q").ready == 0)
    }
}
