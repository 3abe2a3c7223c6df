import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

/// Effects of `retention.ms` and `retention.bytes`.
struct RetentionTests {
    private static let minute: Int64 = 60_000

    /// From the first minute on, an entry a minute with a batch of ten records.
    private func leader(
        _ configs: [ConfigEntry], entries: Int, timestamp: (Int64) -> Int64 = { $0 }
    ) throws -> (Leader, PartitionKey) {
        var leader = Leader()
        leader.trustClock()
        let key = PartitionKey(topic: try leader.createTopic(configs: configs), partition: 0)
        for number in 1...entries {
            leader.clock = Int64(number) * Self.minute
            _ = leader.admit(batch("b\(number)", count: 10, timestamp: timestamp(leader.clock)), key)
            leader.seal()
            try leader.apply()
        }
        return (leader, key)
    }

    private func start(_ leader: Leader, _ key: PartitionKey, at time: Int64?) -> Int64? {
        let commands = leader.broker.retention(ofTopic: key.topic, at: time)
        guard commands.count <= 1, case .records(.expire(key, let before)) = commands.first else { return nil }
        return before
    }

    private let tenMinutes = [ConfigEntry(name: "retention.ms", value: "600000")]

    @Test func oldRecordsAreDeleted() throws {
        var (leader, key) = try leader(tenMinutes, entries: 30)
        #expect(start(leader, key, at: nil) == nil, "nobody knows the time")
        #expect(start(leader, key, at: 11 * Self.minute) == nil)
        #expect(start(leader, key, at: 11 * Self.minute + 1) == 10)
        #expect(start(leader, key, at: 25 * Self.minute) == 140)
        #expect(start(leader, key, at: 60 * Self.minute) == 300)
        for command in leader.broker.retention(ofTopic: key.topic, at: 25 * Self.minute) { try leader.run(command) }
        #expect(leader.broker.partition(key)?.logStartOffset == 140)
        #expect(start(leader, key, at: 25 * Self.minute) == nil)
        #expect(try leader.consume(key).first?.offset == 140)
    }

    private let keepUnread = ConfigEntry(name: "holdfast.retention.keep.unread", value: "true")

    private func commit(_ offset: Int64, of group: ByteString, in key: PartitionKey) -> Command {
        .offsets(.commit(group: group, offsets: [CommittedOffset(key: key, offset: offset)]))
    }

    @Test func theSlowestGroupKeepsItsUnreadRecords() throws {
        var (leader, key) = try leader(tenMinutes + [keepUnread], entries: 3)
        let late = 60 * Self.minute
        #expect(start(leader, key, at: late) == 30, "no group reads the topic")
        try leader.run(commit(25, of: "fast", in: key))
        #expect(start(leader, key, at: late) == 25)
        try leader.run(.subscriptions(.start(group: "shared", topic: key.topic, .kafka, offsets: [12], resets: false)))
        #expect(start(leader, key, at: late) == 12)
        try leader.run(commit(-1, of: "slow", in: key))
        #expect(start(leader, key, at: late) == nil)
    }

    private func missed(by group: ByteString, in key: PartitionKey, _ leader: Leader) -> Int64? {
        leader.broker.record(ofGroup: group).position(in: key)?.missed
    }

    @Test func eachGroupCountsTheRecordsThatItHasMissedOnce() throws {
        var (leader, key) = try leader(tenMinutes, entries: 3)
        try leader.run(commit(30, of: "fast", in: key))
        try leader.run(commit(4, of: "slow", in: key))
        try leader.run(.subscriptions(.start(group: "shared", topic: key.topic, .kafka, offsets: [12], resets: false)))
        for end in [10, 10, 20] as [Int64] { try leader.run(.records(.expire(key, before: end))) }
        try leader.run(commit(25, of: "slow", in: key))
        try leader.reload()
        let counts = (["fast", "slow", "shared"] as [ByteString]).map { missed(by: $0, in: key, leader) }
        let sum = leader.broker.losses.missed
        #expect(counts == [0, 16, 8] && sum == 24)
    }

    private func write(to key: PartitionKey, _ leader: inout Leader) throws {
        _ = leader.admit(batch("later", count: 10, timestamp: leader.clock), key)
        leader.seal()
        try leader.apply()
    }

