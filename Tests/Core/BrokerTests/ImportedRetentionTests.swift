import HoldfastBytes
import HoldfastRecords
import Testing

@testable import HoldfastBroker

/// Retention of a topic after its cutover, and the stored state of its import.
struct ImportedRetentionTests {
    private static let minute: Int64 = 60_000
    private static let cutover = 100 * minute

    private var leader = Leader()
    private var key = PartitionKey(topic: 0, partition: 0)
    private let batchBytes = Int64(batch("r", count: 10).count)

    /// Imports 30 batches of ten records at `cutover`. Their timestamps are the 30 minutes before it.
    private mutating func importTopic(_ settings: KeyValuePairs<ByteString, Int64>) throws {
        leader.trustClock()
        leader.clock = Self.cutover
        let mark = ImportMark(.copying(since: 5), topicID: "id", clusterID: "c").text
        let configs = settings.map { ConfigEntry(name: $0.key, value: "\($0.value)") }
        key = PartitionKey(
            topic: try leader.createTopic(configs: configs + [ConfigEntry(name: ImportMark.settingName, value: mark)]),
            partition: 0)
        for number in 0..<Int64(30) {
            let records = batch("r", count: 10, timestamp: Self.cutover - (30 - number) * Self.minute)
            RecordBatch.assign(baseOffset: number * 10, in: records)
            _ = leader.admission.admitImported(records, to: key, at: .after(number * 10), broker: leader.broker)
            leader.seal()
            try leader.apply()
        }
    }

    @discardableResult
    private mutating func configure(_ name: ByteString, _ value: ByteString?) throws -> ApplyResult {
        let changes = [ConfigChange(name: name, value: value)]
        return try leader.run(.topics(.configure(topic: key.topic, changes: changes, replacesAll: false)))
    }

    private mutating func open(readUpTo offset: Int64? = nil) throws {
        if let offset {
            try leader.run(.offsets(.commit(group: "g", offsets: [CommittedOffset(key: key, offset: offset)])))
        }
        try configure(ImportMark.settingName, nil)
    }

    private mutating func produce(batches: Int) throws {
        for _ in 0..<batches {
            _ = leader.admit(batch("r", count: 10, timestamp: leader.clock), key)
            leader.seal()
            try leader.apply()
        }
    }

    private func start(minutesLater: Int64) -> Int64 {
        let commands = leader.broker.retention(ofTopic: key.topic, at: Self.cutover + minutesLater * Self.minute)
        guard case .records(.expire(_, let before)) = commands.first else { return 0 }
        return before
    }

    @Test mutating func importedRecordsExpireByTheirOwnAge() throws {
        try importTopic(["retention.ms": 20 * Self.minute])
        #expect(start(minutesLater: 0) == 0, "the source decides until the cutover")
        try open()
        #expect([0, 5, 20].map(start) == [100, 150, 300])
    }

    @Test mutating func unreadRecordsStayForOneMoreSegment() throws {
        try importTopic(["retention.ms": 20 * Self.minute, "segment.ms": 60 * Self.minute])
        try open(readUpTo: 55)
        #expect([0, 80, 81].map(start) == [55, 55, 300])
        #expect(leader.broker.retentionOutlook(of: key, at: Self.cutover).dueEnd == 55)
    }

    @Test mutating func theSurplusOfASegmentIsNotCut() throws {
        try importTopic(["retention.ms": -1, "retention.bytes": 10 * batchBytes, "segment.bytes": 25 * batchBytes])
        try open()
        #expect(start(minutesLater: 0) == 0)
        try produce(batches: 8)
        #expect(start(minutesLater: 0) == 30)
        try produce(batches: 27)
        #expect(start(minutesLater: 0) == 550, "later records get no surplus")
    }

    @Test mutating func aGroupThatNeverReturnsHoldsUpTheLimitOnlyForOneSegment() throws {
        try importTopic(["retention.ms": -1, "retention.bytes": 5 * batchBytes, "segment.bytes": 10 * batchBytes])
        try open(readUpTo: 10)
        try produce(batches: 14)
        #expect(start(minutesLater: 0) == 10)
        try produce(batches: 1)
        #expect(start(minutesLater: 0) == 400)
    }

    @Test mutating func aCheckpointLastsUntilTheCutover() throws {
        try importTopic([:])
        let command = Command.records(.checkpointImport([ImportCheckpoint(key: key, verifiedEnd: 999, sourceEpoch: 7)]))
        try leader.run(command)
        #expect(leader.broker.partition(key)?.importState == .verified(end: 300, sourceEpoch: 7))
        try open()
        try leader.run(command)
        #expect(leader.broker.partition(key)?.importState == .opened(end: 300, time: Self.cutover))
    }

    @Test mutating func aFailureCannotBeRemovedDuringTheImport() throws {
        try importTopic([:])
        try configure(ImportMark.failureName, "differs")
        for value in [nil, ""] as [ByteString?] { #expect(try configure(ImportMark.failureName, value) != .done) }
        try leader.run(.topics(.configure(topic: key.topic, changes: [], replacesAll: true)))
        #expect(leader.broker.topic(number: key.topic)?.overrides.contains { $0.value == "differs" } == true)
        try open()
        #expect(try configure(ImportMark.failureName, nil) == .done)
    }
}
