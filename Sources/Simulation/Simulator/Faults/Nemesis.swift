import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

/// Injects the faults of a run, and ends them.
final class Nemesis {
    /// Duration of the fault `longCut`, in microseconds. It outlasts the default session timeouts of all clients.
    static let longCutTime: UInt64 = 60_000_000

    var random: SimulationRandom
    let plan: SimulationPlan
    /// Active faults in ascending order of id, each with the closure that ends it.
    private var activeFaults: [(number: Int, end: () -> Void)] = []
    private var nextNumber = 0
    private(set) var isActive = true
    /// Machines whose stored data may be damaged: a fixed minority, so that the others always have a good copy.
    let victims: [Int]
    /// Machines whose wall clocks jump: a minority, because the cluster time is that of a majority.
    private var clockJumpMachines: [Machine] = []
    /// Log indexes of the entries that the fault `helix` has damaged. Each is damaged on just one machine.
    var corruptedEntries: Set<UInt64> = []
    /// Copies of the victims' disks from the time when the cluster grew.
    var earlyCopies: [DiskCopy] = []
    /// True while a schedule of `loseWritesBehindLeader` is in progress. Only one runs at a time.
    var isLosingWrites = false
    /// Points at which the fault `crashAtAnswer` is injected next.
    var armedCrashPoints: Set<QueueCrashPoint> = []
    /// Names of the clients at whose next request the fault `cutAtRequest` is injected.
    var armedClients: Set<String> = []
    /// Machines whose power fails during their next start, while the node reads its disk.
    private var crashesInRecovery: [Int] = []

    init(random: SimulationRandom, plan: SimulationPlan) {
        var random = random
        var order = (0..<plan.machines).shuffled(using: &random)
        if plan.initialVoters == 1 { order = [0] + order.filter { $0 != 0 } }
        let isHurt =
            plan.faults.contains(where: FaultClass.dataLossFaults.contains)
            || plan.hasRelaxed && plan.faults.contains(where: FaultClass.powerFaults.contains)
        victims = isHurt ? Array(order.prefix((plan.machines - 1) / 2)) : []
        self.random = random
        self.plan = plan
    }

    /// Whether a power failure may hit `machine`. With `holdfast.flush=async` it can lose acknowledged entries, so only
    /// the `victims` qualify.
    private func mayLosePower(_ machine: Machine) -> Bool {
        !plan.hasRelaxed || victims.contains(machine.number)
    }

    /// Whether `machine` may have lost written entries, which only the others can restore.
    func mayLackEntries(_ machine: Machine) -> Bool { plan.hasRelaxed && victims.contains(machine.number) }

    /// Number of lasting faults so far.
    var faultCount: Int { nextNumber }
    /// Whether no lasting fault is active.
    var isIdle: Bool { activeFaults.isEmpty && !isLosingWrites }

    func begin(in simulation: Simulation) {
        guard !plan.faults.isEmpty else { return }
        if plan.faults.contains(.longCut) { simulation.after(900_000) { self.cutForLong(in: simulation) } }
        simulation.schedule(.nemesis, after: pause)
    }

    private var pause: UInt64 { random.between(plan.faultInterval / 2...plan.faultInterval * 3 / 2) }
    func restartDelay() -> UInt64 { random.between(20_000...1_500_000) }

    func injectNext(in simulation: Simulation) {
        guard isActive else { return }
        inject(random.pick(plan.faults), in: simulation)
        simulation.schedule(.nemesis, after: pause)
    }

    func stop(in simulation: Simulation) {
        isActive = false
        while let active = activeFaults.first {
            activeFaults.removeFirst()
            active.end()
        }
        crashesInRecovery = []
        for machine in simulation.machines {
            machine.disk.losesPower = nil
            machine.disk.faults = []
        }
    }

    func heal(_ number: Int, in simulation: Simulation) {
        guard let position = activeFaults.firstIndex(where: { $0.number == number }) else { return }
        let active = activeFaults.remove(at: position)
        active.end()
        // Often inject the next fault at once, while the cluster is still recovering.
        if isActive, random.chance(perMille: 300) { inject(random.pick(plan.faults), in: simulation) }
    }

    /// Calls `end` after `duration` microseconds, or earlier if all faults stop.
    func scheduleHeal(after duration: UInt64, in simulation: Simulation, _ end: @escaping () -> Void) {
        activeFaults.append((nextNumber, end))
        simulation.schedule(.heal(number: nextNumber), after: duration)
        nextNumber += 1
    }

