import HoldfastBytes
import HoldfastLockstep
import Testing

@testable import HoldfastClient

/// `Queue.process`, against the gateways of simulated nodes.
@Suite(.lockstep, .timeLimit(.minutes(60))) struct QueueProcessTests {
    /// Declares the queue "jobs" with the messages "0", "1" and so on. Its dead letters go to the queue "dead".
    private func declareJobs(_ count: Int, deliveryLimit: Int, _ client: Holdfast) async throws -> HoldfastClient.Queue
    {
        try await client.declareQueue("dead")
        let jobs = try await client.declareQueue(
            "jobs", deliveryLimit: deliveryLimit,
            arguments: ["x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"])
        _ = try await client.publish(all: (0..<count).map { .init("\($0)") }, exchange: "", routingKey: "jobs")
        return jobs
    }

    /// Starts handlers that return only at their cancellation, and waits until `count` of them run.
    private func start(
        _ count: Int, of concurrency: Int, _ jobs: HoldfastClient.Queue
    ) async -> Task<Void, any Error> {
        let started = AsyncStream.makeStream(of: Void.self)
        let task = Task(executorPreference: Lockstep.shared) {
            try await jobs.process(concurrency: concurrency) { _ in
                started.continuation.yield()
                let (stream, continuation) = AsyncStream.makeStream(of: Void.self)
                for await _ in stream {}
                continuation.finish()
            }
        }
        for await _ in started.stream.prefix(count) {}
        return task
    }

    /// Takes all messages. Returns the number of failed deliveries by body.
    private func failures(in jobs: HoldfastClient.Queue) async throws -> [String: Int] {
        try await jobs.take { deliveries in
            try await deliveries.reduce(into: [:]) { found, delivery in
                found[delivery.body.text] = delivery.failures
                try await delivery.ack()
            }
        }
    }

    @Test func aReturnAfterACancellationSettlesNothing() async throws {
        try await SimulatedDriver.withClient { client, _ in
            let jobs = try await declareJobs(8, deliveryLimit: 0, client)
            let task = await start(8, of: 8, jobs)
            task.cancel()
            await #expect(throws: HoldfastError.cancelled) { try await task.value }
            #expect(try await failures(in: jobs).count == 8)
        }
    }

    /// The outage lasts 150 ms of simulated time. The pauses before a job's last delivery add up to 210 ms.
    @Test func aShortOutageSendsNoJobToTheDeadLetters() async throws {
        try await SimulatedDriver.withClient { client, _ in
            let jobs = try await declareJobs(10, deliveryLimit: 3, client)
            let (end, ended) = (Locked<Instant?>(nil), AsyncStream.makeStream(of: String.self))
            let (runtime, backoff) = (client.runtime, Backoff(initial: .milliseconds(30)))
            async let work: Void = jobs.process(concurrency: 4, backoff: backoff) { job in
                let now: Instant = try await runtime.call { $0.complete(.success(runtime.engine.now)) }
                let isDown = end.withLock { end in
                    end = end ?? now + .milliseconds(150)
                    return now < end ?? now
                }
                if isDown { throw HoldfastError.temporary("the database is down") }
                ended.continuation.yield("done")
            }
            async let watch: Void = client.queue("dead").process { _ in ended.continuation.yield("dead") }
            for await fate in ended.stream.prefix(10) { #expect(fate == "done") }
            try await client.shutdown(within: .seconds(600))
            _ = try await (work, watch)
        }
    }

    /// Job 0 ends its connection three times, as a crash does.
    @Test(arguments: [1, 3]) func aCrashingJobGoesToTheDeadLettersAlone(concurrency: Int) async throws {
        try await SimulatedDriver.withClient { client, driver in
            let jobs = try await declareJobs(4, deliveryLimit: 2, client)
            for life in 0..<3 {
                while try await jobs.counts().messages < 4 {}
                let task = await start(life == 0 ? concurrency : 1, of: concurrency, jobs)
                driver.breakConnections()
                task.cancel()
                _ = await task.result
            }
            #expect(try await client.queue("dead").consume { try await $0.next()?.body } == "0")
            let beside = concurrency > 1 ? 1 : 0
            #expect(try await failures(in: jobs) == ["1": beside, "2": beside, "3": 0])
        }
    }

    /// Takes the first job, and gives it `count` failed deliveries.
    private func failFirst(_ count: Int, of jobs: HoldfastClient.Queue) async throws {
        for _ in 0..<count { try await jobs.take { try await $0.next()?.reject(requeue: true) } }
    }

    /// Job 0 comes back from another worker, while this one runs job 1 and has free places.
    @Test(arguments: [1, 5]) func aBusyWorkerRunsASuspectedJobAlone(deliveryLimit: Int) async throws {
        try await SimulatedDriver.withClient { client, _ in
            let jobs = try await declareJobs(2, deliveryLimit: deliveryLimit, client)
            try await failFirst(deliveryLimit == 1 ? 0 : 1, of: jobs)
            let (events, gate) = (AsyncStream.makeStream(of: String.self), AsyncStream.makeStream(of: Void.self))
            let work = try await jobs.take { deliveries in
                let held = try await deliveries.next()
                let work = Task(executorPreference: Lockstep.shared) {
                    try await jobs.process(concurrency: 4) { job in
                        events.continuation.yield("begin \(job.body.text)")
                        if job.body == "1" { for await _ in gate.stream {} }
                        events.continuation.yield("end \(job.body.text)")
                    }
                }
                #expect(await events.stream.first { _ in true } == "begin 1")
                try await held?.reject(requeue: true)
                return work
            }
            // The worker returns job 0, and does not get it again while job 1 runs.
            for _ in 0..<20 { while try await jobs.counts().messages < 1 {} }
            gate.continuation.finish()
            #expect(await events.stream.prefix(3).reduce([]) { $0 + [$1] } == ["end 1", "begin 0", "end 0"])
            try await client.shutdown(within: .seconds(600))
            try await work.value
        }
    }

    /// The pause of job 0 outlasts the test.
    @Test func aJobThatAlwaysThrowsHoldsUpNoOther() async throws {
        try await SimulatedDriver.withClient { client, _ in
            let jobs = try await declareJobs(4, deliveryLimit: 5, client)
            try await failFirst(2, of: jobs)
            let (done, throwCount) = (AsyncStream.makeStream(of: Void.self), Locked(0))
            let backoff = Backoff(initial: .seconds(1_000), maximum: .seconds(1_000))
            async let work: Void = jobs.process(concurrency: 4, backoff: backoff) { job in
                guard job.body == "0" else {
                    _ = done.continuation.yield()
                    return
                }
                throwCount.withLock { $0 += 1 }
                throw HoldfastError.temporary("the job is invalid")
            }
            for await _ in done.stream.prefix(3) {}
            #expect(throwCount.withLock { $0 } == 1)
            try await client.shutdown(within: .seconds(600))
            try await work
        }
    }
}
