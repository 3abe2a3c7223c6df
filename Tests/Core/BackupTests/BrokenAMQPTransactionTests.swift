import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastQueues
import HoldfastRaft
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// An AMQP transaction writes a debit and a credit to two queues, and a recovery loses a message.
@Suite struct BrokenAMQPTransactionTests {
    private let rig: QueueRig

    init() throws {
        rig = try QueueRig(count: 1)
        try rig.declare("debits")
        try rig.declare("dead")
        try rig.declare("credits", .deadLetters(to: "dead"))
        try rig.manager.commit([rig.route("debit", to: "debits"), rig.route("credit", to: "credits")], [])
        rig.cluster.settle()
    }

    /// Damages the only message of `queue` that is still needed, and returns the report of a recovery.
    private func damage(in queue: ByteString) throws -> LogDamage {
        let (replica, member) = (try rig.replica, rig.cluster.member(1))
        let key = PartitionKey(queue: try #require(replica.broker.topicNumber(named: queue)))
        replica.saveFlushedMark()
        rig.cluster.settle()
        let (path, location) = try member.place(of: try #require(replica.broker.partition(key)?.lowestLiveIndex))
        member.disk.flip(path, byte: Int(location.payloadOffset) + location.payloadLength - 5, mask: 1)
        let damage = try SurvivingNode(
            member.disk.duplicate(seed: 1), settings: rig.cluster.settings.log, entropy: SeededEntropy(seed: 4)
        ).image.damage
        #expect(damage.losses.allSatisfy { $0.hasSuffix("queue \(queue)") } && damage.losses.count == 1)
        return damage
    }

    @Test(arguments: [false, true]) func aLostPartIsReportedAsPartial(isInSnapshot: Bool) throws {
        if isInSnapshot { try rig.replica.snapshots.take() }
        #expect(try damage(in: "credits").hasPartialTransactions)
    }

    @Test func aDeadLetterStaysAPartOfItsTransaction() throws {
        try rig.settle([rig.get("credits")], .reject)
        rig.cluster.run(milliseconds: 100)
        #expect(try damage(in: "dead").hasPartialTransactions)
    }

    @Test(arguments: [false, true]) func aSkippedTransactionIsPartialOnlyIfAPartWasCopied(isCopied: Bool) throws {
        let replica = try rig.replica
        let request = SkipRequest([Position(index: replica.log.lastIndex, term: replica.log.lastTerm)])
        if isCopied { try rig.settle([rig.get("credits")], .reject) }
        rig.cluster.run(milliseconds: 100)
        let survivor = try SurvivingNode(
            rig.cluster.member(1).disk.duplicate(seed: 1), settings: rig.cluster.settings.log,
            entropy: SeededEntropy(seed: 4), skipping: request)
        #expect(survivor.image.damage.hasPartialTransactions == isCopied)
    }

    @Test(arguments: ["second", "dead"]) func aKafkaTransactionWithADeadLetterCannotBeAborted(damaged: String) throws {
        try rig.declare("first", .deadLetters(to: "dead"))
        try rig.declare("second")
        let (replica, writer) = (try rig.replica, try Writer(rig.cluster, topic: "unused"))
        try writer.propose(.transactions(.initialize(name: "payer", timeoutMilliseconds: 60_000, expected: nil)))
        let producer = try #require(replica.broker.transaction(named: "payer")).producer
        for queue in ["first", "second"] as [ByteString] {
            var builder = RecordBatchBuilder(
                producerId: producer.id, producerEpoch: producer.epoch, baseSequence: 0,
                attributes: RecordBatch.transactionalBit)
            builder.append(key: nil, value: ByteSlice(utf8: "an amount"), timestamp: 1_700_000_000_000)
            let key = PartitionKey(queue: try #require(replica.broker.topicNumber(named: queue)))
            _ = replica.leader?.admit(builder.finish(), to: key, mayJoin: true)
            rig.cluster.settle()
        }
        let end = TransactionEnd(name: "payer", producer: producer, commits: true, next: .keep)
        _ = replica.leader?.endTransaction(end, waiter: writer, ticket: 0)
        rig.cluster.settle()
        try rig.settle([rig.get("first")], .reject)
        rig.cluster.run(milliseconds: 100)
        #expect(try damage(in: ByteString(damaged)).hasPartialTransactions)
    }

    @Test func aReleasedDelayedMessageStaysAPartOfItsTransaction() throws {
        let exchange = ExchangeDeclaration(
            name: rig.name("later"), type: .delayed, isDurable: true, isAutoDelete: false, isInternal: false,
            arguments: ["x-delayed-type": .text("fanout")], owner: "")
        try rig.ask { $0.declare(exchange, $1) }
        try rig.declare("due")
        try rig.bind("due", to: "later")
        var properties = MessageProperties()
        properties.headers = ["x-delay": .int32(100)]
        try rig.manager.commit([rig.route("a", to: "debits"), rig.route("b", to: "", by: "later", properties)], [])
        rig.cluster.run(milliseconds: 1_000)
        #expect(try damage(in: "due").hasPartialTransactions)
    }

    @Test func aLaterMessageIsNoPartOfIt() throws {
        #expect(try rig.drain("credits") == ["credit"])
        try rig.publish(["later"], to: "credits")
        #expect(try !damage(in: "credits").hasPartialTransactions)
    }
}
