import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastRocketMQWire

/// Moves the remoting clients away from a node that leaves. Routes do that unless the nodes share an address. Then
/// each client must connect again, after its load balancer has noticed that this node is not ready.
///
/// Newer Java clients get GO_AWAY. The connections of the others are closed when no request is under way or likely.
final class Drain {
    /// Timing of a session's recent requests, from which `Drain` picks a quiet moment to close the connection. Long
    /// polls do not count, because clients retry them without reporting an error.
    struct Pace {
        fileprivate var lastRequest = Instant.zero
        /// Number of requests in a row that have each followed a pause.
        fileprivate var pauses = 0
    }

    /// Longest time that a load balancer gets to notice. Kubernetes needs three probes, which are 2 seconds apart.
    private static let longestGracePeriod = Duration.seconds(10)
    /// Time between two requests that is long enough for a client to see the end of its connection.
    private static let pause = Duration.milliseconds(20)
    /// Number of pauses in a row after which another one is likely.
    private static let regularPauses = 3
    /// Time without a request after which a connection is idle.
    private static let idleTime = Duration.seconds(1)
    /// Age below which a connection gets no GO_AWAY. A client fails a request that gets the code twice, and a load
    /// balancer may still choose this node.
    private static let youngTime = Duration.seconds(1)
    private static let checkInterval = Duration.milliseconds(250)
    /// RocketMQ's number for 5.3.1. Its own broker sends GO_AWAY only to later releases.
    private static let lastVersionWithoutGoAway: Int32 = 475

    /// Open sessions that use this node as their broker, by number.
    var sessions: [UInt64: RocketMQSession] = [:]
    /// Whether load balancers have had their time, so that a new connection reaches another node.
    private(set) var isMoving = false
    private unowned let gateway: RocketMQGateway
    /// Time at which `isMoving` becomes true; nil unless the node leaves.
    private var start: Instant?
    private var nextCheck = Instant.zero

    init(_ gateway: RocketMQGateway) { self.gateway = gateway }

    /// Notes a request while `isMoving`. Returns true if the client retries the request on a new connection instead.
    func redirects(_ request: Request) -> Bool {
        let command = request.command
        let session = request.session
        let now = gateway.hub.now
        if command.language == .java, command.version > Self.lastVersionWithoutGoAway, !command.isOneway,
            now - session.link.openedAt >= Self.youngTime, mustConnectAgain(session)
        {
            request.respond(.goAway)
            // The client may have more requests on their way.
            session.pace = Pace(lastRequest: now, pauses: 0)
            return true
        }
        if request.responder.isLongPoll { return false }
        let hasPaused = now - session.pace.lastRequest >= Self.pause
        session.pace = Pace(lastRequest: now, pauses: hasPaused ? session.pace.pauses + 1 : 0)
        return false
    }

    /// A client that pauses between its requests is least likely to send one just after a response.
    func onResponded(_ session: RocketMQSession) {
        if session.pace.pauses >= Self.regularPauses { closeUnlessBusy(session) }
    }

    func tick(now: Instant) {
        let replica = gateway.hub.replica
        guard replica.membership.isLeaving(replica.node), now >= nextCheck else { return }
        nextCheck = now + Self.checkInterval
        let start = self.start ?? now + min(Self.longestGracePeriod, gateway.settings.drainTime / 4)
        self.start = start
        isMoving = now >= start
        guard isMoving else { return }
        for (_, session) in sessions.sorted(by: { $0.key < $1.key })
        where now - max(start, session.pace.lastRequest) >= Self.idleTime {
            closeUnlessBusy(session)
        }
    }

    private func closeUnlessBusy(_ session: RocketMQSession) {
        guard session.openRequests == session.openLongPolls, !session.link.isPaused, session.link.arrivingBytes == 0,
            mustConnectAgain(session)
        else { return }
        let reason = "this node is shutting down, and the client can reach another one at the same address"
        // Without a response, older Java consumers wait for their timeout of 30 s. After an error they pause for 3 s,
        // so their next pull does not cross the close. The C++ client would pull at once, and then stall for 2 minutes.
        for (opaque, format) in session.longPollFormats.sorted(by: { $0.key < $1.key }) {
            session.write(
                RemotingCommand(response: .serviceNotAvailable, opaque: opaque, format: format, remark: reason))
        }
        session.link.close(reason: reason)
    }

    private func mustConnectAgain(_ session: RocketMQSession) -> Bool {
        session.grpc == nil && gateway.routes.sharesAddress(of: session.link.client.listener)
    }
}
