import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRocketMQGateway
import HoldfastSimulatedIO

/// Random parameters of a run's consumers that acknowledge each message by itself. Times are in microseconds.
struct SubscriptionPlan: Sendable {
    enum Filter { case none, tags, sql }

    struct Group: Sendable {
        let kind: Subscription.Kind
        var limit = 3
        var isOrdered = false
        var isReadCommitted = true
        /// Each filter leaves out the multiples of 4.
        var filter = Filter.none
        /// Time for which a delivery hides a message: the lock, or the invisible time.
        var holdTime: UInt64 = 1_000_000

        var name: String { kind == .kafka ? "sharers" : "poppers" }
        var deadLetterTopic: String { Subscription.deadLetterTopic(ofGroup: name) }
        var configs: [ConfigChange] {
            [
                (kind == .kafka ? "share.delivery.count.limit" : "holdfast.delivery.limit", "\(limit)"),
                ("holdfast.ordered", "\(isOrdered)"), ("share.auto.offset.reset", "earliest"),
                ("share.isolation.level", isReadCommitted ? "read_committed" : "read_uncommitted"),
                ("share.record.lock.duration.ms", "\(Duration.microseconds(holdTime).wholeMilliseconds)"),
            ].map { ConfigChange(name: $0, value: $1) }
        }
    }

    static let topic = "jobs"
    /// Invisible time of a push consumer's messages.
    static let renewalTime: UInt64 = 600_000

    let seed: UInt64
    var groups: [Group] = []
    let partitions: Int
    /// Mean time between two batches of a producer.
    let sendInterval: UInt64
    /// Mean time after which a new consumer takes the place of an old one.
    let consumerLifetime: UInt64
    /// Maximum number of unsettled messages of a partition, and of all subscriptions.
    let unsettled: (partition: Int, total: Int)
    let stepsPerTurn: Int
    /// Fault that is aimed at these clients. It makes up a third of the run's faults.
    let fault: FaultClass?
    /// The operator's actions: some of `subscriptionReset`, `deadLettersDeleted` and `recordsDeleted`.
    let actions: [FaultClass]
    /// See `RocketMQPlan.hasOnlyFastClocks`.
    let hasOnlyFastClocks: Bool
    /// Whether the only faults are many transfers of the leadership among nodes of which some have fast clocks.
    let hasOnlyJumpsAndTransfers: Bool

    init(seed: UInt64) {
        var random = SimulationRandom(seed: seed ^ 0x7368_6172_6573)
        self.seed = random.next()
        for kind in random.pick([[Subscription.Kind.kafka], [.rocketMQ], [.rocketMQ], [.kafka, .rocketMQ]]) {
            let isKafka = kind == .kafka
            groups.append(
                Group(
                    kind: kind, limit: random.pick([1, 2, 3, 3, 5, 6]),
                    isOrdered: random.chance(perMille: isKafka ? 150 : 400),
                    isReadCommitted: !isKafka || random.chance(perMille: 500),
                    filter: isKafka ? .none : random.pick([.none, .none, .tags, .sql]),
                    holdTime: random.pick([150_000, 500_000, 1_500_000])))
        }
        partitions = 1 + random.below(3)
        sendInterval = random.between(200_000...600_000)
        consumerLifetime = random.pick([1_000_000, 3_000_000, 20_000_000])
        unsettled = (random.pick([2, 8, 1_000, 1_000]), random.pick([6, 10_000, 10_000]))
        stepsPerTurn = random.pick([100, 1_000, 100_000, 100_000])
        fault = random.pick([nil, .crashAtAnswer, .leaderFrozen, .transferToMember, .clockJump, .clockJump])
        let all = [FaultClass.subscriptionReset, .deadLettersDeleted, .recordsDeleted]
        actions = all.filter { _ in random.chance(perMille: 300) }
        hasOnlyFastClocks = random.chance(perMille: 600)
        hasOnlyJumpsAndTransfers = fault == .clockJump && hasOnlyFastClocks && random.chance(perMille: 400)
    }

    /// Shortens the times of the gRPC gateway.
    func adapting(_ settings: RocketMQSettings?) -> RocketMQSettings {
        var settings = settings ?? RocketMQSettings()
        settings.grpc.renewalTime = .microseconds(Self.renewalTime)
        settings.grpc.renewalInterval = .microseconds(Self.renewalTime / 3)
        (settings.grpc.maximumSilence, settings.grpc.maximumTimeWithoutLeader) = (.seconds(1), .seconds(1))
        return settings
    }

    func configure(_ limits: inout SubscriptionLimits) { (limits.unsettledOfPartition, limits.unsettled) = unsettled }
}
