import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO

/// Cluster of production nodes on simulated disks, links and time, for tests that control each step. The same calls
/// always give the same run.
package final class SimulatedCluster {
    package typealias Member = Machine

    package let clock: VirtualClock
    package let network = SimulatedNetwork()
    /// Settings of the nodes that start from now on.
    package var settings: NodeSettings
    /// Bucket of the nodes that start from now on; nil for no continuous backup.
    package var bucket: SimulatedBucket?
    /// Called when a node has started.
    package var onStart: ((Member) -> Void)?
    package private(set) var members: [Member] = []
    /// Largest number of steps (units of queue work) that any node has done in one turn so far.
    package var maximumTurnSteps = 0
    /// Sender id of the first member in requests to the bucket. The other members have the following ids.
    package var firstSender = 0
    private let entropy: SeededEntropy
    package let id = ClusterID(high: 1, low: 2)

    /// Formats and starts `count` nodes. With `hasBucket`, they back up to a new `bucket`.
    package init(count: Int, seed: UInt64, settings: NodeSettings, hasBucket: Bool = false) throws(NodeError) {
        self.settings = settings
        clock = VirtualClock()
        bucket = hasBucket ? SimulatedBucket(seed: seed, clock: clock) : nil
        entropy = SeededEntropy(seed: seed)
        for number in 1...UInt64(count) { add(SimulatedDisk(seed: seed &+ number)) }
        let initialVoters = Membership(voters: members.map(\.id.rawValue))
        for member in members {
            try member.format(id, initialVoters: initialVoters, settings.log)
            try start(member)
        }
    }

    /// Creates `count` machines with empty disks. Starts no node.
    package init(empty count: UInt64, seed: UInt64, settings: NodeSettings, clock: VirtualClock = VirtualClock()) {
        self.clock = clock
        self.settings = settings
        entropy = SeededEntropy(seed: seed)
        for number in 1...count { add(SimulatedDisk(seed: seed &+ number)) }
    }

    /// Copies the disks of another cluster, so that several runs can begin with the same state. Starts no node.
    package init(copying other: SimulatedCluster, seed: UInt64, clock: VirtualClock = VirtualClock()) {
        self.clock = clock
        settings = other.settings
        entropy = SeededEntropy(seed: seed)
        for member in other.members { add(member.disk.duplicate(seed: seed &+ UInt64(member.id.rawValue))) }
    }

    @discardableResult private func add(_ disk: SimulatedDisk) -> Member {
        let id = NodeID(UInt32(members.count + 1))
        members.append(Member(id: id, disk: disk, time: clock, entropy: entropy))
        return members[members.count - 1]
    }

    /// Adds and starts a machine that is formatted to join. It is not a member until a membership change adds it.
    package func addMachine() throws(NodeError) -> Member {
        let member = add(SimulatedDisk(seed: entropy.next()))
        try member.format(id, settings.log)
        try start(member)
        return member
    }

    /// Gives a stopped node an empty disk. With `initialVoters`, formats the disk as an initial voter's. Otherwise
    /// formats the disk for joining a cluster, and starts the node.
    package func replaceDisk(of member: Member, initialVoters: Membership? = nil) throws(NodeError) {
        member.replaceDisk()
        try member.format(id, initialVoters: initialVoters ?? Membership(voters: []), settings.log)
        if initialVoters == nil { try start(member) }
    }

    package func member(_ id: UInt32) -> Member { members[Int(id) - 1] }

    /// Starts a node. `advertisement` has its addresses for clients; nil for `Advertisement.simulated`.
    package func start(_ member: Member, advertisement: Advertisement? = nil) throws(NodeError) {
        let store = bucket?.connect(sender: firstSender + member.number)
        try member.start(settings, over: network, advertisement: advertisement, store: store)
        onStart?(member)
        network.attach(member)
    }

    /// Terminates the process. With `losesPower`, unsynced writes may be lost; otherwise all writes are kept.
    package func crash(_ member: Member, losesPower: Bool) {
        member.crash(losesPower: losesPower)
        network.detach(member.id)
    }

    /// Lets simulated time pass, tick by tick. After each tick, completes all disk work and delivers all messages.
    package func run(milliseconds: Int) {
        for _ in 0..<(milliseconds / settings.replication.tickMilliseconds) {
            tick()
            settle()
            for member in members where member.isRemoved && member.node != nil { crash(member, losesPower: false) }
        }
    }

    /// Advances the time by one tick. Runs no disk work, and delivers no messages.
    package func tick() {
        clock.advance(milliseconds: UInt64(settings.replication.tickMilliseconds))
        tickNodes()
    }

    /// Lets the nodes notice a tick of the clock. Clusters that share a clock advance it only once.
    package func tickNodes() {
        bucket?.runDue()
        for member in members where !member.isPaused { member.transport?.tick() }
        for member in members where !member.isPaused { member.tick() }
    }

    /// Completes all disk work and delivers all messages. Time stands still.
    package func settle() {
        while step() {}
    }

    /// Runs one disk operation and delivers one answer of the bucket on each node, then delivers one message. Returns
    /// false if there was nothing to do.
    @discardableResult package func step() -> Bool {
        var isBusy = false
        for member in members where member.node != nil && !member.isPaused {
            let work = member.endTurn()
            maximumTurnSteps = max(maximumTurnSteps, work.steps)
            if work.isCutShort { isBusy = true }
            if runSomeDiskWork(of: member) { isBusy = true }
            if member.store?.deliverNext() == true { isBusy = true }
        }
        return network.deliverNext() || isBusy
    }

    /// Runs one disk operation, chosen at random: a real node has several disk threads.
    private func runSomeDiskWork(of member: Member) -> Bool {
        switch entropy.next() % 3 {
        case 0: member.queue.runNextRead() || member.queue.runNext()
        case 1: member.queue.runNextJob() || member.queue.runNext()
        default: member.queue.runNext()
        }
    }

    /// Runs until `condition` is true. Returns false if it is still false after `limit` simulated milliseconds.
    package func run(until condition: () -> Bool, limit: Int = 20_000) -> Bool {
        var passed = 0
        while !condition() {
            if passed >= limit { return false }
            run(milliseconds: settings.replication.tickMilliseconds)
            passed += settings.replication.tickMilliseconds
        }
        return true
    }

    /// Member that leads and accepts requests; nil if there is not exactly one.
    package var leader: Member? {
        let leaders = members.filter { $0.node?.replica.leader != nil }
        return leaders.count == 1 ? leaders[0] : nil
    }
}
