import HoldfastBroker
import HoldfastNode

/// The leader's end of the `SessionPipe` that carries the sessions of one node.
final class NodeSessions {
    /// Size of the unsent events from which consumers get no deliveries, in bytes.
    private static var deliveryLimit: Int { 4 << 20 }
    /// Size of the unsent events from which a `get` waits, too, in bytes.
    private static var overloadLimit: Int { 64 << 20 }

    let pipe: any SessionPipe
    unowned let server: SessionServer
    /// Sessions whose attachment has arrived over this pipe, and that have not ended.
    var sessions: [QueueClient: LeaderSession] = [:]
    /// Whether the node has attached all sessions that it had when the pipe began.
    var hasAttachedAll = false
    /// Number of deliveries so far.
    var deliveries: UInt64 = 0
    /// Size of the events that wait in the sessions or in the pipe, in bytes.
    var backlogBytes = 0
    private var withOutput: [LeaderSession] = []
    private var blockedConsumers = BlockedConsumers()

    init(_ pipe: any SessionPipe, _ server: SessionServer) {
        self.pipe = pipe
        self.server = server
    }

    var isOverloaded: Bool { backlogBytes >= Self.overloadLimit }

    /// Whether the node can take a delivery. If not, `consumer` is woken later.
    func admit(_ consumer: LeaderConsumer) -> Bool {
        if backlogBytes < Self.deliveryLimit { return true }
        blockedConsumers.add(consumer)
        return false
    }

    func list(_ session: LeaderSession) {
        if withOutput.isEmpty { pipe.markDue() }
        withOutput.append(session)
    }

    /// Passes the events of the sessions to the pipe.
    func flush() {
        guard backlogBytes > 0 else { return }
        for session in withOutput { pipe.write(session.takeMessage()) }
        withOutput.removeAll(keepingCapacity: true)
        backlogBytes = pipe.backlogBytes
        if backlogBytes < Self.deliveryLimit, !blockedConsumers.isEmpty { blockedConsumers.wake() }
        // On the leader itself, the rest of this round empties the pipe.
        if !blockedConsumers.isEmpty, pipe.peer == server.node.replica.node { pipe.markDue() }
    }

    /// Detaches all sessions, and breaks the reference cycles.
    func end() {
        for session in sessions.values { session.detach() }
        sessions = [:]
        withOutput = []
        blockedConsumers = BlockedConsumers()
    }
}