    @Test(arguments: [false, true], [15, 25, .max] as [Int64])
    func aCommitBeyondTheEndFinishesNoLaterRecord(keeps: Bool, offset: Int64) throws {
        var (leader, key) = try leader(keeps ? [keepUnread] : [], entries: 1)
        try leader.run(commit(offset, of: "g", in: key))
        try write(to: key, &leader)
        if offset > 20 { try leader.run(commit(offset, of: "g", in: key)) }
        try write(to: key, &leader)
        try leader.reload()
        #expect(leader.broker.position(ofGroup: "g", in: key)?.offset == (keeps ? 10 : offset))
        try leader.run(.records(.expire(key, before: 30)))
        #expect(leader.broker.partition(key)?.logStartOffset == (keeps ? 10 : 30))
        try leader.reload()
        #expect(missed(by: "g", in: key, leader) == (keeps ? 0 : 20))
        try leader.run(commit(30, of: "g", in: key))
        #expect(leader.broker.position(ofGroup: "g", in: key)?.finishedEnd == 30)
    }

    @Test func anEarlierCommitBeyondTheEndDefeatsNeitherTheSettingNorASubscription() throws {
        var (leader, key) = try leader(tenMinutes, entries: 1)
        try leader.run(commit(1_000, of: "g", in: key))
        try write(to: key, &leader)
        let change = ConfigChange(name: keepUnread.name, value: "true")
        try leader.run(.topics(.configure(topic: key.topic, changes: [change], replacesAll: false)))
        #expect(start(leader, key, at: 60 * Self.minute) == 10)
        try leader.run(.subscriptions(.start(group: "g", topic: key.topic, .kafka, offsets: [20], resets: false)))
        #expect(leader.broker.subscriptions.find(group: "g", topic: key.topic)?[0].next == 10)
    }

    @Test func aGroupMissesTheRecordsOfPartitionsInWhichItHasNotCommitted() throws {
        var leader = Leader()
        let topic = try leader.createTopic(partitions: 3)
        let (unread, read) = (PartitionKey(topic: topic, partition: 0), PartitionKey(topic: topic, partition: 1))
        try write(to: unread, &leader)
        try leader.run(commit(0, of: "g", in: read))
        for end in [4, 4, 7] as [Int64] { try leader.run(.records(.expire(unread, before: end))) }
        try leader.reload()
        let positions = leader.broker.record(ofGroup: "g").countedPositions
        let sum = leader.broker.losses.missed
        #expect(positions.map(\.key) == [unread, read] && positions.map(\.missed) == [0, 7] && sum == 7)
    }

    @Test func aGroupMissesTheRetriesThatItHasNeverRead() throws {
        var (leader, key) = try leader([], entries: 1)
        let retries = PartitionKey(topic: try leader.createTopic(".RETRY.g"), partition: 0)
        try write(to: retries, &leader)
        try leader.run(commit(10, of: "g", in: key))
        try leader.run(.records(.expire(retries, before: 3)))
        try leader.run(commit(3, of: "g", in: retries))
        try leader.run(.records(.expire(retries, before: 5)))
        let counts = [key, retries].map { missed(by: "g", in: $0, leader) }
        let sum = leader.broker.losses.missed
        #expect(counts == [3, 2] && sum == 5)
    }

    @Test func aSubscriptionThatEndsLeavesItsCountToTheOffsets() throws {
        var (leader, key) = try leader(tenMinutes, entries: 3)
        try leader.run(.subscriptions(.start(group: "g", topic: key.topic, .kafka, offsets: [2], resets: false)))
        try leader.run(.records(.expire(key, before: 10)))
        // A redriven message keeps the subscription alive after its end.
        let old = try #require(leader.broker.subscriptions.find(group: "g", topic: key.topic))
        var redriven = old
        redriven.positions[0].attempts.set(Attempt(25..<26, count: 0))
        redriven.positions[0].redrivenEnd = 26
        redriven.positions[0].next = 30
        leader.broker.state.subscriptions.remove(old.id)
        leader.broker.state.subscriptions.append(redriven)
        for offset in [1, 0] as [Int64] { try leader.run(commit(offset, of: "g", in: key)) }
        let before = missed(by: "g", in: key, leader)
        try leader.run(.records(.expire(key, before: 20)))
        let after = missed(by: "g", in: key, leader)
        #expect(before == 8 && after == 18)
    }

    @Test func aGroupThatComesAfterTheProposalKeepsItsRecords() throws {
        var (leader, key) = try leader(tenMinutes, entries: 3)
        let proposed = leader.broker.retention(ofTopic: key.topic, at: 60 * Self.minute)
        let change = ConfigChange(name: keepUnread.name, value: "true")
        try leader.run(.topics(.configure(topic: key.topic, changes: [change], replacesAll: false)))
        try leader.run(commit(7, of: "late", in: key))
        for command in proposed { try leader.run(command) }
        #expect(leader.broker.partition(key)?.logStartOffset == 7)
    }

