import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

/// Policies, virtual hosts and notices over time, and across a failover.
struct PolicyTests {
    private let rig: QueueRig

    init() throws { rig = try QueueRig { ($0.stepsPerTurn, $0.hungConsumerTime) = (1_000, .seconds(1)) } }

    /// Sets a policy for all queues, and returns its preview.
    @discardableResult private func set(_ definition: FieldTable) throws -> PolicyPreview {
        let policy = Policy(name: "p", pattern: "", priority: 0, target: .queues, definition: definition)
        let preview = PolicyPreview([.set(policy)], in: "/", try rig.manager)
        while preview.advance() {}
        try rig.ask { $0.change(.set(policy), in: "/", $1) }
        return preview
    }

    @Test(.slow, arguments: [false, true]) func aTimeToLiveHoldsOnlyForLaterMessages(changesLeader: Bool) throws {
        try rig.declare("q")
        try rig.publish(["held", "old"], to: "q")
        let held = try rig.get("q")
        rig.cluster.run(milliseconds: 2_000)
        #expect(try set(["message-ttl": .int32(1_000)]).dropped == 0)
        try rig.publish(["new"], to: "q")
        try rig.settle([held], .requeue)
        if changesLeader { try rig.changeLeader() }
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.drain("q") == ["held", "old"])
    }

    @Test func earlierMessagesKeepTheirLongerTimeToLive() throws {
        try rig.declare("q", ["x-message-ttl": .int32(3_000)])
        try rig.publish(["old"], to: "q")
        try set(["message-ttl": .int32(10)])
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.report("q").ready == 1)
        rig.cluster.run(milliseconds: 1_500)
        #expect(try rig.report("q").ready == 0)
    }

    @Test func aDeletedTimeToLiveRemovesNothing() throws {
        try rig.declare("q")
        try set(["message-ttl": .int32(1_000)])
        try rig.publish(["new"], to: "q")
        try rig.ask { $0.change(.delete("p"), in: "/", $1) }
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.drain("q") == ["new"])
    }

    @Test func aByteLimitCountsTheBacklog() throws {
        try rig.declare("q")
        for _ in 0..<10 { try rig.publish([String(repeating: "x", count: 1_000)], to: "q") }
        #expect(try set(["max-length-bytes": .int32(3_900)]).dropped == 7)
        #expect(try rig.drain("q").count == 3)
    }

    @Test(.slow) func unusedQueuesExpireFromTheChangeOnAndUnderTheNextLeader() throws {
        for number in 0..<30 { try rig.declare(ByteString("q\(number)")) }
        rig.cluster.run(milliseconds: 3_000)
        #expect(try set(["expires": .int32(2_000)]).expiringQueues == 30)
        rig.cluster.run(milliseconds: 1_000)
        #expect(try rig.replica.broker.queueCount == 30)
        try rig.changeLeader()
        rig.cluster.run(milliseconds: 62_000)
        #expect(try rig.replica.broker.queueCount == 0)
    }

    @Test func aPolicyForAllQueuesSparesTheFallbackQueue() throws {
        try rig.declare("q")
        try set(["message-ttl": .int32(10), "dead-letter-exchange": .text("missing")])
        try rig.publish(["a"], to: "q")
        rig.cluster.run(milliseconds: 3_000)
        #expect(try rig.replica.broker.queueCount == 2 && rig.drain("dlq.q") == ["a"])
    }

    @Test func aRestoreHoldsTheExpiryOfAPolicy() throws {
        try rig.declare("q")
        try set(["message-ttl": .int32(60_000)])
        var broker = try rig.replica.broker
        #expect(broker.holdExpiry() == [rig.name("q")])
    }

    @Test(.slow) func theNextLeaderFinishesTheDeletionOfAVirtualHost() throws {
        for number in 0..<40 {
            try rig.declare(ByteString("q\(number)"))
            try rig.bind(ByteString("q\(number)"), to: "amq.fanout")
        }
        // This leader's queues are closed before they see the deletion.
        let manager = try rig.manager
        #expect(manager.log.proposeAtOnce(.virtualHosts(.beginDeletion("/"))))
        manager.close(notifiesWaiters: false)
        rig.cluster.settle()
        #expect(try rig.replica.broker.queueCount == 40 && !rig.replica.hasVirtualHost("/"))
        try rig.changeLeader()
        rig.cluster.run(milliseconds: 2_000)
        let broker = try rig.replica.broker
        #expect(broker.queueCount == 0 && broker.virtualHosts.all.isEmpty && broker.usage(of: .routing).total == 0)
    }

    @Test(.slow) func aQueueThatGrowsWithoutADeliveryIsANotice() throws {
        for name in ["grows", "rests"] as [ByteString] { try rig.declare(name) }
        try rig.publish(["first"], to: "rests")
        func grow(steps: Int) throws {
            for _ in 0..<steps {
                try rig.publish(["more"], to: "grows")
                rig.cluster.run(milliseconds: 5_000)
            }
        }
        try grow(steps: 4)
        #expect(try rig.manager.notices(limit: 5).isEmpty)
        try grow(steps: 5)
        #expect(try rig.manager.notices(limit: 5) == [.growingQueue(QueueName(host: "/", name: "grows"), count: 9)])
        try rig.settle([try rig.get("grows")], .ack)
        #expect(try rig.manager.notices(limit: 5) == [.slowConsumers(QueueName(host: "/", name: "grows"), count: 8)])
    }

    @Test func oneHungConsumerAmongBusyOnesIsANotice() throws {
        try rig.declare("q")
        try rig.publish((0..<20).map { "\($0)" }, to: "q")
        func work() throws {
            for _ in 0..<5 {
                let delivery = try rig.get("q")
                rig.cluster.run(milliseconds: 300)
                try rig.settle([delivery], .ack)
            }
        }
        try work()
        let held = try rig.get("q")
        #expect(try rig.manager.notices(limit: 5).isEmpty)
        try work()
        #expect(try rig.manager.notices(limit: 5).count == 1)
        try rig.settle([held], .ack)
        #expect(try rig.manager.notices(limit: 5).isEmpty)
    }
}
