import HoldfastBroker
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

package struct SimulationResult: Sendable {
    package let seed: UInt64
    /// First violation; nil if the run has passed.
    package let violation: String?
    package let coverage: Coverage
    /// Pairs of features that have met on one message.
    package let pairs: Set<FeaturePair>
    package let eventHash: UInt64
    package let events: Int
    /// Simulated time, in microseconds.
    package let simulated: UInt64
    package let acknowledged: Int
    package let elections: Int
    /// Time from the end of the faults until a healthy majority has served every producer, in microseconds.
    package let recovery: UInt64
    /// Number of nodes that are still down at the end of the run because their data was damaged.
    package let lostNodes: Int
}

extension Simulation {
    func handOver(to machine: Int) {
        guard let leader = machines.first(where: \.isLeader) else { return }
        leader.node?.replica.transferLeadership(to: machines[machine].id)
        finishTurn(leader)
    }

    /// Time limit, in simulated microseconds, for each check after the faults, such as that a majority serves again.
    static let livenessBound: UInt64 = 20_000_000

    /// Executes the whole run in three phases: faults under load, a healthy majority alone, and all nodes that can run.
    package func run() -> SimulationResult {
        var recovery: UInt64 = 0
        boot()
        blockingClient?.prepare()
        if violation == nil {
            nemesis.begin(in: self)
            watchLeader()
            blockingClient?.work(until: plan.safetyPhase)
            _ = run(until: plan.safetyPhase) { false }
        }
        if violation == nil { recovery = converge() }
        backup?.setFault(nil)
        workload.close()
        if violation == nil { blockingClient?.finish() }
        if violation == nil { finish() }
        if violation == nil { backup?.audit() }
        let elections = observer.elections
        if violation == nil { runEnding() }
        coverage[.committedUnflushed] += observer.unflushedCommits
        coverage[.leaderAckLost] += history.lostLeaderAcks
        for machine in machines {
            machine.gateways?.abandon()
            machine.store?.dropAll()
        }
        dropTimers()
        return SimulationResult(
            seed: plan.seed, violation: violation, coverage: coverage, pairs: workload.mixed?.history.pairs ?? [],
            eventHash: eventHash, events: eventCount, simulated: now,
            acknowledged: history.acknowledgedCount + (workload.queues?.history.confirmedCount ?? 0)
                + (workload.rocketMQ?.history.acknowledgedCount ?? 0) + (workload.mixed?.history.confirmedCount ?? 0),
            elections: elections, recovery: recovery, lostNodes: machines.count(where: \.health.isKeptDown))
    }

    /// Runs until `pendingReason` returns nil. After `bound` microseconds, reports the last reason as a violation.
    /// Returns false after a violation.
    ///
    /// The timeout restarts whenever `backlog` reaches a new minimum, because a slow disk with tiny reads may need
    /// longer than `bound` for a large backlog. A backlog that stays the same, or only goes up and down, still fails.
    func wait(
        within bound: UInt64 = livenessBound, for pendingReason: () -> String?, backlog: () -> Int? = { nil }
    ) -> Bool {
        var limit = now + bound
        var smallest = Int.max
        while let wrong = pendingReason() {
            if let left = backlog(), left < smallest {
                smallest = left
                limit = now + bound
            }
            if now >= limit { fail(wrong) }
            _ = run(until: now + 50_000) { false }
            if violation != nil { return false }
        }
        return true
    }

