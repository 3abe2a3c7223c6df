import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

/// Three nodes without gateways, whose leaders write entries. It checks that no committed entry is replaced. Its runs
/// are many times as fast as a `Simulation`, so they reach rare orders of faults.
final class BareCluster: CommitWaiter {
    let cluster: SimulatedCluster
    var random: SimulationRandom
    /// Whether an operator has accepted a loss. Nodes may then commit different entries at one index.
    var isLossAccepted = false
    /// Newest entry that any node has committed.
    private(set) var committed = Position.zero
    /// Last flushed entry of each machine, when it last ran.
    private(set) var flushed: [NodeID: Position] = [:]

    private let trace: ((UInt64, String, String, String) -> Void)?
    /// Chain checksum of each committed entry.
    private var chains: [UInt64: UInt64] = [:]
    private(set) var committedMembers = Membership(voters: [])
    private(set) var committedMembersIndex: UInt64 = 0
    /// Leader of the highest term so far; nil if it has stopped since its election.
    private(set) var lastLeader: (machine: Machine, term: Term)?
    private var lastLedTerm: Term = 0
    private var checkedCommits: [NodeID: UInt64] = [:]
    /// Last entry of each running node that it has stored as committed.
    private var protected: [NodeID: LogPoint] = [:]

    var machines: [Machine] { cluster.members }
    var replicas: [Replica] { machines.compactMap { $0.node?.replica } }

    /// Formats and starts the nodes. Those above `initialVoters` wait to be added.
    init(seed: UInt64, initialVoters: UInt32, trace: ((UInt64, String, String, String) -> Void)?) throws {
        var settings = NodeSettings()
        settings.peers = [1, 2, 3]
        settings.log.segmentBytes = 16 << 10
        settings.tickMilliseconds = 100
        settings.raft.electionTicks = 5
        settings.raft.heartbeatTicks = 1
        settings.raft.maximumAppendBytes = 1 << 10
        if seed % 3 == 0 { settings.snapshotIntervalEntries = 20 }
        cluster = SimulatedCluster(empty: 3, seed: seed, settings: settings)
        random = SimulationRandom(seed: seed)
        self.trace = trace
        for machine in machines {
            let voters = machine.id.rawValue <= initialVoters ? Array(1...initialVoters) : []
            try machine.format(cluster.id, initialVoters: Membership(voters: voters), settings.log)
            try start(machine)
        }
    }

    func log(_ machine: Machine, _ event: String, _ detail: @autoclosure () -> String = "") {
        trace?(cluster.clock.microseconds, "node \(machine.id)", event, detail())
    }

    func start(_ machine: Machine) throws {
        guard !machine.isUp else { return }
        try cluster.start(machine)
        log(machine, "starts", machine.node?.replica.raft.description ?? "")
        machine.node?.replica.callbacks.onEvent = { [unowned self, unowned machine] in log(machine, "event", "\($0)") }
        try check(machine)
    }

    func stop(_ machine: Machine, losesPower: Bool = false) {
        guard machine.isUp else { return }
        log(machine, losesPower ? "loses power" : "is killed", machine.node?.replica.raft.description ?? "")
        checkedCommits[machine.id] = nil
        protected[machine.id] = nil
        if lastLeader?.machine === machine { lastLeader = nil }
        cluster.crash(machine, losesPower: losesPower)
    }

    /// Restarts a node with an empty directory that waits to be added.
    func replaceDisk(of machine: Machine) throws {
        stop(machine)
        try cluster.replaceDisk(of: machine, initialVoters: Membership(voters: []))
        try start(machine)
    }

    /// Index of the commit that a running node would still know after `kill -9`; nil while it has writes to do.
    func storedCommit(of machine: Machine) -> UInt64? {
        guard let log = machine.node?.replica.log, !log.isHintOutdated, machine.queue.pendingBatches == 0
        else { return nil }
        return log.committed.index
    }

    func stopAll() { for machine in machines { stop(machine) } }

    /// Proposes an entry of up to 2 KB at each leader.
    func write() {
        let rule = AclRule(principal: .user("a"), host: "*", operation: .read, isDenial: false)
        let name = ByteString(String(repeating: "t", count: 200))
        let bindings = Array(
            repeating: AclBinding(resource: AclResource(type: .topic, name: name), rule: rule),
            count: random.skewed(below: 10))
        for machine in machines where !machine.isPaused {
            _ = machine.node?.replica.leader?.propose(.access(.add(bindings)), waiter: self, ticket: 0)
        }
    }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {}

    /// Advances the time by one tick, and does up to `steps` pieces of the pending work.
    func tick(steps: Int = 1_000) throws {
        cluster.tick()
        for _ in 0..<steps where !cluster.step() { break }
        for machine in machines {
            try check(machine)
            guard let fault = machine.fault, machine.isUp, !machine.disk.isWithoutPower else { continue }
            log(machine, "stops", "\(fault)")
            // A removed node may find that all members which it knew have new data directories.
            if case .wrongDataDirectory = fault, !committedMembers.contains(machine.id.rawValue) {
                try replaceDisk(of: machine)
                continue
            }
            guard fault.requiresRestart else { throw fault }
            stop(machine)
            try start(machine)
        }
    }

    /// Runs until `condition` is true. Returns false if that takes more than half a minute.
    func run(until condition: () throws -> Bool) throws -> Bool {
        for _ in 0..<300 {
            if try condition() { return true }
            try tick()
        }
        return false
    }

    private func check(_ machine: Machine) throws(ViolationError) {
        guard let replica = machine.node?.replica else { return }
        let view = replica.view
        let position = { Position(index: $0, term: replica.raft.term(at: $0) ?? 0) }
        flushed[machine.id] = position(replica.raft.intactIndex)
        if position(view.commitIndex) > committed {
            committed = position(view.commitIndex)
            let entry = replica.membership.configurations.entry(at: view.commitIndex)
            committedMembers = entry.configuration.membership
            committedMembersIndex = entry.index
        }
        if view.isLeader, view.term > lastLedTerm {
            lastLeader = (machine, view.term)
            lastLedTerm = view.term
        }
        let checked = checkedCommits.updateValue(view.commitIndex, forKey: machine.id) ?? 0
        for index in stride(from: checked + 1, through: view.commitIndex, by: 1) where !isLossAccepted {
            guard let chain = replica.chain(at: index), chain != 0 else { continue }
            guard chains.updateValue(chain, forKey: index) ?? chain == chain else {
                throw ViolationError("I5: node \(machine.id) committed another entry \(index)")
            }
        }
        if let known = protected[machine.id], known.index >= view.firstIndex, replica.fault == nil,
            replica.chain(at: known.index) != known.chain
        {
            throw ViolationError("I15: node \(machine.id) has truncated the committed entry \(known.index)")
        }
        let known = replica.log.committed
        let isStored = known.index <= replica.raft.intactIndex && replica.chain(at: known.index) == known.chain
        protected[machine.id] = isStored ? known : nil
    }
}
