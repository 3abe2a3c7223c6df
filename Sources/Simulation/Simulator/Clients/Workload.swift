import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastSimulatedIO

/// Topic of the workload. Producers write to the newest topic. Older topics are audited and deleted, so that the log
/// can shrink.
struct WorkloadTopic {
    enum Phase: Comparable {
        case creating, open, closing, deleting, deleted
    }

    let number: Int
    var phase = Phase.creating
    var name: ByteString { "t\(number)" }
}

/// Clients of a run, and the topics that they share.
final class Workload {
    private(set) var topics: [WorkloadTopic] = []
    /// Index of the topic that producers write to; nil until the first topic exists.
    private(set) var current: Int?
    private(set) var producers: [ProducerClient] = []
    private var consumers: [ConsumerClient] = []
    private var topicWatcher: TopicWatcher?
    private var topicAdmin: TopicAdminClient?
    /// All transactional producer processes so far, in order, including those that have been replaced.
    private var transactionalProducers: [TransactionClient] = []
    private var transactionReader: TransactionReader?
    private var groups: [SimulatedGroup] = []
    private var compaction: SimulatedCompaction?
    private(set) var queues: SimulatedQueues?
    private(set) var rocketMQ: SimulatedRocketMQ?
    private(set) var dedup: DedupWorkload?
    private(set) var subscriptions: SubscriptionWorkload?
    private(set) var mixed: MixedWorkload?
    private(set) var upgrade: RollingUpgrade?
    private var jobs: JobWorkload?
    private var shipper: LogShipper?
    let sessions: SessionWorkload
    private unowned let simulation: Simulation
    private var random: SimulationRandom
    /// True at the end of the run: clients send no new values, and complete what they have sent.
    private(set) var isClosing = false

    init(simulation: Simulation, random: SimulationRandom) {
        self.simulation = simulation
        self.random = random
        sessions = SessionWorkload(simulation: simulation, plan: simulation.plan.sessions)
    }

    private var plan: SimulationPlan { simulation.plan }

    func begin() {
        sessions.begin()
        let topicAdmin = TopicAdminClient(name: "director", simulation: simulation, random: random.fork())
        self.topicAdmin = topicAdmin
        for number in 0..<plan.producers {
            producers.append(
                ProducerClient(
                    name: "producer\(number)", simulation: simulation, random: random.fork(),
                    style: number == 0 ? .idempotent : random.pick([.idempotent, .renumbering, .plain, .fireAndForget]))
            )
        }
        for number in 0..<plan.consumers {
            consumers.append(
                ConsumerClient(name: "consumer\(number)", simulation: simulation, random: random.fork()))
        }
        if plan.transactionalProducers > 0 {
            transactionReader = TransactionReader(
                name: "reader of transactions", simulation: simulation, random: random.fork())
        }
        if let groups = plan.groups { addGroups(groups) }
        compaction = plan.compaction.map { SimulatedCompaction(simulation: simulation, plan: $0) }
        topicWatcher = TopicWatcher(name: "topic watcher", simulation: simulation, random: random.fork())
        topicAdmin.begin()
        topicWatcher?.begin()
        transactionReader?.begin()
        for producer in producers { producer.begin() }
        for consumer in consumers { consumer.begin() }
        for group in groups { group.begin() }
        compaction?.begin()
        queues = plan.queues.map { SimulatedQueues(simulation: simulation, plan: $0) }
        queues?.begin()
        rocketMQ = plan.rocketMQ.map { SimulatedRocketMQ(simulation: simulation, plan: $0) }
        rocketMQ?.begin()
        dedup = plan.dedup.map { DedupWorkload(simulation: simulation, plan: $0) }
        dedup?.begin()
        if !plan.mixed.features.isEmpty { mixed = MixedWorkload(simulation: simulation, plan: plan.mixed) }
        if let mixed, let plan = plan.subscriptions { subscriptions = SubscriptionWorkload(mixed, plan: plan) }
        mixed?.begin()
        // With tenants, a disk quota may refuse a result without a nack.
        if plan.sessions.hasWorker, plan.mixed.has(.amqp), !plan.mixed.has(.tenants) {
            jobs = JobWorkload(simulation: simulation)
        }
        if plan.sessions.hasShipper, plan.mixed.has(.amqp) || plan.queues != nil, !plan.mixed.has(.tenants) {
            let random = SimulationRandom(seed: plan.sessions.seed &+ 1)
            shipper = LogShipper(name: "log shipper", simulation: simulation, random: random)
            shipper?.begin()
        }
        subscriptions?.admin.begin()
        upgrade = plan.upgradeTime.map { RollingUpgrade(simulation: simulation, at: $0) }
    }

    /// Called after each turn of a machine's event loop.
    func observe(_ machine: Machine) {
        rocketMQ?.observe(machine)
        subscriptions?.observe(machine)
        sessions.observe(machine)
        mixed?.observeElections()
    }

