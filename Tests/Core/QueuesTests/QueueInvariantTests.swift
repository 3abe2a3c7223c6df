import HoldfastBroker
import HoldfastBytes
import HoldfastTestCluster
import Testing

@testable import HoldfastQueues
@testable import HoldfastTestRigs

/// `checkInvariants` must find bad states that are made by hand.
@Suite struct QueueInvariantTests {
    private let rig: QueueRig
    private let queue: LeaderQueue

    /// Offset 0 is unacked, 1 is settled, and 2 is ready.
    init() throws {
        rig = try QueueRig(count: 1)
        try rig.declare("q")
        try rig.publish(["a", "b", "c"], to: "q")
        _ = try rig.get("q")
        try rig.settle([try rig.get("q")], .ack)
        let found = try rig.manager.registry.queue(named: rig.name("q"))
        queue = try #require(found)
    }

    private func expectBroken(_ text: String) throws {
        let broken = try rig.manager.checkInvariants()
        #expect(broken?.contains(text) == true, "\(broken ?? "nothing is found")")
    }

    @Test func aGoodStatePasses() throws { #expect(try rig.manager.checkInvariants() == nil) }

    @Test func aSettledMessageIsNotReady() throws {
        queue.messages.requeue(.init(offset: 1, size: 1, priority: 0))
        try expectBroken("both ready and settled")
    }

    @Test func aDeadLetterIsNotReady() throws {
        queue.backlog(for: .rejected).append(2, bytes: 1, .rejected)
        try expectBroken("both ready and a dead letter")
    }

    @Test func theUnackedMessagesOfConsumersAreCounted() throws {
        try rig.consume("q", room: 0).unacked = 2
        try expectBroken("counts 1 unacked messages, but its clients have 2")
    }

    @Test func uncommittedMessagesAreInAnEntry() throws {
        #expect(try rig.manager.publish(try rig.route("d", to: "q")) && rig.manager.checkInvariants() == nil)
        queue.uncommitted.add(bytes: 1)
        try expectBroken("counts 1 uncommitted messages")
    }

    @Test func cachedBytesAreCounted() throws {
        queue.cache = ReadCache()
        try expectBroken("the queues have 0 bytes")
    }

    @Test func theCheapCheckLooksAtTheQueuesOfTheLastTurn() throws {
        let (manager, leader) = (try rig.manager, try #require(rig.cluster.leader))
        queue.uncommitted.add(bytes: 1)
        manager.wake(queue.id)
        leader.endTurn()
        #expect(manager.checkInvariants(onlyRecent: true) != nil)
        leader.endTurn()
        #expect(manager.checkInvariants(onlyRecent: true) == nil)
    }
}
