import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

/// Links with little bandwidth, and links that drop only large packets.
extension Simulation {
    /// Time between two checks of I21, in microseconds.
    private static let leaderCheckInterval: UInt64 = 50_000

    // MARK: Bandwidth

    /// Whether the bandwidth is limited now. The limit ends with the faults, because clients may write more than the
    /// links carry, and the later checks have time limits.
    var hasSlowLinks: Bool { plan.bandwidth != nil && now < plan.safetyPhase }

    package func bytesPerTick(from sender: NodeID, to receiver: NodeID) -> Int? {
        if let slowLink, sender == slowLink.node || receiver == slowLink.node {
            return slowLink.bandwidth * plan.settings.tickMilliseconds
        }
        guard hasSlowLinks, let bandwidth = plan.bandwidth,
            !plan.hasOneSlowLink || sender == machines[0].id || receiver == machines[0].id
        else { return nil }
        return bandwidth * plan.settings.tickMilliseconds
    }

    /// Whether relayed bytes wait for the link between two machines, in either direction.
    func isRelayBacklogged(_ one: Machine, _ other: Machine) -> Bool {
        one.transport?.queuedBytes(to: other.id, in: .relay) ?? 0 > 0
            || other.transport?.queuedBytes(to: one.id, in: .relay) ?? 0 > 0
    }

    /// Checks I21 until the phase of the faults ends: without a fault, a leader that all nodes know keeps its term.
    /// `term` is that term; nil while the first election goes on.
    func watchLeader(of term: Term? = nil) {
        guard plan.faults.isEmpty, plan.upgradeTime == nil, now < plan.safetyPhase else { return }
        let replicas = machines.compactMap { $0.node?.replica }
        let leader = replicas.first(where: \.isLeader)
        if let term, leader?.term != term { return fail("I21: the leader of term \(term) is deposed without a fault") }
        let isKnown = replicas.allSatisfy { $0.term == leader?.term && $0.leaderID == leader?.node }
        let watched = term ?? (isKnown ? leader?.term : nil)
        after(Self.leaderCheckInterval) { [unowned self] in watchLeader(of: watched) }
    }

    // MARK: Large packets

    /// Lets one direction of a link drop large packets, until `passLargePackets`. As with TCP, the first long frame
    /// then holds up all later frames of its connection. A new connection works until its first long frame.
    func dropLargePackets(from: Int, to: Int) {
        let link = pairs[pair(from, to)]
        link.largePacketFilters[link.direction(from: from)] += 1
    }

    func passLargePackets(from: Int, to: Int) {
        let link = pairs[pair(from, to)]
        link.largePacketFilters[link.direction(from: from)] -= 1
        if link.largePacketFilters[link.direction(from: from)] == 0 { endStall(from: from, to: to) }
    }

    /// Called for each long frame. Blocks its direction of the link if that drops large packets.
    func stallIfFiltered(from: Int, to: Int) {
        let link = pairs[pair(from, to)]
        let direction = link.direction(from: from)
        guard link.largePacketFilters[direction] > 0, !link.isStalled[direction] else { return }
        link.isStalled[direction] = true
        coverage[.largePacketsDropped] += 1
        block(from: from, to: to)
    }

    func endStall(from: Int, to: Int) {
        let link = pairs[pair(from, to)]
        if exchange(&link.isStalled[link.direction(from: from)], with: false) { unblock(from: from, to: to) }
    }
}

extension Nemesis {
    /// Drops the large packets that one machine sends to the others, or those that it should receive.
    func dropLargePackets(in simulation: Simulation) {
        let leader = random.chance(perMille: 600) ? simulation.machines.first(where: \.isLeader) : nil
        let machine = (leader ?? random.pick(simulation.machines.filter { $0.data != .none })).number
        let isSender = random.chance(perMille: 700)
        let others = simulation.machines.indices.filter { $0 != machine }
        let directions = others.map { isSender ? (machine, $0) : ($0, machine) }
        let detail = "\(isSender ? "from" : "to") node \(machine + 1)"
        simulation.logEvent("nemesis", FaultClass.largePacketsDropped.rawValue, detail)
        for (from, to) in directions { simulation.dropLargePackets(from: from, to: to) }
        scheduleHeal(after: random.between(500_000...4_000_000), in: simulation) {
            for (from, to) in directions { simulation.passLargePackets(from: from, to: to) }
        }
    }
}
