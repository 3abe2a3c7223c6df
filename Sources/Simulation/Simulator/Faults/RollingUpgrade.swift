import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Operator who restarts one node after another with support for the highest level, and then raises the level. The
/// first node goes back once.
final class RollingUpgrade {
    /// Levels of the nodes before the upgrade.
    static let oldBuild = ClusterLevel.first...ClusterLevel.first
    /// Time between two steps, in microseconds.
    private static let interval: UInt64 = 250_000

    private unowned let simulation: Simulation
    /// Restarts that are still to come: the number of a machine, and the levels of its next build.
    private var restarts: ArraySlice<(Int, ClosedRange<ClusterLevel>)>
    private var isDone = false

    init(simulation: Simulation, at time: UInt64) {
        self.simulation = simulation
        let forward = (0..<simulation.plan.machines).map { ($0, ClusterLevel.supported) }
        restarts = [(0, ClusterLevel.supported), (0, Self.oldBuild)] + forward[...]
        simulation.after(time) { [unowned self] in step() }
    }

    private func step() {
        guard !isDone else { return }
        simulation.after(Self.interval) { [unowned self] in step() }
        // A cluster that has not logged its level yet would begin at the new one.
        guard simulation.machines.contains(where: { $0.node?.replica.membership.hasLevel == true }) else { return }
        guard let (number, levels) = restarts.popFirst() else { return raiseLevel() }
        let machine = simulation.machines[number]
        simulation.plan.settings.levels = levels
        simulation.crash(machine, .killed)
        simulation.start(machine)
    }

    private func raiseLevel() {
        guard let leader = simulation.machines.first(where: { $0.isLeader && !$0.isPaused }),
            let replica = leader.node?.replica
        else { return }
        do {
            replica.change(.restate, level: try replica.membership.commonLevel()) { [unowned self] outcome in
                simulation.logEvent("operator", "raises the level", "\(outcome)")
                guard case .committed = outcome, !isDone else { return }
                simulation.coverage[.levelRaised] += 1
                isDone = true
            }
            simulation.finishTurn(leader)
        } catch {
            simulation.logEvent("operator", "cannot raise the level", "\(error)")
        }
    }

    /// Starts all nodes, and waits for the end of the upgrade. Returns false after a violation.
    func finish() -> Bool {
        for machine in simulation.machines where !machine.isUp { simulation.start(machine) }
        return simulation.wait { [self] in
            guard isDone else { return "I17: the cluster level cannot be raised" }
            let isRaised = simulation.machines.contains { $0.node?.replica.broker.level == .highest }
            return isRaised ? nil : "I17: the new cluster level is not applied"
        }
    }
}
