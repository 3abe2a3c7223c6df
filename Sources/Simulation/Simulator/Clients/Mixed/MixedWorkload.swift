import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO

/// Clients of all protocols on one topic and one set of queues, with the features that the `MixedPlan` has drawn.
package final class MixedWorkload {
    /// Maximum number of messages in a run, so that the run does not get much longer.
    private static let maximumMessages = 240

    unowned let simulation: Simulation
    let plan: MixedPlan
    let history: MixedHistory
    private(set) lazy var reader = MixedReader(self, random.fork())
    private lazy var admin = MixedOperator(self, random.fork())
    private var random: SimulationRandom
    private var declarer: MixedDeclarer?
    private var kafkaProducers: [BatchProducer] = []
    private var publishers: [MixedPublisher] = []
    private var remotingProducer: MixedRemotingProducer?
    private var grpcProducer: MixedGRPCProducer?
    private var consumers: [MixedConsumer] = []
    private var streamConsumers: [StreamConsumer] = []
    private var retryConsumer: RetryConsumer?
    private var keptTopicClient: KeptTopicClient?
    private var spareClient: SpareClient?
    private(set) var tenants: Tenants?
    private var elections = 0
    private(set) var hasStarted = false
    private(set) var hasTopic = false
    /// Whether the queue `copies` is known to be bound.
    private(set) var hasCopies = false
    /// Stores whose `min.insync.replicas` is known to be `minimumCopies`.
    var strictStores: [MixedStore] = []
    /// Committed log index at the send of each message whose confirm needs `minimumCopies`, by message number.
    private var strictMessages: [Int: UInt64] = [:]
    /// Lowest log index that the commit of each such message can have, by message number.
    private var strictCommits: [Int: UInt64] = [:]

    init(simulation: Simulation, plan: MixedPlan) {
        self.simulation = simulation
        self.plan = plan
        history = MixedHistory(plan: plan, clock: simulation.judgeClock)
        random = SimulationRandom(seed: plan.seed)
    }

    static func owns(_ queue: QueueName) -> Bool {
        queue.name.hasPrefix("mixed-") || queue.name.hasPrefix("dlq.mixed-")
    }

    var isClosing: Bool { simulation.workload.isClosing }
    /// The `min.insync.replicas` of the topic and of the first queue; nil if the run lacks that feature.
    var minimumCopies: Int? { plan.has(.minimumCopies) ? min(simulation.plan.machines, 4) : nil }
    var leader: Machine? { simulation.machines.first { $0.isLeader && !$0.isPaused } }

    func check(_ wrong: String?, by client: String) {
        if let wrong { simulation.fail("\(wrong) (\(client))") }
    }

    func observeElections() {
        if exchange(&elections, with: simulation.observer.elections) != elections { history.record(.fault) }
    }

    // MARK: Beginning

    func begin() {
        if plan.has(.tenants) { tenants = Tenants(self, random.fork()) }
        tenants?.begin()
        let settings = plan.topicSettings(isRelaxed: simulation.plan.hasRelaxed, minimumCopies: minimumCopies)
        if minimumCopies != nil { strictStores = [.topic] }
        reader.createTopic(MixedStore.topic.name, partitions: plan.partitions, configs: settings) {
            [unowned self] in
            hasTopic = true
            if !plan.awaitsImport { admin.step() }
            if plan.beginsWithImport { return }
            declarer = MixedDeclarer(self, random.fork())
            declarer?.connect()
        }
        guard plan.awaitsImport else { return }
        admin.step()
        publishers.append(MixedPublisher(self, random.fork(), isTransactional: false))
        publishers.last?.connect()
    }

    /// Called when the queues and exchanges exist, with or without the queue `copies`.
    /// The first call starts the clients.
    func onDefined(withCopies: Bool) {
        if withCopies, plan.has(.fanOut), !exchange(&hasCopies, with: true) {
            addConsumer(of: MixedStore.copies.rawValue)
        }
        guard !exchange(&hasStarted, with: true) else { return }
        if !isClosing { startProducers() }
        reader.step()
        for _ in 0...random.below(2) { addConsumer(of: MixedStore.queue.rawValue) }
        // Dead letters must wait for a redrive.
        if plan.has(.deadLetters), !plan.has(.redrive) || random.chance(perMille: 300) {
            addConsumer(of: MixedStore.dead.rawValue)
        }
        if plan.has(.stream) {
            streamConsumers = [false, true].map { StreamConsumer(self, random.fork(), filters: $0) }
        }
        for consumer in streamConsumers { consumer.connect() }
        if plan.has(.retry) { retryConsumer = RetryConsumer(self, random.fork()) }
        retryConsumer?.begin()
        keptTopicClient = plan.keptTopicSeed.map { KeptTopicClient(simulation, SimulationRandom(seed: $0)) }
        keptTopicClient?.begin()
        spareClient = plan.spareSeed.map { SpareClient(self, SimulationRandom(seed: $0)) }
        spareClient?.connect()
    }

    private func startProducers() {
        for (feature, style) in [(Feature.kafka, BatchProducer.Style.idempotent), (.kafkaTransaction, .transactional)]
        where plan.has(feature) {
            kafkaProducers.append(
                BatchProducer(name: "mixed-\(style)", source: self, style: style, random: random.fork()))
            kafkaProducers.last?.begin()
        }
        for feature in [Feature.amqp, .amqpTransaction] where plan.has(feature) {
            if feature == .amqp, plan.awaitsImport { continue }
            publishers.append(MixedPublisher(self, random.fork(), isTransactional: feature == .amqpTransaction))
            publishers.last?.connect()
        }
        if plan.has(.rocketmq) || plan.has(.halfMessage) || plan.has(.delayedMessage) {
            remotingProducer = MixedRemotingProducer(self, random.fork())
            remotingProducer?.begin()
        }
        if plan.has(.grpc) { grpcProducer = MixedGRPCProducer(self, random.fork()) }
        grpcProducer?.step()
    }

    private func addConsumer(of queue: String) {
        consumers.append(MixedConsumer(self, random.fork(), queue: ByteString(queue), number: consumers.count))
        consumers.last?.connect()
    }

    // MARK: Sending

    package var maySend: Bool { hasStarted && !isClosing && history.messages.count < Self.maximumMessages }
    /// Whether a publisher may send, although the first import is not known to be complete.
    var maySendEarly: Bool { plan.awaitsImport && !hasStarted && !isClosing && history.messages.count < 20 }

    func pause() -> UInt64 { min(random.between(0...2 * plan.sendInterval) * simulation.slowdown, 4_000_000) }

    /// Chooses the target of a client that names topics. It may also name a queue or a stream.
    package func chooseLog() -> (store: MixedStore, partition: Int32) {
        let store = random.pick(
            [MixedStore.topic, .topic, .topic, .queue, .queue] + (plan.has(.stream) ? [.stream] : []))
        return (store, store == .topic ? Int32(random.below(plan.partitions)) : 0)
    }

    /// Registers a new message. With deduplication, some messages have the id of an earlier one for the same store.
    func send(_ new: MixedHistory.Message, by client: String) -> MixedMessage {
        var message = new
        let number = history.messages.count
        message.id = number
        message.bytes = body(of: number).count
        if plan.has(.tenants) { message.features.insert(.tenants) }
        if plan.has(.deduplication), random.chance(perMille: 300) {
            let earlier = history.messages.filter { $0.targets.contains(where: new.targets.contains) }
            if !earlier.isEmpty { message.id = random.pick(Array(earlier.suffix(random.pick([3, 3, 100])))).id }
        }
        if message.targets == [.topic], simulation.plan.hasRelaxed { message.features.insert(.asyncFlush) }
        if message.targets.contains(where: strictStores.contains) {
            message.features.insert(.minimumCopies)
            // A spool confirms from its own disk. A delayed exchange has no queue for the message yet.
            if message.features.isDisjoint(with: [.spool, .delayedExchange, .asyncFlush]) {
                strictMessages[number] = simulation.observer.committedIndex
            }
        }
        simulation.logEvent(client, "sends", "mixed message \(number) with id \(message.id) to \(message.targets)")
        return self.message(history.send(message))
    }

    /// Registers a message for a random exchange. `lane` and `transaction` are those of `MixedHistory.Message`.
    func publish(
        by client: String, lane: String, transaction: String? = nil, features: Set<Feature>
    ) -> MixedPublication {
        let exchanges =
            ["", MixedPlan.fanoutExchange] + (plan.has(.delayedExchange) ? [MixedPlan.delayedExchange] : [])
        var exchange = random.pick(exchanges)
        var store = plan.has(.stream) ? random.pick([MixedStore.queue, .queue, .stream]) : .queue
        if !hasStarted {
            exchange = MixedPlan.earlyExchange
            store = .queue
        }
        var message = MixedHistory.Message(targets: [store], lane: lane, transaction: transaction, features: features)
        message.mayBeStored = transaction == nil
        message.priority = UInt8(random.below(3))
        message.expires = plan.has(.timeToLive) && random.chance(perMille: 100)
        if !exchange.isEmpty {
            message.targets = plan.boundStores.filter { $0 != .copies || hasCopies }
            message.possibleTargets = plan.boundStores.filter { !message.targets.contains($0) }
            if message.targets.count > 1 { message.features.insert(.fanOut) }
        }
        let delay: UInt64? = exchange == MixedPlan.delayedExchange ? random.pick([50_000, 1_000_000, 2_500_000]) : nil
        if let delay {
            message.lane = nil
            message.due = simulation.now + delay
            message.features.insert(.delayedExchange)
        }
        let sent = send(message, by: client)
        var properties = MessageProperties()
        var headers = FieldTable()
        for (name, value) in sent.headers where name != "message-id" {
            headers[ByteString(name)] = .text(ByteString(value))
        }
        if let delay { headers["x-delay"] = .int64(Duration.microseconds(delay).wholeMilliseconds) }
        properties.headers = headers
        properties.messageID = ByteString("\(history.messages[sent.number].id)")
        properties.priority = message.priority
        if message.expires { properties.expiration = random.pick(["0", "100"]) }
        return MixedPublication(message: sent, exchange: exchange, key: store.queueName.name, properties: properties)
    }

    private func body(of number: Int) -> ByteSlice {
        var random = SimulationRandom(seed: UInt64(number))
        let padding = String(repeating: "x", count: random.skewed(below: plan.maximumBodyBytes))
        return ByteSlice(utf8: "\(number) " + padding)
    }

    /// Returns a message that was sent. Its contents depend only on its number and its id.
    func message(_ number: Int) -> MixedMessage {
        var headers: [(name: ByteString, value: ByteString)] = [
            ("message-id", "\(history.messages[number].id)"), ("rest", "\(number % 4)"),
        ]
        if plan.has(.stream), number % 3 > 0 { headers.append(("x-stream-filter-value", "\(number % 3)")) }
        // The header has no effect until the message is a dead letter.
        if plan.delaysDeadLetters, number % 2 == 0 { headers.append(("x-delay", "300")) }
        return MixedMessage(
            number: number, body: body(of: number), headers: headers, timestamp: simulation.time.wallMilliseconds)
    }

    /// Checks M8 for a confirmed message. Its log index is unknown, but is above the commit index at its send. So at
    /// least `min.insync.replicas` nodes must have flushed the log up to that commit index.
    private func checkCopies(of number: Int) -> String? {
        guard let index = strictMessages[number], let minimumCopies, !strictStores.isEmpty else { return nil }
        let copies = simulation.observer.machineCount(thatHaveFlushed: index)
        let needed = simulation.observer.guaranteedCopies(minimumCopies, since: index)
        return copies >= needed ? nil : "M8: message \(number) is confirmed with \(copies) copies at most"
    }

    /// Like `checkCopies`, for the acknowledged commit of the message's transaction.
    func checkCommit(of number: Int) -> String? {
        guard let index = strictCommits[number], let minimumCopies, !strictStores.isEmpty else { return nil }
        let copies = simulation.observer.machineCount(thatHaveFlushed: index)
        let needed = simulation.observer.guaranteedCopies(minimumCopies, since: index)
        return copies >= needed ? nil : "M8: the commit of message \(number) has \(copies) copies at most"
    }

    // MARK: Receiving

    /// Returns the number of the message with this body; nil if no message has it.
    package func number(in body: ByteSlice) -> Int? {
        Int(body.text.prefix { $0 != " " }).flatMap {
            history.messages.indices.contains($0) && message($0).body == body ? $0 : nil
        }
    }

    /// Checks a message that a client has got from the topic.
    func receive(_ body: ByteSlice?, id: String?, features: [Feature]) throws -> MixedHistory.Copy {
        try see(MixedHistory.Copy(message: try identify(body, id: id), home: .topic), [], features)
    }

    /// Checks a message that a client has got from a queue or the stream. `store` is nil for `dlq.<queue>`.
    func receive(
        _ body: ByteSlice, _ properties: MessageProperties, from store: MixedStore?, features: [Feature]
    ) throws -> MixedHistory.Copy {
        let headers = properties.headers ?? [:]
        let number = try identify(body, id: (properties.messageID ?? headers["message-id"]?.text)?.description)
        let deaths = (headers["x-death"]?.array ?? []).compactMap(\.table)
        let origin = deaths.first?["queue"]?.text.flatMap { MixedStore(rawValue: $0.description) }
        guard let home = origin ?? store, deaths.allSatisfy({ $0["queue"]?.text == home.queueName.name }),
            store == home || store.flatMap({ plan.limits[$0] }) == nil
        else { throw ViolationError("M6: message \(number) has the wrong deaths \(deaths)") }
        let count = deaths.reduce(0) { $0 + Int($1["count"]?.integer ?? 0) }
        let copy = MixedHistory.Copy(message: number, home: home, moves: 2 * count - (store == home ? 0 : 1))
        var features = features + (store.map(plan.features) ?? [])
        if headers["x-delay"]?.integer ?? 0 < 0 { features.append(.delayedExchange) }
        if store == .stream, home != .stream { features.append(.fanOut) }
        return try see(copy, deaths.map { $0["reason"]?.text?.description ?? "" }, features)
    }

    private func identify(_ body: ByteSlice?, id: String?) throws -> Int {
        guard let number = body.flatMap(number), id == "\(history.messages[number].id)" else {
            throw ViolationError(
                "M2: nobody has sent the message '\(body?.text.prefix(10) ?? "")' with id \(id ?? "nil")")
        }
        return number
    }

    private func see(_ copy: MixedHistory.Copy, _ reasons: [String], _ features: [Feature]) throws -> MixedHistory.Copy
    {
        for machine in simulation.machines {
            history.clockError = max(history.clockError, simulation.error(of: machine.clock))
        }
        if let wrong = history.see(copy, reasons: reasons, at: simulation.now) { throw ViolationError(wrong) }
        history.meet(copy.message, features)
        return copy
    }

    // MARK: End of the run

    /// Waits until the consumers have everything, checks the history, and stops the clients.
    func audit() {
        for publisher in publishers { publisher.stop() }
        guard
            simulation.wait(for: {
                let streams = { self.streamConsumers.compactMap { $0.audit(from: self.history.stream.start) }.first }
                return backlog() ?? history.audit() ?? streams() ?? retryConsumer?.audit() ?? auditMessageCounts()
                    ?? spareClient?.audit()
            })
        else { return }
        for client in consumers as [AMQPClient] + streamConsumers { client.stop() }
        remotingProducer?.stop()
        grpcProducer?.stop()
        retryConsumer?.stop()
        spareClient?.stop()
        reader.isStopped = true
    }

    private func auditMessageCounts() -> String? {
        guard let manager = leader?.node?.replica.leader?.queues else { return "I17: the mixed clients are not served" }
        for store in plan.workQueues {
            guard let counts = manager.report(of: store.queueName, reads: false)?.counts else { continue }
            if let wrong = history.countCheck(of: store).verdict(on: counts, of: store.rawValue) { return wrong }
        }
        return nil
    }

    /// Describes work that is not done yet, and starts a consumer for each queue that has none. Returns nil at the end.
    private func backlog() -> String? {
        simulation.correctClocks()
        guard hasStarted, let replica = leader?.node?.replica, let manager = replica.leader?.queues else {
            return "I17: the mixed clients are not served"
        }
        var wrong: String?
        for report in manager.reports(host: "/", from: "", limit: 500) {
            let name = report.declaration.name
            guard Self.owns(name), name != MixedStore.stream.queueName, report.ready + report.unacked > 0 else {
                continue
            }
            wrong = "M7: \(report.ready) ready and \(report.unacked) unacked messages stay in queue \(name.name)"
            if !consumers.contains(where: { $0.queue == name.name }) { addConsumer(of: name.name.description) }
        }
        if !kafkaProducers.allSatisfy(\.isIdle) { return wrong ?? "I17: a mixed Kafka producer is not served" }
        return wrong ?? admin.unfinishedWork ?? simulation.pendingWork() ?? reader.unread(replica.broker)
    }
}

