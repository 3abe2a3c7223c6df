import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastSimulatedIO

/// The bucket of a run with continuous backup, its faults, and an operator who restores the cluster now and then. It
/// has its own random numbers, and the `Nemesis` does not know it: no other rule may depend on the bucket (O5).
final class BackupWorkload {
    let bucket: SimulatedBucket
    /// Nil in a run without remote segments.
    let tiering: TieringWorkload?

    private unowned let simulation: Simulation
    private let plan: BackupPlan
    private let check: BackupCheck
    private var random: SimulationRandom
    private var fault: FaultClass?

    init(simulation: Simulation, plan: BackupPlan) {
        self.simulation = simulation
        self.plan = plan
        random = SimulationRandom(seed: plan.seed)
        bucket = SimulatedBucket(seed: random.next(), clock: simulation.time)
        bucket.pageSize = plan.pageSize
        bucket.faults = .init(nil)
        tiering = plan.tiering.map { TieringWorkload(simulation: simulation, plan: $0) }
        check = BackupCheck(bucket)
        check.sites = [BackupCheck.Site()]
        check.onViolation = { [unowned simulation] in simulation.fail($0) }
        check.onCovered = { [unowned simulation] in simulation.coverage[$0] += 1 }
        // With changes of the members, the size of a majority at the time of a flush is unknown.
        let majority = simulation.plan.spares > 0 ? 1 : simulation.plan.initialVoters / 2 + 1
        check.isFlushed = { [observer = simulation.observer] in observer.machineCount(thatHaveFlushed: $1) >= majority }
        let checking = bucket.onRequest
        bucket.onRequest = { [unowned self] request, mishap in
            if let fault, mishap != nil || fault == .bucketSlow { self.simulation.coverage[fault] += 1 }
            checking?(request, mishap)
        }
        bucket.aim = { [unowned self] in fault == nil ? tiering?.mishap(for: $0) : nil }
        let harmful = FaultClass.dataLossFaults + [.helix, .lowSpace]
        if simulation.plan.faults.contains(where: harmful.contains) { allowGaps() }
    }

    func begin() {
        changeFault()
        tiering?.begin()
        for isNewest in [false, true] {
            simulation.after(random.between(0...simulation.plan.safetyPhase)) { [unowned self] in
                restore(isNewest: isNewest)
            }
        }
    }

    func watch(_ replica: Replica) { check.watch(replica, of: 0) }

    func onEvent(_ event: BrokerEvent) {
        switch event {
        case .backup(.baseBackupStored): simulation.coverage[.baseBackupStored] += 1
        case .backup(.gap): simulation.coverage[.backupGap] += 1
        case .backup(.swept(let deleted, let merged)):
            simulation.coverage[.objectSwept] += deleted
            simulation.coverage[.partsMerged] += merged
        default: break
        }
    }

    func allowGaps() { check.sites[0].excused.insert(.gap) }

    // MARK: Faults

    /// Sets the fault of the bucket; nil for none.
    func setFault(_ new: FaultClass?) {
        if new != fault { simulation.logEvent("bucket", new?.rawValue ?? "healed") }
        fault = new
        bucket.faults = .init(new)
    }

    private func changeFault() {
        guard simulation.nemesis.isActive, !plan.faults.isEmpty else { return }
        setFault(random.chance(perMille: 500) ? random.pick(plan.faults) : nil)
        simulation.after(random.between(300_000...3_000_000)) { [unowned self] in changeFault() }
    }

    func beginRecovery() { setFault(plan.isDownInRecovery ? .bucketSilent : nil) }

    // MARK: Restores

    private func restore(isNewest: Bool) {
        guard let entry = check.restore(0, isNewest: isNewest, using: &random) else { return }
        simulation.coverage[.backupRestored] += 1
        simulation.logEvent("operator", "restores", "entry \(entry)")
    }

    /// Heals the bucket. All entries so far must then become restorable, and all garbage remote segments must go (O6).
    func audit() {
        setFault(nil)
        let goal = check.sites[0].lastChange
        let hasCaughtUp = simulation.wait {
            check.lag(of: 0, goal: goal)
        } backlog: {
            check.sites[0].timeline.map { Int(goal - min(goal, $0.mark)) }
        }
        guard hasCaughtUp else { return }
        restore(isNewest: false)
        restore(isNewest: true)
        awaitSweep()
    }

    private func awaitSweep() {
        var garbage = check.garbageRemoteSegments(of: 0)
        var unlogged = check.unloggedRemoteSegments(of: 0)
        // A sweep lists and deletes all older objects first, one request at a time.
        _ = simulation.wait(within: 3 * Simulation.livenessBound) {
            garbage.removeAll { bucket.contents($0) == nil }
            if !unlogged.isEmpty { unlogged = unlogged.filter(Set(check.unloggedRemoteSegments(of: 0)).contains) }
            return (garbage.first ?? unlogged.first).map { "O6: no sweep deletes \($0), which nothing needs" }
        } backlog: {
            bucket.names.count
        }
    }
}
