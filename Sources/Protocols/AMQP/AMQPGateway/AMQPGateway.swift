import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues

/// Serves AMQP 0-9-1 on one node, and holds the state that all AMQP sessions share. Only the event loop uses it.
package final class AMQPGateway: Gateway {
    /// Interval at which sessions check their heartbeats and deadlines.
    private static let sweepInterval = Duration.milliseconds(200)
    /// Time for which users may exceed their quotas of `Resource.amqpMemory`, in milliseconds.
    private static let overLimitTimeout = 5000
    /// Maximum number of sessions, channels and consumers whose permissions are rechecked in one event loop turn.
    private static let checksPerTurn = 200
    /// Processing time for all sessions together in one event loop turn.
    private static let timeSlice = Duration.milliseconds(10)

    package unowned let hub: GatewayHub
    package let settings: AMQPSettings
    let replica: Replica
    let maximumBodyBytes: Int
    package internal(set) var metrics = AMQPMetrics()
    /// Called when a connection is closed because of its client, for the operator's log.
    package var onWarning: ((_ host: ByteString, _ reason: String) -> Void)?
    /// Called when a connection has ended without a leader, or blocked. `abandoned` messages may not be stored.
    package var onSessionLost: ((_ host: ByteString, _ reason: String, _ abandoned: Int) -> Void)?

    /// All sessions, oldest first. Ended sessions stay here until `tick` removes them.
    private(set) var sessions: [AMQPSession] = []
    /// Sessions whose next frame must wait, for example until memory is free.
    private var stalled: [AMQPSession] = []
    /// Sessions that ran out of processing budget, in the order in which later event loop turns resume them.
    private var awaitingBudget = Deque<AMQPSession>()
    private var isResuming = false
    private var spentTime = Duration.zero
    /// Sessions whose consumers are not yet checked against the changed access rules.
    private var uncheckedSessions = Deque<AMQPSession>()
    /// Channels that remain to be checked in the session that was last taken from `uncheckedSessions`.
    private var uncheckedChannels = Deque<Channel>()
    /// Whether the access rules have changed since the last check of all consumers began.
    private var areRulesNew = false
    /// Value of `GatewayHub.lowOutputMemoryCount` at the end of the last turn of the event loop.
    private var lowOutputMemoryCount = 0
    /// Value of `VirtualHostTable.deletedAt` when all sessions last checked their virtual host.
    private var hostDeletedAt: UInt64 = 0
    private var lastSweep: Instant
    /// Time for which clients have held too much memory, in milliseconds.
    private var overLimitMilliseconds = 0

    package init(_ hub: GatewayHub, settings: AMQPSettings) {
        self.hub = hub
        self.settings = settings
        replica = hub.replica
        maximumBodyBytes = replica.settings.maximumBodyBytes
        lastSweep = hub.now
        hub.add(self)
    }

    package var descriptor: GatewayDescriptor {
        GatewayDescriptor(
            name: "amqp", displayName: "AMQP", framing: .stream, authenticatesByCertificate: true,
            shutdown: .closeSessions)
    }

    package var protocolID: ProtocolID { .amqp }

    package var listeners: [ClientListener] {
        AMQPListener.allCases.flatMap {
            [$0.listener(needsAuthentication: false), $0.listener(needsAuthentication: true)]
        }
    }

    package func makeSession(_ link: ClientLink) -> any ClientSession {
        let session = AMQPSession(self, link)
        sessions.append(session)
        return session
    }

    package func onApplied(_ changes: BrokerChanges) {
        if changes.parts.contains(.access), hub.settings.access.isEnforced { areRulesNew = true }
    }

    package func endTurn() {
        spentTime = .zero
        if sessions.isEmpty, stalled.isEmpty, awaitingBudget.isEmpty, uncheckedSessions.isEmpty,
            uncheckedChannels.isEmpty
        {
            return
        }
        if lowOutputMemoryCount != hub.lowOutputMemoryCount {
            lowOutputMemoryCount = hub.lowOutputMemoryCount
            for session in sessions where session.link.isOutputMemoryLow { session.updateCredit() }
        }
        if case let index = hub.hostDeletedAt, index != hostDeletedAt {
            hostDeletedAt = index
            for session in sessions { session.checkVirtualHost() }
        }
        checkConsumers()
        isResuming = true
        while hasBudget, let session = awaitingBudget.popFirst() { session.retry() }
        isResuming = false
        if !awaitingBudget.isEmpty { hub.turns.request?() }
        guard !stalled.isEmpty else { return }
        let waiting = stalled
        stalled = []
        for session in waiting { session.retry() }
    }

    package func tick() {
        let elapsed = hub.now - lastSweep
        guard elapsed >= Self.sweepInterval else { return }
        lastSweep = hub.now
        // Cap the elapsed time. If this process was paused, heartbeats of clients may still wait unread in the sockets.
        let milliseconds = Int(min(elapsed, Self.sweepInterval * 2).wholeMilliseconds)
        sessions.removeAll { $0.link.isClosed }
        for session in sessions { session.tick(milliseconds: milliseconds) }
        overLimitMilliseconds = sessions.contains(where: \.isOverQuota) ? overLimitMilliseconds + milliseconds : 0
        if overLimitMilliseconds >= Self.overLimitTimeout { closeLargestConnections() }
    }

    package func abandon() {
        sessions = []
        stalled = []
        awaitingBudget = []
        uncheckedSessions = []
        uncheckedChannels = []
    }

    func markStalled(_ session: AMQPSession) { stalled.append(session) }

    /// Whether a session may handle a frame in this event loop turn. False if the turn's budget is spent, or if other
    /// sessions are already waiting for budget.
    var hasBudget: Bool { spentTime < Self.timeSlice && (isResuming || awaitingBudget.isEmpty) }

    /// Adds the time since `reading` to `spentTime`, and sets `reading` to the stopwatch's current time.
    func chargeTime(since reading: inout Instant?) {
        guard let start = reading, let now = hub.turns.stopwatch?() else { return }
        spentTime = spentTime + (now - start)
        reading = now
    }

    func markAwaitingBudget(_ session: AMQPSession) {
        awaitingBudget.append(session)
        hub.turns.request?()
    }

    /// Makes a name of `prefix` and 128 random bits, so that no other client can guess it.
    func newName(_ prefix: String) -> ByteString {
        let entropy = hub.node.entropy
        return ByteString(prefix + String(entropy.next(), radix: 36) + "-" + String(entropy.next(), radix: 36))
    }

    private func checkConsumers() {
        var checks = 0
        while checks < Self.checksPerTurn {
            checks += 1
            if let channel = uncheckedChannels.popFirst() {
                checks += channel.consumers.count
                channel.checkConsumers()
            } else if let session = uncheckedSessions.popFirst() {
                uncheckedChannels = Deque(session.channels.values.sorted { $0.number < $1.number })
            } else {
                guard areRulesNew else { return }
                uncheckedSessions = Deque(sessions)
                areRulesNew = false
            }
        }
        hub.turns.request?()
    }

    /// Closes the connections that hold the most memory, until their users are within their quotas. This unblocks other
    /// clients, whose large messages are waiting for memory.
    private func closeLargestConnections() {
        let largest = sessions.filter { $0.heldBytes > 0 }.sorted { $0.heldBytes > $1.heldBytes }
        replica.quotas.reclaim(.amqpMemory, from: largest, owner: \.link.client.principal) { session in
            let quota = session.link.quotaUsage.quota(of: .amqpMemory)
            session.fail(
                AMQPError(
                    .resourceError, "the user's clients hold more than \(quota) bytes, and this one holds the most"))
        }
    }
}
