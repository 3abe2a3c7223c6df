import HoldfastBroker
import HoldfastBytes

/// The leader's end of the `ProxyChannel` that carries the sessions of one node.
final class SessionLink {
    /// Size of the unsent events from which consumers get no deliveries, in bytes.
    private static var deliveryLimit: Int { 4 << 20 }
    /// Size of the unsent events from which a `get` waits, too, in bytes.
    private static var overloadLimit: Int { 64 << 20 }

    let channel: ProxyChannel
    unowned let server: SessionServer
    /// Sessions whose attachment has arrived over this link, and that have not ended.
    var sessions: [QueueClient: LeaderSession] = [:]
    /// Number of deliveries so far.
    var deliveries: UInt64 = 0
    /// Size of the events that wait in the sessions or in the channel, in bytes.
    var backlogBytes = 0
    private var withOutput: [LeaderSession] = []
    private var blockedConsumers = BlockedConsumers()

    init(_ channel: ProxyChannel, _ server: SessionServer) { (self.channel, self.server) = (channel, server) }

    var isOverloaded: Bool { backlogBytes >= Self.overloadLimit }

    /// Whether the node can take a delivery. If not, `consumer` is woken later.
    func admit(_ consumer: LeaderConsumer) -> Bool {
        if backlogBytes < Self.deliveryLimit { return true }
        blockedConsumers.add(consumer)
        return false
    }

    func list(_ session: LeaderSession) {
        if withOutput.isEmpty { server.hub.proxy.markDue() }
        withOutput.append(session)
    }

    func flush() {
        for session in withOutput { channel.send(session.takeMessage()) }
        withOutput.removeAll(keepingCapacity: true)
        channel.flush()
        backlogBytes = channel.backlogBytes
        if backlogBytes < Self.deliveryLimit, !blockedConsumers.isEmpty { blockedConsumers.wake() }
    }

    /// Detaches all sessions, and breaks the reference cycles.
    func end() {
        for session in sessions.values { session.detach() }
        (sessions, withOutput, blockedConsumers) = ([:], [], BlockedConsumers())
    }
}