    private func inject(_ fault: FaultClass, in simulation: Simulation) {
        switch fault {
        case .isolateLeader, .isolateFollower, .isolateLeaderAndClients, .clientsCutOff, .cutLink, .cutOneWay,
            .flapping, .loss, .duplication, .reordering, .delay, .clog:
            disturbLinks(fault, in: simulation)
        case .killOne, .killSeveral, .killAll, .pause, .pauseAndKill, .powerOne, .powerAll:
            stopProcesses(fault, in: simulation)
        case .crashInRecovery, .crashInSnapshot, .crashInTruncation, .crashInElection, .crashInSegmentRoll,
            .crashInSync:
            armCrashPoint(fault, in: simulation)
        case .syncError, .writeError, .readError, .noSpace, .stall, .slowDisk: disturbDisk(fault, in: simulation)
        case .damagedSegmentIndex where random.chance(perMille: 500): damageIndexFiles(in: simulation)
        case .damagedLog, .damagedSegmentIndex, .damagedSnapshot, .damagedVoteSlot, .staleSector, .misdirectedWrite,
            .truncatedFile:
            damage(fault, in: simulation)
        case .largePacketsDropped: dropLargePackets(in: simulation)
        case .damagedTail: damageTail(in: simulation)
        case .deletedFiles: deleteFiles(in: simulation)
        case .longCut: break
        case .helix: damageEverywhere(in: simulation)
        case .oldCopy, .oldImage: copyAndRestore(fault, in: simulation)
        case .bitRot: flipBits(in: simulation)
        case .lostBlock: random.chance(perMille: 700) ? damage(fault, in: simulation) : loseBlock(in: simulation)
        case .forgetfulMinority:
            random.chance(perMille: 400)
                ? loseWritesBehindLeader(in: simulation) : loseWritesWithSurvivor(in: simulation)
        case .crashAtAnswer: armedCrashPoints.insert(random.pick(QueueCrashPoint.allCases))
        case .cutAtRequest: armCut(in: simulation)
        case .leaderFrozen: freezeLeader(in: simulation)
        case .unreachableHost, .newAddress: makeHostUnreachable(fault, in: simulation)
        case .endlessStall: stallForever(in: simulation)
        case .lowSpace: fillDisks(in: simulation)
        case .leaderRelay: isolateLeaders(4 + random.below(6), after: nil, in: simulation)
        case .clockJump, .clockDrift: disturbClock(fault, in: simulation)
        case .memberAdded, .memberRemoved, .leaderRemoved, .lostDisk, .lostDiskAsInitialVoter, .twoChanges:
            simulation.clusterOperator.begin(fault)
        case .transferToMember: transferToMember(in: simulation)
        case .transfer, .clientKilled, .clientStalled, .overload: disturbClients(fault, in: simulation)
        default: fatalError("\(fault) is an effect of faults or of clients, and cannot be injected")
        }
    }

    func recordFault(_ fault: FaultClass, in simulation: Simulation, _ detail: @autoclosure () -> String = "") {
        simulation.coverage[fault] += 1
        simulation.logEvent("nemesis", fault.rawValue, detail())
    }

    func recordPowerLoss(_ loss: PowerLoss, in simulation: Simulation) {
        simulation.coverage[.lostWrite] += loss.lostWrites
        simulation.coverage[.tornWrite] += loss.tornWrites
        simulation.coverage[.lostName] += loss.lostNames
        if loss.isReordered { simulation.coverage[.reorderedWrites] += 1 }
    }
}

// MARK: - Links

