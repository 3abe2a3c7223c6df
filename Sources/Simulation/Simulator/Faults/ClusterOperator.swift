import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

/// Simulated operator who adds, promotes and removes members, and replaces lost disks. The operator works on one
/// machine at a time, uses the same calls as the admin port, and retries each change until it is confirmed.
final class ClusterOperator {
    enum Step: String {
        /// Replaces the disk by an empty one. The process must refuse to start with it.
        case loseDisk
        /// Formats the empty disk as an initial voter's by mistake. The other nodes must refuse the node.
        case pose
        case awaitRefusal
        case format
        case add, promote, remove
    }

    private unowned let simulation: Simulation
    private var random: SimulationRandom
    /// Members after all confirmed changes. The cluster must have exactly these in the end.
    private(set) var membership: Membership
    private var steps: [Step] = []
    private var target: Machine?
    private var fault = FaultClass.memberAdded
    /// Indexes of the machines that still have the data directory of a removed member.
    private var removed: [Int] = []
    /// Indexes of the machines that have ever been members.
    private var known: [Int]
    /// Number of log entries that lagging members still lacked when the leader last refused the change because of them.
    private var missing: UInt64?
    /// Time at which the operator last accepted a possible loss, in microseconds; nil if that has not happened.
    private(set) var lossAcceptedAt: UInt64?
    /// Id of the current request. Responses to earlier requests are ignored.
    private var requestNumber = 0

    init(simulation: Simulation) {
        self.simulation = simulation
        random = SimulationRandom(seed: simulation.plan.seed ^ 0x6f70_6572_6174_6f72)
        known = simulation.machines.filter { $0.data == .own }.map(\.number)
        membership = Membership(voters: known.map { MemberID($0 + 1) })
    }

    var isIdle: Bool { steps.isEmpty }
    /// Work that is left of the current job. It shrinks as long as the job makes progress.
    var backlog: (steps: Int, entries: UInt64) { (steps.count, missing ?? 0) }
    var jobDescription: String {
        "\(fault.rawValue) of node \(target.map { "\($0.id)" } ?? "none"), at \(steps.first?.rawValue ?? "its end"),"
    }
    func isChanging(_ machine: Machine) -> Bool { !isIdle && target === machine }
    func hasRemoved(_ machine: Machine) -> Bool { removed.contains(machine.number) }

    /// Whether the node is allowed to stop as a non-member: its removal was requested or confirmed, or its disk was
    /// wrongly formatted as an initial voter's. A removal after a disk loss does not count, because it applies to the
    /// old disk.
    func mayLeave(_ machine: Machine) -> Bool {
        hasRemoved(machine) || machine.data == .falseInitialVoter
            || (isChanging(machine) && steps.first == .remove && !isDiskLost)
    }

    private var isDiskLost: Bool { [.lostDisk, .lostDiskAsInitialVoter].contains(fault) }

    // MARK: Jobs

    func begin(_ fault: FaultClass) {
        guard isIdle else { return }
        missing = nil
        switch fault {
        case .memberAdded: add(fault)
        case .memberRemoved: remove(fault, removable.filter { !$0.isLeader })
        case .leaderRemoved: remove(fault, removable.filter(\.isLeader))
        case .lostDisk, .lostDiskAsInitialVoter: loseDisk(fault)
        default: if random.chance(perMille: 500) { add(fault) } else { remove(fault, removable) }
        }
    }

    private func add(_ fault: FaultClass) {
        let outside = simulation.machines.filter { machine in
            !membership.contains(machine.id.rawValue) && isWithinFaultBudget(membership.voters + [machine.id.rawValue])
        }
        guard !outside.isEmpty, membership.voters.count <= simulation.plan.machines else { return }
        begin(fault, random.pick(outside), [.format, .add, .promote])
    }

    private func remove(_ fault: FaultClass, _ machines: [Machine]) {
        guard !machines.isEmpty else { return }
        let returns = random.chance(perMille: 500)
        begin(fault, random.pick(machines), [.remove] + (returns ? [.format, .add, .promote] : []))
    }

    private func loseDisk(_ fault: FaultClass) {
        let machines = removable.filter { simulation.nemesis.victims.contains($0.number) && $0.data == .own }
        guard !machines.isEmpty else { return }
        let machine = random.pick(machines)
        let isKnown = isKnownToAll(machine)
        if fault == .lostDiskAsInitialVoter, !isKnown { return }
        var orders: [[Step]] = [[.remove, .format, .add, .promote]]
        if isKnown { orders.append([.format, .remove, .add, .promote]) }
        if fault == .lostDiskAsInitialVoter {
            return begin(fault, machine, [.loseDisk, .awaitRefusal, .pose, .awaitRefusal] + random.pick(orders))
        }
        orders.append([.remove, .add, .format, .promote])
        begin(fault, machine, [.loseDisk, .awaitRefusal] + random.pick(orders))
    }

