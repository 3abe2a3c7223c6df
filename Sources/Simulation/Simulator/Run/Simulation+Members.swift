import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

extension Simulation {
    var members: [Machine] { machines.filter { clusterOperator.membership.contains($0.id.rawValue) } }

    /// Formats a data directory. If `initialVoters` has no voters, the node joins an existing cluster.
    func format(_ machine: Machine, initialVoters: Membership) {
        do {
            try machine.format(cluster, initialVoters: initialVoters, plan.settings.log)
        } catch {
            fail("node \(machine.id) cannot be formatted: \(error)")
        }
    }

    /// Adds the machines that are not initial voters, before any client starts. The nemesis copies disks meanwhile.
    func grow() {
        for machine in machines[plan.initialVoters..<plan.machines] {
            guard wait(for: { self.machines.contains(where: \.isLeader) ? nil : "I17: no node leads" }) else { return }
            nemesis.keepCopies(in: self)
            clusterOperator.begin(.memberAdded, machine, [.format, .add, .promote])
            guard wait(for: { self.clusterOperator.isIdle ? nil : "I17: the cluster does not grow" }) else { return }
        }
        coverage[.grownFromOne] += 1
        plan.safetyPhase += now
    }

    func loseDisk(of machine: Machine, _ how: Crash) {
        crash(machine, how)
        logEvent("node \(machine.id)", "disk lost")
        replaceDisk(of: machine, .lost)
        start(machine)
    }

    /// Formats a new disk for joining, and starts the node. With `asInitialVoter`, wrongly formats it as an initial
    /// voter's disk.
    func reformat(_ machine: Machine, asInitialVoter: Bool = false) {
        crash(machine, .killed)
        let isFirst = machine.data == .none
        replaceDisk(of: machine, asInitialVoter ? .falseInitialVoter : .own)
        let initialVoters = Membership(voters: machines.prefix(plan.machines).map(\.id.rawValue))
        format(machine, initialVoters: asInitialVoter ? initialVoters : Membership(voters: []))
        logEvent("node \(machine.id)", "formatted", asInitialVoter ? "as an initial voter" : "to join")
        start(machine)
        guard isFirst else { return }
        for other in machines where other !== machine && other.data != .none {
            schedule(.connect(pair: pair(machine.number, other.number)), after: 1000)
        }
    }

    private func replaceDisk(of machine: Machine, _ data: MachineData) {
        machine.replaceDisk(data)
        observer.diskReplaced(machine)
    }

    /// Records that a process has refused to run because its data is lost. This is the correct behaviour.
    func refused(_ machine: Machine, _ fault: FaultClass) {
        machine.disk.killProcess()
        if !machine.health.hasRefused { coverage[fault] += 1 }
        machine.health.hasRefused = true
    }

    /// Terminates the process of a removed member after a short delay, as the server does.
    func leave(_ machine: Machine) {
        guard !machine.isLeaving else { return }
        guard clusterOperator.mayLeave(machine) else { return fail("node \(machine.id) has stopped, but is a member") }
        machine.isLeaving = true
        let incarnation = machine.incarnation
        logEvent("node \(machine.id)", "leaves")
        after(networkRandom.between(1_000...50_000)) { [unowned self] in
            if machine.incarnation == incarnation { self.crash(machine, .killed) }
        }
    }

    /// Whether all removed nodes have stopped. Excepts a node that was removed before it learned of its membership, and
    /// one that takes all voters for another cluster, because all members that it knew have been replaced.
    var haveRemovedEnded: Bool {
        machines.allSatisfy { machine in
            !machine.isUp || machine.data != .own || !clusterOperator.hasRemoved(machine)
                || machine.node?.replica.membership.awaitsMembership == true
                || clusterOperator.membership.voters.allSatisfy { machine.foreignPeers.contains(NodeID($0)) }
        }
    }
}
