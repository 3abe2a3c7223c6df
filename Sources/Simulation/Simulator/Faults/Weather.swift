import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Watches the effects of the faults, for rules that hold only after a node was cut off, or while all nodes are well.
final class Weather {
    /// Time between two looks at the cluster, in microseconds.
    private static let interval: UInt64 = 50_000
    /// Time for which `delayFrames` holds frames back, in microseconds.
    private static let shortDelay: UInt64 = 100_000

    private unowned let simulation: Simulation
    private let history: RocketMQHistory
    /// Number of faults and process starts at the last look. It shows what has come and gone between two looks.
    private var disturbances = 0
    private var calmStart: UInt64?
    /// Time until which `delayFrames` holds frames back.
    private var delayEnd: UInt64 = 0

    init(simulation: Simulation, history: RocketMQHistory) {
        self.simulation = simulation
        self.history = history
    }

    func begin() {
        let machines = simulation.machines
        for machine in machines where machines.allSatisfy({ $0.transport?.connections[machine.id] == nil }) {
            // A leader keeps its connection to itself, so its own requests may still wait there.
            if !machine.isLeader { history.isolations.record(machine.number, at: simulation.now) }
        }
        for machine in machines { history.clockError = max(history.clockError, simulation.error(of: machine.clock)) }
        update()
        simulation.after(Self.interval) { [unowned self] in begin() }
    }

    /// Holds the frames from one machine to another back for a moment, so that a new leader hears of that node late.
    /// The nodes still count as well, because the delay is short and rare.
    func delayFrames(from: Int, to: Int) {
        guard simulation.now > delayEnd + 5 * Self.shortDelay else { return }
        delayEnd = simulation.now + Self.shortDelay
        let link = simulation.pairs[simulation.pair(from, to)]
        link.lastArrival[link.direction(from: from)] = delayEnd
    }

    /// Time since which all nodes run and are connected, without any lasting fault; nil if that is not so now. An old
    /// copy counts as a fault for as long as it ignores the leader.
    var calmSince: UInt64? {
        update()
        return calmStart
    }

    private func update() {
        let now = simulation.now
        let nemesis = simulation.nemesis
        let count = simulation.machines.reduce(nemesis.faultCount) { $0 + $1.incarnation }
        let latest = max(now + simulation.plan.latency.upperBound, delayEnd)
        let isCalm =
            count == disturbances && nemesis.isIdle && simulation.plan.spares == 0 && !simulation.hasSlowLinks
            && simulation.machines.allSatisfy { $0.isUp && !$0.isPaused && $0.node?.replica.isOldCopy == false }
            && simulation.pairs.allSatisfy { $0.connection != nil && $0.lastArrival.allSatisfy { $0 <= latest } }
        disturbances = count
        calmStart = isCalm ? calmStart ?? now : nil
    }
}

extension Simulation {
    /// Time by which a clock can bring a deadline forward, in microseconds. A clock that has jumped ahead cannot. One
    /// that has jumped back can, if a new process knows too few other clocks. Drift counts for the reading of a clock,
    /// and for the monotonic clock that advances this reading.
    func error(of clock: MachineClock) -> UInt64 {
        if clock.wallOffsetMilliseconds < 0 { return plan.safetyPhase }
        let drifted = clock.wallMilliseconds - clock.wallOffsetMilliseconds - time.wallMilliseconds
        return 20_000 + 4 * drifted.magnitude.converted(from: .milliseconds, to: .microseconds)
    }
}
