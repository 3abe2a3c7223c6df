import HoldfastBytes
import Testing

@testable import HoldfastBroker

/// The clock of a leader may be behind. Its stamps must not let anything expire early.
struct TimeTests {
    private static let hour: Int64 = 3_600_000

    /// 1. The clock of the first leader is right. It commits offset 1 in partition 0.
    /// 2. The clock of the second leader is an hour behind. It commits offset 2 in partition 1.
    /// 3. The clock of the third leader is right.
    private func leader() throws -> Leader {
        var leader = Leader()
        leader.clock = 2 * Self.hour
        try leader.createTopic(partitions: 2)
        try leader.confirmTime()
        try leader.run(commit(0, 1))
        leader.clock += 1
        try leader.run(.topics(.delete(9)))
        leader.changeTerm()
        try leader.run(commit(1, 2))
        leader.changeTerm()
        leader.clock = 3 * Self.hour
        return leader
    }

    private func commit(_ partition: UInt32, _ offset: Int64) -> Command {
        .offsets(
            .commit(
                group: "g",
                offsets: [
                    CommittedOffset(
                        key: PartitionKey(topic: 0, partition: partition), offset: offset, leaderEpoch: -1, metadata: ""
                    )
                ]))
    }

    private func times(_ leader: Leader) -> [Int64]? { leader.broker.offsets(ofGroup: "g").map(\.committedAt) }

    @Test func unconfirmedStampsDoNotExpire() throws {
        var leader = try leader()
        try leader.run(.offsets(.expire(before: 3 * Self.hour)))
        #expect(times(leader) == [2 * Self.hour + 1], "the first is as old as it looks, the second may not be")
        #expect(!leader.broker.hasExpiredOffsets(before: 3 * Self.hour))
    }

    @Test func unconfirmedStampsCountFromTheNextConfirmation() throws {
        var leader = try leader()
        try leader.confirmTime()
        #expect(times(leader) == [2 * Self.hour, 3 * Self.hour])
        try leader.run(.offsets(.expire(before: 3 * Self.hour)))
        #expect(times(leader) == [3 * Self.hour])
        leader.clock += 1
        try leader.run(.clock(.confirm(4 * Self.hour)))
        #expect(times(leader) == [3 * Self.hour], "nobody doubted since")
    }

    /// A retry of a forgotten producer would be stored a second time.
    @Test func aLeaderWhoseClockIsAheadForgetsNoProducer() throws {
        var leader = Leader()
        let key = PartitionKey(topic: try leader.createTopic(), partition: 0)
        let producer = try leader.allocateProducer()
        let retry = { (leader: inout Leader) in leader.admit(batch("a", producer: producer, sequence: 0), key) }
        _ = retry(&leader)
        leader.seal()
        try leader.apply()
        try leader.confirmTime()
        let right = leader.clock
        leader.clock += 48 * Self.hour
        // Neither a new id nor a new producer in the partition makes others expire.
        let other = try leader.allocateProducer()
        _ = leader.admit(batch("b", producer: other, sequence: 0), key)
        leader.seal()
        try leader.apply()
        #expect(retry(&leader) == .duplicate(baseOffset: 0, logAppendTime: -1, logStartOffset: 0))
        #expect(!leader.broker.hasExpiredProducers(before: right))
        try leader.run(.producers(.expire(before: right)))
        #expect(retry(&leader) == .duplicate(baseOffset: 0, logAppendTime: -1, logStartOffset: 0))
        #expect(leader.broker.hasExpiredProducers(before: right + Self.hour))
        try leader.run(.producers(.expire(before: right + Self.hour)))
        #expect(leader.broker.partition(key)?.producers.states().map(\.id) == [other.id])
        #expect(leader.broker.state.producers.entries.count == 1)
    }

    /// Copied records keep their old timestamps. Their age counts from when they were stored.
    @Test func recordsWithOldTimestampsStay() throws {
        var leader = Leader()
        leader.clock = Self.hour
        let key = PartitionKey(
            topic: try leader.createTopic(configs: [ConfigEntry(name: "retention.ms", value: "600000")]), partition: 0)
        for number in 0..<3 {
            _ = leader.admit(batch("b\(number)", timestamp: 1), key)
            leader.seal()
            try leader.apply()
            leader.clock += 10_000
        }
        leader.changeTerm()
        leader.clock = 2 * Self.hour
        #expect(leader.broker.retention(ofTopic: key.topic, at: leader.clock).isEmpty)
        try leader.confirmTime()
        #expect(leader.broker.retention(ofTopic: key.topic, at: leader.clock + 599_999).isEmpty)
        #expect(leader.broker.retention(ofTopic: key.topic, at: leader.clock + 600_000).count == 1)
    }
}
