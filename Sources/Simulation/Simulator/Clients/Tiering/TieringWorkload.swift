import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastSimulatedIO

/// Operator of a run with packs. It gives `remote.storage.enable` to the topics of the other workloads, whose own
/// checks then cover old records. It also writes and cuts the `OldTopic`s, which two readers read again and again.
final class TieringWorkload: CommitWaiter {
    /// Number of packs in a partition at which its topic gets no more. The final readers must end in bounded time.
    private static let maximumPacks = 8

    private unowned let simulation: Simulation
    private let plan: TieringPlan
    private var random: SimulationRandom
    private let fetcher: OldRecordFetcher
    private let puller: OldRecordPuller
    /// End of the leader's log after the last step. The next step waits until that entry is applied.
    private var tail: (term: UInt64, index: UInt64) = (0, 0)
    private var creations: UInt64 = 0

    init(simulation: Simulation, plan: TieringPlan) {
        var random = SimulationRandom(seed: plan.seed)
        self.simulation = simulation
        self.plan = plan
        fetcher = OldRecordFetcher(name: "old fetcher", simulation: simulation, random: random.fork())
        puller = OldRecordPuller(name: "old-puller", simulation: simulation, random: random.fork())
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
            PackHistory.id(ofObject: request.name) != nil, random.chance(perMille: 80)
        else { return nil }
        let fault = random.pick(plan.faults)
        simulation.coverage[fault] += 1
        simulation.logEvent("bucket", fault.rawValue, "\(request.operation) \(request.name)")
        return fault == .packNotFound ? .notFound : fault == .packDamaged ? .damaged : .stalled
    }

    /// Waits until both readers have read both topics once more, and stops them.
    func audit() {
        let cursors = [fetcher.cursor, puller.cursor]
        let goals = cursors.map { $0.passes + OldTopic.allCases.count }
        _ = simulation.wait { zip(cursors, goals).allSatisfy { $0.passes > $1 } ? nil : "O3: old records stay unread" }
        fetcher.isStopped = true
        fetcher.closeAll()
        puller.stop()
    }

    // MARK: The operator

    private func step() {
        let factor = simulation.slowdown * (simulation.hasThinLinks ? 4 : 1)
        simulation.after(random.between(40_000...160_000) * factor) { [unowned self] in step() }
        guard let machine = simulation.machines.first(where: { $0.isLeader && !$0.isPaused }),
            let replica = machine.node?.replica, let leader = replica.leader, replica.broker.backups.history != nil,
            leader.term != tail.term || replica.appliedIndex >= min(tail.index, replica.log.lastIndex)
        else { return }
        if let state = OldTopic.sized.partition(in: replica.broker)?.state,
            let wrong = OldTopic.checkRetention(start: state.logStartOffset, end: state.endOffset)
        {
            return simulation.fail(wrong)
        }
        var commands = replica.broker.topicNumbers.compactMap { settings(ofTopic: $0, replica.broker) }
        if !simulation.workload.isClosing {
            let topic = random.pick(OldTopic.allCases)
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

    /// Whether the clients of a topic check what they read, and nothing else keeps the topic from having packs.
    private func wantsPacks(_ name: ByteString) -> Bool {
        let names =
            [TransactionClient.topic, RocketMQPlan.topic, MixedStore.topic.name, KeptTopicClient.topic]
            + OldTopic.allCases.map(\.name) + [DedupHistory.Target.topic, .brief].map { ByteString($0.rawValue) }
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
                broker.topic(number: topic)?.partitions.contains { $0.packs.count >= Self.maximumPacks } == true
            let toggles = !isClosing && random.chance(perMille: settings.makesPacks ? 20 : 300)
            guard isFull ? settings.makesPacks : toggles else { return nil }
            changes = [ConfigChange(name: "remote.log.copy.disable", value: "\(settings.makesPacks)")]
        } else {
            guard !isClosing, !settings.compacts, random.chance(perMille: 300),
                let name = broker.name(ofTopic: topic), wantsPacks(name)
            else { return nil }
            changes = [ConfigChange(name: ConfigCatalog.remoteStorageName, value: "true"), plan.localRetention]
        }
        return .topics(.configure(topic: topic, changes: changes, replacesAll: false))
    }

    private func write(to topic: OldTopic, _ leader: Leader, _ broker: Broker) {
        guard let key = topic.partition(in: broker)?.key else { return }
        for _ in 0...random.below(3) {
            guard let end = leader.admission.endOffset(of: key, broker) else { return }
            _ = leader.admit(OldTopic.batch(at: end), to: key)
        }
    }

    /// Creates a missing topic. Deletes records of `cut`, also in the middle of a batch, or its packs, or the topic.
    private func change(_ topic: OldTopic, _ broker: Broker) -> Command? {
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
