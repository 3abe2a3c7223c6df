import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastSimulatedIO

/// Simulated consumers that acknowledge single messages: Kafka share groups, and RocketMQ's gRPC and POP consumers.
/// They read the topic that `MixedWorkload` writes. A run has three phases:
/// 1. `startClients` gives each group two or three consumers. `SubscriptionAdmin` acts as the operator: it resets
///    groups and redrives dead letters.
/// 2. While faults are injected, each group records its deliveries and acks in a `SubscriptionHistory`. `observe` adds
///    what only the nodes know.
/// 3. After the faults, `audit` waits until all messages are settled, and checks the histories.
///
/// Failures start with the name of the broken rule, such as C1 or I17. `Testing/Simulator.md` lists the rules.
final class SubscriptionWorkload {
    unowned let mixed: MixedWorkload
    let plan: SubscriptionPlan
    private(set) var groups: [SubscribedGroup] = []
    private(set) lazy var admin = SubscriptionAdmin(self, random.fork())
    private lazy var backlogConsumer = BacklogConsumer(simulation, random.fork())
    /// Consumer that switches between pulling and POP; nil unless the plan has one.
    private var changingConsumer: ChangingConsumer?
    private var random: SimulationRandom
    /// Highest log index that any node has applied so far.
    private var observedIndex: UInt64 = 0
    /// True once the consumers have finished. `SubscriptionAdmin` then deletes the topics.
    private(set) var isAudited = false
    /// True while `BacklogConsumer` checks that partitions take turns (C6). Its topic must not be deleted meanwhile.
    private(set) var isCheckingFairness = false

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
        guard plan.hasChanger, changingConsumer == nil else { return }
        changingConsumer = ChangingConsumer(self, random.fork())
        changingConsumer?.begin()
    }

    /// The machine that is leader, is not paused, and has applied `observedIndex`. A deposed leader that is behind does
    /// not count.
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

    /// Copies three facts into each group's history: the largest clock error, the start of its dead-letter topic, and
    /// the id of its subscription, which a reset changes. Does nothing unless `machine` has applied a new highest
    /// index.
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

    /// Waits until the groups have settled all messages, and checks their histories. Then waits until the topics are
    /// deleted, and checks that no subscription state is left.
    func audit() {
        guard simulation.wait(for: unfinishedWork) else { return }
        if let changingConsumer {
            let missing = { [messages = groups[0].history.messages] in changingConsumer.missing(of: messages) }
            guard simulation.wait(for: { missing().first }, backlog: { missing().count }) else { return }
            changingConsumer.stop()
        }
        isAudited = true
        for group in groups {
            group.stop()
            if let wrong = group.history.audit() { return simulation.fail(wrong) }
            simulation.coverage[.subscriptionReset] += group.history.subscriptions.count - 1
        }
        isCheckingFairness = plan.checksTurns
        if isCheckingFairness { backlogConsumer.run() }
        isCheckingFairness = false
        guard simulation.violation == nil else { return }
        _ = simulation.wait {
            let broker = leader?.node?.replica.broker
            let positions = broker?.usage(of: .subscribedPartitions).total
            return positions == 0 && broker?.subscriptions.unsettledCount == 0 ? nil : "C1: a deleted topic has groups"
        }
    }

    /// Describes the first thing that `audit` still waits for, such as "C1: message 0/17 of billing stays unsettled";
    /// nil if there is none. The text becomes the run's failure if the wait times out.
    private func unfinishedWork() -> String? {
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
