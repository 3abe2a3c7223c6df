import HoldfastKafkaWire
import HoldfastLockstep
import Testing

@testable import HoldfastClient

/// Tests of the public producer, with its thread.
@Suite(.lockstep) struct SendBufferTests {
    private let cluster = FakeCluster()
    private let network: FakeNetwork
    private let client: Holdfast

    init() throws {
        network = try FakeNetwork(cluster)
        client = try network.client()
    }

    /// Returns a producer whose buffer is full, and stays so until `release`.
    private func fullProducer() async throws -> (Producer, Receipt) {
        var settings = ProducerSettings()
        settings.bufferBytes = 1
        network.isClockRunning.withLock { $0 = false }
        client.runtime.post { [network] in network.holdsAnswers = true }
        let producer = client.producer(settings)
        return (producer, try await producer.enqueue("first", to: "t"))
    }

    private func release() { client.runtime.post { [network] in network.holdsAnswers = false } }

    private func pendingSend(_ value: String, _ producer: Producer) async -> Task<RecordPosition, any Error> {
        let before = producer.buffer.waitingCount
        let task = Task(executorPreference: Lockstep.shared) { try await producer.send(value, to: "t") }
        while producer.buffer.waitingCount == before { await Task.yield() }
        return task
    }

    @Test func callersWaitInOrderAndACancelledOneSendsNothing() async throws {
        let (producer, _) = try await fullProducer()
        var tasks: [Task<RecordPosition, any Error>] = []
        for value in ["a", "b", "c", "d"] { tasks.append(await pendingSend(value, producer)) }
        tasks[1].cancel()
        await #expect(throws: HoldfastError.cancelled) { try await tasks[1].value }
        release()
        #expect(try await tasks[3].value.offset == 3)
        #expect(await client.statistics().bufferedBytes == 0)
        #expect(try cluster.values() == ["first", "a", "c", "d"])
    }

    @Test func theWaitForBufferSpaceHasADeadline() async throws {
        let (producer, _) = try await fullProducer()
        _ = await pendingSend("a", producer)
        let second = await pendingSend("b", producer)
        network.isClockRunning.withLock { $0 = true }
        let error = await #expect(throws: HoldfastError.self) { try await second.value }
        #expect(error?.code == .timedOut && error?.mayBeStored == false)
    }

    @Test func eachReceiptHasThePlaceOfItsOwnRecord() async throws {
        cluster.topics["u"] = cluster.topics["t"]
        let producer = client.producer()
        var sent: [(topic: String, value: String, receipt: Receipt)] = []
        for number in 0..<300 {
            let (topic, value) = (number % 7 < 5 ? "t" : "u", String(repeating: "\(number) ", count: number))
            sent.append((topic, value, try await producer.enqueue(value, to: topic)))
        }
        try await producer.flush()
        let stored = ["t": try cluster.values(), "u": try cluster.values("u")]
        for (topic, value, receipt) in sent {
            let offset = try await receipt.wait().offset
            #expect(stored[topic]?[Int(offset)] == value)
        }
    }

    @Test func flushReportsAFailureOnce() async throws {
        cluster.faults = [.code(.invalidRecord)]
        let producer = client.producer()
        try await producer.enqueue("bad", to: "t")
        let error = await #expect(throws: HoldfastError.self) { try await producer.flush() }
        #expect(error?.kafkaErrorName == "INVALID_RECORD")
        try await producer.enqueue("good", to: "t")
        try await producer.flush()
        #expect(try cluster.values() == ["good"])
    }

    @Test func aShutdownDeliversTheBufferAndRefusesMore() async throws {
        let (producer, receipt) = try await fullProducer()
        let waiting = await pendingSend("late", producer)
        let shutdown = Task(executorPreference: Lockstep.shared) { [client] in try await client.shutdown() }
        await #expect(throws: HoldfastError.shutDown) { try await waiting.value }
        release()
        try await shutdown.value
        #expect(try await receipt.wait().offset == 0)
        await #expect(throws: HoldfastError.shutDown) { try await producer.send("later", to: "t") }
    }

    @Test func aRecordInFlightFailsAtTheDeadlineOfAShutdown() async throws {
        let (_, receipt) = try await fullProducer()
        network.isClockRunning.withLock { $0 = true }
        let error = await #expect(throws: HoldfastError.self) { try await client.shutdown(within: .seconds(1)) }
        #expect(error?.code == .shutDown && error?.mayBeStored == true)
        #expect(receipt.result == .failure(.shutDown.with(mayBeStored: true)))
    }
}
