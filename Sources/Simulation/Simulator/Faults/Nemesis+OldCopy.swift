import HoldfastLogStore
import HoldfastNode
import HoldfastRaft
import HoldfastSimulatedIO

/// Copy of a running node's disk.
struct DiskCopy {
    let machine: Machine
    let original: SimulatedDisk
    let contents: SimulatedDisk
    let voters: [MemberID]
    private let bootEpochs: BootEpochs
    private let directory: UInt64

    init?(of machine: Machine) {
        guard let node = machine.node, machine.data == .own else { return nil }
        self.machine = machine
        original = machine.disk
        contents = machine.disk.duplicate(seed: 0)
        voters = node.replica.voters
        bootEpochs = node.replica.log.bootEpochs
        directory = node.identity.incarnation
    }

    /// Whether `other` can tell that an image is old, because it has saved a later boot epoch (see `BootEpochs`).
    func isRecognised(by other: Machine) -> Bool {
        let saved = other.node?.replica.savedBootEpochs ?? other.health.savedBootEpochs
        return saved.newest(of: directory).map(bootEpochs.includes) == false
    }
}

extension Nemesis {
    func keepCopies(in simulation: Simulation) {
        earlyCopies += victims.compactMap { DiskCopy(of: simulation.machines[$0]) }
    }

    /// Copies the disk of a victim, and restores it later. Half of the time, it runs the worst schedule for three
    /// nodes, of which node 2 is the victim:
    /// 1. Node 1 is cut off. Nodes 2 and 3 commit entries.
    /// 2. Node 2 is restored. Node 3 is cut off, and node 1 is reconnected.
    /// 3. Nodes 1 and 2 must not commit anything: they lack the entries of step 1.
    func copyAndRestore(_ fault: FaultClass, in simulation: Simulation) {
        let fresh = DiskCopy(of: simulation.machines[random.pick(victims)])
        guard let copy = random.pick(earlyCopies + [fresh]) else { return }
        let machine = copy.machine
        let others = simulation.machines.filter { !victims.contains($0.number) && $0.data != .none }
        let survivor = random.chance(perMille: 500) ? random.pick(others) : nil
        let time = random.between(100_000...1_500_000)
        func begin() {
            guard isActive else { return }
            guard fault == .oldCopy || copy.voters.count == 1 || others.allSatisfy(copy.isRecognised) else {
                return simulation.after(50_000, begin)
            }
            for other in others where survivor != nil && other !== survivor {
                isolate(other.number, withClients: false, for: time, in: simulation)
            }
            simulation.after(time) { [unowned self] in
                guard isActive, machine.disk === copy.original, !machine.health.isKeptDown else { return }
                recordFault(fault, in: simulation, "node \(machine.id)")
                if copy.voters != simulation.clusterOperator.membership.voters { simulation.coverage[.oldVoters] += 1 }
                stop([machine], .killed, in: simulation)
                machine.disk.restore(copy.contents, asImage: fault == .oldImage)
                machine.recordDamage()
                machine.health.countedLosses = 0
                simulation.observer.diskReplaced(machine)
                if let survivor { isolate(survivor.number, withClients: false, for: 3_000_000, in: simulation) }
            }
        }
        simulation.after(random.between(0...(plan.spares > 0 ? 3_000_000 : 1_000_000)), begin)
    }
}
