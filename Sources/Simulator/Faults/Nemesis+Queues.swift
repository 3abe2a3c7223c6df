import HoldfastSimulatedIO

/// Points at which a client of a queue relies on a log entry that may be only a few milliseconds old.
enum QueueCrashPoint: CaseIterable {
    case confirmed, acksCommitted
    /// Several messages have arrived together for the first time, so the leader has probably raised its limit of
    /// delivered messages.
    case flooded
    /// The parts of a publish or a transaction are on their way to the disks.
    case storing
}

extension Nemesis {
    /// Called by clients. If the fault `crashAtAnswer` waits for this point, all machines lose power.
    func onCrashPoint(_ point: QueueCrashPoint, in simulation: Simulation) {
        guard armedCrashPoints.remove(point) != nil else { return }
        let span = 2 * simulation.plan.latency.upperBound + simulation.plan.diskLatency.upperBound
        simulation.after(point == .storing ? random.between(0...span) : 0) { [unowned self] in
            guard self.isActive else { return }
            self.recordFault(.crashAtAnswer, in: simulation, "\(point)")
            self.stopProcesses(.powerAll, in: simulation)
        }
    }

    /// Schedule for three nodes, of which node 1 leads:
    /// 1. Node 1 is cut off and paused. Node 2 is elected, and its clients take and ack messages.
    /// 2. Node 1 resumes, and believes that it still leads. It must not give these messages to a new client.
    func freezeLeader(in simulation: Simulation) {
        guard let leader = simulation.machines.first(where: { $0.isLeader && !$0.isPaused }) else { return }
        let (duration, incarnation) = (random.between(800_000...2_000_000), leader.incarnation)
        recordFault(.leaderFrozen, in: simulation, "node \(leader.id)")
        isolate(leader.number, withClients: false, for: duration + 500_000, in: simulation)
        leader.pause(until: simulation.now + duration)
        // Break its old connections. Their requests would become log entries that never commit, and block new clients.
        for socket in simulation.sockets where socket.machine == leader.number { socket.isBroken = true }
        scheduleHeal(after: duration, in: simulation) {
            guard leader.incarnation == incarnation else { return }
            simulation.resume(leader)
            simulation.workload.queues?.connectConsumer(to: leader.number)
        }
    }
}
