import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastRocketMQGateway
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// The RocketMQ clients of a run, and their histories.
final class SimulatedRocketMQ {
    /// Time within which the leader must know of a new client if no fault is active, in microseconds.
    private static let reportTime: UInt64 = 700_000

    unowned let simulation: Simulation
    let plan: RocketMQPlan
    let history = RocketMQHistory()
    private(set) var groupHistories: [RocketMQGroupHistory] = []
    let weather: Weather
    private var random: SimulationRandom
    private var producers: [RocketMQProducer] = []
    /// All consumers so far, including those that have stopped.
    private var consumers: [RocketMQConsumer] = []
    private var readers: [RocketMQTopicReader] = []
    private(set) var intruder: RocketMQIntruder?
    private var kafkaIntruder: KafkaIntruder?
    /// The send-backs that nodes have read, each with the process that has read it.
    private var sendBacks: [(request: RocketMQHistory.SendBack, machine: Machine, incarnation: Int)] = []
    /// The partitions in the newest replicated state.
    private(set) var partitions: [RocketMQPartition] = []
    /// Log index of the newest replicated state that any node has had.
    private var observedIndex: UInt64 = 0
    /// Number of retries in that state.
    private var retryCount: Int64 = 0
    private(set) var isClosing = false

    init(simulation: Simulation, plan: RocketMQPlan) {
        self.simulation = simulation
        self.plan = plan
        random = SimulationRandom(seed: plan.seed)
        weather = Weather(simulation: simulation, history: history)
        // A request can meet several pauses that are each too short to count as a delay.
        history.patience = UInt64(
            (simulation.plan.rocketMQSettings.sendTimeout + .milliseconds(2_500)).wholeMicroseconds)
        // In microseconds, plus 20 %: a node's clock may run 10 % slow.
        let lifetime = UInt64(simulation.plan.rocketMQSettings.consumers.offsetLifetime.wholeMilliseconds) * 1_200
        groupHistories = plan.groups.map { RocketMQGroupHistory($0, messages: history, offsetLifetime: lifetime) }
    }

    func begin() {
        weather.begin()
        let reader = addReader()
        if let time = plan.growthTime {
            simulation.after(time) { [unowned self] in reader.growTopic(to: Int32(plan.partitions ?? 4) + 1) }
        }
        if plan.hasIntruders {
            intruder = RocketMQIntruder(name: "intruder", workload: self, random: random.fork())
            kafkaIntruder = KafkaIntruder(name: "Kafka intruder", simulation: simulation, random: random.fork())
            intruder?.begin()
            kafkaIntruder?.step()
        }
        guard let count = plan.partitions else { return startClients() }
        var configs: [(name: ByteString, value: ByteString)] =
            simulation.plan.hasRelaxed ? [(name: "holdfast.flush", value: "async")] : []
        if plan.hasSecondName { configs.append((name: ConfigCatalog.secondBrokerName, value: "true")) }
        reader.createTopic(RocketMQPlan.topic, partitions: count, configs: configs) { [unowned self] in startClients() }
    }

    private func addReader() -> RocketMQTopicReader {
        readers.last?.isStopped = true
        let reader = RocketMQTopicReader(workload: self, random: random.fork())
        readers.append(reader)
        reader.step()
        return reader
    }

    private func startClients() {
        for (number, style) in plan.producers.enumerated() {
            let name = "\(style)-\(number)"
            producers.append(
                style == .half
                    ? HalfMessageProducer(name: name, workload: self, random: random.fork(), style: style)
                    : RocketMQProducer(name: name, workload: self, random: random.fork(), style: style))
            producers[number].begin()
        }
        for (number, group) in plan.groups.enumerated() {
            for _ in 0..<group.members { addConsumer(to: number) }
        }
    }