    /// Checks I17: after the faults, a healthy majority must serve without the other nodes.
    private func converge() -> UInt64 {
        logEvent("phase", "liveness", "faults end")
        nemesis.stop(in: self)
        clusterOperator.abandonLostNodes()
        backup?.beginRecovery()
        guard outlastStalls(), endChanges(), workload.upgrade?.finish() ?? true else { return 0 }
        let voters = machines.filter { clusterOperator.membership.voters.contains($0.id.rawValue) }
        let majority = voters.count / 2 + 1
        var core = voters.filter { !$0.health.isKeptDown && !$0.health.isDamaged }
        guard core.count >= majority else {
            fail("only \(core.count) of \(voters.count) voters can run, although only a minority was damaged")
            return 0
        }
        // Keep machines that may have lost entries down, if the other machines form a majority without them.
        let sure = core.filter { !nemesis.mayLackEntries($0) }
        let isFew = networkRandom.chance(perMille: 500)
        if sure.count >= majority {
            core = isFew ? Array(sure.shuffled(using: &networkRandom).prefix(majority)) : sure
        }
        for machine in machines where !core.contains(where: { $0 === machine }) { crash(machine, .killed) }
        for machine in core where !machine.isUp { start(machine) }
        // A torn tail that looks like damage may hide acknowledged entries, so its node rightly waits for all others.
        if core.count(where: { $0.node?.replica.isRejoining == false }) < majority {
            for machine in machines where !machine.isUp { start(machine) }
        }
        let start = now
        let names = core.map { "\($0.id)" }.joined(separator: ", ")
        logEvent("phase", "core", "nodes \(names)")
        guard run(until: now + Self.livenessBound, { self.workload.acknowledgements(since: start) }) else {
            fail("I17: nodes \(names) are connected and healthy, but do not serve")
            return 0
        }
        let recovery = now - start
        return wait(for: { self.workload.sessions.stuckClient(since: start) }) ? recovery : 0
    }

    /// Waits for the current membership change to finish. If it takes long, slows the writers so that the new member
    /// can catch up. Returns false if the change still does not finish.
    private func endChanges() -> Bool {
        if clusterOperator.isIdle { return true }
        logEvent("phase", "members", "all nodes start")
        for machine in machines where !machine.isUp { start(machine) }
        if run(until: now + Self.livenessBound / 2, { self.clusterOperator.isIdle }) { return true }
        logEvent("operator", "slows writers", "\(clusterOperator.jobDescription) takes long")
        // On a slow network, a tenth of the load can still be more than a new member can replicate.
        for factor in [10, 30] as [UInt64] {
            slowdown = factor
            var backlog = (steps: Int.max, entries: UInt64.max)
            while clusterOperator.backlog < backlog {
                backlog = clusterOperator.backlog
                if run(until: now + Self.livenessBound / 2, { self.clusterOperator.isIdle }) { return true }
            }
        }
        fail("I17: \(clusterOperator.jobDescription) does not finish")
        return false
    }

    /// Last phase: starts all nodes, and compares the responses that clients got with the stored data.
    func finish() {
        logEvent("phase", "convergence", "all nodes start")
        for machine in machines where !machine.isUp { start(machine) }
        guard run(until: now + Self.livenessBound, { self.workload.isDrained }) else {
            return fail("I17: values are still unacknowledged long after all faults ended")
        }
        workload.auditOtherProtocols()
        guard violation == nil else { return }
        workload.beginFinalAudit()
        guard run(until: now + Self.livenessBound, { self.workload.isAudited }) else {
            return fail("I17: \(workload.instabilityReason ?? "the topics cannot be read to their end")")
        }
        guard awaitConvergence() else {
            let difference = observer.difference(members) ?? staleAddress
            return fail("I18: \(difference ?? "a node does not start, or a removed node does not stop")")
        }
        compareMembers()
        for broker in members.compactMap({ $0.node?.replica.broker }) {
            if let wrong = QuotaCheck.recount(broker) { fail("I18: \(wrong)") }
        }
        if violation == nil { checkDisks(of: members) }
    }

    /// Waits until all nodes have the same state; returns false on timeout. The wait is extended while the slowest node
    /// makes progress, because catching up one entry at a time may take longer than `livenessBound`.
    private func awaitConvergence() -> Bool {
        let members = members
        var applied: UInt64 = 0
        for _ in 0..<5 {
            let isDone = run(until: now + Self.livenessBound) {
                members.allSatisfy { $0.isUp || $0.health.isKeptDown } && self.haveRemovedEnded
                    && self.observer.difference(members) == nil && self.staleAddress == nil
            }
            let slowest = members.compactMap { $0.node?.replica.appliedIndex }.min() ?? 0
            if isDone || slowest <= applied { return isDone }
            applied = slowest
        }
        return false
    }

    /// Checks I14: each node has the members that were confirmed to the operator.
    private func compareMembers() {
        let expected = clusterOperator.membership
        for machine in members {
            guard let found = machine.node?.replica.membership.configuration.membership, found != expected else {
                continue
            }
            return fail("I14: node \(machine.id) has the members \(found), the operator was told \(expected)")
        }
    }
}
