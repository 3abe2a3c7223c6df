import HoldfastBroker
import HoldfastBytes
import HoldfastPorts
// The node's API is made of this module's types, such as `NodeError` and `MembershipManager`.
@_exported import HoldfastReplication

/// One node: its replica, its links to the other nodes, and the requests that it forwards to the leader. The event loop
/// calls `tick` every `tickMilliseconds`, and `endTurn` after each burst of events.
package final class Node {
    package let identity: NodeIdentity
    package let settings: NodeSettings
    /// Replica of Raft group 0, the only group so far.
    package let replica: Replica
    package let router: PeerRouter
    package let transport: any Transport
    package let clock: any Clock
    package let entropy: any Entropy

    /// Sessions of queue clients that have ended with the process of their node, by that node.
    private var deadSessions: [NodeID: Set<QueueClient>] = [:]

    init(identity: NodeIdentity, replica: Replica, environment: NodeEnvironment) {
        self.identity = identity
        self.replica = replica
        settings = environment.settings
        transport = environment.transport
        clock = environment.clock
        entropy = environment.entropy
        router = PeerRouter(replica.replication, transport)
        router.onLiveness = { [unowned self] peer, isRunning in
            if isRunning { deadSessions[peer] = nil } else { onStopped(peer) }
        }
        replica.replication.start()
    }

    package var connectedPeers: Set<NodeID> { router.connectedPeers }
    package var status: NodeStatus { replica.replication.status(connectedPeers: connectedPeers) }

    /// Drops all requests and waiters without a response. Called when a simulated process has exited.
    package func abandon() {
        router.abandon()
        replica.replication.abandon()
        replica.reader.abandon()
    }

    package func tick() {
        replica.replication.tick()
        router.tick()
    }

    /// Proposes the log entry with the records of all produce requests in this turn of the event loop, and lets
    /// the queues do their work.
    package func endTurn() { replica.endTurn() }

    /// Resets the queues' work budget, and returns the work that they did in the last turn. Call it once in each turn
    /// of the event loop, after the last `endTurn`.
    package func renewBudget() -> TurnWork {
        var work = replica.leader?.queueService?.renewBudget() ?? TurnWork()
        if replica.replication.isApplyPaused { work.isCutShort = true }
        return work
    }

    /// Marks the current sessions of a stopped peer as dead. Sessions that it opens later belong to a new process,
    /// which may be running even if this node cannot reach it.
    private func onStopped(_ peer: NodeID) {
        let sessions = replica.broker.sessions
        let clients = sessions.hasAny(on: peer.rawValue) ? sessions.clients : []
        deadSessions[peer] = Set(clients.filter { sessions[$0]?.node == peer.rawValue })
    }

    /// Whether the process that had this session is known to have ended.
    package func isDead(session client: QueueClient) -> Bool {
        guard !deadSessions.isEmpty, let node = replica.broker.sessions[client]?.node else { return false }
        return deadSessions[NodeID(node)]?.contains(client) == true
    }

    /// Prepares this node for shutdown. It no longer starts elections. If it is the leader, it tries to transfer
    /// leadership to one successor after another.
    package func beginStop() {
        replica.backupService.retryNow()
        replica.replication.beginStop()
    }

    /// Begins to transfer leadership to the best successor, if there is one. When that has succeeded,
    /// `replica.isLeader` is false.
    package func beginLeadershipTransfer() { replica.replication.beginLeadershipTransfer() }
}

extension ProtocolID {
    /// Requests of the admin API. Some of them are served by any node, not only by the leader.
    package static let admin = ProtocolID(rawValue: 0)
    package static let kafka = ProtocolID(rawValue: 1)
    package static let amqp = ProtocolID(rawValue: 2)
}

package struct NodeEnvironment {
    package let settings: NodeSettings
    /// Blocking access to the disk, for start-up only.
    package let disk: any Disk
    package let queue: any DiskQueue
    package let transport: any Transport
    package let clock: any Clock
    package let entropy: any Entropy
    package let queueFactory: any QueueServiceFactory
    package let backupService: any BackupService.Type
    /// The bucket of the continuous backup; nil for none.
    package let objectStore: (any ObjectStore)?

    package init(
        settings: NodeSettings, disk: any Disk, queue: any DiskQueue, transport: any Transport, clock: any Clock,
        entropy: any Entropy, queueFactory: any QueueServiceFactory, backupService: any BackupService.Type,
        objectStore: (any ObjectStore)? = nil
    ) {
        self.settings = settings
        self.disk = disk
        self.queue = queue
        self.transport = transport
        self.clock = clock
        self.entropy = entropy
        self.queueFactory = queueFactory
        self.backupService = backupService
        self.objectStore = objectStore
    }
}