    /// Starts a consumer. After a while it dies or shuts down, and a new one takes its place.
    private func addConsumer(to group: Int) {
        let name = "\(plan.groups[group].name)-\(consumers.count)"
        let consumer = RocketMQConsumer(name: name, workload: self, random: random.fork(), group: group)
        consumers.append(consumer)
        consumer.begin()
        consumer.after(about: plan.consumerLifetime) { [unowned self, unowned consumer] in
            guard !isClosing else { return }
            if random.chance(perMille: 500) { consumer.stop() } else { consumer.shutDown() }
            addConsumer(to: group)
        }
    }

    /// Suspends one consumer that holds locks, and returns the call that wakes it; nil if there is none.
    func suspendLockHolder(renewingAt machine: Int) -> (() -> Void)? {
        for consumer in consumers { if let wake = consumer.suspendIfLocking(renewingAt: machine) { return wake } }
        return nil
    }

    func onRead(_ sendBack: RocketMQHistory.SendBack, by machine: Machine) {
        sendBacks.append((sendBack, machine, machine.incarnation))
    }

    func onParked(_ message: Int) {
        for case let producer as HalfMessageProducer in producers { producer.onParked(message) }
    }

    /// Whether every producer that waits for responses has got SEND_OK since `time`.
    func hasAcknowledgements(since time: UInt64) -> Bool {
        !producers.isEmpty && producers.allSatisfy { $0.style == .oneway || $0.lastAcknowledgement >= time }
    }

    /// Names of the consumers that a list of the members must have if it was requested at `time`. They have sent a
    /// heartbeat well before, and no fault other than a transfer of the leadership has happened since.
    func steadyMembers(of group: RocketMQPlan.Group, at time: UInt64? = nil) -> [ByteString] {
        let time = time ?? simulation.now
        guard let calmSince = weather.calmSince, calmSince + Self.reportTime < time else { return [] }
        return consumers.filter { consumer in
            consumer.group.name == group.name
                && consumer.connections.contains { connection in
                    guard let socket = connection?.socket, let since = connection?.registeredAt else { return false }
                    return !socket.isClosed && !socket.hasSessionEnded && since + Self.reportTime < time
                }
        }.map { ByteString($0.name) }
    }

    // MARK: Messages

    /// Returns the body of a message: its id, followed by padding whose length and value depend only on the id.
    func body(of message: Int) -> ByteSlice {
        var random = SimulationRandom(seed: UInt64(message))
        var writer = ByteWriter()
        writer.uint64(UInt64(message))
        writer.bytes([UInt8](repeating: UInt8(message & 0xff), count: random.skewed(below: plan.maximumBodyBytes)))
        return writer.finish()
    }

    static func uniqueKey(of message: Int) -> ByteString { "U\(message)" }

    static func properties(of message: Int) -> PropertyWriter {
        var writer = PropertyWriter()
        writer.add("UNIQ_KEY", uniqueKey(of: message))
        writer.add("KEYS", message)
        writer.add("TAGS", RocketMQHistory.tag(of: message))
        return writer
    }

    func identify(_ message: StoredMessage) throws -> Int {
        try identify(body: message.body, key: message.properties["KEYS"], tag: message.properties["TAGS"])
    }

    /// Returns the id of the message that has this body, key and tag.
    func identify(body: ByteSlice, key: ByteSlice?, tag: ByteSlice?) throws -> Int {
        guard let message = key.flatMap(Int.init(field:)), message >= 0, body == self.body(of: message),
            tag.map({ ByteString($0) }) == RocketMQHistory.tag(of: message)
        else { throw ViolationError("T1: nobody has sent this message with the key \(key?.text ?? "nil")") }
        return message
    }

    // MARK: Replicated state

    static func storedName(of topic: ByteString) -> ByteString { topic.replacing("%", with: ".") }

    private lazy var topics: [ByteString] =
        [RocketMQPlan.topic, RocketMQPlan.parkedTopic] + plan.groups.flatMap { [$0.retryTopic, $0.deadLetterTopic] }

