import HoldfastAMQPGateway
import HoldfastAccess
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastRocketMQGateway
import HoldfastSimulatedIO

/// Simulated machine that runs the real code of a node. When the process exits, the disk and the clock remain.
package final class Machine {
    package let id: NodeID
    package private(set) var disk: SimulatedDisk
    private(set) var data: MachineData
    let clock: MachineClock
    private let entropy: SeededEntropy
    package private(set) var queue: SimulatedDiskQueue
    /// Running node with its gateways; nil while the process is down.
    package private(set) var runtime: NodeRuntime?
    private(set) var transport: SimulatedTransport?
    /// Connection of the running process to the bucket; nil without continuous backup.
    package private(set) var store: SimulatedObjectStore?
    /// Gateway for Kafka clients; nil if clients are not served.
    package private(set) var kafka: KafkaGateway?
    package private(set) var amqp: AMQPGateway?
    package private(set) var rocketMQ: RocketMQGateway?
    /// Error that has stopped the node; nil if there is none.
    package private(set) var fault: NodeError?
    /// Whether the node has learned that it was removed from the cluster.
    package private(set) var isRemoved = false

    // MARK: State of a `Simulation`

    /// Counter of process starts. Events for an earlier process are dropped.
    var incarnation = 0
    /// True while the process exits because the node was removed from the cluster.
    var isLeaving = false
    /// End of the current pause (SIGSTOP), in microseconds; 0 if the process is not paused.
    private(set) var pausedUntil: UInt64 = 0
    /// Events that have arrived during the pause, in order.
    private var deferred: [SimulationEvent] = []
    var isThreadBusy = [Bool](repeating: false, count: DiskThread.allCases.count)
    /// Extra time for each disk operation, in microseconds.
    var diskDelay: UInt64 = 0
    /// No disk work runs before this time, in microseconds.
    var stalledUntil: UInt64 = 0
    /// Threads whose disk work never finishes.
    var hungThreads: [DiskThread] = []
    var health = MachineHealth()
    /// True while the machine is gone: it closes no connection, and refuses no new one.
    var isUnreachable = false
    /// Number of times that the machine has got new addresses for clients.
    var moves = 0
    /// Peers that the running process has refused as members of another cluster.
    var foreignPeers: Set<NodeID> = []

    init(id: NodeID, disk: SimulatedDisk, time: VirtualClock, entropy: SeededEntropy, data: MachineData = .own) {
        self.id = id
        self.disk = disk
        self.data = data
        clock = MachineClock(time)
        self.entropy = entropy
        queue = SimulatedDiskQueue(disk)
    }

    package var number: Int { Int(id.rawValue) - 1 }

    // MARK: Processes

    package var node: Node? { runtime?.node }
    /// Hub that connects the gateways to the node; nil if clients are not served.
    package var gateways: GatewayHub? { runtime?.hub }
    var isUp: Bool { runtime != nil }
    var isLeader: Bool { node?.replica.leader != nil }

    /// Formats the data directory. Without `initialVoters`, the node joins an existing cluster.
    func format(
        _ cluster: ClusterID, initialVoters: Membership = Membership(voters: []), _ settings: LogStoreSettings
    ) throws(NodeError) {
        let identity = NodeIdentity(cluster: cluster, node: id, membership: initialVoters)
        try DataDirectory.format(disk, identity: identity, settings: settings, entropy: entropy)
    }

    /// Starts a process. Returns its node, and the damage found on the disk.
    /// - Parameter onWork: Called when disk work is added for a thread of the node.
    @discardableResult func start(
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
        runtime = NodeRuntime(node)
        self.transport = transport
        self.store = store
        return (node, bad + findings)
    }

    /// Lets Kafka clients connect to the running node. `amqp` and `rocketMQ` add those protocols.
    @discardableResult package func serve(
        _ settings: GatewaySettings = GatewaySettings(), kafka kafkaSettings: KafkaSettings = KafkaSettings(),
        amqp amqpSettings: AMQPSettings? = nil, rocketMQ rocketMQSettings: RocketMQSettings? = nil,
        ticksPerGatewayTick: Int = 1
    ) -> (gateways: GatewayHub, kafka: KafkaGateway) {
        let hub = runtime?.serveClients(settings, ticksPerGatewayTick: ticksPerGatewayTick) { hub in
            kafka = KafkaGateway(hub, settings: kafkaSettings)
            amqp = amqpSettings.map { AMQPGateway(hub, settings: $0) }
            rocketMQ = rocketMQSettings.map { RocketMQGateway(hub, settings: $0) }
        }
        guard let hub, let kafka else { fatalError("node \(id) is down") }
        return (hub, kafka)
    }

    /// Proposes commands with the node's own permissions, if the node serves clients. Their outcomes are ignored.
    package func submit(_ commands: [Command]) {
        if let gateways { gateways.submit(commands, for: gateways.authorizer.nodePermissions) { _ in } }
    }

    /// Ends a turn of the event loop: the node proposes its collected records, and the gateways send their responses.
    @discardableResult package func endTurn() -> TurnWork { runtime?.endTurn() ?? TurnWork() }

    /// Terminates the process. With `losesPower`, unsynced writes may be lost; otherwise all writes are kept.
    @discardableResult func crash(losesPower: Bool) -> PowerLoss {
        if let node { health.savedBootEpochs = node.replica.savedBootEpochs }
        queue.dropAll()
        queue.onWork = nil
        store.take()?.dropAll()
        gateways?.abandon()
        runtime = nil
        kafka = nil
        amqp = nil
        rocketMQ = nil
        transport = nil
        _ = resume()
        if losesPower { return disk.losePower() }
        disk.killProcess()
        return PowerLoss()
    }

    /// Installs an empty disk. The process must be down.
    func replaceDisk(_ data: MachineData = .own) {
        guard !isUp else { fatalError("node \(id) is running") }
        disk = SimulatedDisk(seed: entropy.next())
        self.data = data
        health = MachineHealth()
    }

    // MARK: Damage and pauses

    func recordDamage() {
        health.isDamaged = true
        health.isNewlyDamaged = true
    }

    var isPaused: Bool { pausedUntil > 0 }

    func pause(until time: UInt64) { pausedUntil = max(pausedUntil, time) }
    func hold(_ event: SimulationEvent) { deferred.append(event) }

    /// Ends the pause. Returns the events that have arrived meanwhile.
    func resume() -> [SimulationEvent] {
        pausedUntil = 0
        defer { deferred = [] }
        return deferred
    }
}