    private func addGroups(_ plan: GroupPlan) {
        var random = SimulationRandom(seed: plan.seed)
        for _ in 0..<plan.groups {
            groups.append(SimulatedGroup(simulation: simulation, plan: plan, random: random.fork()))
        }
    }

    // MARK: Transactions

    /// Starts the transactional producers. Called when their topic exists.
    func beginTransactions() {
        guard transactionalProducers.isEmpty else { return }
        for _ in 0..<plan.transactionalProducers { addIncarnation(of: simulation.transactionHistory.addProducer()) }
    }

    /// Starts another process with the transactional id of `producer`. The previous process keeps running.
    func addIncarnation(of producer: Int) {
        guard transactionalProducers.count < 200, !isClosing else { return }
        let client = TransactionClient(
            name: "transactor\(transactionalProducers.count)", simulation: simulation, random: random.fork(),
            producer: producer)
        transactionalProducers.append(client)
        client.begin()
    }

    func isNewest(_ client: TransactionClient) -> Bool {
        transactionalProducers.last { $0.producer == client.producer } === client
    }

    // MARK: Topics

    func addTopic() -> WorkloadTopic {
        topics.append(WorkloadTopic(number: topics.count))
        return topics[topics.count - 1]
    }

    func opened(_ number: Int) {
        topics[number].phase = .open
        if let current { topics[current].phase = .closing }
        current = number
    }

    func advance(_ number: Int, to phase: WorkloadTopic.Phase) { topics[number].phase = phase }

    /// Whether no producer has anything left to send to this topic.
    func isQuiet(_ topic: Int) -> Bool { producers.allSatisfy { $0.pendingBatches(in: topic) == 0 } }

    // MARK: End of the run

    func close() {
        isClosing = true
        for group in groups { group.close() }
        compaction?.close()
        queues?.close()
        rocketMQ?.close()
    }

    /// Whether every value was acknowledged or given up.
    var isDrained: Bool {
        producers.allSatisfy(\.isIdle) && transactionalProducers.allSatisfy(\.isIdle) && groups.allSatisfy(\.isDrained)
            && compaction?.isDrained ?? true
    }

    /// Whether every producer that waits for acknowledgements has received one since `time`.
    func acknowledgements(since time: UInt64) -> Bool {
        producers.allSatisfy { !$0.isAcknowledged || $0.lastAcknowledgement >= time }
            && queues?.hasConfirms(since: time) ?? true && rocketMQ?.hasAcknowledgements(since: time) ?? true
    }

    /// Empties the queues and checks the histories of all but the Kafka clients.
    func auditOtherProtocols() {
        let steps: [(() -> Void)?] = [
            simulation.backup?.tiering?.audit, shipper?.audit,
            jobs?.audit, mixed?.audit, subscriptions?.audit, deleteSharedQueues, rocketMQ?.audit, dedup?.audit,
            queues?.audit, jobs?.auditLowDisks,
            { [unowned self] in _ = simulation.wait(for: sessions.audit) },
        ]
        for step in steps where simulation.violation == nil { step?() }
    }

    /// Deletes the topic and the queues of the `MixedWorkload`, and the queues of a blocking client. Later checks
    /// expect that no message and no window for deduplication is left.
    private func deleteSharedQueues() {
        _ = simulation.wait {
            guard let machine = simulation.machines.first(where: \.isLeader), let replica = machine.node?.replica,
                let manager = replica.leader?.queues
            else { return "I17: no node leads" }
            let names = manager.reports(host: "/", from: "", limit: 500).map(\.declaration.name).filter { name in
                MixedWorkload.owns(name) || name.belongsToForwarder || name.name == ByteString(Simulation.guestQueue)
                    || name.name.hasPrefix(ByteString(JobWorker.prefix))
            }
            for name in names { manager.delete(queue: name, ifUnused: false, ifEmpty: false, by: 0) { _ in } }
            let topic = replica.broker.topicNumber(named: MixedStore.topic.name)
            if let topic { machine.submit([.topics(.delete(topic))]) }
            simulation.finishTurn(machine)
            return names.isEmpty && topic == nil ? nil : "I17: a topic or the queues \(names) cannot be deleted"
        }
    }

    /// Starts the final checks: clients read all topics to the end, and compare the contents with what was sent.
    func beginFinalAudit() {
        topicAdmin?.beginFinalAudit()
        transactionReader?.beginFinalAudit()
        for group in groups { group.beginFinalAudit() }
        compaction?.beginFinalAudit()
    }

    var isAudited: Bool {
        topicAdmin?.isAudited ?? false && transactionReader?.isAudited ?? true && groups.allSatisfy(\.isAudited)
            && compaction?.isAudited ?? true && consumers.allSatisfy(\.isAtEnd)
    }

    /// Describes the group or consumer that keeps `isAudited` false; nil if there is none.
    var instabilityReason: String? {
        if let group = groups.first(where: { !$0.isAudited }) {
            return
                "\(group.name) does not become stable: \(group.instabilityReason ?? "its last checks are not complete")"
        }
        return consumers.first { !$0.isAtEnd }.map { "\($0.name) has not read its topic to the end" }
    }
}