    /// End offset of a partition on a machine; nil if the machine does not have the partition.
    func end(of partition: RocketMQPartition, at machine: Machine) -> Int64? {
        guard let broker = machine.node?.replica.broker,
            let topic = broker.topicNumber(named: Self.storedName(of: partition.topic))
        else { return nil }
        return broker.partition(PartitionKey(topic: topic, partition: UInt32(partition.index)))?.endOffset
    }

    /// Records the partitions and the groups' offsets, if the machine has a newer state than any machine before.
    func observe(_ machine: Machine) {
        guard let replica = machine.node?.replica, replica.appliedIndex > observedIndex else { return }
        observedIndex = replica.appliedIndex
        partitions = []
        for topic in topics {
            guard let number = replica.broker.topicNumber(named: Self.storedName(of: topic)) else { continue }
            let indexes = 0..<Int32(replica.broker.partitionCount(ofTopic: number) ?? 0)
            partitions += indexes.map { RocketMQPartition(topic: topic, index: $0) }
            for (group, history) in zip(plan.groups, groupHistories) {
                let isNew = !history.reads(topic)
                for stored in replica.broker.offsets(ofGroup: group.name) where stored.key.topic == number {
                    let partition = RocketMQPartition(topic: topic, index: Int32(stored.key.partition))
                    if let wrong = history.observe(stored.offset, in: partition, isNew: isNew) {
                        simulation.fail(wrong)
                    }
                }
            }
        }
        let retries = plan.groups.compactMap { end(of: .init(topic: $0.retryTopic), at: machine) }.reduce(0, +)
        if retries > retryCount { simulation.nemesis.onCrashPoint(.flooded, in: simulation) }
        retryCount = retries
    }

    // MARK: End of the run

    func close() { isClosing = true }

    /// Waits until the groups have consumed everything. Then reads all topics again, and checks the histories.
    func audit() {
        guard simulation.wait(for: backlog) else { return }
        for client in producers as [RocketMQClient] + consumers { client.stop() }
        intruder?.stop()
        for (request, machine, incarnation) in sendBacks where machine.isUp && machine.incarnation == incarnation {
            request.isOwed = true
        }
        let reader = addReader()
        // A send-back may still be in flight, so the audit is repeated until it passes.
        guard
            simulation.wait(for: {
                simulation.pendingWork() ?? unread(by: reader) ?? history.audit(ends: reader.positions)
            })
        else { return }
        reader.isStopped = true
        if let wrong = groupHistories.compactMap({ $0.audit() }).first { simulation.fail(wrong) }
        simulation.coverage[.failedSendStored] += history.storedFailures
        let events: [(String, FaultClass)] = [
            (RocketMQPlan.parkedTopic.description, .halfParked), ("%RETRY%", .messageRetried), ("%DLQ%", .deadLettered),
        ]
        for (partition, end) in reader.positions {
            for (prefix, event) in events where partition.topic.hasPrefix(ByteString(prefix)) {
                simulation.coverage[event] += Int(end)
            }
        }
        for group in groupHistories { simulation.coverage[.offsetRewound] += group.rewinds }
    }

    private func unread(by reader: RocketMQTopicReader) -> String? {
        partitions.first { reader.positions[$0] ?? 0 != leaderEnd(of: $0) }.map {
            "I17: \($0) is read only up to \(reader.positions[$0] ?? 0) of \(leaderEnd(of: $0) ?? -1)"
        }
    }

    private func leaderEnd(of partition: RocketMQPartition) -> Int64? {
        simulation.machines.first(where: \.isLeader).flatMap { end(of: partition, at: $0) }
    }

    /// Describes work that the cluster or the consumers have not finished; nil if there is none.
    private func backlog() -> String? {
        simulation.correctClocks()
        for (group, history) in zip(plan.groups, groupHistories) {
            for partition in partitions where group.topics.contains(partition.topic) {
                if history.storedOffset(in: partition) ?? 0 == leaderEnd(of: partition) { continue }
                return "I17: \(group.name) does not reach the end of \(partition)"
            }
        }
        return simulation.pendingWork()
    }
}
