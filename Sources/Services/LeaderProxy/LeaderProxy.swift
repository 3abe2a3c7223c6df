import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueueSessions

/// A part that follows the state of the proxy, usually a gateway.
package protocol ProxyObserver: AnyObject {
    /// Called when `LeaderProxy` has reached a leader, perhaps the same one again. The leader has a new pipe for
    /// this node, so the gateway reports again what the leader must know.
    func onProxyConnected()
    /// Called on the leader, or on a former leader, when the pipe of a node has ended.
    func onProxyClosed(_ caller: CallingNode)
    /// Whether clients wait for new records on this node. The leader then tells followers of each commit at once.
    var hasWaitingReaders: Bool { get }
}

package struct ProxySettings: Sendable {
    let idleWriterTime: Duration
    let sessionTimeouts: SessionTimeouts
    let maximumPublishBytes: Int
    let loginTime: Duration

    /// See `GatewaySettings` for the values.
    package init(
        idleWriterTime: Duration, sessionTimeouts: SessionTimeouts, maximumPublishBytes: Int, loginTime: Duration
    ) {
        self.idleWriterTime = idleWriterTime
        self.sessionTimeouts = sessionTimeouts
        self.maximumPublishBytes = maximumPublishBytes
        self.loginTime = loginTime
    }
}

