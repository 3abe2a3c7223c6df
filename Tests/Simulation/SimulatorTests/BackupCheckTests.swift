import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastSimulatedIO
import HoldfastTestTiers
import Testing

@testable import HoldfastSimulator

/// Hand-made histories. Entry 1 begins the timeline, and entry N has the timestamp N seconds.
final class BackupCheckTests {
    private let id = TimelineID(7)
    private let writer = WriterID(index: 1, token: 9)
    private let store: SimulatedObjectStore
    private let check: BackupCheck
    private var state = Broker()
    private var index: UInt64 = 0
    private var wrong: String?

    init() throws {
        let bucket = SimulatedBucket(seed: 1, clock: VirtualClock())
        store = bucket.connect()
        check = BackupCheck(bucket)
        check.sites = [BackupCheck.Site()]
        check.onViolation = { [unowned self] in wrong = wrong ?? $0 }
        try log(.begin(id, token: 9, first: 1, reason: nil))
        for _ in 2...4 { try apply(.backups(.resumeExpiry)) }
    }

    private func log(_ command: TimelineCommand) throws { try apply(.backups(.timeline(command))) }

    private func apply(_ command: Command) throws {
        index += 1
        let entry = LogEntry.make(
            after: 0, index: index, term: 1, kind: .command, timestamp: Int64(index) * 1_000,
            payload: [command.encode(at: .highest)])
        var changes = BrokerChanges()
        _ = try state.apply(
            index: index, term: 1, timestamp: entry.timestamp, payload: entry.payload[0], changes: &changes)
        check.onApplied(entry, state: state, oldest: 1, at: 0)
    }

    private func part(_ first: UInt64, _ last: UInt64) -> BackupObject {
        .part(PartName(first: first, last: last, timeMs: 0, stored: 1..<1, writer: writer, counter: 1))
    }

    private func base(_ last: UInt64) -> BaseBackup {
        BaseBackup(first: 2, last: last, timeMs: Int64(last) * 1_000, stateLength: 2, writer: writer, counter: 2)
    }

    private func objects(of base: BaseBackup) -> [BackupObject] {
        [.manifest(base), .state(base, offset: 0), .state(base, offset: 1)]
    }

    private func put(_ objects: [BackupObject], _ text: String = "x", in timeline: TimelineID? = nil) {
        for object in objects { store.put(object.name(in: timeline ?? id), [ByteSlice(utf8: text)]) { _ in } }
        while store.deliverNext() {}
    }

    private func delete(_ object: BackupObject, in timeline: TimelineID? = nil) {
        store.delete(object.name(in: timeline ?? id)) { _ in }
        while store.deliverNext() {}
    }

    /// Stores and logs the entries 1 to 4, and base backups at the entries 3 and 4. The log then ends at entry 7.
    private func backUp() throws {
        put([part(1, 1), part(2, 2), part(3, 4)] + objects(of: base(3)) + objects(of: base(4)))
        try log(.mark(4, timeMs: 0))
        for last in [3, 4] as [UInt64] { try log(.addBaseBackup(KeptBaseBackup(base(last)))) }
    }

    @Test func releasedAndCoveredObjectsMayGo() throws {
        check.keepTime = .seconds(4)
        try backUp()
        try log(.expire(before: 4))
        put([part(2, 4)])
        for object in [part(1, 1), part(2, 2), part(3, 4)] + objects(of: base(3)) { delete(object) }
        #expect(wrong == nil && check.lag(of: 0, goal: 4) == nil)
    }

    @Test func aMarkBeyondAHoleIsRejected() throws {
        put([part(1, 2), part(4, 4)])
        try log(.mark(4, timeMs: 0))
        expect(wrong, "O2: the log relies on entry 3")
    }

    @Test(arguments: [(0, "the manifest"), (1, "byte 0"), (2, "byte 1")])
    func anIncompleteBaseBackupIsRejected(absent: Int, words: String) throws {
        put([part(1, 4)] + objects(of: base(3)).enumerated().filter { $0.offset != absent }.map(\.element))
        try log(.mark(4, timeMs: 0))
        try log(.addBaseBackup(KeptBaseBackup(base(3))))
        expect(wrong, "O2: the log relies on \(words)")
    }

    @Test func anEarlyExpiryIsRejected() throws {
        check.keepTime = .seconds(5)
        try backUp()
        try log(.expire(before: 4))
        expect(wrong, "O2: the oldest kept base backup is only 4000 ms old")
    }

    @Test(arguments: [false, true]) func aGapNeedsAReason(isExcused: Bool) throws {
        try backUp()
        if isExcused { check.sites[0].excused = [.gap] }
        try log(.skip(first: 7))
        #expect(wrong?.hasPrefix("O2: no fault explains the break at entry 8") == (isExcused ? nil : true))
        expect(check.lag(of: 0, goal: 6), "O6: no leader stores a base backup")
        expect(check.lag(of: 0, goal: 7), "O6: the mark stays at 6")
    }

    @Test func theDeletionOfALiveEntryIsRejected() throws {
        try backUp()
        delete(part(2, 2))
        expect(wrong, "O4: a node deletes")
        #expect(wrong?.hasSuffix("relies on entry 2") == true)
    }