    @Test(arguments: [
        ("retention.bytes", "-1", true), ("retention.bytes", "1000000", true), ("retention.bytes", "0", false),
        ("retention.ms", "600000", false),
    ])
    func onlyItsOwnLimitDeletesPendingRetries(name: String, value: String, keeps: Bool) throws {
        var (leader, _) = try leader([], entries: 1)
        let common = ConfigChange(name: "log.retention.ms", value: "600000")
        try leader.run(.configuration(.set(.brokers, changes: [common], replacesAll: false)))
        let own = ConfigEntry(name: ByteString(name), value: ByteString(value))
        let retries = PartitionKey(topic: try leader.createTopic(".RETRY.g", configs: [own]), partition: 0)
        _ = leader.admit(batch("retry", count: 10, timestamp: leader.clock), retries)
        leader.seal()
        try leader.apply()
        #expect(start(leader, retries, at: 60 * Self.minute) == (keeps ? nil : 10))
        let outlook = leader.broker.retentionOutlook(of: retries, at: 60 * Self.minute)
        #expect(outlook.nearEnd == (keeps ? 0 : 10))
        try leader.run(commit(4, of: "g", in: retries))
        #expect(start(leader, retries, at: 60 * Self.minute) == (keeps ? 4 : 10))
    }

    @Test(arguments: [false, true]) func offsetsThatKeepRecordsDoNotExpire(keeps: Bool) throws {
        var (leader, key) = try leader(keeps ? [keepUnread] : [], entries: 1)
        try leader.run(commit(7, of: "away", in: key))
        let isDue = leader.broker.hasExpiredOffsets(before: 60 * Self.minute)
        try leader.run(.offsets(.expire(before: 60 * Self.minute)))
        #expect(isDue == !keeps)
        #expect(leader.broker.offsets(ofGroup: "away").count == (keeps ? 1 : 0))
    }

    @Test func aTopicThatKeepsUnreadRecordsCannotBeCompacted() throws {
        var (leader, key) = try leader([keepUnread], entries: 1)
        let own = ConfigChange(name: "cleanup.policy", value: "compact,delete")
        let common = ConfigChange(name: "log.cleanup.policy", value: "compact")
        #expect(try leader.run(.topics(.configure(topic: key.topic, changes: [own], replacesAll: false))) != .done)
        #expect(try leader.run(.configuration(.set(.brokers, changes: [common], replacesAll: false))) != .done)
        let compacts = leader.broker.settings(ofTopic: key.topic).compacts
        #expect(!compacts)
    }

    @Test func theLastQuarterOfTheRetentionIsNear() throws {
        let (leader, key) = try leader(tenMinutes, entries: 8)
        let outlook = leader.broker.retentionOutlook(of: key, at: 10 * Self.minute)
        #expect([0, 19, 20].map { outlook.step(at: $0)?.timeLeft?.wholeSeconds } == [60, 120, nil])
        #expect(outlook.dueEnd == 0)
    }

    /// No later entry tells the time.
    @Test func theLastRecordsAreDeletedToo() throws {
        var (leader, key) = try leader(tenMinutes, entries: 3)
        for tag in ["x", "y"] {
            leader.clock += 100
            _ = leader.admit(batch(ByteString(tag), timestamp: leader.clock), key)
            leader.seal()
            try leader.apply()
        }
        #expect(start(leader, key, at: 13 * Self.minute + 199) == 30)
        #expect(start(leader, key, at: 13 * Self.minute + 201) == 32)
    }

    /// The rows of a sealed segment go together, once the youngest record is too old.
    @Test func rowsOfASealedSegmentAreDeletedTogether() throws {
        var (leader, key) = try leader(tenMinutes, entries: 30)
        leader.broker.seal(through: 11)
        #expect(start(leader, key, at: 20 * Self.minute) == nil)
        #expect(start(leader, key, at: 20 * Self.minute + 1) == 100)
        leader.broker.seal(through: 31)
        #expect(start(leader, key, at: 39 * Self.minute) == 100)
        #expect(start(leader, key, at: 41 * Self.minute) == 300)
        let copy = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
        #expect(copy.retention(ofTopic: key.topic, at: 21 * Self.minute).count == 1)
        #expect(copy.digest() == leader.broker.digest())
    }