/// Carries appends, calls and the operations on queues from the sessions of any node to the leader. They outlive a
/// failover, so a session notices only a pause.
///
/// A request's memory is charged to its client, or to the `usage` argument; a nil `usage` means the node itself.
/// A completion is called once, on the event loop. Only a request that is refused at once completes during its call.
package final class LeaderProxy {
    private struct Pipes {
        let calls: ProxyPipe
        let appends: ProxyPipe
        /// Pipe of the `QueueSessions`; nil until they need one.
        var queues: ProxyPipe?
        /// Whether the gateways have got `onProxyConnected` for this connection.
        var isAnnounced = false
        /// Whether this node has caught up with the leader's users and permissions since it has connected.
        var isAccessCurrent = false
    }

    /// Maximum number of `serve` calls in one turn of the event loop. Each moves about one window of each pipe.
    private static let maximumRounds = 16
    /// Wait before a connection to the same leader is opened again.
    private static let reconnectDelay = Duration.milliseconds(50)
    /// Time for which the leader keeps announcing commits after the last reader has waited.
    private static let readerLinger = Duration.seconds(5)
    private static let maximumLagMarks = 256
    /// Maximum time that one tick counts for timeouts. After a pause of this process, input may wait in the sockets.
    private static let maximumTickTime = Duration.milliseconds(250)

    let replica: Replica
    let clock: any Clock
    let acknowledgements: Acknowledgements
    let server: ProxyServer
    private let node: Node
    private let turns: Turns
    private let settings: ProxySettings
    private(set) lazy var relay = Relay(node: node) { [unowned self] in accept($0, term: $1, lane: $2, over: $3) }
    private(set) lazy var writers = PartitionWriters(idleTime: settings.idleWriterTime) { [unowned self] in
        call(AllocateProducerCall(), deadline: .distantFuture, completion: $0)
    }
    package private(set) lazy var queues = QueueSessions(
        host: self, entropy: node.entropy, timeouts: settings.sessionTimeouts,
        maximumBytes: settings.maximumPublishBytes)
    /// Called when `isFull` has ended for some user.
    package var onRoom: (() -> Void)?
    let budget: ProxyBudget
    private let calls: PendingCalls
    private var notificationHandlers: [CallID: (ProxyPayload) -> Void] = [:]
    /// Whether the proxy keeps a connection to the leader. False until its first use.
    private var isActive = false
    private var pipes: Pipes?
    private var openedPipes: UInt32 = 0
    /// Term and time of the last attempt to connect.
    private var lastAttempt: (term: UInt64, time: Instant)?
    private var hasWork = false
    private var rounds = 0
    private var lastTick: Instant
    /// Time until which this node counts as having readers.
    private var hasReadersUntil = Instant.zero
    /// Last status from a leader on another node, and the time of its arrival.
    private var leaderStatus: (value: ProxyStatus, arrival: Instant)?
    /// Indexes that a leader has applied and this node has not, each with the time at which this node learned of it.
    private var lagMarks = Deque<(index: UInt64, since: Instant)>()

    package init(
        node: Node, server: ProxyServer, proposer: Proposer, acknowledgements: Acknowledgements, turns: Turns,
        settings: ProxySettings
    ) {
        replica = node.replica
        clock = node.clock
        self.acknowledgements = acknowledgements
        self.server = server
        self.node = node
        self.turns = turns
        self.settings = settings
        lastTick = node.clock.now
        budget = ProxyBudget(node.replica.quotas)
        calls = PendingCalls(budget)
        node.router.relay = relay
        serveAppliedIndex()
        serve(AllocateProducerCall.self) { _, _, respond in
            proposer.propose([.producers(.allocate(bumping: nil))], by: .cluster) { outcomes in
                if case .applied(.producer(let producer)) = outcomes[0] { return respond(.success(producer.id)) }
                respond(.failure(OperationError(outcomes[0]) ?? .unreadable))
            }
        }
    }

    /// Adds an observer. The proxy retains it until `abandon`.
    package func add(_ observer: any ProxyObserver) { server.observers.append(observer) }

    // MARK: On any node

    /// Stores `records` in the partition: all or none, at most once, and after this node's earlier appends to it. The
    /// result has the offset of the first record. After `timedOut` or `notEnoughReplicasAfterAppend`, the records may
    /// be stored, but not after any that are appended later. With the deadline `distantFuture`, only a refusal that no
    /// retry can change is a failure. The result's `logAppendTime` is -1 if the connection to the leader was lost.
    ///
    /// `grant` must allow writing, also when the records leave this node. Its client is charged for the rate quota and
    /// the memory. With the node's own grant, `payer` is charged, if there is one.
    ///
    /// If `sender` ends while this node has no connection to the leader, the records are not sent any more.
    /// Their client may have retried them at another node, and may have gone on.
    package func append(
        _ records: [NewRecord], to key: PartitionKey, with grant: Grant, by payer: Permissions? = nil,
        from sender: (any AppendSender)? = nil, deadline: Instant,
        completion: @escaping (Result<AppendedRecords, OperationError>) -> Void
    ) {
        let permit = AppendPermit(grant, to: key, by: payer)
        if let error = permit.charge(bytes: records.reduce(0) { $0 + $1.chargedSize }) {
            return completion(.failure(error))
        }
        enqueue(records, to: key, permit, from: sender, deadline: deadline, completion: completion)
    }

    /// The part of `append` after the rate quota is charged.
    func enqueue(
        _ records: [NewRecord], to key: PartitionKey, _ permit: AppendPermit, from sender: (any AppendSender)? = nil,
        deadline: Instant, completion: @escaping (Result<AppendedRecords, OperationError>) -> Void
    ) {
        if records.isEmpty { return completion(.failure(.refused(.unreadableRecords))) }
        let size = records.reduce(0) { $0 + $1.maximumSize }
        if let error = budget.take(size, for: permit.quotaUsage, mayRefuse: deadline != .distantFuture) {
            return completion(.failure(error))
        }
        let append = PendingAppend(records, size: size, deadline: deadline, budget, permit, completion)
        append.sender = sender
        writers.add(append, to: key)
        connect()
    }

    /// Runs a call on the leader. A node's calls begin there in order, and are retried until they have a response. The
    /// error is `timedOut` at the deadline, and `levelTooLow` if some nodes may not know the call.
    package func call<Call: LeaderCall>(
        _ call: Call, for usage: QuotaUsage? = nil, deadline: Instant,
        completion: @escaping (Result<Call.Response, OperationError>) -> Void
    ) {
        guard supports(Call.level) else {
            return completion(.failure(.refused(.levelTooLow(needed: Call.level, current: level))))
        }
        calls.add(Call.id, call.proxyPayload(at: level), for: usage, deadline: deadline) {
            completion($0.flatMap { Call.Response.decode(proxyPayload: $0) })
        }
        connect()
    }

    /// Level at which messages are written.
    package var level: ClusterLevel { max(replica.broker.level, .first) }

    /// Whether every node understands the messages of `level`.
    func supports(_ level: ClusterLevel) -> Bool { level <= self.level }

    /// Sets the handler for the leader's notifications of one kind. A notification that cannot be decoded counts as
    /// lost.
    package func observe<Notification: LeaderNotification>(
        _ kind: Notification.Type, _ handler: @escaping (Notification) -> Void
    ) {
        notificationHandlers[Notification.id] = {
            if case .success(let notification) = Notification.decode(proxyPayload: $0) { handler(notification) }
        }
    }

    /// Keeps a connection to the leader from now on. Appends and calls do this, too.
    package func connect() {
        isActive = true
        hasWork = true
    }

    /// Whether so many appends and calls of a user wait that its sessions must stop reading. A session reports this in
    /// `SessionBacklog.isFull`, and its link resumes by itself.
    package func isFull(for usage: QuotaUsage) -> Bool { budget.isFull(for: usage) }
    /// Memory of the appends and calls that have no result yet, in bytes.
    package var pendingBytes: Int { budget.bytes }

    /// Time for which this node has lacked an entry that the leader has applied. It is measured only after `connect`.
    package var lag: Duration {
        lagMarks.first { $0.index > replica.appliedIndex }.map { max(clock.now - $0.since, .zero) } ?? .zero
    }

    // MARK: On the leader

    /// Sets the handler for the calls of one kind. Every node must set it, because every node may lead. The handler
    /// passes no read barrier by itself. If it responds with `notLeader`, the pipe closes and the call is retried.
    package func serve<Call: LeaderCall>(
        _ kind: Call.Type,
        _ handler: @escaping (Call, CallingNode, @escaping (Result<Call.Response, OperationError>) -> Void) -> Void
    ) {
        server.handlers[Call.id] = { [unowned self] payload, caller, respond in
            switch Call.decode(proxyPayload: payload) {
            case .success(let call):
                handler(call, caller) { [level] in respond($0.map { $0.proxyPayload(at: level) }) }
            case .failure(let error): respond(.failure(error))
            }
        }
    }

    /// Open callers, oldest first; at most one for each node.
    package var callers: [CallingNode] { server.callers.filter(\.isOpen) }

    /// Accepts or refuses a stream from another node. A stream that arrives after a newer one is refused, because
    /// `AppendReceiver.find` relies on the end of all earlier streams.
    func accept(_ number: UInt64, term: UInt64, lane: String, over link: RelayLink) {
        guard replica.isLeader, term == replica.term, number > link.lastProxyStream,
            let lane = ProxyPipe.Lane(rawValue: lane)
        else { return link.send(.close(stream: number, reason: "this node is not the leader")) }
        link.lastProxyStream = number
        server.add(.accept(lane, number, over: link, self), lane)
    }

    // MARK: Events

    var status: ProxyStatus {
        ProxyStatus(
            appliedIndex: replica.appliedIndex, accessIndex: replica.accessIndex,
            hasWaitingReaders: clock.now < hasReadersUntil, time: clock.now)
    }

    func markDue() { hasWork = true }

    /// Called once per event loop turn, before `serveRound`. It schedules a round whenever there are pipes, because any
    /// event of the turn may have unblocked a request.
    package func beginRounds() {
        rounds = 0
        hasWork = isActive || server.hasPipes
        server.queueSessions.beginTurn()
    }

    /// Whether `serveRound` has something to do in this turn.
    package var isDue: Bool { hasWork && rounds < Self.maximumRounds }

    /// Handles the input of all pipes, and sends what is ready.
    package func serveRound() {
        guard isDue else { return }
        rounds = rounds + 1
        hasWork = false
        // The order lets the operations of a client on the leader get there and back in one round.
        if let pipe = pipes?.queues { queues.send(over: pipe) }
        server.serve()
        if isActive { servePipes() }
        if budget.recover() { onRoom?() }
        if rounds == Self.maximumRounds { turns.request?() }
    }

    private func servePipes() {
        if let pipes {
            receive(from: pipes.calls)
            receive(from: pipes.appends)
            if let pipe = pipes.queues {
                receiveEvents(from: pipe)
                pipe.flush()
                if queues.hasOutput, pipe.hasRoom { markDue() }
            }
        }
        reconnectIfNeeded()
        if queues.isActive, pipes?.queues == nil { openQueuePipe() }
        guard let pipes, pipes.calls.isEstablished else { return }
        if !pipes.isAnnounced {
            self.pipes?.isAnnounced = true
            for observer in server.observers { observer.onProxyConnected() }
        }
        let now = clock.now
        if confirmAccess(with: pipes) { writers.send(over: pipes.appends, replica, now: now) }
        calls.send(over: pipes.calls, now: now)
        pipes.appends.flush()
        pipes.calls.flush()
    }

    /// Whether appends may leave. Only this node checks their permissions, and it may have been cut off while a user
    /// was locked out. So after it has connected, it first applies the leader's last change of users and permissions.
    private func confirmAccess(with pipes: Pipes) -> Bool {
        if pipes.isAccessCurrent { return true }
        let needed = pipes.calls.peer == replica.node ? 0 : pipes.calls.peerStatus?.value.accessIndex
        guard let needed, replica.appliedIndex >= needed else { return false }
        self.pipes?.isAccessCurrent = true
        for writer in writers.all { writer.failAbandoned() }
        return true
    }

    private func openQueuePipe() {
        guard let leader = pipes?.calls.peer else { return }
        let pipe = ProxyPipe.open(.queues, to: leader, count: openedPipes, self)
        pipes?.queues = pipe
        openedPipes &+= 1
        markDue()
    }

    private func receive(from pipe: ProxyPipe) {
        if let status = pipe.peerStatus { leaderStatus = status }
        while let message = pipe.next() {
            switch message {
            case .outcome(let id, let outcome): writers.onOutcome(outcome, of: id, now: clock.now)
            case .response(let number, let payload): calls.complete(number, .success(payload))
            case .failure(let number, let error): calls.complete(number, .failure(error))
            case .notification(let id, let payload): notificationHandlers[id]?(payload)
            case .append, .find, .call, .status, .session: pipe.close()
            }
        }
    }

    private func receiveEvents(from pipe: ProxyPipe) {
        if let status = pipe.peerStatus { leaderStatus = status }
        while let message = pipe.nextOfSessions() {
            if case .events(let client, let events, _) = message {
                queues.receive(events, for: client)
            } else {
                pipe.close()
            }
        }
    }

    /// Ends a connection that is broken or leads to a former leader. Connects to a new leader at once.
    private func reconnectIfNeeded() {
        let term = replica.term
        if let old = pipes {
            let isCurrent = old.calls.term == term && old.calls.peer == replica.leaderID
            if isCurrent, old.calls.isOpen, old.appends.isOpen, old.queues?.isOpen != false { return }
            old.calls.close()
            old.appends.close()
            old.queues?.close()
            pipes = nil
            calls.onDisconnected()
            writers.onDisconnected()
            queues.onDisconnected()
        }
        guard let leader = replica.leaderID, replica.isLeader || node.connectedPeers.contains(leader) else {
            return
        }
        if let lastAttempt, lastAttempt.term == term, clock.now - lastAttempt.time < Self.reconnectDelay { return }
        if let lastAttempt, replica.wasLossAccepted(since: lastAttempt.term) { queues.onEntriesLost() }
        lastAttempt = (term, clock.now)
        pipes = Pipes(
            calls: .open(.calls, to: leader, count: openedPipes, self),
            appends: .open(.appends, to: leader, count: openedPipes &+ 1, self))
        openedPipes &+= 2
    }

    package func tick(now: Instant) {
        relay.tick()
        let elapsed = min(now - lastTick, Self.maximumTickTime)
        lastTick = now
        server.tick(now: now, elapsed: elapsed)
        queues.tick(elapsed: elapsed)
        let hadReaders = now < hasReadersUntil
        if server.observers.contains(where: { $0.hasWaitingReaders }) {
            hasReadersUntil = now + Self.readerLinger
            connect()
        }
        guard isActive else { return }
        pipes?.calls.keepAlive(now: now, isStatusUrgent: !hadReaders && now < hasReadersUntil)
        pipes?.appends.keepAlive(now: now)
        pipes?.queues?.keepAlive(now: now)
        calls.expire(now: now)
        writers.tick(now: now)
        updateLagMarks()
    }

    private func updateLagMarks() {
        let applied = replica.appliedIndex
        while let first = lagMarks.first, first.index <= applied { lagMarks.removeFirst() }
        guard let leaderStatus, leaderStatus.value.appliedIndex > lagMarks.last?.index ?? applied,
            lagMarks.count < Self.maximumLagMarks
        else { return }
        lagMarks.append((leaderStatus.value.appliedIndex, leaderStatus.arrival))
    }

    /// Drops all requests without their completions. Called when a simulated process has exited.
    package func abandon() {
        server.abandon()
        calls.abandon()
        writers.abandon()
        queues.abandon()
        relay.abandon()
        pipes = nil
        notificationHandlers = [:]
        isActive = false
    }
}

extension LeaderProxy: SessionHost {
    package var isStopping: Bool { replica.isStopping }
    package var hasStoredSessions: Bool { replica.broker.sessions.hasAny(on: replica.node.rawValue) }

    package func whenApplied(_ index: UInt64, _ body: @escaping () -> Void) {
        acknowledgements.whenApplied(index, deadline: clock.now + settings.loginTime) { if $0 { body() } }
    }
}
