import HoldfastBytes
import HoldfastGatewayCore
import HoldfastQueues
import HoldfastRocketMQGateway
import HoldfastSimulatedIO

/// Random parameters of a run's RocketMQ clients. Times are in microseconds. A run is short, so the clients' intervals
/// and the gateway's limits are much shorter than the real ones.
struct RocketMQPlan: Sendable {
    struct Group: Sendable {
        let name: String
        let members: Int
        /// The tag that the group subscribes to; nil for all tags.
        let tag: String?
        /// Whether the members lock their partitions. Otherwise they send some messages back.
        var isOrderly = false

        var retryTopic: String { "%RETRY%" + name }
        var topics: [String] { isOrderly ? [RocketMQPlan.topic] : [RocketMQPlan.topic, retryTopic] }
    }

    static let topic = "orders"
    static let parkedTopic = "TRANS_CHECK_MAX_TIME_TOPIC"
    /// Wait of each delay level. Retries begin at level 3.
    static let delayLevels: [UInt64] = [2_000_000, 3_000_000, 1_000_000]
    static let maximumRetries: Int32 = 1
    static let lockLifetime: UInt64 = 1_000_000
    static let firstCheck: UInt64 = 500_000
    static let maximumChecks = 3

    let seed: UInt64
    var producers: [RocketMQProducer.Style] = [.sync]
    var groups: [Group] = []
    /// Number of partitions with which a Kafka client creates the topic; nil if the first send creates it.
    var partitions: Int?
    /// Mean time between two sends of a producer.
    var sendInterval: UInt64
    /// Mean time between two requests of a client for its routes, and between two heartbeats.
    var routeInterval: UInt64
    /// Mean time after which a new consumer takes the place of an old one.
    var consumerLifetime: UInt64
    /// Maximum time in which a consumer processes a message.
    var processingTime: UInt64
    var maximumBodyBytes: Int
    /// Time when the operator begins to upgrade the cluster; nil if the run has no upgrade.
    var upgradeTime: UInt64?
    /// Fault that is aimed at these clients. It makes up a third of the run's faults.
    var fault: FaultClass?
    /// Whether all faults of the run are transfers of the leadership. Some rules hold only while all nodes are well.
    var hasOnlyTransfers: Bool
    /// Whether all faults of the run freeze the leader, and leave consumers time to take their locks in between.
    var hasOnlyFreezes = false
    /// Time when the topic gets another partition; nil if it gets none.
    var growthTime: UInt64?
    var hasIntruders: Bool
    /// Whether clocks only jump ahead, first that of a leader. After a jump back, the checks must accept early times.
    var hasOnlyFastClocks = false
    var settings = RocketMQSettings()
    var gateways = GatewaySettings()

    init(seed: UInt64) {
        var random = SimulationRandom(seed: seed ^ 0x726f_636b_6574)
        self.seed = random.next()
        for style in RocketMQProducer.Style.allCases where random.chance(perMille: 300) { producers.append(style) }
        groups = [Group(name: "billing", members: 1 + random.below(3), tag: random.pick([nil, nil, "odd"]))]
        partitions = random.pick([nil, 1, 2, 3])
        sendInterval = random.between(60_000...400_000)
        routeInterval = random.pick([400_000, 1_000_000, 3_000_000])
        consumerLifetime = random.pick([1_000_000, 3_000_000, 20_000_000])
        processingTime = random.pick([1_000, 30_000, 300_000])
        maximumBodyBytes = random.pick([16, 600, 3_000])
        if random.chance(perMille: 100) { upgradeTime = random.between(500_000...2_000_000) }
        fault = random.pick([
            nil, .crashAtAnswer, .leaderFrozen, .transferToMember, .isolateFollower, .killOne, .clockJump,
        ])
        hasOnlyTransfers = random.chance(perMille: 80)
        if random.chance(perMille: 400) { growthTime = random.between(1_000_000...4_000_000) }
        hasIntruders = random.chance(perMille: 200)
        if hasIntruders, !producers.contains(.half) { producers.append(.half) }
        if random.chance(perMille: 400) {
            groups.append(Group(name: "ledger", members: 2, tag: nil, isOrderly: true))
            if random.chance(perMille: 600) { groups.removeFirst() }
        }
        shortenLimits(&random)
        hasOnlyFastClocks = random.chance(perMille: 600)
        hasOnlyFreezes = !hasOnlyTransfers && groups.contains(where: \.isOrderly) && random.chance(perMille: 200)
    }

    private mutating func shortenLimits(_ random: inout SimulationRandom) {
        settings.delayLevels = Self.delayLevels.map { .microseconds($0) }
        settings.halfMessages.firstCheck = .microseconds(Self.firstCheck)
        settings.halfMessages.checkInterval = .milliseconds(500)
        settings.halfMessages.maximumChecks = Self.maximumChecks
        settings.consumers.lockLifetime = .microseconds(Self.lockLifetime)
        settings.consumers.lockRefusalHold = .milliseconds(100)
        settings.consumers.lockTimeout = .milliseconds(200)
        settings.sendTimeout = .milliseconds(random.pick([200, 600, 2_000]))
        settings.maximumTimeWithoutLeader = .milliseconds(random.pick([300, 2_000]))
        settings.consumers.offsetInterval = .milliseconds(200)
        settings.consumers.offsetLifetime = .milliseconds(random.pick([400, 400, 5_000]))
        settings.consumers.queryTimeout = .milliseconds(random.pick([300, 2_500]))
        if random.chance(perMille: 300) { settings.consumers.youngPartitionBytes = 0 }
        gateways.idleWriterTime = .milliseconds(random.pick([100, 10_000]))
    }
}
