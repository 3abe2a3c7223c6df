import HoldfastBroker
import HoldfastBytes
import HoldfastLockstep
import HoldfastTestTiers
import Testing

@testable import HoldfastClient
@testable import HoldfastSpoolSimulator

/// The client's queues, against the gateways of simulated nodes.
@Suite(.lockstep, .timeLimit(.minutes(60))) struct QueueClientTests {
    private func code(_ body: () async throws -> Void) async -> HoldfastError.Code? {
        do { try await body() } catch { return (error as? HoldfastError)?.code ?? .malformed }
        return nil
    }

    private func drain(_ queue: HoldfastClient.Queue) async throws -> [HoldfastClient.Message] {
        try await queue.take { deliveries in
            try await deliveries.reduce(into: []) { messages, delivery in
                messages.append(delivery.message)
                try await delivery.ack()
            }
        }
    }

    @Test(.slow) func aMessageThatIsTooLargeFailsTheLoop() async throws {
        try await SimulatedDriver.withClient({ $0.maximumResponseBytes = 1000 }) { client, _ in
            let jobs = try await client.declareQueue("jobs")
            try await client.publish(String(repeating: "x", count: 1001), exchange: "", routingKey: "jobs")
            let taken = await code { _ = try await drain(jobs) }
            try #require(taken == .unsupported)
            #expect(await code { try await jobs.consume { for try await _ in $0 {} } } == .unsupported)
        }
    }

    @Test(.slow) func bothWaysOfSendingKeepBodyHeadersAndProperties() async throws {
        try await SimulatedDriver.withClient { client, _ in
            let jobs = try await client.declareQueue("jöbs/\t1.a_B-")
            #expect(jobs.topic == QueueName(host: "/", name: ByteString(jobs.name)).topicName.description)
            try await client.declareExchange("events", type: .topic)
            try await jobs.bind(to: "events", routingKey: "a.*")
            var full = HoldfastClient.Message(String(repeating: "x", count: 140_000), headers: [Header("h", "v")])
            (full.replyTo, full.timeToLive) = ("answers", .seconds(900))
            try await jobs.send("", headers: full.headers)
            try await jobs.send(full)
            try await client.publish(full, exchange: "events", routingKey: "a.b")
            var lastHeaders: [Header?] = []
            for try await record in client.read(jobs.topic, until: .end) { lastHeaders.append(record.headers.last) }
            #expect(lastHeaders == Array(repeating: Header("h", "v"), count: 3))
            let got = try await drain(jobs)
            try #require(got.map(\.body) == ["", full.body, full.body])
            #expect(got.allSatisfy { $0.headers == full.headers } && got[2].id != nil)
            #expect(got[1...].allSatisfy { $0.replyTo == "answers" && $0.timeToLive == .seconds(900) })
            try await jobs.unbind(from: "events", routingKey: "a.*")
            let codes = await [
                code { try await client.publish("x", exchange: "events", routingKey: "a.b") },
                code { try await client.publish("x", exchange: "events", isMandatory: false) },
                code { try await client.queue("missing").send("x") },
                code { try await client.queue("missing").consume { _ in } },
                code { try await client.declareQueue(jobs.name, arguments: ["x-max-length": 1]) },
                code { try await client.publish("x", headers: [Header("h", full.body)], exchange: "events") },
            ]
            #expect(codes == [.unroutable, nil, .notFound, .notFound, .refused, .invalidArgument])
        }
    }

    @Test(.slow) func aRefusedMessageFailsNoOtherAndAddsNoCopy() async throws {
        try await SimulatedDriver.withClient { client, _ in
            let jobs = try await client.declareQueue("jobs")
            try await client.declareQueue("full", arguments: ["x-max-length": 0, "x-overflow": "reject-publish"])
            let routes = [("", "jobs"), ("missing", ""), ("", "missing"), ("", "full")]
            let expected: [HoldfastError.Code?] = [nil, .notFound, .unroutable, .refused]
            await withDiscardingTaskGroup { group in
                for number in 0..<24 {
                    group.addTask {
                        let (exchange, key) = routes[number % 4]
                        let code = await code { try await client.publish("x", exchange: exchange, routingKey: key) }
                        #expect(code == expected[number % 4])
                    }
                }
            }
            #expect(try await jobs.counts().messages == 6)
        }
    }

    @Test(.slow) func loopsAndPublishesGoOnAfterALostConnection() async throws {
        try await SimulatedDriver.withClient { client, driver in
            let jobs = try await client.declareQueue("jobs")
            try await client.publish("a", exchange: "", routingKey: "jobs")
            try await jobs.consume { deliveries in
                let first = try await deliveries.next()
                driver.breakConnections()
                let again = try await deliveries.next()
                #expect(again?.body == "a" && again?.isRedelivered == true)
                #expect(await code { try await first?.ack() } == .deliveryLost)
                for _ in 1...2 { try await again?.ack() }
            }
            try await client.publish("b", exchange: "", routingKey: "jobs")
            driver.jobs.post {
                var isDue = true
                driver.network.shouldBreak = { exchange(&isDue, with: false) }
            }
            try await client.publish("c", exchange: "", routingKey: "jobs")
            let got = try await drain(jobs)
            #expect(Set(got.map(\.body)) == ["b", "c"] && Set(got.map(\.id)).count == 2)
            try await jobs.consume { deliveries in
                try await jobs.delete()
                #expect(await code { _ = try await deliveries.next() } == .notFound)
            }
        }
    }

    @Test(.slow, arguments: [false, true]) func onlySeenMessagesCountAsFailedWhenAScopeEnds(cancels: Bool) async throws
    {
        try await SimulatedDriver.withClient { client, _ in
            let jobs = try await client.declareQueue("jobs")
            _ = try await client.publish(all: (0..<9).map { .init("\($0)") }, exchange: "", routingKey: "jobs")
            let task = Task(executorPreference: Lockstep.shared) {
                try await jobs.consume(prefetch: 4) { deliveries in
                    try await deliveries.next()?.ack()
                    for try await _ in deliveries {
                        if cancels { withUnsafeCurrentTask { $0?.cancel() } } else { break }
                    }
                }
            }
            #expect(await code { try await task.value } == (cancels ? .cancelled : nil))
            let got = try await drain(jobs).map {
                $0.body.text + ($0.headers.map(\.name).contains("x-delivery-count") ? "!" : "")
            }
            #expect(got.joined() == (cancels ? "12345678" : "1!2345678"))
        }
    }

    @Test(.slow) func aFullQueueDelaysNoOther() async throws {
        try await SimulatedDriver.withClient { client, _ in
            let jobs = try await client.declareQueue("jobs")
            let limits: [String: Argument] = ["x-max-length": 0, "x-overflow": "reject-publish"]
            let full = try await client.declareQueue("full", arguments: limits)
            let body = Payload([UInt8](repeating: 0, count: 400_000))
            // These messages fill a producer's buffer.
            for _ in 0..<41 { Task(executorPreference: Lockstep.shared) { try await full.send(body) } }
            while await client.statistics().bufferedBytes < 41 * body.count { await Task.yield() }
            try await jobs.send(body)
            #expect(await client.statistics().recordsFailed == 0)
            try await client.shutdown(within: .zero)
        }
    }

    @Test(.slow) func processRequeuesFailuresAndEndsAtAShutdown() async throws {
        try await SimulatedDriver.withClient { client, _ in
            let dead = try await client.declareQueue("dead")
            let jobs = try await client.declareQueue(
                "jobs", deliveryLimit: 2,
                arguments: ["x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"])
            for body in ["a", "b", "x"] { try await jobs.send(body) }
            let seen = Locked([String]())
            async let work: Void = jobs.process(concurrency: 3, backoff: Backoff(initial: .zero)) { delivery in
                seen.withLock { $0.append(delivery.body.text) }
                if delivery.body == "x" { throw CancellationError() }
            }
            #expect(try await dead.consume { try await $0.next()?.body } == "x")
            try await client.shutdown()
            try await work
            #expect(seen.withLock { $0.sorted().joined() } == "abxxx")
            #expect(await code { try await client.publish("x", exchange: "") } == .shutDown)
        }
    }

    @Test func aScramPasswordStaysOnThisMachineWithoutTLS() async throws {
        try await SimulatedDriver.withClient({ $0.credentials = .scram(user: "ann") { "secret" } }) { client, _ in
            #expect(await code { try await client.declareQueue("jobs") } == .invalidArgument)
        }
        let hosts = ["127.0.0.2", "::1", "localhost", "127.0.0.1.example.com", "127.a.b.c", "10.0.0.1"]
        #expect(hosts.filter { BrokerAddress(host: $0, port: 1).isLoopback } == Array(hosts[..<3]))
    }
}
