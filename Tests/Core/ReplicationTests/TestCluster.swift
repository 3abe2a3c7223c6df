import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastReplication
import HoldfastSimulatedIO
import Testing

/// Three replicas of a state machine, with simulated disks, network and time.
final class TestCluster<Machine: StateMachine>: HoldfastPorts.Clock {
    /// A running process.
    struct Node {
        let id: NodeID
        let machine: Machine
        let replica: RaftReplica
        let owner: (any ReplicaOwner)?
        fileprivate let router: PeerRouter
        fileprivate let outbox: Outbox
        fileprivate let queue: SimulatedDiskQueue

        var disk: SimulatedDisk { queue.disk }
        var log: LogStore { replica.storage.log }
        var flushedIndex: UInt64 { replica.consensus.raft.flushedIndex }

        func damage(entry index: UInt64) throws {
            let location = try #require(log.location(of: index))
            disk.flip(try #require(disk.path(of: location.file)), byte: Int(location.payloadOffset), mask: 1)
        }
    }

    /// Nodes whose disks complete no work.
    var stalledDisks: Set<NodeID> = []
    /// Nodes whose frames are dropped, in both directions.
    var isolatedNodes: Set<NodeID> = []
    private(set) var nodes: [Node] = []
    private(set) var now = Instant.zero
    private let settings: ReplicationSettings
    private let makeMachine: () -> Machine
    private let makeOwner: (RaftReplica, Machine) -> (any ReplicaOwner)?
    private let entropy = SeededEntropy(seed: 1)

    init(
        _ settings: ReplicationSettings, makeMachine: @escaping () -> Machine,
        makeOwner: @escaping (RaftReplica, Machine) -> (any ReplicaOwner)? = { _, _ in nil }
    ) throws {
        self.makeOwner = makeOwner
        self.settings = settings
        self.makeMachine = makeMachine
        let members = Membership(voters: [1, 2, 3])
        for voter in members.voters {
            let disk = SimulatedDisk(seed: entropy.next())
            let identity = NodeIdentity(cluster: ClusterID(high: 1, low: 1), node: NodeID(voter), membership: members)
            try DataDirectory.format(disk, identity: identity, settings: settings.log, entropy: entropy)
            try start(on: disk)
        }
    }

    var wallMilliseconds: Int64 { now.sinceStart.wholeMilliseconds }

    @discardableResult func start(on disk: SimulatedDisk) throws -> Node {
        let outbox = Outbox()
        let queue = SimulatedDiskQueue(disk)
        let machine = makeMachine()
        let environment = ReplicaEnvironment(
            settings: settings, disk: disk, queue: queue, transport: outbox, clock: self, entropy: entropy)
        let identity = try NodeIdentity.read(from: disk, formats: environment.formats).identity
        let replica = try DataDirectory.open(environment, identity: identity, machine: machine).replica
        let router = PeerRouter(replica, outbox)
        replica.context.callbacks.onFault = { Issue.record($0) }
        let owner = makeOwner(replica, machine)
        replica.owner = owner
        replica.start()
        let node = Node(
            id: identity.node, machine: machine, replica: replica, owner: owner, router: router, outbox: outbox,
            queue: queue)
        for peer in nodes {
            peer.outbox.deliver?(.connected(node.id))
            outbox.deliver?(.connected(peer.id))
        }
        nodes.append(node)
        return node
    }

    func crash(_ node: Node) {
        nodes.removeAll { $0.id == node.id }
        node.disk.losePower()
        for peer in nodes { peer.outbox.deliver?(.disconnected(node.id)) }
        while step() {}
    }

    /// Waits until a node accepts proposals, and returns it.
    func leader() throws -> Node {
        try run { nodes.contains { $0.replica.leader != nil } }
        return try #require(nodes.first { $0.replica.leader != nil })
    }

    /// Runs the nodes until `isDone`. Fails after a simulated minute.
    func run(sourceLocation: SourceLocation = #_sourceLocation, until isDone: () throws -> Bool) throws {
        let deadline = now + .minutes(1)
        while try !isDone() {
            try #require(now < deadline, sourceLocation: sourceLocation)
            while step() {}
            now = now + .milliseconds(settings.tickMilliseconds)
            for node in nodes { node.replica.tick() }
            while step() {}
        }
    }

    func run(for duration: Duration) throws {
        let end = now + duration
        try run { now >= end }
    }

    /// Gives each node one turn of its event loop. Returns false if none had work.
    private func step() -> Bool {
        let hasWork = nodes.contains { !$0.queue.isIdle && !stalledDisks.contains($0.id) || !$0.outbox.frames.isEmpty }
        for node in nodes {
            if !stalledDisks.contains(node.id) { node.queue.runAll() }
            node.replica.endTurn()
            for (peer, bytes) in exchange(&node.outbox.frames, with: [])
            where isolatedNodes.isDisjoint(with: [node.id, peer]) {
                nodes.first { $0.id == peer }?.outbox.deliver?(.frame(from: node.id, bytes))
            }
        }
        return hasWork
    }
}

private final class Outbox: Transport {
    var deliver: ((TransportEvent) -> Void)?
    var frames: [(peer: NodeID, bytes: ByteSlice)] = []

    func send(_ pieces: [ByteSlice], to peer: NodeID, in lane: PeerLane) -> Bool {
        var writer = ByteWriter()
        for piece in pieces { writer.bytes(piece) }
        frames.append((peer, writer.finish()))
        return true
    }

    func hasCapacity(for bytes: Int, to peer: NodeID) -> Bool { true }
    func queuedBytes(to peer: NodeID, in lane: PeerLane) -> Int { 0 }
}
