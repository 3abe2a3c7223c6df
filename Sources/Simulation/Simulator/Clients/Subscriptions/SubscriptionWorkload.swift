import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastSimulatedIO

/// Share consumers, gRPC consumers and POP consumers on the topic of the `MixedWorkload`, with their operator.
final class SubscriptionWorkload {
    unowned let mixed: MixedWorkload
    let plan: SubscriptionPlan
    private(set) var groups: [SubscribedGroup] = []
    private(set) lazy var admin = SubscriptionAdmin(self, random.fork())
    private lazy var backlogConsumer = BacklogConsumer(simulation, random.fork())
    private var changer: ChangingConsumer?
    private var random: SimulationRandom
    /// Log index of the newest replicated state that any node has had.
    private var observedIndex: UInt64 = 0
    /// Whether the history is complete. The operator then deletes the topics.
    private(set) var isAudited = false
    /// Whether the `BacklogConsumer` still needs its topic.
    private(set) var isCheckingTurns = false

    init(_ mixed: MixedWorkload, plan: SubscriptionPlan) {
        self.mixed = mixed
        self.plan = plan
        random = SimulationRandom(seed: plan.seed)
        groups = plan.groups.map { SubscribedGroup(self, $0, random.fork()) }
    }

    var simulation: Simulation { mixed.simulation }
    var isClosing: Bool { simulation.workload.isClosing }

    /// Starts the consumers. Called when the topic and the groups' settings exist.
    func startClients() {
        for group in groups where !group.hasConsumers {
            for _ in 0..<2 + random.below(2) { group.addConsumer() }
        }
        guard plan.hasChanger, changer == nil else { return }
        changer = ChangingConsumer(self, random.fork())
        changer?.begin()
    }

    /// The machine that leads, runs, and has the newest state.
    var leader: Machine? {
        simulation.machines.first { $0.isLeader && !$0.isPaused && $0.node?.replica.appliedIndex == observedIndex }
    }

    private func subscription(of group: ByteString, _ broker: Broker) -> Subscription? {
        broker.topicNumber(named: SubscriptionPlan.topic).flatMap { broker.subscriptions.find(group: group, topic: $0) }
    }

    /// Whether the leader has a message of the topic only in a remote segment.
    func isRemote(_ place: SubscriptionHistory.Place) -> Bool {
        guard simulation.plan.hasRemoteSegments, let broker = mixed.leader?.node?.replica.broker,
            let topic = broker.topicNumber(named: SubscriptionPlan.topic)
        else { return false }
        let key = PartitionKey(topic: topic, partition: UInt32(clamping: place.partition))
        return broker.partition(key)?.remoteSegment(holding: place.offset) != nil
    }

    /// Records new subscriptions, if the machine has a newer state than any machine before.
    func observe(_ machine: Machine) {
        guard let replica = machine.node?.replica, replica.appliedIndex > observedIndex else { return }
        observedIndex = replica.appliedIndex
        let clockError = simulation.machines.map { simulation.error(of: $0.clock) }.max() ?? 0
        for group in groups {
            group.history.clockError = max(group.history.clockError, clockError)
            if let topic = replica.broker.topicNumber(named: group.plan.deadLetterTopic) {
                group.history.deadLetterStarts[topic] =
                    replica.broker.partition(.init(topic: topic, partition: 0))?.logStartOffset
            }
            let stored = subscription(of: group.plan.name, replica.broker)
            guard let id = stored?.id, id != group.subscription else { continue }
            simulation.logEvent(group.plan.name.description, "has subscription", "\(id)")
            group.history.subscriptions.append((id, simulation.now))
        }
    }

    /// Waits until the groups have settled everything, checks their histories, and lets the topics be deleted.
    func audit() {
        guard simulation.wait(for: backlog) else { return }
        if let changer {
            let missing = { [messages = groups[0].history.messages] in changer.missing(of: messages) }
            guard simulation.wait(for: { missing().first }, backlog: { missing().count }) else { return }
            changer.stop()
        }
        isAudited = true
        for group in groups {
            group.stop()
            if let wrong = group.history.audit() { return simulation.fail(wrong) }
            simulation.coverage[.subscriptionReset] += group.history.subscriptions.count - 1
        }
        isCheckingTurns = plan.checksTurns
        if isCheckingTurns { backlogConsumer.run() }
        isCheckingTurns = false
        guard simulation.violation == nil else { return }
        _ = simulation.wait {
            let broker = leader?.node?.replica.broker
            let positions = broker?.usage(of: .subscribedPartitions).total
            return positions == 0 && broker?.subscriptions.unsettledCount == 0 ? nil : "C1: a deleted topic has groups"
        }
    }

    private func backlog() -> String? {
        guard let broker = leader?.node?.replica.broker else { return "I17: no node leads" }
        if admin.isRedriving { return "I17: a redrive does not end" }
        if simulation.plan.hasRemoteSegments, admin.isResetting { return "I17: a reset does not end" }
        for name in groups.map(\.plan.name) {
            guard let stored = subscription(of: name, broker) else { return "C1: \(name) cannot begin" }
            for position in stored.positions {
                let end = broker.partition(PartitionKey(topic: stored.topic, partition: position.partition))?.endOffset
                if position.firstUnsettled == end { continue }
                return "C1: message \(position.partition)/\(position.firstUnsettled) of \(name) stays unsettled"
            }
            guard let key = broker.retryTopic(ofGroup: name).map({ PartitionKey(topic: $0, partition: 0) }) else {
                continue
            }
            let offset = broker.position(ofGroup: name, in: key)?.offset ?? 0
            if offset != broker.partition(key)?.endOffset {
                return "C1: redriven copy \(offset) of \(name) stays unsettled"
            }
        }
        return admin.unread(broker).first.map { "I17: \($0.topic) cannot be read to its end" }
    }
}
