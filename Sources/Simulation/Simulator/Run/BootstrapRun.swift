import HoldfastBootstrap
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

/// Run of nodes with `auto-format` and without an operator. They begin empty, crash, and lose disks and links.
/// Inquiries and answers are lost, duplicated and delayed, even beyond a process exit.
package final class BootstrapRun: CommitWaiter {
    private struct Violation: Error, CustomStringConvertible { let description: String }
    private typealias Message = (due: Int, from: NodeID, to: NodeID, isAnswer: Bool, bytes: ByteSlice)

    private let cluster: SimulatedCluster
    private let entropy: SeededEntropy
    private let trace: ((UInt64, String, String, String) -> Void)?
    private var random: SimulationRandom
    /// Whether a node often loses its disk right after it has told an empty node of the cluster.
    private let losesAnswers: Bool
    private var ticks = 0
    private var hasFaults = true
    private var messages: [Message] = []
    private var empty: [NodeID: (state: EmptyNode, file: BootstrapFile)] = [:]
    private var running: [NodeID: Joining] = [:]

    /// Cluster of each disk on which a node has run.
    private var clusters: [NodeID: ClusterID] = [:]
    private var tickets: [NodeID: UInt64] = [:]
    /// Incarnations that have run as initial voters of the present cluster.
    private var initialVoters: [NodeID: UInt64] = [:]
    /// Nodes that have lost their data, and are not voters again.
    private var lost: Set<NodeID> = []
    /// Whether a majority was lost at once, so that the cluster may wait for ever.
    private var mayWait = false
    private var acknowledged: [UInt64] = []

    package init(seed: UInt64, trace: ((UInt64, String, String, String) -> Void)? = nil) {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.raft.electionTicks = 10
        settings.raft.heartbeatTicks = 3
        if seed % 2 == 0 { settings.snapshotIntervalEntries = 10 }
        cluster = SimulatedCluster(empty: seed % 5 == 0 ? 5 : 3, seed: seed, settings: settings)
        losesAnswers = seed % 3 == 0
        random = SimulationRandom(seed: seed)
        entropy = SeededEntropy(seed: ~seed)
        self.trace = trace
    }

    /// Returns the first violation; nil if there is none.
    package func run() -> String? {
        defer { for machine in cluster.members { stop(machine) } }
        do {
            let rate = random.pick([20, 60, 200])
            let losesMany = random.chance(perMille: 500)
            for _ in 0..<400 {
                if !losesAnswers, random.chance(perMille: rate) { try injectFault(losesMany: losesMany) }
                try tick()
            }
            hasFaults = false
            healLinks()
            while !isComplete, ticks < (mayWait ? 500 : 4000) { try tick() }
            guard isComplete || mayWait else { return "the nodes do not all become voters of one cluster" }
            guard let broker = cluster.leader?.node?.replica.broker else { return nil }
            let stored = Set(broker.acls.bindings.map(\.resource.name))
            return acknowledged.first { !stored.contains("\($0)") }.map { "the acknowledged write \($0) is lost" }
        } catch {
            return "\(error)"
        }
    }

    private var isComplete: Bool {
        running.values.count { !$0.isUnderWay } == cluster.members.count
            && cluster.leader?.node?.replica.raft.membership.voters.count == cluster.members.count
    }

    private func log(_ machine: Machine, _ event: String, _ detail: String = "") {
        let time = UInt64(ticks * cluster.settings.tickMilliseconds).converted(from: .milliseconds, to: .microseconds)
        trace?(time, "node \(machine.id)", event, detail)
    }

    private func tick() throws {
        ticks += 1
        for machine in cluster.members {
            if let fault = machine.fault { throw Violation(description: "node \(machine.id) stops: \(fault)") }
            if let joining = running[machine.id] {
                joining.tick()
                if !joining.isUnderWay { lost.remove(machine.id) }
            } else if let state = empty[machine.id]?.state, state.plan == nil {
                for peer in state.others where ticks % 3 == 0 { send(state.inquiry, machine.id, peer, isAnswer: false) }
            } else if random.chance(perMille: 200) {
                try advance(machine)
            }
            if hasFaults, ticks % 10 == 0 { write(at: machine) }
        }
        let due = messages.filter { $0.due <= ticks }
        messages.removeAll { $0.due <= ticks }
        for message in due where cluster.network.isUp(message.from, message.to) { try deliver(message) }
        cluster.tick()
        // Leave work undone, so that faults hit in the middle of a change.
        for _ in 0..<(hasFaults ? random.below(30) : 1000) where !cluster.step() { break }
    }

    private func write(at machine: Machine) {
        let number = random.next()
        let rule = AclRule(principal: .user("a"), host: "*", operation: .read, isDenial: false)
        let binding = AclBinding(resource: AclResource(type: .topic, name: "\(number)"), rule: rule)
        _ = machine.node?.replica.leader?.propose(.access(.add([binding])), waiter: self, ticket: number)
    }

    package func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        if case .applied = outcome { acknowledged.append(ticket) }
    }

    // MARK: Inquiries

    private func send(_ bytes: ByteSlice, _ from: NodeID, _ to: NodeID, isAnswer: Bool) {
        let limit = losesAnswers && running[from] == nil ? 16 : 256
        for _ in 0..<(hasFaults ? random.below(3) : 1) {
            messages.append((ticks + (hasFaults ? random.skewed(below: limit) : 0), from, to, isAnswer, bytes))
        }
    }

    private func deliver(_ message: Message) throws {
        let (_, from, to, isAnswer, bytes) = message
        if isAnswer {
            try empty[to]?.state.onAnswer(bytes, from: from)
        } else {
            let answer = empty[to]?.state.onInquiry(bytes, from: from) ?? running[to]?.onInquiry(bytes, from: from)
            if let answer { send(answer, to, from, isAnswer: true) }
            if hasFaults, losesAnswers, running[to] != nil, random.chance(perMille: 700) {
                try wipe(cluster.member(to.rawValue))
            }
        }
    }

    // MARK: Processes

    /// Starts a process, or lets one that has decided format its disk. The process may exit at any call of the disk.
    private func advance(_ machine: Machine) throws {
        let id = machine.id
        let disk = machine.disk
        if hasFaults, random.chance(perMille: 200) { disk.callsUntilPowerLoss = 1 + random.below(40) }
        defer { disk.callsUntilPowerLoss = nil }
        do {
            if let (state, file) = empty.removeValue(forKey: id), let plan = state.plan {
                log(machine, plan.initialVoters.isEmpty ? "formats to join" : "formats to bootstrap", "\(plan.cluster)")
                try file.format(disk, node: id, plan: plan, settings: cluster.settings.log, entropy: entropy)
            } else if let file = try BootstrapFile.prepare(disk, entropy: entropy) {
                log(machine, "starts empty")
                let new = ClusterID(high: entropy.next(), low: entropy.next())
                let state = EmptyNode(id, peers: cluster.members.map(\.id), ticket: file.ticket, newCluster: new)
                empty[id] = (state, file)
                tickets[id] = tickets[id] ?? file.ticket
            } else {
                let plan = try BootstrapFile.finish(disk, cluster: try Node.readIdentity(disk).identity.cluster)
                guard let plan else { throw Violation(description: "node \(id) has forgotten its plan") }
                disk.callsUntilPowerLoss = nil
                try serve(machine, plan)
            }
        } catch {
            guard disk.isWithoutPower else { throw error }
            stop(machine)
        }
    }

    private func serve(_ machine: Machine, _ plan: FormatPlan) throws {
        log(machine, "serves", "\(plan.cluster)")
        try cluster.start(machine)
        guard let node = machine.node else { return }
        let id = machine.id
        let incarnation = node.identity.incarnation
        running[id] = Joining(node, plan: plan, address: Endpoint(host: "node\(id)", port: 7001))
        running[id]?.onChange = { [unowned self] in log(machine, "commits", "\($0)") }
        if clusters.values.contains(where: { $0 != plan.cluster }) {
            throw Violation(description: "node \(id) runs a second cluster")
        }
        if clusters.isEmpty {
            lost = Set(cluster.members.map(\.id).filter { tickets[$0] == nil || tickets[$0] != plan.initialVoters[$0] })
            mayWait = lost.count > cluster.members.count / 2
        }
        clusters[id] = plan.cluster
        if !plan.initialVoters.isEmpty, initialVoters.updateValue(incarnation, forKey: id) ?? incarnation != incarnation
        {
            throw Violation(description: "node \(id) is an initial voter again, without its votes and its log")
        }
    }

    private func stop(_ machine: Machine) {
        log(machine, "ends")
        empty[machine.id] = nil
        running[machine.id] = nil
        cluster.crash(machine, losesPower: random.chance(perMille: 500))
    }

    // MARK: Faults

    private func injectFault(losesMany: Bool) throws {
        let machine = random.pick(cluster.members)
        let other = random.pick(cluster.members)
        switch random.below(5) {
        case 0: stop(machine)
        case 1:
            log(machine, "loses its link", "to node \(other.id)")
            cluster.network.setLink(machine.id, other.id, up: false)
        case 2: healLinks()
        default: if losesMany || lost.union([machine.id]).count <= cluster.members.count / 2 { try wipe(machine) }
        }
    }

    private func healLinks() {
        for one in cluster.members {
            for other in cluster.members where !cluster.network.isUp(one.id, other.id) {
                log(one, "has its link again", "to node \(other.id)")
                cluster.network.setLink(one.id, other.id, up: true)
            }
        }
    }

    /// Empties a disk. Sometimes the bootstrap file remains, as after a careless `rm`.
    private func wipe(_ machine: Machine) throws {
        stop(machine)
        log(machine, "loses its data")
        let remains = clusters.removeValue(forKey: machine.id).flatMap { _ in machine.disk.contents("first-start") }
        machine.replaceDisk()
        if let remains, random.chance(perMille: 300) {
            try machine.disk.replace("first-start", with: [ByteSlice(remains)], directory: "")
        }
        tickets[machine.id] = nil
        lost.insert(machine.id)
        if lost.count > cluster.members.count / 2 { mayWait = true }
        if clusters.isEmpty {
            initialVoters = [:]
            acknowledged = []
            mayWait = false
        }
    }
}
