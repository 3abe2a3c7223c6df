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

    /// Pauses the leader until it is deposed, and then gives it a new client. For three nodes, with leader 1:
    /// 1. Node 1 is cut off and paused. Node 2 is elected, and its clients take and ack messages.
    /// 2. Node 1 resumes, and believes that it still leads. It must not give these messages to a new client.
    ///
    /// A RocketMQ consumer that holds a lock sleeps for as long. Node 1 must not renew that lock afterwards.
    func freezeLeader(in simulation: Simulation) {
        guard let leader = simulation.machines.first(where: { $0.isLeader && !$0.isPaused }) else { return }
        let (duration, incarnation) = (random.between(800_000...2_000_000), leader.incarnation)
        recordFault(.leaderFrozen, in: simulation, "node \(leader.id)")
        isolate(leader.number, withClients: false, for: duration + 500_000, in: simulation)
        leader.pause(until: simulation.now + duration)
        // Break the leader's client connections: their requests would add uncommitted entries that block new clients.
        for socket in simulation.sockets where socket.machine == leader.number { socket.isBroken = true }
        let wakeLockHolder = simulation.workload.rocketMQ?.suspendLockHolder(renewingAt: leader.number)
        scheduleHeal(after: duration, in: simulation) {
            defer { wakeLockHolder?() }
            guard leader.incarnation == incarnation else { return }
            simulation.resume(leader)
            simulation.workload.queues?.connectConsumer(to: leader.number)
        }
    }
}