extension Nemesis {
    private func disturbLinks(_ fault: FaultClass, in simulation: Simulation) {
        let leader = simulation.machines.first(where: \.isLeader)?.number
        let all = simulation.machines.filter { $0.data != .none }.map(\.number)
        let place = random.below(all.count)
        let anyone = all[place]
        let other = all[(place + 1 + random.below(all.count - 1)) % all.count]
        let duration = random.between(100_000...4_000_000)
        switch fault {
        case .isolateLeader, .isolateLeaderAndClients:
            guard let leader else { return }
            recordFault(fault, in: simulation, "node \(leader + 1)")
            isolate(leader, withClients: fault == .isolateLeaderAndClients, for: duration, in: simulation)
        case .isolateFollower:
            let chosen = random.pick(all.filter { $0 != leader })
            recordFault(fault, in: simulation, "node \(chosen + 1)")
            isolate(chosen, withClients: false, for: duration, in: simulation)
        case .clientsCutOff:
            recordFault(fault, in: simulation, "node \(anyone + 1)")
            simulation.clientBlocks[anyone] += 1
            scheduleHeal(after: duration, in: simulation) { simulation.clientBlocks[anyone] -= 1 }
        case .cutLink, .cutOneWay:
            recordFault(fault, in: simulation, "from \(anyone + 1) to \(other + 1)")
            let directions = fault == .cutLink ? [(anyone, other), (other, anyone)] : [(anyone, other)]
            block(directions, for: duration, in: simulation)
        case .flapping:
            recordFault(fault, in: simulation, "between \(anyone + 1) and \(other + 1)")
            for step in 0..<(3 + random.below(10)) {
                simulation.after(UInt64(step) * 150_000) { [unowned self] in
                    guard self.isActive else { return }
                    let time = self.random.between(10_000...140_000)
                    self.block([(anyone, other), (other, anyone)], for: time, in: simulation)
                }
            }
        case .clog:
            recordFault(fault, in: simulation, "from \(anyone + 1) to \(other + 1)")
            block([(anyone, other)], for: random.between(20_000...290_000), in: simulation)
        default: degrade(fault, for: duration, in: simulation)
        }
    }

    func isolate(_ machine: Int, withClients: Bool, for duration: UInt64, in simulation: Simulation) {
        let others = simulation.machines.indices.filter { $0 != machine }
        block(others.flatMap { [(machine, $0), ($0, machine)] }, for: duration, in: simulation)
        guard withClients else { return }
        // The clients are on the side of the isolated machine, so they cannot reach the others.
        for other in others { simulation.clientBlocks[other] += 1 }
        scheduleHeal(after: duration, in: simulation) { for other in others { simulation.clientBlocks[other] -= 1 } }
    }

    /// Isolates a node, often the leader. A run has time for this only once.
    private func cutForLong(in simulation: Simulation) {
        let leader = random.chance(perMille: 500) ? simulation.machines.first(where: \.isLeader) : nil
        let machine = leader ?? random.pick(simulation.members)
        recordFault(.longCut, in: simulation, "node \(machine.id)")
        isolate(machine.number, withClients: random.chance(perMille: 500), for: Self.longCutTime, in: simulation)
    }

    /// Isolates each new leader and reconnects the previous leader, as in Figure 8 of the Raft paper.
    private func isolateLeaders(_ rounds: Int, after last: (machine: Int, cut: Int)?, in simulation: Simulation) {
        guard isActive, rounds > 0 else { return }
        let delay = random.pick([0, random.below(3_000), random.below(20_000), random.below(200_000)])
        let leader = simulation.machines.first { $0.number != last?.machine && $0.node?.replica.isLeader == true }
        guard let leader else {
            simulation.after(500) { [unowned self] in self.isolateLeaders(rounds, after: last, in: simulation) }
            return
        }
        simulation.after(UInt64(delay)) { [unowned self] in
            guard self.isActive else { return }
            self.recordFault(.leaderRelay, in: simulation, "node \(leader.id)")
            let others = simulation.machines.indices.filter { $0 != leader.number }
            let directions = others.flatMap { [(leader.number, $0), ($0, leader.number)] }
            let cut = self.nextNumber
            self.block(directions, for: 3_000_000, in: simulation)
            if let last { self.heal(last.cut, in: simulation) }
            self.isolateLeaders(rounds - 1, after: (leader.number, cut), in: simulation)
        }
    }

    func block(_ directions: [(Int, Int)], for duration: UInt64, in simulation: Simulation) {
        for (from, to) in directions { simulation.block(from: from, to: to) }
        scheduleHeal(after: duration, in: simulation) {
            for (from, to) in directions { simulation.unblock(from: from, to: to) }
        }
    }

    /// For a while, lets all links lose, duplicate, reorder or delay frames, depending on `fault`.
    private func degrade(_ fault: FaultClass, for duration: UInt64, in simulation: Simulation) {
        simulation.logEvent("nemesis", fault.rawValue)
        let amount = random.below(1000)
        let longest: UInt64 = random.pick([2_000, 50_000, 500_000, 5_000_000])
        for pair in simulation.pairs.indices {
            switch fault {
            case .loss: simulation.pairs[pair].lossPerMille = amount * 3 / 10
            case .duplication: simulation.pairs[pair].duplicationPerMille = amount / 2
            case .reordering: simulation.pairs[pair].reorderingPerMille = amount
            default: simulation.pairs[pair].extraDelay = longest
            }
        }
        scheduleHeal(after: duration, in: simulation) {
            for pair in simulation.pairs.indices {
                switch fault {
                case .loss: simulation.pairs[pair].lossPerMille = 0
                case .duplication: simulation.pairs[pair].duplicationPerMille = 0
                case .reordering: simulation.pairs[pair].reorderingPerMille = 0
                default: simulation.pairs[pair].extraDelay = 0
                }
            }
        }
    }
}