    /// Timestamps from long ago do not delete a record early.
    @Test(arguments: [0, -1, 1_000]) func oldTimestampsDoNotDeleteNewRecords(_ timestamp: Int64) throws {
        let (leader, key) = try leader(tenMinutes, entries: 30) { _ in timestamp }
        #expect(start(leader, key, at: 11 * Self.minute - 1) == nil)
        #expect(start(leader, key, at: 25 * Self.minute) == 150)
    }

    @Test func recordsWithFutureTimestampsStay() throws {
        let anyTime = ConfigEntry(name: "message.timestamp.after.max.ms", value: "\(Int64.max)")
        let (leader, key) = try leader([anyTime] + tenMinutes, entries: 5) { $0 + 1000 * Self.minute }
        #expect(start(leader, key, at: 1000 * Self.minute) == nil)
        #expect(start(leader, key, at: 1012 * Self.minute) == 10)
    }

    @Test func retentionBySizeNeedsNoTime() throws {
        let size = Int64(batch("b10", count: 10).count)
        let limits = { [ConfigEntry(name: "retention.bytes", value: ByteString(String($0 as Int64)))] }
        var (leader, key) = try leader(limits(5 * size), entries: 30)
        let first = try #require(start(leader, key, at: nil))
        #expect((240...250).contains(first))
        leader.broker.seal(through: 21)
        #expect(start(leader, key, at: nil) == first, "the sealed part is not needed for what is to be kept")
        leader.broker.seal(through: 31)
        #expect(start(leader, key, at: nil) == 200)
        let (empty, other) = try self.leader(limits(0), entries: 3)
        #expect(start(empty, other, at: nil) == 30)
    }

    /// While batches of a sealed segment are moved, their bytes must not count twice.
    @Test func bytesThatAreBeingMovedCountOnce() throws {
        let bytes = 31 * batch("b10", count: 10).count
        var (leader, key) = try leader([ConfigEntry(name: "retention.bytes", value: "\(bytes)")], entries: 30)
        _ = try leader.move(key, items: 10)
        leader.broker.seal(through: 21)
        #expect(try leader.apply() == [.replaced(refused: [])])
        #expect(leader.broker.partition(key).map { $0.byteCount > bytes } == true)
        #expect(start(leader, key, at: nil) == nil)
    }

    @Test(arguments: [
        [ConfigEntry(name: "retention.ms", value: "-1")],
        [ConfigEntry(name: "retention.ms", value: "9223372036854775807")],
        [ConfigEntry(name: "cleanup.policy", value: "compact"), ConfigEntry(name: "retention.ms", value: "0")],
        [ConfigEntry(name: "cleanup.policy", value: ""), ConfigEntry(name: "retention.ms", value: "0")],
    ]) func otherTopicsKeepEverything(_ configs: [ConfigEntry]) throws {
        let (leader, key) = try leader(configs, entries: 3)
        #expect(start(leader, key, at: 1 << 53) == nil)
    }

    @Test func recentStorageTimesStayCloseAfterAYear() {
        var times = StorageTimes()
        let hours = (1...8_760).map { Int64($0) * 3_600_000 }
        let all = hours + (1...3_000).map { hours[8_759] + Int64($0) * 1_000 }
        for (number, time) in all.enumerated() { times.record(UInt64(number + 1), at: time) }
        for age in [1, 60, 2_900] {
            let found = Int(times.lastIndex(storedBy: all[all.count - 1 - age]))
            #expect((0...age / 32).contains(all.count - age - found))
        }
    }

    @Test func manyMovesDoNotMakeOldRecordsYoung() throws {
        var marks = StorageMarks()
        for number in 1...1_000 { marks.record(before: Int64(number), storedBy: UInt64(number)) }
        for number in [2, 100, 500, 999] {
            let stored = Int(try #require(marks.index(before: Int64(number))))
            #expect((number...number + 32).contains(stored))
        }
    }

    /// The number of marks is limited, and the error is small.
    @Test func storageTimesAreBoundedAndClose() {
        var times = StorageTimes()
        for number in 1...100_000 { times.record(UInt64(number), at: Int64(number) * 5_000) }
        #expect(times.marks.count < 2_048)
        for number in stride(from: 1_000, through: 100_000, by: 7_777) {
            let found = Int(times.lastIndex(storedBy: Int64(number) * 5_000))
            #expect(found <= number && number - found <= 210)
        }
        #expect(times.lastIndex(storedBy: 0) == 0 && times.lastIndex(storedBy: .max) > 99_800)
    }
}
