import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

extension Nemesis {
    /// Time after which a node closes its link to an unreachable host, as with TCP_USER_TIMEOUT; in microseconds.
    private static let linkTimeout: ClosedRange<UInt64> = 5_000_000...8_000_000

    /// Lets a machine, often the leader's, vanish without closing any connection. It may return before its peers have
    /// noticed that. Its new links then replace links that they believe to be open.
    func makeHostUnreachable(_ fault: FaultClass, in simulation: Simulation) {
        let running = simulation.machines.filter(\.isUp)
        guard !running.isEmpty else { return }
        let machine = (random.chance(perMille: 600) ? running.first(where: \.isLeader) : nil) ?? random.pick(running)
        recordFault(fault, in: simulation, "node \(machine.id)")
        let links = simulation.machines.filter { $0 !== machine }.map { simulation.pair(machine.number, $0.number) }
            .filter { simulation.pairs[$0].connection != nil }
        for link in links { simulation.breakLink(link, noticedWithin: Self.linkTimeout) }
        machine.isUnreachable = true
        if fault == .newAddress { machine.moves += 1 }
        // With `holdfast.flush=async`, only some machines may lose their unsynced writes.
        simulation.crash(machine, simulation.plan.hasRelaxed ? .killed : .power)
        scheduleHeal(after: random.between(200_000...7_000_000), in: simulation) {
            machine.isUnreachable = false
            if !machine.isUp { simulation.start(machine) }
            for link in links { simulation.schedule(.connect(pair: link), after: 1000) }
        }
    }
}

extension Simulation {
    /// Describes a running member that would send clients to the former address of another; nil if there is none.
    var staleAddress: String? {
        for moved in machines where moved.moves > 0 && clusterOperator.membership.contains(moved.id.rawValue) {
            guard let own = moved.node?.replica.membership.advertisement(of: moved.id) else { continue }
            for other in members {
                guard let known = other.node?.replica.membership.advertisement(of: moved.id), known != own else {
                    continue
                }
                return "node \(other.id) still has the former address of node \(moved.id)"
            }
        }
        return nil
    }
}
