import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords
import HoldfastTestCluster
import Testing

@testable import HoldfastQueues
@testable import HoldfastTestRigs

struct SpareMessageTests {
    /// The queue `dlq.q` has the spare messages a and c, and between them b, which has exceeded its delivery limit.
    private func mixedQueue() throws -> QueueRig {
        let rig = try QueueRig()
        try rig.declare("q", ["x-delivery-limit": .int32(0)])
        try rig.publish(["a", "b", "c"], to: "q")
        for disposition in [Disposition.reject, .fail, .reject] {
            try rig.settle([try rig.get("q")], disposition)
            rig.cluster.run(milliseconds: 100)
        }
        return rig
    }

    private func limit(_ rig: QueueRig, to room: Int64) throws {
        let now = try rig.replica.clusterClock.agreedMilliseconds
        let queue = try #require(try rig.replica.broker.spareQueue(try rig.report("dlq.q").number, at: now))
        try rig.manager.limitSpareMessages(of: [queue], to: room)
        rig.cluster.run(milliseconds: 200)
    }

    @Test func onlySpareMessagesGiveWayEvenAfterAFailover() throws {
        let rig = try mixedQueue()
        try rig.changeLeader()
        #expect(try rig.report("dlq.q").spare == 2 && rig.report("q").losses.droppedCount == 0)
        try limit(rig, to: 0)
        #expect(try rig.report("dlq.q").losses.dropped == [.spare: 2])
        #expect(try rig.manager.notices(limit: 5) == [.spareDropped(rig.name("dlq.q"))])
        #expect(try rig.drain("dlq.q") == ["b"])
    }

    @Test func theOldestSpareMessageGoesFirstAndAHeldOneStays() throws {
        let rig = try mixedQueue()
        let bytes = try rig.replica.broker.spareQueue(try rig.report("dlq.q").number, at: 0)?.bytes
        try limit(rig, to: try #require(bytes) * 3 / 4)
        let held = [try rig.get("dlq.q"), try rig.get("dlq.q")]
        #expect(held.map { $0?.message.body.text } == ["b", "c"])
        #expect(try held.map { try $0?.problem } == [.noExchange, .rejected])
        try limit(rig, to: 0)
        try rig.settle(held, .requeue)
        #expect(try rig.drain("dlq.q") == ["b", "c"])
    }

    @Test func aRejectionNeverWaitsForRoom() throws {
        let rig = try mixedQueue()
        try limit(rig, to: 0)
        try rig.publish(["d"], to: "q")
        try rig.settle([try rig.get("q")], .reject)
        #expect(try rig.report("q").unacked == 0 && rig.report("q").losses.dropped == [.rejected: 1])
    }

    @Test(arguments: [false, true]) func nothingIsKeptOfATemporaryQueueOrWithoutTheSetting(isTemporary: Bool) throws {
        let rig = try QueueRig { $0.keepsSpareMessages = isTemporary }
        try rig.declare("q", autoDelete: isTemporary)
        try rig.publish(["a"], to: "q")
        try rig.settle([try rig.get("q")], .reject)
        #expect(try !rig.exists("dlq.q") && rig.report("q").losses.dropped == [.rejected: 1])
    }

    @Test func anApplicationsOwnQueueGetsNoSpareMessages() throws {
        let rig = try QueueRig()
        for queue in ["q", "dlq.q"] as [ByteString] { try rig.declare(queue) }
        try rig.publish(["a"], to: "q")
        try rig.settle([try rig.get("q")], .reject)
        rig.cluster.run(milliseconds: 100)
        #expect(try rig.drain("dlq.q") == [] && rig.drain("dlq2.q") == ["a"])
    }

    @Test func aMoveKeepsTheOrderAndStopsAtAFullTarget() throws {
        let rig = try mixedQueue()
        try rig.declare("small", ["x-max-length": .int32(2)])
        let result = try rig.move("dlq.q", to: .queue(rig.name("small")))
        #expect(result.counts == (moved: 2, left: 1) && result.obstacle == .targetFull && result.next == nil)
        #expect(try rig.report("small").spare == 0 && rig.report("dlq.q").spare == 1)
        #expect(try rig.drain("small") == ["a", "b"] && rig.drain("dlq.q") == ["c"])
    }

    @Test func aFloodDisplacesOnlyItsOwnMessages() {
        #expect(SpareBudget.shares(of: 70, for: [90, 10, 50]) == [30, 10, 30])
        #expect(SpareBudget.shares(of: 150, for: [90, 10, 50]) == [90, 10, 50])
        #expect(
            [0, 200, 500, 900, 1_000].map { SpareBudget.room(capacity: 1_000, others: $0) } == [300, 100, 50, 25, 0])
    }
}
