import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

private let timeline = TimelineID(5)

/// A timeline, and a topic with `remote.storage.enable`. From the first minute on, it gets a batch of ten records a
/// minute.
private struct Tiered {
    static let minute: Int64 = 60_000

    var leader = Leader()
    let key = PartitionKey(topic: 0, partition: 0)
    var counter: UInt64 = 0
    private var batches: [ByteSlice] = []

    init(_ configs: [ByteString: ByteString] = [:], entries: Int = 8) throws {
        leader.trustClock()
        try log(.begin(timeline, token: 1, first: 1, reason: nil))
        let all = configs.merging(["remote.storage.enable": "true"]) { $1 }
        try leader.createTopic(configs: all.map { ConfigEntry(name: $0.key, value: $0.value) })
        for _ in 0..<entries { try produce() }
    }

    var partition: PartitionState { leader.broker.partition(key) ?? PartitionState() }
    var batchBytes: Int64 { Int64(batches[0].count) }
    var retired: [UInt64] { leader.broker.backups.timeline?.retiredSegments.map(\.id.counter) ?? [] }

    mutating func log(_ command: TimelineCommand) throws { try leader.run(.backups(.timeline(command))) }

    mutating func produce() throws {
        leader.clock = Int64(batches.count + 1) * Self.minute
        let bytes = batch("b", count: 10, timestamp: leader.clock)
        _ = leader.admit(bytes, key)
        leader.seal()
        try leader.apply()
        let stored = bytes.detached()
        RecordBatch.assign(baseOffset: Int64(batches.count) * 10, in: stored)
        batches.append(stored)
    }

    mutating func build(_ offsets: Range<Int64>) throws -> (segment: RemoteSegment, object: ByteSlice) {
        counter += 1
        var builder = RemoteSegmentBuilder(key, from: offsets.lowerBound, rowBytes: 2 * Int(batchBytes))
        try builder.add([.joined(Array(batches.prefix(Int(offsets.upperBound / 10))))])
        let id = RemoteSegmentID(
            timeline: timeline, writer: try #require(leader.broker.backups.timeline).writer, counter: counter)
        let built = try #require(builder.finish(as: id, storedIndex: 2 + UInt64(offsets.upperBound / 10)))
        return (built.segment, .joined(built.pieces))
    }

    mutating func add(_ segment: RemoteSegment) throws -> Bool {
        try leader.run(.records(.addRemoteSegment(key, segment, generation: 0))) == .done
    }

    @discardableResult mutating func offload(_ offsets: Range<Int64>) throws -> Bool {
        let segment = try build(offsets).segment
        return try add(segment)
    }

    mutating func set(_ name: ByteString, _ value: ByteString?) throws -> Bool {
        let change = ConfigChange(name: name, value: value)
        return try leader.run(.topics(.configure(topic: 0, changes: [change], replacesAll: false))) == .done
    }

    func due(at minute: Int64, from offset: Int64 = 0, bytes: ClosedRange<Int64> = 1...1_000_000) -> Range<Int64>? {
        leader.broker.remoteSegmentPlan(for: key, from: offset, at: minute * Self.minute + 1, bytes: bytes)?.offsets
    }

    func expiry(at minute: Int64? = nil) -> Int64? {
        let commands = leader.broker.retention(ofTopic: 0, at: minute.map { $0 * Self.minute + 1 })
        guard case .records(.expire(_, let offset)) = commands.first else { return nil }
        return offset
    }
}

struct RemoteSegmentTests {
    /// Remote segments are never rewritten, so every later build must read this object.
    @Test func theRemoteSegmentsOfLevel1KeepTheirLayout() throws {
        var tiered = try Tiered()
        let (segment, object) = try tiered.build(0..<50)
        for golden in try FormatFiles.samples("remote-segment", at: .first, present: [object]) {
            let found = RemoteSegmentIndex.describe(golden, as: segment.id, storedIndex: segment.storedIndex)
            #expect(found?.key == tiered.key && found?.segment == segment && golden == object)
        }
    }

    // MARK: Format