    @Test func aDeletionInAnotherTimelineIsRejected() {
        delete(part(1, 1), in: TimelineID(8))
        expect(wrong, "O4: a node deletes 0000000000000008/")
    }

    @Test func aNameKeepsItsBytesEvenAfterItsDeletion() {
        put([part(1, 1), part(1, 1)])
        delete(part(1, 1))
        #expect(wrong == nil)
        put([part(1, 1)], "y")
        expect(wrong, "O4: the name")
    }

    @Test func aRestoreMustEndAtItsTarget() {
        let targets: [RestorePoint.Target] = [.newest, .entry(2), .time(2_500), .time(9_000)]
        let log = check.sites[0].log
        let ends = targets.map { target in
            (1...4 as ClosedRange<UInt64>).filter { log.isReached(target, at: $0, storedThrough: 3) }
        }
        #expect(ends == [[3, 4], [2], [2], [3, 4]])
    }

    @Test func anUnflushedEntryIsRejected() {
        check.isFlushed = { $1 < 4 }
        put([part(1, 3)])
        #expect(wrong == nil)
        put([part(4, 4)])
        expect(wrong, "O1: entry 4 is uploaded before")
    }
}

/// Restores of a real cluster's log, which the test falsifies.
struct CommittedLogTests {
    private var log: CommittedLog
    private let state: Broker
    private let entries: [LogEntry]
    private let last: UInt64

    init() throws {
        let run = BucketRun(.steadyLoad, seed: 1)
        let site = try run.addSite()
        defer { run.lose(site) }
        try run.pass(.seconds(1))
        let point = try RestorePoint(.newest, from: try run.check.reader(of: try run.timeline(of: 0).id))
        var entries: [LogEntry] = []
        try point.image.forEachEntry { entries.append($0) }
        let known = run.check.sites[0].log
        self.entries = entries
        log = known
        state = point.image.state
        last = point.last.index
    }

    private mutating func violation(_ entries: [LogEntry], at index: UInt64? = nil) -> String? {
        do {
            try log.check(state, entries: entries, at: index ?? last)
            return nil
        } catch {
            return error.description
        }
    }

    @Test(.slow) mutating func aWrongStateIsRejected() throws {
        let right = violation(entries)
        #expect(right == nil)
        let earlier = violation(entries.dropLast(), at: last - 1)
        #expect(earlier?.contains("another state") == true)
        expect(violation(entries, at: log.last + 1), "O1: the restore is at entry")
    }

    @Test mutating func missingAndWrongRecordsAreRejected() throws {
        // Ten records or more are live, each in its own entry.
        let lists: [[LogEntry]] = [entries.suffix(3), entries.filter { $0.index != last - 2 }, entries.dropLast(), []]
        for lacking in lists {
            let wrong = violation(lacking)
            #expect(wrong?.hasSuffix("and not that one") == true)
        }
        let end = try #require(entries.last)
        let other = LogEntry.make(
            after: 0, index: last, term: end.term, kind: .command, timestamp: 0, payload: [ByteSlice(utf8: "x")])
        let wrong = violation(entries.dropLast() + [other])
        #expect(wrong?.hasSuffix("another entry \(last)") == true)
    }
}

struct BackupRunTests {
    @Test(.slow, arguments: BucketRun.Schedule.allCases) func aScheduleDoesNoHarm(_ schedule: BucketRun.Schedule) {
        #expect(BucketRun(schedule, seed: 1).run() == nil)
    }

    @Test(.slow) func aClusterThatStoresNothingWhileTheBucketIsSilentIsRejected() throws {
        let run = BucketRun(.longOutage, seed: 1)
        let site = try run.addSite()
        defer { run.lose(site) }
        run.bucket.faults.isSilent = true
        try run.awaitRecords(20, at: site)
        site.isWriting = false
        let error = #expect(throws: ViolationError.self) { try run.awaitRecords(20, at: site) }
        expect(error?.description, "O5: ")
    }

    @Test(.slow) func clientsAreServedAndRestoredWhileTheBucketFails() {
        let choices =
            "machines = 3; faults = kill-one; frequent-faults =; features = amqp kafka; workloads = backup; "
            + "link-bandwidth = none; ending = none; fault-phase = 4000000; backup.down-in-recovery = yes; "
            + "backup.faults = bucket-slow; backup.upload-ms = 200; backup.base-ms = 1000"
        var coverage = Coverage()
        var isCovered: Bool {
            coverage[.bucketSilent] > 0 && coverage[.baseBackupStored] >= 3 && coverage[.backupRestored] >= 6
        }
        // The counts depend on timing, so the test takes as many seeds as it needs.
        for seed in 1...12 as ClosedRange<UInt64> where !isCovered {
            let result = Simulation(plan: SimulationPlan(seed: seed, fixing: choices)).run()
            #expect(result.violation == nil, "seed \(seed)")
            coverage.add(result.coverage)
        }
        #expect(isCovered)
    }

    @Test func theBackupChangesNoOtherChoice() {
        let texts = ["workloads = queues", "workloads = queues backup"].map {
            Set(SimulationPlan(seed: 5, fixing: $0).text.split(separator: "\n"))
        }
        #expect(texts[1].subtracting(texts[0]) == ["workloads = queues backup"])
    }
}
