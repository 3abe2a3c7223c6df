import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastSimulator
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication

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
        #expect(damage.losses.map { $0.hasSuffix("queue \(queue)") } == [true])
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

    @Test func aLaterMessageIsNoPartOfIt() throws {
        #expect(try rig.drain("credits") == ["credit"])
        try rig.publish(["later"], to: "credits")
        #expect(try !damage(in: "credits").hasPartialTransactions)
    }
}
