import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

/// Random search over the faults of `cluster/holdfast_cluster/model/voting.m`, with production nodes. The cluster grows
/// and shrinks between one and three voters. Any node may lose the end of its log (its *tail*) or be rolled back to an
/// older copy of its disk, as long as another member has all committed entries. The last entry may also be damaged on
/// all nodes at once, if one of them has the newest commit index on disk.
package final class LostEntriesRun {
    private enum Action: CaseIterable {
        case stop, start, cutLink, freezeLeader, isolate, heal, changeMembers, copy, rollBack, damageTail
        case damageAllTails, wait
    }

    private let nodes: BareCluster
    /// Whether an operator accepts a real loss, although the node with the entries will return.
    private let isOperatorHasty: Bool
    /// Copies of the disks. A sole voter's copy is restored as an image, which has no sign of being a copy.
    private var copies: [(copy: DiskCopy, isSoleVoter: Bool)] = []
    /// Nodes that have lost entries, and have not caught up yet.
    private var victims: [Machine] = []
    /// Term of the newest commit when the victim was rolled back; nil if the victims have lost only tails.
    private var termAtRollback: Term?

    /// Returns the first violation; nil if there is none.
    package static func run(seed: UInt64, trace: ((UInt64, String, String, String) -> Void)? = nil) -> String? {
        do {
            let nodes = try BareCluster(seed: seed, initialVoters: min(UInt32(seed % 4) + 1, 3), trace: trace)
            defer { nodes.stopAll() }
            try LostEntriesRun(nodes, isOperatorHasty: seed % 5 < 2).run()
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
            try checkAvailability()
            for _ in 0..<nodes.random.below(20) {
                if nodes.random.chance(perMille: 400) { nodes.write() }
                // Leave work undone, so that faults hit in the middle of a commit.
                try tick(steps: nodes.random.below(40))
            }
        }
        try recover()
    }

    private func tick(steps: Int = 1_000) throws {
        try nodes.tick(steps: steps)
        victims.removeAll { $0.node?.replica.isRejoining == false }
        // A node in a new generation ignores all leaders of the earlier one, whatever their terms.
        if victims.isEmpty || victims[0].node?.replica.raft.generation.number ?? 0 > 0 { termAtRollback = nil }
        if let term = termAtRollback, let replica = victims[0].node?.replica, !replica.isOldCopy, replica.term < term {
            throw ViolationError("I7: node \(replica.node) has forgotten term \(term), and may follow a deposed leader")
        }
        acceptLoss()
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
            guard mayLoseEntries(copy.machine) else { return }
            termAtRollback = nodes.committed.term
            try loseEntries(of: copy.machine, "is rolled back") { $0.restore(copy.contents, asImage: isSoleVoter) }
        case .damageTail:
            guard mayLoseEntries(machine), let damage = TailDamage(of: machine, &nodes.random) else { return }
            let losesPower = damage.leavesTrace && nodes.random.chance(perMille: 500)
            try loseEntries(of: machine, "has \(damage)", losesPower: losesPower) { disk in
                damage.apply(to: disk)
                // A reboot may take so long that the leader steps down.
                for _ in 0..<nodes.random.below(25) { try nodes.tick() }
            }
        case .damageAllTails: try damageAllTails()
        case .wait: for _ in 0..<40 where nodes.cluster.leader?.isPaused != false { try tick() }
        }
    }

    private func hasAllCommits(_ machine: Machine) -> Bool { nodes.flushed[machine.id] ?? .zero >= nodes.committed }

    private func mayLoseEntries(_ machine: Machine) -> Bool {
        let others = nodes.machines.filter { $0 !== machine && nodes.committedMembers.contains($0.id.rawValue) }
        return others.contains(where: hasAllCommits) && victims.allSatisfy { $0 === machine } && !nodes.isLossAccepted
    }

    /// Damages the last entry of each running node, if one of three voters has stored the newest commit.
    private func damageAllTails() throws {
        guard victims.isEmpty, !nodes.isLossAccepted, hasThreeVoters,
            nodes.machines.contains(where: { nodes.storedCommit(of: $0) == nodes.committed.index })
        else { return }
        for machine in nodes.machines {
            guard let damage = TailDamage(of: machine, depth: 1, &nodes.random) else { continue }
            try loseEntries(of: machine, "has \(damage)", damage.apply)
        }
    }

    /// Whether all three nodes are voters, and no running node's log may change that.
    private var hasThreeVoters: Bool {
        nodes.committedMembers.voters.count == 3
            && nodes.replicas.allSatisfy {
                $0.voters.count == 3 && $0.raft.membershipIndex == nodes.committedMembersIndex
            }
    }

    private func loseEntries(
        of machine: Machine, _ event: String, losesPower: Bool = false, _ change: (SimulatedDisk) throws -> Void
    ) throws {
        if !victims.contains(where: { $0 === machine }) { victims.append(machine) }
        nodes.stop(machine, losesPower: losesPower)
        nodes.log(machine, event)
        let durable = nodes.flushed[machine.id] ?? .zero
        try change(machine.disk)
        try nodes.start(machine)
        guard let replica = machine.node?.replica, replica.lastIndex < durable.index else { return }
        guard replica.isRejoining, replica.log.lossTerm >= durable.term else {
            throw ViolationError(
                "I7: node \(machine.id) has lost entries up to \(durable), and may vote without a mark")
        }
    }

    private func cut(_ machine: Machine, from others: [Machine]) {
        for other in others where other !== machine {
            nodes.log(machine, "loses its link", "to node \(other.id)")
            nodes.cluster.network.setLink(machine.id, other.id, up: false)
        }
    }

    private func heal() {
        for machine in nodes.machines {
            machine.resume()
            for other in nodes.machines where !nodes.cluster.network.isUp(machine.id, other.id) {
                nodes.log(machine, "has its link again", "to node \(other.id)")
                nodes.cluster.network.setLink(machine.id, other.id, up: true)
            }
        }
    }

    // MARK: The operator

    /// Requests the machine's next membership change: a voter is removed, a learner is promoted, and a non-member is
    /// added as a learner. A removed node keeps running until its disk is replaced.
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

    /// Accepts the loss that a node reports, if the entries are gone. With `isOperatorHasty`, it does so even while
    /// unreachable nodes may still have them.
    private func acceptLoss() {
        let running = nodes.machines.filter { !$0.isPaused }.compactMap { $0.node?.replica }
        guard let replica = running.first(where: { $0.raft.possibleLoss != nil }), let loss = replica.raft.possibleLoss,
            !loss.needsRecovery, isOperatorHasty || loss.absent.isEmpty,
            !nodes.machines.contains(where: { hasAllCommits($0) && !loss.absent.contains($0.id.rawValue) })
        else { return }
        nodes.isLossAccepted = true
        nodes.log(nodes.cluster.member(replica.node.rawValue), "accepts a loss", "\(loss)")
        replica.acceptLoss()
    }

    // MARK: Availability

    /// Checks that a lost tail does not block an election: while `mayElectFormerLeader` holds, no new faults are
    /// injected, and some node must become leader within 300 ticks.
    private func checkAvailability() throws {
        for _ in 0..<300 {
            let isLed = nodes.machines.contains { $0.isLeader && !$0.isPaused }
            if isLed || victims.isEmpty || !mayElectFormerLeader { return }
            try tick()
        }
        throw ViolationError("I17: a follower that has lost at most its tail does not elect its former leader")
    }

    /// Whether the last leader has run since its election, and reaches a voter that is still in that term.
    private var mayElectFormerLeader: Bool {
        guard let (leader, term) = nodes.lastLeader, !leader.isPaused, hasThreeVoters, termAtRollback == nil,
            !nodes.isLossAccepted
        else { return false }
        return nodes.machines.contains {
            $0 !== leader && !$0.isPaused && $0.node?.replica.term == term
                && nodes.cluster.network.isUp($0.id, leader.id)
        }
    }

    /// Ends all faults. All members must catch up, and need the operator only if no copy of an entry is left.
    private func recover() throws {
        heal()
        try perform(.start)
        let isWell = try nodes.run {
            acceptLoss()
            // A removed node may treat the members as another cluster and stop responding, although the setting `peers`
            // still lists it. Replace its disk.
            for machine in nodes.machines where !nodes.committedMembers.contains(machine.id.rawValue) {
                if nodes.replicas.contains(where: { $0.isForeign(machine.id) || $0.isExcluded(machine.id) }) {
                    try nodes.replaceDisk(of: machine)
                }
            }
            guard let leader = nodes.cluster.leader?.node?.replica else { return false }
            return nodes.replicas.allSatisfy {
                !leader.raft.membership.contains($0.node.rawValue) || leader.isExcluded($0.node)
                    || !$0.isRejoining && min($0.raft.commitIndex, $0.raft.intactIndex) == leader.lastIndex
            }
        }
        let needsRecovery = nodes.replicas.contains { $0.raft.possibleLoss?.needsRecovery == true }
        guard isWell || isOperatorHasty && nodes.isLossAccepted || needsRecovery && victims.count > 1 else {
            throw ViolationError("I17: all nodes are back, but the cluster does not recover")
        }
    }
}
