import HoldfastBytes
import HoldfastQueues
import HoldfastRocketMQGateway
import HoldfastSimulatedIO

/// Random parameters of a run's RocketMQ clients. Times are in microseconds. A run is short, so the clients' intervals
/// and the gateway's limits are much shorter than the real ones.
struct RocketMQPlan: Sendable {
    struct Group: Sendable {
        let name: ByteString
        let members: Int
        /// The tag that the group subscribes to; nil for all tags.
        let tag: ByteString?
        /// Whether the members lock their partitions. Otherwise they send some messages back.
        var isOrderly = false

        var retryTopic: ByteString { "%RETRY%\(name)" }
        var deadLetterTopic: ByteString { "%DLQ%\(name)" }
        var topics: [ByteString] { isOrderly ? [RocketMQPlan.topic] : [RocketMQPlan.topic, retryTopic] }
    }

    static let topic: ByteString = "orders"
    static let parkedTopic: ByteString = "TRANS_CHECK_MAX_TIME_TOPIC"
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
    /// Whether that Kafka client gives the topic a second broker name, and so gives up the order by key.
    var hasSecondName: Bool
    /// Mean time between two sends of a producer.
    var sendInterval: UInt64
    /// Mean time between two requests of a client for its routes, and between two heartbeats.
    var routeInterval: UInt64
    /// Mean time after which a new consumer takes the place of an old one.
    var consumerLifetime: UInt64
    /// Maximum time in which a consumer processes a message.
    var processingTime: UInt64
    var maximumBodyBytes: Int
    /// Time when the topic gets another partition; nil if it gets none.
    var growthTime: UInt64?
    var hasIntruders: Bool

    init(_ choices: PlanChoices) {
        seed = choices.seed("rocketmq")
        producers += choices.subset("rocketmq.more-producers", of: RocketMQProducer.Style.allCases, perMille: 300)
        let billing = Group(
            name: "billing", members: choices.number("rocketmq.billing-members", in: 1...3),
            tag: choices.pickOptional("rocketmq.billing-tag", [nil, nil, "odd"]))
        let names = choices.pick("rocketmq.groups", ["billing", "billing", "billing", "ledger", "both"])
        groups = [billing, Group(name: "ledger", members: 2, tag: nil, isOrderly: true)]
            .filter { names == "both" || ByteString(names) == $0.name }
        partitions = choices.pickOptional("rocketmq.partitions", [nil, 1, 2, 3])
        hasSecondName = choices.flag("rocketmq.second-name", perMille: 400) && partitions != nil
        sendInterval = choices.number("rocketmq.send-interval", in: 60_000...400_000)
        routeInterval = choices.pick("rocketmq.route-interval", [400_000, 1_000_000, 3_000_000])
        consumerLifetime = choices.pick("rocketmq.consumer-lifetime", [1_000_000, 3_000_000, 20_000_000])
        processingTime = choices.pick("rocketmq.processing-time", [1_000, 30_000, 300_000])
        maximumBodyBytes = choices.pick("rocketmq.body-bytes", [16, 600, 6_000])
        let time: UInt64 = choices.number("rocketmq.growth-time", in: 1_000_000...4_000_000)
        if choices.flag("rocketmq.topic-grows", perMille: 400) { growthTime = time }
        hasIntruders = choices.flag("rocketmq.intruders", perMille: 200)
        if hasIntruders, !producers.contains(.half) { producers.append(.half) }
    }

    /// Returns the settings of the gateway. Every run has them, also without a `RocketMQPlan`.
    static func shortenedSettings(_ choices: PlanChoices) -> RocketMQSettings {
        var settings = RocketMQSettings()
        settings.delayLevels = delayLevels.map { .microseconds($0) }
        settings.halfMessages.firstCheck = .microseconds(firstCheck)
        settings.halfMessages.checkInterval = .milliseconds(500)
        settings.halfMessages.maximumChecks = maximumChecks
        settings.consumers.lockLifetime = .microseconds(lockLifetime)
        settings.consumers.lockRefusalHold = .milliseconds(100)
        settings.consumers.lockTimeout = .milliseconds(200)
        settings.sendTimeout = .milliseconds(choices.pick("rocketmq.send-timeout-ms", [200, 600, 2_000]))
        settings.consumers.probePause = .milliseconds(200)
        settings.consumers.offsetInterval = .milliseconds(200)
        settings.consumers.offsetLifetime = .milliseconds(
            choices.pick("rocketmq.offset-lifetime-ms", [400, 400, 5_000]))
        settings.consumers.queryTimeout = .milliseconds(choices.pick("rocketmq.query-timeout-ms", [300, 2_500]))
        if choices.flag("rocketmq.no-young-partitions", perMille: 300) { settings.consumers.youngPartitionBytes = 0 }
        settings.grpc.renewalTime = .microseconds(SubscriptionPlan.renewalTime)
        settings.grpc.renewalInterval = .microseconds(SubscriptionPlan.renewalTime / 3)
        settings.grpc.maximumSilence = .seconds(1)
        return settings
    }
}