/// Damage that faults have done to a machine's disk, and its consequences. A new disk starts without any.
struct MachineHealth {
    /// Whether a fault was injected that may terminate the process.
    var mayFail = false
    /// True if stored data was damaged. The liveness check then requires the other machines to serve without this one.
    var isDamaged = false
    /// True if `FaultClass.helix` has damaged a log entry here. The entry is intact on all other machines.
    var hasBadEntry = false
    /// True if stored data was damaged since the last start. At the next start, durable entries may be missing.
    var isNewlyDamaged = false
    /// `LogStore.lossCount` at the last start: number of times that the node has noticed a loss of entries.
    var countedLosses: UInt64 = 0
    /// `Disk.cacheIdentity` at the last start.
    var lastBoot: UInt64 = 0
    /// Boot epochs that the last process had saved when it exited.
    var savedBootEpochs = BootEpochs()
    /// True if the node refuses to start because of damage. It stays down until its disk is replaced.
    var isKeptDown = false
    /// True if the node has refused to run because its data was lost.
    var hasRefused = false
}

/// State of the data directory on a machine's disk.
enum MachineData {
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
        let ports: [(String, UInt32)] = [
            (KafkaListener.plain.rawValue, 9000), (KafkaListener.sasl.rawValue, 9100),
            (RocketMQListener.plain.rawValue, 9800),
        ]
        let listeners = ports.map { name, port in
            ListenerAddress(name, Endpoint(host: "node\(node)", port: UInt16(clamping: port + offset)))
        }
        return Advertisement(rack: rack.description, listeners: listeners)
    }
}
