import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

/// Random search over the faults of `cluster/tools/model/voting.m`, with production nodes. The cluster grows and
/// shrinks between one and three voters. Any node loses its tail or is rolled back, as long as another one has all
/// committed entries.
package final class LostEntriesRun {
    private enum Action: CaseIterable {
        case stop, start, cutLink, freezeLeader, isolate, heal, changeMembers, copy, rollBack, damageTail
    }

    private let nodes: BareCluster
    /// Whether an operator accepts a real loss, although the node with the entries will return.
    private let isOperatorHasty: Bool
    /// Copies of the disks. A sole voter's copy is restored as an image, which has no sign of being a copy.
    private var copies: [(copy: DiskCopy, isSoleVoter: Bool)] = []
    /// Node that has lost entries, and has not caught up yet.
    private var victim: Machine?

    /// Returns the first violation; nil if there is none.
    package static func run(seed: UInt64, trace: ((UInt64, String, String, String) -> Void)? = nil) -> String? {
        do {
            let nodes = try BareCluster(seed: seed, founders: min(UInt32(seed % 4) + 1, 3), trace: trace)
            defer { nodes.stopAll() }
            do {
                try LostEntriesRun(nodes, isOperatorHasty: seed % 5 == 0).run()
            } catch NodeError.committedConflict where nodes.isLossAccepted {
                // A node has kept the entries that the operator has given up.
            }
            return nil
        } catch {
            return "\(error)"
        }
    }

    private init(_ nodes: BareCluster, isOperatorHasty: Bool) {
        self.nodes = nodes
        self.isOperatorHasty = isOperatorHasty
    }

    private func run() throws {
        let actions = Action.allCases.flatMap { repeatElement($0, count: nodes.random.below(4)) } + [.start, .heal]
        for _ in 0..<40 {
            for _ in 0...nodes.random.below(3) { try perform(nodes.random.pick(actions)) }
            for _ in 0..<nodes.random.below(20) {
                if nodes.random.chance(perMille: 400) { nodes.write() }
                // Leave work undone, so that faults hit in the middle of a commit.
                try nodes.tick(steps: nodes.random.below(40))
                if victim?.node?.replica.isRejoining == false { victim = nil }
            }
        }
        try recover()
        guard !nodes.isLossAccepted, let leader = nodes.cluster.leader, leader.node?.replica.voters.count == 3 else {
            return
        }
        if nodes.random.chance(perMille: 500) { try tearFollower(of: leader) } else { try tearAllCopies() }
    }

    // MARK: Faults

    private func perform(_ action: Action) throws {
        let machine = nodes.random.pick(nodes.machines)
        switch action {
        case .stop: nodes.stop(machine, losesPower: nodes.random.chance(perMille: 500))
        case .start: for machine in nodes.machines { try nodes.start(machine) }
        case .cutLink: cut(machine, from: [nodes.random.pick(nodes.machines)])
        case .freezeLeader:
            guard let leader = nodes.cluster.leader else { return }
            cut(leader, from: nodes.machines)
            leader.pause(until: .max)
        case .isolate:
            heal()
            cut(machine, from: nodes.machines)
        case .heal: heal()
        case .changeMembers: try changeMembership(of: machine)
        case .copy:
            guard let replica = machine.node?.replica, replica.log.flushedIndex > 0, let copy = DiskCopy(of: machine)
            else { return }
            nodes.log(machine, "is copied")
            let stored = replica.membership.configurations.entry(at: replica.log.flushedIndex).configuration
            let isSoleVoter = stored.membership.voters == [machine.id.rawValue] && replica.voters.count == 1
            copies.append((copy, isSoleVoter))
        case .rollBack:
            copies.removeAll { $0.copy.original !== $0.copy.machine.disk }
            guard let (copy, isSoleVoter) = copies.randomElement(using: &nodes.random) else { return }
            try loseEntries(of: copy.machine, "is rolled back") { $0.restore(copy.contents, asImage: isSoleVoter) }
        case .damageTail:
            guard let damage = TailDamage(of: machine, &nodes.random) else { return }
            let losesPower = damage.leavesTrace && nodes.random.chance(perMille: 500)
            try loseEntries(of: machine, "has \(damage)", losesPower: losesPower, damage.apply)
        }
    }

    private func loseEntries(
        of machine: Machine, _ event: String, losesPower: Bool = false, _ change: (SimulatedDisk) -> Void
    ) throws {
        let hasCopy = nodes.flushed.contains { $0.key != machine.id && $0.value >= nodes.committed }
        guard hasCopy, victim == nil || victim === machine, !nodes.isLossAccepted else { return }
        victim = machine
        nodes.stop(machine, losesPower: losesPower)
        nodes.log(machine, event)
        let durable = nodes.flushed[machine.id]?.index ?? 0
        change(machine.disk)
        try nodes.start(machine)
        if let replica = machine.node?.replica, replica.lastIndex < durable, !replica.isRejoining {
            throw ViolationError("I7: node \(machine.id) has lost entries up to \(durable), and keeps its full vote")
        }
        if isOperatorHasty { try abandonLastCopy() }
    }

    private func cut(_ machine: Machine, from others: [Machine]) {
        for other in others where other !== machine {
            nodes.log(machine, "loses its link", "to node \(other.id)")
            nodes.cluster.network.setLink(machine.id, other.id, up: false)
        }
    }

    private func heal() {
        for machine in nodes.machines {
            _ = machine.resume()
            for other in nodes.machines where !nodes.cluster.network.isUp(machine.id, other.id) {
                nodes.log(machine, "has its link again", "to node \(other.id)")
                nodes.cluster.network.setLink(machine.id, other.id, up: true)
            }
        }
    }

    // MARK: The operator

    /// Takes the next step in the life of a member. A removed node keeps running until its disk is replaced.
    private func changeMembership(of machine: Machine) throws {
        guard let leader = nodes.cluster.leader, !leader.isPaused, let replica = leader.node?.replica,
            replica.raft.lastPosition >= nodes.committed, replica.raft.membershipIndex <= replica.raft.commitIndex
        else { return }
        let id = machine.id.rawValue
        var change = replica.voters.contains(id) ? MembershipChange.remove(id) : .promote(id)
        if !replica.raft.membership.contains(id) {
            try nodes.replaceDisk(of: machine)
            change = .addLearner(id)
        }
        replica.change(change) { [nodes, change] in nodes.log(leader, "\(change)", "\($0)") }
    }

    /// If only one node has all committed entries, stops it, and lets the others go on.
    private func abandonLastCopy() throws {
        let holders = nodes.machines.filter { nodes.flushed[$0.id] ?? .zero >= nodes.committed }
        guard holders.count == 1 else { return }
        heal()
        try perform(.start)
        nodes.stop(holders[0])
        for _ in 0..<40 { try nodes.tick() }
        acceptLoss()
    }

    private func acceptLoss() {
        let waiting = nodes.machines.filter { !$0.isPaused }.compactMap { $0.node?.replica.witnesses }
        guard let monitor = waiting.first(where: { $0.possibleLoss != nil && $0.hasMajority }) else { return }
        nodes.isLossAccepted = true
        monitor.acceptLoss()
    }

    // MARK: Endings

    /// Ends all faults. All members must catch up without an operator.
    private func recover() throws {
        heal()
        try perform(.start)
        let isWell = try nodes.run {
            // A removed node that takes the members for another cluster is no witness, and `peers` still names it.
            for machine in nodes.machines where !nodes.committedMembers.contains(machine.id.rawValue) {
                if nodes.replicas.contains(where: { $0.isForeign(machine.id) }) { try nodes.replaceDisk(of: machine) }
            }
            guard let leader = nodes.cluster.leader?.node?.replica else { return false }
            return nodes.replicas.allSatisfy {
                !leader.raft.membership.contains($0.node.rawValue)
                    || !$0.isRejoining && min($0.raft.commitIndex, $0.raft.intactIndex) == leader.lastIndex
            }
        }
        guard isWell || nodes.isLossAccepted else {
            throw ViolationError("I17: all nodes are back, but the cluster does not recover")
        }
    }

    /// With one follower dead, the other one returns with a torn tail. It must elect its former leader again.
    private func tearFollower(of leader: Machine) throws {
        let followers = nodes.machines.filter { $0 !== leader }
        guard let damage = TailDamage(of: followers[0], &nodes.random) else { return }
        for follower in followers { nodes.stop(follower) }
        damage.apply(to: followers[0].disk)
        _ = try nodes.run { !leader.isLeader }
        try nodes.start(followers[0])
        guard try nodes.run(until: { nodes.cluster.leader != nil }) else {
            throw ViolationError("I17: a follower with a torn tail does not elect its former leader")
        }
    }

    /// Destroys all copies of a committed entry. The cluster must wait for the operator, and then go on.
    private func tearAllCopies() throws {
        nodes.write()
        for _ in 0..<3 + nodes.random.below(20) { try nodes.tick() }
        let damage = nodes.machines.compactMap {
            TailDamage(of: $0, depth: 1, kinds: [.flippedBit, .shortenedFile, .lostWrites], &nodes.random)
        }
        // A node stores a commit in the next tick.
        guard nodes.replicas.contains(where: { $0.log.committed.index == $0.lastIndex }) else { return }
        guard damage.count == 3, nodes.replicas.allSatisfy({ $0.log.newestSnapshot?.index != $0.lastIndex }) else {
            return
        }
        nodes.stopAll()
        for (machine, damage) in zip(nodes.machines, damage) { damage.apply(to: machine.disk) }
        try perform(.start)
        for _ in 0..<80 { try nodes.tick() }
        acceptLoss()
        guard try nodes.run(until: { nodes.cluster.leader != nil }) else {
            throw ViolationError("I17: no node leads, although the operator has accepted the loss")
        }
    }
}
