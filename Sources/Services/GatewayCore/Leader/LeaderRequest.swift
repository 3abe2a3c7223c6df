import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// A client's request that only the leader can execute.
package protocol LeaderRequest: AnyObject {
    var link: ClientLink { get }
    /// The frame as the client sent it, to be forwarded to another node.
    var frame: ByteSlice { get }
    var deadline: Instant { get }
    /// Time when the wait for a leader ends.
    var leaderDeadline: Instant { get }

    /// Executes the request. Called only after a majority has confirmed that this node leads.
    func run()
    func refuse(_ reason: LeaderUnavailableReason)
    /// Passes the leader's response on to the client. If the response is empty, closes the client's connection instead.
    func respond(relayed reply: ByteSlice)
}

/// Reason why a `LeaderRequest` gets no response from the leader.
package enum LeaderUnavailableReason {
    /// No leader takes requests now. The request was not executed.
    case noLeader
    /// The request was forwarded, and no response arrived. The leader may have executed it.
    case unanswered
}

/// Brings single requests of clients to the leader, by `Node.forward`.
package final class RequestForwarder {
    /// Extra time after the request's deadline, so that the leader's own timeout error can still arrive.
    private static let forwardingMargin = Duration.milliseconds(500)
    /// Number of request bytes that are charged as one step of work to the `ClientScans` budget, for validation.
    private static let bytesPerStep = 2

    private let node: Node
    private let scans: ClientScans
    private let metrics: GatewayMetrics
    /// Requests that wait for a leader.
    private var awaitingLeader: [any LeaderRequest] = []
    /// Requests that wait until a majority has confirmed that this node leads.
    private var awaitingBarrier: [any LeaderRequest] = []

    init(node: Node, scans: ClientScans, metrics: GatewayMetrics) {
        self.node = node
        self.scans = scans
        self.metrics = metrics
    }

    private var replica: Replica { node.replica }
    private var now: Instant { node.clock.now }

    /// Executes the request if this node leads; otherwise forwards it to the leader. If there is no leader, the
    /// request waits for one until `leaderDeadline`. A request is forwarded only once: otherwise, two nodes that take
    /// each other for the leader would send it back and forth.
    package func dispatch(_ request: any LeaderRequest) {
        if request.link.isClosed { return }
        if replica.leader != nil { return confirm(request) }
        guard !replica.isLeader, let leader = replica.leaderID else {
            if now < request.leaderDeadline { return awaitingLeader.append(request) }
            return request.refuse(.noLeader)
        }
        if request.link.isForwarded { return request.refuse(.noLeader) }
        metrics.forwardedRequests += 1
        let forwarded = ForwardedRequest(client: request.link.client, frame: request.frame)
        let isSent = node.router.forward(
            forwarded.encoded(at: node.replica.broker.level), to: leader, on: request.link.protocolID,
            deadline: request.deadline + Self.forwardingMargin
        ) { reply in
            if let reply { request.respond(relayed: reply) } else { request.refuse(.unanswered) }
        }
        if !isSent { request.refuse(.noLeader) }
    }

    /// Executes the request after a majority has confirmed that this node leads. Otherwise a deposed leader could
    /// respond from stale state, for example that a topic does not exist, although its successor has created it.
    private func confirm(_ request: any LeaderRequest) {
        awaitingBarrier.append(request)
        replica.readBarrier { [unowned self] isCurrent in
            guard let position = awaitingBarrier.firstIndex(where: { $0 === request }) else { return }
            awaitingBarrier.remove(at: position)
            guard isCurrent else { return retry(request) }
            // One read barrier can release thousands of large requests. Spread them over several event loop turns.
            scans.whenFree(request.link) { [unowned self, term = replica.term] in
                guard replica.leader != nil, replica.term == term else { return retry(request) }
                scans.charge(request.frame.count / Self.bytesPerStep)
                request.run()
            }
        }
    }

    private func retry(_ request: any LeaderRequest) {
        if now < request.leaderDeadline { awaitingLeader.append(request) } else { request.refuse(.noLeader) }
    }

    func retryAwaitingLeader() {
        guard !awaitingLeader.isEmpty else { return }
        let requests = awaitingLeader
        awaitingLeader = []
        for request in requests { dispatch(request) }
    }

    func drop(requestsOf link: ClientLink) {
        awaitingLeader.removeAll { $0.link === link }
        awaitingBarrier.removeAll { $0.link === link }
    }

    func abandon() {
        awaitingLeader = []
        awaitingBarrier = []
    }

    func refuseUnconfirmed(now: Instant) {
        for request in awaitingBarrier where request.deadline <= now { request.refuse(.noLeader) }
        awaitingBarrier.removeAll { $0.deadline <= now }
    }
}
