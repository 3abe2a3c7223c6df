import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastSimulatedIO

/// Operator of a run with tiered storage. It gives `remote.storage.enable` to the topics of the other workloads, whose
/// own checks then cover remote records. It also writes and cuts the `TieredTopic`s, which two readers read again and
/// again.
final class TieringWorkload: CommitWaiter {
    /// Number of remote segments in a partition at which its topic gets no more. The final readers must end in bounded
    /// time.
    private static let maximumRemoteSegments = 8

    private unowned let simulation: Simulation
    private let plan: TieringPlan
    private var random: SimulationRandom
    private let fetcher: TieredFetcher
    private let puller: TieredPuller
    /// End of the leader's log after the last step. The next step waits until that entry is applied.
    private var tail: (term: UInt64, index: UInt64) = (0, 0)
    private var creations: UInt64 = 0

    init(simulation: Simulation, plan: TieringPlan) {
        var random = SimulationRandom(seed: plan.seed)
        self.simulation = simulation
        self.plan = plan
        fetcher = TieredFetcher(name: "old fetcher", simulation: simulation, random: random.fork())
        puller = TieredPuller(name: "old-puller", simulation: simulation, random: random.fork())
        self.random = random
    }

    func begin() {
        step()
        fetcher.step()
        puller.step()
    }

    /// Chooses a fault for a request to the bucket; nil leaves the request to the bucket's own faults.
    func mishap(for request: SimulatedBucket.Request) -> SimulatedBucket.Mishap? {
        guard simulation.nemesis.isActive, !plan.faults.isEmpty, request.operation != .delete,
            RemoteSegmentHistory.id(ofObject: request.name) != nil, random.chance(perMille: 80)
        else { return nil }
        let fault = random.pick(plan.faults)
        simulation.coverage[fault] += 1
        simulation.logEvent("bucket", fault.rawValue, "\(request.operation) \(request.name)")
        return fault == .remoteSegmentNotFound ? .notFound : fault == .remoteSegmentDamaged ? .damaged : .stalled
    }

    /// Waits until both readers have read both topics once more, and stops them.
    func audit() {
        let cursors = [fetcher.cursor, puller.cursor]
        let goals = cursors.map { $0.passes + TieredTopic.allCases.count }
        _ = simulation.wait {
            zip(cursors, goals).allSatisfy { $0.passes > $1 } ? nil : "O3: remote records stay unread"
        }
        fetcher.isStopped = true
        fetcher.closeAll()
        puller.stop()
    }

    // MARK: The operator

    private func step() {
        let factor = simulation.slowdown * (simulation.hasSlowLinks ? 4 : 1)
        simulation.after(random.between(40_000...160_000) * factor) { [unowned self] in step() }
        guard let machine = simulation.machines.first(where: { $0.isLeader && !$0.isPaused }),
            let replica = machine.node?.replica, let leader = replica.leader, replica.broker.backups.timeline != nil,
            leader.term != tail.term || replica.appliedIndex >= min(tail.index, replica.log.lastIndex)
        else { return }
        if let state = TieredTopic.sized.partition(in: replica.broker)?.state,
            let wrong = TieredTopic.checkRetention(start: state.logStartOffset, end: state.endOffset)
        {
            return simulation.fail(wrong)
        }
        var commands = replica.broker.topicNumbers.compactMap { settings(ofTopic: $0, replica.broker) }
        if !simulation.workload.isClosing {
            let topic = random.pick(TieredTopic.allCases)
            if !replica.diskSpace.areWritesBlocked { write(to: topic, leader, replica.broker) }
            if let change = change(topic, replica.broker) { commands.append(change) }
        } else if commands.isEmpty {
            return
        }
        for command in commands {
            simulation.logEvent("tiering operator", "proposes", "\(command)")
            _ = leader.propose(command, waiter: self, ticket: 0)
        }
        tail = (leader.term, leader.tailIndex)
        simulation.finishTurn(machine)
    }

    /// The operator looks at the replicated state instead.
    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {}

    /// Whether the clients of a topic check what they read, and nothing else keeps the topic from having remote
    /// segments.
    private func wantsRemoteSegments(_ name: ByteString) -> Bool {
        let names =
            [TransactionClient.topic, RocketMQPlan.topic, MixedStore.topic.name, KeptTopicClient.topic]
            + TieredTopic.allCases.map(\.name) + [DedupHistory.Target.topic, .brief].map { ByteString($0.rawValue) }
        return names.contains(name) || name == MixedStore.stream.name || name.hasPrefix(SimulatedGroup.topicPrefix)
            || simulation.workload.topics.contains { $0.name == name }
    }

    /// Turns `remote.storage.enable` on after a while, and `remote.log.copy.disable` on and off.
    private func settings(ofTopic topic: UInt32, _ broker: Broker) -> Command? {
        let settings = broker.settings(ofTopic: topic)
        let isClosing = simulation.workload.isClosing
        let changes: [ConfigChange]
        if settings.storesRemotely {
            let isFull =
                broker.topic(number: topic)?.partitions.contains {
                    $0.remoteSegments.count >= Self.maximumRemoteSegments
                } == true
            let toggles = !isClosing && random.chance(perMille: settings.makesRemoteSegments ? 20 : 300)
            guard isFull ? settings.makesRemoteSegments : toggles else { return nil }
            changes = [ConfigChange(name: "remote.log.copy.disable", value: "\(settings.makesRemoteSegments)")]
        } else {
            guard !isClosing, !settings.compacts, random.chance(perMille: 300),
                let name = broker.name(ofTopic: topic), wantsRemoteSegments(name)
            else { return nil }
            changes = [ConfigChange(name: ConfigCatalog.remoteStorageName, value: "true"), plan.localRetention]
        }
        return .topics(.configure(topic: topic, changes: changes, replacesAll: false))
    }

    private func write(to topic: TieredTopic, _ leader: Leader, _ broker: Broker) {
        guard let key = topic.partition(in: broker)?.key else { return }
        for _ in 0...random.below(3) {
            guard let end = leader.admission.endOffset(of: key, broker) else { return }
            _ = leader.admit(TieredTopic.batch(at: end), to: key)
        }
    }

    /// Creates a missing topic. Deletes records of `cut`, also in the middle of a batch, or its remote segments, or the
    /// topic.
    private func change(_ topic: TieredTopic, _ broker: Broker) -> Command? {
        guard let (key, state) = topic.partition(in: broker) else {
            creations += 1
            let id = TopicID(high: 0x6f_6c64, low: creations)
            return .topics(.create(name: topic.name, id: id, partitionCount: 1, configs: topic.configs))
        }
        guard topic == .cut else { return nil }
        switch random.below(40) {
        case 0..<6:
            let count = random.below(Int(state.endOffset - state.logStartOffset) + 1)
            return .records(.delete(key, before: state.logStartOffset + Int64(count)))
        case 6:
            let changes = [
                ConfigChange(name: ConfigCatalog.remoteStorageName, value: "false"),
                ConfigChange(name: "remote.log.delete.on.disable", value: "true"),
            ]
            return .topics(.configure(topic: key.topic, changes: changes, replacesAll: false))
        case 7: return .topics(.delete(key.topic))
        default: return nil
        }
    }
}
