import HoldfastBytes
import HoldfastLockstep
import HoldfastRecords
import Testing

@testable import HoldfastClient

/// Tests of `process` for topics.
@Suite(.lockstep, .timeLimit(.minutes(60))) struct ProcessTests {
    private static let failure = HoldfastError(.init("test"), "")

    /// Returns when the task is cancelled, like a handler that ignores the error of its work.
    private static func waitForCancellation() async {
        let (stream, continuation) = AsyncStream.makeStream(of: Void.self)
        for await _ in stream {}
        continuation.finish()
    }

    @Test func aCommitDoesNotPassAHandlerThatReturnsAfterACancellation() async throws {
        let (harness, last) = (try ConsumerHarness(9), AsyncStream.makeStream(of: Void.self))
        let task = Task(executorPreference: Lockstep.shared) {
            try await harness.client.process(["t"], group: "g", until: .end, concurrency: 2) { record in
                if record.offset == 8 { last.continuation.finish() }
                if record.offset == 4 || record.offset == 8 { await Self.waitForCancellation() }
            }
        }
        for await _ in last.stream {}
        expect(try await harness.cluster(after: 3) { $0.group.offsets }, [0: 4])
        task.cancel()
        expect(await errorCode { try await task.value }, .cancelled)
        expect(try await harness.committed, [0: 4])
    }

    @Test func aFailedRecordRunsAgainAfterGrowingPauses() async throws {
        let (harness, attempts) = (try ConsumerHarness(3), Locked([(offset: Int64, time: Instant)]()))
        try await harness.client.process(["t"], group: "g", until: .end) { record in
            let time = try await harness.cluster { $0.now }
            let count = attempts.withLock { attempts in
                attempts.append((record.offset, time))
                return attempts.count
            }
            if (2...4).contains(count) { throw Self.failure }
        }
        let found = attempts.withLock { $0 }
        try #require(found.map(\.offset) == [0, 1, 1, 1, 1, 2])
        for (index, seconds) in [(1, 1), (2, 2), (3, 4)] {
            expect(found[index + 1].time - found[index].time >= .seconds(seconds), true)
        }
        expect(harness.events.withLock { $0.count { $0 == .retry } } >= 3, true)
        expect(try await harness.committed, [0: 3])
    }

    @Test func recordsOfOneKeyKeepTheirOrderAndConcurrencyIsBounded() async throws {
        let keys = Array("aaaabbccddabcd").map(String.init)
        let harness = try ConsumerHarness(0) { cluster in
            var builder = RecordBatchBuilder(capacity: 128)
            for key in keys { builder.append(key: ByteSlice(utf8: key), value: ByteSlice(utf8: "v"), timestamp: 0) }
            try cluster.append(builder.finish())
        }
        let state = Locked((running: [String](), most: 0, done: [Int]()))
        let full = AsyncStream.makeStream(of: Void.self)
        try await harness.client.process(["t"], group: "g", until: .end, concurrency: 3) { record in
            let (offset, key) = (Int(record.offset), record.key?.text ?? "")
            state.withLock { state in
                expect(state.running.contains(key), false)
                state.running.append(key)
                state.most = max(state.most, state.running.count)
                if state.most == 3 { full.continuation.finish() }
            }
            for await _ in full.stream {}
            state.withLock { state in
                state.running.removeAll { $0 == key }
                state.done.append(offset)
            }
        }
        let (_, most, done) = state.withLock { $0 }
        expect(most, 3)
        for key in Set(keys) { expect(done.filter { keys[$0] == key }, keys.indices.filter { keys[$0] == key }) }
        expect(try await harness.committed, [0: Int64(keys.count)])
    }

    @Test func aRecordThatKeepsFailingDoesNotHoldUpARebalance() async throws {
        let harness = try ConsumerHarness(3, partitions: 2)
        let moved = AsyncStream.makeStream(of: Void.self)
        async let work: Void = harness.client.process(["t"], group: "g") { record in
            if record.partition == 1 { return moved.continuation.finish() }
            guard record.offset == 1 else { return }
            try await harness.cluster { $0.group.target = [1] }
            throw Self.failure
        }
        for await _ in moved.stream {}
        try await harness.client.shutdown(within: .seconds(100_000_000))
        try await work
        expect(harness.network.cluster.group.offsets[0], 1)
    }

    @Test func aShutdownEndsAPause() async throws {
        let (harness, failed) = (try ConsumerHarness(3), AsyncStream.makeStream(of: Void.self))
        async let work: Void = harness.client.process(["t"], group: "g") { record in
            guard record.offset == 1 else { return }
            harness.network.isClockRunning.withLock { $0 = false }
            failed.continuation.finish()
            throw Self.failure
        }
        for await _ in failed.stream {}
        while try await harness.cluster({ _ in harness.client.runtime.engine.counters.retries }) == 0 {}
        try await harness.client.shutdown()
        try await work
        expect(harness.network.cluster.group.offsets, [0: 1])
    }
}