    func begin(_ fault: FaultClass, _ machine: Machine, _ steps: [Step]) {
        self.fault = fault
        target = machine
        self.steps = steps
        simulation.logEvent("operator", "begins", "\(fault.rawValue) of node \(machine.id)")
        proceed()
    }

    /// Starts a check that runs every second. If a node reports a possible loss of entries because it waits for nodes
    /// that are gone for good, and it can reach all other members, the operator accepts the loss. Nothing is really
    /// lost as long as only a minority was damaged (`isWithinFaultBudget`).
    func abandonLostNodes() {
        let remaining = simulation.machines.filter { !isGone($0) }
        for machine in remaining {
            removeLostVoter(awaitedBy: machine)
            guard let node = machine.node, let loss = node.replica.raft.possibleLoss, loss.entries == nil,
                remaining.allSatisfy({ $0 === machine || node.connectedPeers.contains($0.id) }),
                !remaining.contains(where: {
                    loss.leftOut.contains($0.id.rawValue) || loss.absent.contains($0.id.rawValue)
                })
            else { continue }
            lossAcceptedAt = simulation.now
            node.replica.acceptLoss()
            simulation.finishTurn(machine)
        }
        simulation.after(1_000_000) { [unowned self] in abandonLostNodes() }
    }

    /// Unblocks a node that runs from an old copy of its data, and needs the term of a voter that can never start
    /// again. If the cluster has a leader, the operator removes that voter.
    private func removeLostVoter(awaitedBy machine: Machine) {
        guard isIdle, let replica = machine.node?.replica, replica.raft.isLedElsewhere,
            case .oldCopy(let awaited)? = replica.raft.campaignBlocker,
            let lost = simulation.machines.first(where: { $0.health.isKeptDown && awaited.contains($0.id.rawValue) }),
            membership.voters.contains(lost.id.rawValue)
        else { return }
        begin(.memberRemoved, lost, [.remove])
    }

    private func isGone(_ machine: Machine) -> Bool {
        machine.health.isKeptDown || machine.data != .own || !membership.contains(machine.id.rawValue)
            || isChanging(machine) && steps.contains(.remove) && (isDiskLost || !machine.isUp)
    }

    // MARK: The fault budget

    private var removable: [Machine] {
        simulation.machines.filter { machine in
            let id = machine.id.rawValue
            return membership.voters.contains(id) && isWithinFaultBudget(membership.voters.filter { $0 != id })
        }
    }

    /// Whether the machines that may lose data (`Nemesis.victims`) are a minority of these voters.
    private func isWithinFaultBudget(_ voters: [MemberID]) -> Bool {
        let victims = voters.count { simulation.nemesis.victims.contains(Int($0) - 1) }
        return voters.count >= 2 && victims <= (voters.count - 1) / 2
    }

    /// Whether all other voters have stored the id of this machine's data directory, and so would detect a new one.
    private func isKnownToAll(_ machine: Machine) -> Bool {
        simulation.machines.allSatisfy { other in
            guard other !== machine, membership.voters.contains(other.id.rawValue) else { return true }
            guard let replica = other.node?.replica else { return false }
            let durable = replica.membership.configurations.entry(at: replica.view.flushedIndex).configuration
            return durable.record(of: machine.id.rawValue).incarnation != 0
        }
    }

    // MARK: Steps

    private func proceed() {
        guard let step = steps.first, let machine = target else { return }
        switch step {
        case .loseDisk: simulation.loseDisk(of: machine, random.pick([.killed, .power]))
        case .pose: simulation.reformat(machine, asInitialVoter: true)
        case .format:
            removed.removeAll { $0 == machine.number }
            simulation.reformat(machine)
        // The node may also stop because a removed node with an old configuration tells it that it is not a member.
        case .awaitRefusal: if !machine.health.hasRefused, !machine.isLeaving { return retryLater() }
        case .add: return requestChange(.addLearner(machine.id.rawValue))
        case .promote: return requestChange(.promote(machine.id.rawValue))
        case .remove: return requestChange(.remove(machine.id.rawValue))
        }
        finishStep()
    }

    private func finishStep() {
        steps.removeFirst()
        simulation.after(random.between(1_000...300_000)) { [unowned self] in self.proceed() }
    }

    private func retryLater() {
        simulation.after(random.between(10_000...200_000)) { [unowned self] in self.proceed() }
    }

    // MARK: Changes

