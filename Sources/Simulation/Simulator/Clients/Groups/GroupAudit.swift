import HoldfastKafkaWire
import HoldfastSimulatedIO

/// Final checks of a group when all nodes are healthy: the group becomes stable, its committed offsets are what its
/// members have processed, and a failover causes no rebalance.
final class GroupAudit: KafkaClient {
    unowned let group: SimulatedGroup
    private(set) var isDone = false
    /// Newest generation or epoch when the audit began.
    private var generationBefore: Int32 = 0
    /// First generation or epoch that began during the audit; nil if none has. Later ones are counted as rebalances.
    private var generationAtStart: Int32?
    /// Time since which the group is stable and the cluster has elected no leader, in microseconds.
    private var stableSince: UInt64 = 0
    private var lastObserved: (generation: Int32, elections: Int) = (-1, -1)

    init(group: SimulatedGroup, random: SimulationRandom) {
        self.group = group
        super.init(name: "audit of \(group.name)", simulation: group.simulation, random: random)
    }

    private var generation: Int32 { simulation.groupHistory.newest(group.number) }

    func begin() {
        generationBefore = generation
        awaitStability { [unowned self] in self.compareOffsets() }
    }

    /// Maximum number of rebalances until the group is stable, after changes of its members and of the coordinator.
    private var maximumRebalances: Int32 { Int32(4 * group.plan.memberCount + 4) }

    private func awaitStability(_ then: @escaping () -> Void) {
        group.keepAlive()
        if generationAtStart == nil, generation != generationBefore { generationAtStart = generation }
        if let generationAtStart, generation - generationAtStart > maximumRebalances {
            return simulation.fail(
                "I17: \(group.name) went from generation \(generationAtStart) to \(generation) and is not stable: "
                    + (group.instabilityReason ?? ""))
        }
        let now = (generation: generation, elections: simulation.observer.elections)
        if group.instabilityReason != nil || now != lastObserved { stableSince = simulation.now }
        lastObserved = now
        if simulation.now - stableSince > stablePeriod { return then() }
        simulation.after(50_000) { [unowned self] in self.awaitStability(then) }
    }

    /// Time for which the group must stay stable, in microseconds. It exceeds the session timeout, so that the
    /// coordinator has removed all dead members by then.
    private var stablePeriod: UInt64 { UInt64(group.plan.sessionMilliseconds) * 1200 + 300_000 }

    private func compareOffsets() {
        findLeader { [unowned self] in
            self.group.offsets.sendRequest(by: self, at: self.leader ?? 0) { [unowned self] found in
                guard found.count == self.group.plan.partitions, found.allSatisfy({ $0.errorCode == .none }) else {
                    self.forgetLeader()
                    return self.simulation.after(50_000) { [unowned self] in self.compareOffsets() }
                }
                for result in found { self.compare(result) }
                self.moveLeader()
            }
        }
    }

    private func compare(_ result: OffsetFetchResponse.Partition) {
        let partition = Int(result.partitionIndex)
        let processed = simulation.groupHistory.processed(group.number, partition)
        if max(result.committedOffset, 0) != processed {
            simulation.fail(
                "\(group.name): partition \(partition) has offset \(result.committedOffset), but \(processed) were "
                    + "processed")
        }
    }

    /// Transfers the Raft leadership, and checks that this causes no rebalance.
    private func moveLeader() {
        let before = generation
        let members = group.members.map(\.memberId)
        let others = simulation.members.filter { $0.isUp && !$0.isLeader }
        if !others.isEmpty { simulation.handOver(to: random.pick(others).number) }
        // The members need time to find the new coordinator.
        simulation.after(stablePeriod + 1_000_000) { [unowned self] in
            guard self.generation == before, self.group.members.map(\.memberId) == members else {
                return self.simulation.fail(
                    "I17: \(self.group.name) was stable in generation \(before), but another leader brought "
                        + "\(self.generation)")
            }
            self.isDone = true
        }
    }
}
