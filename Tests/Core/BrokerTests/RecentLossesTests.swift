import HoldfastBytes
import Testing

@testable import HoldfastBroker

struct RecentLossesTests {
    private func add(lost: Int64, of finished: Int64, to losses: inout RecentLosses, queue: UInt32 = 1, at now: Int64) {
        losses.add(lost: lost, .failed, of: .queue(queue), now: now)
        losses.add(finished: finished, of: .queue(queue), now: now)
    }

    private func isNotable(_ losses: RecentLosses) -> Bool { losses.entries(of: .queue(1)).contains { $0.isNotable } }

    @Test func onlyAMajorityOfRecentMessagesIsNotable() {
        var losses = RecentLosses()
        add(lost: 9, of: 9, to: &losses, at: 0)
        let few = isNotable(losses)
        add(lost: 100, of: 100_000, to: &losses, at: 1)
        let minority = isNotable(losses)
        add(lost: 50, of: 50, to: &losses, at: 600_000)
        let majority = isNotable(losses)
        add(lost: 0, of: 100, to: &losses, at: 600_001)
        let recovered = isNotable(losses)
        #expect([few, minority, majority, recovered] == [false, false, true, false])
    }

    /// The group has committed the originals before their first dead letter. Only its retries move afterwards.
    @Test func aPullGroupWhoseRetriesAllDieIsNotable() throws {
        var leader = Leader()
        let retries = PartitionKey(topic: try leader.createTopic(".RETRY.g"), partition: 0)
        let dead = PartitionKey(topic: try leader.createTopic(".DLQ.g"), partition: 0)
        for key in [retries, dead] { _ = leader.admit(batch("b", count: 12), key) }
        var verdicts: [[Bool]] = []
        for offset in [0, 12] as [Int64] {
            try leader.run(.offsets(.commit(group: "g", offsets: [CommittedOffset(key: retries, offset: offset)])))
            verdicts.append(leader.broker.losses.recent.entries(of: .group("g")).map(\.isNotable))
        }
        #expect(verdicts == [[false], [true]])
    }

    @Test func expiredOffsetsMatterWithUnreadRecordsOrWhenTheGroupReturns() throws {
        var leader = Leader()
        let key = PartitionKey(topic: try leader.createTopic("t"), partition: 0)
        _ = leader.admit(batch("b", count: 12), key)
        try leader.confirmTime()
        for (group, offset) in [("behind", 5), ("done", 12)] as [(ByteString, Int64)] {
            try leader.run(.offsets(.commit(group: group, offsets: [CommittedOffset(key: key, offset: offset)])))
        }
        leader.clock += 10_000
        try leader.run(.offsets(.expire(before: leader.clock)))
        let entries = leader.broker.losses.recent.entries
        #expect(entries.map(\.kind) == [.offsetsExpired, .caughtUpAtExpiry] && entries[0].lost == 7)
        for group in ["done", "new"] as [ByteString] {
            try leader.run(.offsets(.commit(group: group, offsets: [CommittedOffset(key: key, offset: 12)])))
        }
        try leader.reload()
        #expect(leader.broker.losses.recent.entries.map(\.kind) == [.offsetsExpired, .returnedAfterExpiry])
    }

    @Test func harmlessLossesDoNotHideANotableOne() {
        var losses = RecentLosses()
        add(lost: 10, of: 10, to: &losses, at: 0)
        for queue in UInt32(2)...100 { add(lost: 1, of: 1, to: &losses, queue: queue, at: Int64(queue)) }
        let count = losses.entries.count
        let isKept = isNotable(losses)
        #expect(count == RecentLosses.maximumCount && isKept)
    }
}
