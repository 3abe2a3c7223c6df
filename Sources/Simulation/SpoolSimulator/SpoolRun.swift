import HoldfastBytes
import HoldfastClient
import HoldfastConfiguration
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastRaft
import HoldfastRecords
import HoldfastReports
import HoldfastSimulatedIO
import HoldfastSimulator
import HoldfastSpool

/// One run of a spool beside a simulated cluster. Store and forwarders are the production code. Besides the faults of
/// the cluster, the spool crashes and its connections break. The run depends only on the seed.
///
/// The forwarders take turns, because they share the simulation's only thread.
package final class SpoolRun: BlockingClient {
    private static let tickMicroseconds: UInt64 = 10_000
    /// Time slice of each forwarder, in microseconds. An idle forwarder waits about as long for work.
    private static let turnMicroseconds: UInt64 = 200_000
    /// Time within which the spool must drain after the faults. It allows for the 10 s that the cluster needs to detect
    /// a dead connection.
    private static let drainMicroseconds: UInt64 = 40_000_000

    let simulation: Simulation
    private(set) var settings = SpoolSettings()
    var random: SimulationRandom
    var history = SpoolHistory()
    /// Chances of a fault at each wait of a forwarder, in thousandths; 0 outside the phase with faults.
    private var chances = (crash: 0, break: 0)
    /// Chance that the producers send their own messages in a tick, in thousandths.
    private lazy var sendPerMille = random.pick([10, 30, 200])
    private var isProducing = false
    private var machine: SimulatedCluster?
    private(set) var process: SpoolProcess?
    private var producers: SpoolProducers?
    /// Counts of the crashes and broken connections that have hit the spool.
    private(set) var faults = (crashes: 0, breaks: 0)

    package init(plan: SimulationPlan, trace: ((UInt64, String, String, String) -> Void)? = nil) {
        simulation = Simulation(plan: plan, trace: trace)
        random = SimulationRandom(seed: plan.seed ^ 0x7370_6f6f_6c)
        settings.client.bootstrap = (1...plan.machines + plan.spares).map { "node\($0):\(9000 + $0)" }
        settings.client.amqp = settings.client.bootstrap
        settings.virtualHosts = ["/"]
        settings.client.connectTimeout = .seconds(1)
        settings.client.requestTimeout = .seconds(1)
        settings.maximumBytes = 64 << 20
        settings.outageMilliseconds = 500
        settings.isWriteThrough = random.chance(perMille: 250)
    }

    package func run() -> SimulationResult {
        simulation.blockingClient = self
        let result = simulation.run()
        crash()
        return result
    }

    // MARK: Phases

    package func prepare() {
        checking {
            var node = NodeSettings()
            node.configureForSpool()
            node.spaceInterval = .zero
            node.raft.electionTicks = 5
            node.raft.heartbeatTicks = 1
            node.log.segmentBytes = 64 << 10
            node.snapshotIntervalEntries = 100
            node.cacheBytes = 4 << 10
            let machine = try SimulatedCluster(count: 1, seed: random.next(), settings: node)
            try SpoolFile.create(on: machine.member(1).disk)
            self.machine = machine
            process = try SpoolProcess(on: machine, in: self)
            tick()
            let limit: ByteString = "\(SpoolProducers.narrowBytes)"
            let topic = CreateTopicsRequest.Topic(
                name: SpoolProducers.narrow.topic, numPartitions: 1, replicationFactor: -1, assignments: [],
                configs: [.init(name: "max.message.bytes", value: limit)])
            try retrying { host in
                let connection = try host.clusterConnection()
                try connection.open()
                let request = CreateTopicsRequest(topics: [topic], timeoutMs: 1_000)
                let code = try connection.exchange(request, CreateTopicsResponse.self).topics.first?.errorCode
                guard code?.isError == false || code == .topicAlreadyExists else { throw SpoolError("no topic") }
            }
        }
    }

    package func work(until end: UInt64) {
        chances = (random.pick([0, 2, 6]), random.pick([1, 4, 12]))
        isProducing = true
        while simulation.now < end, simulation.violation == nil { step() }
        chances = (0, 0)
        isProducing = false
    }

    package func finish() {
        let end = simulation.now + Self.drainMicroseconds
        while simulation.violation == nil, process?.backlog?.report.backlog?.records != 0 {
            guard simulation.now < end else {
                let problems = process?.backlog?.report.problems.jsonValue.encoded ?? "it does not start"
                return simulation.fail("spool: records still wait long after all faults have ended: \(problems)")
            }
            step()
        }
        checking {
            let destinations = SpoolProducers.partitions + [SpoolProducers.rocketMQPartition, SpoolProducers.queue]
            let stored = try destinations.map { destination in
                (destination, try retrying { try read(destination, $0.clusterConnection()) }.map(Self.number))
            }
            var dead: [Int] = []
            for body in try retrying({ try read(.init(topic: Backlog.deadLetterTopic), $0.localConnection()) }) {
                if let mixed = simulation.mixed, let number = mixed.number(in: body) {
                    mixed.onDeadLetterInSpool(number)
                } else {
                    dead.append(try Self.number(in: body))
                }
            }
            simulation.logEvent("spool", "checked", "\(history.confirmed.count) confirmed, \(dead.count) dead letters")
            if let violation = history.violation(stored: stored, deadLetters: dead) { simulation.fail(violation) }
        }
        crash()
    }

    // MARK: The spool

    /// Starts the spool if it is down, and gives each forwarder its turn.
    func step() {
        _ = simulation.wait(microseconds: process == nil ? random.between(1_000...200_000) : 1_000) { false }
        if process == nil, let machine {
            checking {
                try machine.start(machine.member(1))
                process = try SpoolProcess(on: machine, in: self)
            }
        }
        guard let running = process else { return }
        for forwarder in running.forwarders {
            let end = simulation.now + Self.turnMicroseconds
            while running.isRunning, simulation.now < end, simulation.violation == nil { forwarder.step() }
        }
    }

    private func tick() {
        simulation.after(Self.tickMicroseconds) { [weak self] in self?.tick() }
        machine?.tick()
        guard let process else { return }
        if isProducing { producers?.send(perMille: sendPerMille) }
        // New producers create their topics in this turn, and send from the next one on.
        if producers == nil, !process.forwarders.isEmpty { producers = SpoolProducers(process, in: self) }
        checking { try producers?.receive() }
        process.turn()
        // Also crash at random times, so that a crash can fall between any two disk operations.
        guard random.chance(perMille: chances.crash / 2) else { return }
        simulation.after(random.between(0...3_000)) { [weak self] in if self?.isProducing == true { self?.crash() } }
    }

    func crash() {
        guard let ended = process.take() else { return }
        checking { try producers?.receive() }
        let losesPower = random.chance(perMille: 500)
        simulation.logEvent("spool", losesPower ? "power lost" : "killed")
        ended.crash(losesPower: losesPower, vanishes: losesPower && random.chance(perMille: 100))
        producers.take()?.close()
        if isProducing { faults.crashes += 1 }
    }

    func maybeCrash() { if random.chance(perMille: chances.crash) { crash() } }

    func shouldBreakLink() -> Bool {
        guard random.chance(perMille: chances.break) else { return false }
        simulation.logEvent("spool", "connection breaks")
        faults.breaks += 1
        return true
    }

    // MARK: Checks

    private func checking(_ body: () throws -> Void) {
        do { try body() } catch { simulation.fail("spool: \(error)") }
    }

    /// Retries `body` until it succeeds, for at most `drainMicroseconds`. The spool must be running.
    func retrying<Value>(_ body: (SimulatedHost) throws -> Value) throws -> Value {
        guard let process else { throw SpoolError("the spool has exited") }
        let host = SimulatedHost(process, in: self)
        let end = simulation.now + Self.drainMicroseconds
        while true {
            do {
                return try body(host)
            } catch  where simulation.now < end && simulation.violation == nil {
                host.pause(for: .milliseconds(50))
            }
        }
    }

    private static func number(in body: ByteSlice) throws -> Int {
        guard let number = SpoolProducers.number(in: body) else {
            throw SpoolError("no producer has sent '\(body.text)'")
        }
        return number
    }

    /// Returns the bodies of the committed messages in a partition or a queue.
    func read(_ destination: SpoolHistory.Destination, _ connection: LeaderConnection) throws -> [ByteSlice] {
        try connection.open()
        var bodies = [ByteSlice]()
        var offset = Int64(0)
        while true {
            var request = FetchRequest(maxWaitMs: 0, minBytes: 0, isolationLevel: 1)
            request.append(
                topic: ByteSlice(destination.topic),
                partitions: [.init(index: destination.partition, fetchOffset: offset, maxBytes: 1 << 20)])
            let partition = try connection.exchange(request, FetchResponse.self).partitions.first ?? .init()
            if partition.errorCode == .unknownTopicOrPartition { return [] }
            if partition.errorCode.isError {
                throw SpoolError("reading \(destination.topic): \(partition.errorCode)")
            }
            if offset >= partition.highWatermark { return bodies }
            let stored = try StoredBatches(partition, from: offset)
            guard let end = stored.end else { throw SpoolError("\(destination.topic) has an open transaction") }
            bodies += try stored.chunks.flatMap { try $0.records() }.map { $0.value ?? .empty }
            offset = end
        }
    }
}
