import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastSimulatedIO

extension Nemesis {
    func disturbDisk(_ fault: FaultClass, in simulation: Simulation) {
        let machine = random.pick(simulation.machines.filter { $0.data != .none })
        let disk = machine.disk
        switch fault {
        case .stall:
            machine.stalledUntil = simulation.now + random.between(500_000...10_000_000)
            recordFault(fault, in: simulation, "node \(machine.id)")
            scheduleHeal(after: machine.stalledUntil - simulation.now, in: simulation) { machine.stalledUntil = 0 }
        case .slowDisk:
            machine.diskDelay = random.between(5_000...100_000)
            recordFault(fault, in: simulation, "node \(machine.id), \(machine.diskDelay) µs")
            scheduleHeal(after: random.between(200_000...4_000_000), in: simulation) { machine.diskDelay = 0 }
        case .noSpace:
            machine.health.mayFail = true
            let refused = disk.noSpaceErrorCount
            disk.capacity = disk.usedBytes + random.between(0...65_536)
            simulation.logEvent("nemesis", "no-space", "node \(machine.id)")
            scheduleHeal(after: random.between(500_000...3_000_000), in: simulation) {
                simulation.coverage[.noSpace] += disk.noSpaceErrorCount - refused
                disk.capacity = 1 << 40
            }
        default:
            // A failed write or sync may leave old data on the disk. This counts as damage, so it hits only victims.
            let victim = simulation.machines[random.pick(victims)]
            let operation =
                switch fault {
                case .syncError: random.pick(["sync", "sync", "syncDirectory"])
                case .writeError: "write"
                default: "read"
                }
            let disk = victim.disk
            victim.health.mayFail = true
            let fired = disk.firedFaults.count
            disk.faults.append(SimulatedDisk.Fault(operation: operation, skip: random.below(20)))
            simulation.logEvent("nemesis", fault.rawValue, "node \(victim.id)")
            scheduleHeal(after: random.between(500_000...3_000_000), in: simulation) {
                simulation.coverage[fault] += disk.firedFaults.count - fired
                disk.faults = []
            }
        }
    }

    /// Lets some disks, or only the leader's, run low on space for a while.
    func fillDisks(in simulation: Simulation) {
        let machines = simulation.machines.filter { $0.data != .none }
        var crowded = Array(machines.shuffled(using: &random).prefix(1 + random.below(machines.count)))
        if let leader = machines.first(where: \.isLeader), random.chance(perMille: 400) { crowded = [leader] }
        let minimum = plan.settings.minimumFreeBytes
        // Disk quotas block only while some space is left above the watermark.
        let isAlmostLow = plan.mixed.has(.tenants) && random.chance(perMille: 500)
        let free = isAlmostLow ? minimum + 1...minimum + 2_048 : minimum / 2...minimum - 1
        for machine in crowded {
            machine.health.mayFail = true
            machine.disk.capacity = machine.disk.usedBytes + random.between(free)
            simulation.logEvent("nemesis", "low-space", "node \(machine.id)")
        }
        let disks = crowded.map(\.disk)
        scheduleHeal(after: random.between(500_000...4_000_000), in: simulation) {
            for disk in disks { disk.capacity = 1 << 40 }
        }
    }

