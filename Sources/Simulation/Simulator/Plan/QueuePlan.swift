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

    var limits: FateJudge.Limits {
        .init(
            lifetimeMilliseconds: lifetimeMilliseconds, maximumLength: maximumLength, maximumBytes: maximumBytes,
            deliveryLimit: deliveryLimit, refusesPublishes: refusesPublishes)
    }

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
        /// Queue without consumers. Its real messages stay within its length limit, so it overflows only if the broker
        /// wrongly counts aborted records or transaction markers.
        case roomy
        /// Queues that only some runs have. Nobody consumes them before the end, so their shared batches grow old.
        case archive, audit
    }

    static let deadQueue = "dead"
    static let deadExchange: ByteString = "dead-letters"
    /// A time to live that is longer than any run.
    static let longLifetimeMilliseconds = 600_000

    /// A consumer, and the queue that it takes from.
    struct Receiver: Equatable, Sendable, CustomStringConvertible {
        let style: QueueConsumer.Style
        let queue: String

        var description: String { "\(style)-of-\(queue)" }
    }

    private static let moreReceivers = [
        (.worker, "work"), (.getter, "work"), (.mover, "work"), (.holder, "work"), (.worker, "more"), (.getter, "more"),
        (.alone, "line"), (.listener, "passing"), (.listener, "own"), (.renewer, deadQueue),
    ].map(Receiver.init)

    let seed: UInt64
    var queues: [QueueRules] = []
    /// Queues that are bound to `amq.fanout`. `passing` and `own` exist only while they have a consumer.
    var fanOut: [Queue] = [.work, .more, .passing, .own]
    var publishers: [QueuePublisher.Style] = [.confirming]
    var receivers = [Receiver(style: .worker, queue: "work")]
    /// Mean time between two bursts of a publisher.
    var publishInterval: UInt64
    /// Maximum time in which a consumer processes a message.
    var processingTime: UInt64
    var maximumBodyBytes: Int
    /// Share of deliveries that consumers requeue or reject.
    var refusalPerMille: Int
    var hasKafkaReader: Bool
    var hasKafkaWriter: Bool
    var hasHostileClients: Bool
    var hasPolicies: Bool

    init(_ choices: PlanChoices) {
        seed = choices.seed("queues")
        publishers += choices.subset(
            "queues.more-publishers", of: [.confirming, .transactional, .binding, .unconfirmed], perMille: 300)
        receivers += choices.subset("queues.more-receivers", of: Self.moreReceivers, perMille: 300)
        publishInterval = choices.number("queues.publish-interval", in: 80_000...400_000)
        processingTime = choices.pick("queues.processing-time", [1_000, 30_000, 300_000])
        maximumBodyBytes = choices.pick("queues.body-bytes", [16, 600, 6_000])
        refusalPerMille = choices.pick("queues.refusals-per-mille", [0, 100, 400])
        hasKafkaReader = choices.flag("queues.kafka-reader", perMille: 200)
        hasKafkaWriter = choices.flag("queues.kafka-writer", perMille: 250)
        hasHostileClients = choices.flag("queues.hostile-clients", perMille: 350)
        hasPolicies = choices.flag("queues.policies", perMille: 400)
        let length = choices.pickOptional("queues.line.max-length", [nil, nil, nil, nil, nil, nil, nil, 1, 2, 5])
        queues = [
            Self.sharedQueue("work", choices), Self.sharedQueue("more", choices),
            QueueRules(
                name: "line", maximumLength: length, refusesPublishes: length != nil,
                hasPriorities: choices.flag("queues.line.priorities", perMille: 500)),
            QueueRules(
                name: "wait", deadLetters: choices.pick("queues.wait.dead-letters", [.routed, .routed, .unrouted]),
                lifetimeMilliseconds: choices.pickOptional("queues.wait.ttl-ms", [nil, nil, 100, 1_500])),
            QueueRules(name: "passing", isLossless: false),
            QueueRules(name: "own", isLossless: false, isExclusive: true),
            QueueRules(
                name: "roomy", deadLetters: choices.pick("queues.roomy.dead-letters", [.dropped, .routed]),
                maximumLength: choices.pickOptional("queues.roomy.max-length", [4, 10])),
        ]
        if choices.flag("queues.more.single-active-consumer", perMille: 300) {
            queues[Queue.more.rawValue].hasSingleActiveConsumer = true
            receivers += receivers.filter { $0 == Receiver(style: .worker, queue: "more") }
        }
        if choices.flag("queues.archive", perMille: 500) {
            queues += [QueueRules(name: "archive"), QueueRules(name: "audit")]
            fanOut += [.archive, .audit]
        }
    }

    private static func sharedQueue(_ name: String, _ choices: PlanChoices) -> QueueRules {
        let prefix = "queues.\(name)"
        var rules = QueueRules(
            name: name, deadLetters: choices.pick("\(prefix).dead-letters", [.dropped, .routed, .routed, .unrouted]))
        rules.deliveryLimit = choices.pickOptional("\(prefix).delivery-limit", [nil, nil, nil, 1, 2, 3])
        rules.hasPriorities = choices.flag("\(prefix).priorities", perMille: 200)
        let lifetime = choices.pickOptional("\(prefix).ttl-ms", [nil, nil, 50, 500, longLifetimeMilliseconds])
        let length = choices.pickOptional("\(prefix).max-length", Array(repeating: nil, count: 12) + [1, 2, 5, 10])
        let bytes = choices.pickOptional("\(prefix).max-bytes", Array(repeating: nil, count: 16) + [50, 400, 6_400])
        // Without dead letters, messages that are dropped by a TTL or a length limit would look like lost ones.
        if rules.deadLetters != .dropped { rules.lifetimeMilliseconds = lifetime }
        if rules.deadLetters == .routed {
            rules.maximumLength = length
            rules.maximumBytes = bytes
        }
        return rules
    }

    subscript(queue: Queue) -> QueueRules { queues[queue.rawValue] }
}
