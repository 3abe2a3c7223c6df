import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Operator who restarts one node after another with support for `ClusterLevel.test`, and then raises the level.
final class RollingUpgrade {
    /// Time between two steps, in microseconds.
    private static let interval: UInt64 = 250_000

    private unowned let simulation: Simulation
    private var restarted = 0
    private var isDone = false

    init(simulation: Simulation, at time: UInt64) {
        self.simulation = simulation
        simulation.after(time) { [unowned self] in step() }
    }

    private func step() {
        guard !isDone else { return }
        simulation.after(Self.interval) { [unowned self] in step() }
        // A cluster that has not committed anything yet would begin at the new level.
        guard simulation.observer.committedIndex > 1 else { return }
        guard restarted < simulation.machines.count else { return raiseLevel() }
        let machine = simulation.machines[restarted]
        restarted += 1
        simulation.plan.settings.levels = ClusterLevel.supportedInTests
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
            let isMarked = simulation.machines.contains { $0.node?.replica.broker.testMark != nil }
            return isMarked ? nil : "I17: the command of the new cluster level is not applied"
        }
    }
}
