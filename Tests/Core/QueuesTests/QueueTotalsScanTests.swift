import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import Testing

@testable import HoldfastTestRigs

struct QueueCensusTests {
    @Test func queuesThatAreDeletedDuringACensusCountOnce() throws {
        let rig = try QueueRig()
        for name in ["a", "b", "c", "d"] as [ByteString] {
            try rig.declare(name)
            try rig.publish(["1", "2"], to: name)
        }
        var scan = QueueTotalsScan(try rig.manager)
        #expect(scan.proceed(limit: 2) == nil)
        for name in ["a", "d"] as [ByteString] {
            _ = try rig.ask { $0.delete(queue: rig.name(name), ifUnused: false, ifEmpty: false, by: 0, $1) }
        }
        #expect(scan.proceed(limit: 2)?.counters.published == 8)
        let later = try rig.manager.totals
        #expect(later.counters.published == 8 && later.queues == 2 && later.ready == 4)
    }

    @Test func aNewLeaderCountsQueuesThatItHasNotUsed() throws {
        let rig = try QueueRig()
        try rig.declare("a")
        try rig.publish(["1", "2"], to: "a")
        try rig.changeLeader()
        try rig.declare("own", exclusiveTo: try rig.newClient())
        try rig.publish(["3"], to: "own")
        let totals = try rig.manager.totals
        #expect(totals.queues == 2 && totals.ready == 3 && totals.counters.published == 1)
    }
}
