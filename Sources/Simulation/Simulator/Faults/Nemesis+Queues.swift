import HoldfastBytes
import HoldfastPorts
import HoldfastQueueSessions
import HoldfastSimulatedIO

/// Points at which a client of a queue relies on a log entry that may be only a few milliseconds old.
enum QueueCrashPoint: CaseIterable {
    case confirmed, acksCommitted
    /// A burst of new messages has arrived. So the leader has probably just raised `QueueState.deliveredLimit`, which
    /// decides after a failover which messages are flagged as redelivered. Or a retry has left its delay queue.
    case flooded
    /// The entries of a publish or a transaction are being written to the disks.
    case storing
}

extension Nemesis {
    /// Called when a client reaches `point`. Cuts the power of all machines if `crashAtAnswer` is armed for that point.
    func onCrashPoint(_ point: QueueCrashPoint, in simulation: Simulation) {
        guard armedCrashPoints.remove(point) != nil else { return }
        let span = 2 * simulation.plan.latency.upperBound + simulation.plan.diskLatency.upperBound
        simulation.after(point == .storing ? random.between(0...span) : 0) { [unowned self] in
            guard self.isActive else { return }
            self.recordFault(.crashAtAnswer, in: simulation, "\(point)")
            self.stopProcesses(.powerAll, in: simulation)
        }
    }

    /// Chooses a client for the fault `cutAtRequest`. A `SteppingClient` is chosen more often, because its checks are
    /// exact.
    func armCut(in simulation: Simulation) {
        let all = simulation.workload.sessions.connected
        guard !all.isEmpty else { return }
        let exact = all.filter { $0 is SteppingClient }
        armedClients.insert(random.pick(!exact.isEmpty && random.chance(perMille: 500) ? exact : all).name)
    }

    /// Called when a client sends bytes. If it was chosen, its node loses the leader before or just after the commit.
    func onRequest(of client: AMQPClient, in simulation: Simulation) {
        guard armedClients.remove(client.name) != nil else { return }
        let span = 4 * simulation.plan.latency.upperBound + simulation.plan.diskLatency.upperBound
        simulation.after(random.between(0...span)) { [unowned self, machine = client.machine] in
            if self.isActive { self.cutFromLeader(machine, in: simulation) }
        }
    }

    private func cutFromLeader(_ machine: Int, in simulation: Simulation) {
        guard let leader = simulation.machines.first(where: { $0.isLeader && !$0.isPaused }) else { return }
        recordFault(.cutAtRequest, in: simulation, "node \(machine + 1) from node \(leader.id)")
        let duration = random.between(100_000...800_000)
        if leader.number == machine { return isolate(machine, withClients: false, for: duration, in: simulation) }
        guard random.chance(perMille: 600) else {
            simulation.crash(leader, .killed)
            return scheduleHeal(after: duration, in: simulation) { if !leader.isUp { simulation.start(leader) } }
        }
        simulation.breakLink(simulation.pair(machine, leader.number), noticedWithin: 100...5_000)
        // With stalled disks, the link is back before the commit.
        let stalled = random.chance(perMille: 400) ? simulation.machines : []
        for other in stalled { other.stalledUntil = max(other.stalledUntil, simulation.now + duration / 3) }
        // Register an empty fault for `duration`. Otherwise `Weather` would consider the cluster free of faults.
        scheduleHeal(after: duration, in: simulation) {}
    }

    /// Isolates a node until its sessions are lost, if the run's faults include network partitions.
    func isolateBeyondSessionTimeout(_ machine: Int, in simulation: Simulation) {
        let partitions: [FaultClass] = [
            .isolateLeader, .isolateFollower, .isolateLeaderAndClients, .cutLink, .cutOneWay, .flapping, .leaderRelay,
            .leaderFrozen, .cutAtRequest,
        ]
        guard isActive, plan.faults.contains(where: partitions.contains) else { return }
        let timeouts = plan.sessions.timeouts
        // The leader needs up to 1.5 s to notice the silence, and may have to be elected first.
        let timeout = min(timeouts.close, timeouts.publisher + .seconds(2)) + .milliseconds(700)
        let duration = UInt64(timeout.wholeMilliseconds).converted(from: .milliseconds, to: .microseconds)
        let fault: FaultClass = simulation.machines[machine].isLeader ? .isolateLeader : .isolateFollower
        recordFault(fault, in: simulation, "node \(machine + 1)")
        isolate(machine, withClients: false, for: duration, in: simulation)
    }

    /// Pauses the leader until it is deposed, and then lets a client ask it. For three nodes, with leader 1:
    /// 1. Node 1 is cut off and paused. Node 2 is elected, and its clients take and ack messages.
    /// 2. Node 1 resumes, and believes that it still leads. It must not give these messages to its client.
    ///
    /// A RocketMQ consumer that holds a lock sleeps for as long. Node 1 must not renew that lock afterwards.
    func freezeLeader(in simulation: Simulation) {
        guard let leader = simulation.machines.first(where: { $0.isLeader && !$0.isPaused }) else { return }
        guard let sleeper = simulation.workload.queues?.connectSleeper(to: leader.number) else {
            return freeze(leader, with: nil, in: simulation)
        }
        // The client connects first, because a deposed leader cannot open a session.
        simulation.after(60_000) { [unowned self] in
            if self.isActive, leader.isLeader, !leader.isPaused { self.freeze(leader, with: sleeper, in: simulation) }
        }
    }

    private func freeze(_ leader: Machine, with sleeper: QueueConsumer?, in simulation: Simulation) {
        let duration = random.between(800_000...2_000_000)
        let incarnation = leader.incarnation
        recordFault(.leaderFrozen, in: simulation, "node \(leader.id)")
        isolate(leader.number, withClients: false, for: duration + 500_000, in: simulation)
        leader.pause(until: simulation.now + duration)
        // Break the leader's other connections: their requests would add uncommitted entries that block the sleeper.
        for socket in simulation.sockets where socket.machine == leader.number && socket.client != sleeper?.name {
            socket.isBroken = true
        }
        let wakeLockHolder = simulation.workload.rocketMQ?.suspendLockHolder(renewingAt: leader.number)
        scheduleHeal(after: duration, in: simulation) {
            defer { wakeLockHolder?() }
            guard leader.incarnation == incarnation else { return }
            simulation.resume(leader)
            sleeper?.wake()
        }
    }
}