    /// Stops a node, damages one of its files, and restarts it. Never damages the vote file twice between starts: the
    /// file holds two copies of the vote, and the node could not detect that only the older copy is left.
    func damage(_ fault: FaultClass, in simulation: Simulation) {
        let machine = simulation.machines[random.pick(victims)]
        guard !machine.health.isKeptDown, !machine.health.isNewlyDamaged || random.chance(perMille: 50),
            !simulation.clusterOperator.isChanging(machine), let path = target(of: fault, on: machine.disk),
            !machine.health.isNewlyDamaged || !path.hasSuffix("term-and-vote")
        else { return }
        // Synced writes that vanish without a trace in a power failure are a disk that lies about its flush.
        if fault == .staleSector || fault == .misdirectedWrite, !machine.isUp { return }
        let mayHaveLostPower = !machine.isUp
        simulation.crash(machine, .killed)
        machine.recordDamage()
        let size = machine.disk.contents(path)?.count ?? 0
        let sector = 512 * random.below(max(size / 512, 1))
        let other = 512 * random.below(max(size / 512, 1))
        let slot = random.pick([0, 4096])
        var byte = random.below(max(size, 1))
        // After a power failure, a log file that ends at a page boundary looks as if it had been growing.
        if fault == .truncatedFile, mayHaveLostPower, byte.isMultiple(of: 4096) { byte += 1 }
        let bit = UInt8(1) << UInt8(random.below(8))
        let stale = stale(path, on: machine.disk)
        let before = machine.disk.contents(path)
        if fault == .lostBlock { machine.disk.loseBlock(byte / 4096, of: path) }
        machine.disk.damage(path) { bytes in
            switch fault {
            case .staleSector:
                bytes.replaceSubrange(stale.offset..<stale.offset + stale.bytes.count, with: stale.bytes)
            case .misdirectedWrite:
                for place in 0..<512 where max(sector, other) + place < bytes.count {
                    bytes[sector + place] = bytes[other + place]
                }
            case .damagedVoteSlot: bytes[slot + byte % 64] ^= bit
            case .lostBlock: break
            case .truncatedFile: bytes.removeSubrange(min(byte, bytes.count)...)
            default: bytes[byte] ^= bit
            }
        }
        if machine.disk.contents(path) != before {
            recordFault(fault, in: simulation, "node \(machine.id), \(path), byte \(byte), sector \(sector / 512)")
        }
        scheduleHeal(after: restartDelay(), in: simulation) { if !machine.isUp { simulation.start(machine) } }
    }

    /// Returns stale data for a file, and its offset: either bytes that were later overwritten, or one sector of zeros.
    private func stale(_ path: String, on disk: SimulatedDisk) -> (offset: Int, bytes: [UInt8]) {
        let size = disk.contents(path)?.count ?? 0
        let former = disk.replaced(path).filter { $0.offset + $0.bytes.count <= size }
        if random.chance(perMille: 700), let one = former.randomElement(using: &random) { return one }
        let offset = 512 * random.below(max(size / 512, 1))
        return (offset, [UInt8](repeating: 0, count: min(512, size - offset)))
    }

    /// Flips a bit in each log segment of a running victim, preferably the leader, and in a shared batch.
    func flipBits(in simulation: Simulation) {
        let running = victims.map { simulation.machines[$0] }.filter { $0.isUp && !$0.isPaused }
        guard let machine = running.first(where: \.isLeader) ?? running.first else { return }
        let shared = simulation.workload.queues?.oldestSharedByte(at: machine)
        for path in machine.disk.paths where path.hasSuffix(".log") {
            let size = machine.disk.contents(path)?.count ?? 1
            var byte = random.below(size)
            if let shared, shared.path == path, shared.byte < size { byte = shared.byte }
            machine.recordDamage()
            recordFault(.bitRot, in: simulation, "node \(machine.id), \(path), byte \(byte)")
            machine.disk.flip(path, byte: byte, mask: UInt8(1) << UInt8(random.below(8)))
        }
    }

    /// Makes a block unreadable while the node runs.
    func loseBlock(in simulation: Simulation) {
        let running = victims.map { simulation.machines[$0] }.filter { $0.isUp && !$0.isPaused }
        guard !running.isEmpty else { return }
        let machine = random.pick(running)
        let paths = machine.disk.paths.filter { path in
            [".log", ".idx", ".rows", ".snapshot"].contains { path.hasSuffix($0) }
        }
        guard !paths.isEmpty else { return }
        let path = random.pick(paths)
        let block = random.below(machine.disk.contents(path)?.count ?? 1) / 4096
        guard machine.disk.loseBlock(block, of: path) else { return }
        machine.recordDamage()
        recordFault(.lostBlock, in: simulation, "node \(machine.id), \(path), block \(block), running")
    }

    private static let singleFiles = [".snapshot", "term-and-vote", "identity"]

    private func target(of fault: FaultClass, on disk: SimulatedDisk) -> String? {
        let suffix =
            switch fault {
            case .damagedSegmentIndex: random.pick([".idx", ".rows"])
            case .staleSector: random.pick([".log", ".log", "term-and-vote"])
            case .damagedSnapshot: ".snapshot"
            case .damagedVoteSlot: "term-and-vote"
            case .truncatedFile: random.pick([".log", ".log", ".idx", ".rows"] + Self.singleFiles)
            case .lostBlock: random.pick([".log", ".log", ".log", ".idx", ".rows"] + Self.singleFiles)
            default: ".log"
            }
        let paths = disk.paths.filter { $0.hasSuffix(suffix) && (disk.contents($0)?.count ?? 0) > 0 }
        return paths.isEmpty ? nil : random.pick(paths)
    }
}
