import HoldfastBytes
import HoldfastKafkaWire
import HoldfastSimulatedIO

/// Consumer group of a run: its topic, the processes that join and leave it, and the conditions for a stable group.
final class SimulatedGroup {
    static let topicPrefix: ByteString = "read-"

    unowned let simulation: Simulation
    let number: Int
    let plan: GroupPlan
    /// Values that were sent to the group's topic, and read from it. The topic has index 0 in this history.
    let values = History()
    private var random: SimulationRandom
    /// Protocol of new members: true for the classic one, false for that of KIP-848.
    private(set) var isClassic: Bool
    private var memberSlots: [Member]
    /// All member processes so far, in order. Ended processes are kept, because responses for them may still arrive.
    private var processes: [GroupMemberClient] = []
    private var writer: GroupWriter?
    private var committer: StandaloneCommitter?
    private lazy var audit = GroupAudit(group: self, random: random.fork())
    private var isOpen = false
    private(set) var isClosing = false
    /// True after a change of the protocol, until a member has joined with the new one.
    private var isChanging = false

    /// Member of the group, whose process can be replaced. It is a static member if it has an instance id.
    private struct Member {
        let instance: ByteString?
        var process: GroupMemberClient?
    }

    private static let maximumProcesses = 60

    var name: ByteString { "readers-\(number)" }
    var topic: ByteString { "\(Self.topicPrefix)\(number)" }
    var offsets: CommittedOffsets {
        .init(group: name, number: number, topic: topic, partitions: plan.partitions)
    }

    init(simulation: Simulation, plan: GroupPlan, random: SimulationRandom) {
        var random = random
        self.simulation = simulation
        self.plan = plan
        number = simulation.groupHistory.addGroup(partitions: plan.partitions)
        isClassic = plan.beginsClassic
        memberSlots = (0..<plan.memberCount).map {
            Member(instance: random.chance(perMille: plan.staticPerMille) ? "place-\($0)" : nil)
        }
        self.random = random
    }

    func begin() {
        let writer = GroupWriter(random: random.fork(), group: self)
        self.writer = writer
        writer.begin()
        // The committer has a random generator of its own, so that other clients' random choices do not depend on it.
        guard plan.hasStandaloneCommitters else { return }
        committer = StandaloneCommitter(random: SimulationRandom(seed: plan.seed ^ UInt64(number)), group: self)
    }

    /// Starts the first members. Called when the topic exists.
    func open() {
        isOpen = true
        for index in memberSlots.indices where index == 0 || random.chance(perMille: 600) { start(index) }
        scheduleChange()
        committer?.begin()
    }

    // MARK: Members

    var members: [GroupMemberClient] { processes.filter { !$0.isEnded } }

    private func start(_ index: Int) {
        guard isClosing || processes.count < Self.maximumProcesses else { return }
        let name = "member \(number).\(processes.count)"
        let instance = memberSlots[index].instance
        let process =
            isClassic
            ? ClassicMemberClient(name: name, random: random.fork(), group: self, instance: instance)
            : ConsumerMemberClient(name: name, random: random.fork(), group: self, instance: instance)
        simulation.logEvent(name, "starts", "\(isClassic ? "classic" : "consumer"), \(instance ?? "no instance")")
        processes.append(process)
        memberSlots[index].process = process
        process.begin()
    }

    func onJoined(_ member: GroupMemberClient) {
        if isChanging, member.isClassic == isClassic {
            isChanging = false
            simulation.coverage[.groupProtocolChanged] += 1
        }
    }

    // MARK: Events

    private func scheduleChange() {
        simulation.after(random.between(plan.changeInterval / 2...plan.changeInterval * 3 / 2)) { [unowned self] in
            guard !self.isClosing else { return }
            self.change(self.random.below(self.memberSlots.count))
            self.scheduleChange()
        }
    }

    private func change(_ index: Int) {
        guard let process = memberSlots[index].process, !process.isEnded else { return start(index) }
        switch random.below(1000) {
        case 0..<250: kill(process)
        case 250..<450:
            let longest = UInt64(3 * plan.sessionMilliseconds).converted(from: .milliseconds, to: .microseconds)
            simulation.coverage[.groupMemberPaused] += 1
            simulation.logEvent(process.name, "is paused")
            process.pause(until: simulation.now + random.between(50_000...longest))
        case 450..<600:
            simulation.logEvent(process.name, "leaves")
            process.leave()
        case 600..<800: replace(process, index)
        case 800..<850: changeProtocol()
        default: break
        }
    }

    private func kill(_ process: GroupMemberClient) {
        simulation.coverage[.groupMemberCrashed] += 1
        simulation.logEvent(process.name, "is killed")
        process.end()
    }

    /// Starts a new process in place of `process`. A static KIP-848 member leaves first, to free its instance id.
    private func replace(_ process: GroupMemberClient, _ index: Int) {
        if process.instance == nil { kill(process) } else if !process.isClassic { process.leave() }
        if process.instance != nil { simulation.coverage[.staticMemberReplaced] += 1 }
        start(index)
    }

    private func changeProtocol() {
        isClassic.toggle()
        isChanging = true
        simulation.logEvent(name.description, "changes", "to the \(isClassic ? "classic" : "consumer") protocol")
        for index in memberSlots.indices where !plan.mixesProtocols {
            guard let process = memberSlots[index].process, !process.isEnded else { continue }
            if random.chance(perMille: 800) { process.leave() } else { kill(process) }
        }
        if let process = memberSlots[0].process, !process.isEnded { replace(process, 0) } else { start(0) }
    }

    // MARK: End of the run

    /// Stops the random membership changes. Also ends classic members that can never join because a KIP-848 member
    /// holds their instance id.
    func close() {
        isClosing = true
        for index in memberSlots {
            guard let instance = index.instance, index.process?.isClassic == false else { continue }
            for process in members where process.isClassic && process.instance == instance { process.end() }
        }
    }

    func keepAlive() { if isOpen, members.isEmpty { start(0) } }

    var isDrained: Bool { !isOpen || writer?.isIdle ?? true }

    /// Begins the final checks. The members reconnect first, because their sessions could expire before they notice a
    /// dead connection.
    func beginFinalAudit() {
        for process in members { process.reconnect() }
        audit.begin()
    }

    var isAudited: Bool { !isOpen || audit.isDone }

    /// Reason why the group is not stable yet; nil if it is.
    var instabilityReason: String? {
        let members = members
        guard let first = members.first else { return "there are no members" }
        // A paused member may have been replaced without knowing it.
        if let other = members.first(where: { $0.isPaused }) { return "\(other.name) is paused" }
        if let other = members.first(where: { !$0.isStable }) { return "\(other.name) waits for its assignment" }
        if let other = members.first(where: { $0.generation != first.generation }) {
            return "\(first.name) is in generation \(first.generation), \(other.name) in \(other.generation)"
        }
        for partition in 0..<plan.partitions {
            let readers = members.filter { $0.partitionStates[partition] != nil }
            guard readers.count == 1, let state = readers[0].partitionStates[partition] else {
                return "partition \(partition) is read by \(readers.map(\.name))"
            }
            let end = values.acknowledgedEnd(of: .init(topic: 0, partition: partition))
            guard state.isDone, state.position ?? 0 >= end else {
                return "\(readers[0].name) has read partition \(partition) to \(state.position ?? -1), committed "
                    + "\(state.committed); it ends at \(state.end ?? -1), acknowledged are \(end)"
            }
        }
        return nil
    }
}
