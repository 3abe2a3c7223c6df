import HoldfastAccess
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueueSessions

/// The leader's side of all nodes' proxies. Each node has at most one open pipe for each `ProxyPipe.Lane`.
package final class ProxyServer {
    /// Number of calls after which `permissionsByClient` is emptied. This bounds its memory.
    private static let callsPerCache = 10_000

    private let replica: Replica
    private let clock: any Clock
    private let authorizer: Authorizer
    private let acknowledgements: Acknowledgements
    private let protocols: ProtocolRegistry
    private let metrics: GatewayMetrics
    /// Permissions of the clients of recent calls. They are kept, because they cache their decisions.
    private var permissionsByClient: [ClientIdentity: Permissions] = [:]
    private var cachedCalls = 0
    var handlers: [CallID: CallingNode.Handler] = [:]
    /// Nodes that make calls, oldest first. Closed ones stay until the next `serve`.
    private(set) var callers: [CallingNode] = []
    private var receivers: [AppendReceiver] = []
    let queueSessions: SessionServer
    /// Pipes that `queueSessions` has got, oldest first.
    private var queuePipes: [ProxyPipe] = []
    var observers: [any ProxyObserver] = []
    /// Applied index at which the followers were last told the commit index.
    private var announcedIndex: UInt64 = 0

    package init(
        replica: Replica, clock: any Clock, authorizer: Authorizer, acknowledgements: Acknowledgements,
        protocols: ProtocolRegistry, metrics: GatewayMetrics, queueSessions: SessionServer
    ) {
        self.replica = replica
        self.clock = clock
        self.authorizer = authorizer
        self.acknowledgements = acknowledgements
        self.protocols = protocols
        self.metrics = metrics
        self.queueSessions = queueSessions
    }

    var hasPipes: Bool { !callers.isEmpty || !receivers.isEmpty || queueSessions.hasPipes }

    /// Whether the input of the pipes may be handled. False while a term begins, and while leadership is transferred.
    var isReady: Bool {
        guard let leader = replica.leader else { return false }
        return leader.acceptsProposals
    }

    /// Whether a request may still begin. After its deadline, its client may have retried it through another node, and
    /// may have gone on. Such a request is counted.
    func isInTime(for deadline: Instant) -> Bool {
        if clock.now < deadline { return true }
        metrics.lateRequests += 1
        return false
    }

    /// Permissions of the client of a `ClientCall`.
    func permissions(of client: ClientIdentity) -> Permissions {
        if cachedCalls == Self.callsPerCache {
            permissionsByClient = [:]
            cachedCalls = 0
        }
        cachedCalls += 1
        if let known = permissionsByClient[client] { return known }
        let permissions = authorizer.permissions(of: client)
        permissionsByClient[client] = permissions
        return permissions
    }

    /// Begins to serve a pipe, and closes the node's earlier pipe of that lane.
    func add(_ pipe: ProxyPipe, _ lane: ProxyPipe.Lane) {
        switch lane {
        case .calls:
            for caller in callers where caller.node == pipe.peer { caller.pipe.close() }
            callers.append(CallingNode(pipe))
        case .appends:
            for receiver in receivers where receiver.pipe.peer == pipe.peer { receiver.pipe.close() }
            receivers.append(
                AppendReceiver(pipe, replica: replica, acknowledgements: acknowledgements, protocols: protocols))
        case .queues:
            queueSessions.add(pipe)
            queuePipes.append(pipe)
        }
    }

    /// Checks that no batch of the pipe's node can arrive in another way. Only then is "not stored" final.
    func checkIsOnlyWay(_ pipe: ProxyPipe) {
        let count = receivers.count { $0.pipe.peer == pipe.peer && $0.pipe.isOpen }
        guard count == 1, pipe.term == replica.term else {
            fatalError("node \(pipe.peer) has \(count) pipes for appends, of term \(pipe.term) in term \(replica.term)")
        }
    }

    private func forEachPipe(_ body: (ProxyPipe) -> Void) {
        for caller in callers { body(caller.pipe) }
        for receiver in receivers { body(receiver.pipe) }
        queuePipes.forEach(body)
    }

    func serve() {
        guard hasPipes else { return }
        let term = replica.isLeader ? replica.term : nil
        forEachPipe { if $0.term != term, $0.isOpen { $0.close() } }
        while let position = receivers.firstIndex(where: { !$0.pipe.isOpen }) {
            receivers.remove(at: position).end()
        }
        while let position = callers.firstIndex(where: { !$0.isOpen }) {
            let caller = callers.remove(at: position)
            for observer in observers { observer.onProxyClosed(caller) }
        }
        for receiver in receivers where receiver.pipe.hasInput || receiver.hasPendingWrites {
            receiver.serve(by: self)
        }
        for caller in callers where caller.pipe.hasInput { caller.serve(by: self) }
        queuePipes.removeAll { !$0.isOpen }
        queueSessions.serve(isReady: isReady)
        forEachPipe { $0.flush() }
        announceCommit()
    }

    /// Tells the followers of new commits at once, if one of them has readers. Otherwise the next heartbeat does.
    private func announceCommit() {
        guard replica.appliedIndex > announcedIndex,
            callers.contains(where: { $0.pipe.peerStatus?.value.hasWaitingReaders == true })
        else { return }
        announcedIndex = replica.appliedIndex
        replica.announceCommit()
    }

    func tick(now: Instant, elapsed: Duration) {
        forEachPipe { $0.keepAlive(now: now) }
        queueSessions.tick(elapsed: elapsed, isReady: isReady)
    }

    func abandon() {
        forEachPipe { $0.onFinished() }
        for receiver in receivers { receiver.end() }
        queueSessions.abandon()
        queuePipes = []
        observers = []
        callers = []
        receivers = []
        handlers = [:]
    }
}
