import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastSimulatedIO

/// Random parameters of the groups that acknowledge each message by itself. They read the topic of the `MixedWorkload`.
/// Times are in microseconds.
struct SubscriptionPlan: Sendable {
    enum Filter {
        case none, tags, sql

        var expression: ByteString {
            self == .sql ? "rest > 0 AND TAGS <> 'x'" : self == .tags ? "t1 || t2 || t3" : "*"
        }
    }

    struct Group: Sendable {
        let kind: Subscription.Kind
        var limit = 3
        var isOrdered = false
        /// Whether only the requests ask for the order, and no setting does. All consumers then use POP.
        var isOrderedByRequests = false
        var isReadCommitted = true
        /// Each filter leaves out the multiples of 4.
        var filter = Filter.none
        /// Time for which a delivery hides a message: the lock, or the invisible time.
        var holdTime: UInt64 = 1_000_000

        var name: ByteString { kind == .kafka ? "sharers" : "poppers" }
        var deadLetterTopic: ByteString { Subscription.deadLetterTopic(ofGroup: name) }
        var configs: [ConfigChange] {
            [
                (kind == .kafka ? "share.delivery.count.limit" : "holdfast.delivery.limit", "\(limit)"),
                ("holdfast.ordered", "\(isOrdered && !isOrderedByRequests)"), ("share.auto.offset.reset", "earliest"),
                ("share.isolation.level", isReadCommitted ? "read_committed" : "read_uncommitted"),
                ("share.record.lock.duration.ms", "\(Duration.microseconds(holdTime).wholeMilliseconds)"),
            ].map { ConfigChange(name: $0, value: $1) }
        }
    }

    static let topic = MixedStore.topic.name
    /// Invisible time of a push consumer's messages.
    static let renewalTime: UInt64 = 600_000

    let seed: UInt64
    var groups: [Group] = []
    /// Mean time after which a new consumer takes the place of an old one.
    let consumerLifetime: UInt64
    /// Maximum number of unsettled messages of a partition, and of all subscriptions.
    let unsettled: (partition: Int, total: Int)
    /// The operator's actions: some of `subscriptionReset`, `deadLettersDeleted` and `recordsDeleted`.
    private(set) var actions: [FaultClass]
    /// Whether the run ends with a `BacklogConsumer`.
    let checksTurns: Bool
    /// Whether the run has a `ChangingConsumer`.
    private(set) var hasChanger = false

    /// Draws the plan; nil if the run has no feature that needs a subscription.
    init?(_ choices: PlanChoices, _ mixed: MixedPlan) {
        seed = choices.seed("subscriptions")
        var sharers = Self.drawGroup(.kafka, orderedPerMille: 150, choices)
        // The check must know each record that a group gets, but compaction removes aborted ones.
        sharers.isReadCommitted = choices.flag("sharers.read-committed", perMille: 500) || mixed.has(.compaction)
        var poppers = Self.drawGroup(.rocketMQ, orderedPerMille: 400, choices)
        poppers.filter = choices.pick("poppers.filter", [.none, .none, .tags, .sql])
        poppers.isOrderedByRequests =
            choices.flag("poppers.ordered-by-requests", perMille: 400) && poppers.isOrdered && mixed.has(.pop)
        consumerLifetime = choices.pick("subscriptions.consumer-lifetime", [1_000_000, 3_000_000, 20_000_000])
        unsettled = (
            choices.pick("subscriptions.unsettled-of-partition", [2, 8, 1_000, 1_000]),
            choices.pick("subscriptions.unsettled", [6, 10_000, 10_000])
        )
        actions = choices.subset(
            "subscriptions.actions", of: [.subscriptionReset, .deadLettersDeleted, .recordsDeleted], perMille: 300)
        checksTurns = choices.flag("subscriptions.checks-turns", perMille: 300)
        // The consumer that pulls must get every record.
        if mixed.has(.retry) { actions.removeAll { $0 == .recordsDeleted } }
        // That consumer must get every record, too. The intruder leaves no room for the settings of its group.
        hasChanger =
            choices.flag("subscriptions.changer", perMille: 500) && mixed.has(.pop) && !mixed.has(.tenants)
            && !actions.contains(.recordsDeleted)
        if mixed.has(.shareGroup) { groups.append(sharers) }
        if mixed.has(.pop) || mixed.has(.grpc) { groups.append(poppers) }
        if groups.isEmpty { return nil }
    }

    private static func drawGroup(_ kind: Subscription.Kind, orderedPerMille: Int, _ choices: PlanChoices) -> Group {
        var group = Group(kind: kind)
        group.limit = choices.pick("\(group.name).delivery-limit", [1, 2, 3, 3, 5, 6])
        group.isOrdered = choices.flag("\(group.name).ordered", perMille: orderedPerMille)
        group.holdTime = choices.pick("\(group.name).hold-time", [150_000, 500_000, 1_500_000])
        return group
    }

    /// Names and settings of all groups.
    var settings: [(name: ByteString, configs: [ConfigChange])] {
        groups.map { ($0.name, $0.configs) } + (hasChanger ? [(ChangingConsumer.group, ChangingConsumer.configs)] : [])
    }

    func configure(_ replica: Replica) {
        replica.queueEnvironment.subscriptionLimits.unsettledOfPartition = unsettled.partition
        replica.quotas.limits[.unsettled] = unsettled.total
    }
}
