import HoldfastBytes
import HoldfastRecords
import HoldfastSimulatedIO

/// Arguments of a simulated queue.
struct QueueRules: Sendable {
    enum DeadLetters {
        /// The queue has no dead-letter exchange.
        case dropped
        /// The exchange leads to the queue `QueuePlan.deadQueue`. Dead letters wait while that queue is missing.
        case routed
        /// The exchange does not exist, so dead letters go to `dlq.<name>`.
        case unrouted
    }

    let name: String
    var deadLetters = DeadLetters.dropped
    var deliveryLimit: Int?
    var lifetimeMilliseconds: Int?
    var maximumLength: Int?
    var maximumBytes: Int?
    /// Whether the full queue refuses new messages. Otherwise its oldest ones become dead letters.
    var refusesPublishes = false
    var hasPriorities = false
    var hasSingleActiveConsumer = false
    /// False if messages may vanish: the queue is deleted now and then, and its consumers do not ack.
    var isLossless = true
    var isExclusive = false

    /// Whether the `PolicyOperator` limits the queue. Its dead letters must arrive, or they would look like losses.
    var mayHavePolicy: Bool { deadLetters == .routed && (name == "work" || name == "more") }

    var arguments: FieldTable {
        var table: FieldTable = ["x-delivery-limit": .int32(Int32(deliveryLimit ?? -1))]
        if deadLetters != .dropped {
            table["x-dead-letter-exchange"] = .text(deadLetters == .routed ? QueuePlan.deadExchange : "absent")
        }
        if deadLetters == .routed { table["x-dead-letter-strategy"] = .text("at-least-once") }
        if let lifetimeMilliseconds { table["x-message-ttl"] = .int32(Int32(lifetimeMilliseconds)) }
        if let maximumLength { table["x-max-length"] = .int32(Int32(maximumLength)) }
        if let maximumBytes { table["x-max-length-bytes"] = .int32(Int32(maximumBytes)) }
        if hasPriorities { table["x-max-priority"] = .int32(2) }
        if hasSingleActiveConsumer { table["x-single-active-consumer"] = .bool(true) }
        if refusesPublishes { table["x-overflow"] = .text("reject-publish") }
        return table
    }
}

/// Random parameters of a run's queues and their clients. Times without a unit in their name are in microseconds.
struct QueuePlan: Sendable {
    /// Names for the indexes of `queues`.
    enum Queue: Int {
        /// Queues with competing consumers. Transactions move messages from `work` to `more`.
        case work, more
        /// Queue with an exclusive consumer.
        case line
        /// Queue without consumers, in which messages wait until they expire.
        case wait
        /// An auto-delete queue and an exclusive queue.
        case passing, own
        /// Queues that only some runs have. Nobody consumes them before the end, so their shared batches grow old.
        case archive, audit
    }

    static let deadQueue = "dead"
    static let deadExchange: ByteString = "dead-letters"
    /// A time to live that is longer than any run.
    static let longLifetimeMilliseconds = 600_000

    private static let moreReceivers: [(QueueConsumer.Style, String)] = [
        (.worker, "work"), (.getter, "work"), (.mover, "work"), (.holder, "work"), (.worker, "more"), (.getter, "more"),
        (.alone, "line"), (.listener, "passing"), (.listener, "own"), (.renewer, deadQueue),
    ]

    let seed: UInt64
    var queues: [QueueRules] = []
    /// Queues that are bound to `amq.fanout`. `passing` and `own` exist only while they have a consumer.
    var fanOut: [Queue] = [.work, .more, .passing, .own]
    var publishers: [QueuePublisher.Style] = [.confirming]
    var receivers: [(style: QueueConsumer.Style, queue: String)] = [(.worker, "work")]
    /// Mean time between two bursts of a publisher.
    var publishInterval: UInt64
    /// Mean time for which a channel stays open.
    var channelLifetime: UInt64
    /// Maximum time in which a consumer processes a message.
    var processingTime: UInt64
    var maximumBodyBytes: Int
    /// Share of deliveries that consumers requeue or reject.
    var refusalPerMille: Int
    var hasKafkaReader: Bool
    var hasKafkaWriter: Bool
    var hasHostileClients = false
    var hasPolicies = false
    /// Value for `NodeSettings.stepsPerTurn`. A small value makes the queue manager yield often.
    var stepsPerTurn = 0
    /// Value for `NodeSettings.maximumRoutingSteps`.
    var routingSteps = 0
    /// Fault that is aimed at queues. It makes up a third of the run's faults.
    var fault: FaultClass?
    var sessions: SessionPlan

