import HoldfastAMQPGateway
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastRocketMQGateway
import HoldfastSimulatedIO

/// One run: production nodes on simulated machines, with clients, faults and checks. It depends only on the seed.
package final class Simulation {
    package internal(set) var plan: SimulationPlan
    /// Factor by which all writing clients lengthen their pauses between requests.
    var slowdown: UInt64 = 1
    /// True during the `Ending`: clients get no more events, and their checks do not run.
    private var areClientsStopped = false
    /// Node whose links are limited during the `Ending`, and their bytes in a millisecond.
    var slowLink: (node: NodeID, bandwidth: Int)?
    let time = VirtualClock()
    var queue = EventQueue()
    var trace = SimulationTrace()
    let machines: [Machine]
    let pairs: [LinkPair]
    var sockets: [ClientSocket] = []
    /// Number of faults that block client connections, for each machine.
    var clientBlocks: [Int] = []
    let history = History()
    let transactionHistory = TransactionHistory()
    let groupHistory = GroupHistory()
    var topicHistory = TopicHistory()
    let observer: ClusterObserver
    let majorityCheck = MajorityCheck()
    package internal(set) var coverage = Coverage()
    var networkRandom: SimulationRandom
    var diskRandom: SimulationRandom
    var nemesis: Nemesis
    private(set) lazy var workload = Workload(simulation: self, random: workloadRandom)
    private let workloadRandom: SimulationRandom
    private(set) lazy var clusterOperator = ClusterOperator(simulation: self)
    /// Nil in a run without continuous backup.
    private(set) lazy var backup = plan.backup.map { BackupWorkload(simulation: self, plan: $0) }
    /// Events that have arrived during the pause of a machine, in order, by its number.
    private var heldEvents: [Int: [SimulationEvent]] = [:]
    /// Closures that `after` has scheduled, by token; nil for an unused token.
    private var timers: [(() -> Void)?] = []
    /// Tokens that can be reused.
    private var freeTimers: [Int] = []
    package private(set) var violation: String?
    package weak var blockingClient: (any BlockingClient)?
    let cluster = ClusterID(high: 0x486f_6c64, low: 0x6661_7374)

    package init(plan: SimulationPlan, trace sink: ((UInt64, String, String, String) -> Void)? = nil) {
        self.plan = plan
        var random = SimulationRandom(seed: plan.seed ^ 0x7369_6d75_6c61_7465)
        networkRandom = random.fork()
        diskRandom = random.fork()
        nemesis = Nemesis(random: random.fork(), plan: plan)
        let count = plan.machines + plan.spares
        observer = ClusterObserver(machines: count)
        trace.sink = sink
        var machines: [Machine] = []
        for number in 0..<count {
            let seed = random.next()
            machines.append(
                Machine(
                    id: NodeID(UInt32(number + 1)), disk: SimulatedDisk(seed: seed), time: time,
                    entropy: SeededEntropy(seed: seed ^ 0x5851_f42d_4c95_7f2d),
                    data: number < plan.initialVoters ? .own : .none))
        }
        self.machines = machines
        clientBlocks = Array(repeating: 0, count: count)
        pairs = (0..<count).flatMap { low in (low + 1..<max(count, low + 1)).map { LinkPair(low: low, high: $0) } }
        workloadRandom = random.fork()
    }

    package var now: UInt64 { time.microseconds }
    package var eventHash: UInt64 { trace.hash }
    package var eventCount: Int { trace.events }

    package func fail(_ reason: String) {
        guard violation == nil else { return }
        violation = reason
        logEvent("checker", "VIOLATION", reason)
    }

    package func logEvent(_ who: @autoclosure () -> String, _ what: String, _ detail: @autoclosure () -> String = "") {
        trace.logEvent(now, who(), what, detail())
    }

    // MARK: Events

    func schedule(_ event: SimulationEvent, after delay: UInt64) { queue.add(event, at: now + delay) }

    /// Calls `body` after `delay` microseconds.
    package func after(_ delay: UInt64, _ body: @escaping () -> Void) {
        if !areClientsStopped { addTimer(delay, body) }
    }

    private func addTimer(_ delay: UInt64, _ body: @escaping () -> Void) {
        let token = freeTimers.popLast() ?? timers.count
        if token == timers.count { timers.append(body) } else { timers[token] = body }
        schedule(.timer(token), after: delay)
    }

    /// Drops the timers of a finished run, because their closures can form reference cycles with this simulation.
    func dropTimers() { timers = timers.map { _ in nil } }

    func stopClients() {
        areClientsStopped = true
        dropTimers()
    }

    /// Handles the next event. Returns false if there is none, or after a violation.
    func step() -> Bool {
        guard violation == nil, let entry = queue.pop() else { return false }
        time.microseconds = max(now, entry.time)
        handle(entry.event)
        return violation == nil
    }

    /// Runs until `isDone` returns true. Returns false if the time `limit` or a violation comes first.
    func run(until limit: UInt64, _ isDone: () -> Bool) -> Bool {
        while !isDone() {
            guard let next = queue.nextTime, next <= limit else {
                time.microseconds = max(now, limit)
                return isDone()
            }
            if !step() { return false }
        }
        return true
    }

    private func handle(_ event: SimulationEvent) {
        switch event {
        case .tick(let machine, let incarnation): tick(machine, incarnation, event)
        case .diskWork(let machine, let incarnation, let thread): runDisk(machine, incarnation, thread, event)
        case .frame(let from, let to, let connection, let bytes): frameArrived(from, to, connection, bytes, event)
        case .link(let end, let peer, let connection, let isUp):
            linkChanged(end, peer, connection, isUp: isUp, event)
        case .connect(let pair): connect(pair)
        case .linkTimeout(let pair, let connection): linkTimeout(pair, connection)
        case .request where areClientsStopped, .response where areClientsStopped, .closed where areClientsStopped: break
        case .request(let socket, let bytes): requestArrived(socket, bytes, event)
        case .response(let socket, let bytes): responseArrived(socket, bytes)
        case .closed(let socket): socketClosed(socket)
        case .timer(let token): timerEnded(token)
        case .start(let machine): if !machines[machine].isUp { start(machines[machine]) }
        case .nemesis: nemesis.injectNext(in: self)
        case .heal(let number): nemesis.heal(number, in: self)
        }
    }

    private func timerEnded(_ token: Int) {
        trace.event(now, 9, 0, 0)
        let body = timers[token]
        timers[token] = nil
        freeTimers.append(token)
        body?()
    }

    /// Returns the machine if its process `incarnation` is running (nil: any process). Returns nil if the process has
    /// exited, or is paused; a paused process gets `event` when it resumes.
    func process(_ number: Int, _ incarnation: Int?, _ event: SimulationEvent) -> Machine? {
        let machine = machines[number]
        guard machine.isUp, incarnation == nil || machine.incarnation == incarnation else { return nil }
        guard machine.isPaused else { return machine }
        heldEvents[number, default: []].append(event)
        return nil
    }

    private func tick(_ number: Int, _ incarnation: Int, _ event: SimulationEvent) {
        guard let machine = process(number, incarnation, event) else { return }
        trace.event(now, 1, number, 0)
        while machine.store?.deliverNext() == true {}
        machine.transport?.tick()
        machine.tick()
        finishTurn(machine)
        scheduleTick(machine)
    }

    private func scheduleTick(_ machine: Machine) {
        guard machine.isUp else { return }
        let tick = UInt64(plan.settings.replication.tickMilliseconds).converted(from: .milliseconds, to: .microseconds)
        let interval = machine.clock.simulatedDuration(tick)
        schedule(.tick(machine: machine.number, incarnation: machine.incarnation), after: interval)
    }

    /// Ends a turn of the machine's event loop, and checks the invariants. Call it after each event on the machine.
    func finishTurn(_ machine: Machine) {
        let work = machine.endTurn()
        if !areClientsStopped { workload.observe(machine) }
        if let replica = machine.node?.replica, let wrong = majorityCheck.check(replica) { fail(wrong) }
        let budget = plan.settings.replication.stepsPerTurn
        if let wrong = MessageLedger.checkTurn(steps: work.steps, budget: budget) { fail(wrong) }
        if work.isCutShort { takeAnotherTurn(machine) }
        if machine.isLeader, machine.node?.replica.diskQuotas.isExceeded == true { coverage[.diskQuotaExceeded] += 1 }
        if machine.disk.isWithoutPower { return crash(machine, .power) }
        if let fault = machine.node?.replica.fault { return processExited(machine, fault) }
        if machine.node?.replica.membership.removedAt != nil { leave(machine) }
        if let reason = observer.check(at: machine) { fail(reason) }
        if let reason = checkLogTime(at: machine) { fail(reason) }
        if work.steps > 0, let broken = machine.node?.replica.leader?.queues?.checkInvariants(onlyRecent: true) {
            fail("queue state: \(broken)")
        }
    }

    private func takeAnotherTurn(_ machine: Machine) {
        coverage[.budgetSpent] += 1
        addTimer(100) { [unowned self, incarnation = machine.incarnation] in
            if machine.isUp, !machine.isPaused, machine.incarnation == incarnation { self.finishTurn(machine) }
        }
    }

    // MARK: Processes

    func boot() {
        for machine in machines where machine.data == .own {
            format(machine, initialVoters: clusterOperator.membership)
            start(machine)
        }
        for pair in pairs.indices where [pairs[pair].low, pairs[pair].high].allSatisfy({ machines[$0].data == .own }) {
            schedule(.connect(pair: pair), after: 1000)
        }
        if plan.initialVoters < plan.machines { grow() }
        workload.begin()
        backup?.begin()
    }

    func start(_ machine: Machine) {
        guard !machine.health.isKeptDown, machine.data != .none else { return }
        machine.incarnation += 1
        machine.isLeaving = false
        machine.isUnreachable = false
        machine.foreignPeers = []
        machine.isThreadBusy = Array(repeating: false, count: DiskThread.allCases.count)
        machine.disk.hasFailedPartialWrite = false
        trace.event(now, 2, machine.number, machine.incarnation)
        nemesis.starting(machine, in: self)
        do throws(NodeError) {
            let rack = plan.hasSessionsAndRacks ? Fetcher.rack(ofMachine: machine.number) : ""
            let advertisement = Advertisement.simulated(machine.id, rack: rack, moves: machine.moves)
            plan.settings.peers = Array(1...MemberID(plan.machines)) + clusterOperator.membership.voters
            plan.settings.startupWait = .milliseconds(200)
            let (node, findings) = try machine.start(
                plan.settings, over: self, advertisement: advertisement,
                store: backup?.bucket.connect(sender: machine.number)
            ) { [unowned self, unowned machine] in self.scheduleDisk(machine, $0) }
            for finding in findings { logEvent("node \(machine.id)", "found", "\(finding)") }
            install(node, on: machine)
            if machine.data == .lost { return fail("node \(machine.id) started although its data is lost") }
            if let wrong = checkRecovery(of: machine, node.replica.log) { return fail(wrong) }
        } catch {
            return startFailed(machine, error)
        }
        logEvent("node \(machine.id)", "started", "incarnation \(machine.incarnation)")
        scheduleTick(machine)
        finishTurn(machine)
    }

    /// Checks I7 after a start. Durable entries may be missing only after damage, and only if the node has noticed
    /// that (`LostEntries.md`). A node that was only killed must keep its full vote.
    private func checkRecovery(of machine: Machine, _ log: LogStore) -> String? {
        let health = machine.health
        machine.health.countedLosses = log.lossCount
        machine.health.lastBoot = machine.disk.cacheIdentity
        machine.health.isNewlyDamaged = false
        let hasCountedLoss = log.isRejoining && log.lossCount > health.countedLosses
        if health.isDamaged || health.hasBadEntry { return hasCountedLoss ? nil : observer.checkDurability(machine) }
        if let lost = log.damagedRanges.first {
            return "I7: node \(machine.id) has lost entry \(lost.first), and nothing was damaged"
        }
        if hasCountedLoss, !log.isOldCopy, !health.mayFail, health.lastBoot == machine.disk.cacheIdentity {
            return "I17: node \(machine.id) rejoins, although it was only killed"
        }
        return observer.checkDurability(machine)
    }

    private func install(_ node: Node, on machine: Machine) {
        plan.subscriptions?.configure(node.replica)
        let (hub, _) = machine.serve(
            plan.gateways, kafka: plan.kafka, amqp: AMQPSettings(), rocketMQ: plan.rocketMQSettings,
            ticksPerGatewayTick: 3)
        blockingClient?.configure(hub)
        machine.runtime?.onRoleChange = { [unowned self, unowned machine] change in
            self.trace.mix(change.term)
            self.logEvent("node \(machine.id)", "\(change.role)", "term \(change.term)")
            if change.role == .leader { self.observer.becameLeader(machine, term: change.term) }
        }
        node.replica.callbacks.onEvent = { [unowned self, unowned machine] event in
            switch event {
            case .writesBlocked: self.coverage[.lowSpace] += 1
            case .otherClusterRefused(let peer), .otherGenerationRefused(let peer): machine.foreignPeers.insert(peer)
            case .prefixDeleted where machine.node?.replica.diskSpace.lastReading?.isLow == true:
                guard let replica = machine.node?.replica, replica.appliedIndex > replica.lastIndex else { break }
                self.coverage[.deletedEarly] += 1
            case .rejoined: self.coverage[.rejoined] += 1
            case .snapshotReceived(let index, _): self.observer.received(snapshot: index, machine)
            case .statesDiffer(let found, let index):
                self.fail("I27: the states of nodes \(found.outvoted + found.disputed) differ at entry \(index)")
            default: break
            }
            self.workload.queues?.countCoverage(of: event)
            self.logEvent("node \(machine.id)", "event", "\(event)")
        }
        node.replica.brokerCallbacks.onEvent = { [unowned self, unowned machine] event in
            switch event {
            case .cleaned: self.coverage[.partitionCleaned] += 1
            case .rewritten: self.coverage[.segmentsRewritten] += 1
            case .replacementRefused: self.coverage[.replacementRefused] += 1
            case .backup: self.backup?.onEvent(event)
            case .transactionsTimedOut: break
            }
            self.workload.queues?.countCoverage(of: event)
            self.logEvent("node \(machine.id)", "event", "\(event)")
        }
        node.replica.queueEnvironment.onLogEvent = { [unowned self, unowned machine] event in
            self.logEvent("node \(machine.id)", "event", "queues(\(event))")
        }
        observer.started(machine)
        majorityCheck.watch(node)
        backup?.watch(node.replica)
    }

    private func startFailed(_ machine: Machine, _ error: NodeError) {
        logEvent("node \(machine.id)", "no start", "\(error)")
        if machine.data == .lost, case .notFormatted = error { return refused(machine, .lostDisk) }
        if machine.disk.isWithoutPower {
            nemesis.recordPowerLoss(machine.disk.losePower(), in: self)
            return schedule(.start(machine: machine.number), after: 100_000)
        }
        machine.disk.killProcess()
        if machine.health.mayFail, error.isDiskFailure(damaged: machine.health.isDamaged) {
            return schedule(.start(machine: machine.number), after: 500_000)
        }
        guard machine.health.isDamaged, case .log(let log) = error, log.isLoss else {
            return fail("node \(machine.id) does not start: \(error)")
        }
        machine.health.isKeptDown = true
    }

    private func processExited(_ machine: Machine, _ fault: NodeError) {
        logEvent("node \(machine.id)", "stopped", "\(fault)")
        crash(machine, .killed)
        if machine.data == .falseInitialVoter, case .wrongDataDirectory = fault {
            return refused(machine, .lostDiskAsInitialVoter)
        }
        // A removed node may correctly stop because all the members it knew now have new data directories.
        if case .wrongDataDirectory = fault, clusterOperator.hasRemoved(machine) { return }
        if case .stateFetched = fault {
            coverage[.stateFetched] += 1
            if !machine.health.isDamaged {
                return fail("node \(machine.id) has lost its snapshot, and nothing was damaged")
            }
        }
        let health = machine.health
        if case .damageWithoutIndex = fault, !health.isDamaged, !health.hasBadEntry, !health.mayFail {
            return fail("node \(machine.id) cannot locate its entries, and nothing was damaged")
        }
        if fault.requiresRestart { return schedule(.start(machine: machine.number), after: 1_000) }
        // A disk call may fail after an injected fault, or when it writes only a part of an unreadable block.
        if health.mayFail || machine.disk.hasFailedPartialWrite, fault.isDiskFailure(damaged: health.isDamaged) {
            return schedule(.start(machine: machine.number), after: 300_000)
        }
        fail("node \(machine.id) stopped: \(fault)")
    }

    enum Crash { case killed, power }

    func crash(_ machine: Machine, _ how: Crash) {
        guard machine.isUp else { return }
        trace.event(now, 3, machine.number, how == .power ? 1 : 0)
        logEvent("node \(machine.id)", how == .power ? "power lost" : "killed")
        let wasWithoutPower = machine.disk.isWithoutPower
        for socket in sockets where socket.machine == machine.number { socket.onProcessEnding() }
        nemesis.recordPowerLoss(machine.crash(losesPower: how == .power), in: self)
        heldEvents[machine.number] = nil
        breakLinks(machine, isSilent: how == .power)
        breakSockets(machine, isSilent: how == .power || machine.isUnreachable)
        if wasWithoutPower { schedule(.start(machine: machine.number), after: nemesis.restartDelay()) }
    }

    func resume(_ machine: Machine) {
        guard machine.isUp, machine.isPaused else { return }
        logEvent("node \(machine.id)", "resumed")
        // Events that arrived during the pause are handled before all later ones.
        machine.resume()
        queue.addFirst(heldEvents.removeValue(forKey: machine.number) ?? [], at: now)
    }

    // MARK: Disks

    func scheduleDisk(_ machine: Machine, _ thread: DiskThread) {
        guard !machine.isThreadBusy[thread.rawValue] else { return }
        machine.isThreadBusy[thread.rawValue] = true
        let latency = diskRandom.between(plan.diskLatency) + machine.diskDelay
        let start = max(now, machine.stalledUntil)
        queue.add(
            .diskWork(machine: machine.number, incarnation: machine.incarnation, thread), at: start + latency)
    }

    private func runDisk(_ number: Int, _ incarnation: Int, _ thread: DiskThread, _ event: SimulationEvent) {
        guard let machine = process(number, incarnation, event) else { return }
        if machine.stalledUntil > now { return queue.add(event, at: machine.stalledUntil) }
        trace.event(now, 4, number, thread.rawValue)
        machine.isThreadBusy[thread.rawValue] = false
        if machine.hungThreads.contains(thread) { return }
        let isLeft: Bool
        switch thread {
        case .writer:
            // The log-writer thread of a server also handles several batches at once.
            for _ in 0..<(1 + diskRandom.below(4)) where machine.queue.runNextBatch() {}
            isLeft = machine.queue.pendingBatches > 0
        case .reader:
            machine.queue.runNextRead()
            isLeft = machine.queue.pendingReads > 0
        case .jobs:
            machine.queue.runNextJob()
            isLeft = machine.queue.pendingJobs > 0
        }
        finishTurn(machine)
        if isLeft, machine.isUp, machine.incarnation == incarnation { scheduleDisk(machine, thread) }
    }
}

extension NodeError {
    /// Whether a failed disk call must have caused this error. If the disk is `damaged`, an unreadable entry does not
    /// count, because the damage can explain it.
    fileprivate func isDiskFailure(damaged: Bool) -> Bool {
        switch self {
        case .disk, .log(.disk): true
        case .unreadableEntry: !damaged
        default: false
        }
    }
}
