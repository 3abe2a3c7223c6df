import HoldfastAMQPMessages
import HoldfastBackup
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastSimulatedIO

/// A node with its gateways, as a `Machine` runs it.
package protocol NodeDriver: AnyObject {
    func tick()
    func endTurn() -> TurnWork
    /// Drops the clients, because the process has exited.
    func abandon()
}

/// Simulated machine that runs the real code of a node. When the process exits, the disk and the clock remain.
package final class Machine {
    package let id: NodeID
    package private(set) var disk: SimulatedDisk
    package private(set) var data: MachineData
    package let clock: MachineClock
    private let entropy: SeededEntropy
    package private(set) var queue: SimulatedDiskQueue
    /// Running node; nil while the process is down.
    package private(set) var node: Node?
    /// Driver of the node and its gateways; nil if clients are not served.
    package var driver: (any NodeDriver)?
    package private(set) var transport: SimulatedTransport?
    /// Connection of the running process to the bucket; nil without continuous backup.
    package private(set) var store: SimulatedObjectStore?
    /// Error that has stopped the node; nil if there is none.
    package private(set) var fault: NodeError?
    /// Whether the node has learned that it was removed from the cluster.
    package private(set) var isRemoved = false

    // MARK: State of a `Simulation`

    /// Counter of process starts. Events for an earlier process are dropped.
    package var incarnation = 0
    /// True while the process exits because the node was removed from the cluster.
    package var isLeaving = false
    /// End of the current pause (SIGSTOP), in microseconds; 0 if the process is not paused.
    package private(set) var pausedUntil: UInt64 = 0
    package var isThreadBusy = [Bool](repeating: false, count: DiskThread.allCases.count)
    /// Extra time for each disk operation, in microseconds.
    package var diskDelay: UInt64 = 0
    /// No disk work runs before this time, in microseconds.
    package var stalledUntil: UInt64 = 0
    /// Threads whose disk work never finishes.
    package var hungThreads: [DiskThread] = []
    package var health = MachineHealth()
    /// True while the machine is gone: it closes no connection, and refuses no new one.
    package var isUnreachable = false
    /// Number of times that the machine has got new addresses for clients.
    package var moves = 0
    /// Peers that the running process has refused as members of another cluster.
    package var foreignPeers: Set<NodeID> = []

    package init(
        id: NodeID, disk: SimulatedDisk, time: VirtualClock, entropy: SeededEntropy, data: MachineData = .own
    ) {
        self.id = id
        self.disk = disk
        self.data = data
        clock = MachineClock(time)
        self.entropy = entropy
        queue = SimulatedDiskQueue(disk)
    }

    package var number: Int { Int(id.rawValue) - 1 }

    // MARK: Processes

    package var isUp: Bool { node != nil }
    package var isLeader: Bool { node?.replica.leader != nil }

    /// Formats the data directory. Without `initialVoters`, the node joins an existing cluster.
    package func format(
        _ cluster: ClusterID, initialVoters: Membership = Membership(voters: []), _ settings: LogStoreSettings
    ) throws(NodeError) {
        let identity = NodeIdentity(cluster: cluster, node: id, membership: initialVoters)
        try DataDirectory.format(disk, identity: identity, settings: settings, entropy: entropy)
    }

    /// Starts a process. Returns its node, and the damage found on the disk.
    /// - Parameter onWork: Called when disk work is added for a thread of the node.
    @discardableResult package func start(
        _ settings: NodeSettings, over network: any FrameCarrier, advertisement: Advertisement? = nil,
        store: SimulatedObjectStore? = nil, onWork: ((DiskThread) -> Void)? = nil
    ) throws(NodeError) -> (node: Node, findings: [RecoveryFinding]) {
        guard !isUp else { fatalError("node \(id) is running") }
        queue = SimulatedDiskQueue(disk)
        queue.onWork = onWork
        fault = nil
        isRemoved = false
        let (identity, bad) = try Node.readIdentity(disk)
        var settings = settings
        settings.advertisement = advertisement ?? .simulated(id)
        let transport = SimulatedTransport(node: id, network: network)
        let environment = NodeEnvironment(
            settings: settings, disk: disk, queue: queue, transport: transport, clock: clock, entropy: entropy,
            queueFactory: QueueEnvironment(clock: clock, entropy: entropy, format: AMQPProperties.self),
            backupService: NodeBackups.self, objectStore: store)
        let (node, findings) = try Node.open(environment, identity: identity)
        node.replica.callbacks.onFault = { [unowned self] in fault = $0 }
        node.replica.callbacks.onRemoved = { [unowned self] _ in isRemoved = true }
        self.node = node
        self.transport = transport
        self.store = store
        return (node, bad + findings)
    }

    /// Advances the timers of the node and its gateways.
    package func tick() { if let driver { driver.tick() } else { node?.tick() } }

    /// Ends a turn of the event loop: the node proposes its collected records, and the gateways send their responses.
    @discardableResult package func endTurn() -> TurnWork {
        if let driver { return driver.endTurn() }
        node?.endTurn()
        return node?.renewBudget() ?? TurnWork()
    }

    /// Terminates the process. With `losesPower`, unsynced writes may be lost; otherwise all writes are kept.
    @discardableResult package func crash(losesPower: Bool) -> PowerLoss {
        if let node { health.savedBootEpochs = node.replica.savedBootEpochs }
        queue.dropAll()
        queue.onWork = nil
        store.take()?.dropAll()
        driver.take()?.abandon()
        node = nil
        transport = nil
        resume()
        if losesPower { return disk.losePower() }
        disk.killProcess()
        return PowerLoss()
    }

    /// Installs an empty disk. The process must be down.
    package func replaceDisk(_ data: MachineData = .own) {
        guard !isUp else { fatalError("node \(id) is running") }
        disk = SimulatedDisk(seed: entropy.next())
        self.data = data
        health = MachineHealth()
    }

    // MARK: Damage and pauses

    package func recordDamage() {
        health.isDamaged = true
        health.isNewlyDamaged = true
    }

    package var isPaused: Bool { pausedUntil > 0 }

    package func pause(until time: UInt64) { pausedUntil = max(pausedUntil, time) }
    package func resume() { pausedUntil = 0 }
}