// MARK: - Processes and power

extension Nemesis {
    func stopProcesses(_ fault: FaultClass, in simulation: Simulation) {
        let running = simulation.machines.filter(\.isUp)
        guard !running.isEmpty else { return }
        let one = random.chance(perMille: 500) ? running.first(where: \.isLeader) : nil
        var chosen = one ?? random.pick(running)
        if fault == .powerOne, !mayLosePower(chosen) {
            guard let other = running.first(where: mayLosePower) else { return }
            chosen = other
        }
        switch fault {
        case .pause, .pauseAndKill:
            let lengths: [ClosedRange<UInt64>] = [100_000...1_000_000, 1_000_000...8_000_000, 8_000_000...60_000_000]
            let duration = random.between(random.pick(lengths))
            let milliseconds = duration.converted(from: .microseconds, to: .milliseconds)
            if fault == .pause { recordFault(fault, in: simulation, "node \(chosen.id) for \(milliseconds) ms") }
            chosen.pause(until: simulation.now + duration)
            let incarnation = chosen.incarnation
            scheduleHeal(after: duration, in: simulation) { [unowned self] in
                guard chosen.isUp, chosen.incarnation == incarnation else { return }
                if fault == .pauseAndKill {
                    self.recordFault(fault, in: simulation, "node \(chosen.id)")
                    return self.stop([chosen], .killed, in: simulation)
                }
                if !self.isActive || chosen.pausedUntil <= simulation.now { simulation.resume(chosen) }
            }
        case .killOne, .powerOne:
            recordFault(fault, in: simulation, "node \(chosen.id)")
            stop([chosen], fault == .killOne ? .killed : .power, in: simulation)
        case .killSeveral:
            guard running.count > 1 else { return }
            recordFault(fault, in: simulation)
            stop(Array(running.shuffled(using: &random).prefix(2)), .killed, in: simulation)
        default:
            recordFault(fault, in: simulation)
            for machine in running {
                stop([machine], fault == .powerAll && mayLosePower(machine) ? .power : .killed, in: simulation)
            }
        }
    }

    func stop(_ machines: [Machine], _ how: Simulation.Crash, in simulation: Simulation) {
        for machine in machines {
            simulation.crash(machine, how)
            scheduleHeal(after: restartDelay(), in: simulation) { if !machine.isUp { simulation.start(machine) } }
        }
    }

    private func armCrashPoint(_ fault: FaultClass, in simulation: Simulation) {
        let running = simulation.machines.filter { $0.isUp && mayLosePower($0) }
        guard !running.isEmpty else { return }
        let machine = random.pick(running)
        if fault == .crashInRecovery {
            crashesInRecovery.append(machine.number)
            return stop([machine], random.pick([.killed, .power]), in: simulation)
        }
        let epoch = machine.node?.replica.view.logEpoch
        var term = machine.node?.replica.view.term
        // The power fails during one of the first three disk calls that match `fault`.
        var skip = random.below(3)
        machine.disk.losesPower = { [unowned self] operation, path in
            guard let view = machine.node?.replica.view else { return false }
            let isNewTerm = view.term != term && path.hasSuffix("term-and-vote")
            if isNewTerm { term = view.term }
            let hasTruncated = view.logEpoch != epoch
            let isDue =
                switch fault {
                case .crashInElection: isNewTerm
                // Only several writes can reach the disk in another order.
                case .crashInSync: operation == "sync" && machine.disk.unsyncedChanges(of: path) > 1
                default: Self.isAt(fault, operation, path, hasTruncated: hasTruncated)
                }
            guard isDue else { return false }
            skip -= 1
            guard skip < 0 else { return false }
            self.recordFault(fault, in: simulation, "node \(machine.id), \(operation) of \(path)")
            return true
        }
    }

