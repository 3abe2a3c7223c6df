import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestTiers
import Testing

@testable import HoldfastSimulator

/// Hand-made histories. Remote segment N has the offsets from 2 × (N - 1) to 2 × N - 1.
struct RemoteSegmentHistoryTests {
    private let key = PartitionKey(topic: 1, partition: 0)
    private var history = RemoteSegmentHistory()
    private var state = Broker()
    private var index: UInt64 = 0

    private func id(_ counter: UInt64, writer: UInt64 = 1) -> RemoteSegmentID {
        RemoteSegmentID(timeline: TimelineID(7), writer: WriterID(index: writer, token: 9), counter: counter)
    }

    private func batch(at offset: Int64, valuesFrom first: Int64? = nil) -> ByteSlice {
        let batch = TieredTopic.batch(at: first ?? offset).detached()
        RecordBatch.assign(baseOffset: offset, in: batch)
        return batch
    }

    private func remoteSegment(_ number: UInt64) throws -> (segment: RemoteSegment, object: ByteSlice) {
        let offset = 2 * Int64(number - 1)
        var builder = RemoteSegmentBuilder(key, from: offset)
        try builder.add([batch(at: offset)])
        let built = try #require(builder.finish(as: id(number), storedIndex: 1))
        return (built.segment, ByteSlice(built.pieces.flatMap(\.array)))
    }

    /// Applies an entry after which the partition has these remote segments. Returns the violation, or nil.
    private mutating func apply(start: Int64, _ numbers: [UInt64], isEnabled: Bool = true) throws -> String? {
        let remoteSegments = try numbers.map { try remoteSegment($0).segment }
        index += 1
        do {
            _ = try history.onApplied(
                index,
                [.init(key: key, logStart: start, remoteSegments: remoteSegments, mayHaveRemoteSegments: isEnabled)])
            return nil
        } catch {
            return error.description
        }
    }

    private mutating func log(_ command: TimelineCommand) throws -> BackupTimeline {
        var changes = BrokerChanges()
        index += 1
        _ = try state.apply(
            index: index, term: 1, timestamp: 0, payload: Command.backups(.timeline(command)).encode(at: .highest),
            changes: &changes
        )
        return try #require(state.backups.timeline)
    }

    @Test(arguments: [(0, [2]), (0, [1, 3]), (2, [1, 2]), (0, []), (1, [1, 2])] as [(Int64, [UInt64])])
    mutating func aWrongChangeOfTheRemoteSegmentsIsRejected(start: Int64, remoteSegments: [UInt64]) throws {
        let first = try apply(start: 0, [1])
        #expect(first == nil)
        expect(try apply(start: start, remoteSegments), "O3: ")
    }

    @Test mutating func aTopicWithoutTheSettingHasNoRemoteSegments() throws {
        expect(try apply(start: 0, [1], isEnabled: false), "O3: ")
    }

    @Test mutating func aRemoteSegmentIsNeededUntilAllBaseBackupsAreLaterThanItsRetirement() throws {
        var backup = try log(.begin(TimelineID(7), token: 9, first: 1, reason: nil))
        expect(history.need(for: id(1), in: backup), "its writer may yet log it")
        let violations = [try apply(start: 0, [1, 2]), try apply(start: 3, [2])]
        #expect(violations == [nil, nil])
        _ = try log(.mark(3, timeMs: 0))
        for last in [2, 3] as [UInt64] {
            let base = BaseBackup(first: 1, last: last, timeMs: 0, stateLength: 1, writer: backup.writer, counter: last)
            backup = try log(.addBaseBackup(KeptBaseBackup(base)))
        }
        expect(history.need(for: id(1), in: backup), "a restore before entry 3")
        _ = try log(.expire(before: 3))
        backup = try log(.addWriter(token: 9))
        expect(history.need(for: id(2), in: backup), "it has live records")
        let needs = [id(1), id(3)].compactMap { history.need(for: $0, in: backup) }
        #expect(needs.isEmpty)
    }

    @Test func aRemoteSegmentWithOtherBytesIsRejected() throws {
        let (segment, object) = try remoteSegment(2)
        let logged = [batch(at: 0), batch(at: 2), batch(at: 4)]
        #expect(RemoteSegmentHistory.check(object, of: segment, from: 3, logged: logged) == nil)
        expect(RemoteSegmentHistory.check(nil, of: segment, from: 2, logged: logged), "O3: the log relies on")
        let other = RemoteSegmentHistory.check(object, of: segment, from: 2, logged: [batch(at: 2, valuesFrom: 8)])
        #expect(other?.hasSuffix("other batches than the log had") == true)
        for position in [0, object.count - 1] {
            var bytes = object.array
            bytes[position] ^= 1
            #expect(
                RemoteSegmentHistory.check(ByteSlice(bytes), of: segment, from: 2, logged: nil)?.contains("damaged")
                    == true)
        }
    }

    @Test func retentionBelowItsLimitIsRejected() {
        #expect(TieredTopic.batch(at: 0).count == TieredTopic.batch(at: 1 << 20).count)
        #expect(
            TieredTopic.checkRetention(start: 0, end: 2) == nil && TieredTopic.checkRetention(start: 2, end: 50) == nil)
        expect(TieredTopic.checkRetention(start: 4, end: 50), "O3: retention leaves 23 batches")
    }
}

struct TieringRunTests {
    private static let choices =
        "machines = 3; frequent-faults =; link-bandwidth = none; ending = none; fault-phase = 4000000; "
        + "backup.tiering = yes; backup.faults =; backup.base-ms = 1000; backup.keep-ms = 500; tiering.local-ms = 0; "
        + "tiering.least-pack-bytes = 1; tiering.check-ms = 200; "

    /// The counts depend on timing, so this takes as many seeds as it needs.
    private func expectCoverage(of events: [FaultClass], _ more: String) {
        var coverage = Coverage()
        for seed in 1...20 as ClosedRange<UInt64> where events.contains(where: { coverage[$0] == 0 }) {
            let result = Simulation(plan: SimulationPlan(seed: seed, fixing: Self.choices + more)).run()
            #expect(result.violation == nil, "seed \(seed)")
            coverage.add(result.coverage)
        }
        let missing = events.filter { coverage[$0] == 0 }
        #expect(missing.isEmpty)
    }

    @Test(.slow) func remoteSegmentsAreWrittenSweptAndReadByEachProtocol() {
        expectCoverage(
            of: [
                .remoteSegmentLogged, .remoteSegmentSwept, .remoteSegmentFetched, .remoteSegmentSearched,
                .remoteSegmentPulled, .remoteSegmentShared, .remoteSegmentPopped,
            ],
            "faults = kill-one; features = kafka share-group pop; workloads = backup; tiering.faults =; "
                + "subscriptions.actions = subscription-reset")
    }

    @Test(.slow) func failingRequestsForRemoteSegmentsDoNoHarm() {
        expectCoverage(
            of: FaultClass.remoteSegmentFaults + [.orphanSwept],
            "faults =; features =; workloads = backup transactions; "
                + "tiering.faults = remote-segment-not-found remote-segment-damaged remote-segment-stalled")
    }
}
