import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastTestRigs

/// All messages have one id. The window of the queue `q` is a second.
struct DelayedDuplicateTests {
    private let rig: QueueRig

    init() throws {
        rig = try QueueRig()
        try rig.declare("q", ["x-dedup-window-ms": .int32(1_000)])
    }

    /// Delivers batches as a spool does. Each record's value is its age in milliseconds.
    private func deliver(ages: Int64...) throws {
        let replica = try rig.replica
        let (leader, now) = (try #require(replica.leader), replica.clusterClock.agreedMilliseconds)
        for age in ages {
            var builder = RecordBatchBuilder()
            let header = RecordHeader(name: "message-id", value: ByteSlice(utf8: "id"))
            builder.append(key: nil, value: ByteSlice(utf8: "\(age)"), headers: [header], timestamp: now)
            let batch = builder.finish()
            RecordBatch.assign(baseOffset: now - age, leaderEpoch: RecordBatch.forwardedEpoch, in: batch)
            var ids = ProducedIDs(try #require(leader.idHasher(ofTopic: 0)))
            try ids.add(batch, try RecordBatchHeader(batch), body: batch.dropFirst(RecordBatchHeader.size))
            _ = leader.admit(batch, to: PartitionKey(queue: 0), ids: ids)
        }
    }

    private func publish(_ body: String) throws {
        var properties = MessageProperties()
        properties.messageID = "id"
        #expect(try rig.manager.publish(try rig.route(body, to: "q", by: "", properties)))
        rig.cluster.settle()
    }

    @Test(arguments: [false, true]) func spooledRecordsAreComparedByTheirOwnTimes(areApplied: Bool) throws {
        try deliver(ages: 20_000, 19_500, 17_000)
        if areApplied { rig.cluster.settle() }
        try deliver(ages: 16_500, 14_000)
        if areApplied { rig.cluster.settle() }
        try publish("direct")
        try deliver(ages: 200, 5_000)
        rig.cluster.settle()
        #expect(try rig.drain("q") == ["20000", "17000", "14000", "direct", "5000"])
    }

    @Test func timeWithoutALeaderCounts() throws {
        try publish("before")
        let leader = try #require(rig.cluster.leader)
        let followers = rig.cluster.members.filter { $0 !== leader }
        rig.cluster.crash(leader, losesPower: false)
        rig.cluster.network.setLink(followers[0].id, followers[1].id, up: false)
        rig.cluster.run(milliseconds: 3_000)
        rig.cluster.network.setLink(followers[0].id, followers[1].id, up: true)
        try #require(rig.cluster.run(until: { rig.cluster.leader?.node?.replica.leader?.queues != nil }))
        try publish("after")
        #expect(try rig.drain("q") == ["before", "after"])
    }
}