extension MixedWorkload: BatchSource {
    func chooseTarget() -> (topic: ByteString, partition: Int32) {
        let (store, partition) = chooseLog()
        return (store.name, partition)
    }

    func add(to builder: inout RecordBatchBuilder, topic: ByteString, partition: Int32, by producer: BatchProducer)
        -> Int
    {
        var message = MixedHistory.Message(
            targets: [MixedStore(named: topic) ?? .topic], lane: "\(producer.name) \(producer.restarts)",
            features: [.kafka])
        if producer.style == .transactional {
            message.transaction = "\(producer.name) \(producer.epoch)"
            message.mayBeStored = false
            message.features.insert(.kafkaTransaction)
        }
        let sent = send(message, by: producer.name)
        sent.append(to: &builder)
        return sent.number
    }

    func willCommit(_ numbers: [Int]) {
        history.willCommit(numbers)
        for number in numbers where strictMessages[number] != nil && strictCommits[number] == nil {
            strictCommits[number] = simulation.observer.committedIndex + 1
        }
    }

    package func onAcknowledged(_ numbers: [Int]) {
        simulation.logEvent("mixed producer", "has a confirm", "mixed messages \(numbers)")
        history.confirm(numbers)
        for number in numbers {
            check(checkCopies(of: number), by: "mixed producer")
            // A dropped duplicate adds no record to the transaction, so the commit need not satisfy the
            // `min.insync.replicas` of its topic.
            if history.messages[number].features.contains(.kafkaTransaction), !plan.has(.deduplication) {
                check(checkCommit(of: number), by: "mixed producer")
            }
        }
        simulation.nemesis.onCrashPoint(.confirmed, in: simulation)
    }
}

/// Messages that go through a spool. The spool forwards them in transactions, and keeps their order.
extension MixedWorkload {
    /// Registers a message for a Kafka or RocketMQ client of the spool.
    package func sendToSpool(for store: MixedStore, by protocol: Feature) -> MixedMessage {
        let features: Set<Feature> = [`protocol`, .spool, .kafkaTransaction]
        return send(.init(targets: [store], lane: "spool \(`protocol`)", features: features), by: "spool's producer")
    }

    package func publishToSpool() -> MixedPublication {
        publish(by: "spool's publisher", lane: "spool amqp", features: [.amqp, .spool, .amqpTransaction])
    }

    package func onDeadLetterInSpool(_ number: Int) { check(history.keepInSpool(number), by: "spool") }
}

extension Simulation {
    /// The run's mixed clients; nil if it has no features.
    package var mixed: MixedWorkload? { workload.mixed }
}
