import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO

/// Topic or queue of the `MixedWorkload`.
package enum MixedStore: String, CaseIterable, Sendable, CustomStringConvertible {
    case topic = "mixed-topic"
    case queue = "mixed-queue"
    /// A second queue, which gets a copy of each message for the fanout exchange.
    case copies = "mixed-copies"
    case stream = "mixed-stream"
    /// The queue to which the dead-letter exchange leads.
    case dead = "mixed-dead"

    package var description: String { rawValue }
    /// Name of the store for clients.
    package var name: ByteString { ByteString(rawValue) }

    var queueName: QueueName { QueueName(host: "/", name: ByteString(rawValue)) }
}

/// Random parameters of the `MixedWorkload`: the features of a run, and its topic, queues and exchanges.
struct MixedPlan: Sendable {
    /// Arguments of a queue from which consumers take messages.
    struct Limits: Sendable {
        var lifetimeMilliseconds: Int?
        var maximumLength: Int?
        /// Whether `maximumLength` counts hundreds of bytes instead of messages.
        var limitsBytes = false
        /// Whether the full queue refuses new messages. Otherwise it removes its oldest ones.
        var refusesPublishes = false
        var deliveryLimit: Int?
        var hasPriorities = false
        var hasSingleActiveConsumer = false
        /// Whether the queue has the type `quorum`, which brings priorities and a delivery limit.
        var isQuorum = false

        var judged: FateJudge.Limits {
            .init(
                lifetimeMilliseconds: lifetimeMilliseconds, maximumLength: limitsBytes ? nil : maximumLength,
                maximumBytes: limitsBytes ? maximumLength.map { 100 * $0 } : nil, deliveryLimit: deliveryLimit,
                refusesPublishes: refusesPublishes)
        }
    }

    static let fanoutExchange: ByteString = "mixed-fanout"
    static let delayedExchange: ByteString = "mixed-delayed"
    static let deadLetterExchange: ByteString = "mixed-dead-letters"
    /// Exchange that exists before the first import, which binds the fanout exchange to it.
    static let earlyExchange: ByteString = "amq.direct"
    /// Group of the consumer that pulls, and sends messages back.
    static let retryGroup: ByteString = "mixed-retries"
    /// A window for deduplication that is longer than any run, and than any error of a clock.
    private static let windowMilliseconds = MessageProperties.maximumLifetime

    let seed: UInt64
    private(set) var features: [Feature]
    let partitions: Int
    /// Mean time between two bursts of a producer, in microseconds.
    let sendInterval: UInt64
    /// Maximum time in which an AMQP consumer processes a message, in microseconds.
    let processingTime: UInt64
    let maximumBodyBytes: Int
    /// Stores that drop duplicates.
    private(set) var deduplicated: [MixedStore] = []
    private(set) var limits: [MixedStore: Limits] = [:]
    /// Whether an import makes the queues and exchanges. Otherwise a client declares them.
    private(set) var beginsWithImport = false
    /// Whether all clients wait for the first import, as with `definitions-file`. One publisher sends from the start.
    private(set) var awaitsImport = false
    /// Whether an import adds the queue `copies` while producers send.
    private(set) var importsCopiesLate = false
    /// Whether the dead-letter exchange is a delayed exchange.
    private(set) var delaysDeadLetters = false
    /// Whether the stream gets a copy of each dead letter.
    private(set) var streamsDeadLetters = false
    /// Length at which the queue `dead` refuses dead letters, which then wait or go to `dlq.<queue>`.
    private(set) var maximumDeadLetters: Int?
    /// Size above which the stream deletes its oldest messages, in bytes.
    private(set) var streamBytes: Int?
    /// Seed of the `KeptTopicClient`; nil if the run has no topic that keeps unread records.
    private(set) var keptTopicSeed: UInt64?
    /// Seed of the `SpareClient`; nil if the run has none.
    private(set) var spareSeed: UInt64?