    init(seed: UInt64) {
        var random = SimulationRandom(seed: seed ^ 0x7175_6575_6573)
        self.seed = random.next()
        sessions = SessionPlan(seed: seed)
        for style in [QueuePublisher.Style.confirming, .transactional, .binding] where random.chance(perMille: 350) {
            publishers.append(style)
        }
        for receiver in Self.moreReceivers where random.chance(perMille: 300) { receivers.append(receiver) }
        publishInterval = random.between(80_000...400_000)
        channelLifetime = random.pick([200_000, 1_000_000, 4_000_000])
        processingTime = random.pick([1_000, 30_000, 300_000])
        maximumBodyBytes = random.pick([16, 600, 6_000])
        refusalPerMille = random.pick([0, 100, 400])
        hasKafkaReader = random.chance(perMille: 200)
        hasKafkaWriter = random.chance(perMille: 250)
        fault = random.pick([nil, nil, .crashAtAnswer, .crashAtAnswer, .leaderFrozen])
        let refuses = random.chance(perMille: 300)
        queues = [
            Self.sharedQueue("work", &random), Self.sharedQueue("more", &random),
            QueueRules(name: "line", maximumLength: refuses ? 1 + random.below(5) : nil, refusesPublishes: refuses),
            QueueRules(
                name: "wait", deadLetters: random.pick([.routed, .routed, .unrouted]),
                lifetimeMilliseconds: random.pick([nil, nil, 100, 1_500])),
            QueueRules(name: "passing", isLossless: false),
            QueueRules(name: "own", isLossless: false, isExclusive: true),
        ]
        queues[Queue.more.rawValue].hasSingleActiveConsumer = random.chance(perMille: 300)
        hasHostileClients = random.chance(perMille: 350)
        stepsPerTurn = random.pick([100, 1_000, 5_000, 100_000])
        routingSteps = random.pick([1_000, 250_000])
        queues[Queue.line.rawValue].hasPriorities = random.chance(perMille: 500)
        if publishers.count < 3, random.chance(perMille: 300) { publishers.append(.unconfirmed) }
        if self[.more].hasSingleActiveConsumer, receivers.contains(where: { $0 == (.worker, "more") }) {
            receivers.append((.worker, "more"))
        }
        if random.chance(perMille: 500) {
            queues += [QueueRules(name: "archive"), QueueRules(name: "audit")]
            fanOut += [.archive, .audit]
        }
        hasPolicies = random.chance(perMille: 400)
    }

    private static func sharedQueue(_ name: String, _ random: inout SimulationRandom) -> QueueRules {
        var rules = QueueRules(name: name, deadLetters: random.pick([.dropped, .routed, .routed, .unrouted]))
        if random.chance(perMille: 500) { rules.deliveryLimit = 1 + random.below(3) }
        rules.hasPriorities = random.chance(perMille: 200)
        // Without dead letters, messages that are dropped by a TTL or a length limit would look like lost ones.
        guard rules.deadLetters != .dropped else { return rules }
        rules.lifetimeMilliseconds = random.pick([nil, nil, 50, 500, longLifetimeMilliseconds])
        if random.chance(perMille: 250) { rules.maximumLength = 1 + random.below(10) }
        if random.chance(perMille: 150) { rules.maximumBytes = 50 << random.below(8) }
        if rules.deadLetters == .unrouted { (rules.maximumLength, rules.maximumBytes) = (nil, nil) }
        return rules
    }

    subscript(queue: Queue) -> QueueRules { queues[queue.rawValue] }
}
