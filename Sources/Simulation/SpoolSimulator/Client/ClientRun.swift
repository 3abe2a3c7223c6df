import HoldfastAMQPWire
import HoldfastBytes
import HoldfastClient
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastSimulator
import HoldfastSpool

/// One run of applications that use the state machines of `HoldfastClient`, beside a simulated cluster. They meet the
/// faults of the cluster and their own. The run depends only on the seed.
package final class ClientRun: BlockingClient {
    enum Fault: CaseIterable {
        case kill, silentEnd, stop, pause, brokenConnection, lateRequest, slowLoop, abort, repeatedBatch, staleToken

        /// Highest chance at each occasion, in thousandths.
        var chance: Int {
            switch self {
            case .kill, .stop, .pause: 6
            case .brokenConnection, .lateRequest, .slowLoop: 20
            case .abort, .repeatedBatch, .silentEnd, .staleToken: 120
            }
        }
    }

    static let partitions = 3
    /// Limit of the topic "input" for a batch, in bytes.
    static let batchBytes = 1_000
    /// Longest pause of a process or delay of a request, in microseconds.
    static let longestDelay: UInt64 = 2_500_000
    /// Time for each check after the faults, in microseconds. It allows for the end of a silent AMQP connection.
    private static let patience: UInt64 = 90_000_000
    private static let applications: [ClientProcess.Type] = [
        Writer.self, Writer.self, Publisher.self, Subscriber.self, Worker.self, Worker.self, Mover.self, Mover.self,
        Reader.self,
    ]

    let simulation: Simulation
    private(set) var settings: ClientSettings
    /// Nil if the applications do not log in.
    let issuer: SimulatedIssuer?
    var random: SimulationRandom
    var history = ClientHistory()
    /// Offset in each partition of "input" before which the workers have finished all records.
    var done = [Int64](repeating: 0, count: partitions)
    /// Messages of the queue that a subscriber has acked.
    var acked: Set<Int> = []
    /// Applications that have sent a message with success.
    var servedSlots: Set<Int> = []
    var processCount = 0
    private(set) var isProducing = true
    private var chances: [Fault: Int] = [:]
    private var processes: [ClientProcess] = []
    /// The client that prepares and checks the cluster. It has no faults of its own.
    private var auditor: (engine: ClientEngine, kafka: KafkaClient)?
    /// Last offsets of each group that the auditor has seen.
    private var committed: [String: [Int64]] = [:]

    /// The import that runs beside the applications.
    private lazy var copying = SimulatedImport(self)

    package init(plan: SimulationPlan, trace: ((UInt64, String, String, String) -> Void)? = nil) {
        var plan = plan
        random = SimulationRandom(seed: plan.seed ^ 0x636c_6965_6e74)
        plan.kafka.groups.consumerSessionMilliseconds = random.pick([1_000, 3_000])
        plan.kafka.groups.consumerHeartbeatMilliseconds = 250
        issuer = plan.usesTokens ? SimulatedIssuer() : nil
        simulation = Simulation(plan: plan, trace: trace)
        let addresses = (1...plan.machines + plan.spares).map { "node\($0):\(9000 + $0)" }
        settings = ClientSettings(bootstrap: addresses, amqp: addresses)
        settings.connectTimeout = .milliseconds(300)
        settings.requestTimeout = .milliseconds(random.pick([300, 1_000]))
        settings.operationTimeout = .milliseconds(random.pick([1_500, 8_000]))
    }

    package func run() -> SimulationResult {
        simulation.blockingClient = self
        let result = simulation.run()
        killAll()
        auditor?.kafka.close()
        auditor.take()?.engine.stop()
        return result
    }

    func happens(_ fault: Fault) -> Bool {
        guard random.chance(perMille: chances[fault] ?? 0) else { return false }
        simulation.logEvent("client", "fault", "\(fault)")
        return true
    }

    // MARK: Phases

    package func configure(_ hub: GatewayHub) { if issuer != nil { SimulatedIssuer.register(with: hub) } }

    package func prepare() {
        checking {
            var patient = settings
            patient.operationTimeout = .microseconds(Self.patience)
            patient.reachTimeout = patient.operationTimeout
            let engine = try ClientEngine(patient, network: SimulatedClientNetwork(simulation, seed: random.next()))
            let kafka = KafkaClient(engine)
            let amqp = AMQPClient(engine)
            auditor = (engine, kafka)
            let topics = ["input", "loose", "output"].map {
                CreateTopicsRequest.Topic(
                    name: $0, numPartitions: Int32(Self.partitions), replicationFactor: -1, assignments: [],
                    configs: $0 == "output" ? [] : [.init(name: "max.message.bytes", value: "\(Self.batchBytes)")])
            }
            try ask(.controller, CreateTopicsRequest(topics: topics, timeoutMs: 1_000)) {
                (response: CreateTopicsResponse) in
                response.topics.map(\.errorCode).filter { $0 != .topicAlreadyExists }
            }
            _ = try result { amqp.call("declaring", .queueDeclare(name: "jobs", options: .durable), $0) }
            amqp.disconnect()
            processes = try Self.applications.indices.map(launch)
            watchOffsets(of: "workers")
            watchOffsets(of: "movers")
        }
    }

    package func work(until end: UInt64) {
        for fault in Fault.allCases { chances[fault] = fault.chance * random.pick([0, 1, 3]) / 3 }
        checking { try copying.follow(until: end) }
        chances = [:]
    }

    package func finish() {
        checking {
            let healed = simulation.now
            let quiet = simulation.now + Self.longestDelay
            try wait("the delays do not end") { simulation.now >= quiet }
            // A loop notices a failed transaction or a late commit only at the next record of the partition.
            let count = history.messages.count
            servedSlots = []
            try wait("the applications make no progress") {
                let sources = history.messages[count...].filter { $0.outcome == .confirmed(offset: -1) }
                    .compactMap(\.origin?.source).filter { $0 >= count }
                return servedSlots.isSuperset(of: 0..<3)
                    && Set(sources.map { history.messages[$0].place }).count == Self.partitions
            }
            isProducing = false
            try wait("a message has no outcome") { processes[..<3].allSatisfy { $0.call(before: .max) == nil } }
            try audit()
            for process in processes { process.stop() }
            let last = processes
            try wait("an application does not end") { last.allSatisfy(\.hasEnded) }
            killAll()
            try copying.finish()
            simulation.logEvent("client", "checked", "\(simulation.now - healed) µs after the faults")
        }
        killAll()
    }

    // MARK: Processes

    private func launch(_ slot: Int) throws -> ClientProcess {
        let process = try Self.applications[slot].init(self, slot: slot)
        process.log("starts")
        process.start()
        return process
    }

    private func killAll() { for process in exchange(&processes, with: []) { process.kill() } }

    /// Runs the applications, and gives them their faults, until `isDone` returns true.
    func wait(_ problem: @autoclosure () -> String, with others: [ClientEngine] = [], until isDone: () -> Bool) throws {
        let deadline = simulation.now + Self.patience
        while !isDone() {
            guard let auditor, simulation.now < deadline, simulation.violation == nil else {
                throw HoldfastError(.timedOut, problem())
            }
            let end = simulation.now + 20_000
            let engines = processes.filter { $0.pausedUntil < end }.map(\.engine) + [auditor.engine] + others
            SimulatedClientNetwork.run(engines, in: simulation) { simulation.now >= end }
            for process in processes where process.pausedUntil < end {
                if process.hasEnded || happens(.kill) {
                    process.kill()
                    processes[process.slot] = try launch(process.slot)
                } else if happens(.stop) {
                    process.log("stops")
                    process.stop()
                } else if happens(.pause) {
                    process.log("pauses")
                    process.pausedUntil = end + random.between(0...Self.longestDelay)
                }
            }
        }
    }

    // MARK: Checks

    private func checking(_ body: () throws -> Void) {
        do { try body() } catch { simulation.fail("client: \(error)") }
    }

    private func result<Value>(_ start: (@escaping Completion<Value>) -> Void) throws -> Value {
        var result = Result<Value, HoldfastError>.failure(.cancelled)
        var isDone = false
        start {
            result = $0
            isDone = true
        }
        try wait("the cluster does not answer") { isDone }
        return try result.get()
    }

    /// Retries a request until none of the response's `codes` is an error.
    private func send<Response: KafkaResponseBody>(
        _ target: KafkaClient.Target, _ request: any KafkaRequestBody, codes: @escaping (Response) -> [KafkaErrorCode],
        completion: @escaping Completion<Response>
    ) {
        auditor?.kafka.call(
            "checking", target, request,
            read: { (response: Response, _) in
                if let code = codes(response).first(where: \.isError) { throw HoldfastError.temporary(code.name) }
                return response
            }, completion: completion)
    }

    @discardableResult
    func ask<Response: KafkaResponseBody>(
        _ target: KafkaClient.Target, _ request: any KafkaRequestBody, codes: @escaping (Response) -> [KafkaErrorCode]
    ) throws -> Response {
        try result { send(target, request, codes: codes, completion: $0) }
    }

    private func watchOffsets(of group: String) {
        let topic = OffsetFetchRequest.Topic(name: "input", partitions: Array(0..<Int32(Self.partitions)))
        send(.controller, OffsetFetchRequest(groups: [.init(groupId: ByteString(group), topics: [topic])])) {
            (response: OffsetFetchResponse) in
            response.groups.map(\.errorCode)
        } completion: { [self] result in
            auditor?.engine.after(.milliseconds(300)) { self.watchOffsets(of: group) }
            guard case .success(let response) = result else { return }
            let offsets = response.groups.flatMap(\.topics).flatMap(\.partitions).map(\.committedOffset)
            committed[group] = offsets
            guard group == "workers", zip(offsets, done).contains(where: >) else { return }
            simulation.fail("client: the workers have committed \(offsets), but only \(done) is done")
        }
    }

    private func audit() throws {
        var logs: [ClientHistory.Place: [ClientHistory.Stored]] = [:]
        let read = { (topic: String) in
            try (0..<Int32(Self.partitions)).map { partition in
                let log = try self.read(TopicPartition(topic: topic, partition: partition))
                logs[.init(topic: topic, partition: partition)] = log
                return Int64(log.count)
            }
        }
        let ends = try read("input")
        for group in ["workers", "movers"] {
            try wait("the \(group) stay at \(committed[group] ?? []), not \(ends)") { committed[group] == ends }
        }
        _ = try read("loose")
        let count = try read("output").reduce(0, +)
        try wait("the reader does not reach the end") { history.readings.last?.values.joined().count ?? 0 >= count }
        for (number, message) in history.messages.enumerated() where message.place.topic == "jobs" {
            guard case .confirmed = message.outcome else { continue }
            try wait("message \(number) was confirmed, but the queue does not deliver it") { acked.contains(number) }
        }
        logs[.init(topic: "jobs", partition: 0)] = acked.sorted().map { .init(offset: 0, number: $0) }
        if let violation = history.violation(logs) { simulation.fail("client: \(violation)") }
    }

    func read(_ key: TopicPartition) throws -> [ClientHistory.Stored] { try records(of: key).map(\.stored) }

    /// Returns the committed records of a partition, without the help of the client's fetcher.
    func records(of key: TopicPartition) throws -> [Record] {
        var log = [Record]()
        let lookup = ListOffsetsRequest(
            replicaId: -1,
            topics: [
                .init(name: ByteString(key.topic), partitions: [.init(partitionIndex: key.partition, timestamp: -2)])
            ])
        var offset = try ask(.leader(key), lookup) { (response: ListOffsetsResponse) in
            response.topics.flatMap(\.partitions).map(\.errorCode)
        }.topics[0].partitions[0].offset
        while true {
            var request = FetchRequest(maxWaitMs: 0, minBytes: 0, isolationLevel: 1)
            let wanted = FetchRequest.Partition(index: key.partition, fetchOffset: offset, maxBytes: 1 << 20)
            request.append(topic: ByteSlice(utf8: key.topic), partitions: [wanted])
            let found = try ask(.leader(key), request) { (response: FetchResponse) in
                response.partitions.map { $0.lastStableOffset < $0.highWatermark ? .requestTimedOut : $0.errorCode }
            }
            let stored = try StoredBatches(found.partitions[0], from: offset)
            guard let end = stored.end else { return log }
            log += try stored.chunks.flatMap { try $0.records() }.filter { $0.offset >= offset }
            offset = end
        }
    }
}