    init(_ choices: PlanChoices) {
        seed = choices.seed("mixed")
        // Two features depend on the run's faults, and are not drawn here.
        let options = Feature.allCases.filter { $0 != .fault && $0 != .asyncFlush }
        features = choices.subset("features", of: options) { random in
            let perMille = random.pick([300, 500, 750])
            var drawn = options.filter {
                $0 != .minimumCopies && $0 != .tenants
                    && random.chance(perMille: $0 == .spool ? perMille / 3 : perMille)
            }
            for pair in FeaturePair.open where drawn.contains(pair.first) && drawn.contains(pair.second) {
                let left = random.pick([pair.first, pair.second])
                drawn.removeAll { $0 == left }
            }
            drawn.append(random.pick(Feature.protocols))
            // This feature is rare, because producers can send nothing while a node is down.
            if random.chance(perMille: 120) { drawn.append(.minimumCopies) }
            // Most runs stay without access rules, which is the default.
            if random.chance(perMille: 200) { drawn.append(.tenants) }
            return drawn
        }
        partitions = choices.number("mixed.partitions", in: 1...3)
        sendInterval = choices.number("mixed.send-interval", in: 50_000...1_000_000, usual: 200_000...700_000)
        processingTime = choices.pick("mixed.processing-time", [1_000, 30_000, 300_000])
        maximumBodyBytes = choices.pick("mixed.body-bytes", [16, 600, 3_000])
        let windows = choices.subset("mixed.deduplicated", of: MixedStore.allCases, perMille: 800)
        if has(.deduplication) { deduplicated = windows }
        for store in [MixedStore.queue, .copies] { limits[store] = drawLimits(of: store, choices) }
        beginsWithImport = choices.flag("mixed.begins-with-import", perMille: 500) && has(.definitionImport)
        awaitsImport = choices.flag("mixed.awaits-import", perMille: 500) && beginsWithImport && has(.amqp)
        importsCopiesLate = choices.flag("mixed.imports-copies-late", perMille: 500) && has(.definitionImport, .fanOut)
        delaysDeadLetters =
            choices.flag("mixed.delays-dead-letters", perMille: 600) && has(.delayedExchange, .deadLetters)
        streamsDeadLetters = choices.flag("mixed.streams-dead-letters", perMille: 600) && has(.stream, .deadLetters)
        let letters = choices.pickOptional("mixed-dead.max-length", [nil, 1, 5])
        if has(.deadLetters, .rejectPublish), !delaysDeadLetters, !streamsDeadLetters { maximumDeadLetters = letters }
        let bytes = choices.pickOptional("mixed-stream.max-bytes", [nil, nil, 1_000])
        if has(.stream, .lengthLimit) { streamBytes = bytes }
        if choices.flag("mixed.keeps-unread", perMille: 250) { keptTopicSeed = choices.seed("mixed.kept-topic") }
        if choices.flag("mixed.keeps-spare", perMille: 300) { spareSeed = choices.seed("mixed.spare") }
    }

    private func drawLimits(of store: MixedStore, _ choices: PlanChoices) -> Limits {
        // The first queue has each of the run's arguments, and the second queue some.
        let arguments: [Feature] = [.timeToLive, .lengthLimit, .deliveryLimit, .priority, .singleActiveConsumer]
        let own = store == .queue ? arguments : choices.subset("\(store).arguments", of: arguments, perMille: 600)
        let uses = { (feature: Feature) in has(feature) && own.contains(feature) }
        let lifetime = choices.pick("\(store).ttl-ms", [50, 500, QueuePlan.longLifetimeMilliseconds])
        let length = choices.number("\(store).max-length", in: 1...50, usual: 2...12)
        let deliveries = choices.number("\(store).delivery-limit", in: 1...3)
        let refuses = store == .queue && has(.rejectPublish)
        let isQuorum = choices.flag("\(store).quorum", perMille: 400)
        return Limits(
            lifetimeMilliseconds: uses(.timeToLive) ? lifetime : nil,
            maximumLength: refuses || uses(.lengthLimit) ? length : nil,
            limitsBytes: choices.flag("\(store).limits-bytes", perMille: 300) && !refuses, refusesPublishes: refuses,
            deliveryLimit: uses(.deliveryLimit) ? deliveries : nil, hasPriorities: uses(.priority),
            hasSingleActiveConsumer: uses(.singleActiveConsumer),
            isQuorum: isQuorum && uses(.priority) && uses(.deliveryLimit))
    }

    /// Whether the run has all of these features.
    func has(_ wanted: Feature...) -> Bool { wanted.allSatisfy(features.contains) }

    /// Queues from which consumers take the messages that producers have sent.
    var workQueues: [MixedStore] { [.queue] + (has(.fanOut) ? [.copies] : []) }
    /// Stores that are bound to the fanout exchange and to the delayed exchange.
    var boundStores: [MixedStore] { workQueues + (has(.stream) ? [.stream] : []) }