    private func requestChange(_ change: MembershipChange) {
        let leaders = simulation.machines.filter { !$0.isPaused && $0.node?.replica.isLeader == true }
        guard !leaders.isEmpty, let target else { return retryLater() }
        let leader = random.pick(leaders)
        let number = nextRequestNumber()
        let peer = Endpoint(host: "n\(target.id)", port: 7)
        let record = steps.first == .add ? MemberRecord(id: target.id.rawValue, peer: peer) : nil
        let before = leader.node?.replica.membership.configurations.lastIndex
        leader.node?.replica.change(change, record: record) { [unowned self] outcome in
            guard number == self.requestNumber else { return }
            self.onResponse(change, outcome)
        }
        let manager = leader.node?.replica.membership
        let isPending = manager?.configurations.lastIndex != before || manager?.isProbing == true
        if fault == .twoChanges, number == requestNumber, isPending { requestConcurrentChange(leader) }
        simulation.finishTurn(leader)
    }

    /// Returns the id for a new request, and starts a timer that retries the current step if no response arrives.
    private func nextRequestNumber() -> Int {
        requestNumber += 1
        let number = requestNumber
        simulation.after(random.between(300_000...3_000_000)) { [unowned self] in
            guard number == self.requestNumber else { return }
            self.requestNumber += 1
            self.proceed()
        }
        return number
    }

    private func onResponse(_ change: MembershipChange, _ outcome: ChangeOutcome) {
        requestNumber += 1
        simulation.logEvent("operator", "\(change)", "\(outcome)")
        switch outcome {
        case .committed: onCommitted(change)
        // Either an earlier request has already made this change, or the response comes from a former leader. Read the
        // members to find out which.
        case .refused(.alreadyMember), .refused(.unknownMember):
            simulation.after(1_000) { [unowned self] in self.readMembers(change) }
        case .refused(.notCaughtUp(let matched, let last, _)):
            missing = last - min(matched, last)
            retryLater()
        case .refused(.noQuorum(_, _, _, let behind)) where !behind.isEmpty:
            let flushed = simulation.machines.map { $0.node?.replica.log.flushedIndex ?? 0 }
            missing = behind.reduce(0) { $0 + (flushed.max() ?? 0) - flushed[Int($1) - 1] }
            retryLater()
        case .refused(.lastVoter): simulation.fail("\(change) was refused as if only one voter was left")
        case .refused, .unknown: retryLater()
        }
    }

    /// Requests a second membership change while the first is pending. The leader must refuse it, because two
    /// concurrent changes could create disjoint majorities.
    private func requestConcurrentChange(_ leader: Machine) {
        let other = MemberID(1 + random.below(simulation.machines.count))
        let changes: [MembershipChange] = [.restate, .remove(other), .addLearner(other), .promote(other)]
        let change = random.pick(changes)
        var refusal: ChangeRefusalReason?
        leader.node?.replica.change(change) { if case .refused(let why) = $0 { refusal = why } }
        guard case .pending = refusal else {
            return simulation.fail("node \(leader.id) took \(change) while another change was under way")
        }
        simulation.coverage[.twoChanges] += 1
    }

    /// Reads the members from a leader that has confirmed its leadership.
    private func readMembers(_ change: MembershipChange) {
        let leaders = simulation.machines.filter { !$0.isPaused && $0.isLeader }
        guard !leaders.isEmpty else { return retryLater() }
        let leader = random.pick(leaders)
        let number = nextRequestNumber()
        leader.node?.replica.readBarrier { [unowned self, unowned leader] isSure in
            guard number == self.requestNumber else { return }
            self.requestNumber += 1
            guard isSure, let replica = leader.node?.replica else { return self.retryLater() }
            self.found(
                replica.membership.configurations.entry(at: replica.appliedIndex).configuration.membership, change)
        }
        simulation.finishTurn(leader)
    }

    private func found(_ found: Membership, _ change: MembershipChange) {
        if found == membership { return retryLater() }
        guard found == after(change) else {
            let told = "the operator was told \(membership) before \(change)"
            return simulation.fail("I14: the members are \(found), \(told)")
        }
        onCommitted(change)
    }

    private func after(_ change: MembershipChange) -> Membership {
        let voters = membership.voters
        let learners = membership.learners
        return switch change {
        case .addLearner(let member): Membership(voters: voters, learners: learners + [member])
        case .promote(let member): Membership(voters: voters + [member], learners: learners.filter { $0 != member })
        case .remove(let member): Membership(voters: voters.filter { $0 != member }, learners: learners)
        case .restate, .prepareShrink: membership
        }
    }

    private func onCommitted(_ change: MembershipChange) {
        membership = after(change)
        guard let target else { return }
        switch change {
        case .remove:
            if !isDiskLost { removed.append(target.number) }
            if [.memberRemoved, .leaderRemoved].contains(fault) { simulation.coverage[fault] += 1 }
        case .promote:
            simulation.coverage[known.contains(target.number) ? .memberReturned : .memberAdded] += 1
            known.append(target.number)
        case .addLearner, .restate, .prepareShrink: break
        }
        finishStep()
    }
}
