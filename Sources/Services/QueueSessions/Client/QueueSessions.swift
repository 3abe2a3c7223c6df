import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastPorts

/// The node's services that `QueueSessions` need.
package protocol SessionHost: AnyObject {
    var isStopping: Bool { get }
    /// Whether the replicated state has sessions of this node.
    var hasStoredSessions: Bool { get }
    /// Level at which messages are written.
    var level: ClusterLevel { get }

    /// Keeps a pipe to the leader from now on, and has `QueueSessions.send` called in this turn of the event loop.
    func connect()
    /// Calls `body` when this node has applied the entry at `index`, unless that takes longer than a login may.
    func whenApplied(_ index: UInt64, _ body: @escaping () -> Void)
}

/// Memory of one user's pending messages. The user's sessions share it, so that a message needs no lookup by name.
final class UserUsage {
    fileprivate var bytes = 0
    fileprivate var sessionCount = 0
}

/// All `QueueSession`s of a node. They share one `SessionPipe` to the leader, and the memory for pending messages.
package final class QueueSessions {
    /// Reason that clients get when `onEntriesLost` ends their sessions.
    package static let acceptedLossReason = "an operator has accepted the loss of recent messages"

    unowned let host: any SessionHost
    private let entropy: any Entropy
    private let timeouts: SessionTimeouts
    /// Memory for pending messages, in bytes.
    private let maximumBytes: Int
    private var byID: [QueueClient: QueueSession] = [:]
    /// Sessions that are not attached, oldest first. Others stay here until the next tick.
    private var detached: [QueueSession] = []
    /// Sessions whose attachment is not sent yet. They go first, because the leader waits for them.
    private var unreported = Deque<QueueSession>()
    /// Whether the leader was told that it has all attachments.
    private var hasReportedAll = false
    /// Sessions that may have something to send, in round-robin order.
    private var ready = Deque<QueueSession>()
    /// Users that have a session.
    private var usageOfUser: [Principal: UserUsage] = [:]
    private var awaitingMemory: [QueueSession] = []
    private var hasFreedMemory = false
    /// Whether the node needs a pipe to the leader. False until its first use.
    package private(set) var isActive = false
    /// Number of times that an open session has attached again.
    package internal(set) var resumedCount = 0
    /// Number of acks and rejects that have requeued their message, because a publish before them was nacked.
    package internal(set) var givenUpAcks: UInt64 = 0

    package init(host: any SessionHost, entropy: any Entropy, timeouts: SessionTimeouts, maximumBytes: Int) {
        self.host = host
        self.entropy = entropy
        self.timeouts = timeouts
        self.maximumBytes = maximumBytes
    }

    /// Number of sessions, including those whose client has gone and whose last operations are not committed yet.
    package var count: Int { byID.count }
    /// Number of sessions that wait for a leader.
    package var detachedCount: Int { detached.count { !$0.isAttached && !$0.hasEnded } }
    /// Memory of the messages that have no outcome yet, in bytes.
    package private(set) var pendingBytes = 0
    /// Number of lost sessions whose publishes a new session has taken over.
    package private(set) var adoptedCount = 0
    /// Number of the messages without an outcome that no client will send again.
    package var unconfirmedCount: Int { byID.values.reduce(0) { $0 + $1.unconfirmedCount } }

    var isNodeStopping: Bool { host.isStopping }

    /// Opens a session in a virtual host. With an `outbox`, all messages
    /// go to that queue.
    package func open(
        for client: ClientIdentity, named name: ByteString, host: ByteString, outbox: QueueName?,
        delegate: any QueueSessionDelegate
    ) -> QueueSession {
        open(Attachment(client: client, clientName: name, host: host, outbox: outbox), delegate: delegate)
    }

    /// Stores the publishes of a lost session through a new one, which ends after them. It holds no deliveries, so it
    /// may wait for a leader, for disk space or for a rate quota without a timeout.
    func adopt(_ publishes: [(operation: PendingOperation, delegate: (any QueueChannelDelegate)?)], of old: Attachment)
    {
        let identity = Attachment(client: old.client, clientName: old.clientName, host: old.host, outbox: old.outbox)
        let session = open(identity, delegate: nil)
        adoptedCount += 1
        var channels: [UInt64: QueueChannel] = [:]
        for (publish, delegate) in publishes {
            let channel = channels[publish.channel.id] ?? session.addChannel()
            channels[publish.channel.id] = channel
            channel.isUnconfirmed = true
            channel.delegate = delegate
            session.submit(PendingOperation(publish.operation, of: channel))
        }
        session.submit(.sync, of: nil) { _ in session.close() }
    }

    private func open(_ identity: Attachment, delegate: (any QueueSessionDelegate)?) -> QueueSession {
        let client = identity.client
        let usage = usageOfUser[client.principal] ?? UserUsage()
        usageOfUser[client.principal] = usage
        usage.sessionCount += 1
        let session = QueueSession(id: entropy.next() | 1, identity, usage, self, delegate)
        byID[session.id] = session
        detached.append(session)
        unreported.append(session)
        activate()
        return session
    }

    private func activate() {
        isActive = true
        host.connect()
    }

    // MARK: For the sessions

    func list(_ session: QueueSession) {
        guard !session.isListed else { return }
        session.isListed = true
        ready.append(session)
        host.connect()
    }

    /// Whether the session's user has memory for another batch. If not, the session is woken later. A session
    /// without pending messages has twice the limit, so that bulk publishers cannot shut it out.
    func hasMemory(for session: QueueSession, isIdle: Bool) -> Bool {
        let limit = maximumBytes * (isIdle ? 2 : 1)
        // As in `ResourceLimits`: once half of the memory is used, a user may hold only as much as is still free. Here
        // that applies to the anonymous user too, because a publish over the limit only waits, and does not fail.
        if pendingBytes < limit / 2 || session.usage.bytes < limit - pendingBytes - 1 { return true }
        if !session.awaitsMemory { awaitingMemory.append(session) }
        session.awaitsMemory = true
        return false
    }

    func charge(_ bytes: Int, to session: QueueSession) {
        pendingBytes += bytes
        session.usage.bytes += bytes
        if bytes < 0 { hasFreedMemory = true }
    }

    func onEnded(_ session: QueueSession) {
        if byID.removeValue(forKey: session.id) != nil { session.usage.sessionCount -= 1 }
        if session.usage.sessionCount == 0 { usageOfUser[session.user] = nil }
        if session.hasUnsent { list(session) }
    }

    // MARK: For the proxy

    package var hasOutput: Bool { !ready.isEmpty || !unreported.isEmpty || !hasReportedAll }

    package func receive(_ events: [SessionEvent], for id: QueueClient) {
        guard let session = byID[id] else { return }
        for event in events { session.handle(event) }
        if hasFreedMemory, !awaitingMemory.isEmpty { wakeAwaitingMemory() }
    }

    package func send(over pipe: any SessionPipe) {
        while pipe.hasRoom, let session = unreported.popFirst() {
            if session.isDetached { pipe.write(session.attach()) }
        }
        if !hasReportedAll, pipe.hasRoom {
            hasReportedAll = true
            pipe.write(.allAttached)
        }
        while !ready.isEmpty, pipe.hasRoom {
            let session = ready.removeFirst()
            if let message = session.takeMessage() { pipe.write(message) }
            if session.hasUnsent { ready.append(session) } else { session.isListed = false }
        }
    }

    private func wakeAwaitingMemory() {
        for session in awaitingMemory {
            session.awaitsMemory = false
            session.isBlockedByOthers = false
            session.wake()
        }
        awaitingMemory = []
        hasFreedMemory = false
    }

    /// While disks are low, reports the sessions that wait for memory as blocked. Their acks can then overtake their
    /// waiting publishes, and free disk space.
    private func blockAwaitingMemory() {
        let isDiskLow = byID.values.contains { $0.ownBlockReason == .lowDisk }
        for session in awaitingMemory where session.isBlockedByOthers != isDiskLow {
            session.isBlockedByOthers = isDiskLow
            session.wake()
        }
    }

    package func onDisconnected() {
        detached = byID.values.sorted { $0.id < $1.id }
        for session in detached + ready { session.onDisconnected() }
        unreported = Deque(detached)
        hasReportedAll = false
    }

    /// Ends the sessions that wait for the next leader. New messages get the offsets of lost ones, so an old
    /// delivery's ack could settle a message that nobody has received.
    package func onEntriesLost() {
        for session in detached where session.isDetached && !session.isNew {
            session.lose(Self.acceptedLossReason)
        }
    }

    package func tick(elapsed: Duration) {
        // After a restart, the leader learns in this way that the node's earlier sessions have ended.
        if !isActive, host.hasStoredSessions { activate() }
        if hasFreedMemory { wakeAwaitingMemory() }
        if !awaitingMemory.isEmpty { blockAwaitingMemory() }
        guard !detached.isEmpty else { return }
        for session in detached { session.tick(elapsed: elapsed, timeouts) }
        detached.removeAll { $0.isAttached || $0.hasEnded }
        unreported.removeAll(where: \.hasEnded)
    }

    package func abandon() {
        for session in byID.values { session.abandon() }
        byID = [:]
        usageOfUser = [:]
        detached = []
        unreported = []
        ready = []
        awaitingMemory = []
    }
}
