import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues

/// Serves the `QueueSession`s of all nodes while this node leads. It attaches their sessions, lets them take turns,
/// and ends the sessions of unreachable nodes.
package final class SessionServer {
    /// Maximum number of sessions that one tick ends, so that the tick stays short.
    private static let maximumEndsPerTick = 1_000
    /// Number of busy sessions that one turn of the event loop serves at most.
    private static let quantaPerTurn = 16
    /// Smallest quantum: the steps of work that a session may do before the next one is served. It must exceed the
    /// fixed cost of an operation, or the session would make no progress.
    private static let minimumQuantum = 200

    let node: Node
    let authorizer: Authorizer
    let acknowledgements: Acknowledgements
    let metrics: GatewayMetrics
    let timeouts: SessionTimeouts
    var copies = CopyWatch()
    /// One pipe for each node, oldest first. Closed pipes stay until the next `serve`.
    private var origins: [NodeSessions] = []
    /// Manager of the current term; nil if this node does not lead.
    private var manager: QueueManager?
    /// Latest restored session of each client. It holds the client's messages, also while it is detached.
    private var sessions: [QueueClient: LeaderSession] = [:]
    /// Sessions in the replicated state without an attachment, each with the value of `clock` at which it ends.
    private var absent: [QueueClient: Duration] = [:]
    /// Time for which this node has been a ready leader, without the pauses of this process.
    private var clock = Duration.zero
    /// Sessions that were idle until their latest operations arrived.
    private var fresh = Deque<LeaderSession>()
    /// Sessions that have operations left after a quantum, in round-robin order.
    private var ready = Deque<LeaderSession>()
    /// Steps spent on `fresh` sessions minus those spent on `ready` ones, while some session is `ready`; at least 0.
    /// When this reaches half of a turn's budget, a `ready` session goes next.
    private var freshLead = 0
    /// Sessions that are tried again in the next turn of the event loop.
    private var stalled: [LeaderSession] = []
    private var deferred: [() -> Void] = []
    private var consumerTimeouts = ConsumerTimeouts()
    /// Log index at which `storesSessionsLate` applies at the latest. A node must know that rule to attach again.
    private var lateStorageIndex: UInt64?

    package init(
        node: Node, authorizer: Authorizer, acknowledgements: Acknowledgements, metrics: GatewayMetrics,
        timeouts: SessionTimeouts
    ) {
        self.node = node
        self.authorizer = authorizer
        self.acknowledgements = acknowledgements
        self.metrics = metrics
        self.timeouts = timeouts
    }

    private var broker: Broker { node.replica.broker }

    // MARK: For the proxy

    package var hasPipes: Bool { !origins.isEmpty }

    /// Begins to serve a node's pipe, and closes its earlier one.
    package func add(_ pipe: any SessionPipe) {
        for origin in origins where origin.pipe.peer == pipe.peer { origin.pipe.close() }
        origins.append(NodeSessions(pipe, self))
    }

    package func beginTurn() {
        guard !stalled.isEmpty else { return }
        ready.append(contentsOf: stalled)
        stalled = []
    }

    package func serve(isReady: @autoclosure () -> Bool) {
        guard !origins.isEmpty else { return }
        updateManager()
        while let position = origins.firstIndex(where: { !$0.pipe.isOpen }) {
            let origin = origins.remove(at: position)
            if manager != nil { for client in origin.sessions.keys { markAbsent(client) } }
            origin.end()
        }
        let hasWork = !fresh.isEmpty || !ready.isEmpty || origins.contains { $0.pipe.hasInput }
        if hasWork, isReady(), let manager {
            for origin in origins { receive(from: origin, manager) }
            serveSessions(manager)
        }
        for origin in origins { origin.flush() }
    }

    /// Fresh sessions go first, as new flows do in FQ-CoDel (RFC 8290), so a quiet client does not wait for busy ones.
    /// Fresh sessions get at most half of the work, so that many quiet clients cannot starve the others.
    private func serveSessions(_ manager: QueueManager) {
        let budget = node.replica.settings.replication.stepsPerTurn
        while !manager.isBusy {
            let takesFresh = ready.isEmpty || !fresh.isEmpty && freshLead < budget / 2
            guard let session = takesFresh ? fresh.popFirst() : ready.popFirst() else { return }
            let quanta = min(fresh.count + ready.count + 1, Self.quantaPerTurn)
            let start = manager.requestSteps
            let wasContested = !ready.isEmpty
            switch session.serve(quantum: max(budget / quanta, Self.minimumQuantum)) {
            case .idle: session.isListed = false
            case .outOfBudget: ready.append(session)
            case .stalled: stalled.append(session)
            }
            let steps = manager.requestSteps - start
            freshLead = wasContested ? max(freshLead + (takesFresh ? steps : -steps), 0) : 0
        }
    }

    package func tick(elapsed: Duration, isReady: Bool) {
        updateManager()
        guard isReady, let manager else { return }
        let due = deferred
        deferred = []
        for work in due { work() }
        clock = clock + elapsed
        consumerTimeouts.check(sessions, now: Instant(sinceStart: clock))
        endAbsentSessions(manager)
    }

    package func abandon() {
        forgetTerm()
        origins = []
    }

    /// Follows the end and the beginning of a term. A new leader counts all sessions as absent.
    private func updateManager() {
        if manager?.isOpen == true { return }
        if manager != nil { forgetTerm() }
        guard let new = node.replica.leader?.queues, new.isOpen else { return }
        manager = new
        for client in broker.sessions.clients { markAbsent(client) }
    }

    private func forgetTerm() {
        for origin in origins { origin.end() }
        for session in sessions.values { session.end { $0.abandon() } }
        manager = nil
        sessions = [:]
        absent = [:]
        fresh = []
        ready = []
        stalled = []
        deferred = []
    }

    // MARK: Input

    private func receive(from origin: NodeSessions, _ manager: QueueManager) {
        while origin.pipe.isOpen, let message = origin.pipe.nextOfSessions() {
            switch message {
            case .commands(let client, let commands, _):
                for command in commands { handle(command, of: client, from: origin, manager) }
            case .allAttached:
                // The node's other sessions have ended, for example with a restart.
                let peer = origin.pipe.peer.rawValue
                for client in absent.keys where broker.sessions[client]?.node == peer { absent[client] = clock }
                for client in broker.sessions.expiredClients(on: peer) where origin.sessions[client] == nil {
                    manager.change(client, .end)
                }
                origin.hasAttachedAll = true
                endAbsentSessions(manager)
            case .events: origin.pipe.close()
            }
        }
    }

    private func handle(
        _ command: SessionCommand, of client: QueueClient, from origin: NodeSessions, _ manager: QueueManager
    ) {
        guard let session = origin.sessions[client] else {
            if case .attach(let attachment) = command { attach(client, attachment, over: origin, manager) }
            return
        }
        switch command {
        case .end:
            let isUnlogged = session.isAttached && !session.isStored
            origin.sessions.removeValue(forKey: client)?.detach()
            if isUnlogged { return forget(client) }
            guard broker.sessions.finalState(of: client) == nil || session.identity.isNew else {
                return manager.change(client, .end)
            }
            end(client, manager)
        case _ where !session.isAttached, .attach: origin.pipe.close()
        case .operation(let number, let channel, let operation):
            session.enqueue(operation, number: number, channel: channel)
        case .credit(let bytes): session.addCredit(bytes)
        case .fetched(let bytes): session.fetchedBytes &-= Int(bytes)
        case .forget(let number): manager.change(client, .forget(through: number))
        }
    }

    /// Restores a session when its earlier entries are applied. Its replicated state is then final, because the node's
    /// earlier pipe is closed. A new session need not have any.
    private func attach(
        _ client: QueueClient, _ attachment: Attachment, over origin: NodeSessions, _ manager: QueueManager
    ) {
        let peer = origin.pipe.peer.rawValue
        guard !origins.contains(where: { $0 !== origin && $0.pipe.peer == origin.pipe.peer && $0.pipe.isOpen }) else {
            fatalError("node \(peer) attaches session \(client) while it has another open pipe")
        }
        let mayLackState = attachment.isNew && broker.rules.storesSessionsLate
        if mayLackState { lateStorageIndex = min(lateStorageIndex ?? .max, broker.appliedIndex) }
        let hostIndex = broker.virtualHosts[attachment.host]?.createdAt ?? 0
        let accessIndex = max(broker.accessIndex, hostIndex, lateStorageIndex ?? 0)
        let expired = SessionMessage.events(client, [.expired], size: 0)
        guard client != 0, broker.sessions[client]?.node ?? peer == peer else { return origin.pipe.send(expired) }
        let session = LeaderSession(id: client, attachment, manager, over: origin)
        origin.sessions[client] = session
        absent[client] = nil
        if attachment.isNew, !mayLackState { manager.change(client, .open(node: peer)) }
        let restore = { [unowned self] (copies: Int?) in
            guard manager.isOpen, origin.sessions[client] === session else { return }
            if let state = broker.sessions.finalState(of: client) {
                // The final state stays until the node sends `end`, because this response may be lost.
                let event = SessionEvent.expiredAfter(lastOperation: state.lastOperation, state.outcomes)
                return origin.pipe.send(.events(client, [event], size: 0))
            }
            let state = broker.sessions[client]
            guard state != nil || mayLackState else {
                origin.sessions[client] = nil
                return origin.pipe.send(expired)
            }
            session.heardBefore = sessions[client]?.lastHeard ?? .zero
            sessions.updateValue(session, forKey: client)?.end { $0.suspend() }
            session.restore(attachment.channels, state, copies: copies ?? 0, accessIndex: accessIndex)
        }
        manager.whenStored(for: mayLackState ? client : 0) { [unowned self] _ in
            let copies = manager.isOpen ? broker.sessions[client]?.outcomes.neededCopies ?? 0 : 0
            if copies == 0 { return restore(0) }
            let timeout = timeouts.attachCopies
            acknowledgements.whenCopied(acknowledgements.copyWait(for: copies, timeout: timeout), restore)
        }
    }

    // MARK: Ending sessions

    private func markAbsent(_ client: QueueClient) {
        let hasClaims = broker.sessions[client]?.hasClaims == true || sessions[client]?.hasClaims == true
        absent[client] = clock + (hasClaims ? timeouts.claims : timeouts.publisher)
    }

    private func endAbsentSessions(_ manager: QueueManager) {
        guard !absent.isEmpty else { return }
        // If a node's process is known to be dead, its sessions with claims end at once, so that their unacked messages
        // are redelivered. A session that only publishes holds nothing up, so it keeps its full timeout. The process
        // may be alive after all: a firewall can refuse connections, too.
        let due = absent.compactMap { client, end in
            end <= clock || node.isDead(session: client) && broker.sessions[client]?.hasClaims == true
                ? client : nil
        }
        for client in due.sorted().prefix(Self.maximumEndsPerTick) {
            absent[client] = nil
            metrics.expiredSessions += 1
            sessions[client]?.hasExpired = true
            let peer = broker.sessions[client]?.node
            let isForgotten = origins.contains { $0.hasAttachedAll && $0.pipe.peer.rawValue == peer }
            end(client, manager, keepsFinalState: !isForgotten)
        }
    }

    private func end(_ client: QueueClient, _ manager: QueueManager, keepsFinalState: Bool = false) {
        // A session that this leader has never seen is absent since an earlier term.
        let absentSince: Instant? = if let session = sessions[client] { session.absentSince } else { .zero }
        manager.endSession(client, absentSince: absentSince, keepsFinalState: keepsFinalState) { [unowned self] in
            forget(client)
        }
    }

    private func forget(_ client: QueueClient) {
        sessions.removeValue(forKey: client)?.end { $0.close(lastSeenTag: 0) }
    }

    // MARK: For the sessions

    func list(_ session: LeaderSession) {
        if !session.isListed { fresh.append(session) }
        session.isListed = true
    }

    /// Runs `work` at the next tick, unless the term ends first.
    func atNextTick(_ work: @escaping () -> Void) { deferred.append(work) }

    /// Whether the session has ended, is closing, or has an unreachable node.
    func isEnding(_ client: QueueClient) -> Bool {
        sessions[client].map { !$0.isAttached || $0.closingSince != nil } ?? true
    }

    func chargeRoutes(_ bytes: Int, to client: ClientIdentity) throws(QueueError) {
        guard node.replica.quotas.refusal(bytes, of: .transactionRoutes, for: client.principal) == nil else {
            throw .outOfMemory(.transactions, user: ByteString(client.user))
        }
        node.replica.quotas.add(bytes, of: .transactionRoutes, for: client.principal)
    }

    func releaseRoutes(_ bytes: Int, of client: ClientIdentity) {
        node.replica.quotas.add(-bytes, of: .transactionRoutes, for: client.principal)
    }
}
