import HoldfastBytes
import HoldfastKafkaWire
import HoldfastLockstep
import Testing

@testable import HoldfastClient

/// Failures that the application must learn of: records that nobody waits for, and wrong addresses.
@Suite(.lockstep, .timeLimit(.minutes(60))) struct FailureReportTests {
    private let cluster = FakeCluster()

    @Test func aShutdownReportsTheRecordsOfAReleasedProducer() async throws {
        let client = try FakeNetwork(cluster).client()
        for _ in 0..<3 { try await client.producer().enqueue(ProducerRecord(topic: "t", partition: 99, value: "x")) }
        let error = await #expect(throws: HoldfastError.self) { try await client.shutdown(within: .seconds(600)) }
        expect(error?.code, .invalidArgument)
        expect(error?.description.hasPrefix("3 records failed: topic 't' has no partition 99"), true)
    }

    @Test(arguments: ["send", "flush", "result", "flush and result"], [false, true])
    func aShutdownDoesNotRepeatAReport(way: String, failsAgain: Bool) async throws {
        let client = try FakeNetwork(cluster).client()
        let (producer, bad) = (client.producer(), ProducerRecord(topic: "t", partition: 99, value: "x"))
        if way == "send" {
            expect(await errorCode { try await producer.send(bad) }, .invalidArgument)
        } else {
            let receipt = try await producer.enqueue(bad)
            try await producer.send("good", to: "t")
            if way.hasPrefix("flush") { expect(await errorCode { try await producer.flush() }, .invalidArgument) }
            if way.hasSuffix("result") { expect(receipt.result?.error?.code, .invalidArgument) }
        }
        if failsAgain { try await producer.enqueue(bad) }
        var report: String?
        do { try await client.shutdown(within: .seconds(600)) } catch { report = error.description }
        expect(report?.hasPrefix("1 record failed"), failsAgain ? true : nil)
    }

    /// With `isAdvertised`, the bootstrap address works, and the cluster names addresses that do not.
    @Test(arguments: ["send", "read", "read at", "consume", "transaction"], [false, true])
    func aWrongKafkaAddressFailsBeforeAnyTimeout(call: String, isAdvertised: Bool) async throws {
        (cluster.down, cluster.unlisted) = ([1, 2], [3])
        let client = try FakeNetwork(cluster).client { $0.bootstrap = [isAdvertised ? "node3:9092" : "wrong:9092"] }
        let code = await errorCode {
            switch call {
            case "send": try await client.producer().send("x", to: "t")
            case "read": for try await _ in client.read("t") {}
            case "read at": for try await _ in client.read("t", from: .offset(0)) {}
            case "consume": try await client.process(["t"], group: "g") { _ in }
            default: try await client.transactor(id: "x").withTransaction { _ in }
            }
        }
        expect(code, .unreachable)
    }

    @Test(arguments: ["declare", "publish", "process"])
    func aWrongAMQPAddressFailsBeforeAnyTimeout(call: String) async throws {
        let client = try FakeNetwork(cluster).client { $0.amqp = ["wrong:5672", "wrong:5673"] }
        try await client.producer().send("x", to: "t")
        let code = await errorCode {
            switch call {
            case "declare": try await client.declareQueue("jobs")
            case "publish": try await client.publish("x", exchange: "", routingKey: "jobs")
            default: try await client.queue("jobs").process { _ in }
            }
        }
        expect(code, .unreachable)
    }

    @Test func aRecordFailsSoonOnlyIfNoBrokerWasEverReached() throws {
        let harness = try ProducerHarness(cluster)
        cluster.down = [1, 2, 3]
        harness.send("early")
        harness.advance(.seconds(6))
        expect(harness.outcomes[0], .failed(.unreachable, kafka: 0, mayBeStored: false))
        cluster.down = []
        harness.warmUp()
        cluster.down = [1, 2, 3]
        harness.send("late", partition: 0)
        harness.advance(.seconds(60))
        cluster.down = []
        harness.flush()
        expect(harness.outcomes[2], .stored(offset: 1))
    }
}
