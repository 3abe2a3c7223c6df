import HoldfastKafkaWire
import HoldfastLockstep
import Testing

@testable import HoldfastClient

/// Tests of `consume`.
@Suite(.lockstep, .timeLimit(.minutes(60))) struct GroupTests {
    private static let failure = HoldfastError(.init("test"), "")

    @Test(arguments: [("break", 4), ("throw", 4), ("cancel", 4), ("limit", 5), ("shutdown", 5), ("end", 9)])
    func eachExitCommitsTheDoneRecordsAndLeaves(exit: String, done: Int64) async throws {
        let harness = try ConsumerHarness(9) { $0.group.commitFaults = [.staleMemberEpoch, .notCoordinator] }
        let settings = ConsumerSettings { if exit == "limit" { $0.maximumRecords = 5 } }
        let code = await Task(executorPreference: Lockstep.shared) {
            await errorCode {
                try await harness.client.consume(["t"], group: "g", until: .end, settings: settings) { records in
                    for try await record in records where record.offset == 4 {
                        if exit == "break" { break }
                        if exit == "throw" { throw Self.failure }
                        if exit == "cancel" { withUnsafeCurrentTask { $0?.cancel() } }
                        if exit == "shutdown" { harness.client.runtime.beginShutdown(within: .seconds(100_000_000)) }
                        _ = await harness.client.statistics()
                    }
                }
            }
        }.value
        try await harness.client.shutdown()
        expect(code, ["throw": Self.failure.code, "cancel": .cancelled][exit])
        expect(harness.network.cluster.group.offsets, [0: done])
        expect(harness.network.cluster.group.isMember, false)
    }

    @Test func aSecondLoopRepeatsWhatIsNotDone() async throws {
        try await ConsumerHarness(9).client.consume(["t"], group: "g", until: .end) { records in
            for try await record in records where record.offset == 4 { break }
            for try await batch in records.batches where batch[0].offset == 4 { break }
            var found: [Int64] = []
            for try await record in records { found.append(record.offset) }
            expect(found, Array(4..<9))
        }
    }

    @LockstepActor @Test func aRevokedPartitionIsReleasedAfterItsRecordItsHookAndACommit() async throws {
        let harness = try ConsumerHarness(3, partitions: 2)
        var log: [String] = []
        try await harness.client.consume(
            ["t"], group: "g", until: .end, commit: .every(.seconds(100_000)),
            onAssigned: { log.append("+\($0[0].partition)") },
            onRevoked: { log.append("-\($0[0].partition) \(try await harness.committed)") }
        ) { records in
            for try await record in records {
                LockstepActor.preconditionIsolated()
                log.append("\(record.partition):\(record.offset)")
                try await harness.cluster { $0.group.target = [1] }
                expect(try await harness.cluster(after: 3) { $0.group.owned }, record.partition == 0 ? [0, 1] : [1])
            }
        }
        expect(log, ["+0", "0:0", "-0 [:]", "+1", "1:0", "1:1", "1:2", "-1 [0: 1]"])
    }

    @Test func theLastHookCanCommitAfterACancellation() async throws {
        let harness = try ConsumerHarness(3)
        @LockstepActor @Sendable func consume() async throws {
            var last: (records: GroupRecords, record: ConsumedRecord)?
            try await harness.client.consume(
                ["t"], group: "g", commit: .manual,
                onRevoked: { _ in
                    LockstepActor.preconditionIsolated()
                    if let last { try await last.records.commit(last.record) }
                }
            ) { records in
                for try await record in records {
                    last = (records, record)
                    withUnsafeCurrentTask { $0?.cancel() }
                }
            }
        }
        let task = Task(executorPreference: Lockstep.shared) { try await consume() }
        expect(await errorCode { try await task.value }, .cancelled)
        expect(try await harness.committed, [0: 1])
    }

    @Test func manualCommitsNeverGoBackAndFailAfterALoss() async throws {
        let harness = try ConsumerHarness(4)
        var seen: [ConsumedRecord] = []
        try await harness.client.consume(["t"], group: "g", until: .end, commit: .manual) { records in
            for try await record in records {
                seen.append(record)
                guard seen.count == 3 else { continue }
                try await records.commit(seen[1])
                try await records.commit(seen[0])
                try await harness.cluster { $0.group.isMember = false }
                expect(await errorCode { try await records.commit(record) }, .fenced)
            }
        }
        expect(seen.map(\.offset), [0, 1, 2, 2, 3])
        expect(try await harness.committed, [0: 2])
    }

    @Test func aMemberWaitsForAnOpenTransactionAndOutlastsAnOutage() async throws {
        let harness = try ConsumerHarness(9) { $0.group.staged = [0: 6] }
        try await harness.client.consume(["t"], group: "g") { records in
            try await harness.cluster(after: 2) { $0.down = [1, 2, 3] }
            try await harness.cluster(after: 70) { ($0.down, $0.group.offsets, $0.group.staged) = ([], [0: 6], [:]) }
            expect(try await records.makeAsyncIterator().next()?.offset, 6)
        }
    }

    @Test func aRefusedCommitFailsTheLoop() async throws {
        let client = try ConsumerHarness(3) { $0.group.commitFaults = [.groupAuthorizationFailed] }.client
        let code = await errorCode { try await client.consume(["t"], group: "g") { for try await _ in $0 {} } }
        expect(code, .notAuthorized)
    }

    @Test(arguments: [false, true]) func aNewTopicWithTheSameNameIsReadFromItsBeginning(byName: Bool) async throws {
        let harness = try ConsumerHarness(6) { $0.group.commitsByName = byName }
        var found: [Int64] = []
        try await harness.client.consume(["t"], group: "g", from: .last(2), until: .end) { records in
            for try await record in records {
                found.append(record.offset)
                guard found.count == 1 else { continue }
                try await harness.cluster { ($0.group.topicGeneration, $0.group.offsets) = (2, [:]) }
                try await harness.cluster(after: 2) { _ in }
            }
        }
        expect(found, [4, 0, 1, 2, 3, 4, 5])
    }

    @Test func aShutdownBeforeTheJoinEndsTheLoopNormally() async throws {
        let harness = try ConsumerHarness(0) { $0.down = [1, 2, 3] }
        try await harness.client.consume(["t"], group: "g") { records in
            try await harness.client.shutdown()
            for try await _ in records {}
        }
    }

    /// After the loop, no record would repeat the send. So the caller must get its error.
    @Test(arguments: [true, false]) func aSendThatAShutdownRefusesEndsTheLoopNormally(isInLoop: Bool) async throws {
        let harness = try ConsumerHarness(6)
        let producer = harness.client.producer()
        let code = await errorCode {
            try await harness.client.consume(["t"], group: "g") { records in
                for try await record in records where record.offset == 2 {
                    harness.network.isClockRunning.withLock { $0 = false }
                    harness.client.runtime.beginShutdown(within: .seconds(600))
                    _ = await harness.client.statistics()
                    if isInLoop { try await producer.send("bill", to: "t") }
                }
                try await producer.send("sum", to: "t")
            }
        }
        try await harness.client.shutdown()
        expect(code, isInLoop ? nil : .shutDown)
        expect(harness.network.cluster.group.offsets, [0: isInLoop ? 2 : 3])
    }

    /// The transaction of the second batch fails. `starts` has the first offset of each batch that the loop gets.
    @Test(
        arguments: [
            ("throw before", [0, 3, 6, 3, 6]), ("throw after", [0, 3, 3, 6]), ("retry", [0, 3, 6]),
            ("loss", [0, 3, 3, 6]),
            ("unknown", [0, 3, 6]), ("new topic", [0, 3, 0, 3, 6]),
        ] as [(String, [Int64])])
    func aLoopDoesNotPassAnAbortedBatch(fault: String, starts: [Int64]) async throws {
        let harness = try ConsumerHarness(9)
        let (transactor, settings) = (harness.client.transactor(id: "x"), ConsumerSettings { $0.batchRecords = 3 })
        var found: [Int64] = []
        try await harness.client.consume(["t"], group: "g", until: .end, commit: .manual, settings: settings) { all in
            for try await batch in all.batches {
                found.append(batch[0].offset)
                let now = found.count == 2 ? fault : ""
                try await harness.cluster {
                    $0.group.hidesEnds = now == "unknown"
                    if now == "new topic" { ($0.group.topicGeneration, $0.group.offsets) = (2, [:]) }
                }
                let code = await errorCode {
                    try await transactor.withTransaction { transaction in
                        if now == "throw before" { throw Self.failure }
                        try await transaction.commit(batch, of: all)
                        if now == "throw after" || now == "retry" { throw Self.failure }
                        if now == "loss" { try await harness.cluster { $0.group.isMember = false } }
                        try await harness.cluster(after: 2) { _ in }
                    }
                }
                if now != "" { expect(code != nil, true) }
                if now == "retry" { try await transactor.withTransaction { try await $0.commit(batch, of: all) } }
            }
        }
        expect(found, starts)
        expect(try await harness.committed, [0: 9])
    }
}
