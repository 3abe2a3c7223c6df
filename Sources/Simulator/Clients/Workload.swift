import HoldfastSimulatedIO

/// Topic of the workload. Producers write to the newest topic. Older topics are audited and deleted, so that the log
/// can shrink.
struct WorkloadTopic {
    enum Phase: Comparable {
        case creating, open, closing, deleting, deleted
    }

    let number: Int
    var phase = Phase.creating
    var name: String { "t\(number)" }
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
    private unowned var simulation: Simulation?
    let plan: SimulationPlan
    private var random: SimulationRandom
    /// True at the end of the run: clients send no new values, and complete what they have sent.
    private(set) var isClosing = false

    init(plan: SimulationPlan, random: SimulationRandom) {
        self.plan = plan
        self.random = random
    }

    func begin(in simulation: Simulation) {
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
            self.simulation = simulation
            transactionReader = TransactionReader(
                name: "reader of transactions", simulation: simulation, random: random.fork())
        }
        if let groups = plan.groups { addGroups(groups, to: simulation) }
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
        subscriptions = plan.subscriptions.map { SubscriptionWorkload(simulation: simulation, plan: $0) }
        subscriptions?.admin.begin()
    }

    private func addGroups(_ plan: GroupPlan, to simulation: Simulation) {
        var random = SimulationRandom(seed: plan.seed)
        for _ in 0..<plan.groups {
            groups.append(SimulatedGroup(simulation: simulation, plan: plan, random: random.fork()))
        }
    }

    // MARK: Transactions

    /// Starts the transactional producers. Called when their topic exists.
    func beginTransactions() {
        guard let simulation, transactionalProducers.isEmpty else { return }
        for _ in 0..<plan.transactionalProducers { addIncarnation(of: simulation.transactionHistory.addProducer()) }
    }

    /// Starts another process with the transactional id of `producer`. The previous process keeps running.
    func addIncarnation(of producer: Int) {
        guard let simulation, transactionalProducers.count < 200, !isClosing else { return }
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