    /// Features that each message in `store` meets.
    func features(of store: MixedStore) -> [Feature] {
        if store == .topic { return has(.compaction) ? [.compaction] : [] }
        if store == .stream { return streamBytes == nil ? [.stream] : [.stream, .lengthLimit] }
        guard let limits = limits[store] else { return [.deadLetters] }
        let all: [(Feature, Bool)] = [
            (.timeToLive, limits.lifetimeMilliseconds != nil), (.rejectPublish, limits.refusesPublishes),
            (.lengthLimit, limits.maximumLength != nil && !limits.refusesPublishes),
            (.deliveryLimit, limits.deliveryLimit != nil), (.priority, limits.hasPriorities),
            (.singleActiveConsumer, limits.hasSingleActiveConsumer),
        ]
        return all.filter(\.1).map(\.0)
    }

    // MARK: Definitions

    func topicSettings(isRelaxed: Bool, minimumCopies: Int?) -> [(name: ByteString, value: ByteString)] {
        var settings: [(name: ByteString, value: ByteString)] = [(name: "retention.ms", value: "-1")]
        if let minimumCopies { settings.append(("min.insync.replicas", "\(minimumCopies)")) }
        if isRelaxed { settings.append(("holdfast.flush", "async")) }
        if deduplicated.contains(.topic) { settings.append((DedupSettings.windowName, "\(Self.windowMilliseconds)")) }
        // Each record has its own key, so compaction removes only aborted records and markers.
        if has(.compaction) {
            settings += [("cleanup.policy", "compact,delete"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")]
        }
        return settings
    }

    /// Returns the exchanges, queues and bindings. `copies` is left out until `withCopies` is true.
    func definitions(withCopies: Bool) -> [ImportStep] {
        let bound = boundStores.filter { $0 != .copies || withCopies }
        var routes = [(exchange: Self.fanoutExchange, isDelayed: false, targets: bound)]
        if has(.delayedExchange) { routes.append((Self.delayedExchange, true, bound)) }
        if has(.deadLetters) {
            routes.append(
                (Self.deadLetterExchange, delaysDeadLetters, streamsDeadLetters ? [.dead, .stream] : [.dead]))
        }
        let exchanges = routes.map { route in
            ExchangeDeclaration(
                name: QueueName(host: "/", name: route.exchange), type: route.isDelayed ? .delayed : .fanout,
                isDurable: true, isAutoDelete: false, isInternal: false,
                arguments: route.isDelayed ? ["x-delayed-type": .text("fanout")] : [:])
        }
        let queues = (bound + (has(.deadLetters) ? [.dead] : [])).map {
            QueueDeclaration(name: $0.queueName, isDurable: true, isAutoDelete: false, arguments: arguments(of: $0))
        }
        var bindings = zip(exchanges, routes).flatMap { exchange, route in
            route.targets.map {
                BindingRequest(
                    source: exchange.name, target: .queue, destination: $0.queueName.name, key: "", arguments: [:])
            }
        }
        if awaitsImport {
            bindings.append(
                BindingRequest(
                    source: QueueName(host: "/", name: Self.earlyExchange), target: .exchange,
                    destination: Self.fanoutExchange, key: MixedStore.queue.name, arguments: [:]))
        }
        return exchanges.map(ImportStep.exchange) + queues.map(ImportStep.queue) + bindings.map(ImportStep.binding)
    }

    private func arguments(of store: MixedStore) -> FieldTable {
        var table = FieldTable()
        func set(_ name: ByteString, _ number: Int?) { if let number { table[name] = .int32(Int32(number)) } }
        if deduplicated.contains(store) { table["x-dedup-window-ms"] = .int64(Self.windowMilliseconds) }
        if store == .stream {
            table["x-queue-type"] = .text("stream")
            set("x-max-length-bytes", streamBytes)
        }
        if store == .dead, let maximumDeadLetters {
            table["x-overflow"] = .text("reject-publish")
            set("x-max-length", maximumDeadLetters)
        }
        guard let limits = limits[store] else { return table }
        set("x-message-ttl", limits.lifetimeMilliseconds)
        set("x-max-length", limits.judged.maximumLength)
        set("x-max-length-bytes", limits.judged.maximumBytes)
        set("x-delivery-limit", limits.deliveryLimit)
        set("x-max-priority", limits.hasPriorities && !limits.isQuorum ? 2 : nil)
        if limits.isQuorum { table["x-queue-type"] = .text("quorum") }
        if maximumDeadLetters != nil { table["x-dead-letter-strategy"] = .text("at-least-once") }
        if limits.refusesPublishes { table["x-overflow"] = .text("reject-publish") }
        if limits.hasSingleActiveConsumer { table["x-single-active-consumer"] = .bool(true) }
        if has(.deadLetters) { table["x-dead-letter-exchange"] = .text(Self.deadLetterExchange) }
        return table
    }
}
