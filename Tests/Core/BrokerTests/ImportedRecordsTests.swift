import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

struct ImportedRecordsTests {
    private static let far: Int64 = 1 << 40
    private let mark = ImportMark(.copying(since: 5), topicID: "id", clusterID: "a:b")
    private var leader = Leader()
    private let key: PartitionKey

    init() throws {
        let topic = try leader.createTopic(configs: [ConfigEntry(name: ImportMark.settingName, value: mark.text)])
        key = PartitionKey(topic: topic, partition: 0)
    }

    private func batch(at offset: Int64, producer: ProducerIdentity? = nil) -> ByteSlice {
        let bytes = BrokerTests.batch("r", count: 2, producer: producer, sequence: producer == nil ? -1 : 0)
        RecordBatch.assign(baseOffset: offset, in: bytes)
        return bytes
    }

    private mutating func refusal(_ batches: ByteSlice..., at position: ImportPosition) -> BrokerError? {
        let outcome = leader.admission.admitImported(.joined(batches), to: key, at: position, broker: leader.broker)
        leader.seal()
        if case .rejected(let error) = outcome { return error }
        return nil
    }

    private mutating func configure(_ value: ByteString?) throws -> ApplyResult {
        let change = ConfigChange(name: ImportMark.settingName, value: value)
        return try leader.run(.topics(.configure(topic: key.topic, changes: [change], replacesAll: false)))
    }

    @Test func aMarkSurvivesItsText() {
        #expect(ImportMark(mark.text) == mark)
        #expect(["", "copying", "copying:x:id:c", "other:1:id:c"].allSatisfy { ImportMark($0) == nil })
    }

    @Test mutating func recordsKeepTheirOffsetsAndProducersGoOnAfterThem() throws {
        let far = Self.far
        #expect(refusal(batch(at: far + 3), batch(at: far + 9), at: .start(far)) == nil)
        #expect(refusal(batch(at: far + 20), at: .after(far + 11)) == nil)
        try leader.apply()
        #expect(try configure(nil) == .done)
        _ = leader.admit(batch(at: 0), key)
        leader.seal()
        try leader.apply()
        #expect(leader.broker.partition(key)?.logStartOffset == far)
        #expect(try leader.consume(key).map { $0.offset - far } == [3, 4, 9, 10, 20, 21, 22, 23])
    }

    @Test mutating func aRepeatedOrOvertakingAppendIsRefused() throws {
        #expect(refusal(batch(at: 10), at: .after(10)) == .offsetOutOfRange(logStart: 0, end: 0))
        #expect(refusal(batch(at: 0), at: .start(0)) == nil)
        for isApplied in [false, true] {
            if isApplied { try leader.apply() }
            for position in [ImportPosition.start(0), .start(4), .after(0), .after(4)] {
                #expect(refusal(batch(at: 4), at: position) == .offsetOutOfRange(logStart: 0, end: 2))
            }
        }
    }

    @Test mutating func badBatchesLeaveNoTrace() {
        for offset in [.min, 11, 10 + 2 * RecordBatch.importedSpan - 1, .max] {
            let error = refusal(batch(at: 10), batch(at: offset), at: .start(10))
            #expect(error == .invalidBatch(.misplaced(baseOffset: offset)))
        }
        let owned = batch(at: 0, producer: ProducerIdentity(id: 1, epoch: 0))
        #expect(refusal(owned, at: .start(0)) == .invalidBatch(.importedWithProducer))
        #expect(refusal(batch(at: .max - 9), at: .start(.max - 9)) == .offsetsExhausted)
        #expect(refusal(batch(at: 0), at: .start(-1)) != nil && refusal(at: .start(0)) != nil)
        #expect(leader.pending.isEmpty)
        RecordBatch.clearProducer(in: owned)
        #expect(refusal(owned, at: .start(0)) == nil)
    }

    @Test mutating func twoGapsInARowAreFilteredFromFetches() throws {
        #expect(refusal(batch(at: 0), RecordBatch.empty(before: 3), at: .start(0)) == nil)
        try leader.apply()
        #expect(leader.broker.partition(key)?.hasEmptyBatches == false)
        #expect(refusal(RecordBatch.empty(before: 9), at: .after(3)) == nil)
        try leader.apply()
        let partition = try #require(leader.broker.partition(key))
        #expect(partition.hasEmptyBatches && partition.committedEnd == 2 && partition.transactions.lastMarkers == 2..<9)
    }

    @Test mutating func onlyTheImportWritesAndDeletesUntilItsEnd() throws {
        #expect(refusal(batch(at: 0), at: .start(0)) == nil)
        try leader.apply()
        let limits = [
            ConfigChange(name: "retention.bytes", value: "0"), ConfigChange(name: "segment.bytes", value: "14"),
        ]
        try leader.run(.topics(.configure(topic: key.topic, changes: limits, replacesAll: true)))
        #expect(leader.admit(batch(at: 0), key) == .rejected(.topicIsImporting))
        #expect(leader.broker.retention(ofTopic: key.topic, at: nil).isEmpty)
        let add = TransactionCommand.add(name: "t", producer: .init(id: 0, epoch: 0), partitions: [key], group: nil)
        #expect(try leader.run(.transactions(add)) == .refused(.topicIsImporting))

        #expect(try configure(nil) == .done)
        _ = leader.admit(batch(at: 0), key)
        leader.seal()
        try leader.apply()
        #expect(!leader.broker.retention(ofTopic: key.topic, at: nil).isEmpty)
        #expect(refusal(batch(at: 2), at: .after(2)) == .topicIsNotImporting)
        #expect(try configure(mark.text) != .done)
    }
}