    private static func isAt(_ fault: FaultClass, _ operation: String, _ path: String, hasTruncated: Bool) -> Bool {
        switch fault {
        case .crashInSnapshot: path.split(separator: ".").contains { $0 == "snapshot" || $0 == "received" }
        case .crashInTruncation: hasTruncated && (path.hasSuffix("term-and-vote") || operation == "remove")
        default: [".spare", ".idx", ".rows"].contains { path.hasSuffix($0) }
        }
    }

    /// Called before a process starts. If planned, lets the power fail while the node reads its disk.
    func starting(_ machine: Machine, in simulation: Simulation) {
        guard let position = crashesInRecovery.firstIndex(of: machine.number) else { return }
        crashesInRecovery.remove(at: position)
        let call = 1 + random.below(4)
        var calls = 0
        machine.disk.losesPower = { [unowned self] operation, path in
            // A node that is up has finished recovery, so it is too late for this fault.
            if machine.isUp { return false }
            calls += 1
            guard calls == call else { return false }
            self.recordFault(.crashInRecovery, in: simulation, "node \(machine.id), \(operation) of \(path)")
            return true
        }
    }
}

// MARK: - Clocks and clients

extension Nemesis {
    private func disturbClock(_ fault: FaultClass, in simulation: Simulation) {
        if fault == .clockJump {
            // Clocks jump on a minority of the voters. In runs with membership changes, that is limited to one machine.
            let most = plan.spares == 0 ? (plan.machines - 1) / 2 : 1
            let isAhead = plan.hasOnlyFastClocks
            if clockJumpMachines.count < most {
                let leader = isAhead ? simulation.machines.first(where: \.isLeader) : nil
                clockJumpMachines.append(leader ?? random.pick(simulation.machines))
            }
            let machine = random.pick(clockJumpMachines)
            // Some jumps are longer than the time for which a broker remembers an idempotent producer.
            let reach = random.chance(perMille: 300) ? 360_000_000 : 3_600_000
            let jump = Int64(isAhead ? random.below(reach) : random.below(2 * reach) - reach)
            recordFault(fault, in: simulation, "node \(machine.id) by \(jump) ms")
            machine.clock.wallOffsetMilliseconds += jump
            guard random.chance(perMille: 500) else { return }
            // Undo the jump without `scheduleHeal`: one wrong clock harms no node, so it must not count as active.
            simulation.after(random.between(60_000...3_000_000)) { [unowned self] in
                if isActive { machine.clock.wallOffsetMilliseconds -= jump }
            }
        } else {
            let machine = random.pick(simulation.machines)
            let drift = Int64(random.below(200_001)) - 100_000
            recordFault(fault, in: simulation, "node \(machine.id) by \(drift) millionths")
            machine.clock.setDrift(drift)
            scheduleHeal(after: random.between(500_000...5_000_000), in: simulation) { machine.clock.setDrift(0) }
        }
    }

    private func transferToMember(in simulation: Simulation) {
        guard let leader = simulation.machines.first(where: { $0.isLeader && !$0.isPaused }),
            let replica = leader.node?.replica
        else { return }
        let others = replica.raft.membership.voters.filter { $0 != leader.id.rawValue }
        guard !others.isEmpty else { return }
        let target = random.pick(others)
        if replica.transferLeadership(to: NodeID(target)) == .started {
            recordFault(.transferToMember, in: simulation, "from node \(leader.id) to \(target)")
            if plan.hasOnlyTransfers, let late = others.first(where: { $0 != target }) {
                simulation.workload.rocketMQ?.weather.delayFrames(from: Int(late) - 1, to: Int(target) - 1)
            }
        }
        simulation.finishTurn(leader)
    }

    private func disturbClients(_ fault: FaultClass, in simulation: Simulation) {
        let producer = random.pick(simulation.workload.producers)
        switch fault {
        case .transfer:
            guard let leader = simulation.machines.first(where: \.isLeader), !leader.isPaused else {
                return
            }
            recordFault(fault, in: simulation, "from node \(leader.id)")
            leader.node?.beginLeadershipTransfer()
            simulation.finishTurn(leader)
        case .clientKilled:
            recordFault(fault, in: simulation, producer.name)
            producer.kill()
        case .clientStalled:
            recordFault(fault, in: simulation, producer.name)
            producer.stall(until: simulation.now + random.between(200_000...3_000_000))
        default:
            recordFault(fault, in: simulation)
            for producer in simulation.workload.producers { producer.burst = 10 }
            scheduleHeal(after: random.between(100_000...600_000), in: simulation) {
                for producer in simulation.workload.producers { producer.burst = 1 }
            }
        }
    }
}