/// Damage that faults have done to a machine's disk, and its consequences. A new disk starts without any.
package struct MachineHealth {
    /// Whether a fault was injected that may terminate the process.
    package var mayFail = false
    /// True if stored data was damaged. The liveness check then requires the other machines to serve without this one.
    package var isDamaged = false
    /// True if `FaultClass.helix` has damaged a log entry here. The entry is intact on all other machines.
    package var hasBadEntry = false
    /// True if stored data was damaged since the last start. At the next start, durable entries may be missing.
    package var isNewlyDamaged = false
    /// `LogStore.lossCount` at the last start: number of times that the node has noticed a loss of entries.
    package var countedLosses: UInt64 = 0
    /// `Disk.cacheIdentity` at the last start.
    package var lastBoot: UInt64 = 0
    /// Boot epochs that the last process had saved when it exited.
    package var savedBootEpochs = BootEpochs()
    /// True if the node refuses to start because of damage. It stays down until its disk is replaced.
    package var isKeptDown = false
    /// True if the node has refused to run because its data was lost.
    package var hasRefused = false

    package init() {}
}

/// State of the data directory on a machine's disk.
package enum MachineData {
    /// Never formatted.
    case none
    /// The directory is formatted for this node, and holds everything that the node has written.
    case own
    /// The disk was lost, and the new one is empty. The node cannot start, but is still a member of the cluster.
    case lost
    /// The disk was lost, and the new disk was formatted as an initial voter's by mistake.
    case falseInitialVoter
}

extension Advertisement {
    /// Addresses that a simulated node gives to clients, such as node1:9001, node1:9101 for Kafka clients that log
    /// in, and node1:9801 for RocketMQ clients. Each of the node's `moves` adds 2,000 to the ports.
    package static func simulated(_ node: NodeID, rack: ByteString = "", moves: Int = 0) -> Advertisement {
        let offset = node.rawValue + UInt32(moves % 25) * 2000
        let ports: [(String, UInt32)] = [("kafka", 9000), ("kafka-sasl", 9100), ("rocketmq", 9800)]
        let listeners = ports.map { name, port in
            ListenerAddress(name, Endpoint(host: "node\(node)", port: UInt16(clamping: port + offset)))
        }
        return Advertisement(rack: rack.description, listeners: listeners)
    }
}
