import HoldfastBytes
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

/// At the group's first commit in partition 0, partition 1 has ten records, and partition 2 has none.
struct GroupStartTests {
    private var leader = Leader()
    private let keys: [PartitionKey]
    private var record: GroupRecord { leader.broker.record(ofGroup: "g") }

    init() throws {
        let topic = try leader.createTopic(partitions: 3)
        keys = (0..<4).map { PartitionKey(topic: topic, partition: $0) }
        try write(to: 1)
        try commit(0, in: 0)
        try leader.run(.topics(.addPartitions(topic: topic, total: 4)))
        for partition in 0..<4 { try write(to: partition) }
        try leader.reload()
    }

    private mutating func write(to partition: Int) throws {
        _ = leader.admit(batch("b", count: 10), keys[partition])
        leader.seal()
        try leader.apply()
    }

    private mutating func commit(_ offset: Int64, in partition: Int) throws {
        try leader.run(.offsets(.commit(group: "g", offsets: [CommittedOffset(key: keys[partition], offset: offset)])))
    }

    @Test mutating func emptyAndNewPartitionsBeginAtTheOldestRecordUnlessTheirOffsetIsDeleted() throws {
        var starts = [keys.map(record.beginsAtOldest)]
        for partition in [2, 0] {
            try leader.run(.offsets(.delete(group: "g", keys: [keys[partition]])))
            starts.append(keys.map(record.beginsAtOldest))
        }
        #expect(starts == [[false, false, true, true], [false, false, false, true], [false, false, false, false]])
    }

    @Test(arguments: [true, false]) mutating func aGapCountsOnceAndShrinksWithAReset(isSkipped: Bool) throws {
        let gap = OffsetGap(key: keys[1], end: 18, isSkipped: isSkipped)
        for _ in 0..<2 { try leader.run(.offsets(.pass(group: "g", gaps: [gap]))) }
        var counts: [Int64?] = []
        for offset: Int64 in [20, 13, 10] {
            try commit(offset, in: 1)
            try leader.reload()
            counts.append(record.note(of: keys[1]).map { isSkipped ? $0.skipped : $0.unverified })
        }
        let total = leader.broker.losses.skipped
        #expect(counts == [8, 3, nil] && total == (isSkipped ? 8 : 0))
    }
}