    @Test func theIndexFindsAndVerifiesEachRow() throws {
        var rig = try Tiered()
        let (segment, object) = try rig.build(15..<60)
        let index = try RemoteSegmentIndex(decoding: object.dropFirst(segment.byteCount), of: segment)
        #expect(
            object.count == segment.objectByteCount && segment.byteCount == 5 * rig.batchBytes && index.key == rig.key)
        #expect(index.rows.map { $0.baseOffset..<$0.nextOffset } == [15..<30, 30..<50, 50..<60])
        #expect(index.rows(from: 29).count == 3 && index.rows(from: 30).count == 2 && index.rows(from: 60).isEmpty)
        #expect(index.row(reaching: 4 * Tiered.minute, from: 0) == index.rows[1])
        #expect(index.row(reaching: 7 * Tiered.minute, from: 0) == nil)
        #expect(RemoteSegmentIndex.areIntact(index.rows[1...], in: object.dropFirst(index.rows[1].position)))
        #expect(!RemoteSegmentIndex.areIntact(index.rows[...], in: object.slice(0, segment.byteCount - 1)))
    }

    @Test func eachWrongByteIsFound() throws {
        var rig = try Tiered()
        let (segment, object) = try rig.build(0..<30)
        let rows = try RemoteSegmentIndex(decoding: object.dropFirst(segment.byteCount), of: segment).rows
        for position in 0..<object.count {
            var bytes = object.array
            bytes[position] ^= 4
            let damaged = ByteSlice(bytes)
            guard position >= segment.byteCount else {
                #expect(!RemoteSegmentIndex.areIntact(rows[...], in: damaged))
                continue
            }
            #expect(throws: DecodeError.self) {
                try RemoteSegmentIndex(decoding: damaged.dropFirst(segment.byteCount), of: segment)
            }
        }
        let other = try rig.build(30..<60).object
        #expect(throws: DecodeError.self) {
            try RemoteSegmentIndex(decoding: other.dropFirst(segment.byteCount), of: segment)
        }
    }

    // MARK: The command

    @Test func aRemoteSegmentRaisesOnlyTheLocalStart() throws {
        var rig = try Tiered()
        let segment = try rig.build(0..<30).segment
        #expect(try rig.add(segment))
        let state = rig.partition
        #expect(state.logStartOffset == 0 && state.localStartOffset == 30 && state.lowestLiveIndex == 6)
        #expect(state.remoteByteCount == 3 * rig.batchBytes && state.byteCount == 5 * rig.batchBytes)
        var ranges: [StoredRange] = []
        #expect(rig.leader.broker.locate(rig.key, from: 29, maximumBytes: 0, into: &ranges) == .remote(segment))
        #expect(rig.leader.broker.locate(rig.key, from: 30, maximumBytes: 0, into: &ranges) == .found)
        #expect(state.search(reaching: 0, from: 7) == .remote(segment, from: 7))
        #expect(state.search(reaching: 3 * Tiered.minute + 1, from: 0) == .found(ranges[0]))
        #expect(state.maxTimestamp(below: 4 * Tiered.minute) == 3 * Tiered.minute)
        #expect(rig.leader.broker.movable(rig.key, within: 6)?.from == 30)
    }

    @Test func theStateKnowsARemoteMarkerAtTheEnd() throws {
        var rig = try Tiered()
        _ = rig.leader.broker.state.directory.update(rig.key) { $0.committedEnd = 79 }
        #expect(!rig.partition.isRemoteGap(at: 79))
        try rig.offload(0..<80)
        #expect((78...80).map { rig.partition.isRemoteGap(at: $0) } == [false, true, false])
    }

    @Test func snapshotsKeepRemoteSegmentsBesideMovedRuns() throws {
        var rig = try Tiered()
        _ = try #require(try rig.leader.move(rig.key, items: 5))
        try rig.leader.apply()
        for offsets in [0..<20, 20..<40, 40..<80] as [Range<Int64>] {
            #expect(try rig.offload(offsets), "a move makes no remote segment stale")
            try rig.leader.run(.records(.delete(rig.key, before: offsets.lowerBound + 5)))
            let restored = try Broker(snapshot: .joined(rig.leader.broker.encodeSnapshot()))
            #expect(restored.digest() == rig.leader.broker.digest())
            #expect(restored.partition(rig.key)?.remoteByteCount == Int64(offsets.count / 10) * rig.batchBytes)
        }
        #expect(rig.partition.lowestLiveIndex == nil && rig.retired == [1, 2])
    }

    @Test(arguments: [false, true], [false, true])
    func aRecoveryCannotAbortACommitThatWasCopied(isMoved: Bool, isUploaded: Bool) throws {
        var rig = try Tiered()
        let snapshot = rig.leader.broker
        let move = isMoved ? try rig.leader.move(rig.key, items: 5) : nil
        try rig.leader.apply()
        #expect(try rig.offload(isUploaded ? 0..<20 : 0..<10))
        let producer = ProducerIdentity(id: 7, epoch: 0)
        var commit = TransactionEnd(name: "payer", producer: producer, commits: true, next: .keep)
        commit.table.items = [
            ProduceItem(key: rig.key, baseOffset: 10, recordCount: 1, position: 0, length: 78, maxTimestamp: 0)
        ]
        var broken = BrokenTransactions(lost: [:], snapshot: snapshot, at: 0, result: rig.leader.broker)
        broken.addSkipped(.transactions(.add(name: "payer", producer: producer, partitions: [], group: "g")), at: 1)
        broken.add(.transactions(.end(commit)), at: 2)
        if let move, let entry = rig.leader.entry(move) { broken.add(try Command.decode(entry.payload), at: move) }
        #expect(broken.commits.map(\.canAbort) == [!isMoved && !isUploaded])
    }

    @Test func aRemoteSegmentMustContinueThePartition() throws {
        var rig = try Tiered()
        #expect(try !rig.offload(10..<30))
        try rig.leader.run(.records(.delete(rig.key, before: 25)))
        #expect(try !rig.offload(0..<20))
        #expect(try rig.offload(0..<40), "a deletion has cut it during the upload")
        #expect(try !rig.offload(30..<60))
        #expect(try !rig.offload(50..<60))
        #expect(rig.partition.logStartOffset == 25 && rig.partition.localStartOffset == 40)
        let late = try rig.build(40..<60).segment
        try rig.leader.run(.topics(.delete(0)))
        #expect(try !rig.add(late))
        #expect(rig.retired == [3])
    }

    @Test func anOpenTransactionAndACompactionRefuseARemoteSegment() throws {
        var rig = try Tiered(["local.retention.ms": "0"])
        _ = rig.leader.broker.state.directory.update(rig.key) { $0.transactions.record(7, at: 30) }
        #expect(rig.due(at: 9) == 0..<30)
        #expect(try !rig.offload(0..<40))
        _ = rig.leader.broker.state.directory.update(rig.key) {
            $0.generation = 1
            $0.cleaning.begun = 10
        }
        #expect(try !rig.offload(0..<30))
    }

    @Test func aRemoteSegmentThatASweepMayHaveDeletedIsRefused() throws {
        var rig = try Tiered()
        let passed = try rig.build(10..<20).segment
        #expect(try rig.offload(0..<10))
        #expect(try !rig.add(passed))
        let released = try rig.build(10..<20).segment
        try rig.log(.releaseRemoteSegments(through: released.id.counter))
        try rig.log(.releaseRemoteSegments(through: 0))
        #expect(try !rig.add(released))
        let ofOldWriter = try rig.build(10..<20).segment
        try rig.log(.addWriter(token: 2))
        #expect(try !rig.add(ofOldWriter))
        rig.counter = 0
        #expect(try rig.offload(10..<20))
    }

    // MARK: Retention

    @Test func recordsAreDueByAgeOrSize() throws {
        var rig = try Tiered()
        #expect(rig.due(at: 1_000_000) == nil, "retention deletes them first")
        #expect(try rig.set("local.retention.ms", "120000"))
        #expect(rig.due(at: 2) == nil && rig.due(at: 7) == 0..<50 && rig.due(at: 7, from: 20) == 20..<50)
        #expect(rig.due(at: 7, bytes: 1...2 * rig.batchBytes) == 0..<20)
        #expect(rig.due(at: 7, bytes: 6 * rig.batchBytes...1_000_000) == nil)
        let size = 2 * rig.batchBytes
        #expect(try rig.set("local.retention.bytes", "\(size)"))
        #expect(rig.due(at: 0) == 0..<60)
        #expect(try rig.set("remote.log.copy.disable", "true"))
        #expect(rig.due(at: 7) == nil)
        #expect(try !rig.offload(0..<10))
    }

    @Test func retentionDeletesWholeRemoteSegmentsAndThenLocalRecords() throws {
        var rig = try Tiered(["retention.ms": "600000"])
        try rig.offload(0..<30)
        try rig.offload(30..<50)
        #expect([12, 13, 14, 15, 16].map { rig.expiry(at: $0) } == [nil, 30, 30, 50, 60])
    }

    @Test(arguments: [false, true])
    func recordsCountOnceForTheSizeLimit(isSealed: Bool) throws {
        var rig = try Tiered()
        if isSealed { rig.leader.broker.seal(through: 6) }
        try rig.offload(0..<30)
        let size = rig.batchBytes
        #expect(try rig.set("retention.bytes", "\(6 * size)"))
        #expect(rig.expiry() == nil)
        #expect(try rig.set("retention.bytes", "\(4 * size)"))
        #expect(rig.expiry() == 40)
    }

    @Test func aRetiredRemoteSegmentIsKeptUntilAllBaseBackupsAreLater() throws {
        var rig = try Tiered()
        func addBaseBackup(_ rig: inout Tiered) throws -> UInt64 {
            let last = rig.leader.broker.appliedIndex
            let writer = WriterID(index: 1, token: 1)
            try rig.log(.mark(last, timeMs: 0))
            try rig.log(
                .addBaseBackup(
                    .init(.init(first: 1, last: last, timeMs: 0, stateLength: 1, writer: writer, counter: 1))))
            return last
        }
        try rig.offload(0..<30)
        _ = try addBaseBackup(&rig)
        try rig.leader.run(.records(.delete(rig.key, before: 81)))
        try rig.leader.run(.records(.delete(rig.key, before: 29)))
        #expect(rig.retired == [])
        try rig.leader.run(.records(.delete(rig.key, before: -1)))
        let later = try addBaseBackup(&rig)
        #expect(rig.retired == [1] && rig.partition.remoteSegments.isEmpty && rig.partition.remoteByteCount == 0)
        try rig.log(.expire(before: later))
        #expect(rig.retired == [])
    }

    // MARK: Settings

    @Test func turningItOffNeedsConsentAndDeletesTheRemoteRecords() throws {
        var rig = try Tiered()
        try rig.offload(0..<30)
        try rig.leader.run(.offsets(.commit(group: "g", offsets: [CommittedOffset(key: rig.key, offset: 4)])))
        #expect(try !rig.set("remote.storage.enable", "false"))
        #expect(try !rig.set("remote.storage.enable", nil))
        #expect(rig.leader.broker.removesMore(fromTopic: 0, after: [], replacesAll: true))
        #expect(try rig.set("remote.log.delete.on.disable", "true"))
        #expect(rig.partition.logStartOffset == 0)
        #expect(try rig.set("remote.storage.enable", "false"))
        #expect(rig.partition.logStartOffset == 30 && rig.retired == [1] && rig.leader.broker.losses.missed == 26)
    }

    @Test func unsafeCombinationsAreRefused() throws {
        func isRefused(_ command: Command, by broker: Broker) -> Bool {
            guard case .refused(.invalidConfig(let name, _, _)) = broker.preview(command) else { return false }
            return name == "remote.storage.enable"
        }
        func creation(_ name: ByteString, _ more: [ConfigEntry] = []) -> Command {
            let configs = [ConfigEntry(name: "remote.storage.enable", value: "true")] + more
            return .topics(.create(name: name, id: topicID(99), partitionCount: 1, configs: configs))
        }
        var rig = try Tiered(entries: 1)
        let broker = rig.leader.broker
        #expect(isRefused(creation("u"), by: Broker()) && !isRefused(creation("u"), by: broker))
        #expect(isRefused(creation(".DLQ.g"), by: broker) && isRefused(creation(".RETRY.g"), by: broker))
        #expect(isRefused(creation("u", [ConfigEntry(name: "cleanup.policy", value: "compact")]), by: broker))
        let compacting = [ConfigChange(name: "log.cleanup.policy", value: "compact")]
        #expect(isRefused(.configuration(.set(.brokers, changes: compacting, replacesAll: false)), by: broker))
        #expect(try !rig.set("cleanup.policy", "delete,compact"))
        rig.leader.broker.restartLifetimes()
        #expect(try rig.set("retention.ms", "5"), "a restored topic can be changed before its timeline begins")
    }
}
